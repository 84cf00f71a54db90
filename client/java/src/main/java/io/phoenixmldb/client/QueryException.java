package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** A query is invalid, has failed or has exceeded a limit. {@link #metadata} has the XQuery code and the position. */
public final class QueryException extends PhoenixmlException {
    private static final long serialVersionUID = 1;

    QueryException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
