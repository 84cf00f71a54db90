package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static io.phoenixmldb.tests.Failures.assertInvalid;
import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.phoenixmldb.client.Content;
import java.io.StringReader;
import javax.xml.stream.XMLInputFactory;
import javax.xml.stream.XMLStreamReader;
import javax.xml.transform.Source;
import javax.xml.transform.dom.DOMSource;
import javax.xml.transform.sax.SAXSource;
import javax.xml.transform.stax.StAXSource;
import org.junit.jupiter.api.Test;
import org.w3c.dom.Document;
import org.w3c.dom.Element;
import org.xml.sax.InputSource;

/** The cases that {@link StoreSources} cannot produce from a file. */
final class SourceTest extends ClusterFixture {
    @Test
    void anEditKeepsTheExactDoctype() {
        String doctype = "<!DOCTYPE a [" + "<!--]>-->".repeat(5000) + "<!ENTITY % more SYSTEM 'missing.ent'> %more;]>";
        db.put(container, "a", doctype + "<a/>");
        Document dom = db.get(container, "a").dom();
        dom.getDocumentElement().setAttribute("n", "1");
        assertEquals(doctype + "<a n=\"1\"/>", stored(new DOMSource(dom)));
        assertTrue(stored(db.get(container, "a").source()).contains("%more;"));
    }

    @Test
    void aDoctypeThatTheJdkReportsWronglyIsRepairedOrRejected() throws Exception {
        String xml = "<!DOCTYPE a [<!ENTITY % p '<!ENTITY e \"x\">'>%p;<!ATTLIST a b CDATA '&lt;&amp;'>]><a/>";
        var declared = of("<?xml version='1.0'?>" + xml);
        assertEquals(xml.replace("<a/>", "<a b=\"&lt;&amp;\"/>"),
                stored(new StAXSource(StoreSources.jdk().createXMLStreamReader(declared.stream()))));
        assertTrue(stored(new DOMSource(declared.dom(true, true))).contains("'&lt;&amp;'"));

        XMLInputFactory withoutDtd = StoreSources.jdk();
        withoutDtd.setProperty(XMLInputFactory.SUPPORT_DTD, false);
        var truncating = new StAXSource(withoutDtd.createXMLStreamReader(of(xml).stream()));
        assertInvalid("incomplete DOCTYPE", () -> Content.of(truncating));
    }

    @Test
    void theServerExpandsOrRejectsEntitiesThatTheParserSkipped() throws Exception {
        String xhtml = "<!DOCTYPE html PUBLIC '-//W3C//DTD XHTML 1.0 Strict//EN' 'missing.dtd'>";
        assertTrue(stored(of(xhtml + "<html>&eacute;</html>").sax(true)).endsWith("<html>é</html>"));
        var input = new InputSource(new StringReader(xhtml + "<html title='&eacute;'/>"));
        assertTrue(stored(new SAXSource(input)).endsWith("<html title=\"é\"/>"));
        Source unknown = of("<!DOCTYPE a SYSTEM 'missing.dtd'><a>&unknown;</a>").sax(true);
        assertCode("MALFORMED_DOCUMENT", () -> stored(unknown));
    }

    @Test
    void aBuiltTreeGetsTheDeclarationsThatItsNamesNeed() throws Exception {
        Document dom = of("<a xmlns='urn:a' xmlns:p='urn:p'/>").dom(true, true);
        Element root = dom.getDocumentElement();
        root.setAttributeNS("urn:other", "p:n", "1");
        root.setAttributeNS("urn:a", "m", "2");
        root.appendChild(dom.createElementNS(null, "plain"));
        root.appendChild(dom.createElementNS("urn:q", "q:b"));
        stored(new DOMSource(dom));
        Element read = db.get(container, "stored").dom().getDocumentElement();
        assertEquals("12", read.getAttributeNS("urn:other", "n") + read.getAttributeNS("urn:a", "m"));
        assertEquals("urn:p", read.lookupNamespaceURI("p"));
        assertEquals(null, read.getFirstChild().getNamespaceURI());
        assertEquals("urn:q", read.getLastChild().getNamespaceURI());
    }

    @Test
    void aStaxReaderIsLeftBehindTheStoredElement() throws Exception {
        XMLStreamReader reader = StoreSources.jdk().createXMLStreamReader(of("<r><a/><b>1</b></r>").stream());
        reader.nextTag();
        reader.nextTag();
        assertEquals("<a/>", stored(new StAXSource(reader)));
        assertEquals("<b>1</b>", stored(new StAXSource(reader)));
    }

    @Test
    void aDeepTreeDoesNotOverflowTheStack() throws Exception {
        String xml = "<a>".repeat(9999) + "x" + "</a>".repeat(9999);
        assertEquals(xml, stored(new DOMSource(of(xml).dom(true, true))));
    }

    @Test
    void nodesThatXmlCannotRepresentAreRejected() throws Exception {
        Document dom = of("<a b='c'/>").dom(true, true);
        assertInvalid("comment", () -> Content.of(new DOMSource(dom.createComment("a--b"))));
        assertInvalid("?>", () -> Content.of(new DOMSource(dom.createProcessingInstruction("p", "a?>b"))));
        assertInvalid("node b", () -> Content.of(new DOMSource(dom.getDocumentElement().getAttributeNode("b"))));
    }

    private static StoreSources of(String xml) {
        return new StoreSources(xml.getBytes(UTF_8));
    }

    private String stored(Source source) {
        db.put(container, "stored", Content.of(source));
        return text("stored");
    }
}
