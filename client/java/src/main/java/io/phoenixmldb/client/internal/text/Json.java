package io.phoenixmldb.client.internal.text;

import java.math.BigDecimal;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Function;
import java.util.stream.Collectors;

/** A parsed JSON object. Its accessors throw {@link JsonException} if a member is missing or has another type. */
public final class Json {
    private final Map<String, Object> members;

    Json(Map<String, Object> members) {
        this.members = members;
    }

    public static Json parse(String text) {
        return cast(new JsonParser(text).document(), Json.class, "the JSON text");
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
        try {
            return members.get(name) instanceof BigDecimal number
                    ? number.longValueExact()
                    : Long.parseLong(text(name));
        } catch (ArithmeticException | NumberFormatException e) {
            throw new JsonException(name + " is not a 64-bit integer");
        }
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
        return items.stream().map(item -> cast(item, BigDecimal.class, name).longValue()).toList();
    }

    public Map<String, String> strings() {
        return members.keySet().stream().collect(Collectors.toUnmodifiableMap(name -> name, this::text));
    }

    public Map<String, Long> integers() {
        return members.keySet().stream().collect(Collectors.toUnmodifiableMap(name -> name, this::integer));
    }

    private static <T> T cast(Object value, Class<T> type, String name) {
        if (!type.isInstance(value)) {
            throw new JsonException(name + (value == null ? " is missing" : " has an unexpected type"));
        }
        return type.cast(value);
    }
}
