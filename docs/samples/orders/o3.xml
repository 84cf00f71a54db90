<order id="o3" status="open">
  <customer>c3</customer>
  <date>2026-02-03</date>
  <item sku="PAP-04" quantity="10">Recycled printer paper</item>
  <total>64.00</total>
</order>
