package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Node;
import java.time.Duration;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.stream.Collectors;

/** Decides whether and when one call is retried, and which error ends it. It performs no I/O. */
final class RetryState {
    /** Except under overload, the server's delay can lengthen the client's at most this much. */
    private static final int SERVER_DELAY_FACTOR_MAX = 4;

    /** Doubles with each silent node of a call, so that a slow network still lets it finish. */
    private static final Duration HEALTH_TIMEOUT = Duration.ofMillis(500);

    private static final int HEALTH_DOUBLINGS_MAX = 4;

    /** A single address may be a load balancer, whose next node may have a quorum, so a stale read waits for these. */
    private static final int BALANCER_ATTEMPTS = 3;

    /** The other nodes of the pool. */
    enum Alternatives {
        NONE,
        /** One that has not failed recently has not been tried in this call. */
        UNTRIED,
        EXHAUSTED
    }

    private final Request request;
    private final Backoff backoff;
    private final Duration timeout;
    private final Map<Node, String> reasons = new LinkedHashMap<>();
    private final Set<Node> skipped = new HashSet<>();

    /** The nodes whose latest attempt ended with an error of their own. */
    private final Map<Node, Problem> answers = new HashMap<>();

    private Failure last;
    private Problem outage;
    private boolean hasSilentPeers;
    private boolean inDoubt;
    private boolean expired;
    private boolean wasRelayed;
    private int silences;
    private int failures;

    /** The failure of the strong read, once the call has fallen back to a stale one. */
    private Problem noQuorum;

    private Node staleNode;

    RetryState(Request request, Backoff backoff, Duration timeout) {
        this.request = request;
        this.backoff = backoff;
        this.timeout = timeout;
    }

    boolean wasTried(Node node) {
        return reasons.containsKey(node);
    }

    /** Whether the client found the node silent after the cluster had reported silent ones. */
    boolean avoids(Node node) {
        return hasSilentPeers && skipped.contains(node);
    }

    /** Whether the node must pass a health check first, because a write to a frozen node has an unknown outcome. */
    boolean suspects(Node node) {
        return hasSilentPeers && !answers.containsKey(node);
    }

    boolean isInDoubt() {
        return inDoubt;
    }

    /** Notes an answer through a proxy, which may have delivered the request to another node first. */
    void relayed() {
        wasRelayed = true;
    }

    /** Returns the node that gets the stale read, once, when the call falls back to one. */
    Optional<Node> takeStaleNode() {
        Optional<Node> node = Optional.ofNullable(staleNode);
        staleNode = null;
        return node;
    }

    Duration healthTimeout() {
        // An upload may saturate the link, and is expensive to repeat.
        int doublings = request.body.isLarge() ? HEALTH_DOUBLINGS_MAX : Math.min(silences, HEALTH_DOUBLINGS_MAX);
        return HEALTH_TIMEOUT.multipliedBy(1L << doublings);
    }

    /** Records a failure. Returns the milliseconds until the next attempt, or nothing if the call ends. */
    OptionalLong next(
            Node node, Failure failure, boolean canFollowLeader, boolean misrouted, Alternatives others,
            Duration left) {
        boolean firstOnNode = !wasTried(node);
        record(node, failure);
        // An attempt that the deadline cuts off would turn a certain failure into an unknown outcome.
        Duration remaining = request.effect == Effect.AUTOCOMMIT && !inDoubt ? left.minus(request.serverTimeout) : left;
        expired = remaining.isZero() || remaining.isNegative();
        if (expired || isFinal(failure, misrouted)) {
            return OptionalLong.empty();
        } else if (!misrouted && fallsBackOnStandby(failure)) {
            staleNode = node;
            request.mayFallBack = false;
            return OptionalLong.of(0);
        }
        // Once per node, because two nodes that name each other would otherwise be asked without a pause.
        boolean wasSkipped = failure.kind == Failure.Kind.SKIPPED || failure.kind == Failure.Kind.FOREIGN;
        boolean isNewlySkipped = wasSkipped && skipped.add(node);
        if (seeksQuorum(others) || misrouted || (firstOnNode && canFollowLeader) || isNewlySkipped) {
            return OptionalLong.of(0);
        } else if (!backoff.allowsRetries()) {
            return OptionalLong.empty();
        }
        // Detecting a silence took longer than any delay. It is not counted, because the node may only be busy.
        if (failure.isAbandoned() || (firstOnNode && request.effect == Effect.NONE && failure.is("SHUTTING_DOWN"))) {
            return OptionalLong.of(0);
        }
        return delay(failure, remaining);
    }

    /** The error that ends the call. Only {@code OUTCOME_UNKNOWN} admits that a write may have been applied. */
    ProblemException error() {
        // An error has no place for the stale mark: a document that the minority lacks may well exist.
        if (noQuorum != null) {
            return new ProblemException(noQuorum, null);
        }
        String attempts = reasons.entrySet().stream()
                .map(tried -> tried.getKey().address() + " (" + tried.getValue() + ")")
                .collect(Collectors.joining(", "));
        // After these failures, no node has looked for an earlier delivery of the write.
        boolean isUnchecked = last.problem == null || last.problem.isRetryable() || last.is("DEADLINE_EXCEEDED");
        boolean mayBeApplied = inDoubt || (wasRelayed && isUnchecked && request.effect != Effect.NONE);
        if (mayBeApplied && !last.is("OUTCOME_UNKNOWN") && !isSettled()) {
            return unknownOutcome(attempts, last.getCause());
        }
        Problem problem = last.problem != null ? last.problem : outage;
        if (problem == null && (expired || last.isAbandoned())) {
            problem = Problem.of("DEADLINE_EXCEEDED", "no response in time: " + attempts,
                    "check the cluster's status, or raise the timeout of " + timeout.toMillis() + " ms");
        } else if (problem == null) {
            problem = Problem.of("UNREACHABLE", "no node reachable: " + attempts,
                    "check that the nodes are running, and the address and TLS settings");
        }
        return new ProblemException(problem, last.getCause());
    }

    /** The error that ends the call when the token callback has failed. */
    ProblemException withoutToken(ProblemException failure) {
        boolean mayBeApplied = inDoubt || (wasRelayed && request.effect != Effect.NONE);
        return mayBeApplied ? unknownOutcome(failure.getMessage(), failure.getCause()) : failure;
    }

    static ProblemException unknownOutcome(String reason, Throwable cause) {
        Problem problem = Problem.of("OUTCOME_UNKNOWN", "the outcome of the request is unknown: " + reason,
                "check whether it was applied before you retry it");
        return new ProblemException(problem, cause);
    }

    private void record(Node node, Failure failure) {
        last = failure;
        failures++;
        reasons.put(node, failure.getMessage());
        inDoubt |= leavesInDoubt(failure);
        silences += failure.kind == Failure.Kind.SILENT ? 1 : 0;
        if (failure.problem == null) {
            answers.remove(node);
        } else {
            answers.put(node, failure.problem);
            skipped.remove(node);
            outage = failure.problem.isOutage() ? failure.problem : outage;
            hasSilentPeers |= failure.problem.reportsSilentPeers();
        }
    }

    private boolean leavesInDoubt(Failure failure) {
        // For an update in its own transaction, a node reports every commit that may have succeeded as OUTCOME_UNKNOWN.
        return request.effect == Effect.AUTOCOMMIT && failure.problem != null
                ? failure.problem.is("CANCELLED", "INTERNAL", "OUTCOME_UNKNOWN")
                : failure.mayHaveRun && request.effect != Effect.NONE;
    }

    /** Whether a read goes on at once: to a node that may have a quorum, or as a stale read if there is none. */
    private boolean seeksQuorum(Alternatives others) {
        if (request.effect != Effect.NONE || request.inTransaction || noQuorum != null) {
            return false;
        }
        // A node that is starting or stopping has no quorum to offer either.
        List<Node> serving =
                answers.keySet().stream().filter(node -> !answers.get(node).is("FORMING", "SHUTTING_DOWN")).toList();
        if (serving.isEmpty() || !serving.stream().map(answers::get).allMatch(Problem::hasLostQuorum)) {
            return false;
        } else if (others == Alternatives.UNTRIED) {
            return true;
        } else if (request.mayFallBack && (others == Alternatives.EXHAUSTED || failures >= BALANCER_ATTEMPTS)) {
            staleNode = serving.get(0);
            noQuorum = answers.get(staleNode);
        }
        return request.mayFallBack;
    }

    private boolean maySucceedAfter(Problem problem) {
        if (request.effect == Effect.AUTOCOMMIT
                && (problem.endsTransaction() || problem.is("DEADLINE_EXCEEDED", "TXN_NOT_FOUND"))) {
            return true;
        }
        // A repetition either replays the commit that is in doubt, or runs in a new transaction.
        boolean replays = inDoubt && (request.effect == Effect.PATCH || request.effect == Effect.AUTOCOMMIT);
        return problem.isRetryable() || (replays && (problem.endsTransaction() || problem.leavesInDoubt()));
    }

    private boolean fallsBackOnStandby(Failure failure) {
        return request.mayFallBack && failure.is("STANDBY") && !failure.problem.isRetryable();
    }

    private boolean isFinal(Failure failure, boolean misrouted) {
        boolean hasAlternative = misrouted || fallsBackOnStandby(failure);
        // Any node forwards a transaction's requests, so NOT_LEADER means that its coordinator is gone.
        return (request.inTransaction && failure.is("NOT_LEADER"))
                || (failure.problem != null && !maySucceedAfter(failure.problem) && !hasAlternative)
                || (inDoubt && request.effect == Effect.UPDATE)
                || !request.body.canRepeat();
    }

    private OptionalLong delay(Failure failure, Duration remaining) {
        Problem problem = failure.problem;
        // A node that is down must not end the wait for one that is starting or electing a leader.
        boolean waiting = problem != null
                ? problem.isTransient() || problem.is("TXN_CONFLICT")
                : !failure.mayHaveRun && answers.values().stream().anyMatch(Problem::isTransient);
        if (!waiting && backoff.isExhausted()) {
            return OptionalLong.empty();
        }
        long delayMs = waiting ? backoff.nextUncounted() : backoff.nextCounted();
        // A full disk needs an operator, so a longer delay would only postpone the error.
        if (problem != null && !problem.is("READ_ONLY")) {
            delayMs = Math.max(delayMs, Math.min(problem.retryAfterMs(), delayMs * SERVER_DELAY_FACTOR_MAX));
            delayMs = Backoff.respectingOverload(delayMs, problem);
        }
        expired = delayMs >= remaining.toMillis();
        return expired ? OptionalLong.empty() : OptionalLong.of(delayMs);
    }

    private boolean isSettled() {
        if (request.effect == Effect.PATCH || request.effect == Effect.AUTOCOMMIT) {
            // A version never returns. After any other failure, a slower attempt can still commit.
            return request.effect == Effect.PATCH && last.is("VERSION_CONFLICT");
        }
        return last.kind == Failure.Kind.ANSWERED && (last.problem.settles() || switch (request.effect) {
            case CONTAINER_WRITE -> last.is("CONTAINER_NOT_FOUND");
            case COMMIT -> last.problem.endsTransaction();
            default -> request.inTransaction && last.problem.endsTransaction();
        });
    }
}
