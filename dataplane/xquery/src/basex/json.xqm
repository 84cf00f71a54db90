(:~ JSON in the formats direct, attributes, jsonml, basic and xquery. :)
module namespace _ = 'urn:phoenixmldb:basex:json';
import module namespace convert = 'urn:phoenixmldb:basex:convert';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';

declare %private function _:fail($code as xs:string, $message as xs:string) {
  error(QName('http://basex.org/modules/json', 'json:' || $code), $message)
};

(:~ The element name for a key. Unless it is lax, the key can be recovered. :)
declare function _:encode-key($key as xs:string, $is-lax as xs:boolean) as xs:string {
  if (matches($key, '^[\i-[:_]][\c-[:_]]*$')) then $key
  else if ($key = '') then '_'
  else string-join(
    for $character at $position in fn-library:characters($key)
    let $is-name-character := matches($character, '[\c-[:]]')
    return
      if ($character = '_') then (if ($is-lax) then '_' else '__')
      else if ($is-name-character and ($position > 1 or matches($character, '\i'))) then $character
      else if ($is-lax) then '_' || $character[$is-name-character]
      else '_' || substring(convert:integer-to-base(65536 + string-to-codepoints($character), 16), 2)
  )
};

declare function _:decode-key($name as xs:string) as xs:string {
  if ($name = '_') then ''
  else if (not(contains($name, '_'))) then $name
  else string-join(analyze-string($name, '__|_[0-9a-fA-F]{4}')/* ! (
    if (self::fn:non-match) then string()
    else if (. = '__') then '_'
    else codepoints-to-string(convert:integer-from-base(substring(., 2), 16))
  ))
};

declare %private function _:element($value as element(), $options as map(*)) as element() {
  let $has-pairs := $options?format = 'attributes'
  let $type := replace(local-name($value), 'map', 'object')
  let $name :=
    if (not($value/parent::*)) then 'json'
    else if ($has-pairs) then (if ($value/@key) then 'pair' else 'item')
    else _:encode-key(string($value/@key), fn-library:is-on($options?lax))
  return element { $name } {
    $value/@key[$has-pairs] ! attribute name { . },
    attribute type { $type }[$type != 'string' or fn-library:is-on($options?strings)],
    $value/text(),
    $value/* ! _:element(., $options)
  }
};

(:~ Lists a name in an attribute of the root if all of its values have one type. :)
declare %private function _:merge-types($json as element(), $has-pairs as xs:boolean) as element() {
  $json transform with {
    for $element in descendant-or-self::*
    group by $name := if ($has-pairs) then string($element/@name) else name($element)
    let $types := distinct-values($element ! string((@type, 'string')[1]))
    where count($types) = 1 and $types != 'string' and matches($name, '^\S+$')
    group by $type := $types
    return (delete nodes $element/@type, insert node attribute { $type || 's' } { $name } into .)
  }
};

declare %private function _:from-jsonml($value as element()) as node() {
  let $name := $value[self::fn:array]/*[1]/self::fn:string
  let $attributes := $value/*[2]/self::fn:map
  return
    if ($value/self::fn:string/parent::*) then text { $value }
    else if (empty($name) or $attributes/*/* or ($name, $attributes/*/@key)[not(. castable as xs:NCName)]) then
      _:fail('parse', 'JsonML needs an array with a name, optional attributes, and strings or such arrays')
    else element { $name } {
      $attributes/* ! attribute { @key } { . },
      subsequence($value/*, 2 + count($attributes)) ! _:from-jsonml(.)
    }
};

declare %private function _:to-jsonml($element as element()) as array(*) {
  array {
    local-name($element),
    $element[@*] ! map:merge(@* ! map:entry(name(), string())),
    $element/(* | text()) ! (if (self::*) then _:to-jsonml(.) else string())
  }
};

declare function _:parse($text) { _:parse($text, ()) };
declare function _:parse($text as xs:string?, $given as item()?) {
  let $options := fn-library:options($given)
  let $standard := map:merge((
    ('liberal', 'escape') ! map:entry(., fn-library:is-on($options(.))),
    ('duplicates', 'fallback')[map:contains($options, .)] ! map:entry(., $options(.))
  ))
  return try {
    switch (($options?format, 'direct')[1])
      case 'direct' case 'attributes' return
        for $json in json-to-xml($text, $standard) ! _:element(*, $options)
        return document { if (fn-library:is-on($options?merge)) then _:merge-types($json, $options?format = 'attributes') else $json }
      case 'jsonml' return json-to-xml($text, $standard) ! document { _:from-jsonml(*) }
      case 'basic' case 'w3-xml' return json-to-xml($text, $standard)
      case 'xquery' case 'map' case 'w3' return parse-json($text, $standard)
      default return _:fail('options', 'the format must be direct, attributes, jsonml, basic or xquery')
  } catch err:FOJS0001 { _:fail('parse', $err:description) }
};

declare function _:doc.from($base, $uri) { _:doc.from($base, $uri, ()) };
declare function _:doc.from($base, $uri, $options) { _:parse(unparsed-text(fn-library:resource($base, $uri)), $options) };

(:~ $types has the types that the root declares by element name, as in numbers="age size". :)
declare %private function _:of-element($element as element(), $types as map(*), $has-pairs as xs:boolean, $is-lax as xs:boolean) {
  let $key := function($member) { $member ! (if ($has-pairs) then string(@name) else if ($is-lax) then name() else _:decode-key(name())) }
  let $type := string(($element/@type, $types(if ($has-pairs) then ($element/@name, name($element))[1] else name($element)), 'string')[1])
  let $text := string($element)
  return
    if ($type = 'object') then map:merge($element/* ! map:entry($key(.), _:of-element(., $types, $has-pairs, $is-lax)))
    else if ($type = 'array') then array:join($element/* ! [_:of-element(., $types, $has-pairs, $is-lax)])
    else if ($type = 'string' and not($element/*)) then $text
    else if ($type = 'number' and $text castable as xs:decimal) then xs:decimal($text)
    else if ($type = 'number' and $text castable as xs:double) then xs:double($text)
    else if ($type = 'boolean' and $text = ('true', 'false')) then $text = 'true'
    else if ($type = 'null' and $text = '') then ()
    else _:fail('serialize', 'the content of <' || name($element) || '> does not have the type ' || $type || '; set its attribute type')
};

(:~ What the standard output method has to write for an item. :)
declare function _:value($item as item()?, $given as item()?) {
  let $options := fn-library:options($given)
  let $format := $options?format
  let $root := if ($item instance of document-node()) then $item/* else $item
  return
    if ($format = ('basic', 'w3-xml') and $root instance of element()) then parse-json(xml-to-json($root))
    else if ($format = 'jsonml' and $root instance of element()) then _:to-jsonml($root)
    else if ($root instance of element(json)) then
      let $types :=
        for $list in $root/(@objects | @arrays | @numbers | @booleans | @nulls)
        return tokenize($list) ! map:entry(., replace(name($list), 's$', ''))
      return _:of-element($root, map:merge($types), $format = 'attributes', fn-library:is-on($options?lax))
    else $item
};

declare function _:serialize($item) { _:serialize($item, ()) };
declare function _:serialize($item as item()?, $options as item()?) as xs:string {
  serialize(_:value($item, $options), map { 'method': 'json', 'indent': fn-library:is-on(fn-library:options($options)?indent) })
};
