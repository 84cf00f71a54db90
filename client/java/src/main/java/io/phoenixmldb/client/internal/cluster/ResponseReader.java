package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Response;
import java.io.IOException;

/** Reads a successful response. A failure in here fails the attempt, which may then be retried. */
@FunctionalInterface
public interface ResponseReader<T> {
    T read(Response response) throws IOException, ProblemException;
}
