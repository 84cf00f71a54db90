(:~ Translates terms and options into our search syntax. The parser inserts the search of ft:mark, ft:extract and
    ft:count as their second argument. :)
module namespace _ = 'urn:phoenixmldb:basex:ft';
import module namespace fn-library = 'urn:phoenixmldb:basex:fn';

declare %private variable $_:languages := map {
  'arabic': 'ar', 'danish': 'da', 'dutch': 'nl', 'english': 'en', 'finnish': 'fi', 'french': 'fr', 'german': 'de', 'greek': 'el',
  'hungarian': 'hu', 'italian': 'it', 'norwegian': 'no', 'portuguese': 'pt', 'romanian': 'ro', 'russian': 'ru', 'spanish': 'es',
  'swedish': 'sv', 'tamil': 'ta', 'turkish': 'tr'
};

declare %private function _:fail($message as xs:string) { error(QName('http://basex.org/modules/ft', 'ft:options'), $message) };

declare %private function _:query($terms as xs:anyAtomicType*, $options as map(*)?) as xs:string {
  let $mode := string(($options?mode, 'any')[1])
  let $texts :=
    for $term in $terms ! replace(string(), '["“”„«»「」]', ' ')
    return
      if (not(fn-library:is-on($options?wildcards))) then translate($term, '*', ' ')
      else if (matches($term, '\.($|[^*])')) then _:fail('only the wildcard .* is supported here; use contains text')
      else replace($term, '\.\*', '*')
  let $phrases := switch ($mode)
    case 'any' case 'all' return $texts
    case 'any word' case 'all words' return $texts ! tokenize(., '[^\w*]+')
    case 'phrase' return string-join($texts, ' ')
    default return _:fail('the mode must be any, any word, all, all words or phrase')
  return string-join($phrases[matches(., '\w')] ! ('"' || . || '"'), if (starts-with($mode, 'any')) then ' OR ' else ' ')
};

declare %private function _:settings($options as map(*)?) as map(*) {
  for $name in (('content', 'distance', 'scope', 'window')[exists($options?(.))], 'ordered'[fn-library:is-on($options?ordered)])
  return _:fail('the option ' || $name || ' is not supported here; use contains text'),
  map:merge((
    ('stemming', 'fuzzy') ! map:entry(., fn-library:is-on($options?(.))),
    ('case', 'diacritics') ! map:entry(. || '-sensitive', $options?(.) = 'sensitive'),
    $options?language ! map:entry('language', ($_:languages(lower-case(.)), .)[1])
  ))
};

declare function _:contains($items, $terms) as xs:boolean { ft:contains($items, _:query($terms, ())) };
declare function _:contains($items, $terms, $options) as xs:boolean {
  ft:contains($items, _:query($terms, $options), _:settings($options))
};

declare function _:search($database, $terms) { _:search($database, $terms, ()) };
declare function _:search($database as xs:string, $terms, $options) {
  let $query := _:query($terms, $options)
  let $settings := _:settings($options)
  return collection($database)//text()[ft:contains(., $query, $settings)]
};

(:~ The search that the parser inserts for a call of ft:contains or ft:search. :)
declare function _:translated($terms) { _:query($terms, ()) };
declare function _:translated($terms, $options) { ft:with-options(_:query($terms, $options), _:settings($options)) };

declare function _:count($nodes, $search) as xs:integer {
  count(ft:mark($nodes, $search, 'counted-hit')/descendant-or-self::*:counted-hit)
};

declare function _:extract($nodes, $search) { _:extract($nodes, $search, 'mark') };
declare function _:extract($nodes, $search, $name) { _:extract($nodes, $search, $name, 150) };
declare function _:extract($nodes as node()*, $search, $name as xs:string, $length as xs:integer) {
  for $node in $nodes
  return
    if (string-length($node) <= $length) then ft:mark($node, $search, $name)
    else
      let $passage := ft:snippets($node, $search, $length)[1]/node() ! (if (self::*) then element { $name } { node() } else .)
      return if ($node instance of element()) then element { node-name($node) } { $node/@*, $passage } else $passage
};

declare function _:normalize($text) as xs:string { _:normalize($text, ()) };
declare function _:normalize($text as xs:string?, $options as map(*)?) as xs:string {
  let $settings := _:settings($options)
  let $cased := if ($settings?case-sensitive) then string($text) else lower-case($text)
  let $stemmed :=
    if (not($settings?stemming)) then $cased
    else string-join(analyze-string($cased, '\p{L}+')/* ! (if (self::fn:match) then ft:stem(., ($settings?language, 'en')[1]) else .))
  return
    if ($settings?diacritics-sensitive) then $stemmed
    else normalize-unicode($stemmed, 'NFD') => replace('\p{Mn}', '') => normalize-unicode('NFC') => translate('ßøØłŁđĐ', 'soOlLdD')
};

declare function _:tokenize($text, $options) as xs:string* { tokenize(_:normalize($text, $options), '[^\p{L}\p{M}\p{Nd}]+')[.] };
