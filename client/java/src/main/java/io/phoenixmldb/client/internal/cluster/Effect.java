package io.phoenixmldb.client.internal.cluster;

/** What a request changes, which decides whether a rejection also covers its earlier attempts. */
public enum Effect {
    NONE,
    WRITE,
    /** Here {@code CONTAINER_NOT_FOUND} comes from the controllers, not from a node that lags. */
    CONTAINER_WRITE,
    /** An updating query. Its result is not stored, so it cannot be repeated once it may have run. */
    UPDATE,
    COMMIT
}
