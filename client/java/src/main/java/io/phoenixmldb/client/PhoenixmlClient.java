package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Credentials;
import io.phoenixmldb.client.internal.cluster.Effect;
import io.phoenixmldb.client.internal.cluster.Homes;
import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.Settings;
import io.phoenixmldb.client.internal.cluster.Transport;
import io.phoenixmldb.client.internal.cluster.WriteSession;
import java.time.Duration;
import java.util.List;
import java.util.Map;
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
    PhoenixmlClient(Transport transport, WriteSession session) {
        super(transport, session);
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

    /**
     * Returns a view that shares this client's connections, and makes all of its calls with the given token. It is
     * cheap enough to create for each request of an application's user, and need not be closed.
     *
     * @throws IllegalArgumentException if the token cannot be sent in a header, or the connection is not encrypted
     */
    public PhoenixmlClient withToken(String token) {
        return new PhoenixmlClient(new Transport(transport, Credentials.token(token)), session);
    }

    /** Returns the user that the client's credentials identify, and the user's permissions. */
    public Caller whoAmI() {
        return sendJson(new Request("GET", "/v1/whoami"), Caller::from);
    }

    /** Creates a container with the default options, unless such a container exists. */
    public void createContainer(String name) {
        createContainer(name, ContainerOptions.defaults());
    }

    /** Creates a container unless it exists. If it has other options, this fails with {@code CONTAINER_EXISTS}. */
    public void createContainer(String name, ContainerOptions options) {
        sendJson(writeCatalog("PUT", Routes.container(name)).json(options.members), json -> json.text("name"));
    }

    /** Reads the settings of a container, and counts its documents. */
    public ContainerInfo containerInfo(String name) {
        return sendJson(new Request("GET", Routes.container(name)), ContainerInfo::from);
    }

    /**
     * Changes the given settings of a container, and keeps the others. A change that would delete existing documents or
     * versions fails with {@code REFUSED}, unless it has {@link ContainerSettings#confirm}.
     */
    public ContainerInfo updateContainer(String name, ContainerSettings settings) {
        Request request = writeCatalog("PATCH", Routes.container(name)).json(settings.members);
        ContainerInfo info;
        try {
            info = sendJson(request, ContainerInfo::from);
        } catch (PhoenixmlException e) {
            if (!settings.isConfirmed || !"CONFIRMATION_REQUIRED".equals(e.problem().metadata().get("error_class"))) {
                throw e;
            }
            // Only a node that asks for the parameter accepts it.
            info = sendJson(request.parameter("confirm", true), ContainerInfo::from);
        }
        if (!info.labels().containsAll(settings.addedLabels())) {
            var problem = Problem.of("UNSUPPORTED", "the cluster did not add the labels", "upgrade all of its nodes");
            throw PhoenixmlException.of(problem, null);
        }
        return info;
    }

    /** Renames a container without moving its documents. A name that is in use fails with {@code CONTAINER_EXISTS}. */
    public void renameContainer(String name, String newName) {
        Request request = writeCatalog("POST", Routes.container(name) + "/rename");
        sendJson(request.json(Map.of("newName", newName)), json -> json.text("name"));
    }

    /** Deletes a container, which must exist, with all of its documents. */
    public void deleteContainer(String name) {
        sendDelete(writeCatalog("DELETE", Routes.container(name)));
    }

    /** Deletes a container with all of its documents, and returns whether it existed. */
    public boolean deleteContainerIfExists(String name) {
        return sendDelete(writeCatalog("DELETE", Routes.container(name)).parameter("ifExists", true));
    }

    /**
     * Deletes a container unless it is already deleted, and permanently erases all deleted containers of its name.
     * Returns whether this call deleted it. If there is nothing to erase, it fails with {@code CONTAINER_NOT_FOUND}.
     */
    public boolean deleteAndPurgeContainer(String name) {
        return sendDelete(writeCatalog("DELETE", Routes.container(name)).parameter("purge", true));
    }

    /** Lists the deleted containers that can still be undeleted, oldest deletion first. */
    public List<DeletedContainer> deletedContainers() {
        var request = new Request("GET", "/v1/deleted-containers");
        return sendJson(request, json -> json.list("containers", DeletedContainer::from));
    }

    /** Brings back a deleted container under its former name. */
    public void undeleteContainer(DeletedContainer deleted) {
        undeleteContainer(deleted, deleted.name());
    }

    /** Brings back a deleted container. A name that is in use fails with {@code CONTAINER_EXISTS}. */
    public void undeleteContainer(DeletedContainer deleted, String newName) {
        Request request = writeCatalog("POST", "/v1/deleted-containers/" + deleted.id() + "/undelete");
        sendJson(request.json(Map.of("name", newName)), json -> json.text("name"));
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
        return list(container, prefix, ReadOptions.defaults());
    }

    /** Lists documents from the chosen snapshot; see {@link #list(String, String)}. A shard key is not allowed. */
    public Stream<DocumentInfo> list(String container, String prefix, ReadOptions options) {
        Objects.requireNonNull(prefix, "prefix");
        return Page.stream(token -> sendJson(
                new Request("GET", Routes.documents(container))
                        .readsDocuments()
                        .parameters(options.parameters)
                        .parameter("prefix", prefix)
                        .parameter("pageToken", token),
                json -> new Page<>(
                        json.list("documents", document -> DocumentInfo.from(document, document.text("name"))),
                        json.optionalText("nextPageToken"))));
    }

    /**
     * Lists the paths of the documents whose names start with a prefix, which may be empty, with their counts, types
     * and values.
     */
    public ContainerDescription describe(String container, String prefix) {
        return describe(container, prefix, "", DescriptionView.PATHS);
    }

    /**
     * Describes one element and what is below it, such as {@code /article/front}, or whole documents if the path is
     * empty. The view chooses between an entry for each path and one for each element name.
     */
    public ContainerDescription describe(String container, String prefix, String path, DescriptionView view) {
        Objects.requireNonNull(prefix, "prefix");
        var request = new Request("GET", Routes.container(container) + "/structure")
                .parameter("prefix", prefix)
                .parameter("path", path.isEmpty() ? null : path)
                .parameter("view", view.parameter());
        return sendJson(request, ContainerDescription::from);
    }

    /**
     * Checks the documents whose names start with a prefix, which may be empty, against the container's schemas, and
     * returns those with findings. The stream fetches a page at a time, and need not be closed.
     */
    public Stream<ValidationReport> validate(String container, String prefix) {
        Objects.requireNonNull(prefix, "prefix");
        String path = Routes.container(container) + "/validation";
        return Page.stream(after -> sendJson(
                new Request("GET", path).parameter("prefix", prefix).parameter("after", after),
                json -> new Page<>(json.list("reports", ValidationReport::from), json.nonEmptyText("nextAfter"))));
    }

    /**
     * Lists the retained versions of a document, including deletions, newest first. The stream fetches a page at a
     * time, and need not be closed.
     */
    public Stream<DocumentVersion> versions(String container, String name) {
        return History.versions(this, container, name);
    }

    /**
     * Stores an earlier version again, with its metadata and media type, and returns the new version. The content
     * passes through memory. The document keeps its current label, or if it is deleted, gets the label that it had
     * last.
     *
     * @throws DocumentNotFoundException if the document did not exist at that version
     * @throws ConditionFailedException if the document changes during the call
     */
    public long revert(String container, String name, long version) {
        return revert(container, name, version, History.currentVersion(this, container, name));
    }

    /**
     * Restores a version unless the document has changed; see {@link #revert(String, String, long)}.
     *
     * @param ifVersion the version to replace, or zero for a deleted document
     */
    public long revert(String container, String name, long version, long ifVersion) {
        return History.revert(this, container, name, version, ifVersion);
    }

    /**
     * Deletes a document unless it is already deleted, and permanently erases its earlier versions. Returns whether
     * this call deleted it.
     *
     * @throws DocumentNotFoundException if it has no versions
     */
    public boolean deleteAndPurge(String container, String name) {
        return sendDelete(writeDocument("DELETE", container, name).parameter("purge", true));
    }

    /** Starts to build an index that is named after its path, such as {@code line/price}. */
    public IndexInfo createIndex(String container, String path) {
        return createIndex(container, path, path);
    }

    /**
     * Starts to build an index, unless it already exists with the same definition.
     *
     * @param definition what to index, such as {@code total as number} or {@code (customer, date as date)}
     */
    public IndexInfo createIndex(String container, String name, String definition) {
        Request request = writeCatalog("PUT", Routes.index(container, name));
        return sendJson(request.json(Map.of("definition", definition)), IndexInfo::from);
    }

    /** Like {@link #createIndex(String, String, String)}, for an index that may be global or unique. */
    public IndexInfo createIndex(String container, String name, String definition, IndexScope scope) {
        String scoped = scope.appendTo(definition);
        // The server names an index after its path, which need not be valid as an explicit name.
        return createIndex(container, definition.equals(name) ? scoped : name, scoped);
    }

    /**
     * Waits until an index is complete. After the timeout, this fails with {@code DEADLINE_EXCEEDED}, and the build
     * continues. It also fails if the build is cancelled, or the index is dropped. If existing documents fail the
     * build, the code is {@code UNIQUE_VIOLATION} for a unique index, and {@code SCHEMA_VIOLATION} for a global one.
     */
    public IndexInfo awaitIndex(String container, IndexInfo index, Duration timeout) {
        return IndexBuild.await(this, container, Objects.requireNonNull(index, "index"), timeout);
    }

    /** Lists the indexes of a container. The list can lag briefly behind a change. */
    public List<IndexInfo> indexes(String container) {
        return sendJson(new Request("GET", Routes.indexes(container)), json -> json.list("indexes", IndexInfo::from));
    }

    /** Drops an index, which must exist. */
    public void dropIndex(String container, String name) {
        sendDelete(writeCatalog("DELETE", Routes.index(container, name)));
    }

    /** Drops an index, and returns whether it existed. */
    public boolean dropIndexIfExists(String container, String name) {
        return sendDelete(writeCatalog("DELETE", Routes.index(container, name)).parameter("ifExists", true));
    }

    /** Returns the plan of a query without running it. */
    public String explain(Query query) {
        return sendJson(query.request("/v1/explain").header("Accept", "application/json"), json -> json.text("plan"));
    }

    /**
     * Stores documents in batches, replacing existing ones. Only one batch and the result are held in memory. The load
     * is not atomic: after an exception, some documents may have been stored.
     *
     * @throws DocumentsRejectedException after the last batch, if any document was not stored
     */
    public BulkLoadResult putAll(String container, Stream<NewDocument> documents) {
        var load = new BulkLoad(this, container);
        documents.sequential().forEachOrdered(load::add);
        return load.finish();
    }

    @Override
    public QueryReport updateWithReport(Query query) {
        Optional<QueryReport> committed = Autocommit.attempt(this, query);
        if (committed.isPresent()) {
            return committed.get();
        }
        // The transaction has to outlast its query.
        Settings settings = transport.settings();
        Duration timeout = Arguments.capped(query.timeoutIn(settings).plus(settings.requestTimeout()));
        TransactionOptions options = TransactionOptions.defaults().with("isolation", query.isolation).timeout(timeout);
        return new TransactionRunner(this, options, query.kind()).run(txn -> txn.updateWithReport(query));
    }

    /** Begins a transaction that the caller commits and closes. It is not retried. */
    public Transaction begin() {
        return begin(TransactionOptions.defaults());
    }

    /** Begins a transaction with options; see {@link #begin()}. */
    public Transaction begin(TransactionOptions options) {
        long kind = options.kind(Homes.MANUAL_TRANSACTION);
        return new Transaction(TransactionControl.begin(this, options.members, kind, null));
    }

    /** Runs work without a result; see {@link #callInTransaction(TransactionOptions, Function)}. */
    public void runInTransaction(Consumer<Transaction> work) {
        runInTransaction(TransactionOptions.defaults(), work);
    }

    /** Runs work without a result; see {@link #callInTransaction(TransactionOptions, Function)}. */
    public void runInTransaction(TransactionOptions options, Consumer<Transaction> work) {
        new TransactionRunner(this, options, Homes.callbackKind(Objects.requireNonNull(work, "work"))).run(txn -> {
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
        return new TransactionRunner(this, options, Homes.callbackKind(Objects.requireNonNull(work, "work"))).run(work);
    }

    /** Opens a feed of the changes that are committed after this call. */
    public ChangeFeed watch(String container) {
        return watch(container, WatchOptions.defaults());
    }

    /** Opens the change feed of a container. Its start is fixed when this call returns. */
    public ChangeFeed watch(String container, WatchOptions options) {
        return new ChangeFeed(this, container, options);
    }

    /** Returns the calls that manage applications, stored endpoints and library modules. */
    public Applications applications() {
        return new Applications(this);
    }

    /**
     * Closes all connections and stops the client's threads. Calls in progress end as if they were interrupted. On a
     * view from {@link #withToken}, it does nothing.
     */
    @Override
    public void close() {
        transport.close();
    }

    @Override
    Effect patchEffect() {
        return Effect.PATCH;
    }

    /** A change of a container or an index, which the controllers decide. */
    private Request writeCatalog(String method, String path) {
        return new Request(method, path).writes(Effect.CONTAINER_WRITE, session);
    }
}
