package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.Optional;

/**
 * Describes an index.
 *
 * @param name the name within its container
 * @param definition what the index covers
 * @param state {@code building}, {@code complete}, {@code cancelled} or {@code failed}
 * @param failure in the state {@code failed}, the existing documents that the index rejects
 */
public record IndexInfo(String name, String definition, String state, Optional<String> failure) {
    static IndexInfo from(Json json) {
        return new IndexInfo(
                json.text("name"), json.text("definition"), json.text("state"), json.optionalText("failure"));
    }
}
