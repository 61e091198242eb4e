// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.charset.StandardCharsets.UTF_8;
import static javax.transaction.xa.XAException.XAER_NOTA;
import static javax.transaction.xa.XAException.XAER_RMERR;
import static javax.transaction.xa.XAException.XAER_RMFAIL;
import static javax.transaction.xa.XAException.XA_RETRY;
import static javax.transaction.xa.XAResource.XA_OK;

import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.file.Path;
import java.util.Collections;
import java.util.Iterator;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/**
 * One connection of txagent to a Java XA resource. Only the switch in plugins/xa/java_xa.c calls this class.
 * Each of its calls passes bytes and gets an int, usually an XA code, so that one C function can make them all.
 */
final class AgentResource {
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static final Map<Path, String> LAST_REPORTS = new ConcurrentHashMap<>();

    /** This future is complete when the agent has given the connection up. */
    private final CompletableFuture<Void> closed = new CompletableFuture<>();
    private Path file;
    private AgentSettings settings;
    private XAResource resource;
    private Iterator<BranchId> scanned = Collections.emptyIterator();

    int open(byte[] fileName) {
        file = Path.of(new String(fileName, UTF_8));
        try {
            settings = new AgentSettings(file);
        } catch (Exception e) {
            return fail(e);
        }
        int code = call(() -> {
            Object connection = settings.connect();
            // A connection that arrives after the time limit is closed at once.
            closed.thenRun(() -> THREADS.submit(() -> AgentSettings.invoke(connection, "close")));
            resource = AgentSettings.resourceOf(connection);
            return XA_OK;
        });
        if (code != XA_OK) closed.complete(null);
        return code;
    }

    int close(byte[] unused) {
        closed.complete(null);
        return XA_OK;
    }

    /** Reads the whole list of prepared branches, so that a failure can never look like the end of the list. */
    int scan(byte[] unused) {
        return call(() -> {
            scanned = prepared(resource).iterator();
            LAST_REPORTS.remove(file);
            return XA_OK;
        });
    }

    /** Writes the next branch of the scan to a packed_xid_t, and returns 1. Returns 0 after the last one. */
    int next(byte[] packed) {
        while (scanned.hasNext()) {
            BranchId id = scanned.next();
            if (id.gtrid().length() <= Xid.MAXGTRIDSIZE && id.bqual().length() <= Xid.MAXBQUALSIZE) {
                ByteBuffer.wrap(packed).order(ByteOrder.nativeOrder())
                        .putInt(id.format()).putInt(id.gtrid().length()).putInt(id.bqual().length())
                        .put(id.getGlobalTransactionId()).put(id.getBranchQualifier());
                return 1;
            }
        }
        return 0;
    }

    int commit(byte[] packed) {
        int code = finish(packed, id -> resource.commit(id, false));
        // XAER_RMERR arrives here only if the branch is no longer prepared. X/Open defines this code as a rollback,
        // but Java drivers use it for any failure. So the outcome is unknown.
        if (code == XAER_RMERR) return XAException.XA_HEURHAZ;
        // After a rollback code, the agent would repeat the call, find no branch, and conclude that it is committed.
        return XaBranch.isRollback(code) ? XAException.XA_HEURRB : code;
    }

    int rollback(byte[] packed) {
        return finish(packed, id -> resource.rollback(id));
    }

    int forget(byte[] packed) {
        return finish(packed, id -> resource.forget(id));
    }

    private interface Ending {
        void end(Xid id) throws XAException;
    }

    private int finish(byte[] packed, Ending ending) {
        ByteBuffer in = ByteBuffer.wrap(packed).order(ByteOrder.nativeOrder());
        int format = in.getInt(), gtrid = in.getInt(), bqual = in.getInt();
        BranchId id = new BranchId(format, new String(packed, in.position(), gtrid, ISO_8859_1),
                new String(packed, in.position() + gtrid, bqual, ISO_8859_1));
        return call(() -> {
            try {
                ending.end(id);
                return XA_OK;
            } catch (XAException e) {
                if (e.errorCode == XA_OK) throw e; // The constructor with a message leaves the code 0.
                // X/Open says that these codes end the branch. Java drivers also use them for temporary faults.
                boolean claimsEnd =
                        e.errorCode == XAER_NOTA || e.errorCode == XAER_RMERR || XaBranch.isRollback(e.errorCode);
                if (claimsEnd && prepared(resource).contains(id)) {
                    report(e);
                    return XA_RETRY;
                }
                return e.errorCode;
            }
        });
    }

    /** Lists the prepared branches. Some drivers answer in parts, and others repeat the whole list. */
    private static Set<BranchId> prepared(XAResource resource) throws XAException {
        Set<BranchId> all = new LinkedHashSet<>();
        boolean hasGrown = add(all, resource.recover(XAResource.TMSTARTRSCAN));
        while (hasGrown) {
            hasGrown = add(all, resource.recover(XAResource.TMNOFLAGS));
        }
        add(all, resource.recover(XAResource.TMENDRSCAN));
        return all;
    }

    private static boolean add(Set<BranchId> all, Xid[] part) {
        int before = all.size();
        for (Xid xid : part == null ? new Xid[0] : part) all.add(BranchId.of(xid));
        return all.size() > before;
    }

    /**
     * Calls the driver on another thread, because a driver can wait for ever. After XAER_RMFAIL the agent closes
     * the connection. A call that takes effect later does no harm, because a decision is final.
     */
    private int call(Callable<Integer> work) {
        Future<Integer> result = THREADS.submit(() -> {
            Thread.currentThread().setContextClassLoader(settings.loader);
            return work.call();
        });
        try {
            return result.get(settings.timeoutMillis, TimeUnit.MILLISECONDS);
        } catch (ExecutionException e) {
            return fail(e.getCause());
        } catch (TimeoutException | InterruptedException e) {
            result.cancel(true);
            return fail(new TimeoutException("the resource has not answered within " + settings.timeoutMillis + " ms"));
        }
    }

    private int fail(Throwable error) {
        report(error);
        return XAER_RMFAIL;
    }

    /** XA returns only codes, so the reason goes to the agent's log, unless it repeats the last reason. */
    private void report(Throwable error) {
        String reason = error.getCause() == null ? error.toString() : error + ", caused by " + error.getCause();
        if (!reason.equals(LAST_REPORTS.put(file, reason))) {
            System.err.println("java_xa: " + file + ": " + reason);
        }
    }
}
