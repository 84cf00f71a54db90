package io.phoenixmldb.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.ProblemException;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.http.Body;
import io.phoenixmldb.client.internal.http.Response;
import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonWriter;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** Groups documents into batches, each of which is one retryable write. Large documents are streamed separately. */
final class BulkLoad {
    // Within what a node stores as one group: 1,000 documents or 16 MiB.
    private static final int BATCH_DOCUMENTS_MAX = 1000;
    private static final int BATCH_BYTES_MAX = 4 << 20;

    private final PhoenixmlClient client;
    private final String container;
    private final ByteArrayOutputStream batch = new ByteArrayOutputStream();
    private final List<BulkLoadResult.Rejected> rejected = new ArrayList<>();
    private final List<SchemaViolation> warnings = new ArrayList<>();
    private int batched;
    private long stored;

    BulkLoad(PhoenixmlClient client, String container) {
        this.client = client;
        this.container = container;
    }

    void add(NewDocument document) {
        if (document.content().isLarge()) {
            // The last content given for a name must win.
            flush();
            putSeparately(document);
            return;
        }
        Map<String, Object> members = new HashMap<>(document.content().bulkMembers());
        members.put("name", document.name());
        if (!document.metadata().isEmpty()) {
            members.put("metadata", document.metadata());
        }
        document.label().ifPresent(label -> members.put("label", Labels.member(label)));
        byte[] line = (JsonWriter.write(members) + "\n").getBytes(UTF_8);
        if (batched == BATCH_DOCUMENTS_MAX || line.length > BATCH_BYTES_MAX - batch.size()) {
            flush();
        }
        batch.writeBytes(line);
        batched++;
    }

    BulkLoadResult finish() {
        flush();
        var result = new BulkLoadResult(stored, List.copyOf(rejected), List.copyOf(warnings));
        if (!rejected.isEmpty()) {
            throw new DocumentsRejectedException(result);
        }
        return result;
    }

    private void flush() {
        if (batched == 0) {
            return;
        }
        Request request = client.write("POST", Routes.documents(container))
                .body(Body.of(batch.toByteArray()), "application/x-ndjson")
                .listsRejections();
        BulkLoadResult result = client.send(request, BulkLoad::readOutcome);
        stored += result.stored();
        rejected.addAll(result.rejected());
        warnings.addAll(result.warnings());
        batch.reset();
        batched = 0;
    }

    /** Rejections do not end the load, whether or not the response that lists them has an error code. */
    private static BulkLoadResult readOutcome(Response response) throws IOException, ProblemException {
        Json outcome = response.json();
        if (outcome.has("code") && !outcome.text("code").equals(DocumentsRejectedException.CODE)) {
            throw new ProblemException(Problem.from(outcome), null);
        }
        return BulkLoadResult.from(outcome);
    }

    private void putSeparately(NewDocument document) {
        PutOptions options = document.metadata().isEmpty()
                ? PutOptions.defaults()
                : PutOptions.defaults().metadata(document.metadata());
        options = document.label().map(options::label).orElse(options);
        try {
            warnings.addAll(client.put(container, document.name(), document.content(), options).warnings());
            stored++;
        } catch (PhoenixmlException e) {
            if (!e.problem().is("INVALID_ARGUMENT", "MALFORMED_DOCUMENT", "SCHEMA_VIOLATION", "SHARD_KEY_MISSING",
                    "SHARD_KEY_AMBIGUOUS", "TOO_LARGE", "UNIQUE_VIOLATION")) {
                throw e;
            }
            rejected.add(new BulkLoadResult.Rejected(document.name(), e.code(), e.problem().detail(), e.violations()));
        }
    }
}
