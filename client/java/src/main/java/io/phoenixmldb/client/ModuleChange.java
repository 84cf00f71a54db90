package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;

/**
 * The outcome of storing or deleting a module.
 *
 * @param existed whether a module with this namespace was stored before
 * @param brokenEndpoints the endpoints that worked before the change and no longer do
 */
public record ModuleChange(boolean existed, List<Endpoint> brokenEndpoints) {
    static ModuleChange ofDelete(Json json) {
        return from(json, json.bool("deleted"));
    }

    static ModuleChange from(Json json, boolean existed) {
        return new ModuleChange(
                existed, json.has("brokenEndpoints") ? json.list("brokenEndpoints", Endpoint::from) : List.of());
    }
}
