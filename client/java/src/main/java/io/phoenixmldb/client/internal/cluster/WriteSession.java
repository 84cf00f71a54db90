package io.phoenixmldb.client.internal.cluster;

import java.util.SortedSet;
import java.util.TreeSet;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * Numbers writes so that a retried one is applied once. Shards remember the outcome of each number until a later write
 * reports that it is no longer in flight.
 */
public final class WriteSession {
    private final String id = UUID.randomUUID().toString().replace("-", "");
    private final SortedSet<Long> inFlight = new TreeSet<>();
    private long last;

    synchronized Ticket begin() {
        inFlight.add(++last);
        return new Ticket(last);
    }

    /** The number of one write, which is in flight until it is closed. */
    final class Ticket implements AutoCloseable {
        private final long sequence;
        private final long begunNanos = System.nanoTime();
        private final long begunMs = System.currentTimeMillis();

        private Ticket(long sequence) {
            this.sequence = sequence;
        }

        String writeId() {
            // The monotonic clock stops while the machine sleeps, and the wall clock may be set back.
            long ageMs = Math.max(
                    TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - begunNanos),
                    System.currentTimeMillis() - begunMs);
            synchronized (WriteSession.this) {
                return id + "." + sequence + "." + inFlight.first() + "." + ageMs;
            }
        }

        @Override
        public void close() {
            synchronized (WriteSession.this) {
                inFlight.remove(sequence);
            }
        }
    }
}
