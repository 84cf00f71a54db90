package io.phoenixmldb.client;

import io.phoenixmldb.client.internal.cluster.Problem;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Optional;

/** Waits for an index to become complete. */
final class IndexBuild {
    // The index of a small container is complete at the first look, and a long build is checked once a second.
    private static final long POLL_MIN_MS = 50;
    private static final long POLL_MAX_MS = 1000;

    private IndexBuild() {}

    /** Quotes a value in a suggested command. Invisible characters become escapes, because a terminal obeys them. */
    private static String shellWord(String text) {
        if (text.matches("[\\w./@-]+")) {
            return text;
        }
        StringBuilder word = new StringBuilder("'");
        text.codePoints().forEach(character -> {
            if (Character.isISOControl(character) || Character.getType(character) == Character.FORMAT) {
                for (byte part : Character.toString(character).getBytes(StandardCharsets.UTF_8)) {
                    word.append(String.format("'$'\\%03o''", part));
                }
            } else {
                word.append(character == '\'' ? "'\\''" : Character.toString(character));
            }
        });
        return word.append('\'').toString();
    }

    static IndexInfo await(PhoenixmlClient client, String container, IndexInfo index, Duration timeout) {
        Arguments.require(!timeout.isNegative(), "timeout must not be negative");
        long startedNanos = System.nanoTime();
        long seenNanos = startedNanos;
        for (long pauseMs = POLL_MIN_MS; ; pauseMs = Math.min(2 * pauseMs, POLL_MAX_MS)) {
            Optional<IndexInfo> listed = client.indexes(container).stream()
                    .filter(other -> other.name().equals(index.name()) && other.definition().equals(index.definition()))
                    .findAny();
            String state = listed.map(IndexInfo::state).orElse("");
            if (state.equals("complete")) {
                return listed.get();
            } else if (state.equals("failed")) {
                // The code with which the index rejects a write.
                String code = index.definition().endsWith(" unique") ? "UNIQUE_VIOLATION" : "SCHEMA_VIOLATION";
                throw failure(code, index, "could not be built: " + listed.get().failure().orElse(""),
                        "correct the documents, and run: phoenixmldb-cluster index rebuild " + container + " "
                                + shellWord(index.name()));
            } else if (state.equals("cancelled")) {
                throw failure("CANCELLED", index, "was cancelled during its build",
                        "resume it with: phoenixmldb-cluster index rebuild " + container);
            } else if (listed.isPresent()) {
                seenNanos = System.nanoTime();
            } else if (hasPassed(client.transport.settings().requestTimeout(), seenNanos)) {
                // Until then, the node may not have heard of the index yet.
                throw failure("INDEX_NOT_FOUND", index, "was dropped during its build", "create it again");
            }
            if (hasPassed(timeout, startedNanos)) {
                throw failure("DEADLINE_EXCEEDED", index, "is not complete after " + timeout.toMillis() + " ms",
                        "the build continues; check it with indexes()");
            }
            client.transport.pause(pauseMs);
        }
    }

    private static boolean hasPassed(Duration period, long sinceNanos) {
        return Duration.ofNanos(System.nanoTime() - sinceNanos).compareTo(period) >= 0;
    }

    private static PhoenixmlException failure(String code, IndexInfo index, String what, String help) {
        return PhoenixmlException.of(Problem.of(code, "index \"" + index.name() + "\" " + what, help), null);
    }
}
