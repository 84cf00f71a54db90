package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** The cluster is unreachable, overloaded or without a quorum. The request can be repeated later. */
public final class ClusterUnavailableException extends PhoenixmlException {
    private static final long serialVersionUID = 1;

    ClusterUnavailableException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
