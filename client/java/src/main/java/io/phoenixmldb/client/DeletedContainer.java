package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.time.Instant;

/**
 * A deleted container that can still be undeleted.
 *
 * @param name the name that it had
 * @param id distinguishes deleted containers of the same name
 * @param created when it was created
 * @param deleted when it was deleted
 * @param retainedUntil when it will be purged, unless disk space runs short before
 */
public record DeletedContainer(String name, long id, Instant created, Instant deleted, Instant retainedUntil) {
    static DeletedContainer from(Json json) {
        return new DeletedContainer(
                json.text("name"),
                json.integer("id"),
                json.instant("createdMs"),
                json.instant("deletedMs"),
                json.instant("retainedUntilMs"));
    }
}
