<?xml version="1.0" encoding="UTF-8"?>
<!-- Not a <!DOCTYPE decoy> -->
<!DOCTYPE b:book PUBLIC "-//Example//DTD Book//EN" "missing.dtd" [
  <!-- The author's ]> is not the end. -->
  <!ELEMENT b:book (chapter)*>
  <!ENTITY product "Salt &amp; pepper">
  <!ENTITY note '<em kind="a]>">100&#37;</em>'>
  <!ATTLIST chapter id ID #IMPLIED status (draft|final) "draft">
  <!NOTATION png SYSTEM "image/png">
  <!ENTITY cover SYSTEM "cover.png" NDATA png>
]>
<!-- between -->
<b:book xmlns:b="urn:book">
  <chapter id="one" title="&product;">&product; &note;</chapter>
</b:book>
