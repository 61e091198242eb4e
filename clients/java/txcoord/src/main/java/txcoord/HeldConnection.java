// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLTransactionRollbackException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.ReentrantLock;
import javax.sql.DataSource;
import txcoord.TransactionOptions.Isolation;

/**
 * A pooled connection, from its first use in a transaction to the end of that transaction.
 *
 * <p>The program and the manager take turns on the connection, under one lock. {@link TxcTransaction#isOver} becomes
 * true before the manager commits or rolls back, and each call of the program checks it under the lock. So no statement
 * of the program can run after the end, where it would commit by itself.
 */
abstract class HeldConnection {
    private static final List<Class<?>> DRIVERS = present("org.postgresql.core.BaseConnection",
            "org.mariadb.jdbc.MariaDbConnection", "org.mariadb.jdbc.Connection", "com.mysql.cj.jdbc.JdbcConnection");
    /** Error numbers of MariaDB and MySQL. The drivers of PostgreSQL have none. */
    private static final int CHANGED_ROW = 1020, LOCK_TIME_OUT = 1205, DEADLOCK = 1213, READ_ONLY_SERVER = 1290,
            IN_XA_BRANCH = 1399, LATE_SET_TRANSACTION = 1568;
    /** The wait for the effect of a cancellation begins with this time, and doubles with each try. */
    private static final int CANCELLATION_MS = 10, CANCELLATIONS = 4;

    final TxcTransaction tx;
    final String rm;
    final DataSource pool;
    final Connection connection;
    final ReentrantLock lock = new ReentrantLock();
    /** The handles that the program has not closed. */
    final List<ConnectionHandle> handles = new ArrayList<>();
    /** The mode in which the pool has given the connection. */
    final boolean hadAutoCommit;
    final SessionWatch session = new SessionWatch();
    /** The pool has given the connection as read-only, and the program has made it writable. */
    boolean wasReadOnly;
    /** The statement that the program is executing, or null. */
    volatile Statement running;
    /** The statement whose next row the program waits for, or null. */
    volatile Statement fetching;
    /** Why the connection takes no more statements of the program, or null. */
    private volatile SQLException stopped;
    /** The level of the transaction as a constant of JDBC, once it was needed. */
    private int level = Connection.TRANSACTION_NONE;

    HeldConnection(TxcTransaction tx, String rm, DataSource pool, Connection connection) throws SQLException {
        hadAutoCommit = connection.getAutoCommit();
        this.tx = tx;
        this.rm = rm;
        this.pool = pool;
        this.connection = connection;
    }

    /** Undoes all changes of the connection's settings. */
    void restore() throws SQLException {}

    /** True if the program or txcoord has asked the server to refuse writes. */
    abstract boolean isReadOnly();

    /** Returns the level that txcoord has given to this connection's transaction, or DEFAULT. */
    abstract Isolation ownLevel();

    /** Returns the level of the transaction, as a constant of JDBC. */
    final int level() throws SQLException {
        if (level != Connection.TRANSACTION_NONE) return level;
        level = ownLevel() == Isolation.DEFAULT ? connection.getTransactionIsolation() : ownLevel().inJdbc;
        return level;
    }

    private boolean isPostgres() throws SQLException {
        return connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
    }

    /**
     * True if the transaction has all guarantees of this level of JDBC. READ COMMITTED promises fresh rows, which a
     * snapshot lacks. MariaDB and MySQL have no snapshot at SERIALIZABLE, and PostgreSQL has no READ UNCOMMITTED.
     */
    final boolean honours(int wanted) throws SQLException {
        boolean wantsFreshRows = wanted <= Connection.TRANSACTION_READ_COMMITTED;
        return wanted == level() || switch (level()) {
            case Connection.TRANSACTION_READ_UNCOMMITTED -> wantsFreshRows && isPostgres();
            case Connection.TRANSACTION_READ_COMMITTED -> wantsFreshRows;
            case Connection.TRANSACTION_SERIALIZABLE -> !wantsFreshRows || !isPostgres();
            default -> false;
        };
    }

    /** Leaves the transaction only a rollback, unless the connection has this level or a stronger one. */
    final void requireLevel(Isolation wanted) throws SQLException {
        if (wanted == Isolation.DEFAULT) return;
        tx.refuseUnlessAcross(wanted);
        lock.lock();
        try {
            Isolation weakest = isPostgres() ? Isolation.READ_COMMITTED : Isolation.READ_UNCOMMITTED;
            if (wanted.compareTo(weakest) > 0 && level() < wanted.inJdbc) throw tx.refuseLevel(wanted);
        } finally {
            lock.unlock();
        }
    }

    /** Refuses a statement that could not be a part of the transaction. The text is null if it is not new. */
    void admit(String sql) throws SQLException {
        if (stopped == null && session.hasDiscardedSettings()) {
            throw stop(Libtxcoord.refusal("the program has discarded a connection whose settings it had changed, but "
                    + tx + " has no other one for " + rm + ": discard it after the last statement", null));
        }
        if (stopped == null) return;
        // The program's try-with-resources cannot suppress an exception in favour of itself.
        String text = stopped.getMessage(), state = stopped.getSQLState();
        throw Libtxcoord.isRetryable(stopped)
                ? new SQLTransactionRollbackException(text, state, stopped.getErrorCode(), stopped)
                : new SQLException(text, state, stopped.getErrorCode(), stopped);
    }

    /** Does the same for the next row of a result. */
    void admitNextRow(ResultSet rows) throws SQLException {}

    /** Gives all later statements this reason, and leaves the transaction only a rollback. Returns the reason. */
    final SQLException stop(SQLException reason) {
        if (stopped == null) stopped = reason;
        tx.setRollbackOnly(reason);
        return reason;
    }

    /** Returns the driver's connection behind a guard, for unwrap. Null: no guard can have this type. */
    Object guardedDriver(TxcTransaction owner, Class<?> type) {
        return null;
    }

    /** Returns the result of a call of the handle's connection, behind a guard if it can run statements. */
    Object guardResult(ConnectionHandle handle, Object result) throws SQLException {
        return result;
    }

    /** Takes note of a failed call, and returns the exception that the program gets for it. */
    SQLException explain(SQLException failure) {
        if (tx.isOver()) {
            SQLException over = tx.over(); // The failure results from the time-out, or from another thread's rollback.
            over.addSuppressed(failure);
            return over;
        }
        int number = failure.getErrorCode();
        String state = failure.getSQLState();

        // InnoDB has rolled the whole transaction back, and has dropped its savepoints.
        if (number == DEADLOCK || number == CHANGED_ROW || number == LOCK_TIME_OUT && rollsBackOnTimeOut()) {
            return stop(failure);
        }

        // A program that ignores this error would commit the work that its ROLLBACK was meant to undo.
        if (number == IN_XA_BRANCH && !tx.isLocal()) {
            return stop(new SQLException("a statement that ends a transaction, such as COMMIT, ROLLBACK or DDL, is "
                    + "refused inside of the global transaction " + tx + ", which rolls back: remove that statement, "
                    + "or run it outside", "2D000", number));
        }

        if (tx.confinement != null && ReadOnlyGuard.isRefusal(failure)) {
            return stop(tx.confinement.refuseWrite(failure));
        }
        if ("25006".equals(state) && isReadOnly()) {
            Libtxcoord.markLasting(failure, "the transaction is read-only, so another try would fail, too");
        } else if ("25006".equals(state) || number == READ_ONLY_SERVER) {
            session.retire(); // A former primary would also refuse the writes of the connection's next user.
        }

        boolean isLate = "25001".equals(state) && String.valueOf(failure.getMessage()).contains("SET TRANSACTION");
        if (!isLate && number != LATE_SET_TRANSACTION) return failure;
        var late = new SQLException(failure.getMessage() + ": " + TxcTransaction.ASK_AT_BEGIN, state, number, failure);
        return tx.isLocal() ? late : stop(late);
    }

    private boolean rollsBackOnTimeOut() {
        try {
            return !ask(connection, "SELECT @@innodb_rollback_on_timeout + 0").equals(List.of("0"));
        } catch (SQLException e) {
            return true; // The connection is lost, with the same result.
        }
    }

    /**
     * Ends a statement that would delay the rollback, for example because it waits for a lock. A cancellation has no
     * effect before the statement has reached its server, so this method repeats it a few times.
     */
    void cancelStatement() {
        for (int tries = 0; tries < CANCELLATIONS && lock.isLocked() && !lock.isHeldByCurrentThread(); tries++) {
            Statement statement = running, source = fetching;
            try {
                if (statement != null) statement.cancel();
                if (source != null) cancelFetch(source);
                if (lock.tryLock(CANCELLATION_MS << tries, TimeUnit.MILLISECONDS)) lock.unlock();
            } catch (SQLException e) {
                return; // The statement has just ended, or the server is out of reach. The agent ends it later.
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
            }
        }
    }

    void cancelFetch(Statement source) throws SQLException {
        source.cancel();
    }

    /** The owner is this connection's transaction, or a turn in it. */
    Connection newHandle(TxcTransaction owner) throws SQLException {
        owner.use(this);
        lock.lock();
        try {
            if (owner.isOver()) throw owner.over();
            ConnectionHandle handle = new ConnectionHandle(owner, this, connection, Connection.class);
            handles.add(handle);
            return handle.proxy;
        } finally {
            lock.unlock();
        }
    }

    /** Returns the connection to its pool. Unless the connection is reusable, its session ends first. */
    public final void release(boolean reusable) {
        lock.lock();
        try {
            closeHandles();
            // If another thread has ended the transaction, the program does not know it yet. It may still use objects
            // of the driver that no handle guards, such as a Blob, and these must not reach the connection's next user.
            boolean endedFromOutside = tx.manager.current() != tx;
            if (stopped != null || tx.hasTimedOut()) session.noteRefusal();
            if (reusable && !endedFromOutside && !session.isRetired()) {
                restore();
                if (wasReadOnly) connection.setReadOnly(true);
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

    final void closeHandles() {
        lock.lock();
        try {
            for (ConnectionHandle handle : List.copyOf(handles)) handle.close();
        } finally {
            lock.unlock();
        }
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
    static void abort(Connection pooled) throws SQLException {
        try {
            pooled.abort(Runnable::run);
        } catch (SQLException | UnsupportedOperationException | AbstractMethodError refusal) {
            Connection driver = driverOf(pooled);
            if (driver == pooled) throw refusal;
            abort(driver);
        } catch (SecurityException e) {
            new Pgjdbc(driverOf(pooled)).abort();
        }
    }

    /**
     * Returns the driver's own connection, or the argument if the pool hides it. The manager's SQL bypasses the pool,
     * because a filter such as Druid's "wall" would reject it.
     */
    static Connection driverOf(Connection pooled) {
        for (Class<?> type : DRIVERS) {
            try {
                if (pooled.isWrapperFor(type) && pooled.unwrap(type) instanceof Connection driver) return driver;
            } catch (SQLException e) {
                // The pool does not unwrap to this driver.
            }
        }
        return pooled;
    }

    /** Runs SQL of the manager's own, and returns the first row of its last result. */
    static List<String> ask(Connection pooled, String sql) throws SQLException {
        try (Statement statement = driverOf(pooled).createStatement()) {
            return JdbcBranch.lastRow(statement, sql);
        }
    }

    private static List<Class<?>> present(String... names) {
        List<Class<?>> classes = new ArrayList<>();
        for (String name : names) {
            try {
                classes.add(Class.forName(name, false, HeldConnection.class.getClassLoader()));
            } catch (ClassNotFoundException e) {
                // The program does not have this driver.
            }
        }
        return classes;
    }
}
