package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Homes;
import java.time.Duration;
import java.util.Map;

/** The settings of a transaction. Each method returns a changed copy. */
public final class TransactionOptions {
    final Map<String, Object> members;
    final int conflictRetries;
    private final String shardKey;

    private TransactionOptions(Map<String, Object> members, int conflictRetries, String shardKey) {
        this.members = members;
        this.conflictRetries = conflictRetries;
        this.shardKey = shardKey;
    }

    /** Selects serializable isolation, the server's timeout, and 20 retries after conflicts. */
    public static TransactionOptions defaults() {
        return new TransactionOptions(Map.of("isolation", "serializable"), 20, null);
    }

    /** Selects serializable isolation, under which reads also conflict with concurrent writes. */
    public TransactionOptions serializable() {
        return with("isolation", "serializable");
    }

    /** Selects snapshot isolation, under which only writes conflict with each other. */
    public TransactionOptions snapshot() {
        return with("isolation", "snapshot");
    }

    /** Rejects writes, and reads for update. */
    public TransactionOptions readOnly() {
        return with("readOnly", true);
    }

    /** Sets the time after which the server rolls the transaction back. The maximum is 10 minutes. */
    public TransactionOptions timeout(Duration timeout) {
        return with("timeoutMs", Arguments.timeout(timeout).toMillis());
    }

    /** Sets how often a callback runs again after conflicts. */
    public TransactionOptions maxRetries(int retries) {
        Arguments.atLeast(0, retries, "maxRetries");
        return new TransactionOptions(members, retries, shardKey);
    }

    /** Sets a routing hint: the client remembers a leader for each key. The transaction may still use any document. */
    public TransactionOptions shardKey(String key) {
        return new TransactionOptions(members, conflictRetries, key);
    }

    long kind(long base) {
        return Homes.transactionKind(base, shardKey);
    }

    TransactionOptions with(String name, Object value) {
        return new TransactionOptions(Arguments.with(members, name, value), conflictRetries, shardKey);
    }
}
