// SPDX-License-Identifier: Apache-2.0
package shop;

import com.arjuna.ats.internal.jta.transaction.arjunacore.TransactionSynchronizationRegistryImple;
import com.atomikos.icatch.jta.UserTransactionManager;
import com.atomikos.jdbc.AtomikosDataSourceBean;
import io.agroal.api.AgroalDataSource;
import io.agroal.api.configuration.supplier.AgroalDataSourceConfigurationSupplier;
import io.agroal.narayana.NarayanaTransactionIntegration;
import javax.sql.DataSource;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;
import org.springframework.transaction.jta.JtaTransactionManager;

/** The beans that the shop needs under Narayana or Atomikos. Both force their log by default. */
@EnableAutoConfiguration
@Import(Checkout.class)
class Peers {
    private static final boolean IS_NARAYANA = System.getProperty("manager").equals("Narayana");

    @Bean
    JtaTransactionManager transactionManager() throws Exception {
        if (IS_NARAYANA) {
            var manager = new JtaTransactionManager(com.arjuna.ats.jta.UserTransaction.userTransaction(),
                    com.arjuna.ats.jta.TransactionManager.transactionManager());
            manager.setTransactionSynchronizationRegistry(new TransactionSynchronizationRegistryImple());
            return manager;
        }
        var atomikos = new UserTransactionManager();
        atomikos.init();
        return new JtaTransactionManager(atomikos, atomikos);
    }

    @Bean
    @Primary
    DataSource shopPool(JtaTransactionManager manager) throws Exception {
        return pool(manager, "org.postgresql.xa.PGXADataSource", "SHOP_URL");
    }

    @Bean
    DataSource billingPool(JtaTransactionManager manager) throws Exception {
        return pool(manager, "org.mariadb.jdbc.MariaDbDataSource", "BILLING_URL");
    }

    private static DataSource pool(JtaTransactionManager manager, String driver, String urlProperty) throws Exception {
        int size = Integer.getInteger("shop.maximum-pool-size");
        String url = System.getProperty(urlProperty);
        if (IS_NARAYANA) {
            var integration = new NarayanaTransactionIntegration(manager.getTransactionManager(),
                    manager.getTransactionSynchronizationRegistry());
            return AgroalDataSource.from(new AgroalDataSourceConfigurationSupplier().connectionPoolConfiguration(
                    pool -> pool.maxSize(size).transactionIntegration(integration).connectionFactoryConfiguration(
                            factory -> factory.connectionProviderClassName(driver).jdbcUrl(url))));
        }
        var pool = new AtomikosDataSourceBean();
        pool.setUniqueResourceName(urlProperty);
        pool.setXaDataSourceClassName(driver);
        pool.getXaProperties().setProperty("url", url);
        pool.setPoolSize(size);
        return pool;
    }
}
