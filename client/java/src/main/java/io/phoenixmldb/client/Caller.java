package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;
import java.util.Optional;

/**
 * The user that the cluster takes a client for.
 *
 * @param user the name of a user, or {@code PROVIDER:SUBJECT}; empty without credentials
 * @param name the display name from the identity provider
 * @param groups the groups in the token that have roles
 * @param roles the user's roles
 * @param grants the combined grants of these roles
 */
public record Caller(
        Optional<String> user, Optional<String> name, List<String> groups, List<String> roles, List<String> grants) {
    static Caller from(Json json) {
        return new Caller(
                json.nonEmptyText("user"),
                json.nonEmptyText("name"),
                json.has("groups") ? json.texts("groups") : List.of(),
                json.texts("roles"),
                json.texts("grants"));
    }
}
