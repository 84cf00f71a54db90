package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.InputStream;
import java.util.Objects;

/**
 * The body of a response, whose end returns its connection to the pool. The library's {@code EofSensorInputStream}
 * reports a normal end after a failed read, so a truncated body could pass for a complete one.
 */
final class ResponseStream extends InputStream {
    private final Exchange exchange;
    private final InputStream content;
    private volatile boolean closed;

    ResponseStream(Exchange exchange, InputStream content) {
        this.exchange = exchange;
        this.content = content;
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
        }
        try {
            int count = length == 0 ? 0 : content.read(buffer, offset, length);
            if (count < 0) {
                exchange.finish(true);
            }
            return count;
        } catch (IOException e) {
            close();
            throw e;
        }
    }

    /** Closing the content would read the rest of it. */
    @Override
    public void close() {
        closed = true;
        exchange.abort();
    }
}
