package io.phoenixmldb.client.internal.text;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.Collection;
import java.util.HexFormat;
import java.util.Map;
import java.util.function.Consumer;

/** Writes maps, collections, strings, numbers, booleans and null as JSON. */
public final class JsonWriter {
    /** Stops a collection that contains itself before the stack overflows. */
    private static final int DEPTH_MAX = 500;

    /** Beyond this, writing out the zeros of an exponent would take unreasonable space. */
    private static final int PLAIN_SCALE_MAX = 1000;

    private final StringBuilder out = new StringBuilder();
    private final char unescapedMax;

    private JsonWriter(char unescapedMax) {
        this.unescapedMax = unescapedMax;
    }

    public static String write(Object value) {
        return new JsonWriter(Character.MAX_VALUE).document(value);
    }

    /** Escapes everything except printable ASCII, as a header requires. */
    public static String writeAscii(Object value) {
        return new JsonWriter('~').document(value);
    }

    private String document(Object value) {
        value(value, 0);
        return out.toString();
    }

    private void value(Object value, int depth) {
        if (depth > DEPTH_MAX) {
            throw new IllegalArgumentException("a value has more than " + DEPTH_MAX + " levels; check it for cycles");
        } else if (value instanceof CharSequence text) {
            string(text.toString());
        } else if (value instanceof Map<?, ?> map) {
            commaSeparated('{', map.entrySet(), '}', member -> {
                string(member.getKey().toString());
                out.append(':');
                value(member.getValue(), depth + 1);
            });
        } else if (value instanceof Collection<?> items) {
            commaSeparated('[', items, ']', item -> value(item, depth + 1));
        } else if (value instanceof BigDecimal number) {
            // With an exponent, a number in a variable would become an xs:double.
            out.append(Math.abs((long) number.scale()) <= PLAIN_SCALE_MAX ? number.toPlainString() : number.toString());
        } else if (value == null
                || value instanceof Boolean
                || value instanceof BigInteger
                || value instanceof Number number && Double.isFinite(number.doubleValue())) {
            out.append(value);
        } else {
            throw new IllegalArgumentException("JSON cannot represent this " + value.getClass().getName()
                    + "; use strings, finite numbers, booleans, maps and lists");
        }
    }

    private <T> void commaSeparated(char start, Collection<T> elements, char end, Consumer<T> write) {
        out.append(start);
        String separator = "";
        for (T element : elements) {
            out.append(separator);
            write.accept(element);
            separator = ",";
        }
        out.append(end);
    }

    private void string(String text) {
        Utf8.wellFormed(text);
        out.append('"');
        for (int i = 0; i < text.length(); i++) {
            char c = text.charAt(i);
            if (c == '"' || c == '\\') {
                out.append('\\').append(c);
            } else if (c == '\n') {
                out.append("\\n");
            } else if (c < ' ' || c > unescapedMax) {
                out.append("\\u").append(HexFormat.of().toHexDigits(c));
            } else {
                out.append(c);
            }
        }
        out.append('"');
    }
}
