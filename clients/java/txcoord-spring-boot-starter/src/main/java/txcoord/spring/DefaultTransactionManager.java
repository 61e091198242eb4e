// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;

/**
 * The manager of a plain {@code @Transactional}. It hides that its delegate is a JtaTransactionManager, because Spring
 * Boot gives the bean of that type to JMS listeners, whose transactions must be global.
 *
 * <p>Its local transactions differ from those of Spring's own managers. One without a statement takes no connection.
 * Its commit fails after an ignored error in PostgreSQL, or an ignored deadlock in MariaDB or MySQL. With pgjdbc, the
 * isolation level is set for the transaction and not for the session, so that it holds behind PgBouncer.
 */
class DefaultTransactionManager implements PlatformTransactionManager {
    private final PlatformTransactionManager delegate;

    DefaultTransactionManager(PlatformTransactionManager delegate) {
        this.delegate = delegate;
    }

    @Override
    public TransactionStatus getTransaction(TransactionDefinition definition) {
        return delegate.getTransaction(definition);
    }

    @Override
    public void commit(TransactionStatus status) {
        delegate.commit(status);
    }

    @Override
    public void rollback(TransactionStatus status) {
        delegate.rollback(status);
    }
}
