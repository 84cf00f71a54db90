package io.phoenixmldb.client;

/** What happens to a write that violates a schema. */
public enum ValidationMode {
    /** It fails with {@code SCHEMA_VIOLATION}. */
    STRICT,
    /** It is stored, and its result has warnings. */
    WARN
}
