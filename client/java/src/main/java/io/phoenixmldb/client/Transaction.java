package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Effect;
import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.ResponseReader;
import io.phoenixmldb.client.internal.cluster.WriteSession;
import java.time.Duration;

/**
 * An open transaction, for one thread at a time. Its reads see one snapshot and its own writes, and its writes become
 * visible atomically when it commits. Closing it without a commit rolls it back.
 */
public final class Transaction extends DocumentOperations implements AutoCloseable {
    /** An abandoned transaction and its reservations expire, so a rollback gets little time. */
    private static final Duration ROLLBACK_TIMEOUT = Duration.ofSeconds(2);

    private enum State {
        OPEN,
        /** The commit was requested, and may have succeeded. */
        COMMITTING,
        COMMITTED,
        ROLLED_BACK
    }

    private final TransactionControl control;
    private State state = State.OPEN;

    /** Why the transaction must not commit, such as a write with an unknown outcome; otherwise null. */
    private Problem failure;

    Transaction(TransactionControl control) {
        super(control.client().transport, new WriteSession());
        this.control = control;
    }

    /** Returns the ID, which {@code phoenixmldb-cluster txn show} accepts. */
    public String id() {
        return control.id();
    }

    /**
     * Reads a document and reserves it, so that a conflict is detected before the work is done.
     *
     * @throws TransactionException if another transaction has reserved it, or has changed it since the snapshot
     */
    public StoredDocument getForUpdate(String container, String name) {
        Request request = new Request("GET", Routes.document(container, name)).parameter("forUpdate", true);
        return send(request, response -> new StoredDocument(response, container, name));
    }

    @Override
    public QueryReport updateWithReport(Query query) {
        Request request = query.request("/v1/update").writes(Effect.UPDATE, session);
        return send(request, response -> ResultReader.readAll(request, response));
    }

    /**
     * Commits, and returns the commit timestamp. If the response is lost, the client asks the cluster for the outcome.
     *
     * @throws TransactionException if the transaction was rolled back
     * @throws UniqueViolationException if it was rolled back because of a duplicate value
     * @throws OutcomeUnknownException if no node could report the outcome, or the thread was interrupted
     */
    public long commit() {
        checkOpen();
        state = State.COMMITTING;
        try {
            long timestamp = control.commit();
            state = State.COMMITTED;
            return timestamp;
        } catch (PhoenixmlException e) {
            if (e.problem().endsTransaction() || e.problem().is("SCHEMA_VIOLATION", "UNIQUE_VIOLATION")) {
                state = State.ROLLED_BACK;
            } else if (e.problem().is("CANCELLED")) {
                // No attempt can have taken effect, or the outcome would be unknown.
                state = State.OPEN;
            }
            throw e;
        }
    }

    /**
     * Discards the writes. If no node can be reached, the transaction expires instead.
     *
     * @throws IllegalStateException if the transaction has committed, or may have
     */
    public void rollback() {
        if (!isUncommitted()) {
            throw new IllegalStateException("transaction " + id() + " cannot be rolled back after commit()");
        }
        close();
    }

    /** Rolls back the transaction if it is still open, even on an interrupted thread. */
    @Override
    public void close() {
        if (state == State.OPEN) {
            state = State.ROLLED_BACK;
            boolean interrupted = Thread.interrupted();
            control.rollback(ROLLBACK_TIMEOUT);
            if (interrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    boolean isCommitted() {
        return state == State.COMMITTED;
    }

    /** Whether it is certain that the transaction has changed nothing. */
    boolean isUncommitted() {
        return state == State.OPEN || state == State.ROLLED_BACK;
    }

    /** A repetition would check its condition against the first attempt's write. */
    @Override
    Effect patchEffect() {
        return Effect.UPDATE;
    }

    @Override
    <T> T send(Request request, ResponseReader<T> reader) {
        checkOpen();
        request.parameter("transaction", id()).prefer(control.coordinator()).inTransaction();
        try {
            return super.send(request, reader);
        } catch (PhoenixmlException e) {
            if (e.problem().is("NOT_LEADER", "TXN_NOT_FOUND", "OUTCOME_UNKNOWN")) {
                failure = control.aborted(e.problem().detail());
                throw PhoenixmlException.of(transport.isCancelled() ? transport.cancellation() : failure, e);
            }
            throw e;
        }
    }

    private void checkOpen() {
        if (failure != null) {
            throw PhoenixmlException.of(failure, null);
        } else if (state != State.OPEN) {
            throw new IllegalStateException("transaction " + id() + " has ended; begin a new one");
        }
    }
}
