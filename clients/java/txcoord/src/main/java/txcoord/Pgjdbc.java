// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import org.postgresql.core.BaseConnection;
import org.postgresql.core.TransactionState;
import org.postgresql.jdbc.AutoSave;

/** What the manager needs of pgjdbc beyond JDBC. Only a program that has this driver loads the class. */
final class Pgjdbc {
    private final BaseConnection driver;

    Pgjdbc(Connection driver) {
        this.driver = (BaseConnection) driver;
    }

    /** Runs SET TRANSACTION. Inside of a savepoint, the server would refuse or later undo that statement. */
    void setTransaction(String mode) throws SQLException {
        AutoSave former = driver.getAutosave();
        driver.setAutosave(AutoSave.NEVER);
        try (Statement statement = driver.createStatement()) {
            statement.execute("SET TRANSACTION " + mode);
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
