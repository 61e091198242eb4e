// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import static org.springframework.transaction.support.TransactionSynchronization.STATUS_COMMITTED;
import static org.springframework.transaction.support.TransactionSynchronization.STATUS_ROLLED_BACK;
import static org.springframework.transaction.support.TransactionSynchronization.STATUS_UNKNOWN;
import static org.springframework.transaction.support.TransactionSynchronizationUtils.invokeAfterCompletion;

import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import org.apache.commons.logging.LogFactory;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import txcoord.TxcTransactionManager;

/**
 * The synchronizations of one of a called service's own transactions, which ends before the caller decides.
 *
 * <p>The <em>hooks</em> are those that wait for the commit. They run when the call's outcome is known, in another
 * thread. All others usually free something of this thread, so they complete at once, with an unknown outcome.
 */
final class CallSynchronizations {
    private enum Kind { SESSION, CLEANUP, HOOK, HOOK_OF_THREAD }

    private static final ClassValue<Kind> KINDS = new ClassValue<>() {
        @Override
        protected Kind computeValue(Class<?> type) {
            if (type.getName().startsWith("org.springframework.orm.")) return Kind.SESSION;
            if (TxcoordJtaTransactionManager.isEventListener(type)) return Kind.HOOK;
            Class<?> owner = ClassUtils.getMethod(type, "afterCommit").getDeclaringClass();
            if (owner == TransactionSynchronization.class) return Kind.CLEANUP;
            return hasThreadLocal(type) || hasThreadLocal(owner.getNestHost()) ? Kind.HOOK_OF_THREAD : Kind.HOOK;
        }
    };

    private final TxcTransactionManager txcoord;
    private final Set<Object> earlierResources =
            Set.copyOf(TransactionSynchronizationManager.getResourceMap().keySet());
    private final List<TransactionSynchronization> hooks = new ArrayList<>();
    private int ownStatus = STATUS_UNKNOWN;

    /** The transaction has just begun. */
    CallSynchronizations(TxcTransactionManager txcoord) {
        this.txcoord = txcoord;
    }

    private static Kind kindOf(TransactionSynchronization one) {
        return KINDS.get(one.getClass());
    }

    private static boolean hasThreadLocal(Class<?> type) {
        return Arrays.stream(type.getDeclaredFields())
                .anyMatch(one -> ThreadLocal.class.isAssignableFrom(one.getType()));
    }

    /** Fails the commit if a hook would miss its data in another thread. The last flush can still register one. */
    void checkAtCommit() {
        txcoord.registerInterposedSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                for (TransactionSynchronization one : TransactionSynchronizationManager.getSynchronizations()) {
                    if (kindOf(one) != Kind.HOOK_OF_THREAD) continue;
                    throw new IllegalStateException("afterCommit runs in another thread in a called service, so it "
                            + "cannot use a ThreadLocal: let a @TransactionalEventListener replace "
                            + one.getClass());
                }
            }

            @Override
            public void afterCompletion(int status) {}
        });
    }

    /** The transaction has ended, and Spring is about to tell its synchronizations. */
    void intercept() {
        List<TransactionSynchronization> all = TransactionSynchronizationManager.getSynchronizations();
        TransactionSynchronizationManager.clearSynchronization();
        TransactionSynchronizationManager.initSynchronization();
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                ownStatus = status;
                all.forEach(CallSynchronizations.this::complete);
            }
        });
    }

    /** A session is cleared unless it hears of a commit. */
    private void complete(TransactionSynchronization one) {
        if (kindOf(one) == Kind.HOOK) {
            hooks.add(one);
        } else {
            boolean isTooEarly = ownStatus == STATUS_COMMITTED && kindOf(one) != Kind.SESSION;
            invokeAfterCompletion(List.of(one), isTooEarly ? STATUS_UNKNOWN : ownStatus);
        }
    }

    /** Comes after all cleanups. The resources that the transaction has left in the thread belong to its hooks. */
    void deferHooks(Resources application) {
        if (hooks.isEmpty()) return;
        Map<Object, Object> left = new HashMap<>(TransactionSynchronizationManager.getResourceMap());
        left.keySet().removeAll(earlierResources);
        left.keySet().forEach(TransactionSynchronizationManager::unbindResourceIfPossible);

        application.afterCall(txcoord, ofCall -> {
            left.forEach(TransactionSynchronizationManager::bindResource);
            try {
                runHooks(ofCall == Status.STATUS_COMMITTED && ownStatus == STATUS_COMMITTED);
            } finally {
                left.keySet().forEach(TransactionSynchronizationManager::unbindResourceIfPossible);
            }
        });
    }

    private void runHooks(boolean isCommitted) {
        for (TransactionSynchronization hook : hooks) {
            try {
                if (isCommitted) hook.afterCommit();
            } catch (RuntimeException e) {
                LogFactory.getLog(CallSynchronizations.class).error("afterCommit has failed", e);
            }
        }
        invokeAfterCompletion(hooks, isCommitted ? STATUS_COMMITTED : STATUS_ROLLED_BACK);
    }
}
