package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import javax.net.ssl.SSLException;

/** One HTTP/1.1 request, which is sent at most once. Any thread may abort it. */
public final class Exchange {
    /** Some proxies never send {@code 100 Continue}. */
    private static final Duration CONTINUE_WAIT = Duration.ofSeconds(1);

    private final ConnectionPool pool;
    private final Node node;
    private Connection current;
    private boolean aborted;
    private boolean sent;

    public Exchange(ConnectionPool pool, Node node) {
        this.pool = pool;
        this.node = node;
    }

    /** Returns once the headers of the response have arrived. After a failure, the caller must call {@link #abort}. */
    public Response send(String method, String target, Map<String, String> headers, Body body) throws IOException {
        Connection connection = connect();
        connection.readTimeout(Duration.ZERO);
        writeHead(connection.out, method, target, headers, body);
        if (body.isLarge()) {
            connection.out.flush();
            if (connection.awaitInput(CONTINUE_WAIT)) {
                ResponseHead early = ResponseHead.read(connection);
                if (!early.isInterim()) {
                    return new Response(this, connection, early, false);
                }
            }
        }
        sent = true;
        try {
            body.writeTo(connection.out);
            connection.out.flush();
        } catch (IOException e) {
            // A peer that rejects an upload may explain why before it closes the connection.
            return new Response(this, connection, ResponseHead.readFinal(connection), false);
        }
        return new Response(this, connection, ResponseHead.readFinal(connection), true);
    }

    /** Whether the node may have received enough of the request to execute it. */
    public boolean wasSent() {
        return sent;
    }

    /** Closes the connection, unless the response is complete. This also cancels a query. */
    public synchronized void abort() {
        aborted = true;
        finish(false);
    }

    synchronized void finish(boolean reusable) {
        if (current != null && reusable) {
            pool.release(current);
        } else if (current != null) {
            pool.discard(current);
        }
        current = null;
    }

    synchronized void readTimeout(Duration timeout) throws IOException {
        if (current != null) {
            current.readTimeout(timeout);
        }
    }

    private synchronized Connection adopt(Connection connection) throws IOException {
        current = connection;
        if (aborted) {
            throw new IOException("the attempt was abandoned");
        }
        return connection;
    }

    private Connection connect() throws IOException {
        Optional<Connection> idle = pool.takeIdle(node);
        if (idle.isPresent()) {
            return adopt(idle.get());
        }
        IOException failure = null;
        for (InetAddress address : InetAddress.getAllByName(node.host())) {
            Connection connection = adopt(pool.create(node));
            try {
                connection.connect(address, pool.tls, pool.connectTimeout);
                return connection;
            } catch (IOException e) {
                finish(false);
                // A failed handshake says more than an address on which nothing listens.
                failure = failure instanceof SSLException ? failure : e;
            }
        }
        throw failure;
    }

    private void writeHead(OutputStream out, String method, String target, Map<String, String> headers, Body body)
            throws IOException {
        Connection.writeLine(out, method + " " + node.prefix() + target + " HTTP/1.1");
        Connection.writeLine(out, "Host: " + node.address());
        Connection.writeLine(out, "Accept-Encoding: identity");
        for (Map.Entry<String, String> header : headers.entrySet()) {
            Connection.writeLine(out, header.getKey() + ": " + header.getValue());
        }
        if (body.length() < 0) {
            Connection.writeLine(out, "Transfer-Encoding: chunked");
        } else if (!method.equals("GET")) {
            Connection.writeLine(out, "Content-Length: " + body.length());
        }
        if (body.isLarge()) {
            Connection.writeLine(out, "Expect: 100-continue");
        }
        Connection.writeLine(out, "");
    }
}
