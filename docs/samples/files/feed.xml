<feed xmlns="http://www.w3.org/2005/Atom">
  <title>Shop news</title>
  <entry><id>spring-sale</id><title>Spring sale</title></entry>
  <entry><id>new-inks</id><title>Three new inks</title></entry>
</feed>
