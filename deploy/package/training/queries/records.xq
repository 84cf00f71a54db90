(: Ranges and filters :)
for $s in collection('shipments')/shipment
where $s/fee >= $number and $s/fee < $number + 20
return <due id="{ $s/@id }">{ $s/fee, $s/route/to/text() }</due>

count(collection('shipments')/shipment[xs:date(sent) ge $day][@state != 'held'][not(remark)])

count(collection('shipments')//parcel[starts-with(@code, 'P-' || $number)])

count(collection('shipments')/shipment[contains(remark, $common) or ends-with(lower-case(route/to), 'an')])

collection('shipments')/shipment[route/from = $port][@state = ('held', 'booked')]

(: Sorting and paging :)
subsequence(for $s in collection('shipments')/shipment order by number($s/fee) descending return $s, 1, 10)

subsequence(
  for $s in collection('shipments')/shipment[route/to = $port]
  order by $s/sent descending, $s/@id
  return <row>{ $s/@*, $s/sent }</row>, $number mod 200 + 1, 25)

declare option output:method 'csv';
for $s in collection('shipments')/shipment[route/to = $port]
order by xs:decimal($s/fee)
return map { 'id': string($s/@id), 'fee': xs:decimal($s/fee), 'parcels': count($s/parcel) }

(: Aggregates and groups :)
let $all := collection('shipments')/shipment[fee > $number]
return (count($all), sum($all/fee), avg($all/parcel/weight), min($all/sent/xs:date(.)), max($all/fee))

sum(for $p in collection('shipments')/shipment/parcel return xs:decimal($p/weight) * xs:integer($p/@pieces))

for $s in collection('shipments')/shipment
group by $state := string($s/@state)
return <state name="{ $state }" count="{ count($s) }" mean="{ avg($s/fee) }"/>

for $s in collection('shipments')/shipment[fee > $number]
group by $month := substring($s/sent, 1, 7), $to := $s/route/to
order by $month, $to
return string-join(($month, $to, sum($s/fee ! xs:decimal(.))), ' ')

(for $p in collection('shipments')/shipment/parcel
 group by $code := $p/@code
 let $load := sum($p/(weight * @pieces))
 where count($p) > 1
 order by $load descending
 return $code || ': ' || round($load, 1))[position() le 20]

count(distinct-values(collection('shipments')//@code)), sort(distinct-values(collection('shipments')/shipment/route/to))

count(collection('shipments')/shipment[some $p in parcel satisfies $p/weight > $number mod 90 and $p/@pieces = 3]),
count(collection('shipments')/shipment[every $p in parcel satisfies $p/weight < $number])

(: Joins :)
for $v in collection('vessels')/map[tons >= $number and tons < $number + 5]
let $cargo := collection('shipments')/shipment[vessel = $v/id]
return <vessel owner="{ $v/owner/name }" shipments="{ count($cargo) }">{ sum($cargo/fee) }</vessel>

for $s in collection('shipments')/shipment[route/from = $port][@state = 'held'], $v in collection('vessels')/map
where $v/id = $s/vessel
group by $home := string($v/owner/port)
return $home || ' ' || max($s/fee)

(: JSON :)
declare option output:method 'json';
array { collection('vessels')/map[tags/_ = $common][active = 'true'] }

declare option output:method 'json';
for $v in collection('vessels')/map[tons > $number]
group by $home := $v/owner/port
return map { 'home': $home, 'tons': sum($v/tons), 'stay': avg($v/calls/_/hours) }
