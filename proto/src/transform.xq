(: XSLT transformation of a stored document :)
declare variable $source as xs:string external;
declare variable $stylesheet as xs:string external;
declare variable $output-root as xs:string external;
declare variable $directory as xs:string external;
declare variable $with-secondary as xs:boolean external;

(: Sequences do not nest, so $ends has the position of each parameter's last item in $values. :)
declare variable $namespaces as xs:string* external;
declare variable $names as xs:string* external;
declare variable $ends as xs:integer* external;
declare variable $values external;

declare function local:uri($root as xs:string, $path as xs:string) as xs:string {
  $root || string-join(tokenize($path, "/") ! encode-for-uri(.), "/")
};

let $entries :=
  for $name at $index in $names
  let $before := ($ends[$index - 1], 0)[1]
  return map:entry(QName($namespaces[$index], $name), subsequence($values, $before + 1, $ends[$index] - $before))
let $parameters := map:merge($entries, map { "duplicates": "combine" })
let $principal := local:uri($output-root, $directory)
let $results := transform(map {
  "source-node": doc(local:uri("phoenixmldb:///", $source)),
  "stylesheet-location": local:uri("phoenixmldb:///", $stylesheet),
  "stylesheet-params": $parameters,
  "static-params": $parameters,
  "base-output-uri": $principal,
  "delivery-format": "serialized",
  "vendor-options": map { xs:QName("dbxml:details"): true(), xs:QName("dbxml:messages"): true() }
})
let $details := $results(xs:QName("dbxml:details"))
return (
  for $uri in sort(map:keys($details))
  return (
    if ($uri = $principal) then "" else $uri,
    ("method", "media-type", "encoding", "byte-order-mark") ! string($details($uri)(.)),
    if ($uri = $principal or $with-secondary) then string($results($uri)) else ""
  ),
  $results(xs:QName("dbxml:messages")) ! ("", "#message", "", "", "", .)
)
