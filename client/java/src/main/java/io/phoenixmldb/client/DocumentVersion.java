package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.time.Instant;
import java.util.Optional;

/**
 * What one commit did to a document.
 *
 * @param kind whether the document was stored or deleted
 * @param version the commit timestamp, for {@link ReadOptions#at} and {@link PhoenixmlClient#revert}
 * @param modified the time of the commit
 * @param bytes the size of the content, or zero for a deletion
 * @param expired whether the container's expiry has deleted the document
 * @param mediaType the media type of a binary document
 * @param label the label, which for a deletion is that of the deleted version
 * @param author who made the change
 */
public record DocumentVersion(
        ChangeEvent.Kind kind,
        long version,
        Instant modified,
        long bytes,
        boolean expired,
        Optional<String> mediaType,
        Optional<String> label,
        Optional<Author> author) {
    static DocumentVersion from(Json json) {
        return new DocumentVersion(
                json.text("type").equals("delete") ? ChangeEvent.Kind.DELETE : ChangeEvent.Kind.PUT,
                json.integer("version"),
                json.instant("modifiedMs"),
                json.integer("bytes"),
                json.flag("expired"),
                json.optionalText("mediaType"),
                json.optionalText("label"),
                Author.of(json));
    }
}
