package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** Another document has the same value in a unique index. Nothing was stored, and a retry would fail again. */
public final class UniqueViolationException extends PhoenixmlException {
    private static final long serialVersionUID = 1;

    UniqueViolationException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
