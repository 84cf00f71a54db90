package io.phoenixmldb.client.internal.cluster;

import io.phoenixmldb.client.internal.http.Exchange;
import java.time.Duration;
import java.util.concurrent.Future;
import java.util.function.BooleanSupplier;

/** Aborts an exchange at its deadline, or when its node stops answering health checks. */
final class Watchdog {
    /** A frozen process still accepts connections, so an exchange this slow triggers a health check. */
    private static final Duration CHECK_INTERVAL = Duration.ofSeconds(1);

    private final Background background;
    private final Exchange exchange;
    private final BooleanSupplier isAlive;
    private Future<?> expiry;
    private Future<?> check;
    private boolean stopped;
    private volatile boolean silent;

    Watchdog(Background background, Exchange exchange, BooleanSupplier isAlive) {
        this.background = background;
        this.exchange = exchange;
        this.isAlive = isAlive;
    }

    synchronized void start(Deadline deadline) {
        expiry = background.schedule(deadline.remaining(), exchange::abort);
        scheduleCheck();
    }

    synchronized void stop() {
        stopped = true;
        expiry.cancel(false);
        check.cancel(false);
    }

    boolean foundSilent() {
        return silent;
    }

    private void scheduleCheck() {
        check = background.schedule(CHECK_INTERVAL, () -> background.execute(() -> checked(isAlive.getAsBoolean())));
    }

    private synchronized void checked(boolean alive) {
        if (stopped) {
            return;
        }
        if (alive) {
            scheduleCheck();
        } else {
            silent = true;
            exchange.abort();
        }
    }
}
