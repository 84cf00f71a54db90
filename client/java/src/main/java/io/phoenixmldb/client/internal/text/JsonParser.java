package io.phoenixmldb.client.internal.text;

import java.math.BigDecimal;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Parses the JSON of responses by recursive descent. */
final class JsonParser {
    /** Documents and items arrive as strings, so responses are shallow. */
    private static final int DEPTH_MAX = 64;

    private static final Pattern NUMBER = Pattern.compile("-?(0|[1-9]\\d{0,99})(\\.\\d{1,99})?([eE][+-]?\\d{1,3})?");

    private final String text;
    private int position;

    JsonParser(String text) {
        this.text = text;
    }

    Object document() {
        Object value = value(0);
        skipWhitespace();
        if (position < text.length()) {
            throw expected("the end");
        }
        return value;
    }

    private Object value(int depth) {
        if (depth > DEPTH_MAX) {
            throw expected("at most " + DEPTH_MAX + " levels");
        } else if (accept("\"")) {
            return string();
        } else if (accept("{")) {
            return object(depth + 1);
        } else if (accept("[")) {
            List<Object> items = new ArrayList<>();
            commaSeparated("]", () -> items.add(value(depth + 1)));
            return items;
        } else if (accept("true")) {
            return true;
        } else if (accept("false")) {
            return false;
        }
        return accept("null") ? null : number();
    }

    private Json object(int depth) {
        Map<String, Object> members = new HashMap<>();
        commaSeparated("}", () -> {
            expect("\"");
            String name = string();
            expect(":");
            members.put(name, value(depth));
        });
        return new Json(members);
    }

    private void commaSeparated(String end, Runnable element) {
        if (!accept(end)) {
            do {
                element.run();
            } while (accept(","));
            expect(end);
        }
    }

    private BigDecimal number() {
        Matcher number = NUMBER.matcher(text).region(position, text.length());
        if (!number.lookingAt()) {
            throw expected("a value");
        }
        position = number.end();
        return new BigDecimal(number.group());
    }

    private String string() {
        var value = new StringBuilder();
        for (char c = next(); c != '"'; c = next()) {
            value.append(c == '\\' ? escape() : c);
        }
        return value.toString();
    }

    private char escape() {
        char c = next();
        return switch (c) {
            case '"', '\\', '/' -> c;
            case 'b' -> '\b';
            case 'f' -> '\f';
            case 'n' -> '\n';
            case 'r' -> '\r';
            case 't' -> '\t';
            case 'u' -> (char) (hexDigit() << 12 | hexDigit() << 8 | hexDigit() << 4 | hexDigit());
            default -> throw expected("an escape sequence");
        };
    }

    private int hexDigit() {
        char c = next();
        if (!HexFormat.isHexDigit(c)) {
            throw expected("a hexadecimal digit");
        }
        return HexFormat.fromHexDigit(c);
    }

    private char next() {
        if (position == text.length()) {
            throw expected("the rest of a string");
        }
        return text.charAt(position++);
    }

    private boolean accept(String token) {
        skipWhitespace();
        boolean found = text.startsWith(token, position);
        position += found ? token.length() : 0;
        return found;
    }

    private void expect(String token) {
        if (!accept(token)) {
            throw expected(token);
        }
    }

    private void skipWhitespace() {
        while (position < text.length() && " \t\r\n".indexOf(text.charAt(position)) >= 0) {
            position++;
        }
    }

    private JsonException expected(String what) {
        return new JsonException("expected " + what + " at offset " + position + " of the JSON text");
    }
}
