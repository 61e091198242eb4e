package txcoord;

import com.sun.jna.LastErrorException;
import com.sun.jna.Memory;
import com.sun.jna.Native;
import com.sun.jna.NativeLong;
import com.sun.jna.Platform;
import com.sun.jna.Pointer;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Lets virtual threads wait for file descriptors. A wait in native code would pin a virtual thread to its carrier, and
 * NIO's selectors take only Java's own channels. So one platform thread polls for all, and the others park.
 */
final class Poller {
    private static final short POLLIN = 1;
    private static final int EFD_CLOEXEC = 0x80000;
    /** The size of struct pollfd, and the offsets of two of its fields. */
    private static final int SIZE = 8, EVENTS = 4, REVENTS = 6;
    /** The thread ends after this time without a waiter, so that it does not outlive the application. */
    private static final int IDLE_MS = 10_000;

    private static final Map<Integer, CompletableFuture<Void>> WAITERS = new ConcurrentHashMap<>();
    /** An eventfd that tells the thread of a new waiter; -1 while there is no thread. The class's monitor guards it. */
    private static int wake = -1;

    static {
        Native.register(Poller.class, Platform.C_LIBRARY_NAME);
    }

    private Poller() {}

    private static native int eventfd(int value, int flags) throws LastErrorException;
    private static native int eventfd_read(int fd, long[] value);
    private static native int eventfd_write(int fd, long value);
    private static native int poll(Pointer fds, NativeLong count, int timeoutMs);
    private static native int close(int fd);

    /** Waits until the descriptor is readable, and ignores interrupts. Returns false if it cannot wait. */
    static boolean await(int fd) {
        CompletableFuture<Void> readable = new CompletableFuture<>();
        if (fd < 0 || !add(fd, readable)) return false;
        readable.join();
        return true;
    }

    private static synchronized boolean add(int fd, CompletableFuture<Void> readable) {
        try {
            if (wake < 0) {
                int created = wake = eventfd(0, EFD_CLOEXEC);
                Libtxcoord.WORKERS.execute(() -> serve(created));
            }
        } catch (LastErrorException | OutOfMemoryError e) { // The system has no descriptor or no thread left.
            stopIfIdle();
            return false;
        }
        WAITERS.put(fd, readable);
        eventfd_write(wake, 1);
        return true;
    }

    private static synchronized boolean stopIfIdle() {
        if (!WAITERS.isEmpty()) return false;
        if (wake >= 0) close(wake);
        wake = -1;
        return true;
    }

    private static void serve(int wakeFd) {
        while (pollOnce(wakeFd) || !stopIfIdle()) continue;
    }

    /** Returns false if nothing has happened. */
    private static boolean pollOnce(int wakeFd) {
        List<Integer> fds = new ArrayList<>(WAITERS.keySet());
        fds.add(wakeFd);
        try (Memory list = new Memory((long) fds.size() * SIZE)) {
            for (int i = 0; i < fds.size(); i++) {
                list.setInt(i * SIZE, fds.get(i));
                list.setShort(i * SIZE + EVENTS, POLLIN);
            }
            if (poll(list, new NativeLong(fds.size()), IDLE_MS) <= 0) return false;
            for (int i = 0; i < fds.size(); i++) {
                if (list.getShort(i * SIZE + REVENTS) == 0) continue;
                if (fds.get(i) == wakeFd) {
                    eventfd_read(wakeFd, new long[1]);
                } else {
                    WAITERS.remove(fds.get(i)).complete(null);
                }
            }
            return true;
        }
    }
}
