package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.nio.ByteBuffer;
import java.time.Instant;
import java.util.Base64;
import java.util.Map;
import java.util.Optional;

/**
 * A committed change of one document.
 *
 * @param kind whether the document was stored or deleted
 * @param name the name within the container
 * @param version the commit timestamp, which all changes of a transaction share
 * @param modified the time of the commit
 * @param cursor resumes a feed after this event
 * @param endsCommit whether this is the last event of its commit
 * @param expired whether the container's expiry has deleted the document
 * @param mediaType the media type of a binary document
 * @param label the label, which for a deletion is that of the deleted version
 * @param author who made the change
 * @param content the XML or JSON text, if it was requested
 * @param binaryContent the bytes of a binary document, if they were requested
 * @param metadata the metadata, if the content was requested
 * @param contentOmitted whether the content is too large for the feed; read it with {@link ReadOptions#at}
 * @param filterError why the filter could not be evaluated for this document
 */
public record ChangeEvent(
        Kind kind,
        String name,
        long version,
        Instant modified,
        String cursor,
        boolean endsCommit,
        boolean expired,
        Optional<String> mediaType,
        Optional<String> label,
        Optional<Author> author,
        Optional<String> content,
        Optional<ByteBuffer> binaryContent,
        Map<String, String> metadata,
        boolean contentOmitted,
        Optional<String> filterError) {
    /** What has happened to a document. */
    public enum Kind {
        /** It was created or changed. */
        PUT,
        /** It was deleted, has expired, or has got a label that the user lacks. */
        DELETE
    }

    static ChangeEvent from(Json json) {
        return new ChangeEvent(
                json.text("type").equals("delete") ? Kind.DELETE : Kind.PUT,
                json.text("name"),
                json.integer("version"),
                Instant.ofEpochMilli(json.integer("modifiedMs")),
                json.text("cursor"),
                json.bool("endsCommit"),
                json.flag("expired"),
                json.optionalText("mediaType"),
                json.optionalText("label"),
                Author.of(json),
                json.optionalText("content"),
                json.optionalText("contentBase64").map(text -> ByteBuffer.wrap(Base64.getDecoder().decode(text))),
                json.has("metadata") ? json.object("metadata").strings() : Map.of(),
                json.flag("contentOmitted"),
                json.optionalText("filterError"));
    }
}
