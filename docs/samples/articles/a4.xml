<article id="a4" type="research">
  <title>Trout in warm water</title>
  <year>2024</year>
  <subject>Rivers</subject>
  <abstract>Trout leave the main river in hot summers, and shelter in shaded streams.</abstract>
  <embedding>0.1 0.9 0.2</embedding>
</article>
