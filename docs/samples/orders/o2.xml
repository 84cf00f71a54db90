<order id="o2" status="shipped">
  <customer>c2</customer>
  <date>2026-01-20</date>
  <item sku="DSK-10" quantity="2">Oak standing desk</item>
  <total>1480.00</total>
</order>
