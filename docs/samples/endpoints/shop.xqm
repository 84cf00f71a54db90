module namespace shop = "urn:shop";
declare %rest:GET %rest:path("/orders/{$id}") %output:method("json")
function shop:order($id as xs:string) {
  let $order := collection("orders")/order[@id = $id]
  return if ($order) then map { "status": string($order/@status) } else web:error(404, "there is no order " || $id)
};
declare %updating %rest:POST %rest:path("/orders/{$id}") %rest:form-param("status", "{$status}")
function shop:change($id as xs:string, $status as xs:NCName) {
  for $order in collection("orders")/order[@id = $id] return replace value of node $order/@status with $status,
  web:redirect(rest:base-uri() || "orders/" || encode-for-uri($id))
};
