package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;

/** The result of a query, with what {@link Query#hints} and {@link Query#allowPartial} report about it. */
// Not a record, because a later component would break the record patterns of applications.
public final class QueryReport {
    private final QueryResult result;
    private final List<QueryHint> hints;
    private final List<Long> missingShards;

    QueryReport(List<Item> items, Json summary) {
        result = QueryResult.from(items, summary);
        hints = QueryHint.list(summary);
        missingShards = summary.has("missingShards") ? summary.numbers("missingShards") : List.of();
    }

    /** Returns the items and the other figures of the query. */
    public QueryResult result() {
        return result;
    }

    /** Returns the probable mistakes in the query, if {@link Query#hints} has asked for them. */
    public List<QueryHint> hints() {
        return hints;
    }

    /** Returns the shards that {@link Query#allowPartial} has left out. */
    public List<Long> missingShards() {
        return missingShards;
    }

    @Override
    public String toString() {
        return "QueryReport[result=" + result + ", hints=" + hints + ", missingShards=" + missingShards + "]";
    }
}
