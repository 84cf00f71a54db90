<book id="b3">
  <title>Emma</title>
  <author>Jane Austen</author>
  <price/>
</book>
