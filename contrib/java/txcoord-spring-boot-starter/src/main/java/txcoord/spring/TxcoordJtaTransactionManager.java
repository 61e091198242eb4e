// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.NotSupportedException;
import jakarta.transaction.SystemException;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.jta.JtaTransactionObject;
import org.springframework.transaction.support.DefaultTransactionStatus;
import org.springframework.util.ClassUtils;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TxcTransactionManager;

/** Spring's manager for JTA, which also passes on the attributes readOnly and isolation. It works without Boot, too. */
@SuppressWarnings("serial")
public class TxcoordJtaTransactionManager extends JtaTransactionManager {
    static final boolean HAS_JPA = ClassUtils.isPresent("jakarta.persistence.EntityManager", null)
            && ClassUtils.isPresent("org.springframework.orm.jpa.EntityManagerFactoryInfo", null);

    private final TxcTransactionManager txcoord;

    public TxcoordJtaTransactionManager(TxcTransactionManager txcoord) {
        super(txcoord, txcoord);
        this.txcoord = txcoord;
    }

    /** Spring would leave the time-out in the thread, where an inner REQUIRES_NEW would inherit it. */
    @Override
    protected void doJtaBegin(JtaTransactionObject transaction, TransactionDefinition definition)
            throws NotSupportedException, SystemException {
        txcoord.setTransactionTimeout(Math.max(0, determineTimeout(definition)));
        try {
            txcoord.begin(new TransactionOptions(isolationOf(definition), definition.isReadOnly(), false));
        } finally {
            txcoord.setTransactionTimeout(0);
        }
    }

    @Override
    protected void prepareSynchronization(DefaultTransactionStatus status, TransactionDefinition definition) {
        super.prepareSynchronization(status, definition);
        if (!HAS_JPA || !status.isNewTransaction()) return;
        try {
            PersistenceUnits.joinOpenEntityManagers();
        } catch (RuntimeException e) {
            // After an exception from here, Spring would leave the transaction in the thread for ever.
            logger.error("an open EntityManager cannot join the transaction, which can only be rolled back", e);
            txcoord.setRollbackOnly();
        }
    }

    /** A later flush would reach the program as a mere rollback, and not as the conflict or violation that it is. */
    @Override
    protected void prepareForCommit(DefaultTransactionStatus status) {
        if (status.isNewTransaction() && !status.isReadOnly() && !status.isRollbackOnly()) status.flush();
    }

    /** SQL allows a stronger level than the one that was asked for, so READ UNCOMMITTED becomes READ COMMITTED. */
    private static Isolation isolationOf(TransactionDefinition definition) {
        return switch (definition.getIsolationLevel()) {
            case TransactionDefinition.ISOLATION_DEFAULT -> Isolation.DEFAULT;
            case TransactionDefinition.ISOLATION_SERIALIZABLE -> Isolation.SERIALIZABLE;
            case TransactionDefinition.ISOLATION_REPEATABLE_READ -> Isolation.REPEATABLE_READ;
            default -> Isolation.READ_COMMITTED;
        };
    }
}
