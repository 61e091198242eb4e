// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.Callable;

/** Makes the server refuse the writes of a connection that belongs to no transaction of the manager. */
final class ReadOnlyGuard {
    private static final String IN_FAILED_TRANSACTION = "25P02";

    private final Connection connection;
    /** In MariaDB and MySQL: the session is read-only, and was not so before. */
    private boolean isOn, mustRestore;
    private boolean hasRunUnguarded;

    ReadOnlyGuard(Connection connection) {
        this.connection = connection;
    }

    /** True if a server or a driver has refused a write. MySQL's driver does so by itself, with its own SQLSTATE. */
    static boolean isRefusal(SQLException e) {
        return "25006".equals(e.getSQLState())
                || "S1009".equals(e.getSQLState()) && String.valueOf(e.getMessage()).contains("read-only");
    }

    /** Runs a statement of the program, which cannot write if the context is not null. */
    Object run(TransactionContext context, Callable<Object> statement) throws Exception {
        if (context == null) {
            lift();
            hasRunUnguarded = true;
            return statement.call();
        }
        try {
            switch (connection.getMetaData().getDatabaseProductName()) {
                case "PostgreSQL": return runInPostgres(statement);
                case "MariaDB", "MySQL":
                    // A transaction that has already begun would stay writable.
                    if (hasRunUnguarded && !connection.getAutoCommit()) throw context.refuseWrite(null);
                    forbidInSession();
                    return statement.call();
                default: throw context.refuseWrite(null);
            }
        } catch (SQLException e) {
            throw isRefusal(e) ? context.refuseWrite(e) : e;
        }
    }

    /** Behind a pooler, a setting of the session would pass to other clients. So each statement gets a transaction. */
    private Object runInPostgres(Callable<Object> statement) throws Exception {
        if (!connection.getAutoCommit()) {
            try {
                new Pgjdbc(HeldConnection.driverOf(connection)).setTransaction("READ ONLY");
            } catch (SQLException e) {
                if (!IN_FAILED_TRANSACTION.equals(e.getSQLState())) throw e; // A rollback to a savepoint can follow.
            }
            return statement.call();
        }
        execute("BEGIN READ ONLY");
        try (AutoCloseable _ = () -> execute("COMMIT")) {
            return statement.call();
        }
    }

    /** The whole session must be read-only, because a statement such as TRUNCATE ends a transaction. */
    void forbidInSession() throws SQLException {
        if (isOn) return;
        boolean isMariaDb = connection.getMetaData().getDatabaseProductVersion().contains("MariaDB");
        mustRestore = execute(isMariaDb ? "SELECT @@tx_read_only" : "SELECT @@transaction_read_only").contains("0");
        execute("SET SESSION TRANSACTION READ ONLY");
        isOn = true;
    }

    /** Gives the session its former access mode. If that fails, the connection does not return to its pool. */
    void lift() throws SQLException {
        if (!isOn) return;
        isOn = false;
        try {
            if (mustRestore) execute("SET SESSION TRANSACTION READ WRITE");
        } catch (SQLException e) {
            HeldConnection.discard(connection);
            throw e;
        }
    }

    private List<String> execute(String sql) throws SQLException {
        return HeldConnection.ask(connection, sql);
    }
}
