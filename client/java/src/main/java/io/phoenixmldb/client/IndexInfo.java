package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;

/**
 * Describes an index.
 *
 * @param name the name within its container
 * @param definition what the index covers
 * @param state {@code building}, {@code complete} or {@code cancelled}
 */
public record IndexInfo(String name, String definition, String state) {
    static IndexInfo from(Json json) {
        return new IndexInfo(json.text("name"), json.text("definition"), json.text("state"));
    }
}
