<order id="o5" status="open">
  <customer>c2</customer>
  <date>2026-03-01</date>
  <item sku="CHR-03" quantity="4">Ergonomic office chair</item>
  <total>1196.00</total>
</order>
