(:~ Standard functions that BaseX extends, and the most common ones of XQuery 4.0. :)
module namespace _ = 'urn:phoenixmldb:basex:fn';
import module namespace json = 'urn:phoenixmldb:basex:json';
declare namespace host = 'urn:phoenixmldb:host';

(:~ The URI of a file that code names with a path or a URI. :)
declare function _:file-uri($base as xs:string, $path as xs:string) as xs:string {
  (: A percent sign that begins no escape is part of a name. :)
  let $escaped := replace($path, '%', '%25') => replace('%25([0-9a-fA-F]{2})', '%$1')
  return string(resolve-uri(iri-to-uri(translate($escaped, '\', '/')), $base))
};

(:~ A name means a file of the application if there is one, and otherwise a stored document. :)
declare function _:resource($base as xs:string, $name as xs:string?) as xs:string? {
  for $given in $name
  let $file := try { _:file-uri($base, $given) } catch err:FORG0002 { '' }
  return if (starts-with($given, '.') or host:files($file) = '') then $file else $given
};

declare function _:doc.from($base as xs:string, $name as xs:string?) as document-node()? {
  for $uri in _:resource($base, $name)
  return
    if (matches($uri, '[^/]/[^/]|:')) then doc($uri)
    else
      let $documents := subsequence(collection($uri), 1, 2)
      return
        if (count($documents) = 1) then $documents
        else error(QName('http://basex.org', 'basex:doc'), $uri || ' does not have exactly one document; use db:get()')
};

declare function _:doc-available.from($base as xs:string, $name as xs:string?) as xs:boolean {
  try { exists(_:doc.from($base, $name)) } catch * { false() }
};

(:~ A path within a database names a document or a folder. :)
declare function _:collection($path as xs:string?) {
  if (matches($path, '[^/]/.*[^/]$') and doc-available($path)) then doc($path) else collection($path)
};

(:~ The marker of db:create is not a resource. :)
declare function _:uri-collection($path as xs:string?) { uri-collection($path)[not(ends-with(., '/.database'))] };

(:~ BaseX accepts text for Boolean options. :)
declare function _:is-on($value as item()?) as xs:boolean { lower-case(string($value)) = ('true', 'yes', 'on', '1') };

(:~ Options may be a map, an element with a child for each, or text such as "header=yes,separator=tab". :)
declare function _:options($given as item()?) as map(*) {
  typeswitch ($given)
    case map(*) return $given
    case element() return map:merge($given/* ! map:entry(local-name(), string((@value, .)[1])))
    default return map:merge(tokenize($given, ',') ! map:entry(normalize-space(substring-before(., '=')), substring-after(., '=')))
};

(:~ The serialization parameters without those that only BaseX has. :)
declare function _:standard-parameters($parameters as map(*)) as map(*) {
  map:remove($parameters, (
    'binary', 'csv', 'indent-attributes', 'indents', 'json', 'limit', 'newline', 'tabulator', 'method'[$parameters?method = 'basex']
  ))
};

(:~ BaseX accepts text for parameters of any type. :)
declare %private function _:typed-parameters($parameters as map(*)) as map(*) {
  map:merge(map:for-each(_:standard-parameters($parameters), function($name, $value) {
    map:entry($name,
      if (not($value instance of xs:string) or string($name) = 'item-separator') then $value
      else if (string($name) = 'html-version') then xs:decimal($value)
      else if (string($name) = ('cdata-section-elements', 'suppress-indentation')) then
        tokenize($value) ! QName(substring-before(substring-after(., 'Q{'), '}'), replace(., '^.*\}', ''))
      else if ($value = ('yes', 'no', 'true', 'false')) then _:is-on($value)
      else $value)
  }))
};

declare function _:serialize($items as item()*, $parameters as item()?) as xs:string {
  let $options := _:options($parameters)
  let $standard := if ($parameters instance of map(*)) then _:typed-parameters($parameters) else $parameters
  return switch ($options?method)
    case 'json' return serialize($items ! json:value(., $options?json), $standard)
    case 'basex' return string-join(
      for $item in $items
      return typeswitch ($item)
        case xs:anyAtomicType return $item
        case function(*) | attribute() return serialize($item, map { 'method': 'adaptive' })
        default return serialize($item, _:typed-parameters($options)),
      ($options?item-separator, '&#10;')[1]
    )
    default return serialize($items, $standard)
};

declare function _:characters($text as xs:string?) as xs:string* { string-to-codepoints($text) ! codepoints-to-string(.) };
declare function _:foot($items) { $items[last()] };
declare function _:identity($items) { $items };
declare function _:items-at($items, $positions as xs:integer*) { for $position in $positions return $items[$position] };
declare function _:replicate($items, $count as xs:integer) { (1 to $count) ! $items };
declare function _:trunk($items) { $items[position() < last()] };
declare function _:void($items) { () };
