<order id="o1" status="open">
  <customer>c1</customer>
  <date>2026-01-12</date>
  <item sku="PEN-01" quantity="2">Red fountain pen</item>
  <item sku="INK-02" quantity="5">Blue ink</item>
  <total>120.50</total>
</order>
