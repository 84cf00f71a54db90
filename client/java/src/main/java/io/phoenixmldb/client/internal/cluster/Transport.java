package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.ConnectionPool;
import io.phoenixmldb.client.internal.http.Node;
import java.time.Duration;
import java.util.Objects;
import java.util.OptionalLong;
import java.util.concurrent.CountDownLatch;

/** Turns a request into attempts on one node after another, as {@link RetryState} decides. It is thread-safe. */
public final class Transport {
    private final Settings settings;
    private final ConnectionPool connections;
    private final NodePool nodes;
    private final Attempts attempts;
    private final Discovery discovery;
    private final Background background;
    private final CountDownLatch closed;

    /** A client without credentials may discover nodes that must get no token, so its views have their own pool. */
    private final NodePool viewNodes;

    public Transport(Settings settings) {
        this.settings = settings;
        connections = new ConnectionPool(settings.tls(), settings.connectTimeout());
        background = new Background();
        closed = new CountDownLatch(1);
        nodes = new NodePool(settings, settings.credentials() != null);
        viewNodes = new NodePool(settings, true);
        attempts = new Attempts(connections, nodes, background);
        discovery = new Discovery(settings, nodes, attempts, background);
    }

    /** Creates a view, which uses the connections and threads of another transport with its own credentials. */
    public Transport(Transport owner, Credentials credentials) {
        settings = owner.settings.with(credentials);
        connections = owner.connections;
        background = owner.background;
        closed = owner.closed;
        nodes = owner.viewNodes;
        viewNodes = owner.viewNodes;
        attempts = new Attempts(connections, nodes, background);
        discovery = new Discovery(settings, nodes, attempts, background);
    }

    public Settings settings() {
        return settings;
    }

    public <T> T send(Request request, ResponseReader<T> reader) throws ProblemException {
        Duration timeout = Objects.requireNonNullElse(request.timeout, settings.requestTimeout());
        request.parameter("timeout", Objects.requireNonNullElse(request.serverTimeout, timeout).toMillis() + "ms");
        request.applyDefaultConsistency();
        var state = new RetryState(request, Backoff.afterFailures(settings.maxRetries()), timeout);
        Deadline deadline = Deadline.after(timeout);
        OptionalLong home = request.isRoutedByHome() ? request.lookUpHome(nodes.homes()) : OptionalLong.empty();
        // The home selects the shard that records the write ID. Attempts with different ones could all commit.
        String idSuffix = home.isPresent() && request.effect == Effect.AUTOCOMMIT
                ? "." + Long.toUnsignedString(home.getAsLong())
                : "";
        Node routed = request.isRoutedByHome() && request.preferred == null
                ? nodes.route(home).orElse(null)
                : request.routedBy().flatMap(nodes::route).orElse(null);
        if (routed != null) {
            request.prefer(routed);
        }
        // The cluster of the first attempt that may have been applied.
        String origin = null;
        long promotedMs = 0;
        try (WriteSession.Ticket ticket = request.session == null ? null : request.session.begin()) {
            while (!isCancelled()) {
                String authorization;
                try {
                    authorization = settings.credentials() == null ? null : settings.credentials().authorization();
                } catch (ProblemException e) {
                    if (isCancelled()) {
                        break;
                    }
                    throw state.withoutToken(e);
                }
                NodePool.Choice choice = nodes.pick(request.preferred, state);
                try {
                    request.header("Authorization", authorization);
                    String incarnation = discovery.verify(choice, state, deadline);
                    boolean hasMoved = origin != null && !origin.equals(incarnation);
                    if (!state.isInDoubt()) {
                        origin = incarnation;
                        promotedMs = nodes.site(incarnation).promotedMs();
                    } else if ((hasMoved && !discovery.examine(choice.node(), authorization, deadline))
                            || nodes.site(incarnation).promotedMs() != promotedMs) {
                        // A promoted cluster may have a write without the record that prevents its repetition.
                        throw RetryState.unknownOutcome("another cluster has taken over since it was sent", null);
                    }
                    request.header(Attempts.CLUSTER_HEADER, incarnation);
                    request.header("Phoenixml-Write-Id", ticket == null ? null : ticket.writeId() + idSuffix);
                    T value = attempts.run(choice.node(), request, reader, state.healthTimeout(), deadline);
                    nodes.answered(choice.node());
                    discovery.refreshIfDue(choice.node(), authorization, deadline);
                    return value;
                } catch (Failure failure) {
                    Node node = choice.node();
                    Node leader = learnFrom(node, failure, authorization, deadline);
                    request.prefer(leader);
                    if (failure.kind == Failure.Kind.ANSWERED && (settings.hasUrl() || attempts.hasSeenProxy())) {
                        state.relayed();
                    }
                    boolean misrouted = node.equals(routed) && !state.wasTried(node) && failure.isTurnedAway();
                    if (misrouted) {
                        nodes.forgetLeader(node);
                    }
                    misrouted |= discovery.findsPrimary(choice, failure, authorization, deadline);
                    OptionalLong delayMs = state.next(
                            node, failure, leader != null, misrouted, nodes.alternativesTo(node, state),
                            deadline.remaining());
                    state.takeStaleNode().ifPresent(stale -> request.prefer(stale).parameter("consistency", "stale"));
                    if (!isCancelled()) {
                        pause(delayMs.orElseThrow(state::error));
                    }
                }
            }
        } catch (RuntimeException e) {
            // For example, a file has disappeared since an attempt that may have stored it.
            if (state.isInDoubt()) {
                throw RetryState.unknownOutcome(e.getMessage(), e);
            }
            throw e;
        }
        throw state.isInDoubt()
                ? RetryState.unknownOutcome(cancellation().detail(), null)
                : new ProblemException(cancellation(), null);
    }

    /** Waits before a retry. Cancellation ends the wait, and then fails the next request. */
    public void pause(long delayMs) {
        Background.await(closed, Duration.ofMillis(delayMs));
    }

    /** Whether the client is closed or the current thread is interrupted. */
    public boolean isCancelled() {
        return closed.getCount() == 0 || Thread.currentThread().isInterrupted();
    }

    public Problem cancellation() {
        return closed.getCount() == 0
                ? Problem.of("CANCELLED", "the client is closed", "create a new client")
                : Problem.of("CANCELLED", "the thread was interrupted", "clear its interrupt status to continue");
    }

    /** Does nothing on a view. */
    public void close() {
        if (nodes == viewNodes) {
            return;
        }
        closed.countDown();
        connections.close();
        background.close();
    }

    /** Updates the pool after a failure, and returns the leader that the node has named, or null. */
    private Node learnFrom(Node node, Failure failure, String authorization, Deadline deadline) {
        Problem problem = failure.problem;
        if (problem == null) {
            if (failure.kind != Failure.Kind.FOREIGN && !deadline.hasPassed() && !isCancelled()) {
                nodes.failed(node);
            }
            return null;
        }
        nodes.answered(node);
        if (!problem.preventsDiscovery()) {
            discovery.refreshIfDue(node, authorization, deadline);
        }
        String leader = problem.metadata().get("leader_address");
        return problem.isRetryable() && leader != null ? nodes.learn(leader, node) : null;
    }
}
