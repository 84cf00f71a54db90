package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.JsonWriter;
import io.phoenixmldb.client.internal.xml.DomSerializer;
import java.math.BigDecimal;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.OffsetDateTime;
import java.time.ZonedDateTime;
import java.time.format.DateTimeFormatter;
import java.util.Base64;
import java.util.Collection;
import java.util.Collections;
import java.util.Map;
import java.util.Objects;
import java.util.UUID;
import org.w3c.dom.Document;
import org.w3c.dom.Element;

/** Encodes Java values as typed XQuery variables. */
final class Variables {
    private Variables() {}

    static Object encode(String name, Object value) {
        Collection<?> items =
                JsonWriter.boxed(value) instanceof Collection<?> sequence ? sequence : Collections.singleton(value);
        return items.stream().filter(Objects::nonNull).map(item -> item(name, item)).toList();
    }

    private static Map<String, String> item(String name, Object value) {
        if (value instanceof CharSequence || value instanceof Character || value instanceof UUID) {
            return typed("xs:string", value);
        } else if (value instanceof Enum<?> constant) {
            return typed("xs:string", constant.name());
        } else if (value instanceof Boolean) {
            return typed("xs:boolean", value);
        } else if (value instanceof BigDecimal number) {
            return typed("xs:decimal", number.toPlainString());
        } else if (value instanceof Double || value instanceof Float) {
            String lexical = value.toString().replace("Infinity", "INF");
            return typed(value instanceof Double ? "xs:double" : "xs:float", lexical);
        } else if (value instanceof Number) {
            return typed("xs:integer", value);
        } else if (value instanceof byte[] bytes) {
            return typed("xs:base64Binary", Base64.getEncoder().encodeToString(bytes));
        } else if (value instanceof Document document) {
            return typed("document-node()", DomSerializer.write(document));
        } else if (value instanceof Element element) {
            return typed("element()", DomSerializer.write(element));
        } else if (value instanceof Map<?, ?>) {
            return typed("json", JsonWriter.write(value));
        }
        return temporal(name, value);
    }

    /** Uses formatters where {@code toString} would omit zero seconds, which XML Schema requires. */
    private static Map<String, String> temporal(String name, Object value) {
        if (value instanceof LocalDate) {
            return typed("xs:date", value);
        } else if (value instanceof Instant) {
            return typed("xs:dateTime", value);
        } else if (value instanceof LocalTime time) {
            return typed("xs:time", DateTimeFormatter.ISO_LOCAL_TIME.format(time));
        } else if (value instanceof LocalDateTime time) {
            return typed("xs:dateTime", DateTimeFormatter.ISO_LOCAL_DATE_TIME.format(time));
        } else if (value instanceof OffsetDateTime time) {
            return typed("xs:dateTime", DateTimeFormatter.ISO_OFFSET_DATE_TIME.format(time));
        } else if (value instanceof ZonedDateTime time) {
            return temporal(name, time.toOffsetDateTime());
        } else if (value instanceof Duration duration) {
            return typed("xs:dayTimeDuration", (duration.isNegative() ? "-" : "") + duration.abs());
        }
        throw new IllegalArgumentException("variable $" + name + ": " + value.getClass().getTypeName()
                + " has no XQuery equivalent; pass a string, number, date, DOM node, Map, or a flat List of these");
    }

    private static Map<String, String> typed(String type, Object value) {
        return Map.of("type", type, "value", value.toString());
    }
}
