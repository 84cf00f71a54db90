module namespace billing = 'urn:bench:billing';

declare namespace a = 'urn:bench:account';
declare namespace i = 'urn:bench:invoice';

declare function billing:account($id as xs:string) as element(a:account)? {
  collection('accounts')/a:account[@id = $id]
};

declare function billing:invoices($account as element(a:account)) as element(i:invoice)* {
  for $invoice in collection('invoices')/i:invoice
  where $invoice/i:buyer/@ref = $account/@id
  return $invoice
};

declare function billing:label($account as element(a:account)) as xs:string {
  $account/a:name || ' (' || $account/a:address/@country || ')'
};
