package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.http.Response;
import io.phoenixmldb.client.internal.text.Json;
import java.net.ProtocolException;
import java.time.Instant;
import java.util.List;
import java.util.Optional;

/**
 * Describes one version of a document. For an uncommitted put, the version and the times are zero.
 *
 * @param name the name within its container
 * @param version the commit timestamp, for conditional writes
 * @param created when the document was first stored
 * @param modified when this version was stored
 * @param bytes the size of the content
 * @param mediaType the media type of a binary document
 * @param label the label, except after a put that keeps it
 * @param author who wrote this version, except after a put
 * @param warnings after a put, the violations that the container's schemas tolerate
 */
public record DocumentInfo(
        String name,
        long version,
        Instant created,
        Instant modified,
        long bytes,
        Optional<String> mediaType,
        Optional<String> label,
        Optional<Author> author,
        List<SchemaViolation> warnings) {
    static DocumentInfo from(Json json, String name) {
        return new DocumentInfo(
                name,
                json.integer("version"),
                Instant.ofEpochMilli(json.integer("createdMs")),
                Instant.ofEpochMilli(json.integer("modifiedMs")),
                json.integer("bytes"),
                json.optionalText("mediaType"),
                json.optionalText("label"),
                Author.of(json),
                SchemaViolation.list(json, "warnings"));
    }

    static DocumentInfo from(Response response, String name) throws ProtocolException {
        String header = response.header("Phoenixml-Document")
                .orElseThrow(() -> new ProtocolException("the header Phoenixml-Document is missing"));
        return from(Json.parse(header), name);
    }
}
