package io.phoenixmldb.client.internal.text;

import com.fasterxml.jackson.core.JsonGenerator;
import java.io.IOException;
import java.io.StringWriter;
import java.io.UncheckedIOException;
import java.lang.reflect.Array;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.util.Collection;
import java.util.Map;
import java.util.stream.IntStream;

/** Writes maps, collections, arrays of floats, strings, numbers, booleans and null as JSON. */
public final class JsonWriter {
    /** Stops a collection that contains itself before the stack overflows. */
    private static final int DEPTH_MAX = 500;

    /** Beyond this, writing out the zeros of an exponent would take unreasonable space. */
    private static final int PLAIN_SCALE_MAX = 1000;

    private JsonWriter() {}

    public static String write(Object value) {
        return document(value, Character.MAX_VALUE);
    }

    /** Escapes everything except printable ASCII, as a header requires. */
    public static String writeAscii(Object value) {
        return document(value, '~');
    }

    /** Returns a {@code float[]} or {@code double[]} as a list, and any other value unchanged. */
    public static Object boxed(Object value) {
        return value instanceof float[] || value instanceof double[]
                ? IntStream.range(0, Array.getLength(value)).mapToObj(index -> Array.get(value, index)).toList()
                : value;
    }

    private static String document(Object value, char unescapedMax) {
        var text = new StringWriter();
        try (JsonGenerator out = Json.FACTORY.createGenerator(text)) {
            value(out.setHighestNonEscapedChar(unescapedMax), value, 0);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
        return text.toString();
    }

    private static void value(JsonGenerator out, Object value, int depth) throws IOException {
        if (depth > DEPTH_MAX) {
            throw new IllegalArgumentException("a value has more than " + DEPTH_MAX + " levels; check it for cycles");
        } else if (value instanceof CharSequence text) {
            out.writeString(Utf8.wellFormed(text.toString()));
        } else if (value instanceof Map<?, ?> map) {
            out.writeStartObject();
            for (Map.Entry<?, ?> member : map.entrySet()) {
                out.writeFieldName(Utf8.wellFormed(member.getKey().toString()));
                value(out, member.getValue(), depth + 1);
            }
            out.writeEndObject();
        } else if (boxed(value) instanceof Collection<?> items) {
            out.writeStartArray();
            for (Object item : items) {
                value(out, item, depth + 1);
            }
            out.writeEndArray();
        } else if (value instanceof BigDecimal number) {
            // With an exponent, a number in a variable would become an xs:double.
            boolean isPlain = Math.abs((long) number.scale()) <= PLAIN_SCALE_MAX;
            out.writeNumber(isPlain ? number.toPlainString() : number.toString());
        } else if (value == null
                || value instanceof Boolean
                || value instanceof BigInteger
                || value instanceof Number number && Double.isFinite(number.doubleValue())) {
            out.writeRawValue(String.valueOf(value));
        } else {
            throw new IllegalArgumentException("JSON cannot represent this " + value.getClass().getName()
                    + "; use strings, finite numbers, booleans, maps and lists");
        }
    }
}
