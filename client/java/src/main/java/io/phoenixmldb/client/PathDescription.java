package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.text.Json;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The nodes on one path. The step {@code *} stands for siblings with too many different names.
 *
 * @param path an XPath from the document node
 * @param name the local name of the last step, or {@code *}
 * @param namespace its namespace, or an empty string
 * @param attribute whether the nodes are attributes
 * @param depth 1 for a root element
 * @param count the number of nodes
 * @param documents the number of documents that have at least one
 * @param minPerParent the fewest that a parent has
 * @param maxPerParent the most that a parent has
 * @param types the number of nodes of each type, such as {@code integer} or {@code empty}
 * @param longValues the values longer than 128 bytes, which the next three components leave out
 * @param distinctValues the number of different values
 * @param values the most frequent values
 * @param range the range of the numbers, dates or strings, whichever are most frequent
 * @param distinctNames for a wildcard, the number of different local names
 * @param names for a wildcard, the most frequent local names
 * @param truncated whether paths below this one are omitted
 * @param estimated the names of the components that are estimates; all others are exact
 * @param parents in the view {@code NAMES}, the number of these nodes below each name; {@code /} is the document node
 * @param children in the view {@code NAMES}, the number of child elements of each name
 */
public record PathDescription(
        String path,
        String name,
        String namespace,
        boolean attribute,
        long depth,
        long count,
        long documents,
        long minPerParent,
        long maxPerParent,
        Map<String, Long> types,
        long longValues,
        long distinctValues,
        List<ValueCount> values,
        Optional<Range> range,
        long distinctNames,
        List<ValueCount> names,
        boolean truncated,
        List<String> estimated,
        List<ValueCount> parents,
        List<ValueCount> children) {
    /**
     * A frequent value or name.
     *
     * @param value its text
     * @param count how often it occurs
     */
    public record ValueCount(String value, long count) {
        static ValueCount from(Json json) {
            return new ValueCount(json.text("value"), json.integer("count"));
        }
    }

    /**
     * The range of some values.
     *
     * @param type {@code number}, {@code date} or {@code string}
     * @param min the least value
     * @param max the greatest value
     * @param histogram adjacent buckets of the numbers, or of the years of the dates
     */
    public record Range(String type, String min, String max, List<Bucket> histogram) {
        static Range from(Json json) {
            List<Bucket> histogram =
                    json.list("histogram", it -> new Bucket(it.number("from"), it.number("to"), it.integer("count")));
            return new Range(json.text("type"), json.text("min"), json.text("max"), histogram);
        }
    }

    /**
     * A bucket of a histogram.
     *
     * @param from its inclusive lower bound
     * @param to its exclusive upper bound
     * @param count the number of values in it
     */
    public record Bucket(double from, double to, long count) {}

    static PathDescription from(Json json) {
        return new PathDescription(
                json.text("path"),
                json.text("name"),
                json.text("namespace"),
                json.bool("attribute"),
                json.integer("depth"),
                json.integer("count"),
                json.integer("documents"),
                json.integer("minPerParent"),
                json.integer("maxPerParent"),
                json.object("types").integers(),
                json.integer("longValues"),
                json.integer("distinctValues"),
                json.list("values", ValueCount::from),
                json.has("range") ? Optional.of(Range.from(json.object("range"))) : Optional.empty(),
                json.integer("distinctNames"),
                json.list("names", ValueCount::from),
                json.bool("truncated"),
                json.texts("estimated"),
                json.has("parents") ? json.list("parents", ValueCount::from) : List.of(),
                json.has("children") ? json.list("children", ValueCount::from) : List.of());
    }
}
