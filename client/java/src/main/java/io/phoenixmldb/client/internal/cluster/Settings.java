package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Node;
import java.time.Duration;
import java.util.List;
import javax.net.ssl.SSLContext;

/** The validated settings of a client. The authorization header and the TLS context may be null. */
public record Settings(
        List<Node> seeds,
        boolean hasUrl,
        boolean discovery,
        String authorization,
        SSLContext tls,
        Duration connectTimeout,
        Duration requestTimeout,
        int maxRetries) {
    /** Omits the credentials. */
    @Override
    public String toString() {
        return "Settings" + seeds;
    }
}
