package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonException;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Objects;
import java.util.OptionalLong;

/**
 * Remembers where the data of recent requests was in one cluster. A <i>home</i> is a hash of the one shard that keeps
 * all documents of a request, as the server reports it. A <i>kind</i> is a hash of what requests with the same home
 * have in common. A collision costs one hop.
 */
public final class Homes {
    /** The kind of all transactions that have no callback. */
    public static final long MANUAL_TRANSACTION = 0;

    /** Covers an application's frequent requests in about 100 KiB. An evicted one, the oldest, costs one hop. */
    private static final int ENTRIES_MAX = 1024;

    /** Odd and large, so that the parts of a kind do not cancel each other out. */
    private static final long MULTIPLIER = 0x9E3779B97F4A7C15L;

    private final Map<Long, Long> homes = new LinkedHashMap<>();

    Homes() {}

    public static long queryKind(Object text, Object container, Object shardKey) {
        return (text.hashCode() * MULTIPLIER + Objects.hashCode(container)) * MULTIPLIER + Objects.hashCode(shardKey);
    }

    /** The instances of one lambda expression share its class. */
    public static long callbackKind(Object work) {
        return work.getClass().hashCode();
    }

    /** Leaves the kind unchanged if the shard key is null. */
    public static long transactionKind(long kind, String shardKey) {
        return kind + Objects.hashCode(shardKey) * MULTIPLIER;
    }

    synchronized OptionalLong get(long kind) {
        Long home = homes.get(kind);
        return home == null ? OptionalLong.empty() : OptionalLong.of(home);
    }

    /** Records the member {@code home} of a successful response. A missing or malformed one removes the entry. */
    synchronized void learn(long kind, Json response) {
        parse(response).ifPresentOrElse(home -> homes.put(kind, home), () -> homes.remove(kind));
        if (homes.size() > ENTRIES_MAX) {
            homes.remove(homes.keySet().iterator().next());
        }
    }

    private static OptionalLong parse(Json response) {
        try {
            // Long would also accept a plus sign, and the digits of other scripts.
            return response.has("home") && response.text("home").chars().allMatch(c -> c >= '0' && c <= '9')
                    ? OptionalLong.of(Long.parseUnsignedLong(response.text("home")))
                    : OptionalLong.empty();
        } catch (JsonException | NumberFormatException e) {
            return OptionalLong.empty();
        }
    }
}
