package io.phoenixmldb.client.internal.text;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.core.StreamReadConstraints;
import java.io.IOException;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Function;
import java.util.stream.Collectors;

/** A parsed JSON object. Its accessors throw {@link JsonException} if a member is missing or has another type. */
public final class Json {
    static final JsonFactory FACTORY;

    static {
        // Documents and items arrive as strings, so responses are shallow, and their strings can be long.
        // Debian's build ignores the limits of a factory. These defaults are those of the relocated copy only.
        StreamReadConstraints.overrideDefaultStreamReadConstraints(
                StreamReadConstraints.builder().maxNestingDepth(64).maxStringLength(Integer.MAX_VALUE).build());
        FACTORY = new JsonFactory();
    }

    private final Map<String, Object> members = new HashMap<>();

    private Json() {}

    public static Json parse(String text) {
        try (JsonParser parser = FACTORY.createParser(text)) {
            Object value = parser.nextToken() == null ? null : read(parser);
            if (parser.nextToken() != null) {
                throw new JsonException("the JSON text continues after its value");
            }
            return cast(value, Json.class, "the JSON text");
        } catch (IOException | NumberFormatException e) {
            throw new JsonException(e.getMessage().lines().findFirst().orElse(""));
        }
    }

    private static Object read(JsonParser parser) throws IOException {
        JsonToken token = parser.currentToken();
        if (token == JsonToken.START_OBJECT) {
            var object = new Json();
            for (String name = parser.nextFieldName(); name != null; name = parser.nextFieldName()) {
                parser.nextToken();
                object.members.put(name, read(parser));
            }
            return object;
        } else if (token == JsonToken.START_ARRAY) {
            List<Object> items = new ArrayList<>();
            while (parser.nextToken() != JsonToken.END_ARRAY) {
                items.add(read(parser));
            }
            return items;
        }
        return switch (token) {
            case VALUE_STRING -> parser.getText();
            case VALUE_NUMBER_INT, VALUE_NUMBER_FLOAT -> parser.getDecimalValue();
            case VALUE_TRUE, VALUE_FALSE -> parser.getBooleanValue();
            default -> null;
        };
    }

    public boolean has(String name) {
        return members.get(name) != null;
    }

    public String text(String name) {
        return cast(members.get(name), String.class, name);
    }

    public Optional<String> optionalText(String name) {
        return has(name) ? Optional.of(text(name)) : Optional.empty();
    }

    /** For a member that the API leaves empty if it has no value. */
    public Optional<String> nonEmptyText(String name) {
        return optionalText(name).filter(text -> !text.isEmpty());
    }

    /** Also accepts a string, which is how the API writes versions and timestamps. */
    public long integer(String name) {
        return integer(members.get(name), name);
    }

    public double number(String name) {
        return cast(members.get(name), BigDecimal.class, name).doubleValue();
    }

    public OptionalLong optionalInteger(String name) {
        return has(name) ? OptionalLong.of(integer(name)) : OptionalLong.empty();
    }

    /** Reads milliseconds since the epoch. */
    public Instant instant(String name) {
        return Instant.ofEpochMilli(integer(name));
    }

    public boolean bool(String name) {
        return cast(members.get(name), Boolean.class, name);
    }

    /** A boolean that is false if it is absent. */
    public boolean flag(String name) {
        return has(name) && bool(name);
    }

    public Json object(String name) {
        return cast(members.get(name), Json.class, name);
    }

    public <T> List<T> list(String name, Function<Json, T> read) {
        List<?> items = cast(members.get(name), List.class, name);
        return items.stream().map(item -> read.apply(cast(item, Json.class, name))).toList();
    }

    public List<String> texts(String name) {
        List<?> items = cast(members.get(name), List.class, name);
        return items.stream().map(item -> cast(item, String.class, name)).toList();
    }

    public List<Long> numbers(String name) {
        List<?> items = cast(members.get(name), List.class, name);
        return items.stream().map(item -> integer(item, name)).toList();
    }

    public Map<String, String> strings() {
        return members.keySet().stream().collect(Collectors.toUnmodifiableMap(name -> name, this::text));
    }

    public Map<String, Long> integers() {
        return members.keySet().stream().collect(Collectors.toUnmodifiableMap(name -> name, this::integer));
    }

    private static long integer(Object value, String name) {
        try {
            return value instanceof BigDecimal number
                    ? number.longValueExact()
                    : Long.parseLong(cast(value, String.class, name));
        } catch (ArithmeticException | NumberFormatException e) {
            throw new JsonException(name + " is not a 64-bit integer");
        }
    }

    private static <T> T cast(Object value, Class<T> type, String name) {
        if (!type.isInstance(value)) {
            throw new JsonException(name + (value == null ? " is missing" : " has an unexpected type"));
        }
        return type.cast(value);
    }
}
