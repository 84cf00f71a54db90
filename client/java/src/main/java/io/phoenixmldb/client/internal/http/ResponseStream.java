package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.InputStream;
import java.net.ProtocolException;
import java.util.Objects;

/** The body of a response. A truncated one fails, and a complete one returns its connection to the pool. */
final class ResponseStream extends InputStream {
    private final Exchange exchange;
    private final Connection connection;
    private final boolean reusable;
    private final boolean chunked;

    /** What is left of the current chunk, or of a body that is not chunked. */
    private long remaining;

    private boolean inChunk;
    private boolean complete;
    private volatile boolean closed;

    ResponseStream(Exchange exchange, Connection connection, ResponseHead head, boolean reusable) throws IOException {
        this.exchange = exchange;
        this.connection = connection;
        boolean hasBody = head.status() != 204;
        String length = hasBody ? head.headers().get("content-length") : "0";
        chunked = hasBody && "chunked".equalsIgnoreCase(head.headers().get("transfer-encoding"));
        this.reusable = reusable && head.keepsAlive() && (chunked || length != null);
        if (!chunked && length != null) {
            remaining = size(length, 10);
        } else if (!chunked && head.status() < 300) {
            // If only the end of the connection ended the body, a truncated document would pass for a complete one.
            throw new ProtocolException("the response has no length; configure the proxy to use HTTP/1.1");
        }
    }

    @Override
    public int read() throws IOException {
        byte[] one = new byte[1];
        return read(one, 0, 1) < 0 ? -1 : Byte.toUnsignedInt(one[0]);
    }

    @Override
    public int read(byte[] buffer, int offset, int length) throws IOException {
        Objects.checkFromIndexSize(offset, length, buffer.length);
        if (closed) {
            throw new IOException("the stream is closed");
        } else if (length == 0) {
            return 0;
        }
        try {
            if (complete || (remaining == 0 && !nextChunk())) {
                complete = true;
                exchange.finish(reusable);
                return -1;
            }
            int count = connection.in.read(buffer, offset, (int) Math.min(length, remaining));
            if (count < 0) {
                throw Connection.closedEarly();
            }
            remaining -= count;
            return count;
        } catch (IOException e) {
            close();
            throw e;
        }
    }

    @Override
    public void close() {
        closed = true;
        exchange.abort();
    }

    private boolean nextChunk() throws IOException {
        if (!chunked) {
            return false;
        } else if (inChunk && !connection.readLine().isEmpty()) {
            throw new ProtocolException("a chunk of the response exceeds its length");
        }
        remaining = size(connection.readLine().split(";", 2)[0].strip(), 16);
        inChunk = remaining > 0;
        if (!inChunk) {
            ResponseHead.readHeaders(connection);
        }
        return inChunk;
    }

    private static long size(String digits, int radix) throws ProtocolException {
        // Fifteen digits cannot overflow in either radix.
        if (digits.isEmpty() || digits.length() > 15 || digits.chars().anyMatch(c -> Character.digit(c, radix) < 0)) {
            throw new ProtocolException("the response has an invalid length");
        }
        return Long.parseLong(digits, radix);
    }
}
