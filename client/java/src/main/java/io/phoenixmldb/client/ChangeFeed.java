package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Backoff;
import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.Request;
import java.time.Duration;
import java.util.List;
import java.util.Objects;

/**
 * The changes of a container in commit order, without gaps or duplicates, for one consumer. It holds one page in
 * memory, and need not be closed. It waits out failures of nodes, subject to {@link WatchOptions#outageTimeout}. After
 * an exception, the next call continues at the same position.
 */
public final class ChangeFeed {
    /** Below the idle timeouts of common proxies. */
    private static final Duration WAIT_DEFAULT = Duration.ofSeconds(10);

    /** The longest poll that nodes accept. */
    private static final Duration WAIT_MAX = Duration.ofMinutes(1);

    private final PhoenixmlClient client;
    private final String path;
    private final WatchOptions options;
    private ChangePage page;
    private int delivered;

    ChangeFeed(PhoenixmlClient client, String container, WatchOptions options) {
        this.client = client;
        this.options = options;
        path = Routes.container(container) + "/changes";
        // A retried long poll without a cursor would start later than its first attempt, and miss changes.
        page = client.sendJson(request(Duration.ZERO), ChangePage::from);
    }

    /** Waits for the next event. To stop waiting, interrupt the thread or close the client. */
    public ChangeEvent take() {
        while (delivered == page.events().size()) {
            advance(WAIT_DEFAULT);
        }
        return page.events().get(delivered++);
    }

    /**
     * Returns the next events, or an empty page.
     *
     * @param wait how long the node waits for an event, at most one minute; an outage prolongs the call
     */
    public ChangePage poll(Duration wait) {
        Arguments.require(!wait.isNegative() && wait.compareTo(WAIT_MAX) <= 0, "wait must be between 0 and 1 minute");
        if (delivered == page.events().size()) {
            advance(wait);
        }
        List<ChangeEvent> rest = page.events().subList(delivered, page.events().size());
        delivered += rest.size();
        return new ChangePage(rest, page.cursor(), page.completeTimestamp(), page.more());
    }

    private void advance(Duration wait) {
        Backoff backoff = Backoff.afterFailures(Integer.MAX_VALUE);
        Long failedAt = null;
        while (true) {
            try {
                Request request = request(wait).parameter("since", null).parameter("after", page.cursor());
                page = client.sendJson(request, ChangePage::from);
                delivered = 0;
                return;
            } catch (PhoenixmlException e) {
                failedAt = Objects.requireNonNullElse(failedAt, System.nanoTime());
                if (!waitsOut(e.problem(), Duration.ofNanos(System.nanoTime() - failedAt))) {
                    throw e;
                }
                client.transport.pause(Backoff.respectingOverload(backoff.nextUncounted(), e.problem()));
            }
        }
    }

    private boolean waitsOut(Problem problem, Duration outage) {
        return (problem.isRetryable() || problem.is("CANCELLED", "DEADLINE_EXCEEDED"))
                && !client.transport.isCancelled()
                && options.outageTimeout.map(limit -> outage.compareTo(limit) < 0).orElse(true);
    }

    private Request request(Duration wait) {
        // A node waits for at most half of the deadline.
        Duration timeout = client.transport.settings().requestTimeout().plus(wait.multipliedBy(2));
        return new Request("GET", path)
                .parameters(options.parameters)
                .parameter("wait", wait.toMillis() + "ms")
                .timeout(Arguments.capped(timeout));
    }
}
