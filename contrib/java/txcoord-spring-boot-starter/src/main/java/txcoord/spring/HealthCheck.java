// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.Transaction;
import java.sql.SQLException;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TxcTransactionManager;

/** Tells whether the application can commit now, by committing an empty transaction in each of its databases. */
final class HealthCheck {
    private static final int SECONDS = 5;

    private final TxcTransactionManager txcoord;
    private final ListableBeanFactory beans;

    HealthCheck(TxcTransactionManager txcoord, ListableBeanFactory beans) {
        this.txcoord = txcoord;
        this.beans = beans;
    }

    /** Each pool gets its own transaction, so that the check never holds one connection while it waits for another. */
    void run() throws Exception {
        Transaction callers = txcoord.suspend();
        try {
            txcoord.setTransactionTimeout(SECONDS);
            for (DataSource pool : OutsiderCheck.singletons(beans, DataSource.class).values()) {
                if (PoolWrapper.isEnlisted(pool) && !(pool instanceof AbstractRoutingDataSource)) commitNothing(pool);
            }
        } finally {
            txcoord.setTransactionTimeout(0);
            txcoord.resume(callers);
        }
    }

    /** The transaction is recorded, because a single database would otherwise commit without the coordinator. */
    private void commitNothing(DataSource pool) throws Exception {
        txcoord.begin(new TransactionOptions(Isolation.DEFAULT, false, true));
        try {
            pool.getConnection().close();
        } catch (SQLException | RuntimeException e) {
            txcoord.rollback();
            throw e;
        }
        txcoord.commit();
    }
}
