// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.regex.Pattern;
import javax.sql.DataSource;
import txcoord.TransactionOptions.Isolation;

/**
 * A pooled connection in the driver's own transaction. It has one of two roles:
 *
 * <ul>
 * <li>The <em>main</em> connection of a local transaction works as under Spring's DataSourceTransactionManager.
 *     Its commit is the transaction's commit.
 * <li>A <em>reader</em> leads to a replica, or to a further database of a read-only local transaction. Its server
 *     refuses writes, so its end cannot change the outcome.
 * </ul>
 */
final class LocalConnection extends HeldConnection {
    /** After a failed commit, these SQLSTATEs prove a rollback: constraints, triggers and serialization failures. */
    private static final Pattern REFUSALS = Pattern.compile("(22|23|25|P0)...|40(?!003)...");

    private interface Undo {
        void run() throws SQLException;
    }

    private final boolean setsReadOnly;
    /** Null with another driver. */
    private final Pgjdbc pgjdbc;
    /** The calls that restore the connection's settings, in their order. */
    private final Deque<Undo> undos = new ArrayDeque<>(4);
    private boolean isReader, isCommitted;

    LocalConnection(TxcTransaction tx, String rm, DataSource pool, Connection connection, boolean setsReadOnly)
            throws SQLException {
        super(tx, rm, pool, connection);
        this.setsReadOnly = setsReadOnly;
        Connection driver = driverOf(connection);
        pgjdbc = driver.getClass().getName().equals("org.postgresql.jdbc.PgConnection") ? new Pgjdbc(driver) : null;
    }

    void begin(boolean isReader) throws SQLException {
        this.isReader = isReader;
        if (tx.options.readOnly() && setsReadOnly) {
            connection.setReadOnly(true);
            undos.push(() -> connection.setReadOnly(false));
        }
        Isolation level = ownLevel();
        if (level != Isolation.DEFAULT && pgjdbc == null) setIsolation(level.inJdbc);
        if (connection.getAutoCommit()) {
            connection.setAutoCommit(false);
            undos.push(() -> connection.setAutoCommit(true));
        }
        // setTransactionIsolation would set the session's level, and behind a pooler the transaction can get another.
        if (level != Isolation.DEFAULT && pgjdbc != null) {
            pgjdbc.setTransaction("ISOLATION LEVEL " + level.name().replace('_', ' '));
        }
        if (isReader) forbidWrites();
    }

    @Override
    boolean isReadOnly() {
        return isReader || tx.options.readOnly();
    }

    @Override
    Isolation ownLevel() {
        return tx.options.isolation();
    }

    private void setIsolation(int level) throws SQLException {
        int former = connection.getTransactionIsolation();
        if (level == former) return;
        connection.setTransactionIsolation(level);
        undos.push(() -> connection.setTransactionIsolation(former));
    }

    /** A driver may take setReadOnly as a mere hint. */
    private void forbidWrites() throws SQLException {
        DatabaseMetaData server = connection.getMetaData();
        switch (server.getDatabaseProductName()) {
            // Until its first query, a transaction of PostgreSQL could switch back to READ WRITE.
            case "PostgreSQL" -> ask(connection, "SET TRANSACTION READ ONLY; SELECT 1");
            case "MariaDB", "MySQL" -> {
                ReadOnlyGuard guard = new ReadOnlyGuard(connection);
                guard.forbidInSession();
                undos.push(guard::lift);
                ask(connection, "START TRANSACTION READ ONLY");
            }
            default -> throw new SQLFeatureNotSupportedException("txcoord cannot make " + rm + " refuse writes, "
                    + "because it is " + server.getDatabaseProductName() + ": read it in a transaction of its own");
        }
    }

    Libtxcoord.Outcome commit() {
        lock.lock();
        try {
            closeHandles();
            if (pgjdbc != null) pgjdbc.refuseFailedTransaction();
            connection.commit();
            isCommitted = true;
            return new Libtxcoord.Outcome(Libtxcoord.OK, null);
        } catch (SQLException e) {
            boolean isRefused = e.getSQLState() != null && REFUSALS.matcher(e.getSQLState()).matches();
            return new Libtxcoord.Outcome(isRefused ? Libtxcoord.ROLLED_BACK : Libtxcoord.UNKNOWN, e);
        } finally {
            lock.unlock();
        }
    }

    @Override
    void restore() throws SQLException {
        if (!isCommitted) connection.rollback();
        for (Undo undo : undos) undo.run();
    }
}
