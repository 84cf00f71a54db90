package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.time.Instant;

/**
 * A stored library module, without its source.
 *
 * @param namespace the namespace that queries import
 * @param version the commit timestamp
 * @param modified when it was stored
 */
public record ModuleInfo(String namespace, long version, Instant modified) {
    static ModuleInfo from(Json json) {
        return new ModuleInfo(json.text("namespace"), json.integer("version"), json.instant("modifiedMs"));
    }
}
