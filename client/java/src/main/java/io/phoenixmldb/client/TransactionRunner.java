package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Backoff;
import io.phoenixmldb.client.internal.cluster.Problem;
import java.util.Map;
import java.util.function.Function;

/** Runs a callback in new transactions until one commits, may have committed, or fails permanently. */
record TransactionRunner(PhoenixmlClient client, TransactionOptions options, long kind) {
    <T> T run(Function<Transaction, T> work) {
        Backoff afterConflicts = Backoff.afterConflicts(options.conflictRetries);
        Backoff afterFailures = Backoff.afterFailures(client.transport.settings().maxRetries());
        TransactionControl conflicted = null;
        boolean hasConflicted = false;
        while (true) {
            TransactionControl control = begin(conflicted);
            var transaction = new Transaction(control);
            try (transaction) {
                T value = work.apply(transaction);
                if (!transaction.isCommitted()) {
                    transaction.commit();
                }
                return value;
            } catch (PhoenixmlException e) {
                Problem problem = e.problem();
                conflicted = problem.is("TXN_CONFLICT") ? control : null;
                Backoff backoff = conflicted != null ? afterConflicts : afterFailures;
                boolean maySucceed = problem.endsTransaction() || problem.isRetryable();
                if (!transaction.isUncommitted() || !maySucceed || backoff.isExhausted()) {
                    throw e;
                }
                long delayMs = Backoff.respectingOverload(backoff.nextCounted(), problem);
                // The first retry after a conflict needs no pause, because it waits in the server's queue.
                if (conflicted == null || hasConflicted) {
                    client.transport.pause(delayMs);
                }
                hasConflicted |= conflicted != null;
            }
        }
    }

    /** Names the predecessor that has lost a conflict, if any, so that the retry queues for its documents. */
    private TransactionControl begin(TransactionControl conflicted) {
        long keyed = options.kind(kind);
        if (options.conflictRetries == 0) {
            return TransactionControl.begin(client, options.members, keyed, null);
        }
        Map<String, Object> members = Arguments.with(options.members, "willRetry", true);
        // A retry runs on the node of its predecessor, so any other node would forward all of its requests.
        return conflicted == null
                ? TransactionControl.begin(client, members, keyed, null)
                : TransactionControl.begin(
                        client, Arguments.with(members, "retryOf", conflicted.id()), keyed, conflicted.coordinator());
    }
}
