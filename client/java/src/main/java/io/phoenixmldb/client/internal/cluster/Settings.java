package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Node;
import java.time.Duration;
import java.util.List;
import javax.net.ssl.SSLContext;

/** The validated settings of a client. The credentials and the TLS context may be null. */
public record Settings(
        List<Node> seeds,
        boolean hasUrl,
        boolean discovery,
        boolean allowsPlainPasswords,
        Credentials credentials,
        SSLContext tls,
        Duration connectTimeout,
        Duration requestTimeout,
        int maxRetries) {
    public Settings {
        for (Node seed : seeds) {
            if (credentials != null && !allowsPlainPasswords && !seed.isConfidential()) {
                throw new IllegalArgumentException("credentials would reach " + seed.address()
                        + " unencrypted; set UseTls or TlsCa, or AllowPlainPasswords on a trusted network");
            }
        }
    }

    Settings with(Credentials other) {
        return new Settings(
                seeds, hasUrl, discovery, allowsPlainPasswords, other, tls, connectTimeout, requestTimeout, maxRetries);
    }

    /** Omits the credentials. */
    @Override
    public String toString() {
        return "Settings" + seeds;
    }
}
