package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Node;
import io.phoenixmldb.client.internal.http.Response;
import io.phoenixmldb.client.internal.text.Json;
import java.io.IOException;
import java.io.OutputStream;
import java.net.ProtocolException;
import java.time.Duration;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.CountDownLatch;
import java.util.stream.Stream;

/** Finds the other nodes, the leaders and the primary, and verifies that addresses lead to the client's cluster. */
final class Discovery {
    /** How long a call waits for discovery, which then continues in the background. */
    private static final Duration WAIT = Duration.ofMillis(500);

    /** Verifying an address must leave time to try another node. */
    private static final Duration VERIFICATION_TIMEOUT = Duration.ofSeconds(5);

    /** A seed's time to report the role of its cluster: a connection, a login and a round trip to a distant site. */
    private static final Duration SITE_TIMEOUT = Duration.ofSeconds(2);

    /** Follows a failed search for the primary, so that a client that reaches only a standby does not flood it. */
    private static final Duration SEARCH_PAUSE = Duration.ofMillis(100);

    /** Far above the topology of any cluster. */
    private static final int TOPOLOGY_BYTES_MAX = 16 << 20;

    private record Topology(String incarnation, List<String> dataNodes, Leaders leaders, Site site) {
        static Topology read(Response response) throws IOException {
            Json json = response.json(TOPOLOGY_BYTES_MAX);
            if (!Request.isHeaderValue(json.text("incarnation"))) {
                throw new ProtocolException("the node does not name its cluster");
            }
            Stream<Json> data = json.list("nodes", node -> node).stream().filter(node -> node.bool("data"));
            List<String> addresses = data.map(node -> node.text("clientAddress")).toList();
            return new Topology(json.text("incarnation"), addresses, Leaders.from(json), Site.from(json));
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

    /** Looks for the primary after a refusal by a standby or another cluster. Returns whether it has changed. */
    boolean findsPrimary(NodePool.Choice choice, Failure failure, String authorization, Deadline deadline) {
        List<Node> seeds = settings.seeds();
        if (failure.kind == Failure.Kind.FOREIGN) {
            if (seeds.contains(choice.node())) {
                examine(choice.node(), authorization, deadline);
            }
        } else if (!failure.is("STANDBY")) {
            return false;
        } else if (seeds.size() > 1 && nodes.nextSearch.hasPassed()) {
            String own = nodes.incarnation();
            // The others are judged by the current role of this one.
            examine(choice.node(), authorization, deadline);
            List<Node> others = seeds.stream().filter(seed -> !seed.equals(choice.node())).toList();
            var done = new CountDownLatch(others.size());
            others.forEach(seed -> background.execute(() -> {
                examine(seed, authorization, deadline);
                done.countDown();
            }));
            Background.await(done, deadline.atMost(SITE_TIMEOUT).remaining());
            if (Objects.equals(nodes.incarnation(), own)) {
                nodes.nextSearch = Deadline.after(SEARCH_PAUSE);
            }
        }
        return seeds.size() > 1 && !Objects.equals(nodes.incarnation(), choice.incarnation());
    }

    /** Asks a node for the role of its cluster, whichever that is. Returns whether it has answered. */
    boolean examine(Node node, String authorization, Deadline deadline) {
        Request request = new Request("GET", "/v1/topology").header("Authorization", authorization);
        try {
            Topology found = attempts.run(node, request, Topology::read, SITE_TIMEOUT, deadline.atMost(SITE_TIMEOUT));
            nodes.learnSite(node, found.incarnation(), found.site());
            return true;
        } catch (Failure e) {
            return false;
        }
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
                nodes.learnSite(source, topology.incarnation(), topology.site());
            }
        } catch (Failure e) {
            // The known nodes remain usable, and a later call tries again.
        }
    }
}
