package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.io.Serializable;
import java.util.List;

/**
 * A place where a document violates a schema of its container.
 *
 * @param document the document concerned
 * @param path the location within the document
 * @param line the line number, or 0 if it is unknown
 * @param code identifies the violated rule
 * @param reason what is wrong
 */
public record SchemaViolation(String document, String path, long line, String code, String reason)
        implements Serializable {
    static SchemaViolation from(Json json) {
        long line = json.optionalInteger("line").orElse(0);
        return new SchemaViolation(
                json.text("document"), json.text("path"), line, json.text("code"), json.text("reason"));
    }

    static List<SchemaViolation> list(Json json, String name) {
        return json.has(name) ? json.list(name, SchemaViolation::from) : List.of();
    }
}
