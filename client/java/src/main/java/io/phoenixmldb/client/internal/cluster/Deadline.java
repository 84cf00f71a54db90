package io.phoenixmldb.client.internal.cluster;

import java.time.Duration;

/** A point on the monotonic clock. */
record Deadline(long nanos) {
    static Deadline after(Duration duration) {
        return new Deadline(System.nanoTime() + duration.toNanos());
    }

    Duration remaining() {
        return Duration.ofNanos(Math.max(0, nanos - System.nanoTime()));
    }

    boolean hasPassed() {
        return remaining().isZero();
    }

    Deadline atMost(Duration duration) {
        return remaining().compareTo(duration) <= 0 ? this : after(duration);
    }
}
