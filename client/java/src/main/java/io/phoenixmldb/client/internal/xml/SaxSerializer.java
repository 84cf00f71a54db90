package io.phoenixmldb.client.internal.xml;

import io.phoenixmldb.client.internal.xml.XmlWriter.Attribute;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.xml.sax.Attributes;
import org.xml.sax.InputSource;
import org.xml.sax.SAXException;
import org.xml.sax.SAXNotRecognizedException;
import org.xml.sax.SAXNotSupportedException;
import org.xml.sax.XMLReader;
import org.xml.sax.ext.DefaultHandler2;

/** Serializes everything that a SAX reader reports, and rebuilds the DOCTYPE from its declarations. */
public final class SaxSerializer extends DefaultHandler2 {
    private final XMLReader reader;
    private final XmlWriter writer = new XmlWriter();
    private final List<Attribute> nextAttributes = new ArrayList<>();
    private String doctypeName;
    private String publicId;
    private String systemId;
    /** Null outside the DOCTYPE. */
    private StringBuilder subset;
    /** Above zero in the external subset and in parameter entities, which are written as references. */
    private int entityDepth;

    private SaxSerializer(XMLReader reader) {
        this.reader = reader;
    }

    public static String write(XMLReader reader, InputSource input) {
        var handler = new SaxSerializer(reader);
        reader.setContentHandler(handler);
        reader.setDTDHandler(handler);
        ifSupported(() -> reader.setProperty("http://xml.org/sax/properties/lexical-handler", handler));
        ifSupported(() -> reader.setProperty("http://xml.org/sax/properties/declaration-handler", handler));
        ifSupported(() -> reader.setFeature("http://xml.org/sax/features/resolve-dtd-uris", false));
        try {
            reader.parse(input);
        } catch (SAXException | IOException e) {
            throw XmlWriter.cannotWrite(e.getMessage(), e);
        }
        return handler.writer.toString();
    }

    @Override
    public void startPrefixMapping(String prefix, String namespace) {
        nextAttributes.add(XmlWriter.declaration(prefix, namespace));
    }

    @Override
    public void startElement(String namespace, String localName, String name, Attributes attributes) {
        for (int index = 0; attributes != null && index < attributes.getLength(); index++) {
            String attribute = nameOf(attributes.getQName(index), attributes.getLocalName(index));
            nextAttributes.add(new Attribute(attribute, attributes.getURI(index), attributes.getValue(index)));
        }
        // A reader without namespace support reports every name with an empty namespace.
        writer.startElement(nameOf(name, localName), XmlWriter.isEmpty(namespace) ? null : namespace, nextAttributes);
        nextAttributes.clear();
    }

    @Override
    public void endElement(String namespace, String localName, String name) {
        writer.endElement();
    }

    @Override
    public void characters(char[] text, int start, int length) {
        writer.text(new String(text, start, length));
    }

    @Override
    public void ignorableWhitespace(char[] text, int start, int length) {
        characters(text, start, length);
    }

    @Override
    public void comment(char[] text, int start, int length) {
        if (subset == null) {
            writer.comment(new String(text, start, length));
        } else {
            declare("<!--" + new String(text, start, length) + "-->");
        }
    }

    @Override
    public void processingInstruction(String target, String data) {
        if (subset == null) {
            writer.processingInstruction(target, data);
        } else {
            declare("<?" + target + (XmlWriter.isEmpty(data) ? "" : " " + data) + "?>");
        }
    }

    @Override
    public void skippedEntity(String name) {
        if (name.startsWith("%")) {
            declare(name + ";");
        } else if (subset == null && !name.equals("[dtd]")) {
            writer.entityReference(name);
        }
    }

    @Override
    public void startDTD(String name, String publicId, String systemId) {
        doctypeName = name;
        this.publicId = publicId;
        this.systemId = systemId;
        subset = new StringBuilder();
    }

    @Override
    public void endDTD() {
        if (subset != null) {
            String declaration = Doctypes.of(doctypeName, publicId, systemId, subset.toString());
            writer.doctype(declaration, isStandalone(), writer.position());
            subset = null;
        }
    }

    @Override
    public void startEntity(String name) {
        if (subset != null) {
            if (name.startsWith("%")) {
                declare(name + ";");
            }
            entityDepth++;
        }
    }

    @Override
    public void endEntity(String name) {
        if (subset != null) {
            entityDepth--;
        }
    }

    @Override
    public void elementDecl(String name, String model) {
        declare("<!ELEMENT " + name + " " + model + ">");
    }

    @Override
    public void attributeDecl(String element, String name, String type, String mode, String value) {
        var declaration = new StringBuilder("<!ATTLIST " + element + " " + name + " " + type);
        if (mode != null) {
            declaration.append(' ').append(mode);
        }
        if (value != null) {
            XmlWriter.escape(declaration.append(" \""), value, true);
            declaration.append('"');
        }
        declare(declaration + ">");
    }

    @Override
    public void internalEntityDecl(String name, String value) {
        // Character references are expanded in the declaration, so this literal has the same replacement text.
        String literal = value.replaceAll("&(?![\\w.-]+;)", "&#38;")
                .replace("%", "&#37;").replace("\"", "&#34;").replace("\r", "&#13;");
        declareEntity(name, " \"" + literal + "\"");
    }

    @Override
    public void externalEntityDecl(String name, String publicId, String systemId) {
        declareEntity(name, Doctypes.externalId(publicId, systemId));
    }

    @Override
    public void unparsedEntityDecl(String name, String publicId, String systemId, String notation) {
        declareEntity(name, Doctypes.externalId(publicId, systemId) + " NDATA " + notation);
    }

    @Override
    public void notationDecl(String name, String publicId, String systemId) {
        String id = systemId == null ? " PUBLIC \"" + publicId + "\"" : Doctypes.externalId(publicId, systemId);
        declare("<!NOTATION " + name + id + ">");
    }

    private void declareEntity(String name, String definition) {
        declare("<!ENTITY " + name.replace("%", "% ") + definition + ">");
    }

    private void declare(String markup) {
        if (subset != null && entityDepth == 0) {
            subset.append(markup).append('\n');
        }
    }

    private boolean isStandalone() {
        try {
            return reader.getFeature("http://xml.org/sax/features/is-standalone");
        } catch (SAXNotRecognizedException | SAXNotSupportedException e) {
            return false;
        }
    }

    private static String nameOf(String qualifiedName, String localName) {
        return XmlWriter.isEmpty(qualifiedName) ? localName : qualifiedName;
    }

    private static void ifSupported(Setting setting) {
        try {
            setting.apply();
        } catch (SAXNotRecognizedException | SAXNotSupportedException e) {
            // These extensions are optional, and a reader without them has no such events to report.
        }
    }

    private interface Setting {
        void apply() throws SAXNotRecognizedException, SAXNotSupportedException;
    }
}
