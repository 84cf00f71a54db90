<e:envelope xmlns:e="urn:envelope" xmlns="urn:default" xmlns:p="urn:pay" xmlns:f="urn:fault" xmlns:x="urn:extension"
            xmlns:unused="urn:unused" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
  <e:payment xsi:type="p:Card" ignorable="x">
    <code>f:Declined</code>
    <plain xmlns=""><p:card xmlns:p="urn:other" p:kind="p:Debit"/></plain>
    <p:card/>
  </e:payment>
</e:envelope>
