<order id="o8" status="open">
  <customer>c2</customer>
  <date>2026-04-05</date>
  <item sku="PEN-01" quantity="1">Red fountain pen</item>
  <item sku="NTB-05" quantity="2">Ruled notebook</item>
  <total>53.50</total>
</order>
