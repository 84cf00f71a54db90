package io.phoenixmldb.client.internal.xml;

import io.phoenixmldb.client.internal.xml.XmlWriter.Attribute;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.xml.namespace.NamespaceContext;
import javax.xml.namespace.QName;
import javax.xml.stream.XMLEventReader;
import javax.xml.stream.XMLStreamConstants;
import javax.xml.stream.XMLStreamException;
import javax.xml.stream.XMLStreamReader;
import javax.xml.stream.events.Comment;
import javax.xml.stream.events.DTD;
import javax.xml.stream.events.EntityDeclaration;
import javax.xml.stream.events.EntityReference;
import javax.xml.stream.events.ProcessingInstruction;
import javax.xml.stream.events.StartDocument;
import javax.xml.stream.events.StartElement;
import javax.xml.stream.events.XMLEvent;
import javax.xml.transform.stax.StAXSource;

/** Serializes the document or element at which a StAX reader stands, and leaves the reader behind it. */
public final class StaxSerializer {
    private static final Pattern WORD = Pattern.compile("[\\p{L}_][\\p{L}\\p{N}\\p{M}._-]*");

    private final XmlWriter writer = new XmlWriter();
    private boolean standalone;
    /** Waits for the name of the root element, which {@link Doctypes#verified} needs. */
    private String doctype;
    private int doctypePosition;

    private StaxSerializer() {}

    public static String write(StAXSource source) {
        var serializer = new StaxSerializer();
        try {
            if (source.getXMLStreamReader() != null) {
                serializer.copy(source.getXMLStreamReader());
            } else {
                serializer.copy(source.getXMLEventReader());
            }
        } catch (XMLStreamException e) {
            throw XmlWriter.cannotWrite(e.getMessage(), e);
        }
        return serializer.writer.toString();
    }

    private void copy(XMLStreamReader reader) throws XMLStreamException {
        boolean isElement = isElement(reader.getEventType());
        copyCurrent(reader);
        while (isElement ? writer.depth() > 0 : reader.hasNext()) {
            reader.next();
            copyCurrent(reader);
        }
        if (isElement) {
            inheritNamespaces(reader.getNamespaceContext());
            if (reader.hasNext()) {
                reader.next();
            }
        }
    }

    private void copy(XMLEventReader reader) throws XMLStreamException {
        if (!reader.hasNext()) {
            throw alreadyRead();
        }
        XMLEvent first = reader.nextEvent();
        boolean isElement = isElement(first.getEventType());
        copy(first);
        while (isElement ? writer.depth() > 0 : reader.hasNext()) {
            copy(reader.nextEvent());
        }
        if (isElement) {
            inheritNamespaces(first.asStartElement().getNamespaceContext());
            // Callers that loop over indented records expect to find the next one.
            XMLEvent next = reader.peek();
            if (next != null && next.isCharacters() && next.asCharacters().isWhiteSpace()) {
                reader.nextEvent();
            }
        }
    }

    private void copyCurrent(XMLStreamReader reader) {
        switch (reader.getEventType()) {
            case XMLStreamConstants.START_DOCUMENT -> standalone = reader.isStandalone();
            case XMLStreamConstants.END_DOCUMENT -> { }
            case XMLStreamConstants.DTD -> doctype(doctypeOf(reader));
            case XMLStreamConstants.START_ELEMENT -> {
                var attributes = new ArrayList<Attribute>();
                for (int index = 0; index < reader.getNamespaceCount(); index++) {
                    attributes.add(
                            XmlWriter.declaration(reader.getNamespacePrefix(index), reader.getNamespaceURI(index)));
                }
                for (int index = 0; index < reader.getAttributeCount(); index++) {
                    attributes.add(attribute(reader.getAttributeName(index), reader.getAttributeValue(index)));
                }
                startElement(reader.getName(), attributes);
            }
            case XMLStreamConstants.END_ELEMENT -> writer.endElement();
            case XMLStreamConstants.CHARACTERS, XMLStreamConstants.CDATA, XMLStreamConstants.SPACE ->
                    writer.text(reader.getText());
            case XMLStreamConstants.COMMENT -> writer.comment(reader.getText());
            case XMLStreamConstants.PROCESSING_INSTRUCTION ->
                    writer.processingInstruction(reader.getPITarget(), reader.getPIData());
            case XMLStreamConstants.ENTITY_REFERENCE -> entityReference(reader.getLocalName(), reader.getText());
            default -> throw unexpected(reader.getEventType());
        }
    }

    private void copy(XMLEvent event) {
        switch (event.getEventType()) {
            case XMLStreamConstants.START_DOCUMENT -> standalone = ((StartDocument) event).isStandalone();
            case XMLStreamConstants.END_DOCUMENT -> { }
            case XMLStreamConstants.DTD -> doctype(((DTD) event).getDocumentTypeDeclaration());
            case XMLStreamConstants.START_ELEMENT -> {
                StartElement element = event.asStartElement();
                var attributes = new ArrayList<Attribute>();
                element.getNamespaces().forEachRemaining(namespace ->
                        attributes.add(XmlWriter.declaration(namespace.getPrefix(), namespace.getNamespaceURI())));
                element.getAttributes().forEachRemaining(attribute ->
                        attributes.add(attribute(attribute.getName(), attribute.getValue())));
                startElement(element.getName(), attributes);
            }
            case XMLStreamConstants.END_ELEMENT -> writer.endElement();
            case XMLStreamConstants.CHARACTERS, XMLStreamConstants.CDATA, XMLStreamConstants.SPACE ->
                    writer.text(event.asCharacters().getData());
            case XMLStreamConstants.COMMENT -> writer.comment(((Comment) event).getText());
            case XMLStreamConstants.PROCESSING_INSTRUCTION -> {
                var instruction = (ProcessingInstruction) event;
                writer.processingInstruction(instruction.getTarget(), instruction.getData());
            }
            case XMLStreamConstants.ENTITY_REFERENCE -> {
                var reference = (EntityReference) event;
                EntityDeclaration entity = reference.getDeclaration();
                entityReference(reference.getName(), entity == null ? null : entity.getReplacementText());
            }
            default -> throw unexpected(event.getEventType());
        }
    }

    private void doctype(String text) {
        doctype = text;
        doctypePosition = writer.position();
    }

    private void startElement(QName name, List<Attribute> attributes) {
        if (doctype != null) {
            writer.doctype(Doctypes.verified(doctype, nameOf(name)), standalone, doctypePosition);
            doctype = null;
        }
        // A reader without namespace support reports every name with an empty namespace.
        writer.startElement(nameOf(name), name.getNamespaceURI().isEmpty() ? null : name.getNamespaceURI(), attributes);
    }

    /** Prefers the text, because the server may not see the declaration. It rejects a reference that has none. */
    private void entityReference(String name, String replacement) {
        if (XmlWriter.isEmpty(replacement) || replacement.contains("<") || replacement.contains("&")) {
            writer.entityReference(name);
        } else {
            writer.text(replacement);
        }
    }

    /** StAX cannot list the namespaces in scope, so every word that could be a prefix is looked up. */
    private void inheritNamespaces(NamespaceContext context) {
        if (context == null) {
            return;
        }
        Stream<String> words = WORD.matcher(writer.toString()).results().map(MatchResult::group);
        Stream.concat(Stream.of(""), words).filter(word -> !word.equals("xml") && !word.equals("xmlns"))
                .forEach(prefix -> {
                    String namespace = context.getNamespaceURI(prefix);
                    if (!XmlWriter.isEmpty(namespace)) {
                        writer.inherit(prefix, namespace);
                    }
                });
    }

    /** The JDK reports the whole declaration. Woodstox reports the internal subset, and the rest through Stax2. */
    private static String doctypeOf(XMLStreamReader reader) {
        try {
            return Doctypes.of(stax2(reader, "getDTDRootName"), stax2(reader, "getDTDPublicId"),
                    stax2(reader, "getDTDSystemId"), reader.getText());
        } catch (ReflectiveOperationException e) {
            return reader.getText() == null ? "" : reader.getText();
        }
    }

    private static String stax2(XMLStreamReader reader, String getter) throws ReflectiveOperationException {
        return (String) reader.getClass().getMethod(getter).invoke(reader);
    }

    private static boolean isElement(int firstEvent) {
        if (firstEvent != XMLStreamConstants.START_DOCUMENT && firstEvent != XMLStreamConstants.START_ELEMENT) {
            throw alreadyRead();
        }
        return firstEvent == XMLStreamConstants.START_ELEMENT;
    }

    private static Attribute attribute(QName name, String value) {
        return new Attribute(nameOf(name), name.getNamespaceURI(), value);
    }

    private static String nameOf(QName name) {
        return XmlWriter.qualifiedName(name.getPrefix(), name.getLocalPart());
    }

    private static IllegalArgumentException alreadyRead() {
        return XmlWriter.cannotWrite("the StAX reader is not at the start of a document or an element", null);
    }

    private static IllegalArgumentException unexpected(int event) {
        return XmlWriter.cannotWrite("the StAX reader reports an unexpected event of type " + event, null);
    }
}
