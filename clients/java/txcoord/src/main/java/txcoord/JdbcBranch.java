// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import javax.sql.DataSource;
import txcoord.TransactionOptions.Isolation;

/** A pooled connection that is a branch of a global transaction. */
abstract class JdbcBranch extends HeldConnection implements Branch {
    /**
     * The exception of a step that is neither a server's error nor a lost connection, or null. The library has treated
     * the connection as lost, but another try would meet the same exception.
     */
    volatile SQLException unknownFailure;
    /** The server has answered the latest step. */
    volatile boolean hasAnswered;
    /** In a called service, an update count has shown a write, so the library need not ask the server. */
    volatile boolean hasCountedRows;
    /** Only a called service uses it. The lock guards it. */
    final WriteWatch writes = new WriteWatch(this);
    /** Only a batch uses it. */
    final SnapshotWatch snapshot = new SnapshotWatch(this);

    JdbcBranch(TxcTransaction tx, String rm, DataSource pool, Connection connection) throws SQLException {
        super(tx, rm, pool, connection);
    }

    /** Runs a step of the library. An error of the server is a reply, and any other failure an exception. */
    abstract Reply execute(Step step) throws SQLException;

    /** Returns a number that grows with each write. isUsed: the program has run a statement on this branch. */
    abstract long countWrites(boolean isUsed) throws SQLException;

    final boolean hasWritten(Object transaction) throws SQLException {
        lock.lock();
        try {
            return writes.hasWritten(transaction);
        } finally {
            lock.unlock();
        }
    }

    /** Throws if the server would not commit, because the program has ignored the error of a statement. */
    void refuseFailedTransaction() throws SQLException {}

    /** Sets the savepoint of a call in a batch, or rolls back to it. After a failure, the batch must roll back. */
    final void runForBatch(String sql) throws SQLException {
        lock.lock();
        try {
            if (tx.isOver()) throw tx.over();
            admit(null);
            ask(connection, sql);
        } catch (SQLException e) {
            throw stop(explain(e));
        } finally {
            lock.unlock();
        }
    }

    /**
     * Closes the handles of a call in a batch. Returns why its work cannot be kept, or null. After an exception, the
     * batch must roll back.
     */
    final SQLException endTurn() throws SQLException {
        lock.lock();
        try {
            closeHandles();
            snapshot.endTurn();
            if (tx.isOver()) throw tx.over();
            admit(null);
            try {
                refuseFailedTransaction();
                return null;
            } catch (SQLException refusal) {
                return refusal;
            }
        } finally {
            lock.unlock();
        }
    }

    /** Makes the connection ready for the program. The library has just begun the branch. */
    void begun() throws SQLException {}

    @Override
    final boolean isReadOnly() {
        return facts().readOnly();
    }

    /** The drivers of MariaDB and MySQL tell the session's level, which the branch has overridden. */
    @Override
    final Isolation ownLevel() {
        Isolation asked = tx.isSerializable() ? Isolation.SERIALIZABLE : tx.options.isolation();
        return asked == Isolation.READ_UNCOMMITTED ? Isolation.READ_COMMITTED : asked;
    }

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
     * An agent ends the session of a deadlock's victim, which the driver reports like any lost connection. So a loss is
     * marked as transient, for the program's retries.
     */
    @Override
    SQLException explain(SQLException failure) {
        try {
            if (tx.isOver() || !connection.isClosed() || !Libtxcoord.isRetryable(failure)) {
                return super.explain(failure);
            }
        } catch (SQLException e) {
            return failure;
        }
        String text = "the session of " + tx + " has ended, perhaps to resolve a deadlock across databases: roll back, "
                + "and run the transaction again (" + failure.getMessage() + ")";
        return stop(new SQLTransactionRollbackException(text, "40001", failure.getErrorCode(), failure));
    }

    @Override
    public final Reply run(Step step) throws SQLException {
        lock.lock();
        try {
            closeHandles(); // A driver may refuse to run a statement while a result is still streaming.
            hasAnswered = false;
            Reply reply = execute(step);
            hasAnswered = !connection.isClosed();
            return reply;
        } catch (SQLException | RuntimeException | Error e) {
            SQLException failure = e instanceof SQLException own ? own : new SQLException(e);
            if (!Libtxcoord.isRetryable(failure) && !connection.isClosed()) unknownFailure = failure;
            throw e;
        } finally {
            lock.unlock();
        }
    }
}
