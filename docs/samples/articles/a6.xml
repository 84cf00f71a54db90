<article id="a6" type="research">
  <title>Woodland after a storm</title>
  <year>2025</year>
  <subject>Forests</subject>
  <abstract>Fallen beeches let light reach the seedlings. One heron nest survived the storm.</abstract>
  <embedding>0.2 0.1 0.9</embedding>
</article>
