package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** A conditional write has found another version, or an existing document. Read the document again. */
public final class ConditionFailedException extends PhoenixmlException {
    private static final long serialVersionUID = 1;

    ConditionFailedException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
