package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.time.Instant;
import java.util.List;

/**
 * A deployed application.
 *
 * @param name the name of the application
 * @param path the path below which it is served, such as {@code /app/shop}
 * @param version the commit timestamp of its deployment
 * @param modified when it was deployed
 * @param modules the namespaces of its modules
 * @param endpoints the number of its endpoints
 * @param staticFiles the number of its static files
 */
public record Application(
        String name,
        String path,
        long version,
        Instant modified,
        List<String> modules,
        long endpoints,
        long staticFiles) {
    static Application from(Json json) {
        return new Application(
                json.text("name"),
                json.text("path"),
                json.integer("version"),
                json.instant("modifiedMs"),
                json.texts("modules"),
                json.integer("endpoints"),
                json.integer("staticFiles"));
    }
}
