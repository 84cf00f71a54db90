package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Backoff;
import io.phoenixmldb.client.internal.cluster.Effect;
import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.Settings;
import java.util.Optional;

/** Runs an updating query in a transaction that the server begins and commits, which takes one request. */
final class Autocommit {
    private record Answer(QueryReport report, boolean isOmitted) {}

    private Autocommit() {}

    /** Returns nothing if the update has changed nothing and never will, and an explicit transaction may succeed. */
    static Optional<QueryReport> attempt(PhoenixmlClient client, Query query) {
        Settings settings = client.transport.settings();
        // Without retries, only a transaction ID can reveal the outcome after a lost response.
        if (settings.maxRetries() == 0) {
            return Optional.empty();
        }
        // The client outwaits the server, whose timeout proves that nothing was committed.
        // A node skips an update whose result it could not replay. Versions before 0.6.0 reject the parameter.
        Request request = query.request("/v1/update")
                .parameter("replayable", true)
                .writes(Effect.AUTOCOMMIT, client.session)
                .serverTimeout(query.timeoutIn(settings))
                .timeout(query.timeoutIn(settings).plus(settings.requestTimeout()));
        Answer answer;
        try {
            answer = client.send(request, response -> new Answer(
                    ResultReader.readAll(response), response.header("Phoenixml-Result-Omitted").isPresent()));
        } catch (PhoenixmlException e) {
            if (!needsTransaction(e.problem())) {
                throw e;
            }
            client.transport.pause(Backoff.respectingOverload(0, e.problem()));
            return Optional.empty();
        }
        if (answer.isOmitted() && answer.report().result().documentsChanged() > 0) {
            throw PhoenixmlException.of(Problem.resultLost(), null);
        }
        return answer.isOmitted() ? Optional.empty() : Optional.of(answer.report());
    }

    /** An explicit transaction is retried after a timeout, runs on any server, and may have a result of any size. */
    private static boolean needsTransaction(Problem problem) {
        return problem.isRetryable()
                || problem.endsTransaction()
                || problem.is("DEADLINE_EXCEEDED", "INVALID_ARGUMENT", "TOO_LARGE", "TXN_NOT_FOUND");
    }
}
