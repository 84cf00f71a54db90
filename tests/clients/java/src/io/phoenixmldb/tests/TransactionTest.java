package io.phoenixmldb.tests;

import static io.phoenixmldb.tests.Failures.assertCode;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;

import io.phoenixmldb.client.ChangeEvent;
import io.phoenixmldb.client.ChangeFeed;
import io.phoenixmldb.client.Content;
import io.phoenixmldb.client.Transaction;
import io.phoenixmldb.client.TransactionOptions;
import io.phoenixmldb.client.WatchOptions;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicBoolean;
import org.junit.jupiter.api.Test;

/** Transactions, and how the change feed reports them. */
final class TransactionTest extends ClusterFixture {
    @Test
    void anExceptionRollsBack() {
        assertThrows(ArithmeticException.class, () -> db.runInTransaction(txn -> {
            txn.put(container, "a", "<a/>");
            assertEquals("<a/>", txn.get(container, "a").text());
            throw new ArithmeticException();
        }));
        assertFalse(db.exists(container, "a"));
    }

    @Test
    void aCallbackRunsAgainIfItsReadIsOutdated() {
        db.put(container, "a", "<old/>");
        var first = new AtomicBoolean(true);
        db.runInTransaction(txn -> {
            txn.put(container, "copy", txn.get(container, "a").text());
            if (first.getAndSet(false)) {
                db.put(container, "a", "<new/>");
            }
        });
        assertEquals("<new/>", text("copy"));
    }

    @Test
    void aReadForUpdateDetectsAConflictEarly() {
        try (Transaction txn = db.begin()) {
            assertFalse(txn.exists(container, "a"));
            db.put(container, "a", "<a/>");
            assertCode("TXN_CONFLICT", () -> txn.getForUpdate(container, "a"));
        }
    }

    @Test
    void theFeedDeliversACommitAndResumesWithinIt() {
        ChangeFeed feed = db.watch(container, WatchOptions.defaults().prefix("a&").withContent());
        db.put(container, "a", "<ignored/>");
        Transaction txn = db.begin();
        txn.put(container, "a&1", "<a/>");
        txn.put(container, "a&2", Content.of(new byte[] {1}).binary("a/b"));
        long version = txn.commit();
        assertThrows(IllegalStateException.class, txn::rollback);
        assertThrows(IllegalStateException.class, () -> txn.delete(container, "a"));
        db.delete(container, "a&1");

        ChangeEvent first = feed.take();
        assertEquals(Optional.of("<a/>"), first.content());
        assertEquals(version, first.version());
        assertFalse(first.endsCommit());
        assertEquals(Optional.of(ByteBuffer.wrap(new byte[] {1})), feed.take().binaryContent());
        assertEquals(ChangeEvent.Kind.DELETE, feed.take().kind());
        assertEquals(List.of(), feed.poll(Duration.ZERO).events());

        ChangeFeed resumed = db.watch(container, WatchOptions.defaults().after(first.cursor()).pageSize(1));
        assertEquals("a&2 a&1", resumed.take().name() + " " + resumed.take().name());
        assertCode("INVALID_ARGUMENT", () -> db.watch(container, WatchOptions.defaults().after("invalid")));
    }
}
