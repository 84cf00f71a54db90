package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;

/**
 * Consecutive events of a change feed.
 *
 * @param events the events in commit order, possibly none
 * @param cursor resumes after this page; save it even if the page is empty, because old cursors expire
 * @param completeTimestamp every change up to this timestamp has been delivered
 * @param more whether further events can be fetched without waiting
 */
public record ChangePage(List<ChangeEvent> events, String cursor, long completeTimestamp, boolean more) {
    static ChangePage from(Json json) {
        List<ChangeEvent> events = json.list("events", ChangeEvent::from);
        return new ChangePage(events, json.text("cursor"), json.integer("completeTimestamp"), json.bool("more"));
    }
}
