package io.phoenixmldb.client;

/** Where the entries of an index are, and whether its values must differ. */
public enum IndexScope {
    /** Each shard indexes its own documents, so a lookup without a shard key asks every shard. */
    LOCAL(""),

    /** A lookup asks only the shards that have the value. */
    GLOBAL(" global"),

    /** As {@link #GLOBAL}, and a duplicate value fails with {@link UniqueViolationException}. */
    UNIQUE(" unique");

    private final String suffix;

    IndexScope(String suffix) {
        this.suffix = suffix;
    }

    String appendTo(String definition) {
        String text = definition.strip();
        // Otherwise the server would read the scope as one more path.
        boolean isComplete = !text.isEmpty() && !text.endsWith(",") && !text.endsWith(":");
        Arguments.require(this == LOCAL || isComplete, "the index definition \"" + definition + "\" is incomplete");
        return definition + suffix;
    }
}
