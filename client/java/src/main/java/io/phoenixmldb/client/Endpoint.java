package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;
import java.util.Optional;

/**
 * A stored query or a resource function that is served over HTTP.
 *
 * @param name the name of the endpoint
 * @param version the version of its source
 * @param path the path at which it is served
 * @param template the path template, such as <code>/app/orders/{$id}</code>
 * @param methods the HTTP methods that it accepts
 * @param mediaType the media type of its responses, if it declares one
 * @param parameters the values that it takes from a request
 * @param application the application that it belongs to
 * @param module the namespace of the module of a resource function
 * @param role the role that it runs with, instead of the permissions of its caller
 * @param isPublic whether it can be called without credentials
 * @param error why it cannot run
 */
public record Endpoint(
        String name,
        long version,
        String path,
        Optional<String> template,
        List<String> methods,
        Optional<String> mediaType,
        List<Parameter> parameters,
        Optional<String> application,
        Optional<String> module,
        Optional<String> role,
        boolean isPublic,
        Optional<String> error) {
    /**
     * A value that an endpoint takes from a request.
     *
     * @param name the name in the request
     * @param type the declared sequence type
     * @param required whether a request must have it
     * @param source {@code path}, {@code query}, {@code form}, {@code header}, {@code cookie} or {@code body}; empty if
     *     it may be in the URL or a form
     */
    public record Parameter(String name, Optional<String> type, boolean required, Optional<String> source) {}

    static Endpoint from(Json json) {
        return new Endpoint(
                json.text("name"),
                json.integer("version"),
                json.text("path"),
                json.nonEmptyText("template"),
                json.texts("methods"),
                json.nonEmptyText("mediaType"),
                json.list("parameters", it -> new Parameter(
                        it.text("name"), it.nonEmptyText("type"), it.flag("required"), it.nonEmptyText("source"))),
                json.nonEmptyText("application"),
                json.nonEmptyText("module"),
                json.nonEmptyText("role"),
                json.flag("public"),
                json.nonEmptyText("error"));
    }
}
