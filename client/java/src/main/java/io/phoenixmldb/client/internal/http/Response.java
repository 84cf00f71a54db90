package io.phoenixmldb.client.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.text.Json;
import java.io.IOException;
import java.io.InputStream;
import java.net.ProtocolException;
import java.time.Duration;
import java.util.Locale;
import java.util.Optional;

/** A response whose body has not been read yet. */
public final class Response {
    /** Above the largest page of a change feed, even if all of its content is escaped. */
    private static final int JSON_BYTES_MAX = 256 << 20;

    private final Exchange exchange;
    private final Node node;
    private final ResponseHead head;
    private final InputStream body;
    private boolean detached;

    Response(Exchange exchange, Connection connection, ResponseHead head, boolean reusable) throws IOException {
        this.exchange = exchange;
        this.head = head;
        node = connection.node;
        body = new ResponseStream(exchange, connection, head, reusable);
    }

    public Node node() {
        return node;
    }

    public int status() {
        return head.status();
    }

    public Optional<String> header(String name) {
        return Optional.ofNullable(head.headers().get(name.toLowerCase(Locale.ROOT)));
    }

    public InputStream body() {
        return body;
    }

    public Json json() throws IOException {
        return json(JSON_BYTES_MAX);
    }

    public Json json(int bytesMax) throws IOException {
        byte[] bytes = body.readNBytes(bytesMax + 1);
        if (bytes.length > bytesMax) {
            throw new ProtocolException("the response exceeds " + bytesMax + " bytes");
        }
        return Json.parse(new String(bytes, UTF_8));
    }

    /** Keeps the body open after its call has returned, with a limit on each read. The caller must close it. */
    public InputStream detach(Duration idleTimeout) throws IOException {
        exchange.readTimeout(idleTimeout);
        detached = true;
        return body;
    }

    public boolean isDetached() {
        return detached;
    }
}
