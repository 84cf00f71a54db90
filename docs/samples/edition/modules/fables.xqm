(:~ Finds the fables, which are TEI documents. The pages and the API share these functions. :)
module namespace fables = "urn:edition:fables";

declare namespace tei = "http://www.tei-c.org/ns/1.0";

declare variable $fables:page-size := 6;

(: How much more a hit counts in the title than in the text. :)
declare %private variable $fables:title-weight := 3;

(: A lenient search accepts whatever a visitor types, such as an unclosed quote. :)
declare %private variable $fables:search-options := map { "lenient": true(), "stemming": true() };

declare function fables:get($id as xs:string) as element(tei:TEI)? {
  collection("edition-texts")/tei:TEI[@xml:id = $id]
};

declare function fables:at($number as xs:integer) as element(tei:TEI)? {
  collection("edition-texts")/tei:TEI[@n = $number]
};

declare function fables:title($fable as element(tei:TEI)) as xs:string {
  string($fable/tei:teiHeader/tei:fileDesc/tei:titleStmt/tei:title)
};

declare function fables:moral($fable as element(tei:TEI)) as xs:string {
  normalize-space($fable/tei:text/tei:body/tei:trailer)
};

(:~ The values of a facet, which is "animal" or "theme". :)
declare function fables:terms($fable as element(tei:TEI), $facet as xs:string) as xs:string* {
  $fable/tei:teiHeader//tei:keywords[@n = $facet]/tei:term/string()
};

(:~
 : The fables that match a search and have the selected terms. An empty search matches all of them. $filters maps each
 : facet to a term, or to "" for any. This is a single path, so the shards can count, group and rank it for the callers.
 :)
declare function fables:search($search as xs:string, $filters as map(*)) as element(tei:TEI)* {
  collection("edition-texts")/tei:TEI
    [normalize-space($search) = "" or ft:contains(tei:text/tei:body, $search, $fables:search-options)]
    [$filters?animal = "" or tei:teiHeader//tei:keywords[@n = "animal"]/tei:term = $filters?animal]
    [$filters?theme = "" or tei:teiHeader//tei:keywords[@n = "theme"]/tei:term = $filters?theme]
};

(:~ Counts the fables for each term of a facet. Its own filter is ignored, so that the alternatives stay visible. :)
declare function fables:facet($search as xs:string, $filters as map(*), $facet as xs:string) as map(*)* {
  for $fable in fables:search($search, map:put($filters, $facet, ""))
  for $term in fables:terms($fable, $facet)
  group by $term
  order by count($fable) descending, $term
  return map { "term": $term, "count": count($fable) }
};

declare function fables:page-count($total as xs:integer) as xs:integer {
  max((1, ($total + $fables:page-size - 1) idiv $fables:page-size))
};

(:~ One page of the fables that match, best first. Those of an empty search are in the edition's order. :)
declare function fables:page($search as xs:string, $filters as map(*), $page as xs:integer) as element(tei:TEI)* {
  let $start := ($page - 1) * $fables:page-size + 1
  return
    if (normalize-space($search)) then
      subsequence(
        for $fable in fables:search($search, $filters)
        let score $title := ft:contains($fable/tei:text/tei:body/tei:head, $search, $fables:search-options)
        let score $text := ft:contains($fable/tei:text/tei:body, $search, $fables:search-options)
        order by $fables:title-weight * $title + $text descending, xs:integer($fable/@n)
        return $fable,
        $start, $fables:page-size
      )
    else
      subsequence(
        for $fable in fables:search($search, $filters)
        order by xs:integer($fable/@n)
        return $fable,
        $start, $fables:page-size
      )
};

(:~ The search with its last word completed to the most frequent words of the edition, from its second character. :)
declare function fables:suggestions($search as xs:string) as xs:string* {
  let $prefix := tokenize($search, "[^\p{L}\p{M}\p{N}]+")[last()]
  where string-length($prefix) >= 2
  let $start := substring($search, 1, string-length($search) - string-length($prefix))
  return ft:words(collection("edition-texts")/tei:TEI/tei:text/tei:body, $prefix, 5) ! ($start || ?word)
};

(:~ The first passage with a hit, as text and mark elements. Empty if only the title matches. :)
declare function fables:snippet($fable as element(tei:TEI), $search as xs:string) as element(snippet)? {
  if (normalize-space($search)) then
    head(ft:snippets($fable/tei:text/tei:body/(tei:p | tei:trailer), $search, 130, $fables:search-options))
  else ()
};

(:~ The body of a fable, with the hits of a search in mark elements. :)
declare function fables:marked-body($fable as element(tei:TEI), $search as xs:string) as element(tei:body) {
  let $body := $fable/tei:text/tei:body
  return if (normalize-space($search)) then ft:mark($body, $search, "mark", $fables:search-options) else $body
};
