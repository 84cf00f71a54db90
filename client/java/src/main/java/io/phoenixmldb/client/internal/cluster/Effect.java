package io.phoenixmldb.client.internal.cluster;

/** What a request changes, which decides whether a rejection also covers its earlier attempts. */
public enum Effect {
    NONE,
    WRITE,
    /** Here {@code CONTAINER_NOT_FOUND} comes from the controllers, not from a node that lags. */
    CONTAINER_WRITE,
    /** An updating query or a patch in a transaction, which cannot be repeated once it may have run. */
    UPDATE,
    /** A write in a transaction that the node runs. Its write ID identifies a commit, but a failure is not recorded. */
    PATCH,
    /** Like a patch, for an update. It is also repeated after a conflict, an abort or a timeout. */
    AUTOCOMMIT,
    COMMIT
}
