<order id="o7" status="open">
  <customer>c1</customer>
  <date>2026-03-22</date>
  <item sku="SHF-06" quantity="2">Oak bookshelf</item>
  <total>640.00</total>
</order>
