package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Effect;
import io.phoenixmldb.client.internal.cluster.ProblemException;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.ResponseReader;
import io.phoenixmldb.client.internal.cluster.Transport;
import io.phoenixmldb.client.internal.cluster.WriteSession;
import io.phoenixmldb.client.internal.http.Body;
import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonWriter;
import io.phoenixmldb.client.internal.text.Utf8;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.function.Function;
import java.util.stream.Stream;
import javax.xml.transform.URIResolver;

/**
 * The document and query calls of a {@link PhoenixmlClient}, where each commits on its own, and of a
 * {@link Transaction}. Calls that need an existing document throw {@link DocumentNotFoundException} without one.
 */
public abstract sealed class DocumentOperations permits PhoenixmlClient, Transaction {
    final Transport transport;
    final WriteSession session;

    DocumentOperations(Transport transport, WriteSession session) {
        this.transport = transport;
        this.session = session;
    }

    /** Creates or replaces a document from its XML or JSON text. */
    public DocumentInfo put(String container, String name, String text) {
        return put(container, name, Content.of(text));
    }

    /** Creates or replaces a document. A stream, or content of more than 1 MiB, has a timeout of 10 minutes. */
    public DocumentInfo put(String container, String name, Content content) {
        return put(container, name, content, PutOptions.defaults());
    }

    /**
     * Creates or replaces a document, with conditions, metadata or a label.
     *
     * @throws ConditionFailedException if a condition does not hold
     * @throws UncheckedIOException if the content cannot be read; nothing is stored
     */
    public DocumentInfo put(String container, String name, Content content, PutOptions options) {
        Request request = writeDocument("PUT", container, name);
        options.addTo(request);
        content.addTo(request);
        return sendJson(request, json -> DocumentInfo.from(json, name));
    }

    /**
     * Changes a JSON document atomically with a merge patch (RFC 7396): objects are merged, null removes a member, and
     * any other value replaces it.
     */
    public PatchResult patch(String container, String name, String json) {
        return send(patchRequest(container, name, json), PatchResult::read);
    }

    /**
     * Applies a merge patch unless the document has changed; see {@link #patch(String, String, String)}.
     *
     * @throws ConditionFailedException if it has another version
     */
    public PatchResult patch(String container, String name, String json, long ifVersion) {
        return send(requiring(ifVersion, patchRequest(container, name, json)), PatchResult::read);
    }

    /** Applies a merge patch made of maps, collections, strings, numbers, booleans and null. */
    public PatchResult patch(String container, String name, Map<String, ?> changes) {
        return patch(container, name, JsonWriter.write(Objects.requireNonNull(changes, "changes")));
    }

    /** Applies a merge patch unless the document has changed; see {@link #patch(String, String, Map)}. */
    public PatchResult patch(String container, String name, Map<String, ?> changes, long ifVersion) {
        return patch(container, name, JsonWriter.write(Objects.requireNonNull(changes, "changes")), ifVersion);
    }

    /** Reads a document into memory. */
    public StoredDocument get(String container, String name) {
        return get(container, name, ReadOptions.defaults());
    }

    /** Reads a document into memory from the chosen snapshot. */
    public StoredDocument get(String container, String name, ReadOptions options) {
        Request request = readDocument(container, name, options).marksStale();
        return send(request, response -> new StoredDocument(response, container, name));
    }

    /**
     * Streams a document, which the caller must read and close within 10 minutes. Reading throws {@link IOException}
     * if the download is cut off, or stalls for the request timeout.
     */
    public InputStream open(String container, String name) {
        return open(container, name, ReadOptions.defaults());
    }

    /** Streams a document from the chosen snapshot, as {@link #open(String, String)} describes. */
    public InputStream open(String container, String name, ReadOptions options) {
        Request request = readDocument(container, name, options);
        return send(request.serverTimeout(Arguments.TIMEOUT_MAX), response -> {
            // Rejects a response that is not a document, such as a page from a proxy.
            DocumentInfo.from(response, name);
            return response.detach(transport.settings().requestTimeout());
        });
    }

    /** Returns whether a document exists. A missing container is an error. */
    public boolean exists(String container, String name) {
        try {
            // The response to HEAD has no problem document, so it would not say what is missing.
            metadata(container, name);
            return true;
        } catch (DocumentNotFoundException e) {
            return false;
        }
    }

    /** Reads the version, size and times of a document, without its content. */
    public DocumentInfo info(String container, String name) {
        return info(container, name, ReadOptions.defaults());
    }

    /** Describes a document in the chosen snapshot. */
    public DocumentInfo info(String container, String name, ReadOptions options) {
        return send(readMetadata(container, name, options), response -> {
            // Only a finished response leaves its connection reusable.
            response.json();
            return DocumentInfo.from(response, name);
        });
    }

    /** Copies a document with its metadata to a new name in its container, and returns the schema warnings. */
    public List<SchemaViolation> copy(String container, String name, String newName) {
        return copy(container, name, newName, TransferOptions.defaults());
    }

    /** Copies a document with its metadata to the chosen destination, and returns the schema warnings. */
    public List<SchemaViolation> copy(String container, String name, String newName, TransferOptions options) {
        return update(options.query("copy", container, name, newName)).warnings();
    }

    /** Renames a document atomically, and returns the schema warnings. */
    public List<SchemaViolation> move(String container, String name, String newName) {
        return move(container, name, newName, TransferOptions.defaults());
    }

    /** Moves a document atomically to the chosen destination, and returns the schema warnings. */
    public List<SchemaViolation> move(String container, String name, String newName, TransferOptions options) {
        return update(options.query("move", container, name, newName)).warnings();
    }

    /** Deletes a document, which must exist. */
    public void delete(String container, String name) {
        sendDelete(writeDocument("DELETE", container, name));
    }

    /**
     * Deletes a document unless it has changed.
     *
     * @throws ConditionFailedException if it has another version
     */
    public void delete(String container, String name, long ifVersion) {
        sendDelete(requiring(ifVersion, writeDocument("DELETE", container, name)));
    }

    /** Deletes a document, and returns whether it existed. */
    public boolean deleteIfExists(String container, String name) {
        return sendDelete(writeDocument("DELETE", container, name).parameter("ifExists", true));
    }

    /** Reads the metadata of a document. */
    public Map<String, String> metadata(String container, String name) {
        return metadata(container, name, ReadOptions.defaults());
    }

    /** Reads the metadata of a document from the chosen snapshot. */
    public Map<String, String> metadata(String container, String name, ReadOptions options) {
        return sendJson(readMetadata(container, name, options), Json::strings);
    }

    /** Replaces all metadata of a document. */
    public void replaceMetadata(String container, String name, Map<String, String> metadata) {
        Request request = write("PUT", Routes.metadata(container, name)).json(Map.copyOf(metadata));
        sendJson(request.document(container, name), Json::strings);
    }

    /** Sets metadata keys, removes those whose value is null, and returns the resulting metadata. */
    public Map<String, String> setMetadata(String container, String name, Map<String, String> changes) {
        Request request = write("PATCH", Routes.metadata(container, name)).json(Objects.requireNonNull(changes));
        return sendJson(request.document(container, name), Json::strings);
    }

    /**
     * Changes the label of a document, or removes it if the label is null or {@link Labels#NONE}. This needs the put
     * permission on both labels.
     */
    public void setLabel(String container, String name, String label) {
        setMetadata(container, name, Map.of(Labels.METADATA_KEY, Labels.member(label)));
    }

    /** Runs a read-only query without variables; see {@link #query(Query)}. */
    public QueryResult query(String text) {
        return query(Query.of(text));
    }

    /**
     * Runs a read-only query, and reads its result into memory.
     *
     * @throws QueryException if the query is invalid or fails
     */
    public QueryResult query(Query query) {
        return queryWithReport(query).result();
    }

    /** Like {@link #query(Query)}, and also returns hints and missing shards. */
    public QueryReport queryWithReport(Query query) {
        Request request = readQuery(query).marksStale();
        return send(request, response -> ResultReader.readAll(request, response));
    }

    /**
     * Runs a read-only query, and returns its items as they arrive. The caller must close the stream, which cancels an
     * unfinished query. Retries end with the first item; a later failure is thrown by the stream. The query's timeout
     * includes the time that the caller takes.
     */
    public Stream<Item> stream(Query query) {
        Duration idleTimeout = query.timeoutIn(transport.settings());
        Request request = readQuery(query);
        return send(request, response -> ResultReader.stream(request, response, idleTimeout, transport));
    }

    /** Runs a read-only query, and returns its result as CSV, with one row per item. */
    public String queryCsv(Query query) {
        return queryCsv(query, CsvOptions.defaults());
    }

    /** Returns CSV in the chosen form; see {@link #queryCsv(Query)}. */
    public String queryCsv(Query query, CsvOptions options) {
        Request request = readQuery(query).parameters(options.parameters).header("Accept", ResultReader.FRAMED_CSV);
        return send(request, response -> ResultReader.readCsv(request, response));
    }

    /** Runs an updating query without variables; see {@link #update(Query)}. */
    public QueryResult update(String text) {
        return update(Query.of(text));
    }

    /**
     * Runs a query that may update documents. On a client, it gets its own transaction, which is retried after
     * conflicts, and takes one request if the result has at most 64 KiB.
     *
     * @throws QueryException if the query is invalid or fails
     */
    public QueryResult update(Query query) {
        return updateWithReport(query).result();
    }

    /** Like {@link #update(Query)}, and also returns hints. */
    public abstract QueryReport updateWithReport(Query query);

    /**
     * Returns a resolver with which an XSLT processor reads {@code phoenixmldb:/CONTAINER/NAME}, and references
     * relative to such a URI. It leaves other URIs to the processor.
     */
    public URIResolver uriResolver() {
        return new DocumentResolver(this);
    }

    <T> T send(Request request, ResponseReader<T> reader) {
        try {
            return transport.send(request, reader);
        } catch (ProblemException e) {
            throw PhoenixmlException.of(e);
        }
    }

    <T> T sendJson(Request request, Function<Json, T> read) {
        return send(request, response -> read.apply(response.json()));
    }

    boolean sendDelete(Request request) {
        return sendJson(request, json -> json.bool("deleted"));
    }

    Request write(String method, String path) {
        return new Request(method, path).writes(Effect.WRITE, session);
    }

    abstract Effect patchEffect();

    Request writeDocument(String method, String container, String name) {
        return write(method, Routes.document(container, name)).document(container, name);
    }

    private Request patchRequest(String container, String name, String json) {
        // As application/merge-patch+json, a JSON Patch would replace the document instead of being rejected.
        return writeDocument("PATCH", container, name)
                .writes(patchEffect(), session)
                .body(Body.of(Utf8.encode(Objects.requireNonNull(json, "json"))), "application/json");
    }

    private static Request requiring(long version, Request request) {
        Arguments.require(version != 0, "no stored document has version 0; pass a committed version, or none");
        return request.header("If-Match", PutOptions.entityTag(version));
    }

    private static Request readQuery(Query query) {
        return query.request("/v1/query").kind(query.kind()).readsDocuments();
    }

    private static Request readMetadata(String container, String name, ReadOptions options) {
        Request request = new Request("GET", Routes.metadata(container, name)).readsDocuments();
        return request.parameters(options.parameters).document(container, name);
    }

    private static Request readDocument(String container, String name, ReadOptions options) {
        Request request = new Request("GET", Routes.document(container, name)).readsDocuments();
        return request.parameters(options.parameters).document(container, name);
    }
}
