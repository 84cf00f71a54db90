package io.phoenixmldb.client.internal.cluster;

import java.util.concurrent.Callable;

/** The source of the header Authorization, which is asked before every attempt. No message quotes the header. */
public interface Credentials {
    String authorization() throws ProblemException;

    static Credentials token(String token) {
        String header = bearer(token);
        return () -> header;
    }

    static Credentials callback(Callable<String> callback) {
        return () -> {
            try {
                return bearer(callback.call());
            } catch (Exception e) {
                if (e instanceof InterruptedException) {
                    Thread.currentThread().interrupt();
                }
                String detail = "the token callback failed, or returned an invalid token (" + e.getClass().getName();
                throw new ProblemException(Problem.of("UNAUTHENTICATED", detail + ")", "see the cause"), e);
            }
        };
    }

    private static String bearer(String token) {
        String stripped = token == null ? "" : token.strip();
        if (!Request.isHeaderValue(stripped) || stripped.contains(" ")) {
            throw new IllegalArgumentException(
                    "the token must be a non-empty string of printable ASCII characters without spaces");
        }
        return "Bearer " + stripped;
    }
}
