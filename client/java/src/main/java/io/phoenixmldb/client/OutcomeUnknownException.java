package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** A write or commit may have been applied. Check whether it was before you repeat it. */
public final class OutcomeUnknownException extends PhoenixmlException {
    private static final long serialVersionUID = 1;

    OutcomeUnknownException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
