package io.phoenixmldb.client.internal.http;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import java.io.BufferedInputStream;
import java.io.BufferedOutputStream;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ProtocolException;
import java.net.Socket;
import java.net.SocketTimeoutException;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import javax.net.ssl.SSLContext;

/** One TCP or TLS connection. It is built on a channel, so an interrupt or {@link #close} ends any blocked call. */
final class Connection {
    static final int BUFFER_BYTES = 16 << 10;

    /** Far above the longest header that a node sends, which holds a document's metadata. */
    private static final int LINE_BYTES_MAX = 64 << 10;

    /** Below the idle timeouts of nodes and common load balancers. */
    private static final Duration IDLE_MAX = Duration.ofSeconds(45);

    /** Reconnecting occasionally picks up DNS changes. */
    private static final Duration AGE_MAX = Duration.ofMinutes(5);

    final Node node;
    InputStream in;
    OutputStream out;

    private final SocketChannel channel;
    private final long openedAt = System.nanoTime();
    private long idleSince;

    Connection(Node node) throws IOException {
        this.node = node;
        channel = SocketChannel.open();
    }

    void connect(InetAddress address, SSLContext tls, Duration timeout) throws IOException {
        Socket socket = channel.socket();
        socket.setTcpNoDelay(true);
        socket.connect(new InetSocketAddress(address, node.port()), (int) timeout.toMillis());
        if (node.encrypted()) {
            readTimeout(timeout);
            socket = Tls.handshake(tls, socket, node);
        }
        in = new BufferedInputStream(socket.getInputStream(), BUFFER_BYTES);
        out = new BufferedOutputStream(socket.getOutputStream(), BUFFER_BYTES);
    }

    /** Limits each read. Zero removes the limit. */
    void readTimeout(Duration timeout) throws IOException {
        channel.socket().setSoTimeout((int) timeout.toMillis());
    }

    /** Returns whether input, or its end, arrives in time. */
    boolean awaitInput(Duration timeout) throws IOException {
        readTimeout(timeout);
        try {
            in.mark(1);
            in.read();
            in.reset();
            return true;
        } catch (SocketTimeoutException e) {
            return false;
        } finally {
            readTimeout(Duration.ZERO);
        }
    }

    String readLine() throws IOException {
        var line = new StringBuilder();
        for (int c = in.read(); c != '\n'; c = in.read()) {
            if (c < 0) {
                throw closedEarly();
            } else if (line.length() == LINE_BYTES_MAX) {
                throw new ProtocolException("the response has an overlong header line");
            }
            line.append((char) c);
        }
        return line.toString().stripTrailing();
    }

    static void writeLine(OutputStream out, String line) throws IOException {
        out.write((line + "\r\n").getBytes(ISO_8859_1));
    }

    static EOFException closedEarly() {
        return new EOFException("the connection was closed before the response was complete");
    }

    void markIdle() {
        idleSince = System.nanoTime();
    }

    boolean isExpired() {
        long now = System.nanoTime();
        return now - idleSince > IDLE_MAX.toNanos() || now - openedAt > AGE_MAX.toNanos();
    }

    /** Detects an idle connection that the peer has closed. A write sent on it would have an unknown outcome. */
    boolean isUsable() {
        try {
            channel.configureBlocking(false);
            int count = channel.read(ByteBuffer.allocate(1));
            channel.configureBlocking(true);
            return count == 0 && in.available() == 0;
        } catch (IOException e) {
            return false;
        }
    }

    /** Skips the closing handshake of TLS, which could block on a frozen peer. */
    void close() {
        try {
            channel.close();
        } catch (IOException e) {
            // The descriptor is released in any case.
        }
    }
}
