package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;

/**
 * A probable mistake in a query that has succeeded. See {@link Query#hints}.
 *
 * @param code the kind, such as {@code NO_MATCH}
 * @param message what is wrong
 * @param help what to write instead
 * @param line the line in the query, from 1
 * @param column the column, from 1
 */
public record QueryHint(String code, String message, String help, long line, long column) {
    static List<QueryHint> list(Json summary) {
        return summary.has("hints") ? summary.list("hints", QueryHint::from) : List.of();
    }

    private static QueryHint from(Json json) {
        return new QueryHint(
                json.text("code"),
                json.text("message"),
                json.text("help"),
                json.integer("line"),
                json.integer("column"));
    }
}
