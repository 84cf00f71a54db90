(: User functions and arithmetic :)
declare function local:gcd($a as xs:integer, $b as xs:integer) as xs:integer {
  if ($b eq 0) then $a else local:gcd($b, $a mod $b)
};
declare function local:halves($n) { if ($n < 2) then 1 else local:halves($n idiv 2) + local:halves($n - $n idiv 2) };
local:halves($number), sum(for $i in 1 to 1000 return local:gcd($i, $number) * 1.25 div 3),
avg((1 to 1000) ! (math:sqrt(.) * 2e0 + abs(floor(-. div 7e0))))

(: Higher-order functions and sequences :)
let $values := for-each(1 to 1000, function($i) { $i * ($number + 7) mod 1009 })
let $sorted := $values => filter(function($v) { $v mod 3 != 0 }) => sort((), function($v) { -$v })
return (fold-left($sorted, 0, function($a, $b) { $a + $b }), index-of($values, head($values)),
  count(distinct-values(for-each-pair(reverse($sorted), tail($values), concat(?, '-', ?)))),
  for tumbling window $w in $values start at $i when $i mod 50 = 1 return max(remove($w, 2)))

(: Maps, arrays and JSON :)
let $counts := fold-left(1 to 1000, map {}, function($map, $i) {
  let $key := 'k' || $i * $number mod 211
  return map:put($map, $key, if (map:contains($map, $key)) then $map($key) + 1 else 1)
})
let $rows := array { map:for-each($counts, function($key, $n) { map { 'key': $key, 'values': [$n, $n div 4] } }) }
let $json := serialize(array:for-each($rows, map:put(?, 'port', $port)), map { 'method': 'json' })
let $index := map:merge(parse-json($json)?* ! map:entry(?key, array:append(?values, 1)))
return (sum(map:keys($index) ! $index(.)?2), array:size(array:join($index?*)), xml-to-json(json-to-xml($json)))

(: Regular expressions and strings :)
for $p in doc('logbooks/logbooks/' || $number mod 20 + 1 || '.xml')//l:p
return (matches($p, '\s' || $common || '[a-z]*,', 'i'), replace($p, '(\w+)(ing|ed) ', '$2-$1 '),
  count(analyze-string($p, '\p{Lu}\p{Ll}+|\d+')/*:match))

for $p in doc('logbooks/logbooks/' || $number mod 20 + 1 || '.xml')//l:p ! normalize-space()
order by $p collation 'http://www.w3.org/2013/collation/UCA?lang=en'
return (string-join(tokenize($p, ' ') ! (upper-case(substring(., 1, 1)) || substring(., 2)), '_'),
  translate(substring-before($p, ','), 'aeiou', 'AEI'), normalize-unicode(substring-after($p, '.'), 'NFD'),
  codepoints-to-string(reverse(string-to-codepoints($p))), compare($p, $common))

(: Dates, casts and formatting :)
for $i in 1 to 200
let $time := xs:dateTime($day || 'T08:30:00Z') + xs:dayTimeDuration('PT7H') * $i
return switch ($i mod 4)
  case 0 return format-dateTime($time, '[D] [MNn] [Y], [H01]:[m01]')
  case 1 return format-number(days-from-duration(current-dateTime() - $time) * 1.5, '#,##0.00')
  case 2 return string(xs:date($time) + xs:yearMonthDuration('P1M')) castable as xs:date
  default return try { xs:integer(string($i div 3)) } catch * { month-from-dateTime($time) }

(: Parsing, serializing and copying :)
let $book := doc('logbooks/logbooks/' || $number mod 20 + 1 || '.xml')
return (deep-equal($book, parse-xml(serialize($book))), string-length(serialize($book, map { 'indent': true() })),
  copy $c := $book modify (delete nodes $c//l:note, for $e in $c//l:entry return insert node <seen/> into $e) return $c)
