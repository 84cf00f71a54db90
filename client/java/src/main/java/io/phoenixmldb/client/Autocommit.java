package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Effect;
import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.Request;
import io.phoenixmldb.client.internal.cluster.Settings;
import java.util.Optional;

/** Runs an updating query in a transaction that the server begins and commits, which takes one request. */
final class Autocommit {
    private record Answer(QueryReport report, boolean isOmitted) {}

    private Autocommit() {}

    /**
     * Returns nothing if the update needs an explicit transaction, and no delivery of this request can apply it. An
     * error never shows that, because a proxy may have repeated the request. An empty commit under its write ID does.
     */
    static Optional<QueryReport> attempt(PhoenixmlClient client, Query query) {
        Settings settings = client.transport.settings();
        // Without retries, only a transaction ID can reveal the outcome after a lost response.
        if (settings.maxRetries() == 0) {
            return Optional.empty();
        }
        // The client outwaits the server, whose timeout proves that the attempt has committed nothing.
        // A node skips an update whose result it could not replay.
        Request request = query.request("/v1/update")
                .kind(query.kind())
                .parameter("replayable", true)
                .parameter("isolation", query.isolation)
                .writes(Effect.AUTOCOMMIT, client.session)
                .serverTimeout(query.timeoutIn(settings))
                .timeout(query.timeoutIn(settings).plus(settings.requestTimeout()));
        Answer answer = client.send(request, response -> new Answer(
                ResultReader.readAll(request, response), response.header("Phoenixml-Result-Omitted").isPresent()));
        if (answer.isOmitted() && answer.report().result().documentsChanged() > 0) {
            throw PhoenixmlException.of(Problem.resultLost(), null);
        }
        return answer.isOmitted() ? Optional.empty() : Optional.of(answer.report());
    }
}
