package io.phoenixmldb.client.internal.xml;

import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import javax.xml.XMLConstants;
import javax.xml.transform.Result;

/**
 * Writes XML text, and declares the namespaces that its names need. It replaces the JDK's identity transformer, which
 * silently drops several kinds of nodes. It rejects what would be read as something else, and leaves the other
 * well-formedness checks to the server.
 */
final class XmlWriter {
    /** An attribute or a namespace declaration. Without a namespace, its name is written as it is. */
    record Attribute(String name, String namespace, String value) {}

    private record OpenElement(String name, Map<String, String> outerScope) {}

    private final StringBuilder out = new StringBuilder();
    private final Deque<OpenElement> open = new ArrayDeque<>();
    private Map<String, String> scope = Map.of("", "", XMLConstants.XML_NS_PREFIX, XMLConstants.XML_NS_URI);
    private Map<String, String> rootDeclarations = Map.of();
    private int rootNameEnd;
    private int startTagEnd = -1;
    private boolean escapesText = true;

    static String qualifiedName(String prefix, String localName) {
        return isEmpty(prefix) ? localName : prefix + ":" + localName;
    }

    static String prefixOf(String name) {
        return name.substring(0, Math.max(name.indexOf(':'), 0));
    }

    /** Returns the prefix that an attribute declares, or null if it is not a namespace declaration. */
    static String declaredPrefix(String name) {
        return name.equals("xmlns") ? "" : name.startsWith("xmlns:") ? name.substring("xmlns:".length()) : null;
    }

    static Attribute declaration(String prefix, String namespace) {
        return new Attribute(isEmpty(prefix) ? "xmlns" : "xmlns:" + prefix, null, namespace == null ? "" : namespace);
    }

    static boolean isEmpty(String text) {
        return text == null || text.isEmpty();
    }

    static IllegalArgumentException cannotWrite(String reason, Throwable cause) {
        return new IllegalArgumentException("cannot serialize the XML source: " + reason, cause);
    }

    int depth() {
        return open.size();
    }

    int position() {
        return out.length();
    }

    void doctype(String declaration, boolean standalone, int position) {
        out.insert(position, declaration);
        if (standalone) {
            out.insert(0, "<?xml version=\"1.0\" standalone=\"yes\"?>");
        }
    }

    /** With a null namespace, the name means whatever the declarations in scope say. */
    void startElement(String name, String namespace, List<Attribute> attributes) {
        var declarations = new LinkedHashMap<String, String>();
        for (Attribute attribute : attributes) {
            String prefix = declaredPrefix(attribute.name());
            if (prefix != null) {
                declarations.put(prefix, attribute.value());
            }
        }
        if (namespace != null && !namespace.equals(resolve(prefixOf(name), declarations))) {
            declarations.put(prefixOf(name), namespace);
        }
        out.append('<').append(name);
        if (open.isEmpty()) {
            rootNameEnd = out.length();
            rootDeclarations = declarations;
        }
        for (Attribute attribute : attributes) {
            if (declaredPrefix(attribute.name()) == null) {
                appendAttribute(out, boundName(attribute, declarations), attribute.value());
            }
        }
        declarations.forEach((prefix, uri) -> appendAttribute(out, declaration(prefix, uri).name(), uri));
        startTagEnd = out.append('>').length();
        open.push(new OpenElement(name, scope));
        if (!declarations.isEmpty()) {
            scope = new HashMap<>(scope);
            scope.putAll(declarations);
        }
    }

    void endElement() {
        OpenElement element = open.pop();
        scope = element.outerScope();
        if (out.length() == startTagEnd) {
            out.insert(startTagEnd - 1, '/');
        } else {
            out.append("</").append(element.name()).append('>');
        }
    }

    /** Adds a declaration to the finished root element, unless it has one for the prefix. */
    void inherit(String prefix, String namespace) {
        if (rootDeclarations.putIfAbsent(prefix, namespace) == null) {
            var attribute = new StringBuilder();
            appendAttribute(attribute, declaration(prefix, namespace).name(), namespace);
            out.insert(rootNameEnd, attribute);
        }
    }

    void text(String text) {
        // Character references are not allowed around the root element.
        if (!escapesText || (open.isEmpty() && text.isBlank())) {
            out.append(text);
        } else {
            escape(out, text, false);
        }
    }

    void entityReference(String name) {
        out.append('&').append(name).append(';');
    }

    void comment(String text) {
        if (text.contains("--") || text.endsWith("-")) {
            throw cannotWrite("a comment cannot contain \"--\" or end with \"-\"; change or remove it", null);
        }
        out.append("<!--").append(text).append("-->");
    }

    void processingInstruction(String target, String data) {
        // JAXP represents the disable-output-escaping attribute of XSLT by this pair of instructions.
        if (target.equals(Result.PI_DISABLE_OUTPUT_ESCAPING) || target.equals(Result.PI_ENABLE_OUTPUT_ESCAPING)) {
            escapesText = target.equals(Result.PI_ENABLE_OUTPUT_ESCAPING);
        } else if (isEmpty(data)) {
            out.append("<?").append(target).append("?>");
        } else if (data.contains("?>")) {
            throw cannotWrite("the processing instruction " + target + " contains \"?>\"; change or remove it", null);
        } else {
            out.append("<?").append(target).append(' ').append(data).append("?>");
        }
    }

    @Override
    public String toString() {
        return out.toString();
    }

    private String resolve(String prefix, Map<String, String> declarations) {
        return declarations.getOrDefault(prefix, scope.get(prefix));
    }

    /** Never rebinds a prefix, because the element or a QName in a value may depend on it. */
    private String boundName(Attribute attribute, Map<String, String> declarations) {
        String namespace = attribute.namespace();
        if (isEmpty(namespace)) {
            return attribute.name();
        }
        String prefix = namespace.equals(XMLConstants.XML_NS_URI) ? "xml" : prefixOf(attribute.name());
        for (int number = 0; prefix.isEmpty() || !namespace.equals(resolve(prefix, declarations)); number++) {
            if (resolve(prefix, declarations) == null) {
                declarations.put(prefix, namespace);
            } else {
                prefix = "ns" + number;
            }
        }
        return qualifiedName(prefix, attribute.name().substring(attribute.name().indexOf(':') + 1));
    }

    private static void appendAttribute(StringBuilder target, String name, String value) {
        target.append(' ').append(name).append("=\"");
        escape(target, value, true);
        target.append('"');
    }

    /** A parser turns a literal carriage return into a line feed, and whitespace in an attribute into spaces. */
    static void escape(StringBuilder target, String text, boolean isAttribute) {
        for (int index = 0; index < text.length(); index++) {
            char character = text.charAt(index);
            switch (character) {
                case '&' -> target.append("&amp;");
                case '<' -> target.append("&lt;");
                case '>' -> target.append("&gt;");
                case '\r' -> target.append("&#13;");
                case '"' -> target.append(isAttribute ? "&quot;" : "\"");
                case '\n' -> target.append(isAttribute ? "&#10;" : "\n");
                case '\t' -> target.append(isAttribute ? "&#9;" : "\t");
                default -> target.append(character);
            }
        }
    }
}
