// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.SQLException;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.concurrent.ConcurrentHashMap;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;

/** Finds the name under which an agent serves the resource manager of an XA resource. */
final class XaRegistry {
    /** One resource for each registered name. Other resources are compared with it by isSameRM. */
    private final Map<String, XAResource> probes = new ConcurrentHashMap<>();
    /** The names of the resources that came from a wrapped factory. */
    private final Map<XAResource, String> named = Collections.synchronizedMap(new WeakHashMap<>());

    void add(String rm, XAResource probe) {
        probes.put(rm, probe);
    }

    String nameOf(XAResource resource) throws SystemException, XAException {
        refuseUnsafe(resource);
        String rm = named.get(resource);
        if (rm != null) return rm;
        for (Map.Entry<String, XAResource> probe : probes.entrySet()) {
            if (resource.isSameRM(probe.getValue())) return probe.getKey();
        }
        throw new SystemException("no agent could recover " + resource + ": wrap its factory with xaFactory");
    }

    /**
     * Wraps a factory, a connection or a session, to note the name of each XAResource that comes from it. An XAResource
     * is not wrapped. The wrapper needs no class of JMS, so it serves javax.jms and jakarta.jms alike.
     */
    Object wrap(String rm, Object target, Class<?> type) {
        Set<Class<?>> types = new LinkedHashSet<>(Set.of(type));
        addStandardInterfaces(target.getClass(), types); // Pools cast a session to QueueSession, for example.
        ClassLoader loader = target.getClass().getClassLoader();
        return Proxy.newProxyInstance(loader, types.toArray(Class<?>[]::new), (self, method, arguments) -> {
            if (method.getName().equals("equals")) return self == arguments[0];
            Object result;
            try {
                result = method.invoke(target, arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
            Class<?> returned = method.getReturnType();
            if (result == null || !returned.isInterface() || !returned.getSimpleName().startsWith("XA")) return result;
            if (returned != XAResource.class) return wrap(rm, result, returned);
            named.put((XAResource) result, rm);
            return result;
        });
    }

    private static void addStandardInterfaces(Class<?> type, Set<Class<?>> types) {
        if (type == null) return;
        if (type.isInterface() && type.getName().matches("(java|javax|jakarta)\\..*")) types.add(type);
        for (Class<?> parent : type.getInterfaces()) addStandardInterfaces(parent, types);
        addStandardInterfaces(type.getSuperclass(), types);
    }

    /** Refuses the drivers with which a transaction is known to commit only in part after a failure. */
    static void refuseUnsafe(Object resourceOrFactory) throws SystemException {
        String name = resourceOrFactory.getClass().getName();
        // Without a marker, an agent cannot tell how a branch has ended that is no longer prepared.
        if (name.startsWith("org.postgresql.")) {
            throw new SystemException("pgjdbc's XAResource inserts no commit markers, which the agent needs: "
                    + "wrap an ordinary pool with dataSource");
        }
        // With a binary log, a crash of MariaDB can undo a commit in one phase. Both drivers can reach that server.
        if (name.startsWith("org.mariadb.") || name.startsWith("com.mysql.")) {
            throw new SystemException("the XAResource of this driver inserts no commit markers, and a crash of MariaDB "
                    + "could undo its commit: wrap an ordinary pool with dataSource");
        }
        if (name.equals("org.apache.activemq.TransactionContext") && reconnects(resourceOrFactory)) {
            throw new SystemException("after a reconnect, ActiveMQ can commit a branch without the receipt of its "
                    + "message: add maxReconnectAttempts=0 to the failover URL");
        }
    }

    private static boolean reconnects(Object activeMq) throws SystemException {
        try {
            Object transport = AgentSettings.invoke(AgentSettings.invoke(activeMq, "getConnection"), "getTransport");
            ClassLoader loader = activeMq.getClass().getClassLoader();
            Class<?> type = loader.loadClass("org.apache.activemq.transport.failover.FailoverTransport");
            Object failover = transport.getClass().getMethod("narrow", Class.class).invoke(transport, type);
            return failover != null && !AgentSettings.invoke(failover, "getMaxReconnectAttempts").equals(0);
        } catch (Exception e) {
            throw (SystemException) new SystemException("cannot tell whether ActiveMQ reconnects").initCause(e);
        }
    }

    /**
     * XA cannot tell two servers apart, so this method prepares a branch, and leaves the rest to the agent. The trial
     * withholds its vote, so the agent votes for the commit only if its own scan finds the branch.
     */
    static void tryOut(TxcTransaction tx, String rm, XAResource resource, TrialWork work) throws SystemException {
        Trial trial = new Trial(resource, work);
        try {
            tx.enlist(rm, trial);
            tx.commit();
        } catch (SQLException e) {
            trial.undo();
            tx.rollback();
            throw failure(rm, "it could not be prepared", trial.failure == null ? e : trial.failure);
        } catch (RollbackException | HeuristicMixedException | OutcomeUnknownException e) {
            trial.undo();
            throw failure(rm, "the agent has not committed it; check that agent and program reach the same server", e);
        }
    }

    private static SystemException failure(String rm, String what, Exception cause) {
        String text = "the trial branch at " + rm + " has failed: " + what + " (" + cause + ")";
        return (SystemException) new SystemException(text).initCause(cause);
    }

    private static final class Trial implements Branch {
        private final XAResource resource;
        private final TrialWork work;
        private Xid xid;
        private Exception failure;

        Trial(XAResource resource, TrialWork work) {
            this.resource = resource;
            this.work = work;
        }

        @Override
        public Reply run(Step step) throws Exception {
            if (step.call() == Call.START) {
                xid = step.xid();
                try {
                    prepare();
                } catch (Exception e) {
                    failure = e;
                    throw e;
                }
            } else if (step.call() != Call.END) {
                throw new XAException("the trial leaves its branch to the agent");
            }
            return new Reply(XAResource.XA_OK, null, null);
        }

        private void prepare() throws Exception {
            resource.start(xid, XAResource.TMNOFLAGS);
            try {
                work.run();
            } finally {
                resource.end(xid, XAResource.TMSUCCESS);
            }
            if (resource.prepare(xid) != XAResource.XA_OK) {
                throw new XAException("the branch is read-only: let the work of the trial write something");
            }
        }

        /** Rolls the trial branch back. If the program has reached a wrong server, no agent would ever do that. */
        void undo() {
            try {
                if (xid != null) resource.rollback(xid);
            } catch (XAException | RuntimeException e) {
                // The branch is gone, or the server is. The caller reports the first failure.
            }
        }
    }
}
