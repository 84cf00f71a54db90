package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;

/** A body of unknown length, which can be sent once. */
public final class StreamBody implements Body {
    private final InputStream source;
    private volatile boolean consumed;

    public StreamBody(InputStream source) {
        this.source = source;
    }

    @Override
    public long length() {
        return -1;
    }

    @Override
    public boolean canRepeat() {
        return !consumed;
    }

    @Override
    public void writeTo(OutputStream out) throws IOException {
        consumed = true;
        byte[] buffer = new byte[Connection.BUFFER_BYTES];
        int count;
        do {
            count = fill(source, buffer);
            out.write(buffer, 0, count);
        } while (count > 0);
    }

    static int fill(InputStream source, byte[] buffer) {
        try {
            return source.readNBytes(buffer, 0, buffer.length);
        } catch (IOException e) {
            throw new UncheckedIOException("cannot read the content to upload: " + e.getMessage(), e);
        }
    }
}
