declare option output:method "json";
declare option rest:path "/customers/{$customer}/orders";
declare variable $customer as xs:string external;
declare variable $min as xs:decimal external := 0;
array { collection("orders")/order[customer = $customer][total >= $min]/@id/string() }
