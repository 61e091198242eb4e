// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.io.PrintWriter;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLTransientException;
import java.time.Instant;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.logging.Logger;
import javax.sql.DataSource;

/** Lets transactions use the connections of an ordinary pool. See {@link TxcTransactionManager#dataSource}. */
final class EnlistingDataSource implements DataSource {
    /** One connection in so many stays free for local work; see {@link #takeGlobalShare}. */
    private static final int RESERVE_ONE_IN = 5;

    /** What the program has said about the access mode of a connection, before its branch begins. */
    private enum Access { UNKNOWN, OF_POOL, WRITABLE }

    /** The other pools whose connections can stand in for those of this pool. */
    private final Set<DataSource> alikePools =
            Collections.synchronizedSet(Collections.newSetFromMap(new IdentityHashMap<>()));
    private final TxcTransactionManager manager;
    private final String rm;
    private final DataSource pool;
    private final boolean isReplica, setsReadOnly;
    /** The pool has given a read-only connection; see {@link DeferredConnection}. */
    private volatile boolean isReadOnlyPool;
    /** The connections that global transactions may still take. Null until the pool serves a local transaction. */
    private volatile Semaphore globalShare;
    /** The transaction with which the thread has last taken a part of that share. */
    private final ThreadLocal<TxcTransaction> shareHolder = new ThreadLocal<>();

    EnlistingDataSource(TxcTransactionManager manager, String rm, DataSource pool, boolean isReplica,
            boolean setsReadOnly) {
        if (Pools.isRouter(pool)) {
            throw new IllegalArgumentException("the data source for " + rm + " is a router, whose statements would "
                    + "all go to one database: wrap each of its targets instead");
        }
        this.manager = manager;
        this.rm = Objects.requireNonNull(rm);
        this.pool = pool;
        this.isReplica = isReplica;
        this.setsReadOnly = setsReadOnly;
    }

    @Override
    public Connection getConnection() throws SQLException {
        TxcTransaction tx = manager.current();
        if (tx != null && tx.isOver()) throw tx.over();
        JoinedCall call = tx == null ? manager.served() : tx.within;
        if (call != null && !isReplica) tx = call.part;

        if (tx == null) return new ConnectionHandle(manager, pool.getConnection(), isReplica).proxy;
        if (tx.isOver()) throw tx.over();
        if (tx.isLocal() || isReplica) return handleOf(tx, localConnection(tx));

        TxcTransaction owner = tx;
        Connection handle = handleOfBranch(owner, Access.UNKNOWN);
        if (handle != null) return handle;
        return DeferredConnection.of(isReadOnly -> {
            if (owner.isOver()) throw owner.over();
            return handleOfBranch(owner, isReadOnly ? Access.OF_POOL : Access.WRITABLE);
        });
    }

    /** Returns null if the access is UNKNOWN, and the branch of a read-only pool has not begun. */
    private Connection handleOfBranch(TxcTransaction owner, Access access) throws SQLException {
        TxcTransaction tx = owner.holder();
        try {
            boolean defers = access == Access.UNKNOWN && isReadOnlyPool && !tx.options.readOnly();
            JdbcBranch branch = defers ? existingBranch(tx) : branch(tx, access);
            return branch == null ? null : handleOf(owner, branch);
        } catch (SQLException e) {
            owner.noteFailure(e);
            throw e;
        }
    }

    private Connection handleOf(TxcTransaction owner, HeldConnection held) throws SQLException {
        if (held.pool != pool && !alikePools.contains(held.pool)) checkAlike(owner, held);
        return held.newHandle(owner);
    }

    private LocalConnection localConnection(TxcTransaction tx) throws SQLException {
        LocalConnection own = tx.localConnection(pool), main = tx.mainConnection();
        if (own != null) return own;
        if (tx.confinement != null) return hold(tx, true);
        if (tx.isLocal() && tx.options.readOnly()) return hold(tx, main != null);
        if (isReplica) return hold(tx, true);
        if (main == null) return hold(tx, false);
        if (!main.rm.equals(rm)) throw tx.refuseAsLocal("both " + main.rm + " and " + rm);
        return main;
    }

    private LocalConnection hold(TxcTransaction tx, boolean isReader) throws SQLException {
        LocalConnection local = new LocalConnection(tx, rm, pool, pool.getConnection(), setsReadOnly);
        tx.hold(local, isReader);
        if (globalShare == null) {
            int size = Pools.size(pool), reserve = size / RESERVE_ONE_IN;
            globalShare = new Semaphore(reserve > 0 ? size - reserve : Integer.MAX_VALUE, true);
        }
        return local;
    }

    private JdbcBranch existingBranch(TxcTransaction tx) throws SQLException {
        Branch branch = tx.branch(rm);
        if (branch == null || branch instanceof JdbcBranch) return (JdbcBranch) branch;
        throw new SQLException(tx + " already uses " + rm + " through an XA resource: use only one", "25000");
    }

    /** Returns null if the access is UNKNOWN, and the pool turns out to be read-only. */
    private JdbcBranch branch(TxcTransaction tx, Access access) throws SQLException {
        if (tx.branch(rm) == null) {
            Instant start = Instant.now();
            try {
                enlist(tx, access);
            } finally {
                tx.noteEnlistment(rm, start);
            }
        }
        return existingBranch(tx);
    }

    /** A transaction has one connection for each database. Statements must mean the same there as in this pool. */
    private void checkAlike(TxcTransaction owner, HeldConnection held) throws SQLException {
        List<String> theirs, ours;
        try (Connection taken = held.newHandle(owner); Connection own = pool.getConnection()) {
            theirs = Pools.describe(held.pool, taken);
            ours = Pools.describe(pool, own);
            if (!own.getAutoCommit()) own.commit(); // A rollback would undo the pool's settings in PostgreSQL.
        }
        if (!ours.equals(theirs)) {
            throw new SQLException(held.tx + " already uses " + rm + " through a pool with other settings: " + theirs
                    + " instead of " + ours + ". Give both pools the same settings, or declare the replica.", "25000");
        }
        alikePools.add(held.pool);
    }

    /** While txcoord is down, global transactions wait with their connections, and must not starve local work. */
    private void takeGlobalShare(TxcTransaction tx) throws SQLException {
        Semaphore share = globalShare;
        if (share == null) return;
        // An inner transaction must not wait for the outer ones, which wait for their inner ones.
        if (shareHolder.get() != null && !shareHolder.get().isOver()) return;
        try {
            if (!share.tryAcquire(tx.nanosLeft(), TimeUnit.NANOSECONDS)) {
                throw new SQLException(tx + " has timed out, while other global transactions held their whole share "
                        + "of the pool of " + rm + ": see txctl status, or enlarge the pool", "25000");
            }
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            throw new SQLException("the thread was interrupted while it waited for the pool of " + rm, e);
        }
        tx.afterRelease(share::release);
        shareHolder.set(tx);
    }

    /** The wait for the pool does not hold the transaction's lock, because that would delay a time-out. */
    private void enlist(TxcTransaction tx, Access access) throws SQLException {
        takeGlobalShare(tx);
        Connection connection = pool.getConnection();
        if (tx.isOver()) { // The connection is untouched, and a long queue must not close one for each late waiter.
            connection.close();
            throw tx.over();
        }

        JdbcBranch branch;
        try {
            boolean wasReadOnly = access == Access.WRITABLE && connection.isReadOnly();
            if (wasReadOnly) connection.setReadOnly(false);
            branch = newBranch(tx, connection);
            branch.wasReadOnly = wasReadOnly;
            // One read-only connection can also be a leftover of other code, in a writable pool.
            if (access != Access.UNKNOWN && !wasReadOnly && !branch.facts().readOnly()) isReadOnlyPool = false;
        } catch (SQLException | RuntimeException | Error e) {
            tx.setRollbackOnly(e);
            HeldConnection.discard(connection);
            throw e;
        }

        if (access == Access.UNKNOWN && branch.facts().readOnly() && !tx.options.readOnly()) {
            isReadOnlyPool = true;
            connection.close();
            return;
        }

        tx.lock.lock();
        try {
            if (tx.branch(rm) == null) {
                tx.enlist(rm, branch);
            } else {
                branch.release(true); // Another thread of this transaction was faster.
            }
        } catch (SQLTransientException e) {
            // The server may be a former primary. Each try would then fail on another old connection of the pool.
            if (branch.hasAnswered) Pools.renew(pool);
            throw e;
        } finally {
            tx.lock.unlock();
        }
    }

    private JdbcBranch newBranch(TxcTransaction tx, Connection connection) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        return switch (product) {
            case "PostgreSQL" -> new PostgresBranch(tx, rm, pool, connection);
            case "MariaDB", "MySQL" -> new MariaDbBranch(tx, rm, pool, connection);
            default -> throw new SQLFeatureNotSupportedException("the pool of " + rm + " leads to " + product
                    + ", but dataSource() is for PostgreSQL, MariaDB and MySQL: enlist an XA resource instead");
        };
    }

    @Override
    public Connection getConnection(String user, String password) throws SQLException {
        throw new SQLFeatureNotSupportedException("set the user and the password in the pool of " + rm);
    }

    @Override
    public <T> T unwrap(Class<T> type) throws SQLException {
        if (type.isInstance(this)) return type.cast(this);
        return type.isInstance(pool) ? type.cast(pool) : pool.unwrap(type);
    }

    @Override
    public boolean isWrapperFor(Class<?> type) throws SQLException {
        return type.isInstance(this) || type.isInstance(pool) || pool.isWrapperFor(type);
    }

    @Override
    public PrintWriter getLogWriter() throws SQLException {
        return pool.getLogWriter();
    }

    @Override
    public void setLogWriter(PrintWriter out) throws SQLException {
        pool.setLogWriter(out);
    }

    @Override
    public int getLoginTimeout() throws SQLException {
        return pool.getLoginTimeout();
    }

    @Override
    public void setLoginTimeout(int seconds) throws SQLException {
        pool.setLoginTimeout(seconds);
    }

    @Override
    public Logger getParentLogger() throws SQLFeatureNotSupportedException {
        return pool.getParentLogger();
    }
}
