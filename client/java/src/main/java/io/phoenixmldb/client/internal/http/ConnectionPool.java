package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.HashSet;
import java.util.Iterator;
import java.util.Optional;
import java.util.Set;
import javax.net.ssl.SSLContext;

/** Owns all connections of a client, and keeps idle ones for reuse. It is thread-safe. */
public final class ConnectionPool {
    /** Limits the descriptors that remain open after a burst of calls. */
    private static final int IDLE_CONNECTIONS_MAX = 256;

    final SSLContext tls;
    final Duration connectTimeout;

    private final Set<Connection> open = new HashSet<>();

    /** The most recently used connection comes first. */
    private final Deque<Connection> idle = new ArrayDeque<>();

    private boolean closed;

    public ConnectionPool(SSLContext tls, Duration connectTimeout) {
        this.tls = tls;
        this.connectTimeout = connectTimeout;
    }

    /** Also ends the exchanges in progress. */
    public synchronized void close() {
        closed = true;
        open.forEach(Connection::close);
        open.clear();
        idle.clear();
    }

    synchronized Connection create(Node node) throws IOException {
        if (closed) {
            throw new IOException("the client is closed");
        }
        var connection = new Connection(node);
        open.add(connection);
        return connection;
    }

    synchronized Optional<Connection> takeIdle(Node node) {
        for (Iterator<Connection> candidates = idle.iterator(); candidates.hasNext(); ) {
            Connection candidate = candidates.next();
            if (candidate.node.equals(node)) {
                candidates.remove();
                if (!candidate.isExpired() && candidate.isUsable()) {
                    return Optional.of(candidate);
                }
                discard(candidate);
            }
        }
        return Optional.empty();
    }

    synchronized void release(Connection connection) {
        connection.markIdle();
        idle.addFirst(connection);
        while (!idle.isEmpty() && (idle.size() > IDLE_CONNECTIONS_MAX || idle.getLast().isExpired())) {
            discard(idle.removeLast());
        }
    }

    synchronized void discard(Connection connection) {
        open.remove(connection);
        connection.close();
    }
}
