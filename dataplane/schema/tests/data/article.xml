<article xmlns:xlink="http://www.w3.org/1999/xlink" id="a" status="final" version="1.0" xml:lang="en">
  <title>Tides of the <em>North Sea</em></title>
  <author>First</author>
  <author>Second</author>
  <sec id="s1" tags="sea tide">
    <title>Method</title>
    <p>See <xref rid="s2 a"/>.</p>
    <graphic xlink:href="chart.png" format="png"/>
    <sec id="s2"><title>Data</title><p>None.</p></sec>
  </sec>
  <back>Thanks to <em>all</em>.</back>
</article>
