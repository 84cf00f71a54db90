<schema xmlns="http://purl.oclc.org/dsdl/schematron" queryBinding="xslt2">
  <pattern>
    <rule context="shipment">
      <let name="weight" value="sum(parcel/weight)"/>
      <assert test="$weight lt 1000">The weight <value-of select="$weight"/> is too high.</assert>
      <assert test="sent castable as xs:date and count(route/*) = 2">A date and two ports are required.</assert>
    </rule>
    <rule context="parcel[@pieces > 1]">
      <assert test="matches(@code, '^P-\d{4}$') and ../fee > 0">A parcel needs a code and a fee.</assert>
      <report test="normalize-space(goods) = ''">The goods are not described.</report>
    </rule>
  </pattern>
</schema>
