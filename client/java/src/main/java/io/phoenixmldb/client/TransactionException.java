package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** A transaction has ended without changing anything, for example after a conflict. Begin a new one. */
public final class TransactionException extends PhoenixmlException {
    private static final long serialVersionUID = 1;

    TransactionException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
