<order id="o6" status="shipped">
  <customer>c3</customer>
  <date>2026-03-09</date>
  <item sku="NTB-05" quantity="12">Ruled notebook</item>
  <item sku="INK-02" quantity="1">Blue ink</item>
  <total>58.25</total>
</order>
