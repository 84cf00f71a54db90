package io.phoenixmldb.client;

import java.util.Map;

/** Selects the snapshot of a read. It is immutable. */
public final class ReadOptions {
    final Map<String, Object> parameters;

    private ReadOptions(Map<String, Object> parameters) {
        this.parameters = parameters;
    }

    /**
     * Reads linearizably. If no reachable node has a quorum, {@code get} and {@code query} fall back to a result that
     * reports its staleness, and other calls fail.
     */
    public static ReadOptions defaults() {
        return new ReadOptions(Map.of());
    }

    /** Reads linearizably, or fails. */
    public static ReadOptions strong() {
        return new ReadOptions(Map.of("consistency", "strong"));
    }

    /** Accepts a result that may lack recent commits. */
    public static ReadOptions stale() {
        return new ReadOptions(Map.of("consistency", "stale"));
    }

    /** Reads the snapshot at a timestamp, such as the version of a document. */
    public static ReadOptions at(long timestamp) {
        Arguments.atLeast(1, timestamp, "timestamp");
        return new ReadOptions(Map.of("at", timestamp));
    }

    /** Returns a copy that sees only the documents with this shard key. */
    public ReadOptions shardKey(String key) {
        return new ReadOptions(Arguments.with(parameters, "shardKey", key));
    }

    ReadOptions withoutFallback() {
        return new ReadOptions(Arguments.with(parameters, "consistency", "strong"));
    }
}
