<book id="b4">
  <title>Beowulf</title>
</book>
