<order id="o4" status="shipped">
  <customer>c1</customer>
  <date>2026-02-14</date>
  <item sku="LMP-07" quantity="3">Red desk lamp</item>
  <item sku="BLB-08" quantity="6">Spare bulb</item>
  <total>215.75</total>
</order>
