package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;

/** A file, which is opened again for each attempt. */
public record FileBody(Path file, long length) implements Body {
    public static FileBody of(Path file) {
        try {
            long length = Files.size(file);
            if (!Files.isRegularFile(file)) {
                throw new IllegalArgumentException(file + " is not a regular file; pass a file or an InputStream");
            }
            return new FileBody(file, length);
        } catch (IOException e) {
            throw unreadable(file, e);
        }
    }

    @Override
    public void writeTo(OutputStream out) throws IOException {
        byte[] buffer = new byte[Connection.BUFFER_BYTES];
        try (InputStream source = open()) {
            long remaining = length;
            do {
                int count = StreamBody.fill(source, buffer);
                // The last bytes complete the request, so a file that has grown must be detected before they are sent.
                if (count != Math.min(remaining, buffer.length)
                        || (count == remaining && StreamBody.fill(source, new byte[1]) > 0)) {
                    throw unreadable(file, new IOException("its size has changed; upload it once it is complete"));
                }
                out.write(buffer, 0, count);
                remaining -= count;
            } while (remaining > 0);
        }
    }

    private InputStream open() {
        try {
            return Files.newInputStream(file);
        } catch (IOException e) {
            throw unreadable(file, e);
        }
    }

    private static UncheckedIOException unreadable(Path file, IOException cause) {
        return new UncheckedIOException("cannot read " + file + ": " + cause, cause);
    }
}
