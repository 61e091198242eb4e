// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.locks.ReentrantLock;
import javax.sql.DataSource;

/**
 * A pooled connection, from its enlisting to the end of its transaction.
 *
 * <p>The program and the library take turns on the connection, under one lock. {@link TxcTransaction#isOver} becomes
 * true before the library ends the branch, and each call of the program checks it under the lock. So no statement of
 * the program can run after the end of the branch, where it would commit by itself.
 */
abstract class JdbcBranch implements Branch {
    private static final List<String> DRIVERS = List.of("org.postgresql.core.BaseConnection",
            "org.mariadb.jdbc.MariaDbConnection", "org.mariadb.jdbc.Connection", "com.mysql.cj.jdbc.JdbcConnection");

    final TxcTransaction tx;
    final DataSource pool;
    final Connection connection;
    final ReentrantLock lock = new ReentrantLock();
    /** The handles that the program has not closed. */
    final List<ConnectionHandle> handles = new ArrayList<>();
    /** The statement that the program is executing, or null. */
    volatile Statement running;

    JdbcBranch(TxcTransaction tx, DataSource pool, Connection connection) {
        this.tx = tx;
        this.pool = pool;
        this.connection = connection;
    }

    /** Runs a step of the library. An error of the server is a reply, and any other failure an exception. */
    abstract Reply execute(Step step) throws SQLException;

    /** Makes the connection ready for the program. The library has just begun the branch. */
    void begun() throws SQLException {}

    /** Undoes all changes of the connection's settings. */
    void restore() throws SQLException {}

    /** Runs a text, and returns the first row of its last result that has one. */
    static List<String> lastRow(Statement statement, String sql) throws SQLException {
        List<String> values = new ArrayList<>();
        statement.setEscapeProcessing(false);
        boolean hasRows = statement.execute(sql);
        for (; hasRows || statement.getUpdateCount() >= 0; hasRows = statement.getMoreResults()) {
            ResultSet rows = statement.getResultSet();
            if (rows == null || !rows.next()) continue;
            values.clear();
            for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) values.add(rows.getString(i));
        }
        return values;
    }

    /**
     * Returns the exception that the program gets for a failed call. An agent ends the session of a deadlock's victim,
     * which the driver reports like any lost connection. So a loss is marked as transient, for the program's retries.
     */
    SQLException explain(SQLException failure) {
        if (tx.isOver()) { // The failure is only a result of the time-out, or of the rollback by another thread.
            SQLException over = tx.over();
            over.addSuppressed(failure);
            return over;
        }
        try {
            if (!connection.isClosed() || !Libtxcoord.isRetryable(failure)) return failure;
        } catch (SQLException e) {
            return failure;
        }
        String text = "the session of " + tx + " has ended, perhaps to resolve a deadlock across databases: roll back, "
                + "and run the transaction again (" + failure.getMessage() + ")";
        return new SQLTransactionRollbackException(text, "40001", failure.getErrorCode(), failure);
    }

    /** Ends a statement that would delay the rollback, for example because it waits for a lock. */
    void cancelStatement() {
        Statement statement = running;
        try {
            if (statement != null) statement.cancel();
        } catch (SQLException e) {
            // The statement has just ended, or the server is out of reach. After the time-out, the agent ends it.
        }
    }

    Connection newHandle() throws SQLException {
        lock.lock();
        try {
            if (tx.isOver()) throw tx.over();
            ConnectionHandle handle = new ConnectionHandle(tx.manager, connection, this);
            handles.add(handle);
            return handle.proxy;
        } finally {
            lock.unlock();
        }
    }

    @Override
    public final Reply run(Step step) throws SQLException {
        lock.lock();
        try {
            closeHandles(); // A driver may refuse to run a statement while a result is still streaming.
            return execute(step);
        } finally {
            lock.unlock();
        }
    }

    @Override
    public final void release(boolean reusable) {
        lock.lock();
        try {
            closeHandles();
            // If another thread has ended the transaction, the program does not know it yet. It may still use objects
            // of the driver that no handle guards, such as a Blob, and these must not reach the connection's next user.
            boolean endedFromOutside = tx.manager.current() != tx;
            if (reusable && !endedFromOutside) {
                restore();
                connection.close();
            } else {
                discard(connection);
            }
        } catch (SQLException e) {
            discard(connection);
        } finally {
            lock.unlock();
        }
    }

    private void closeHandles() {
        for (ConnectionHandle handle : List.copyOf(handles)) handle.close();
    }

    /**
     * Ends the session, and only then returns the connection. Otherwise a pool could commit the open work when it
     * restores autocommit, or give the branch to another thread. The agent finishes a branch that is prepared.
     */
    static void discard(Connection connection) {
        try {
            if (!connection.isClosed()) abort(connection);
        } catch (SQLException e) {
            throw new IllegalStateException("cannot abort a connection, so it does not return to its pool", e);
        }
        try (connection; Statement statement = connection.createStatement()) {
            statement.execute("SELECT 1");
        } catch (SQLException expected) {
            // JDBC has no call that removes a connection from its pool. Pools do that when they see it fail.
        }
    }

    /** Pools from before JDBC 4.1, such as DBCP 1, do not pass abort on. The driver's own connection then gets it. */
    private static void abort(Connection pooled) throws SQLException {
        try {
            pooled.abort(Runnable::run);
        } catch (SQLException | UnsupportedOperationException | AbstractMethodError refusal) {
            for (String name : DRIVERS) {
                try {
                    ((Connection) pooled.unwrap(Class.forName(name))).abort(Runnable::run);
                    return;
                } catch (ClassNotFoundException | SQLException e) {
                    // The connection belongs to another driver.
                }
            }
            throw refusal;
        }
    }
}
