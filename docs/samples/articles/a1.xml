<article id="a1" type="research">
  <title>Herons of the lower river</title>
  <year>2021</year>
  <subject>Birds</subject>
  <abstract>Grey herons nest in willows along the river. The colony has doubled since the marsh was restored.</abstract>
  <embedding>0.9 0.4 0.0</embedding>
</article>
