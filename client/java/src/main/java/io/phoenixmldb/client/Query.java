package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Homes;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.Settings;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;

/** An XQuery with its variables and options. Each method returns a changed copy, so a query can be shared. */
public final class Query {
    final String isolation;

    private final Map<String, Object> members;
    private final Map<String, Object> variables;
    private final ReadOptions read;
    private final Duration timeout;

    private Query(
            Map<String, Object> members,
            Map<String, Object> variables,
            ReadOptions read,
            Duration timeout,
            String isolation) {
        this.isolation = isolation;
        this.members = members;
        this.variables = variables;
        this.read = read;
        this.timeout = timeout;
    }

    /** Wraps the text of a query. Pass values with {@link #bind}, never by concatenation. */
    public static Query of(String text) {
        return new Query(Map.of("query", text), Map.of(), ReadOptions.defaults(), null, "serializable");
    }

    /**
     * Binds an external variable, named without its dollar sign.
     *
     * @param value a string, boolean, number, {@code UUID}, enum constant, {@code byte[]}, a date, time or duration of
     *     {@code java.time}, a DOM document or element, a {@code Map} (passed as JSON), a {@code Collection} of these,
     *     a {@code float[]} or a {@code double[]} (each a sequence), or null (the empty sequence)
     */
    public Query bind(String name, Object value) {
        Map<String, Object> bound = Arguments.with(variables, name, Variables.encode(name, value));
        return new Query(members, bound, read, timeout, isolation);
    }

    /** Sets the container that {@code collection()} reads. */
    public Query container(String name) {
        return with("container", name);
    }

    /** Ends the result after this many items. */
    public Query limit(long items) {
        Arguments.atLeast(1, items, "limit");
        return with("limit", items);
    }

    /** Skips the first items of the result. */
    public Query offset(long items) {
        Arguments.atLeast(0, items, "offset");
        return with("offset", items);
    }

    /** Sets the number of items above which the query fails. The server's default is 10,000. */
    public Query maxResults(long items) {
        Arguments.atLeast(1, items, "maxResults");
        return with("maxResults", items);
    }

    /** Returns the nodes of JSON documents as JSON instead of XML. */
    public Query jsonNodes() {
        return with("jsonNodes", true);
    }

    /** Looks for probable mistakes: fills {@link QueryReport#hints}, and adds advice to errors. */
    public Query hints() {
        return with("hints", true);
    }

    /** Leaves out unavailable shards instead of failing, and lists them in {@link QueryReport#missingShards}. */
    public Query allowPartial() {
        return with("allowPartial", true);
    }

    /** Selects the snapshot and the shard key. */
    public Query read(ReadOptions options) {
        return new Query(members, variables, Objects.requireNonNull(options, "options"), timeout, isolation);
    }

    /** Replaces the client's request timeout. The maximum is 10 minutes. */
    public Query timeout(Duration limit) {
        return new Query(members, variables, read, Arguments.timeout(limit), isolation);
    }

    /** Runs an update with snapshot instead of serializable isolation, if it gets its own transaction. */
    public Query snapshotIsolation() {
        return new Query(members, variables, read, timeout, "snapshot");
    }

    Duration timeoutIn(Settings settings) {
        return Objects.requireNonNullElse(timeout, settings.requestTimeout());
    }

    long kind() {
        return Homes.queryKind(members.get("query"), members.get("container"), read.parameters.get("shardKey"));
    }

    Request request(String path) {
        return new Request("POST", path)
                .parameters(read.parameters)
                .header("Accept", "application/x-ndjson")
                .header("Prefer", "short-summary")
                .json(Arguments.with(members, "variables", variables))
                .timeout(timeout);
    }

    private Query with(String name, Object value) {
        return new Query(Arguments.with(members, name, value), variables, read, timeout, isolation);
    }
}
