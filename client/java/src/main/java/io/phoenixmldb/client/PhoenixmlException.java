package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;
import io.phoenixmldb.client.internal.cluster.ProblemException;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** A failed call. Automatic retries have already been made. */
public class PhoenixmlException extends RuntimeException {
    private static final long serialVersionUID = 1;

    /** The error code. */
    private final String code;

    /** The details that the server has sent. */
    private final HashMap<String, String> metadata;

    /** The reasons for a {@code SCHEMA_VIOLATION}. */
    private final SchemaViolation[] violations;

    private final transient Problem problem;

    PhoenixmlException(Problem problem, Throwable cause) {
        super(message(problem), cause);
        this.problem = problem;
        code = problem.code();
        metadata = new HashMap<>(problem.metadata());
        violations = problem.violations().stream().map(SchemaViolation::from).toArray(SchemaViolation[]::new);
    }

    /**
     * Returns the server's error code, such as {@code MALFORMED_DOCUMENT}. The client adds {@code UNREACHABLE}, and
     * uses {@code CANCELLED} if it is closed or the thread is interrupted.
     */
    public String code() {
        return code;
    }

    /** Returns details that depend on the code, such as {@code xquery_code}, {@code line} and {@code column}. */
    public Map<String, String> metadata() {
        return Collections.unmodifiableMap(metadata);
    }

    /** Returns the reasons for a {@code SCHEMA_VIOLATION}, or an empty list. */
    public List<SchemaViolation> violations() {
        return List.of(violations);
    }

    Problem problem() {
        return problem != null ? problem : Problem.of(code, getMessage(), "");
    }

    static PhoenixmlException of(ProblemException failure) {
        return of(failure.problem(), failure.getCause());
    }

    static PhoenixmlException of(Problem problem, Throwable cause) {
        return switch (problem.code()) {
            case "DOCUMENT_NOT_FOUND" -> new DocumentNotFoundException(problem, cause);
            case "DOCUMENT_EXISTS", "VERSION_CONFLICT" -> new ConditionFailedException(problem, cause);
            case "UNIQUE_VIOLATION" -> new UniqueViolationException(problem, cause);
            case "QUERY_STATIC", "QUERY_DYNAMIC", "QUERY_LIMIT", "QUERY_KILLED", "TOO_MANY_RESULTS" ->
                    new QueryException(problem, cause);
            case "TXN_CONFLICT", "TXN_ABORTED", "TXN_TIMEOUT", "TXN_NOT_FOUND" ->
                    new TransactionException(problem, cause);
            case "OUTCOME_UNKNOWN" -> new OutcomeUnknownException(problem, cause);
            default -> problem.isRetryable()
                    ? new ClusterUnavailableException(problem, cause)
                    : new PhoenixmlException(problem, cause);
        };
    }

    private static String message(Problem problem) {
        Map<String, String> details = problem.metadata();
        if ("update".equals(details.get("needs"))) {
            return "this query updates documents; run it with update()";
        }
        String message = problem.detail();
        if (details.containsKey("xquery_code")) {
            message = details.get("xquery_code") + ": " + message;
            if (details.containsKey("line") && details.containsKey("column")) {
                message += " (line " + details.get("line") + ", column " + details.get("column") + ")";
            }
        }
        return problem.help().isEmpty() ? message : message + "; " + problem.help();
    }
}
