package io.phoenixmldb.client.internal.cluster;

import java.time.Duration;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The daemon threads of a client, which exist only while it is in use. Tasks are dropped once it is closed. */
final class Background {
    private static final long IDLE_S = 30;

    /** Shorter than the delays of a {@link Watchdog}. */
    private static final long PACE_MS = 500;

    private final ScheduledThreadPoolExecutor timer =
            new ScheduledThreadPoolExecutor(1, Background::daemon, new ThreadPoolExecutor.DiscardPolicy());

    /** Each call in progress needs at most one of these threads, for a health check. */
    private final ExecutorService workers = new ThreadPoolExecutor(0, Integer.MAX_VALUE, IDLE_S, TimeUnit.SECONDS,
            new SynchronousQueue<>(), Background::daemon, new ThreadPoolExecutor.DiscardPolicy());

    private volatile Future<?> pacer = CompletableFuture.completedFuture(null);

    Background() {
        timer.setRemoveOnCancelPolicy(true);
        timer.setKeepAliveTime(IDLE_S, TimeUnit.SECONDS);
        timer.allowCoreThreadTimeOut(true);
    }

    /** The task must not block. */
    Future<?> schedule(Duration delay, Runnable task) {
        // A task that becomes the earliest wakes the timer's thread. Without an earlier one, every call would do so.
        if (pacer.isDone()) {
            pacer = timer.schedule(() -> {}, PACE_MS, TimeUnit.MILLISECONDS);
        }
        return timer.schedule(task, delay.toNanos(), TimeUnit.NANOSECONDS);
    }

    void execute(Runnable task) {
        workers.execute(task);
    }

    void close() {
        timer.shutdownNow();
        workers.shutdownNow();
    }

    /** Waits for a latch or a timeout. An interrupt ends the wait, and stays set. */
    static void await(CountDownLatch latch, Duration timeout) {
        try {
            latch.await(timeout.toNanos(), TimeUnit.NANOSECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private static Thread daemon(Runnable task) {
        var thread = new Thread(task, "phoenixmldb-client");
        thread.setDaemon(true);
        return thread;
    }
}
