package io.phoenixmldb.client;

import java.time.Duration;
import java.util.Map;
import java.util.Optional;

/** The start and the filters of a change feed. Each method returns a changed copy. */
public final class WatchOptions {
    final Map<String, Object> parameters;
    final Optional<Duration> outageTimeout;

    private WatchOptions(Map<String, Object> parameters, Optional<Duration> outageTimeout) {
        this.parameters = parameters;
        this.outageTimeout = outageTimeout;
    }

    /** Selects all changes from now on, without their content. */
    public static WatchOptions defaults() {
        return new WatchOptions(Map.of(), Optional.empty());
    }

    /** Resumes after the cursor of an event or a page. It excludes {@link #since}. */
    public WatchOptions after(String cursor) {
        return with("after", cursor);
    }

    /** Starts after a timestamp, such as {@link QueryResult#readTimestamp}. */
    public WatchOptions since(long timestamp) {
        Arguments.atLeast(0, timestamp, "timestamp");
        return with("since", timestamp);
    }

    /** Selects the documents whose names start with this text. */
    public WatchOptions prefix(String prefix) {
        return with("prefix", prefix);
    }

    /** Selects the puts whose new version matches an XPath expression. Every delete is delivered. */
    public WatchOptions where(String predicate) {
        return with("where", predicate);
    }

    /** Includes the content and metadata of each put. */
    public WatchOptions withContent() {
        return with("content", true);
    }

    /** Limits the number of events that are fetched together. */
    public WatchOptions pageSize(int events) {
        Arguments.atLeast(1, events, "pageSize");
        return with("limit", events);
    }

    /** Reports an outage once polls have failed for this long. By default, the feed waits indefinitely. */
    public WatchOptions outageTimeout(Duration timeout) {
        Arguments.require(!timeout.isNegative(), "outageTimeout must not be negative");
        return new WatchOptions(parameters, Optional.of(timeout));
    }

    private WatchOptions with(String name, Object value) {
        return new WatchOptions(Arguments.with(parameters, name, value), outageTimeout);
    }
}
