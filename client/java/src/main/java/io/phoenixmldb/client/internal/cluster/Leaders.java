package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.text.Json;
import io.phoenixmldb.client.internal.text.JsonException;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.Set;
import java.util.TreeMap;

/** Which node leads which shard. An outdated entry costs one hop, because any node forwards a request. */
final class Leaders {
    private record Shard(long hashLast, String leader) {}

    /** By their first hash. */
    private final NavigableMap<Long, Shard> shards = new TreeMap<>(Long::compareUnsigned);

    /** The names by which the documents of renamed and co-located containers are hashed. */
    private final Map<String, String> originalNames = new HashMap<>();

    private final Set<String> compactContainers = new HashSet<>();

    /** Describes the topology, whereas {@link #shards} lacks those without a known leader. */
    private boolean hasOneShard;

    /** A malformed topology has no leaders. */
    static Leaders from(Json topology) {
        var leaders = new Leaders();
        try {
            Map<String, String> addresses = new HashMap<>();
            for (Json node : topology.list("nodes", node -> node)) {
                addresses.put(node.text("name"), node.text("clientAddress").toLowerCase(Locale.ROOT));
            }
            List<Json> listed = topology.list("shards", shard -> shard);
            leaders.hasOneShard = listed.size() == 1;
            for (Json shard : listed) {
                // A node may not know the leaders yet. The first replica is the preferred one.
                shard.optionalText("leader")
                        .filter(name -> !name.isEmpty())
                        .or(() -> shard.texts("replicas").stream().findFirst())
                        .map(addresses::get)
                        .ifPresent(address -> leaders.add(shard, address));
            }
            if (topology.has("originalNames")) {
                leaders.originalNames.putAll(topology.object("originalNames").strings());
            }
            if (topology.has("compactContainers")) {
                leaders.compactContainers.addAll(topology.texts("compactContainers"));
            }
            return leaders;
        } catch (JsonException | NumberFormatException e) {
            return new Leaders();
        }
    }

    /** Returns the address of the leader of a document's shard, if it is known. */
    Optional<String> of(String container, String name) {
        String placementName = originalNames.getOrDefault(container, container);
        OptionalLong hash = compactContainers.contains(container)
                ? DocumentHash.ofCompact(placementName, name)
                : DocumentHash.of(placementName, name);
        return hash.isPresent() ? of(hash.getAsLong()) : Optional.empty();
    }

    /** Returns the address of the leader of the shard with this hash, if it is known. */
    Optional<String> of(long hash) {
        return Optional.ofNullable(shards.floorEntry(hash))
                .map(Map.Entry::getValue)
                .filter(shard -> Long.compareUnsigned(hash, shard.hashLast()) <= 0)
                .map(Shard::leader);
    }

    boolean hasOneShard() {
        return hasOneShard;
    }

    void forget(String address) {
        shards.values().removeIf(shard -> shard.leader().equals(address));
    }

    private void add(Json shard, String leader) {
        long first = Long.parseUnsignedLong(shard.text("hashFirst"));
        shards.put(first, new Shard(Long.parseUnsignedLong(shard.text("hashLast")), leader));
    }
}
