// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLWarning;
import java.sql.Statement;
import java.util.List;
import java.util.Objects;
import javax.sql.DataSource;
import org.postgresql.copy.CopyManager;
import org.postgresql.core.BaseConnection;
import org.postgresql.core.QueryExecutor;
import org.postgresql.core.TransactionState;
import org.postgresql.jdbc.PreferQueryMode;
import org.postgresql.util.PSQLException;
import org.postgresql.util.PSQLWarning;
import org.postgresql.util.ServerErrorMessage;

/**
 * A branch on a connection of pgjdbc.
 *
 * <p>Without autocommit, the driver sends its own BEGIN before a statement that finds no transaction. So the library
 * begins the branch in autocommit mode. The program works without autocommit, which savepoints, cursors and large
 * objects need. Changing the mode sends nothing.
 *
 * <p>A statement of the program that would end the branch is never sent. The driver's own connection has no such guard.
 * There the server refuses a COMMIT, and the driver's status shows the end.
 */
final class PostgresBranch extends JdbcBranch {
    private static final Method SET_QUERY_MODE = findSetQueryMode();

    private static final String HAS_LEFT = "txcoord: the program has ended its transaction on the driver's own "
            + "connection, so its work in this database may be committed: let only the manager end a transaction";

    /** The library bypasses the pool, which would close the connection after some harmless errors. */
    private final BaseConnection driver;
    private final Facts facts;
    private final PostgresCopies copies;
    /** The branch has begun, and the library has run no step since. */
    private boolean isWithProgram;
    /** The driver has been seen without a transaction in that time. */
    private boolean hasLeft;
    /** The result of unwrap, or null. */
    private ConnectionHandle unwrapped;

    PostgresBranch(TxcTransaction tx, String rm, DataSource pool, Connection connection) throws SQLException {
        super(tx, rm, pool, connection);
        if (!connection.isWrapperFor(BaseConnection.class)) {
            throw new SQLFeatureNotSupportedException("this connection to PostgreSQL cannot be unwrapped to pgjdbc's: "
                    + "use pgjdbc, load it with the same class loader as txcoord, and let the pool allow unwrap()");
        }
        driver = connection.unwrap(BaseConnection.class);
        copies = new PostgresCopies(driver.getQueryExecutor());
        if (!isIdle()) endPoolsTransaction();
        int rest = Objects.hash(System.identityHashCode(driver), driver.getParameterStatus("session_authorization"));
        long session = (long) driver.getBackendPID() << 32 | Integer.toUnsignedLong(rest);

        // In this mode, the driver splits a text into its statements, and sends them with one Sync.
        boolean pipelines = driver.getPreferQueryMode() == PreferQueryMode.EXTENDED;
        facts = new Facts(POSTGRESQL, tx.options.readOnly() || driver.hintReadOnly(), pipelines, session);
    }

    private boolean isIdle() {
        return driver.getTransactionState() == TransactionState.IDLE;
    }

    /**
     * A pool without autocommit leaves a transaction open after its own statements, which set the schema or test the
     * connection. A rollback would undo the settings, so this method commits, but only if nothing has been written.
     */
    private void endPoolsTransaction() throws SQLException {
        connection.setAutoCommit(false);
        try (Statement statement = connection.createStatement();
                ResultSet rows = statement.executeQuery("SELECT pg_catalog.pg_current_xact_id_if_assigned()")) {
            if (rows.next() && rows.getString(1) != null) {
                throw new SQLException("the pool has given out a connection with uncommitted changes, which are now "
                        + "rolled back: commit before you return a connection to the pool", "25001");
            }
        }
        connection.commit();
    }

    @Override
    public Facts facts() {
        return facts;
    }

    @Override
    void begun() throws SQLException {
        connection.setAutoCommit(false);
        isWithProgram = true;
    }

    @Override
    void admit(String sql) throws SQLException {
        if (hasLeftBranch()) stop(new SQLException(HAS_LEFT, "2D000"));
        super.admit(sql);
        freeConnection();
        String ending = sql == null ? null : Libtxcoord.endingCommand(sql, !driver.getStandardConformingStrings());
        if (ending == null) return;
        throw stop(new SQLException("the program's own " + ending + " is refused inside of the global transaction " + tx
                + ", which rolls back: remove that statement, and let the manager end the transaction", "2D000"));
    }

    private void freeConnection() throws SQLException {
        try {
            copies.makeRoom();
        } catch (SQLException e) {
            throw stop(e);
        }
    }

    /** The driver fetches from the server when the rows of its last fetch are used up. */
    @Override
    void admitNextRow(ResultSet rows) throws SQLException {
        if (unwrapped == null || rows.getFetchSize() == 0) return; // A COPY needs unwrap.
        if (rows.getRow() > 0 && rows.getRow() % rows.getFetchSize() == 0) freeConnection();
    }

    @Override
    Object guardResult(ConnectionHandle handle, Object result) throws SQLException {
        return switch (result) {
            case CopyManager _ -> new CopyManager((BaseConnection) handle.proxy);
            case QueryExecutor executor -> copies.watch(handle.guard(QueryExecutor.class, executor));
            default -> result;
        };
    }

    /** A transaction gets its id with its first write. After a failed statement it cannot write, nor answer. */
    @Override
    long countWrites(boolean isUsed) throws SQLException {
        if (!isUsed || driver.getTransactionState() == TransactionState.FAILED) return 0;
        freeConnection();
        return Long.parseLong(ask(driver, """
                SELECT CASE WHEN pg_catalog.pg_current_xact_id_if_assigned() IS NULL THEN 0 ELSE (
                    SELECT 1 + pg_catalog.sum(pg_catalog.pg_stat_get_xact_tuples_inserted(oid)
                        + pg_catalog.pg_stat_get_xact_tuples_updated(oid)
                        + pg_catalog.pg_stat_get_xact_tuples_deleted(oid))
                    FROM pg_catalog.pg_class WHERE relkind = 'r') END""").getFirst());
    }

    /** The driver's statement cancels only its execution. */
    @Override
    void cancelFetch(Statement source) throws SQLException {
        driver.cancelQuery();
    }

    @Override
    void refuseFailedTransaction() throws SQLException {
        new Pgjdbc(driver).refuseFailedTransaction();
    }

    private boolean hasLeftBranch() {
        hasLeft |= isWithProgram && isIdle();
        return hasLeft;
    }

    @Override
    Object guardedDriver(TxcTransaction owner, Class<?> type) {
        if (!type.isAssignableFrom(BaseConnection.class)) return null;
        if (!handles.contains(unwrapped)) {
            unwrapped = new ConnectionHandle(owner, this, driver, BaseConnection.class);
            handles.add(unwrapped);
        }
        return unwrapped.proxy;
    }

    @Override
    void restore() throws SQLException {
        setAutoCommit(hadAutoCommit);
    }

    /** Turning autocommit on commits an open transaction. None should be open, and the rollback then sends nothing. */
    private void setAutoCommit(boolean on) throws SQLException {
        if (!driver.getAutoCommit()) driver.rollback();
        connection.setAutoCommit(on);
    }

    @Override
    Reply execute(Step step) throws SQLException {
        boolean mustWarn = isWithProgram && hasLeftBranch();
        isWithProgram = false;
        if (mustWarn) return new Reply(0, "TXC03", HAS_LEFT);
        if (copies.isOpen()) {
            abort(connection);
            throw new SQLException("a COPY is still open: call endCopy or cancelCopy before the transaction ends");
        }
        if (step.needsAutoCommit()) setAutoCommit(true);

        // One simple query costs the server less than four messages for each statement.
        PreferQueryMode former = driver.getPreferQueryMode();
        if (!step.isPipeline()) setQueryMode(PreferQueryMode.SIMPLE);
        try (Statement statement = driver.createStatement()) {
            List<String> values = lastRow(statement, String.join("; ", step.sqls()));
            return new Reply(0, null, null, lacksStandby(statement.getWarnings()), values);
        } catch (PSQLException e) {
            ServerErrorMessage error = e.getServerErrorMessage();
            if (error == null) throw e;
            return new Reply(0, error.getSQLState(), error.getMessage());
        } finally {
            setQueryMode(former);
        }
    }

    /** Does nothing with an older driver, whose mode is fixed. */
    private void setQueryMode(PreferQueryMode mode) {
        try {
            if (SET_QUERY_MODE != null) SET_QUERY_MODE.invoke(driver.getQueryExecutor(), mode);
        } catch (ReflectiveOperationException e) {
            throw new AssertionError(e);
        }
    }

    private static Method findSetQueryMode() {
        try {
            return QueryExecutor.class.getMethod("setPreferQueryMode", PreferQueryMode.class);
        } catch (NoSuchMethodException e) {
            return null;
        }
    }

    /** A warning of the program's own triggers must not roll the branch back, so the source file is tested. */
    private static boolean lacksStandby(SQLWarning first) {
        for (SQLWarning warning = first; warning != null; warning = warning.getNextWarning()) {
            boolean isNotice = "00000".equals(warning.getSQLState());
            if (isNotice || !(warning instanceof PSQLWarning own)) continue;
            if ("syncrep.c".equals(own.getServerErrorMessage().getFile())) return true;
        }
        return false;
    }
}
