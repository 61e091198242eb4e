// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static javax.transaction.xa.XAException.XAER_INVAL;
import static javax.transaction.xa.XAException.XAER_PROTO;
import static javax.transaction.xa.XAException.XAER_RMFAIL;
import static javax.transaction.xa.XAResource.TMFAIL;
import static javax.transaction.xa.XAResource.TMJOIN;
import static javax.transaction.xa.XAResource.TMNOFLAGS;
import static javax.transaction.xa.XAResource.TMRESUME;
import static javax.transaction.xa.XAResource.TMSUSPEND;
import static javax.transaction.xa.XAResource.XA_OK;
import static javax.transaction.xa.XAResource.XA_RDONLY;

import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.locks.ReentrantLock;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** The XA resources of one resource manager. The first one begins, prepares and ends the branch; others join it. */
final class XaBranch implements Branch {
    private enum Association { WORKING, SUSPENDED, ENDED }

    private interface Operation {
        /** Returns the vote of a prepare, or XA_OK. */
        int run() throws XAException;
    }

    private static final Reply DONE = new Reply(XA_OK, null, null);

    private final ReentrantLock lock = new ReentrantLock();
    private final XAResource first;
    private final int seconds;
    private final Map<XAResource, Association> resources = new IdentityHashMap<>();
    private Xid xid;
    private boolean postponed;

    XaBranch(XAResource first, int seconds) {
        this.first = first;
        this.seconds = seconds;
    }

    void start(XAResource resource) throws XAException {
        lock.lock();
        try {
            Association now = resources.get(resource);
            if (now == Association.WORKING) return;
            int flag = now == Association.SUSPENDED ? TMRESUME : TMJOIN;
            resource.start(xid, resources.isEmpty() ? TMNOFLAGS : flag);
            resources.put(resource, Association.WORKING);
        } finally {
            lock.unlock();
        }
    }

    /** Returns false if the resource has no work in this branch that the flag could end or suspend. */
    boolean end(XAResource resource, int flag) throws XAException {
        lock.lock();
        try {
            Association now = resources.getOrDefault(resource, Association.ENDED);
            Association next = flag == TMSUSPEND ? Association.SUSPENDED : Association.ENDED;
            if (now == Association.ENDED || now == next) return false;
            resources.put(resource, next);
            resource.end(xid, flag);
            return true;
        } finally {
            lock.unlock();
        }
    }

    /**
     * Postpones the rollback until {@link #catchUp}, if a resource still works in the branch. The program would not
     * notice a rollback now, and the resource would then commit each further statement or message by itself.
     */
    void postponeRollback() {
        lock.lock();
        try {
            postponed = resources.containsValue(Association.WORKING);
        } finally {
            lock.unlock();
        }
    }

    /** Runs the postponed rollback, if there is one. */
    void catchUp() {
        lock.lock();
        try {
            if (!postponed) return;
            postponed = false;
            endAll(TMFAIL);
            attempt(() -> call(Call.ROLLBACK, TMNOFLAGS));
        } finally {
            lock.unlock();
        }
    }

    @Override
    public Reply run(Step step) {
        lock.lock();
        try {
            if (postponed) return DONE; // The branch is never prepared, so no agent has to look for it.
            if (step.call() == Call.END) return endAll(step.flags());
            if (step.call() == Call.START) {
                xid = step.xid(); // Some drivers compare XIDs by identity, so all calls get this object.
                // If the JVM hangs, no agent can end this open branch. So the resource manager must know the time-out.
                attempt(() -> first.setTransactionTimeout(seconds) ? XA_OK : XAER_INVAL);
            }
            return attempt(() -> call(step.call(), step.flags()));
        } finally {
            lock.unlock();
        }
    }

    private int call(Call call, int flags) throws XAException {
        switch (call) {
            case START -> start(first);
            case COMMIT -> first.commit(xid, flags == XAResource.TMONEPHASE);
            case ROLLBACK -> first.rollback(xid);
            case FORGET -> first.forget(xid);
            default -> {
                int vote = first.prepare(xid);
                return vote == XA_OK || vote == XA_RDONLY ? vote : XAER_PROTO;
            }
        }
        return XA_OK;
    }

    /** Returns the first failure. */
    private Reply endAll(int flag) {
        Reply result = DONE;
        for (XAResource resource : List.copyOf(resources.keySet())) {
            Reply reply = attempt(() -> {
                end(resource, flag);
                return XA_OK;
            });
            if (result.number() == XA_OK) result = reply;
        }
        return result;
    }

    private static Reply attempt(Operation operation) {
        try {
            return new Reply(operation.run(), null, null);
        } catch (XAException | RuntimeException e) {
            // An XAException that was made from a text has the code 0. No exception may pass for a success.
            int code = e instanceof XAException xa ? xa.errorCode : XAER_RMFAIL;
            return new Reply(code == XA_OK || code == XA_RDONLY ? XAER_RMFAIL : code, null, e.toString());
        }
    }

    static boolean isRollback(int code) {
        return code >= XAException.XA_RBBASE && code <= XAException.XA_RBEND;
    }
}
