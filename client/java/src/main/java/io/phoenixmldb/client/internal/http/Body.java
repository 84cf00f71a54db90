package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.OutputStream;

/** The body of a request. A failure of its source is unchecked, so that it is never blamed on a node. */
public interface Body {
    Body EMPTY = of(new byte[0]);

    /** Larger bodies wait for {@code 100 Continue}, so that a rejection arrives before the upload. */
    int EAGER_BYTES_MAX = 1 << 20;

    /** The number of bytes, or -1 if it is unknown. */
    long length();

    void writeTo(OutputStream out) throws IOException;

    default boolean canRepeat() {
        return true;
    }

    default boolean isLarge() {
        return length() < 0 || length() > EAGER_BYTES_MAX;
    }

    static Body of(byte[] bytes) {
        return new Body() {
            @Override
            public long length() {
                return bytes.length;
            }

            @Override
            public void writeTo(OutputStream out) throws IOException {
                out.write(bytes);
            }
        };
    }
}
