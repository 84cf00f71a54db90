(: Scans of a container without columns, and of one of its folders :)
count(collection('logbooks')//l:p[l:place = $port][contains(., $common)])

collection('logbooks')/id('e' || $number || '-0'),
count(collection('logbooks')//l:place[tokenize(@ref) = '#' || substring($port, 1, 3)])

for $book in collection('logbooks/logbooks/')[*/m:about/m:port = $port]
order by $book//m:title
return <book uri="{ document-uri($book) }" size="{ sum($book//text() ! string-length()) }">{ ($book//l:p)[1] }</book>

for $entry in collection('logbooks')//l:entry[@when >= string($day)]
group by $year := year-from-date($entry/@when)
return $year || ' ' || count($entry//l:note)

for $element in collection('relax-ng')//*
group by $name := local-name($element)
return element { $name } { attribute count { count($element) } }

(: Navigation and joins within a large document :)
for $place in doc('resources/large.xml')//l:place[. = $port]
let $entry := $place/ancestor::l:entry
return (name($place/..), count(($entry//l:em | $entry//l:note) except $place/following-sibling::*),
  $entry/preceding-sibling::*[1]/l:title, $entry/l:p[last()] >> $place, $place/following::l:em[1]/text())

let $entries := doc('resources/large.xml')/l:logbook/l:body/l:entry
for $a at $position in subsequence($entries, $number, 100)
let $same := for $b in $entries where $b/@when = $a/@when and not($b is $a) return $b
return <day n="{ $position }" longer="{ count($entries[count(l:p) > $position]) }">{ $same/l:title }</day>

(: Rendering :)
declare option output:method 'html';
declare function local:render($nodes as node()*) as node()* {
  for $node in $nodes
  return typeswitch ($node)
    case text() return $node
    case element(l:p) return <p>{ local:render($node/node()) }</p>
    case element(l:place) return <a href="/ports/{ encode-for-uri($node) }">{ string($node) }</a>
    case element() return <span class="{ local-name($node) }">{ local:render($node/node()) }</span>
    default return ()
};
<html><body>{ local:render(collection('relax-ng')/*[m:about/m:port = $port]) }</body></html>

(for $word in collection('relax-ng')/*[m:about/m:port = $port]//l:p ! tokenize(lower-case(.), '\W+')[.]
 group by $key := $word
 order by count($word) descending, $key
 return $key)[position() <= 50]
