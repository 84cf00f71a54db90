package io.phoenixmldb.tests;

import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.NewDocument;
import io.phoenixmldb.client.PhoenixmlClient;
import io.phoenixmldb.client.Query;
import io.phoenixmldb.client.StoredDocument;
import java.io.ByteArrayInputStream;
import java.io.InputStream;
import java.io.StringReader;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.LinkedHashMap;
import java.util.Map;
import javax.xml.parsers.DocumentBuilderFactory;
import javax.xml.parsers.SAXParserFactory;
import javax.xml.stream.XMLEventReader;
import javax.xml.stream.XMLInputFactory;
import javax.xml.stream.XMLStreamException;
import javax.xml.stream.XMLStreamReader;
import javax.xml.transform.Source;
import javax.xml.transform.dom.DOMSource;
import javax.xml.transform.sax.SAXSource;
import javax.xml.transform.stax.StAXSource;
import javax.xml.transform.stream.StreamSource;
import org.w3c.dom.Document;
import org.w3c.dom.Node;
import org.xml.sax.EntityResolver;
import org.xml.sax.InputSource;
import org.xml.sax.XMLReader;

/** Stores files from every kind of source, as KIND/FILE: StoreSources CONTAINER FILE... test_java.py compares them. */
final class StoreSources {
    private static final EntityResolver NOTHING = (publicId, systemId) -> new InputSource(new StringReader(""));

    private final byte[] bytes;

    StoreSources(byte[] bytes) {
        this.bytes = bytes;
    }

    public static void main(String[] arguments) throws Exception {
        String container = arguments[0];
        try (var db = PhoenixmlClient.create(System.getenv("PHOENIXMLDB_CONNECTION"))) {
            db.createContainer(container);
            for (int index = 1; index < arguments.length; index++) {
                Path file = Path.of(arguments[index]);
                db.put(container, "original", Content.of(file));
                var sources = new StoreSources(Files.readAllBytes(file)).all(db, db.get(container, "original"));
                db.putAll(container, sources.entrySet().stream().map(kind ->
                        new NewDocument(kind.getKey() + "/" + file.getFileName(), Content.of(kind.getValue()))));
            }
        }
    }

    private Map<String, Source> all(PhoenixmlClient db, StoredDocument stored) throws Exception {
        Document dom = dom(true, true);
        Node child = dom.getDocumentElement().getElementsByTagName("*").item(0);
        var sources = new LinkedHashMap<String, Source>();
        sources.put("stream", new StreamSource(stream()));
        sources.put("dom", new DOMSource(dom));
        sources.put("dom-plain", new DOMSource(dom(false, true)));
        sources.put("dom-references", new DOMSource(dom(true, false)));
        sources.put("dom-child", new DOMSource(child));
        sources.put("sax", sax(true));
        sources.put("sax-plain", sax(false));
        sources.put("sax-input", new SAXSource(new InputSource(stream())));
        sources.put("stax", new StAXSource(jdk().createXMLStreamReader(stream())));
        sources.put("stax-events", new StAXSource(jdk().createXMLEventReader(stream())));
        sources.put("stax-child", atChild(jdk().createXMLStreamReader(stream())));
        sources.put("stax-events-child", atChild(jdk().createXMLEventReader(stream())));
        sources.put("woodstox", new StAXSource(woodstox().createXMLStreamReader(stream())));
        sources.put("woodstox-events", new StAXSource(woodstox().createXMLEventReader(stream())));
        sources.put("woodstox-child", atChild(woodstox().createXMLStreamReader(stream())));
        sources.put("read-dom", new DOMSource(stored.dom()));
        sources.put("read-source", stored.source());
        sources.put("variable", throughVariable(db, dom));
        sources.put("variable-child", throughVariable(db, child));
        return sources;
    }

    InputStream stream() {
        return new ByteArrayInputStream(bytes);
    }

    Document dom(boolean namespaceAware, boolean expandEntities) throws Exception {
        var factory = DocumentBuilderFactory.newDefaultInstance();
        factory.setNamespaceAware(namespaceAware);
        factory.setExpandEntityReferences(expandEntities);
        var builder = factory.newDocumentBuilder();
        builder.setEntityResolver(NOTHING);
        return builder.parse(stream());
    }

    Source sax(boolean namespaceAware) throws Exception {
        var factory = SAXParserFactory.newDefaultInstance();
        factory.setNamespaceAware(namespaceAware);
        XMLReader reader = factory.newSAXParser().getXMLReader();
        reader.setEntityResolver(NOTHING);
        return new SAXSource(reader, new InputSource(stream()));
    }

    static XMLInputFactory jdk() {
        XMLInputFactory factory = XMLInputFactory.newDefaultFactory();
        factory.setProperty("http://java.sun.com/xml/stream/properties/report-cdata-event", true);
        return offline(factory);
    }

    /** The default provider on this class path is Woodstox, as in many applications. */
    private static XMLInputFactory woodstox() {
        XMLInputFactory factory = XMLInputFactory.newFactory();
        if (!factory.getClass().getName().startsWith("com.ctc.wstx.")) {
            throw new AssertionError("Woodstox is not on the class path");
        }
        return offline(factory);
    }

    private static XMLInputFactory offline(XMLInputFactory factory) {
        factory.setXMLResolver((publicId, systemId, base, namespace) -> InputStream.nullInputStream());
        return factory;
    }

    private static Source atChild(XMLStreamReader reader) throws XMLStreamException {
        for (int elements = 0; elements < 2; elements += reader.isStartElement() ? 1 : 0) {
            reader.next();
        }
        return new StAXSource(reader);
    }

    private static Source atChild(XMLEventReader reader) throws XMLStreamException {
        boolean inRoot = false;
        while (!inRoot || !reader.peek().isStartElement()) {
            inRoot |= reader.nextEvent().isStartElement();
        }
        return new StAXSource(reader);
    }

    private static Source throughVariable(PhoenixmlClient db, Node node) {
        Query query = Query.of("declare variable $v external; serialize($v)").bind("v", node);
        return new StreamSource(new StringReader(db.query(query).single().text()));
    }
}
