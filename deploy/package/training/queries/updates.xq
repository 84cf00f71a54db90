for $fee in collection('shipments')/shipment[@id = 's' || $number]/fee
return replace value of node $fee with xs:decimal($fee) + 0.25

for $s in collection('shipments')/shipment[@id = ('s' || $number, 's' || $number + 1000)]
return (delete node $s/remark, insert node <remark>{ $common, $rare }</remark> as last into $s,
  replace node $s/route/to with <to>{ $port }</to>)

for $uri in ('vessels/vessels/' || $number + 1 || '.json')[doc-available(.)]
return (replace value of node doc($uri)/map/owner/port with $port, dbxml:set-metadata($uri, 'surveyed', $day))
