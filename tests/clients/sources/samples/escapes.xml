<?xml version="1.0" encoding="UTF-8"?>
<?xml-stylesheet href="item.xsl"?>
<!-- before -->
<html>
  <item title="tab&#9;line&#10;return&#13;&quot;&apos;&lt;&amp;" xml:lang="fr">
    <!--checked--><?empty?><?review by="é"?>
    <text><![CDATA[Salt & <pepper>]]]]><![CDATA[>]]>&#13;&#10;&#x85;&#x2028;😀</text>
    <br/> <br></br>
  </item>
</html>
<!-- after --><?done now?>
