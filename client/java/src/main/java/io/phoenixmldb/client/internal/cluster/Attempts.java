package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Body;
import io.phoenixmldb.client.internal.http.ConnectionPool;
import io.phoenixmldb.client.internal.http.Exchange;
import io.phoenixmldb.client.internal.http.Node;
import io.phoenixmldb.client.internal.http.Response;
import io.phoenixmldb.client.internal.text.JsonException;
import java.io.IOException;
import java.io.OutputStream;
import java.net.NoRouteToHostException;
import java.net.SocketTimeoutException;
import java.time.Duration;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.concurrent.Future;

/** Sends a request once to one node, and classifies its failure. */
final class Attempts {
    static final String CLUSTER_HEADER = "Phoenixml-Cluster";

    /** Far above any problem document. */
    private static final int PROBLEM_BYTES_MAX = 1 << 20;

    private final ConnectionPool connections;
    private final NodePool nodes;
    private final Background background;
    private volatile boolean hasSeenProxy;

    Attempts(ConnectionPool connections, NodePool nodes, Background background) {
        this.connections = connections;
        this.nodes = nodes;
        this.background = background;
    }

    <T> T run(Node node, Request request, ResponseReader<T> reader, Duration healthTimeout, Deadline deadline)
            throws Failure {
        var exchange = new Exchange(connections, node);
        var watchdog = new Watchdog(background, exchange, () -> isAlive(node, healthTimeout));
        boolean detached = false;
        watchdog.start(deadline);
        try {
            Response response = exchange.send(request.method, request.target(), request.headers, request.body);
            clusterOf(response).ifPresent(named -> nodes.identified(node, named));
            // A node sends neither header.
            if (response.header("Server").isPresent() || response.header("Via").isPresent()) {
                hasSeenProxy = true;
            }
            boolean hasOutcomes = request.listsRejections && response.status() == 422 && isProblem(response);
            if (response.status() >= 300 && !hasOutcomes) {
                throw rejection(request, response, exchange.wasSent());
            }
            T value = reader.read(response);
            detached = response.isDetached();
            return value;
        } catch (ProblemException e) {
            throw new Failure(Failure.Kind.ANSWERED, e.problem());
        } catch (JsonException e) {
            throw new Failure(Failure.Kind.LOST, "invalid response: " + e.getMessage(), exchange.wasSent(), e);
        } catch (IOException e) {
            boolean silent = watchdog.foundSilent();
            String reason = silent || deadline.hasPassed() ? "no response" : Objects.toString(e.getMessage(), "closed");
            throw new Failure(silent ? Failure.Kind.SILENT : Failure.Kind.LOST, reason, exchange.wasSent(), e);
        } finally {
            watchdog.stop();
            if (!detached) {
                exchange.abort();
            }
        }
    }

    boolean hasSeenProxy() {
        return hasSeenProxy;
    }

    static Optional<String> clusterOf(Response response) {
        return response.header(CLUSTER_HEADER).filter(Request::isHeaderValue);
    }

    private static boolean isProblem(Response response) {
        return response.header("Content-Type").orElse("").startsWith("application/problem+json");
    }

    private Failure rejection(Request request, Response response, boolean sent) throws IOException {
        int status = response.status();
        if (!isProblem(response)) {
            if (status == 413 || status == 414 || status == 431) {
                return new Failure(Failure.Kind.GATEWAY, Problem.of("TOO_LARGE",
                        response.node().address() + " rejected the request as too large, with HTTP status " + status,
                        "shorten the request, or raise the limit of the proxy in front of the cluster"));
            }
            String reason = "HTTP status " + status + " without a problem document";
            return new Failure(Failure.Kind.LOST, reason, sent && status >= 500, null);
        }
        Problem problem = Problem.from(request.listsRejections ? response.json() : response.json(PROBLEM_BYTES_MAX));
        String meant = request.headers.get(CLUSTER_HEADER);
        String named = clusterOf(response).orElse(null);
        // A node of the client's cluster can pass on the same code from a peer.
        if (!problem.is("WRONG_CLUSTER") || meant == null || meant.equals(named)) {
            return new Failure(Failure.Kind.ANSWERED, problem);
        } else if (named == null) {
            nodes.identified(response.node(), null);
        }
        return Failure.foreign();
    }

    private boolean isAlive(Node node, Duration timeout) {
        var exchange = new Exchange(connections, node);
        Deadline deadline = Deadline.after(timeout);
        Future<?> expiry = background.schedule(timeout, exchange::abort);
        try {
            exchange.send("GET", "/health", Map.of(), Body.EMPTY).body().transferTo(OutputStream.nullOutputStream());
            return true;
        } catch (SocketTimeoutException | NoRouteToHostException e) {
            return false;
        } catch (IOException e) {
            // A node that refuses or closes connections may be finishing its requests before it stops.
            return !deadline.hasPassed();
        } finally {
            expiry.cancel(false);
            exchange.abort();
        }
    }
}
