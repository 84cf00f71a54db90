package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.Optional;

/**
 * Who wrote a version. Only users with the put or the monitor permission see authors.
 *
 * @param id the name of a user, or {@code PROVIDER:SUBJECT}
 * @param name the display name from the identity provider
 */
public record Author(String id, Optional<String> name) {
    static Optional<Author> of(Json version) {
        if (!version.has("author")) {
            return Optional.empty();
        }
        Json author = version.object("author");
        return Optional.of(new Author(author.text("id"), author.nonEmptyText("name")));
    }
}
