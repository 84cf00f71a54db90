package io.phoenixmldb.client.internal.xml;

import io.phoenixmldb.client.internal.xml.XmlWriter.Attribute;
import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Objects;
import org.w3c.dom.DocumentType;
import org.w3c.dom.NamedNodeMap;
import org.w3c.dom.Node;

/** Serializes a DOM node with everything that it holds. It does not recurse, so depth is not limited by the stack. */
public final class DomSerializer {
    private DomSerializer() {}

    public static String write(Node root) {
        if (root == null) {
            throw XmlWriter.cannotWrite("the DOMSource has no node", null);
        }
        var writer = new XmlWriter();
        Node node = root;
        // Nodes cannot be compared by identity, because some implementations create them on each access.
        for (int depth = 0; ; depth++) {
            start(node, writer);
            Node next = node.getFirstChild();
            while (next == null) {
                if (node.getNodeType() == Node.ELEMENT_NODE) {
                    writer.endElement();
                }
                if (depth == 0) {
                    return writer.toString();
                }
                next = node.getNextSibling();
                node = node.getParentNode();
                depth--;
            }
            node = next;
        }
    }

    private static void start(Node node, XmlWriter writer) {
        switch (node.getNodeType()) {
            case Node.DOCUMENT_NODE, Node.DOCUMENT_FRAGMENT_NODE -> { }
            case Node.ELEMENT_NODE -> {
                List<Attribute> attributes = writer.depth() == 0 ? inheritedDeclarations(node) : new ArrayList<>();
                attributes.addAll(attributes(node));
                writer.startElement(node.getNodeName(), namespace(node), attributes);
            }
            case Node.TEXT_NODE, Node.CDATA_SECTION_NODE -> writer.text(value(node));
            case Node.COMMENT_NODE -> writer.comment(value(node));
            case Node.PROCESSING_INSTRUCTION_NODE -> writer.processingInstruction(node.getNodeName(), value(node));
            case Node.DOCUMENT_TYPE_NODE -> writer.doctype(Doctypes.of((DocumentType) node),
                    node.getOwnerDocument() != null && node.getOwnerDocument().getXmlStandalone(), writer.position());
            case Node.ENTITY_REFERENCE_NODE -> {
                // The server expands the reference, or rejects the document if the entity is not declared.
                if (!node.hasChildNodes()) {
                    writer.entityReference(node.getNodeName());
                }
            }
            default -> throw XmlWriter.cannotWrite(
                    "the node " + node.getNodeName() + " is not a document or an element", null);
        }
    }

    /** Any of them may be needed by a QName in a value, such as that of {@code xsi:type}. */
    private static List<Attribute> inheritedDeclarations(Node element) {
        var declarations = new LinkedHashMap<String, Attribute>();
        for (Node ancestor = element.getParentNode(); ancestor != null; ancestor = ancestor.getParentNode()) {
            if (ancestor.getNodeType() != Node.ELEMENT_NODE) {
                continue;
            }
            // In a tree that a program has built, a name can be the only trace of a binding.
            if (namespace(ancestor) != null) {
                Attribute implied = XmlWriter.declaration(ancestor.getPrefix(), namespace(ancestor));
                declarations.putIfAbsent(implied.name(), implied);
            }
            for (Attribute attribute : attributes(ancestor)) {
                if (XmlWriter.declaredPrefix(attribute.name()) != null) {
                    declarations.putIfAbsent(attribute.name(), attribute);
                }
            }
        }
        declarations.values().removeIf(declaration -> declaration.value().isEmpty());
        return new ArrayList<>(declarations.values());
    }

    private static List<Attribute> attributes(Node element) {
        if (!element.hasAttributes()) {
            return List.of();
        }
        NamedNodeMap nodes = element.getAttributes();
        var attributes = new ArrayList<Attribute>();
        for (int index = 0; index < nodes.getLength(); index++) {
            Node attribute = nodes.item(index);
            attributes.add(new Attribute(attribute.getNodeName(), attribute.getNamespaceURI(), value(attribute)));
        }
        return attributes;
    }

    /** Returns null for an element that was created without namespace support. */
    private static String namespace(Node element) {
        return element.getLocalName() == null ? null : Objects.toString(element.getNamespaceURI(), "");
    }

    private static String value(Node node) {
        return Objects.toString(node.getNodeValue(), "");
    }
}
