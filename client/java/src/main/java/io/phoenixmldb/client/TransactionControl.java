package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Effect;
import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.http.Node;
import io.phoenixmldb.client.internal.text.Json;
import java.time.Duration;
import java.util.Map;
import java.util.OptionalLong;
import java.util.stream.Stream;

/** The requests that begin and end a transaction, and that settle a commit whose response was lost. */
record TransactionControl(PhoenixmlClient client, String id, Node coordinator, Request beginning) {
    private record Outcome(String state, OptionalLong commitTimestamp) {}

    static TransactionControl begin(PhoenixmlClient client, Map<String, Object> options, long kind, Node preferred) {
        Request request = new Request("POST", "/v1/transactions").json(options).kind(kind).prefer(preferred);
        return client.send(
                request,
                response -> new TransactionControl(client, response.json().text("id"), response.node(), request));
    }

    long commit() {
        Request request = new Request("POST", Routes.transaction(id) + "/commit").writes(Effect.COMMIT, null);
        try {
            return client.sendJson(request.prefer(coordinator), this::readCommit);
        } catch (PhoenixmlException e) {
            if (e.problem().is("OUTCOME_UNKNOWN", "TXN_NOT_FOUND", "DEADLINE_EXCEEDED") || e.problem().isRetryable()) {
                return settle(e);
            }
            throw e;
        }
    }

    void rollback(Duration timeout) {
        Request request = new Request("DELETE", Routes.transaction(id)).inTransaction().timeout(timeout);
        try {
            client.sendJson(request.prefer(coordinator), json -> json.bool("rolledBack"));
        } catch (PhoenixmlException e) {
            // A transaction that is never committed expires, or has been lost with its coordinator.
        }
    }

    Problem aborted(String reason) {
        return Problem.of("TXN_ABORTED", "transaction " + id + " was aborted: " + reason, "retry the transaction");
    }

    private long readCommit(Json outcome) {
        // A transaction that wrote nothing does not show where the next one will write.
        if (outcome.optionalInteger("documents").orElse(0) > 0) {
            beginning.learnHome(outcome);
        }
        return outcome.integer("commitTimestamp");
    }

    private long settle(PhoenixmlException lost) {
        Outcome outcome = askOutcome();
        if (outcome.state().equals("open")) {
            // The commit may still be on its way. Only the second answer tells whether the rollback came first.
            rollback(client.transport.settings().requestTimeout());
            outcome = askOutcome();
        }
        if (outcome.state().equals("committed") && outcome.commitTimestamp().isPresent()) {
            return outcome.commitTimestamp().getAsLong();
        }
        String detail = lost.problem().detail();
        Problem problem = outcome.state().equals("aborted")
                ? aborted(lost instanceof OutcomeUnknownException ? "its commit was interrupted" : detail)
                : Problem.of("OUTCOME_UNKNOWN", "transaction " + id + " may have committed: " + detail,
                        "run phoenixmldb-cluster txn show " + id);
        throw PhoenixmlException.of(problem, lost);
    }

    private Outcome askOutcome() {
        // Without the name of the coordinator, any node asks the shards.
        for (String name : Stream.of(id, id.split("@", 2)[0]).distinct().toList()) {
            try {
                return client.sendJson(
                        new Request("GET", Routes.transaction(name)).parameter("settle", true).prefer(coordinator),
                        json -> new Outcome(json.text("state"), json.optionalInteger("commitTimestamp")));
            } catch (PhoenixmlException e) {
                // The caller reports the failure of the commit, which says more than this one.
            }
        }
        return new Outcome("unknown", OptionalLong.empty());
    }
}
