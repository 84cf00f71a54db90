xquery version "3.1";
declare option output:method "json";
declare variable $q as xs:string external;

array {
  for $order in collection("orders")/order[ft:contains(item, $q, map { "lenient": true() })]
  order by $order/@id
  return string($order/@id)
}
