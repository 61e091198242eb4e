// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.Synchronization;
import java.util.List;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.support.DefaultTransactionDefinition;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.ClassUtils;
import txcoord.JoinedCall;
import txcoord.TxcTransactionManager;

/** Asks {@link TxcoordJtaTransactionManager} to join a caller's transaction. Its commit then only prepares. */
@SuppressWarnings("serial")
final class Joining extends DefaultTransactionDefinition {
    private static final String NAME = "the transaction of a calling service";

    final String ticket;
    /** Only the databases get this flag. With Spring's own, Hibernate would silently drop changes of entities. */
    final boolean refusesWrites;
    JoinedCall call;

    Joining(String ticket, boolean refusesWrites) {
        super(PROPAGATION_REQUIRES_NEW);
        setName(NAME);
        this.ticket = ticket;
        this.refusesWrites = refusesWrites;
    }

    /** The transaction has begun before the method, so Spring would ignore the method's level. */
    static void refuseIsolation(TxcTransactionManager txcoord, TransactionDefinition method) {
        if (method.getIsolationLevel() <= ISOLATION_READ_COMMITTED) return;
        if (!NAME.equals(TransactionSynchronizationManager.getCurrentTransactionName())) return;
        var e = new IllegalTransactionStateException("a called service has the isolation level of its pool: set it "
                + "there, and remove it from " + method.getName());
        txcoord.setRollbackOnly(e);
        throw e;
    }

    /** Such work would either run before the caller's rollback, or never. The last flush can still register some. */
    static void refuseWorkAfterCommit(TxcTransactionManager txcoord) {
        txcoord.registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                checkSynchronizations();
            }

            @Override
            public void afterCompletion(int status) {}
        });
    }

    private static void checkSynchronizations() {
        for (TransactionSynchronization one : TransactionSynchronizationManager.getSynchronizations()) {
            if (!awaitsCommit(one.getClass())) continue;
            throw new IllegalStateException("a called service never learns of the commit: replace afterCommit or "
                    + "@TransactionalEventListener by an @EventListener that fills an outbox (" + one.getClass() + ")");
        }
    }

    private static boolean awaitsCommit(Class<?> type) {
        if (type.getName().startsWith("org.springframework.orm.")) return false; // These only release a session.
        if (type.getName().startsWith("org.springframework.transaction.event.")) return true;
        return ClassUtils.getMethod(type, "afterCommit").getDeclaringClass() != TransactionSynchronization.class;
    }

    /** Spring would tell the synchronizations that the transaction is committed. */
    static void reportUnknownOutcome() {
        List<TransactionSynchronization> all = TransactionSynchronizationManager.getSynchronizations();
        TransactionSynchronizationManager.clearSynchronization();
        TransactionSynchronizationManager.initSynchronization();
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                TransactionSynchronizationUtils.invokeAfterCompletion(all, STATUS_UNKNOWN);
            }
        });
    }
}
