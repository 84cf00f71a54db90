package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.time.Duration;
import java.util.Iterator;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * The complete result of a query.
 *
 * @param items the items in order
 * @param truncated whether {@link Query#limit} has cut off further items
 * @param documentsChanged the number of documents that an update has changed
 * @param readTimestamp the snapshot, for {@link ReadOptions#at} and {@link WatchOptions#since}
 * @param staleness the age of the snapshot, if the read was stale
 * @param warnings after an update, the violations that the schemas tolerate
 */
public record QueryResult(
        List<Item> items,
        boolean truncated,
        long documentsChanged,
        OptionalLong readTimestamp,
        Optional<Duration> staleness,
        List<SchemaViolation> warnings)
        implements Iterable<Item> {
    /**
     * Returns the only item.
     *
     * @throws IllegalStateException if there is none, or more than one
     */
    public Item single() {
        if (items.size() != 1) {
            throw new IllegalStateException("the query returned " + items.size() + " items, not one; use items()");
        }
        return items.get(0);
    }

    @Override
    public Iterator<Item> iterator() {
        return items.iterator();
    }

    static QueryResult from(List<Item> items, Json summary) {
        Optional<Json> read = summary.has("read") ? Optional.of(summary.object("read")) : Optional.empty();
        return new QueryResult(
                List.copyOf(items),
                summary.bool("truncated"),
                summary.integer("documentsChanged"),
                read.map(json -> json.optionalInteger("timestamp")).orElse(OptionalLong.empty()),
                read.filter(json -> json.has("staleMs")).map(json -> Duration.ofMillis(json.integer("staleMs"))),
                SchemaViolation.list(summary, "warnings"));
    }
}
