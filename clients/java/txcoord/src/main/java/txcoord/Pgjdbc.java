// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import org.postgresql.core.BaseConnection;
import org.postgresql.core.TransactionState;
import org.postgresql.jdbc.AutoSave;
import txcoord.TransactionOptions.Isolation;

/** What the manager needs of pgjdbc beyond JDBC. Only a program that has this driver loads the class. */
final class Pgjdbc {
    private final BaseConnection driver;

    Pgjdbc(Connection driver) {
        this.driver = (BaseConnection) driver;
    }

    /**
     * Begins the transaction with a level. setTransactionIsolation would set that of the session, and behind a pooler
     * the transaction can then get another session. The server refuses this statement inside of a savepoint.
     */
    void begin(Isolation level) throws SQLException {
        AutoSave former = driver.getAutosave();
        driver.setAutosave(AutoSave.NEVER);
        try (Statement statement = driver.createStatement()) {
            statement.execute("SET TRANSACTION ISOLATION LEVEL " + level.name().replace('_', ' '));
        } finally {
            driver.setAutosave(former);
        }
    }

    /** The public abort of older versions, such as Debian's 42.5, checks a permission, which Java now refuses. */
    void abort() {
        driver.getQueryExecutor().abort();
    }

    /** After a failed statement, the driver's commit would roll back, and report a success. */
    void refuseFailedTransaction() throws SQLException {
        if (driver.getTransactionState() != TransactionState.FAILED) return;
        throw new SQLException("a statement of the transaction has failed, and PostgreSQL then commits only after a "
                + "rollback to a savepoint: do not ignore its exception", "25P02");
    }
}
