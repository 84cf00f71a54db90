package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;

/** The container has no document of this name. */
public final class DocumentNotFoundException extends PhoenixmlException {
    private static final long serialVersionUID = 1;

    DocumentNotFoundException(Problem problem, Throwable cause) {
        super(problem, cause);
    }
}
