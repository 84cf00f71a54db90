package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.io.Serializable;
import java.util.List;

/**
 * The outcome of {@link PhoenixmlClient#putAll}.
 *
 * @param stored the number of documents that were stored
 * @param rejected the documents that were not; empty except in a {@link DocumentsRejectedException}
 * @param warnings the violations that the container's schemas tolerate
 */
public record BulkLoadResult(long stored, List<Rejected> rejected, List<SchemaViolation> warnings)
        implements Serializable {
    /**
     * A document that was not stored.
     *
     * @param name the name within the container
     * @param code the error code, such as {@code MALFORMED_DOCUMENT}
     * @param message what is wrong
     * @param violations the reasons for a {@code SCHEMA_VIOLATION}
     */
    public record Rejected(String name, String code, String message, List<SchemaViolation> violations)
            implements Serializable {}

    static BulkLoadResult from(Json json) {
        List<Rejected> rejected = json.list("errors", error -> new Rejected(
                error.text("name"),
                error.text("code"),
                error.text("detail"),
                SchemaViolation.list(error, "violations")));
        return new BulkLoadResult(json.integer("stored"), rejected, SchemaViolation.list(json, "warnings"));
    }
}
