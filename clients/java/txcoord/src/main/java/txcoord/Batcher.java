// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.lang.foreign.ValueLayout.JAVA_LONG;

import java.lang.foreign.MemorySegment;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;

/**
 * Passes the orders of a txc_batcher_t to the threads of its calls. The library decides which calls form a batch, and
 * txc_batcher.h describes the events and the orders. None of its functions waits, so they pin no virtual thread.
 */
final class Batcher {
    /** As txc_batch_event_t. */
    enum Event {
        TICK, ARRIVES, LEAVES, CLAIMS, SUCCEEDED, UNDONE, WITHDRAWN, SPOILED, COMMITTED, ROLLED_BACK, IN_DOUBT
    }

    /** As txc_batch_verb_t, which does not use the value 0. */
    enum Order { NONE, BEGIN, RUN, RUN_GUARDED, GRANTED, DENIED, COMMIT, ROLL_BACK, OUTCOME, OWN_ERROR, ALONE, BREAK }

    private static final Libtxcoord.BatcherFunctions C = Libtxcoord.batcherFunctions();
    private static final Order[] ORDERS = Order.values();
    /** The fields of txc_batch_order_t, and their number. */
    private static final int VERB = 0, CALL = 1, FIRST = 2, FIELDS = 3;
    private static final long NEVER = Long.MAX_VALUE;

    private final MemorySegment batcher;
    private final long origin = System.nanoTime();
    /** Its thread exists only while calls wait. A lone caller never starts it. */
    private final ScheduledThreadPoolExecutor timer = new ScheduledThreadPoolExecutor(1,
            Thread.ofPlatform().name("txcoord batches").daemon().inheritInheritableThreadLocals(false).factory());

    /** The lock guards the library's object, the fields below, and those of all seats. */
    private final ReentrantLock lock = new ReentrantLock();
    private final Map<Long, Seat> seats = new HashMap<>();
    private long lastNumber;
    private Future<?> tick;
    private long tickMs = NEVER;

    Batcher() {
        MemorySegment made = C.txc_batcher_new();
        if (made == null) throw new OutOfMemoryError("txcoord has no memory for its batches");
        batcher = Downcalls.owned(made, C::txc_batcher_destroy);
        timer.setRemoveOnCancelPolicy(true);
        timer.setKeepAliveTime(1, TimeUnit.SECONDS);
        timer.allowCoreThreadTimeOut(true);
    }

    BatchCounts counts() {
        lock.lock();
        try {
            return C.txc_batcher_counts(batcher);
        } finally {
            lock.unlock();
        }
    }

    /** One try of a call. A seat that is alone has left the library, or has never arrived, and answers by itself. */
    final class Seat {
        /** The transaction of the batch. The seat that must begin it sets it. */
        volatile TxcTransaction shared;

        private long number;
        private volatile boolean isAlone = true;
        private boolean isFirst, isRunning, wasDenied;
        private Thread waiter;
        private volatile Order order = Order.NONE;

        /** Returns the order that gives the turn, or ALONE. NONE: the deadline or an interrupt has come first. */
        Order awaitTurn(String kind, long deadline) {
            lock.lock();
            try {
                number = ++lastNumber;
                waiter = Thread.currentThread();
                isAlone = false;
                seats.put(number, this);
                if (step(Event.ARRIVES, number, kind) < 0) take(Order.ALONE);
            } finally {
                lock.unlock();
            }

            for (long left; order == Order.NONE; LockSupport.parkNanos(this, left)) {
                left = deadline - System.nanoTime();
                if (left <= 0 || Thread.currentThread().isInterrupted()) return leave();
            }
            return order;
        }

        private Order leave() {
            lock.lock();
            try {
                if (order != Order.NONE) return order;
                seats.remove(number);
                step(Event.LEAVES, number, null);
                return Order.NONE;
            } finally {
                lock.unlock();
            }
        }

        boolean isAlone() {
            return isAlone;
        }

        /** True if no other call has used the transaction before this one. */
        boolean isFirst() {
            return isFirst;
        }

        /** Asks for the transaction as the call's own. Returns false if the call must run again. Any thread may ask. */
        boolean claim() {
            lock.lock();
            try {
                if (isRunning && !wasDenied) step(Event.CLAIMS, number, null);
                return !wasDenied;
            } finally {
                lock.unlock();
            }
        }

        /** Reports the end of the turn or of the batch, and waits for the next order. An interrupt changes nothing. */
        Order report(Event event) {
            lock.lock();
            try {
                if (isAlone) return answerAlone(event);
                // Another thread of the call can claim just before the end of the turn.
                boolean keepsDeniedWork = wasDenied && (event == Event.SUCCEEDED || event == Event.UNDONE);
                isRunning = false;
                waiter = Thread.currentThread();
                order = Order.NONE;
                if (step(keepsDeniedWork ? Event.SPOILED : event, number, null) < 0) {
                    throw new AssertionError("the batcher has refused " + event);
                }
            } finally {
                lock.unlock();
            }

            boolean wasInterrupted = false;
            while (order == Order.NONE) {
                wasInterrupted |= Thread.interrupted();
                LockSupport.park(this);
            }
            if (wasInterrupted) Thread.currentThread().interrupt();
            return order;
        }

        private static Order answerAlone(Event event) {
            return switch (event) {
                case SUCCEEDED -> Order.COMMIT;
                case UNDONE, WITHDRAWN, SPOILED -> Order.ROLL_BACK;
                default -> Order.OUTCOME;
            };
        }

        private void take(Order given) {
            switch (given) {
                case BEGIN, RUN, RUN_GUARDED -> {
                    isFirst = given == Order.BEGIN;
                    isRunning = true;
                }
                case DENIED -> wasDenied = true;
                case GRANTED, ALONE -> {
                    isAlone = true;
                    isRunning = false;
                    seats.remove(number);
                }
                case OUTCOME, OWN_ERROR, BREAK -> seats.remove(number);
                case NONE, COMMIT, ROLL_BACK -> { }
            }
            if (given == Order.GRANTED || given == Order.DENIED) return;
            order = given;
            if (waiter != Thread.currentThread()) LockSupport.unpark(waiter);
        }
    }

    /** Passes an event to the library, and its orders to the seats. Returns the library's result. */
    private int step(Event event, long number, String kind) {
        long nowMs = TimeUnit.NANOSECONDS.toMillis(System.nanoTime() - origin);
        int count = C.txc_batcher_step(batcher, event.ordinal(), number, kind, nowMs);
        if (count > 0) {
            MemorySegment orders = Downcalls.sized(C.txc_batcher_orders(batcher), (long) count * FIELDS * Long.BYTES);
            for (int at = 0; at < count * FIELDS; at += FIELDS) {
                Seat seat = seats.get(orders.getAtIndex(JAVA_LONG, at + CALL));
                long first = orders.getAtIndex(JAVA_LONG, at + FIRST);
                if (first != 0) seat.shared = seats.get(first).shared;
                seat.take(ORDERS[(int) orders.getAtIndex(JAVA_LONG, at + VERB)]);
            }
        }
        planTick(nowMs);
        return count;
    }

    /** Most steps move the time to a later one. The earlier tick then stays, because it costs less than a new plan. */
    private void planTick(long nowMs) {
        long wakeMs = C.txc_batcher_wake_ms(batcher);
        if (wakeMs < 0 || wakeMs >= tickMs) return; // UINT64_MAX is negative here.
        if (tick != null) tick.cancel(false);
        try {
            tick = timer.schedule(this::tick, wakeMs - nowMs, TimeUnit.MILLISECONDS);
            tickMs = wakeMs;
        } catch (OutOfMemoryError e) {
            tickMs = NEVER; // The system has no further thread now. The next step tries again.
        }
    }

    private void tick() {
        lock.lock();
        try {
            tickMs = NEVER;
            step(Event.TICK, 0, null);
        } finally {
            lock.unlock();
        }
    }
}
