package io.phoenixmldb.client;

import java.io.StringReader;
import java.math.BigDecimal;
import java.util.Optional;
import java.util.function.Function;
import org.w3c.dom.Element;
import org.xml.sax.InputSource;

/**
 * One item of a query result. A conversion that does not fit throws {@link IllegalStateException}.
 *
 * @param kind the type, such as {@code xs:integer}, {@code element} or {@code map}
 * @param text the serialization: XML for elements and documents, and JSON for maps and arrays
 * @param document the stored document that a node comes from
 */
public record Item(String kind, String text, Optional<String> document) {
    /** Returns the text content of an element or document, and the text of any other item. */
    public String asString() {
        return isXml() ? asElement().getTextContent() : text;
    }

    /** Returns the value as an integer, without rounding it. */
    public long asLong() {
        // Sums over untyped values are doubles, which are written with an exponent from one million on.
        return convert("long", value -> new BigDecimal(value).longValueExact());
    }

    /** Returns the value with all of its digits. */
    public BigDecimal asDecimal() {
        return convert("BigDecimal", BigDecimal::new);
    }

    /** Returns the value as a double, which may be infinite or NaN. */
    public double asDouble() {
        return convert("double", value -> Double.parseDouble(value.replace("INF", "Infinity")));
    }

    /** Returns the value of {@code true}, {@code false}, {@code 1} or {@code 0}. */
    public boolean asBoolean() {
        return switch (asString().strip()) {
            case "true", "1" -> true;
            case "false", "0" -> false;
            default -> throw cannotConvert("boolean", null);
        };
    }

    /** Parses an element, or the root element of a document, without loading DTDs or external entities. */
    public Element asElement() {
        if (!isXml()) {
            throw cannotConvert("Element", null);
        }
        return Xml.parse(new InputSource(new StringReader(text))).getDocumentElement();
    }

    /** Returns {@link #text}. */
    @Override
    public String toString() {
        return text;
    }

    private boolean isXml() {
        return kind.equals("element") || kind.equals("document-node");
    }

    private <T> T convert(String type, Function<String, T> parse) {
        try {
            return parse.apply(asString().strip());
        } catch (NumberFormatException | ArithmeticException e) {
            throw cannotConvert(type, e);
        }
    }

    private IllegalStateException cannotConvert(String type, Throwable cause) {
        return new IllegalStateException(
                "cannot convert this " + kind + " to " + type + "; use text(), or convert it in the query", cause);
    }
}
