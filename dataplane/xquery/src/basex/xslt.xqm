(:~ Transformations through fn:transform. :)
module namespace _ = 'urn:phoenixmldb:basex:xslt';
import module namespace fetch = 'urn:phoenixmldb:basex:fetch';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';

declare %private function _:run($base as xs:string, $input as item(), $stylesheet as item(), $parameters, $delivery as xs:string) {
  (: A stylesheet that is given by its location stays compiled between requests. :)
  let $location := fetch:location($base, $stylesheet)
  let $values := map:merge(map:for-each(fn-library:options($parameters), function($name, $value) {
    map:entry(
      if ($name instance of xs:QName) then $name else QName('', $name),
      $value ! (if (. instance of xs:string or . instance of node()) then xs:untypedAtomic(.) else .)
    )
  }))
  let $options := map:merge((
    if ($location) then map { 'stylesheet-location': $location }
    else map { 'stylesheet-node': fetch:input($base, $stylesheet), 'stylesheet-base-uri': $base },
    map { 'source-node': fetch:input($base, $input), 'stylesheet-params': $values, 'delivery-format': $delivery }
  ))
  return try { transform($options)?output } catch * {
    (: Other errors, such as exceeded limits, are not faults of the stylesheet. :)
    if (not(matches(local-name-from-QName($err:code), '^(XT|XPST|XPTY)'))) then error($err:code, $err:description, $err:value)
    else error(QName('http://basex.org/modules/xslt', 'xslt:error'), $err:code || ': ' || $err:description, $err:value)
  }
};

declare function _:transform.from($base, $input, $stylesheet) { _:run($base, $input, $stylesheet, (), 'document') };
declare function _:transform.from($base, $input, $stylesheet, $parameters) { _:run($base, $input, $stylesheet, $parameters, 'document') };
declare function _:transform.from($base, $input, $stylesheet, $parameters, $options) {
  _:transform.from($base, $input, $stylesheet, $parameters)
};

declare function _:transform-text.from($base, $input, $stylesheet) { _:run($base, $input, $stylesheet, (), 'serialized') };
declare function _:transform-text.from($base, $input, $stylesheet, $parameters) {
  _:run($base, $input, $stylesheet, $parameters, 'serialized')
};
declare function _:transform-text.from($base, $input, $stylesheet, $parameters, $options) {
  _:transform-text.from($base, $input, $stylesheet, $parameters)
};

declare function _:processor() as xs:string { 'PhoenixmlDb' };
declare function _:version() as xs:string { '3.0' };
