package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Effect;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.Settings;
import io.phoenixmldb.client.internal.cluster.Transport;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * A client with node discovery, load balancing, failover and exactly-once retries. It is thread-safe and pools its
 * connections, so create one and share it.
 *
 * <p>An interrupt ends a call with the code {@code CANCELLED}, or with {@link OutcomeUnknownException} if a write or
 * commit has already been sent. The thread keeps its interrupt status.
 */
public final class PhoenixmlClient extends DocumentOperations implements AutoCloseable {
    PhoenixmlClient(Transport transport) {
        super(transport);
    }

    /**
     * Creates a client, which connects on its first request.
     *
     * @param connectionString settings such as {@code Host=node1,node2;TlsCa=ca.crt;ApiKey=KEY}, or a URL
     * @throws IllegalArgumentException if a setting is invalid
     */
    public static PhoenixmlClient create(String connectionString) {
        return builder(connectionString).build();
    }

    /** Starts to configure a client from a connection string or a URL. */
    public static ClientBuilder builder(String connectionString) {
        return new ClientBuilder(connectionString);
    }

    /** Creates a container with the default options, unless such a container exists. */
    public void createContainer(String name) {
        createContainer(name, ContainerOptions.defaults());
    }

    /** Creates a container unless it exists. If it has other options, this fails with {@code CONTAINER_EXISTS}. */
    public void createContainer(String name, ContainerOptions options) {
        Request request = new Request("PUT", Routes.container(name)).writes(Effect.CONTAINER_WRITE, session);
        sendJson(request.json(options.members), json -> json.text("name"));
    }

    /** Deletes a container, which must exist, with all of its documents. */
    public void deleteContainer(String name) {
        sendDelete(new Request("DELETE", Routes.container(name)).writes(Effect.CONTAINER_WRITE, session));
    }

    /** Lists the names of the containers that the caller may see. The list can lag briefly behind a change. */
    public List<String> containers() {
        var request = new Request("GET", "/v1/containers");
        return sendJson(request, json -> json.list("containers", container -> container.text("name")));
    }

    /**
     * Lists the documents whose names start with a prefix, which may be empty, in name order and from one snapshot. The
     * stream fetches a page at a time, and need not be closed.
     */
    public Stream<DocumentInfo> list(String container, String prefix) {
        record Page(List<DocumentInfo> documents, Optional<String> next) {}

        Objects.requireNonNull(prefix, "prefix");
        Function<String, Page> fetch = token -> sendJson(
                new Request("GET", Routes.documents(container))
                        .parameter("prefix", prefix)
                        .parameter("pageToken", token),
                json -> new Page(
                        json.list("documents", document -> DocumentInfo.from(document, document.text("name"))),
                        json.optionalText("nextPageToken")));
        return Stream.iterate(fetch.apply(null), Objects::nonNull, page -> page.next().map(fetch).orElse(null))
                .flatMap(page -> page.documents().stream());
    }

    /**
     * Stores documents in batches, replacing existing ones. Only one batch and the result are held in memory. The load
     * is not atomic: rejected documents are returned, and after an exception some documents may have been stored.
     */
    public BulkLoadResult putAll(String container, Stream<NewDocument> documents) {
        var load = new BulkLoad(this, container);
        documents.sequential().forEachOrdered(load::add);
        return load.finish();
    }

    @Override
    public QueryResult update(Query query) {
        Optional<QueryResult> committed = Autocommit.attempt(this, query);
        if (committed.isPresent()) {
            return committed.get();
        }
        // The transaction has to outlast its query.
        Settings settings = transport.settings();
        Duration timeout = Arguments.capped(query.timeoutIn(settings).plus(settings.requestTimeout()));
        return callInTransaction(TransactionOptions.defaults().timeout(timeout), txn -> txn.update(query));
    }

    /** Begins a transaction that the caller commits and closes. It is not retried. */
    public Transaction begin() {
        return begin(TransactionOptions.defaults());
    }

    /** Begins a transaction with options; see {@link #begin()}. */
    public Transaction begin(TransactionOptions options) {
        return new Transaction(TransactionControl.begin(this, options.members, null));
    }

    /** Runs work without a result; see {@link #callInTransaction(TransactionOptions, Function)}. */
    public void runInTransaction(Consumer<Transaction> work) {
        runInTransaction(TransactionOptions.defaults(), work);
    }

    /** Runs work without a result; see {@link #callInTransaction(TransactionOptions, Function)}. */
    public void runInTransaction(TransactionOptions options, Consumer<Transaction> work) {
        callInTransaction(options, txn -> {
            work.accept(txn);
            return null;
        });
    }

    /** Runs work with the default options; see {@link #callInTransaction(TransactionOptions, Function)}. */
    public <T> T callInTransaction(Function<Transaction, T> work) {
        return callInTransaction(TransactionOptions.defaults(), work);
    }

    /**
     * Runs work in a transaction, commits it, and returns its result. After a conflict or the loss of a node, the work
     * runs again in a new transaction, so it must have no other side effects. Any other exception rolls back.
     *
     * @throws TransactionException if the retries are used up
     * @throws OutcomeUnknownException if the commit may have succeeded; the work is not run again
     */
    public <T> T callInTransaction(TransactionOptions options, Function<Transaction, T> work) {
        return new TransactionRunner(this, options).run(Objects.requireNonNull(work, "work"));
    }

    /** Opens a feed of the changes that are committed after this call. */
    public ChangeFeed watch(String container) {
        return watch(container, WatchOptions.defaults());
    }

    /** Opens the change feed of a container. Its start is fixed when this call returns. */
    public ChangeFeed watch(String container, WatchOptions options) {
        return new ChangeFeed(this, container, options);
    }

    /** Closes all connections and stops the client's threads. Calls in progress end as if they were interrupted. */
    @Override
    public void close() {
        transport.close();
    }

    @Override
    Effect patchEffect() {
        return Effect.PATCH;
    }
}
