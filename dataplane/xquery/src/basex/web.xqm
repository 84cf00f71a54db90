(:~ The response functions that differ from ours. :)
module namespace _ = 'urn:phoenixmldb:basex:web';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';
declare namespace host = 'urn:phoenixmldb:host';

declare function _:content-type($path as xs:string) as xs:string { (host:media-type($path), 'application/octet-stream')[1] };

declare function _:redirect($url) { _:redirect($url, ()) };
declare function _:redirect($url, $parameters) { _:redirect($url, $parameters, '') };
declare function _:redirect($url, $parameters, $anchor) { _:redirect($url, $parameters, $anchor, 302) };

(:~ An absolute path begins at the root of the application. :)
declare function _:redirect($url as xs:string, $parameters as map(*)?, $anchor as xs:string?, $status as xs:integer) {
  let $root := rest:base-uri()
  let $path := if (matches($url, '^/($|[^/])') and not(starts-with($url, $root))) then $root || substring($url, 2) else $url
  let $location := web:create-url($path, map:merge($parameters), string($anchor))
  return web:response-header((), map { 'Location': $location }, map { 'status': $status })
};

declare function _:response-header($output) { _:response-header($output, ()) };
declare function _:response-header($output, $headers) { _:response-header($output, $headers, ()) };
declare function _:response-header($output as map(*)?, $headers as map(*)?, $attributes as map(*)?) {
  (: An empty value is how BaseX code omits a header. :)
  let $omitted := $headers ! map:keys(.)[string-join($headers(.)) = '']
  return web:response-header($output ! fn-library:standard-parameters(.), $headers ! map:remove(., $omitted), $attributes)
};

declare function _:encode-url($text as xs:string) as xs:string {
  encode-for-uri($text) => replace('%20', '+') => replace('%2A', '*') => replace('~', '%7E')
};
