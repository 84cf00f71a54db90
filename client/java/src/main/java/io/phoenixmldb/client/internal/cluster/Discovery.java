package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Node;
import io.phoenixmldb.client.internal.http.Response;
import io.phoenixmldb.client.internal.text.Json;
import java.io.IOException;
import java.io.OutputStream;
import java.net.ProtocolException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Stream;

/** Finds the other nodes and the leaders, and verifies that addresses lead to the client's cluster. */
final class Discovery {
    /** How long a call waits for discovery, which then continues in the background. */
    private static final Duration WAIT = Duration.ofMillis(500);

    /** Verifying an address must leave time to try another node. */
    private static final Duration VERIFICATION_TIMEOUT = Duration.ofSeconds(5);

    /** Far above the topology of any cluster. */
    private static final int TOPOLOGY_BYTES_MAX = 16 << 20;

    private record Topology(String incarnation, List<String> dataNodes, Leaders leaders) {
        static Topology read(Response response) throws IOException {
            Json json = response.json(TOPOLOGY_BYTES_MAX);
            if (!Request.isHeaderValue(json.text("incarnation"))) {
                throw new ProtocolException("the node does not name its cluster");
            }
            Stream<Json> data = json.list("nodes", node -> node).stream().filter(node -> node.bool("data"));
            List<String> addresses = data.map(node -> node.text("clientAddress")).toList();
            return new Topology(json.text("incarnation"), addresses, Leaders.from(json));
        }
    }

    private final Settings settings;
    private final NodePool nodes;
    private final Attempts attempts;
    private final Background background;

    Discovery(Settings settings, NodePool nodes, Attempts attempts, Background background) {
        this.settings = settings;
        this.nodes = nodes;
        this.attempts = attempts;
        this.background = background;
    }

    void refreshIfDue(Node source, String authorization, Deadline deadline) {
        if (nodes.claimDiscovery()) {
            var done = new CountDownLatch(1);
            background.execute(() -> {
                refresh(source, authorization);
                done.countDown();
            });
            Background.await(done, deadline.atMost(WAIT).remaining());
        }
    }

    /** Returns the incarnation that a request to the node is meant for, or fails if the node must not get one. */
    String verify(NodePool.Choice choice, RetryState state, Deadline deadline) throws Failure {
        Node node = choice.node();
        boolean suspect = state.suspects(node);
        if (choice.trusted() && !suspect) {
            return choice.incarnation();
        }
        Duration allowed = settings.connectTimeout().plus(suspect ? Duration.ZERO : VERIFICATION_TIMEOUT);
        Deadline limit = deadline.atMost(allowed);
        String incarnation;
        try {
            Request health = new Request("GET", "/health");
            Optional<String> named = attempts.run(node, health, Discovery::readHealth, state.healthTimeout(), limit);
            if (choice.trusted()) {
                return choice.incarnation();
            }
            incarnation = named.orElseThrow(
                    () -> new Failure(Failure.Kind.LOST, "the node does not name its cluster", false, null));
        } catch (Failure e) {
            String reason = (e.problem == null ? "" : "its cluster could not be verified: ") + e.getMessage();
            throw e.is("FORMING") ? e : new Failure(Failure.Kind.SKIPPED, reason, false, e.getCause());
        }
        if (!nodes.identified(node, incarnation)) {
            throw Failure.foreign();
        }
        return incarnation;
    }

    private static Optional<String> readHealth(Response response) throws IOException {
        response.body().transferTo(OutputStream.nullOutputStream());
        return Attempts.clusterOf(response);
    }

    private void refresh(Node source, String authorization) {
        Request request = new Request("GET", "/v1/topology")
                .header("Authorization", authorization)
                .header(Attempts.CLUSTER_HEADER, nodes.incarnation());
        Duration timeout = settings.connectTimeout();
        try {
            Topology topology = attempts.run(source, request, Topology::read, timeout, Deadline.after(timeout));
            if (!topology.dataNodes().isEmpty() && nodes.identified(source, topology.incarnation())) {
                topology.dataNodes().forEach(address -> nodes.learn(address, source));
                nodes.discovered(topology.leaders());
            }
        } catch (Failure e) {
            // The known nodes remain usable, and a later call tries again.
        }
    }
}
