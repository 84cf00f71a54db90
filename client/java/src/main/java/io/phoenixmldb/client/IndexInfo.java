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
 * @param enforced in the states {@code failed} and {@code cancelled}, whether this was the rebuild of a unique index,
 *     which still rejects new duplicates
 */
public record IndexInfo(String name, String definition, String state, Optional<String> failure, boolean enforced) {
    /** Describes an index that is not the rebuild of a unique one. */
    public IndexInfo(String name, String definition, String state, Optional<String> failure) {
        this(name, definition, state, failure, false);
    }

    static IndexInfo from(Json json) {
        return new IndexInfo(
                json.text("name"),
                json.text("definition"),
                json.text("state"),
                json.optionalText("failure"),
                json.flag("enforced"));
    }
}
