package io.phoenixmldb.client.internal.cluster;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.http.Body;
import io.phoenixmldb.client.internal.http.Node;
import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonWriter;
import io.phoenixmldb.client.internal.text.Utf8;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.stream.Collectors;

/** One call of the HTTP API, independent of the node that receives it. */
public final class Request {
    record Document(String container, String name) {}

    final String method;
    final Map<String, String> headers = new LinkedHashMap<>();
    Body body = Body.EMPTY;
    Effect effect = Effect.NONE;
    WriteSession session;
    Duration timeout;
    Duration serverTimeout;
    Node preferred;
    boolean inTransaction;
    boolean mayFallBack;
    boolean listsRejections;

    private Document document;
    private Long kind;
    private Homes homes;
    private boolean readsDocuments;
    private boolean marksStale;
    private final String path;
    private final Map<String, Object> parameters = new LinkedHashMap<>();

    public Request(String method, String path) {
        this.method = method;
        this.path = path;
    }

    /** Sets a URL parameter, or removes it if the value is null. */
    public Request parameter(String name, Object value) {
        parameters.compute(name, (key, previous) -> value);
        return this;
    }

    public Request parameters(Map<String, ?> values) {
        parameters.putAll(values);
        return this;
    }

    /** Sets a header, or removes it if the value is null. */
    public Request header(String name, String value) {
        if (value != null && !isHeaderValue(value)) {
            throw new IllegalArgumentException(name + " must consist of printable ASCII characters");
        }
        headers.compute(name, (key, previous) -> value);
        return this;
    }

    public Request body(Body content, String mediaType) {
        body = content;
        return header("Content-Type", mediaType);
    }

    public Request json(Map<String, ?> members) {
        return body(Body.of(JsonWriter.write(members).getBytes(UTF_8)), "application/json");
    }

    /** A problem document may then be as long as any response, and one with status 422 is read like a success. */
    public Request listsRejections() {
        listsRejections = true;
        return this;
    }

    /** Marks a write. It gets a write ID from the session, unless that is null. */
    public Request writes(Effect change, WriteSession numbering) {
        effect = change;
        session = numbering;
        return this;
    }

    /** Marks a read of documents, which is strong unless it has the parameter {@code consistency}. */
    public Request readsDocuments() {
        readsDocuments = true;
        return this;
    }

    /** Marks a read whose result carries the stale mark, and which may therefore fall back to a stale one. */
    public Request marksStale() {
        marksStale = true;
        return this;
    }

    /** Sets the time for all attempts. Null selects the client's default. */
    public Request timeout(Duration value) {
        timeout = value;
        return this;
    }

    /** Sets the node's deadline, for a response that is still read after the call has returned. */
    public Request serverTimeout(Duration value) {
        serverTimeout = value;
        return this;
    }

    public Request prefer(Node node) {
        preferred = node;
        return this;
    }

    /** Names the only document that the request concerns. */
    public Request document(String container, String name) {
        document = new Document(container, name);
        return this;
    }

    /** Marks a query, an update or the start of a transaction, whose home is remembered under this key. */
    public Request kind(long value) {
        kind = value;
        return this;
    }

    /** Takes the summary of this query, or the outcome of the transaction that this request has begun. */
    public void learnHome(Json response) {
        if (homes != null && isRouted()) {
            homes.learn(kind, response);
        }
    }

    public Request inTransaction() {
        inTransaction = true;
        return this;
    }

    public static boolean isHeaderValue(String value) {
        return !value.isEmpty() && value.chars().allMatch(c -> c >= ' ' && c <= '~');
    }

    /** Names the default, so that only the client decides when a read falls back to a stale one. */
    void applyDefaultConsistency() {
        if (readsDocuments && !inTransaction && parameters.putIfAbsent("consistency", "strong") == null) {
            mayFallBack = marksStale;
        }
    }

    /** The document whose leader gets the first attempt. */
    Optional<Document> routedBy() {
        return Optional.ofNullable(isRouted() ? document : null);
    }

    boolean isRoutedByHome() {
        return kind != null && isRouted();
    }

    /** Returns the remembered home, and directs {@link #learnHome} to the same map. */
    OptionalLong lookUpHome(Homes known) {
        homes = known;
        return known.get(kind);
    }

    /** A transaction has its node, and a stale read needs none. */
    private boolean isRouted() {
        return !inTransaction && !"stale".equals(parameters.get("consistency"));
    }

    String target() {
        return parameters.entrySet().stream()
                .map(parameter -> parameter.getKey() + "=" + Utf8.percentEncode(parameter.getValue().toString()))
                .collect(Collectors.joining("&", parameters.isEmpty() ? path : path + "?", ""));
    }
}
