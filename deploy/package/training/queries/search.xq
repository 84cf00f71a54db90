(: Words and phrases :)
collection('logbooks')//l:p[. contains text { $rare }]

count(collection('logbooks')//l:p[. contains text { 'the ' || $common }])

count(collection('logbooks')//l:entry[l:p contains text ({ $common } ftand ftnot { $rare }) using stemming])

count(collection('logbooks')//l:p[. contains text { $common } ftand { $rare } window 8 words])

count(collection('logbooks')//l:p[ft:contains(., $rare || '*')])

count(collection('relax-ng')//l:title[. contains text { $rare } using fuzzy])

(: Ranking and highlighting :)
for $p score $score in collection('logbooks')//l:p[. contains text ({ $common } ftor { $rare }) using stemming]
order by $score descending
count $rank where $rank le 10
return <hit score="{ $score }">{ ft:snippets($p, $common), ft:mark($p, $rare) }</hit>

(: Facets of a search on a path that gets an automatic index :)
let $hits := collection('shipments')/shipment[remark contains text { $rare }]
return (count($hits), subsequence($hits, 1, 5), for $s in $hits group by $to := $s/route/to return $to || count($s))
