package io.phoenixmldb.client.internal.http;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.text.Json;
import java.io.IOException;
import java.io.InputStream;
import java.net.ProtocolException;
import java.time.Duration;
import java.util.Optional;
import org.apache.hc.core5.http.ClassicHttpResponse;
import org.apache.hc.core5.http.Header;
import org.apache.hc.core5.http.HttpEntity;

/** A response whose body has not been read yet. */
public final class Response {
    /** Above the largest page of a change feed, even if all of its content is escaped. */
    private static final int JSON_BYTES_MAX = 256 << 20;

    private final Exchange exchange;
    private final ClassicHttpResponse head;
    private final InputStream body;
    private boolean detached;

    Response(Exchange exchange, ClassicHttpResponse head) throws IOException {
        this.exchange = exchange;
        this.head = head;
        HttpEntity entity = head.getEntity();
        if (entity != null && entity.getContentLength() < 0 && !entity.isChunked() && status() < 300) {
            // If only the end of the connection ended the body, a truncated document would pass for a complete one.
            throw new ProtocolException("the response has no length; configure the proxy to use HTTP/1.1");
        }
        body = new ResponseStream(exchange, entity == null ? InputStream.nullInputStream() : entity.getContent());
    }

    public Node node() {
        return exchange.node;
    }

    public int status() {
        return head.getCode();
    }

    public Optional<String> header(String name) {
        return Optional.ofNullable(head.getFirstHeader(name)).map(Header::getValue);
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
    public InputStream detach(Duration idleTimeout) {
        exchange.readTimeout(idleTimeout);
        detached = true;
        return body;
    }

    public boolean isDetached() {
        return detached;
    }
}
