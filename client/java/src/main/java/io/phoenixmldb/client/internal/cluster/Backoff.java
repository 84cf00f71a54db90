package io.phoenixmldb.client.internal.cluster;

import java.util.concurrent.ThreadLocalRandom;

/** The delays between the attempts of one call, in milliseconds. */
public final class Backoff {
    /** Keeps clients that fail together from returning together. */
    private static final double JITTER = 0.2;

    /** Spreads the clients that an overloaded node has asked for the same delay. */
    private static final double OVERLOAD_JITTER = 0.5;

    /** The end of an election should be noticed soon. */
    private static final long UNCOUNTED_MS_MAX = 1000;

    private final int retries;
    private final long delayMaxMs;
    private long nextMs;
    private int used;

    private Backoff(int retries, long firstMs, long delayMaxMs) {
        this.retries = retries;
        this.delayMaxMs = delayMaxMs;
        nextMs = firstMs;
    }

    public static Backoff afterFailures(int retries) {
        return new Backoff(retries, 100, 2000);
    }

    /** Starts lower, because the competing commit takes only a few milliseconds. */
    public static Backoff afterConflicts(int retries) {
        return new Backoff(retries, 10, 500);
    }

    /** Lengthens a delay after {@code OVERLOADED} to at least what the server asks for. */
    public static long respectingOverload(long plannedMs, Problem problem) {
        double factor = 1 + ThreadLocalRandom.current().nextDouble(OVERLOAD_JITTER);
        return problem.is("OVERLOADED") ? Math.max(plannedMs, (long) (problem.retryAfterMs() * factor)) : plannedMs;
    }

    public boolean isExhausted() {
        return used >= retries;
    }

    /** The delay after a failure, which uses up one retry. */
    public long nextCounted() {
        used++;
        return advance(delayMaxMs);
    }

    /** The delay during an election or overload. */
    public long nextUncounted() {
        return advance(UNCOUNTED_MS_MAX);
    }

    boolean allowsRetries() {
        return retries > 0;
    }

    private long advance(long limitMs) {
        long nominal = Math.min(nextMs, limitMs);
        nextMs = Math.min(nextMs * 2, delayMaxMs);
        return Math.round(nominal * ThreadLocalRandom.current().nextDouble(1 - JITTER, 1 + JITTER));
    }
}
