package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.InterruptedIOException;
import java.time.Duration;
import java.util.concurrent.ExecutionException;
import javax.net.ssl.SSLContext;
import org.apache.hc.core5.io.CloseMode;
import org.apache.hc.core5.pool.PoolEntry;
import org.apache.hc.core5.pool.PoolReusePolicy;
import org.apache.hc.core5.pool.StrictConnPool;
import org.apache.hc.core5.util.TimeValue;
import org.apache.hc.core5.util.Timeout;

/** Owns all connections of a client, and keeps idle ones for reuse. It is thread-safe. */
public final class ConnectionPool {
    /** Limits the descriptors that remain open after a burst of calls. */
    private static final int IDLE_CONNECTIONS_MAX = 256;

    /** Below the idle timeouts of nodes and common load balancers. */
    private static final TimeValue IDLE_MAX = TimeValue.ofSeconds(45);

    /** Reconnecting occasionally picks up DNS changes. */
    private static final TimeValue AGE_MAX = TimeValue.ofMinutes(5);

    final SSLContext tls;
    final Duration connectTimeout;

    private final StrictConnPool<Node, Connection> entries =
            new StrictConnPool<>(Integer.MAX_VALUE, Integer.MAX_VALUE, AGE_MAX, PoolReusePolicy.LIFO, null);

    public ConnectionPool(SSLContext tls, Duration connectTimeout) {
        this.tls = tls;
        this.connectTimeout = connectTimeout;
    }

    /** Also ends the exchanges in progress. */
    public synchronized void close() {
        entries.close();
    }

    /** Returns an entry, which may have an idle connection. The pool has no limit, so this never waits. */
    synchronized PoolEntry<Node, Connection> lease(Node node) throws IOException {
        try {
            return entries.lease(node, null, Timeout.DISABLED, null).get();
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new InterruptedIOException();
        } catch (ExecutionException | IllegalStateException e) {
            throw new IOException("the call was canceled", e);
        }
    }

    /** Replaces the connection of an entry with one that is not connected yet. */
    synchronized Connection renew(PoolEntry<Node, Connection> entry) throws IOException {
        if (entries.isShutdown()) {
            throw new IOException("the client is closed");
        }
        entries.closeExpired();
        entry.discardConnection(CloseMode.IMMEDIATE);
        entry.assignConnection(new Connection());
        return entry.getConnection();
    }

    synchronized void release(PoolEntry<Node, Connection> entry, boolean reusable) {
        entry.updateExpiry(IDLE_MAX);
        entries.release(entry, reusable && entries.getTotalStats().getAvailable() < IDLE_CONNECTIONS_MAX);
    }
}
