(:~ Converts the body and the result of a resource function. The query of its endpoint calls these around it. :)
module namespace _ = 'urn:phoenixmldb:basex:rest';
import module namespace csv = 'urn:phoenixmldb:basex:csv';
import module namespace json = 'urn:phoenixmldb:basex:json';
declare namespace host = 'urn:phoenixmldb:host';

(:~ BaseX code appends paths that begin with a slash. :)
declare function _:base-uri() as xs:anyURI { xs:anyURI(replace(rest:base-uri(), '/$', '')) };

declare function _:input($body, $json-options as xs:string, $csv-options as xs:string) {
  let $type := lower-case(request:header('Content-Type')[1])
  return
    if (not($body instance of xs:string)) then $body
    else if (matches($type, '^[^;]*[/+]json')) then json:parse($body, $json-options)
    else if (starts-with($type, 'text/csv')) then csv:parse($body, $csv-options)
    else $body
};

declare function _:output($result, $declared-method as xs:string, $json-options as xs:string) {
  let $head := head($result)[. instance of element(rest:response)]
  let $method := string(($head/output:serialization-parameters/output:method/@value, $declared-method)[1])
  return (
    $head,
    for $item in subsequence($result, count($head) + 1)
    return
      if ($method = 'json') then json:value($item, $json-options)
      else if ($method) then $item
      else typeswitch ($item)
        case function(*) | attribute() return serialize($item, map { 'method': 'adaptive' })
        default return $item
  )
};
