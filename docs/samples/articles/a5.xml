<article id="a5" type="review">
  <title>Old oaks</title>
  <year>2023</year>
  <subject>Forests</subject>
  <abstract>A hollow oak shelters beetles, bats and owls for centuries.</abstract>
  <embedding>0.3 0.0 0.9</embedding>
</article>
