// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.io.PrintWriter;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.Statement;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.logging.Logger;
import javax.sql.DataSource;

/** Enlists the connections of an ordinary pool. See {@link TxcTransactionManager#dataSource}. */
final class EnlistingDataSource implements DataSource {
    private static final String POSTGRES_SETTINGS = "SELECT pg_postmaster_start_time()::text, current_database(), "
            + "current_user, current_setting('search_path'), current_setting('TimeZone'), "
            + "current_setting('default_transaction_isolation')";
    private static final String MARIADB_SETTINGS =
            "SELECT @@hostname, @@port, DATABASE(), CURRENT_USER(), CURRENT_ROLE(), @@time_zone, @@sql_mode";

    /** The other pools whose connections can stand in for those of this pool. */
    private final Set<DataSource> alikePools =
            Collections.synchronizedSet(Collections.newSetFromMap(new IdentityHashMap<>()));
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
        if (!(branch instanceof JdbcBranch jdbc)) {
            throw new SQLException(tx + " already uses " + rm + " through an XA resource: use only one", "25000");
        }
        if (jdbc.pool != pool && !alikePools.contains(jdbc.pool)) checkAlike(jdbc);
        return jdbc.newHandle();
    }

    /** A transaction has one connection for each database. Statements must mean the same there as in this pool. */
    private void checkAlike(JdbcBranch branch) throws SQLException {
        try (Connection enlisted = branch.newHandle(); Connection own = pool.getConnection()) {
            List<String> theirs = describe(branch.pool, enlisted), ours = describe(pool, own);
            if (!own.getAutoCommit()) own.commit(); // A rollback would undo the pool's settings in PostgreSQL.
            if (!ours.equals(theirs)) {
                throw new SQLException(branch.tx + " already uses " + rm + " through a pool with other settings: "
                        + theirs + " instead of " + ours + ". Give both pools the same settings.", "25000");
            }
        }
        alikePools.add(branch.pool);
    }

    private static List<String> describe(DataSource pool, Connection connection) throws SQLException {
        boolean isPostgres = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
        try (Statement statement = connection.createStatement()) {
            List<String> settings = JdbcBranch.lastRow(statement, isPostgres ? POSTGRES_SETTINGS : MARIADB_SETTINGS);
            if (!isPostgres) settings.add("isolation " + connection.getTransactionIsolation());
            settings.add(connection.isReadOnly() ? "read only" : "read write");
            // These can set variables that no query lists, such as a tenant. The message must not show a password.
            settings.add("URL and initial SQL #" + Objects.hash(connection.getMetaData().getURL(), initialSql(pool)));
            return settings;
        }
    }

    /** Returns what HikariCP, DBCP or Tomcat's pool runs on a new connection, or null. */
    private static Object initialSql(DataSource pool) {
        for (String getter : List.of("getConnectionInitSql", "getConnectionInitSqls", "getInitSQL")) {
            try {
                return pool.getClass().getMethod(getter).invoke(pool);
            } catch (ReflectiveOperationException e) {
                // The pool is of another kind.
            }
        }
        return null;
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
