<xsl:stylesheet version="3.0" xmlns:xsl="http://www.w3.org/1999/XSL/Transform" xmlns:m="urn:meta"
    xpath-default-namespace="urn:log" exclude-result-prefixes="#all" expand-text="yes">
  <xsl:output method="html" indent="yes"/>
  <xsl:mode name="clean" on-no-match="shallow-copy"/>
  <xsl:key name="places" match="place" use="@ref"/>

  <xsl:template match="/">
    <xsl:variable name="clean"><xsl:apply-templates mode="clean"/></xsl:variable>
    <html>
      <head><title><xsl:value-of select="logbook/m:about/m:title"/></title></head>
      <body>
        <xsl:apply-templates select="$clean//entry">
          <xsl:sort select="@when"/>
          <xsl:with-param name="home" select="string(//m:port)" tunnel="yes"/>
        </xsl:apply-templates>
        <xsl:for-each-group select="//place" group-by=".">
          <xsl:sort select="count(current-group())" order="descending"/>
          <h3>{current-grouping-key()}</h3>
          <xsl:for-each select="current-group()/ancestor::entry">
            <a href="#{@xml:id}"><xsl:copy-of select="title/node()"/></a>
            <xsl:if test="position() != last()"><xsl:text>, </xsl:text></xsl:if>
          </xsl:for-each>
        </xsl:for-each-group>
      </body>
    </html>
  </xsl:template>

  <xsl:template match="comment()" mode="clean"/>
  <xsl:template match="entry | p" mode="clean">
    <xsl:copy><xsl:apply-templates select="@* | node()" mode="#current"/></xsl:copy>
  </xsl:template>

  <xsl:template match="entry"><section id="{@xml:id}"><xsl:apply-templates/></section></xsl:template>
  <xsl:template match="entry/title"><h2><xsl:number count="entry" format="I. "/>{m:capitalize(.)}</h2></xsl:template>
  <xsl:template match="p[1]"><div class="lead"><xsl:next-match/></div></xsl:template>
  <xsl:template match="note"><sup id="{generate-id()}" title="{.}"><xsl:number level="any"/></sup></xsl:template>
  <xsl:template match="p | em | br">
    <xsl:call-template name="wrap"><xsl:with-param name="name" select="local-name()"/></xsl:call-template>
  </xsl:template>

  <xsl:template match="place[@ref]">
    <xsl:param name="home" tunnel="yes"/>
    <xsl:choose>
      <xsl:when test=". = $home"><b>{.}</b></xsl:when>
      <xsl:otherwise><i><xsl:attribute name="title" select="count(key('places', @ref))"/>{.}</i></xsl:otherwise>
    </xsl:choose>
  </xsl:template>

  <xsl:template match="em/text()">
    <xsl:analyze-string select="." regex="\s+">
      <xsl:matching-substring>&#160;</xsl:matching-substring>
      <xsl:non-matching-substring>{m:capitalize(.)}</xsl:non-matching-substring>
    </xsl:analyze-string>
  </xsl:template>

  <xsl:template name="wrap">
    <xsl:param name="name"/>
    <xsl:element name="{$name}"><xsl:apply-templates/></xsl:element>
  </xsl:template>

  <xsl:function name="m:capitalize">
    <xsl:param name="text"/>
    <xsl:sequence select="concat(upper-case(substring($text, 1, 1)), substring($text, 2))"/>
  </xsl:function>
</xsl:stylesheet>
