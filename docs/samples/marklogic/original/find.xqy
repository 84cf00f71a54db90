xquery version "1.0-ml";

let $words := xdmp:get-request-field("q")
let $query := cts:element-word-query(xs:QName("item"), $words)
return xdmp:to-json(cts:search(/order, $query)/@id/string())
