package io.phoenixmldb.client.internal.http;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.channels.SocketChannel;
import java.time.Duration;
import javax.net.ssl.SSLContext;
import org.apache.hc.core5.http.config.Http1Config;
import org.apache.hc.core5.http.impl.io.DefaultBHttpClientConnection;
import org.apache.hc.core5.io.CloseMode;

/**
 * An HTTP/1.1 connection on a channel, so that an interrupt or {@link #close(CloseMode)} ends any blocked call.
 * HttpClient's own connections use plain sockets, which ignore interrupts.
 */
final class Connection extends DefaultBHttpClientConnection {
    static final int BUFFER_BYTES = 16 << 10;

    /** Limits what an unverified address can make the client store. A node's longest header holds metadata. */
    private static final Http1Config CONFIG = Http1Config.custom()
            .setMaxLineLength(64 << 10).setMaxHeaderCount(128)
            .setBufferSize(BUFFER_BYTES).setChunkSizeHint(BUFFER_BYTES)
            .build();

    private final SocketChannel channel = SocketChannel.open();

    Connection() throws IOException {
        super(CONFIG);
    }

    void connect(Node node, InetAddress address, SSLContext tls, Duration timeout) throws IOException {
        Socket socket = channel.socket();
        socket.setTcpNoDelay(true);
        socket.setSoTimeout((int) timeout.toMillis());
        socket.connect(new InetSocketAddress(address, node.port()), (int) timeout.toMillis());
        bind(node.encrypted() ? Tls.handshake(tls, socket, node) : socket);
    }

    /**
     * Detects an idle connection that the peer has closed. A write sent on it would have an unknown outcome.
     * {@link #isStale} would block every request for a millisecond.
     */
    boolean isUsable() {
        try {
            channel.configureBlocking(false);
            int count = channel.read(ByteBuffer.allocate(1));
            channel.configureBlocking(true);
            return count == 0;
        } catch (IOException e) {
            return false;
        }
    }

    /** Skips the closing handshake of TLS, which could block on a frozen peer. */
    @Override
    public void close(CloseMode mode) {
        try {
            channel.close();
        } catch (IOException e) {
            // The descriptor is released in any case.
        }
    }
}
