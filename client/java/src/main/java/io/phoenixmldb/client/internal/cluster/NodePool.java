package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Node;
import java.time.Duration;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.function.Predicate;

/** Tracks which nodes are healthy and belong to the client's cluster, and picks one for each attempt. */
final class NodePool {
    /** How long a failed node is avoided. A restarted node gets requests again soon. */
    private static final Duration REST = Duration.ofMillis(1500);

    /** A discovered address that has never answered may not be routable from here, so its rest grows. */
    private static final int REST_DOUBLINGS_MAX = 5;

    // A failed discovery is repeated with later calls, at intervals that double between these.
    private static final long DISCOVERY_DELAY_MS_MIN = 100;
    private static final long DISCOVERY_DELAY_MS_MAX = 10_000;

    // An outdated leader costs only a hop, so refreshing the leaders waits for both this many requests and this long.
    private static final int LEADER_REFRESH_REQUESTS = 100;
    private static final Duration LEADER_REFRESH = Duration.ofSeconds(2);

    /** The node for an attempt, whether it needs no verification, and the client's cluster if that is known. */
    record Choice(Node node, boolean trusted, String incarnation) {}

    /** The earliest time for the next search for the primary. */
    volatile Deadline nextSearch = Deadline.after(Duration.ZERO);

    private final Settings settings;
    private final boolean carriesCredentials;
    private final boolean needsTopology;
    private final Map<Node, Entry> entries = new LinkedHashMap<>();
    private final Map<String, Site> sitesByIncarnation = new HashMap<>();
    private String incarnation;
    private boolean outdated;
    private Deadline nextDiscovery;
    private long discoveryDelayMs;
    private long picks;
    private Leaders leaders;
    private Homes homes;
    private Deadline nextLeaderRefresh = Deadline.after(Duration.ZERO);
    private long routedRequests;

    NodePool(Settings settings, boolean carriesCredentials) {
        this.settings = settings;
        this.carriesCredentials = carriesCredentials;
        // Among several seeds, only the lineage in the topology identifies those of a standby.
        needsTopology = settings.discovery() || settings.seeds().size() > 1;
        startOver(null);
    }

    synchronized String incarnation() {
        return incarnation;
    }

    synchronized Homes homes() {
        return homes;
    }

    /** Whether the caller must refresh the topology: at the start, after a failure, and if the leaders are old. */
    synchronized boolean claimDiscovery() {
        if (!needsTopology || !outdated || (discoveryDelayMs > 0 && !nextDiscovery.hasPassed())) {
            return false;
        }
        discoveryDelayMs = Math.min(Math.max(discoveryDelayMs * 2, DISCOVERY_DELAY_MS_MIN), DISCOVERY_DELAY_MS_MAX);
        nextDiscovery = Deadline.after(Duration.ofMillis(discoveryDelayMs));
        return true;
    }

    synchronized void discovered(Leaders current) {
        outdated = false;
        discoveryDelayMs = 0;
        leaders = current;
        nextLeaderRefresh = Deadline.after(LEADER_REFRESH);
        routedRequests = 0;
    }

    /** Returns the leader of a document's shard, if it is in the pool and has not failed since it last answered. */
    synchronized Optional<Node> route(Request.Document document) {
        return routeTo(leaders.of(document.container(), document.name()));
    }

    /** Likewise for a home. A request without one has a leader only if there is just one shard. */
    synchronized Optional<Node> route(OptionalLong home) {
        return home.isPresent() || leaders.hasOneShard() ? routeTo(leaders.of(home.orElse(0))) : Optional.empty();
    }

    private Optional<Node> routeTo(Optional<String> leader) {
        if (entries.size() == 1) {
            return Optional.empty();
        }
        routedRequests++;
        outdated |= routedRequests >= LEADER_REFRESH_REQUESTS && nextLeaderRefresh.hasPassed();
        return leader.flatMap(address -> entries.values().stream()
                .filter(entry -> entry.trusted && entry.hasAnswered && entry.failures == 0)
                .map(entry -> entry.node)
                .filter(node -> node.address().equals(address))
                .findFirst());
    }

    synchronized void forgetLeader(Node node) {
        leaders.forget(node.address());
    }

    /** Returns the node at an address that another node has named, or null if it must not be used. */
    synchronized Node learn(String address, Node source) {
        Node node = Node.parse(address, source.encrypted(), Node.PORT_DEFAULT).orElse(null);
        if (node == null || Node.isUrl(address)) {
            return null;
        }
        for (Node known : entries.keySet()) {
            if (known.address().equals(node.address())) {
                return known;
            }
        }
        // AllowPlainPasswords covers only the hosts that the caller chose.
        if (!settings.discovery() || (carriesCredentials && !node.isConfidential())) {
            return null;
        }
        entries.put(node, new Entry(node, false));
        return node;
    }

    /** Describes the pool for the decision after a failure of this node. */
    synchronized RetryState.Alternatives alternativesTo(Node node, RetryState state) {
        if (entries.size() == 1) {
            return RetryState.Alternatives.NONE;
        }
        boolean hasUntried = entries.values().stream()
                .anyMatch(entry -> entry.isHealthy() && !entry.node.equals(node) && !state.wasTried(entry.node));
        return hasUntried ? RetryState.Alternatives.UNTRIED : RetryState.Alternatives.EXHAUSTED;
    }

    /** Picks a healthy node, or the one that failed longest ago if there is none. */
    synchronized Choice pick(Node preferred, RetryState state) {
        List<Entry> healthy = entries.values().stream().filter(Entry::isHealthy).toList();
        Entry picked = Optional.ofNullable(entries.get(preferred))
                .filter(Entry::isHealthy)
                .or(() -> inTurn(healthy, node -> !state.wasTried(node)))
                .or(() -> inTurn(healthy, node -> !state.avoids(node)))
                .or(() -> inTurn(healthy, node -> true))
                .orElseGet(() -> Collections.min(entries.values(), (a, b) -> Long.signum(a.failedAt - b.failedAt)));
        return new Choice(picked.node, picked.trusted, incarnation);
    }

    /**
     * Records the cluster that a node has named as its own, and returns whether that is now the client's. The first
     * one named becomes the client's. Another one replaces it only when all seeds have left it, and not if it is
     * the standby.
     */
    synchronized boolean identified(Node node, String named) {
        Entry entry = entries.get(node);
        if (entry == null) {
            return Objects.equals(named, incarnation);
        }
        incarnation = incarnation == null ? named : incarnation;
        entry.trusted = Objects.equals(named, incarnation);
        if (entry.trusted) {
            entry.otherSite = false;
            return true;
        } else if (!entry.seed) {
            entries.remove(node);
            return false;
        }
        entry.fail();
        if (isOtherSite(named) || entries.values().stream().anyMatch(other -> other.seed && other.trusted)) {
            return false;
        }
        startOver(named);
        return true;
    }

    synchronized Site site(String named) {
        return sitesByIncarnation.getOrDefault(named, Site.alone(named));
    }

    /** Records the role that a node has reported, and turns to its cluster if it is a seed of the new primary. */
    synchronized void learnSite(Node node, String named, Site site) {
        sitesByIncarnation.put(named, site);
        if (!settings.seeds().contains(node) || !isOtherSite(named)) {
            return;
        } else if (!site.isPrimaryFor(site(incarnation))) {
            entries.get(node).otherSite = true;
            return;
        }
        startOver(named);
        // The other seeds may lead to a site that is lost.
        entries.values().stream().filter(other -> !other.node.equals(node)).forEach(other -> {
            other.trusted = false;
            other.fail();
        });
    }

    synchronized void answered(Node node) {
        Entry entry = entries.get(node);
        if (entry != null) {
            entry.failures = 0;
            entry.hasAnswered = true;
        }
    }

    synchronized void failed(Node node) {
        Entry entry = entries.get(node);
        if (entry != null) {
            entry.fail();
            // Another server may take over the address of a node that has stopped.
            entry.trusted &= entry.seed;
            outdated = true;
            if (entry.trusted) {
                // The standby may have been promoted.
                entries.values().forEach(other -> other.otherSite = false);
            }
        }
    }

    /** A single seed defines the cluster, whatever its role. */
    private boolean isOtherSite(String named) {
        boolean related = Objects.equals(site(named).lineage(), site(incarnation).lineage());
        return related && !Objects.equals(named, incarnation) && settings.seeds().size() > 1;
    }

    private void startOver(String named) {
        incarnation = named;
        leaders = new Leaders();
        homes = new Homes();
        entries.clear();
        settings.seeds().forEach(seed -> entries.put(seed, new Entry(seed, true)));
        outdated = true;
        discoveryDelayMs = 0;
    }

    private Optional<Entry> inTurn(List<Entry> healthy, Predicate<Node> eligible) {
        List<Entry> found = healthy.stream().filter(entry -> eligible.test(entry.node)).toList();
        return found.isEmpty() ? Optional.empty() : Optional.of(found.get(Math.floorMod(picks++, found.size())));
    }

    private static final class Entry {
        final Node node;
        final boolean seed;
        boolean trusted;
        boolean hasAnswered;

        /** The seed leads to the standby of the client's cluster, or to a former primary, and has the longest rest. */
        boolean otherSite;

        int failures;
        long failedAt;

        Entry(Node node, boolean seed) {
            this.node = node;
            this.seed = seed;
            trusted = seed;
            hasAnswered = seed;
        }

        void fail() {
            failedAt = System.nanoTime();
            failures = Math.min(failures + 1, REST_DOUBLINGS_MAX + 1);
        }

        boolean isHealthy() {
            int doublings = otherSite ? REST_DOUBLINGS_MAX : hasAnswered ? 0 : failures - 1;
            return failures == 0 || System.nanoTime() - failedAt >= REST.toNanos() << doublings;
        }
    }
}
