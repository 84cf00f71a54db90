package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Credentials;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.Settings;
import io.phoenixmldb.client.internal.cluster.Transport;
import io.phoenixmldb.client.internal.cluster.WriteSession;
import io.phoenixmldb.client.internal.http.Node;
import io.phoenixmldb.client.internal.http.Tls;
import io.phoenixmldb.client.internal.text.Utf8;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Base64;
import java.util.List;
import java.util.Objects;
import java.util.concurrent.Callable;
import javax.net.ssl.SSLContext;

/** Adds settings to a connection string. Obtain one from {@link PhoenixmlClient#builder}. */
public final class ClientBuilder {
    private final ConnectionString connection;
    private String username;
    private String password;
    private String apiKey;
    private Callable<String> tokenCallback;
    private SSLContext sslContext;
    private boolean discovery;
    private Duration connectTimeout = Duration.ofSeconds(5);
    private Duration requestTimeout = Duration.ofSeconds(30);
    private int maxRetries = 3;

    ClientBuilder(String connectionString) {
        connection = new ConnectionString(Objects.requireNonNull(connectionString, "connectionString"));
        username = connection.text("Username");
        password = connection.text("Password");
        apiKey = connection.text("ApiKey");
        discovery = !connection.hasUrl();
    }

    /** Authenticates with a password, which needs no quoting here. */
    public ClientBuilder credentials(String username, String password) {
        this.username = Objects.requireNonNull(username, "username");
        this.password = Objects.requireNonNull(password, "password");
        return this;
    }

    /** Authenticates with an API key. */
    public ClientBuilder apiKey(String key) {
        apiKey = key.strip();
        return this;
    }

    /**
     * Authenticates with the tokens of an identity provider. The callback runs on the calling thread before every
     * request, so it must be thread-safe, and should cache its token. If it throws, the call fails with
     * {@code UNAUTHENTICATED} and that cause.
     */
    public ClientBuilder tokenCallback(Callable<String> callback) {
        tokenCallback = Objects.requireNonNull(callback, "callback");
        return this;
    }

    /** Uses TLS with this context, instead of the PEM files of the connection string. Host names are verified. */
    public ClientBuilder sslContext(SSLContext context) {
        sslContext = Objects.requireNonNull(context, "context");
        return this;
    }

    /** Sets whether the other nodes are used too. By default they are, unless a seed is given as a URL. */
    public ClientBuilder discovery(boolean enabled) {
        discovery = enabled;
        return this;
    }

    /** Limits the wait for a connection, and for each step of a TLS handshake. The default is 5 seconds. */
    public ClientBuilder connectTimeout(Duration timeout) {
        connectTimeout = Arguments.timeout(timeout);
        return this;
    }

    /** Limits one request, including its retries. The default is 30 seconds, and the maximum 10 minutes. */
    public ClientBuilder requestTimeout(Duration timeout) {
        requestTimeout = Arguments.timeout(timeout);
        return this;
    }

    /** Sets the retries after a failure; the default is 3. Unless it is 0, elections and overload do not count. */
    public ClientBuilder maxRetries(int retries) {
        Arguments.atLeast(0, retries, "maxRetries");
        maxRetries = retries;
        return this;
    }

    /**
     * Creates the client, which connects on its first request.
     *
     * @throws IllegalArgumentException if a setting is invalid, or a PEM file is unusable
     */
    public PhoenixmlClient build() {
        Path ca = connection.path("TlsCa");
        Path certificate = connection.path("TlsCertificate");
        Path key = connection.path("TlsKey");
        boolean skipVerify = connection.flag("TlsSkipVerify", false);
        Arguments.require((certificate == null) == (key == null), "TlsCertificate and TlsKey must be used together");
        boolean impliesTls = ca != null || certificate != null || skipVerify;
        List<Node> seeds = connection.seeds(connection.flag("UseTls", impliesTls) || sslContext != null);
        SSLContext tls = sslContext == null && seeds.stream().anyMatch(Node::encrypted)
                ? Tls.context(ca, certificate, key, skipVerify)
                : sslContext;
        var settings = new Settings(seeds, connection.hasUrl(), discovery,
                connection.flag("AllowPlainPasswords", false), credentials(), tls, connectTimeout, requestTimeout,
                maxRetries);
        return new PhoenixmlClient(new Transport(settings), new WriteSession());
    }

    private Credentials credentials() {
        String header = authorization();
        if (tokenCallback == null) {
            return header == null ? null : () -> header;
        }
        Arguments.require(header == null, "a token callback cannot be combined with Username, Password or ApiKey");
        return Credentials.callback(tokenCallback);
    }

    private String authorization() {
        Arguments.require((username == null) == (password == null) && (username == null || apiKey == null),
                "Username and Password must be used together, and cannot be combined with ApiKey");
        if (apiKey != null) {
            Arguments.require(Request.isHeaderValue(apiKey), "ApiKey must consist of printable ASCII characters");
            return "Bearer " + apiKey;
        } else if (username != null) {
            Arguments.require(!username.contains(":"), "Username cannot contain a colon");
            return "Basic " + Base64.getEncoder().encodeToString(Utf8.encode(username + ":" + password));
        }
        return null;
    }
}
