package txcoord;

import java.io.PrintWriter;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.logging.Logger;
import javax.sql.DataSource;

/** Enlists the connections of an ordinary pool. See {@link TxcTransactionManager#dataSource}. */
final class EnlistingDataSource implements DataSource {
    private final TxcTransactionManager manager;
    private final String rm;
    private final DataSource pool;

    EnlistingDataSource(TxcTransactionManager manager, String rm, DataSource pool) {
        this.manager = manager;
        this.rm = rm;
        this.pool = pool;
    }

    @Override
    public Connection getConnection() throws SQLException {
        TxcTransaction tx = manager.current();
        if (tx == null) return new ConnectionHandle(manager, pool.getConnection(), null).proxy;
        if (tx.isOver()) throw tx.over();
        Branch branch = tx.branch(rm);
        if (branch == null) branch = enlist(tx);
        if (branch instanceof JdbcBranch jdbc && jdbc.pool == pool) return jdbc.newHandle();
        throw new SQLException(tx + " already uses " + rm + " through another pool or resource: use only one", "25000");
    }

    /** The wait for the pool does not hold the transaction's lock, because that would delay a time-out. */
    private Branch enlist(TxcTransaction tx) throws SQLException {
        Connection connection = pool.getConnection();
        JdbcBranch branch;
        try {
            branch = newBranch(tx, connection);
        } catch (SQLException | RuntimeException | Error e) {
            tx.setRollbackOnly(e);
            JdbcBranch.discard(connection);
            throw e;
        }
        tx.lock.lock();
        try {
            if (tx.branch(rm) == null) {
                tx.enlist(rm, branch);
            } else {
                branch.release(true); // Another thread of this transaction was faster.
            }
            return tx.branch(rm);
        } finally {
            tx.lock.unlock();
        }
    }

    private JdbcBranch newBranch(TxcTransaction tx, Connection connection) throws SQLException {
        String product = connection.getMetaData().getDatabaseProductName();
        return switch (product) {
            case "PostgreSQL" -> new PostgresBranch(tx, pool, connection);
            case "MariaDB", "MySQL" -> new MariaDbBranch(tx, pool, connection);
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
