<article id="a2" type="review">
  <title>Restoring rivers</title>
  <year>2025</year>
  <subject>Rivers</subject>
  <abstract>Removing a weir brings back gravel beds and trout. Herons follow the trout, and otters follow the herons.</abstract>
  <embedding>0.3 0.9 0.1</embedding>
</article>
