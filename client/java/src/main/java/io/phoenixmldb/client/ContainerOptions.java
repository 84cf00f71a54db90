package io.phoenixmldb.client;

import java.util.List;
import java.util.Map;

/** The settings of a new container. Each method returns a changed copy. */
public final class ContainerOptions extends ContainerRules<ContainerOptions> {
    private ContainerOptions(Map<String, Object> members) {
        super(members);
    }

    /** Shards documents by name, and declares no indexes or schemas. */
    public static ContainerOptions defaults() {
        return new ContainerOptions(Map.of());
    }

    /** Stores documents with the same value at this path on the same shard. */
    public ContainerOptions shardKeyPath(String path) {
        return with("shardKeyPath", path);
    }

    /** Sets whether whitespace between elements is kept, as it is by default. */
    public ContainerOptions preserveWhitespace(boolean preserve) {
        return with("preserveWhitespace", preserve);
    }

    /** Declares indexes, such as {@code line/price} or {@code date as dateTime}. */
    public ContainerOptions indexes(String... definitions) {
        return with("indexes", List.of(definitions));
    }

    /** Sets whether the container starts on one shard, and spreads only as it grows. It cannot be changed later. */
    public ContainerOptions compact(boolean compact) {
        return with("compact", compact);
    }

    /** Keeps each shard key on the same shard as in an existing container, and is compact if that one is. */
    public ContainerOptions colocateWith(String container) {
        Arguments.require(!container.isEmpty(), "colocateWith must name a container");
        return with("colocateWith", container);
    }

    // Compiled programs link to this return type.
    @Override
    public ContainerOptions xmlSchema(String document) {
        return super.xmlSchema(document);
    }

    @Override
    ContainerOptions with(String name, Object value) {
        return new ContainerOptions(Arguments.with(members, name, value));
    }
}
