<play xmlns="urn:plays" year="1601">
  <genre>comedy</genre>
  <title>Twelfth Night</title>
  <role xml:id="duke">Orsino</role>
  <act n="1">
    <speech who="duke">If <em>music</em> be the food of love</speech>
  </act>
  <act n="2" lost="7 8"/>
</play>
