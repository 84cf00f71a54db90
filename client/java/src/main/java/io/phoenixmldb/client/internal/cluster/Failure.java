package io.phoenixmldb.client.internal.cluster;

/** How one attempt failed. */
final class Failure extends Exception {
    private static final long serialVersionUID = 1;

    enum Kind {
        /** The node returned a problem document. */
        ANSWERED,
        /** The request was turned away before it reached the database, as by a proxy. */
        GATEWAY,
        /** The connection failed, or the response was unusable. */
        LOST,
        /** The node answered neither the request nor a health check. */
        SILENT,
        /** The node failed the check that precedes a request. */
        SKIPPED,
        /** The node belongs to another cluster. */
        FOREIGN
    }

    final Kind kind;

    /** The answer, or null if there was none. */
    final transient Problem problem;

    final boolean mayHaveRun;

    Failure(Kind kind, String reason, boolean mayHaveRun, Throwable cause) {
        super(reason, cause, false, false);
        this.kind = kind;
        this.mayHaveRun = mayHaveRun;
        problem = null;
    }

    Failure(Kind kind, Problem problem) {
        super(problem.detail(), null, false, false);
        this.kind = kind;
        this.problem = problem;
        mayHaveRun = problem.leavesInDoubt();
    }

    static Failure foreign() {
        String reason = "the node belongs to another cluster; to use that cluster, create a new client";
        return new Failure(Kind.FOREIGN, reason, false, null);
    }

    boolean is(String code) {
        return problem != null && problem.is(code);
    }

    /** Whether the attempt had no effect, for a reason that may concern only its node. */
    boolean isTurnedAway() {
        return problem == null ? !mayHaveRun : problem.is("FORMING", "NOT_LEADER", "NO_QUORUM", "SHUTTING_DOWN");
    }

    /** Whether the node accepted the request and then stopped responding. */
    boolean isAbandoned() {
        return kind == Kind.SILENT && mayHaveRun;
    }
}
