package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.ProtocolException;
import java.time.Duration;
import java.util.Map;
import javax.net.ssl.SSLException;
import org.apache.hc.core5.http.ClassicHttpRequest;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.HttpException;
import org.apache.hc.core5.http.impl.DefaultConnectionReuseStrategy;
import org.apache.hc.core5.http.io.entity.EntityTemplate;
import org.apache.hc.core5.http.message.BasicClassicHttpRequest;
import org.apache.hc.core5.http.message.MessageSupport;
import org.apache.hc.core5.http.protocol.HttpCoreContext;
import org.apache.hc.core5.pool.PoolEntry;
import org.apache.hc.core5.util.Timeout;

/** One HTTP/1.1 request, which is sent at most once. Any thread may abort it. */
public final class Exchange {
    /** Some proxies never send {@code 100 Continue}. */
    private static final Timeout CONTINUE_WAIT = Timeout.ofSeconds(1);

    final Node node;

    private final ConnectionPool pool;
    private PoolEntry<Node, Connection> entry;
    private Connection connection;
    private boolean aborted;
    private boolean sent;
    private boolean reusable;

    public Exchange(ConnectionPool pool, Node node) {
        this.pool = pool;
        this.node = node;
    }

    /** Returns once the headers of the response have arrived. After a failure, the caller must call {@link #abort}. */
    public Response send(String method, String target, Map<String, String> headers, Body body) throws IOException {
        var request = new BasicClassicHttpRequest(method, null, null, node.prefix() + target);
        request.setHeader("Host", node.address());
        request.setHeader("Accept-Encoding", "identity");
        headers.forEach(request::setHeader);
        if (body.length() < 0) {
            request.setHeader("Transfer-Encoding", "chunked");
        } else if (!method.equals("GET")) {
            request.setHeader("Content-Length", body.length());
        }
        if (body.isLarge()) {
            request.setHeader("Expect", "100-continue");
        }
        if (!method.equals("GET")) {
            request.setEntity(new EntityTemplate(body.length(), null, null, out -> upload(body, out)));
        }
        connect();
        try {
            ClassicHttpResponse response = execute(request, body.isLarge());
            if (MessageSupport.canResponseHaveBody(method, response)) {
                connection.receiveResponseEntity(response);
            }
            reusable &= DefaultConnectionReuseStrategy.INSTANCE.keepAlive(request, response, new HttpCoreContext());
            return new Response(this, response);
        } catch (HttpException e) {
            throw new ProtocolException("the response is not valid HTTP/1.1: " + e.getMessage());
        }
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

    synchronized void finish(boolean complete) {
        if (entry != null) {
            pool.release(entry, complete && reusable);
            entry = null;
        }
    }

    /** Limits each read. Zero removes the limit. */
    synchronized void readTimeout(Duration timeout) {
        if (entry != null) {
            connection.setSocketTimeout(Timeout.ofMilliseconds(timeout.toMillis()));
        }
    }

    /** Unlike the library's executor, this sends nothing after an early end, and reads on after a failed upload. */
    private ClassicHttpResponse execute(ClassicHttpRequest request, boolean awaitsContinue)
            throws IOException, HttpException {
        readTimeout(Duration.ZERO);
        connection.sendRequestHeader(request);
        if (awaitsContinue) {
            connection.flush();
            if (connection.isDataAvailable(CONTINUE_WAIT) || connection.isStale()) {
                ClassicHttpResponse early = receiveHead();
                if (early.getCode() >= 200) {
                    return early;
                }
            }
        }
        sent = true;
        try {
            connection.sendRequestEntity(request);
            connection.flush();
            reusable = true;
        } catch (IOException e) {
            // A peer that rejects an upload may explain why before it closes the connection.
        }
        ClassicHttpResponse response;
        do {
            response = receiveHead();
        } while (response.getCode() < 200);
        return response;
    }

    private ClassicHttpResponse receiveHead() throws IOException, HttpException {
        try {
            return connection.receiveResponseHeader();
        } catch (IllegalArgumentException e) {
            // The library reports a status code out of range this way.
            throw new HttpException(e.getMessage(), e);
        }
    }

    private void upload(Body body, OutputStream out) throws IOException {
        try {
            body.writeTo(out);
        } catch (IOException e) {
            throw e;
        } catch (Throwable e) {
            // The source has failed. The library would still send the last chunk, and a part would be stored.
            abort();
            throw e;
        }
    }

    private void connect() throws IOException {
        if (adopt(false) && connection.isUsable()) {
            return;
        }
        IOException failure = null;
        for (InetAddress address : InetAddress.getAllByName(node.host())) {
            adopt(true);
            try {
                connection.connect(node, address, pool.tls, pool.connectTimeout);
                return;
            } catch (IOException e) {
                // A failed handshake says more than an address on which nothing listens.
                failure = failure instanceof SSLException ? failure : e;
            }
        }
        throw failure;
    }

    /** Takes a new connection, or an idle one. Returns whether there was one. */
    private synchronized boolean adopt(boolean fresh) throws IOException {
        if (aborted) {
            throw new IOException("the attempt was abandoned");
        }
        entry = entry == null ? pool.lease(node) : entry;
        connection = fresh ? pool.renew(entry) : entry.getConnection();
        return connection != null;
    }
}
