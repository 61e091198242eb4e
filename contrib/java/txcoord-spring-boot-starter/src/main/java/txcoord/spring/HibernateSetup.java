// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.UserTransaction;
import javax.sql.DataSource;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import txcoord.TxcTransactionManager;

/** Makes each persistence unit on a wrapped pool use JTA. Spring Boot does that only for the unit that it defines. */
@ConditionalOnClass({JtaPlatform.class, LocalContainerEntityManagerFactoryBean.class})
final class HibernateSetup implements BeanPostProcessor {
    private final ObjectProvider<TxcTransactionManager> txcoord;

    HibernateSetup(ObjectProvider<TxcTransactionManager> txcoord) {
        this.txcoord = txcoord;
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (bean instanceof LocalContainerEntityManagerFactoryBean unit && PoolWrapper.isEnlisted(unit.getDataSource())) {
            DataSource pool = unit.getDataSource();
            unit.setJtaDataSource(pool);
            unit.getJpaPropertyMap().put("hibernate.transaction.jta.platform", new Platform(txcoord.getObject()));
        }
        return bean;
    }

    private record Platform(TxcTransactionManager txcoord) implements JtaPlatform {
        @Override
        public TransactionManager retrieveTransactionManager() {
            return txcoord;
        }

        @Override
        public UserTransaction retrieveUserTransaction() {
            return txcoord;
        }

        @Override
        public Object getTransactionIdentifier(Transaction transaction) {
            return transaction;
        }

        @Override
        public boolean canRegisterSynchronization() {
            return txcoord.getStatus() == Status.STATUS_ACTIVE;
        }

        @Override
        public void registerSynchronization(Synchronization synchronization) {
            txcoord.registerInterposedSynchronization(synchronization);
        }

        @Override
        public int getCurrentStatus() {
            return txcoord.getStatus();
        }
    }
}
