package io.phoenixmldb.client;

import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;

/** Validates and collects the values that callers pass. */
final class Arguments {
    /** The longest deadline that nodes accept, and the time allowed for a streamed document. */
    static final Duration TIMEOUT_MAX = Duration.ofMinutes(10);

    private Arguments() {}

    static void require(boolean condition, String rule) {
        if (!condition) {
            throw new IllegalArgumentException(rule);
        }
    }

    static void atLeast(long minimum, long value, String name) {
        require(value >= minimum, name + " must be at least " + minimum + ", but is " + value);
    }

    static Duration timeout(Duration value) {
        require(value.compareTo(Duration.ofMillis(1)) >= 0 && value.compareTo(TIMEOUT_MAX) <= 0,
                "a timeout must be between 1 ms and 10 minutes, but is " + value);
        return value;
    }

    static Duration capped(Duration timeout) {
        return timeout.compareTo(TIMEOUT_MAX) > 0 ? TIMEOUT_MAX : timeout;
    }

    /** Returns an immutable copy of a map, with one entry added or replaced. */
    static <V> Map<String, V> with(Map<String, V> map, String name, V value) {
        Map<String, V> copy = new HashMap<>(map);
        copy.put(name, Objects.requireNonNull(value, name));
        return Map.copyOf(copy);
    }
}
