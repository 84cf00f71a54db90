package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.text.Json;
import java.util.Arrays;
import java.util.List;
import java.util.Map;

/** An error from a node's problem document, or one that the client raises itself. */
public record Problem(
        String code,
        String detail,
        String help,
        String retry,
        long retryAfterMs,
        Map<String, String> metadata,
        List<Json> violations) {

    public static Problem from(Json json) {
        return new Problem(
                json.text("code"),
                json.text("detail"),
                json.optionalText("help").orElse(""),
                json.text("retry"),
                Math.min(json.optionalInteger("retryAfterMs").orElse(0), Integer.MAX_VALUE),
                json.has("metadata") ? json.object("metadata").strings() : Map.of(),
                json.has("violations") ? json.list("violations", violation -> violation) : List.of());
    }

    public static Problem of(String code, String detail, String help) {
        String retry = switch (code) {
            case "UNREACHABLE" -> "elsewhere";
            case "TXN_ABORTED" -> "transaction";
            default -> "never";
        };
        return new Problem(code, detail, help, retry, 0, Map.of(), List.of());
    }

    public static Problem resultLost() {
        String detail = "the update was committed, but its response was lost, and its result is no longer stored";
        String help = "do not repeat it; read the documents instead";
        return new Problem("OUTCOME_UNKNOWN", detail, help, "ask", 0, Map.of("committed", "true"), List.of());
    }

    public boolean is(String... codes) {
        return Arrays.asList(codes).contains(code);
    }

    public boolean isRetryable() {
        return retry.equals("after") || retry.equals("elsewhere") || isRoleChanging();
    }

    public boolean endsTransaction() {
        return retry.equals("transaction");
    }

    private boolean isRoleChanging() {
        return is("STANDBY") && "true".equals(metadata.get("changing"));
    }

    /** An election, a restart, a switchover or load, which ends without an operator. A lost quorum does not. */
    boolean isTransient() {
        return is("SHARD_UNAVAILABLE", "CLOCK_UNAVAILABLE", "OVERLOADED", "SHUTTING_DOWN", "FORMING")
                || isRoleChanging()
                || (is("NO_QUORUM") && countNames("answering") > countNames("silent"));
    }

    /** Describes the cluster, and therefore says more than a later failure to reach one node. */
    boolean isOutage() {
        return is("NO_QUORUM", "SHARD_UNAVAILABLE", "CLOCK_UNAVAILABLE", "CONTROL_UNAVAILABLE", "READ_ONLY", "FORMING");
    }

    /** A node reports the timestamp oracle as unavailable only after it has waited for an election there. */
    boolean hasLostQuorum() {
        return is("CLOCK_UNAVAILABLE") || is("NO_QUORUM") && !isTransient();
    }

    boolean reportsSilentPeers() {
        return is("NO_QUORUM") && countNames("silent") > 0;
    }

    /** A node that answers this way would not return the topology either. */
    boolean preventsDiscovery() {
        return is("FORMING", "NOT_INITIALISED", "SHUTTING_DOWN", "TLS_REQUIRED", "UNAUTHENTICATED");
    }

    /** A write that fails this way may have been applied, or may still be. */
    boolean leavesInDoubt() {
        return is("SHARD_UNAVAILABLE", "CONTROL_UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED", "OUTCOME_UNKNOWN",
                "INTERNAL");
    }

    /** Holds for all attempts of a write: it is the recorded outcome, or no node accepts the write. */
    boolean settles() {
        return is("DOCUMENT_EXISTS", "DOCUMENT_NOT_FOUND", "VERSION_CONFLICT", "CONTAINER_EXISTS", "INVALID_ARGUMENT",
                "MALFORMED_DOCUMENT", "SHARD_KEY_MISSING", "SHARD_KEY_AMBIGUOUS", "INDEX_EXISTS", "TOO_LARGE",
                "SCHEMA_VIOLATION");
    }

    private long countNames(String key) {
        return Arrays.stream(metadata.getOrDefault(key, "").split(",")).filter(name -> !name.isEmpty()).count();
    }
}
