(:~ The request functions that we lack, or that accept more in BaseX. :)
module namespace _ = 'urn:phoenixmldb:basex:request';
declare namespace host = 'urn:phoenixmldb:host';

declare %private function _:or-default($values, $default) { if (exists($values)) then $values else $default };
declare %private function _:authority() as xs:string { substring-after(host:request('origin'), '://') };

declare function _:parameter($name as xs:string, $default) { _:or-default(request:parameter($name), $default) };

declare function _:scheme() as xs:string { substring-before(host:request('origin'), ':') };
declare function _:hostname() as xs:string { replace(_:authority(), ':\d+$', '') };
declare function _:port() as xs:integer {
  if (matches(_:authority(), ':\d+$')) then xs:integer(replace(_:authority(), '^.*:', ''))
  else if (_:scheme() = 'https') then 443
  else 80
};
declare function _:uri() as xs:anyURI { xs:anyURI(host:request('origin') || request:path()) };
declare function _:context-path() as xs:string { replace(rest:base-uri(), '/$', '') };
declare function _:remote-address() as xs:string { host:request('client-address') };
declare function _:remote-hostname() as xs:string { _:remote-address() };

declare function _:attribute($name as xs:string) { host:state('request') ! .($name) };
declare function _:attribute($name as xs:string, $default) { _:or-default(_:attribute($name), $default) };
declare function _:attribute-names() as xs:string* { host:state('request') ! map:keys(.) };
declare function _:set-attribute($name as xs:string, $value) {
  host:set-state('request', map:put(map:merge(host:state('request')), $name, $value))
};
