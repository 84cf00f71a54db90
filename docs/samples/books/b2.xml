<book id="b2">
  <title>Mort</title>
  <author>Terry Pratchett</author>
  <price>12.00</price>
</book>
