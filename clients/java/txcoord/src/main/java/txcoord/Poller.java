// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.lang.foreign.Arena;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.ValueLayout;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;

/**
 * Lets virtual threads wait for the transactions of a client. A wait in native code would pin a virtual thread to its
 * carrier, and NIO's selectors take only Java's own channels. So one platform thread polls, and the others park.
 */
final class Poller {
    private static final short POLLIN = 1;
    /** The size of struct pollfd, and the offset of one of its fields. */
    private static final int SIZE = 8, EVENTS = 4;
    /** The thread ends after this time without a waiter, so that it does not outlive the application. */
    private static final int IDLE_MS = 1_000;

    private interface Libc {
        int poll(MemorySegment fds, long count, int timeoutMs);
    }

    private static final Libc LIBC = Downcalls.bind(Libc.class, Linker.nativeLinker().defaultLookup());

    private final int fd;
    private final Supplier<MemorySegment> nextReady;
    /** The monitor guards these three. */
    private final Map<MemorySegment, CompletableFuture<Void>> waiters = new HashMap<>();
    private boolean hasThread, isClosed;

    /** The arguments are txc_client_fd and txc_client_ready. */
    Poller(int fd, Supplier<MemorySegment> nextReady) {
        this.fd = fd;
        this.nextReady = nextReady;
    }

    /** Call this before txc_tx_step. The future completes when the transaction can go on. Null: nobody can poll. */
    synchronized CompletableFuture<Void> expect(MemorySegment tx) {
        if (isClosed) return null;
        try {
            if (!hasThread) Libtxcoord.WORKERS.execute(this::serve);
        } catch (OutOfMemoryError e) { // The system has no thread left.
            return null;
        }
        hasThread = true;
        return waiters.computeIfAbsent(tx, key -> new CompletableFuture<>());
    }

    synchronized void forget(MemorySegment tx) {
        waiters.remove(tx);
    }

    /** Wakes all waiters. The client is not used afterwards. */
    synchronized void close() {
        isClosed = true;
        waiters.values().forEach(waiter -> waiter.complete(null));
        waiters.clear();
    }

    private void serve() {
        try (Arena arena = Arena.ofConfined()) {
            MemorySegment item = arena.allocate(SIZE, Integer.BYTES);
            item.set(ValueLayout.JAVA_INT, 0, fd);
            item.set(ValueLayout.JAVA_SHORT, EVENTS, POLLIN);
            while (wakeReady(LIBC.poll(item, 1, IDLE_MS) == 0)) continue;
        }
    }

    /** Returns false if the thread must end. */
    private synchronized boolean wakeReady(boolean wasIdle) {
        for (MemorySegment tx; !isClosed && (tx = nextReady.get()) != null; ) {
            CompletableFuture<Void> waiter = waiters.remove(tx);
            if (waiter != null) waiter.complete(null);
        }
        hasThread = !isClosed && !(wasIdle && waiters.isEmpty());
        return hasThread;
    }
}
