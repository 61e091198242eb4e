// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.NotSupportedException;
import jakarta.transaction.Status;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import jakarta.transaction.UserTransaction;
import java.sql.SQLException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.List;
import org.springframework.dao.DataAccessException;
import org.springframework.jdbc.support.SQLExceptionSubclassTranslator;
import org.springframework.transaction.CannotCreateTransactionException;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.transaction.IllegalTransactionStateException;
import org.springframework.transaction.SavepointManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.jta.JtaTransactionObject;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TransactionSavepoint;
import txcoord.TxcTransactionManager;

/**
 * Spring's manager for JTA, which begins global transactions. Unlike its base class, it supports the attributes
 * readOnly and isolation, and the propagation NESTED. It works without Boot, too.
 *
 * <p>Each database refuses the writes of a read-only transaction. READ_UNCOMMITTED becomes READ_COMMITTED. A deadlock
 * in MariaDB or MySQL drops all savepoints, so it fails the whole transaction also inside of NESTED.
 */
@SuppressWarnings("serial")
public class TxcoordJtaTransactionManager extends JtaTransactionManager {
    static final boolean HAS_JPA = ClassUtils.isPresent("jakarta.persistence.EntityManager", null)
            && ClassUtils.isPresent("org.springframework.orm.jpa.EntityManagerFactoryInfo", null);

    /** Which of the transactions that a manager begins are global. */
    enum Global { ALL, WRITING, NONE }

    private final TxcTransactionManager txcoord;
    private final Global global;
    private final Resources resources;
    private boolean hasIndependentCalls;

    public TxcoordJtaTransactionManager(TxcTransactionManager txcoord) {
        this(txcoord, Global.ALL, new Resources());
    }

    TxcoordJtaTransactionManager(TxcTransactionManager txcoord, Global global, Resources resources) {
        super(txcoord, txcoord);
        this.txcoord = txcoord;
        this.global = global;
        this.resources = resources;
    }

    /**
     * Lets the called services of all transactions share databases; see {@link GlobalTransactional#independentCalls}.
     */
    public void setIndependentCalls(boolean hasIndependentCalls) {
        this.hasIndependentCalls = hasIndependentCalls;
    }

    @Override
    protected JtaTransactionObject doGetJtaTransaction(UserTransaction transaction) {
        return new TransactionObject();
    }

    /** Spring would leave the time-out in the thread, where an inner REQUIRES_NEW would inherit it. */
    @Override
    protected void doJtaBegin(JtaTransactionObject transaction, TransactionDefinition definition)
            throws NotSupportedException, SystemException {
        if (definition.getPropagationBehavior() == TransactionDefinition.PROPAGATION_NESTED
                && txcoord.getStatus() != Status.STATUS_NO_TRANSACTION) {
            ((TransactionObject) transaction).isNested = true;
            return;
        }
        boolean isGlobal = global == Global.WRITING ? !definition.isReadOnly() : global == Global.ALL;
        txcoord.setTransactionTimeout(Math.max(0, determineTimeout(definition)));
        try {
            if (isGlobal && !txcoord.isServing()) {
                beginGlobal((TransactionObject) transaction, definition);
            } else {
                txcoord.beginLocal(new TransactionOptions(isolationOf(definition), definition.isReadOnly(), false));
            }
        } finally {
            txcoord.setTransactionTimeout(0);
        }
    }

    private void beginGlobal(TransactionObject object, TransactionDefinition definition)
            throws NotSupportedException, SystemException {
        boolean isIndependent = hasIndependentCalls || definition instanceof TransactionAttribute attribute
                && attribute.getLabels().contains(GlobalAttributes.INDEPENDENT_CALLS);
        String name = shortName(definition.getName());
        TransactionSpan span = resources.spans.apply(name);
        try {
            txcoord.begin(new TransactionOptions(isolationOf(definition), definition.isReadOnly(), false, isIndependent,
                    name, span.traceparent()));
        } catch (NotSupportedException | SystemException | RuntimeException e) {
            span.end("", "rolled_back", e);
            throw e;
        }
        object.span = span;
        object.isBatched = txcoord.batches().isRepeatable();
        object.traced = span == TransactionSpan.NONE ? null : txcoord.getTransaction();
    }

    /** Spring names a transaction after its method, with the package. txcoord takes 32 characters of ASCII. */
    private static String shortName(String name) {
        if (name == null) return null;
        int start = name.lastIndexOf('.', name.lastIndexOf('.') - 1) + 1;
        char[] letters = name.substring(Math.max(start, name.length() - 32)).toCharArray();
        for (int i = 0; i < letters.length; i++) {
            if (letters[i] < ' ' || letters[i] > '~') letters[i] = '?';
        }
        return new String(letters);
    }

    @Override
    protected void prepareSynchronization(DefaultTransactionStatus status, TransactionDefinition definition) {
        refuseLocalTransaction();
        boolean isNested = status.hasTransaction() && ((TransactionObject) status.getTransaction()).isNested;
        boolean isNew = status.isNewTransaction() && !isNested;
        if (!isNew) checkIsolation(definition);
        if (isNested) status.createAndHoldSavepoint();
        super.prepareSynchronization(status, definition);
        if (!isNew) return;
        if (txcoord.isServing() && status.isNewSynchronization()) {
            ((TransactionObject) status.getTransaction()).ofCall = new CallSynchronizations(txcoord);
        }
        if (txcoord.batches().isRepeatable()) txcoord.batches().beforeRepeat(TxcoordJtaTransactionManager::forgetTry);
        try {
            resources.routers.forEach(Router::noteFirstRoute);
            if (HAS_JPA) PersistenceUnits.join(resources.units, ((TransactionObject) status.getTransaction()).cleanups);
        } catch (RuntimeException e) {
            // After an exception from here, Spring would leave the transaction in the thread for ever.
            txcoord.setRollbackOnly(e);
        }
    }

    /** The events of a try that does not count reach no listener. Other synchronizations must free their resources. */
    private static void forgetTry() {
        if (TransactionSynchronizationManager.isSynchronizationActive()) {
            List<TransactionSynchronization> all = TransactionSynchronizationManager.getSynchronizations();
            TransactionSynchronizationManager.clearSynchronization();
            TransactionSynchronizationManager.initSynchronization();
            for (TransactionSynchronization one : all) {
                if (!isEventListener(one.getClass())) TransactionSynchronizationManager.registerSynchronization(one);
            }
        }
        if (HAS_JPA) PersistenceUnits.clear();
    }

    /** True for the synchronization of a {@code @TransactionalEventListener}. */
    static boolean isEventListener(Class<?> synchronization) {
        return synchronization.getName().startsWith("org.springframework.transaction.event.");
    }

    /** Spring's own way to the savepoint would not show the definition. So prepareSynchronization sets it. */
    @Override
    protected boolean useSavepointForNestedTransaction() {
        return false;
    }

    /** Spring ignores the level of a method that begins no transaction. */
    private void checkIsolation(TransactionDefinition definition) {
        Isolation wanted = isolationOf(definition);
        int propagation = definition.getPropagationBehavior();
        boolean staysOutside = propagation == TransactionDefinition.PROPAGATION_NOT_SUPPORTED
                || propagation == TransactionDefinition.PROPAGATION_NEVER;
        if (wanted == Isolation.DEFAULT || staysOutside) return;

        String method = definition.getName() == null ? "" : definition.getName() + ": ";
        try {
            if (txcoord.getTransaction() != null || txcoord.isServing()) {
                txcoord.requireIsolation(wanted);
            } else if (wanted.compareTo(Isolation.READ_COMMITTED) > 0) {
                throw new IllegalTransactionStateException(method + "the level " + wanted + " needs a transaction, but "
                        + "SUPPORTS has found none: use the propagation REQUIRED");
            }
        } catch (SQLException e) {
            throw new IllegalTransactionStateException(method + e.getMessage(), e);
        }
    }

    private void refuseLocalTransaction() {
        if (global != Global.ALL || !txcoord.isLocal()) return;
        String outer = TransactionSynchronizationManager.getCurrentTransactionName();
        var e = new IllegalTransactionStateException("a local transaction cannot call a global method, and must now "
                + "roll back: put @GlobalTransactional on " + (outer == null ? "the method that begins it" : outer));
        txcoord.setRollbackOnly(e);
        throw e;
    }

    /** A conflict or a violation at the commit reaches the program as it does from Spring's local managers. */
    @Override
    protected void doCommit(DefaultTransactionStatus status) {
        var transaction = (TransactionObject) status.getTransaction();
        if (transaction.ofCall != null) transaction.ofCall.checkAtCommit();
        boolean isLocal = txcoord.isLocal(), couldCommit = txcoord.getStatus() == Status.STATUS_ACTIVE;
        try {
            transaction.end("COMMIT", () -> super.doCommit(status));
        } catch (UnexpectedRollbackException e) {
            DataAccessException known = couldCommit ? translate(e, isLocal) : null;
            throw known == null ? e : known;
        }
    }

    @Override
    protected void doRollback(DefaultTransactionStatus status) {
        ((TransactionObject) status.getTransaction()).end("ROLLBACK", () -> super.doRollback(status));
    }

    private DataAccessException translate(UnexpectedRollbackException rollback, boolean isLocal) {
        for (Throwable cause = rollback.getCause(); HAS_JPA && cause != null; cause = cause.getCause()) {
            if (cause instanceof RuntimeException ofFlush) return PersistenceUnits.translate(resources.units, ofFlush);
        }
        if (isLocal && rollback.getRootCause() instanceof SQLException refusal) {
            return new SQLExceptionSubclassTranslator().translate("JDBC commit", null, refusal);
        }
        return null;
    }

    @Override
    protected void doCleanupAfterCompletion(Object object) {
        var transaction = (TransactionObject) object;
        transaction.endSpan();
        transaction.cleanups.forEach(Runnable::run);
        if (transaction.ofCall != null) transaction.ofCall.deferHooks(resources);
    }

    private static Isolation isolationOf(TransactionDefinition definition) {
        return switch (definition.getIsolationLevel()) {
            case TransactionDefinition.ISOLATION_READ_UNCOMMITTED -> Isolation.READ_UNCOMMITTED;
            case TransactionDefinition.ISOLATION_READ_COMMITTED -> Isolation.READ_COMMITTED;
            case TransactionDefinition.ISOLATION_REPEATABLE_READ -> Isolation.REPEATABLE_READ;
            case TransactionDefinition.ISOLATION_SERIALIZABLE -> Isolation.SERIALIZABLE;
            default -> Isolation.DEFAULT;
        };
    }

    private final class TransactionObject extends JtaTransactionObject implements SavepointManager {
        /** These actions run after all synchronizations. */
        final List<Runnable> cleanups = new ArrayList<>();

        TransactionSpan span = TransactionSpan.NONE;
        /** The global transaction, if it has a span. */
        Transaction traced;
        boolean isBatched;
        /** Null unless this is one of the own transactions of a called service. */
        CallSynchronizations ofCall;
        private RuntimeException failure;
        /** This transaction is a savepoint of an outer one. */
        boolean isNested;
        /** The server has ended the whole transaction, and the program's own exception already tells why. */
        private boolean hasLostSavepoint;

        TransactionObject() {
            super(txcoord);
        }

        /** Runs the commit or the rollback. Spring also calls the rollback after a commit that has failed. */
        void end(String operation, Runnable ending) {
            try {
                trace(operation, ending);
            } finally {
                if (ofCall != null) ofCall.intercept();
            }
        }

        private void trace(String operation, Runnable ending) {
            if (traced == null || failure != null) {
                ending.run();
                return;
            }
            Instant start = Instant.now();
            try {
                ending.run();
            } catch (RuntimeException e) {
                failure = e;
                throw e;
            } finally {
                span.addEnding(operation, start, TxcTransactionManager.timings(traced), failure);
            }
        }

        void endSpan() {
            if (traced == null) return;
            // A batched call has an id only if it has got the outcome of its batch, together with the timings.
            boolean hasId = !isBatched || TxcTransactionManager.timings(traced) != null;
            span.end(hasId ? traced.toString() : "", outcome(), failure);
        }

        private String outcome() {
            if (failure instanceof HeuristicCompletionException) return "mixed";
            try {
                int status = traced.getStatus();
                if (status == Status.STATUS_COMMITTED) return "committed";
                return status == Status.STATUS_ROLLEDBACK ? "rolled_back" : "unknown";
            } catch (SystemException e) {
                return "unknown";
            }
        }

        @Override
        public Object createSavepoint() {
            try {
                return txcoord.setSavepoint();
            } catch (SQLException e) {
                throw new CannotCreateTransactionException("cannot set a savepoint", e);
            }
        }

        @Override
        public void rollbackToSavepoint(Object savepoint) {
            if (HAS_JPA && PersistenceUnits.haveEntities()) {
                txcoord.setRollbackOnly(new IllegalStateException("a NESTED transaction has rolled back, but JPA "
                        + "cannot undo its changes of entities: use REQUIRES_NEW, or load no entities"));
            }
            try {
                ((TransactionSavepoint) savepoint).rollback();
            } catch (SQLException e) {
                // The whole transaction rolls back. An exception from here would replace that of the deadlock.
                hasLostSavepoint = TxcTransactionManager.isRetryable(e);
                if (!hasLostSavepoint) throw new TransactionSystemException("cannot roll back to a savepoint", e);
            }
        }

        @Override
        public void releaseSavepoint(Object savepoint) {
            try {
                ((TransactionSavepoint) savepoint).release();
            } catch (SQLException e) {
                txcoord.setRollbackOnly(e);
                // The method has ignored a deadlock. Spring's own exception would not tell the reason.
                if (!hasLostSavepoint && TxcTransactionManager.isRetryable(e)) {
                    throw new UnexpectedRollbackException("the whole transaction rolls back: " + e.getMessage(), e);
                }
            }
        }
    }
}
