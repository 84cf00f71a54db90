(:~ CSV in the formats direct, attributes and xquery. :)
module namespace _ = 'urn:phoenixmldb:basex:csv';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';
import module namespace json = 'urn:phoenixmldb:basex:json';

declare %private variable $_:separators := map { 'comma': ',', 'semicolon': ';', 'colon': ':', 'tab': '&#9;', 'space': ' ' };

(:~ Unlike csv-to-arrays, which is faster, this accepts stray quotes and backslash escapes. :)
declare %private function _:lenient-rows($text, $separator as xs:string, $has-quotes as xs:boolean, $has-escapes as xs:boolean) {
  let $ends := '\n' || replace($separator, '[\\\[\]\-]', '\\$0')
  let $escape := '\\.|'[$has-escapes]
  let $quoted := if ($has-quotes) then '(?:"((?:' || $escape || '[^"]|"")*)"?)?' else '()'
  let $field := $quoted || '((?:' || $escape || '[^' || $ends || '])*)[' || $ends || ']'
  for tumbling window $row in analyze-string(replace($text, '\r\n?', '&#10;') || '&#10;', $field)/fn:match
    start when true() end $last when ends-with($last, '&#10;')
  where head($row) != '&#10;'
  return array {
    for $value in $row ! (replace(*[@nr = 1], if ($has-escapes) then '(\\.)|"(")' else '"(")', '$1$2') || *[@nr = 2])
    return
      if (not($has-escapes and contains($value, '\'))) then $value
      else string-join(analyze-string($value, '\\(.)')/* ! (if (*) then translate(*, 'nrt', '&#10;&#13;&#9;') else .))
  }
};

declare %private function _:rows($text as xs:string?, $options as map(*)) as array(*)* {
  let $separator := string(($options?separator, ',')[1]) ! ($_:separators(.), .)[1]
  let $has-quotes := fn-library:is-on(($options?quotes, true())[1])
  let $has-escapes := fn-library:is-on($options?backslashes)
  return
    if ($has-escapes or not($has-quotes)) then _:lenient-rows($text, $separator, $has-quotes, $has-escapes)
    else try { csv-to-arrays($text, map { 'separator': $separator })[array:size(.) > 0] }
    catch err:FOCV0001 { _:lenient-rows($text, $separator, true(), false()) }
};

declare function _:parse($text) { _:parse($text, ()) };
declare function _:parse($text as xs:string?, $given as item()?) {
  let $options := fn-library:options($given)
  let $rows := _:rows($text, $options)
  let $header := head($rows)[fn-library:is-on($options?header)]
  let $records := subsequence($rows, count($header) + 1)
  let $labels := $header?*
  let $names := $labels ! json:encode-key(., fn-library:is-on(($options?lax, true())[1]))
  where exists($text)
  return
    if ($options?format = 'xquery') then map:merge(($header ! map { 'names': . }, map { 'records': $records }))
    else if ($options?format[not(. = ('direct', 'attributes'))]) then
      error(xs:QName('err:XPTY0004'), 'the format must be direct, attributes or xquery')
    else document { <csv>{
      for $record in $records
      return <record>{
        for $field at $column in $record?*
        return
          if ($options?format = 'attributes') then <entry>{ $labels[$column] ! attribute name { . }, $field }</entry>
          else element { ($names[$column], 'entry')[1] } { $field }
      }</record>
    }</csv> }
};
