<book id="b1">
  <title>Good Omens</title>
  <author>Terry Pratchett</author>
  <author>Neil Gaiman</author>
  <price>9.50</price>
</book>
