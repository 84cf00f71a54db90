package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The outcome of deploying or removing an application.
 *
 * @param application the name of the application
 * @param path the path below which it is served, such as {@code /app/shop}
 * @param changes what has changed, or in a dry run would change
 * @param endpoints the endpoints of the application
 * @param warnings problems that did not prevent the deployment
 * @param skipped the paths in the folder that were not sent, in order, each with the reason
 */
public record Deployment(
        String application,
        String path,
        List<Change> changes,
        List<Endpoint> endpoints,
        List<String> warnings,
        Map<String, String> skipped) {
    /**
     * One change of a deployment.
     *
     * @param kind what is changed, such as {@code container}, {@code index}, {@code module} or {@code static}
     * @param name which one is changed
     * @param action {@code add}, {@code change} or {@code remove}
     * @param before in a dry run, the stored text of code or settings
     * @param after in a dry run, their new text
     */
    public record Change(String kind, String name, String action, Optional<String> before, Optional<String> after) {}

    static Deployment from(Json json, Map<String, String> skipped) {
        return new Deployment(
                json.text("application"),
                json.text("path"),
                json.list("changes", it -> new Change(
                        it.text("kind"),
                        it.text("name"),
                        it.text("action"),
                        it.optionalText("before"),
                        it.optionalText("after"))),
                json.list("endpoints", Endpoint::from),
                json.texts("warnings"),
                skipped);
    }
}
