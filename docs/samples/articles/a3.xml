<article id="a3" type="research">
  <title>Wading birds in winter</title>
  <year>2026</year>
  <subject>Birds</subject>
  <abstract>Egrets and storks feed in flooded meadows when the ponds freeze.</abstract>
  <embedding>0.8 0.5 0.1</embedding>
</article>
