// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.Synchronization;
import java.util.List;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronizationUtils;
import org.springframework.util.ClassUtils;
import txcoord.TxcTransactionManager;

/** A called service never learns whether its caller commits. So it cannot run work after a commit. */
final class AfterCommit {
    private AfterCommit() {}

    /** Such work would either run before the caller's rollback, or never. The last flush can still register some. */
    static void refuse(TxcTransactionManager txcoord) {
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

    /** Such a synchronization only releases a session, and clears it unless it hears of a commit. */
    private static boolean managesSession(Class<?> type) {
        return type.getName().startsWith("org.springframework.orm.");
    }

    private static boolean awaitsCommit(Class<?> type) {
        if (managesSession(type)) return false;
        if (TxcoordJtaTransactionManager.isEventListener(type)) return true;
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
                for (TransactionSynchronization one : all) {
                    int told = managesSession(one.getClass()) ? status : STATUS_UNKNOWN;
                    TransactionSynchronizationUtils.invokeAfterCompletion(List.of(one), told);
                }
            }
        });
    }
}
