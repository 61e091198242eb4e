// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Blob;
import java.sql.CallableStatement;
import java.sql.Clob;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.PreparedStatement;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Savepoint;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.regex.Pattern;
import txcoord.TransactionOptions.Isolation;

/**
 * The result of one getConnection: proxies for the connection, and for all objects that lead back to it.
 *
 * <p>A handle belongs to the transaction that the thread had at that call, or to no transaction. Its statements run
 * only while the thread is in the same state. Otherwise they would silently commit apart from the thread's other work.
 * A handle of a called service belongs to the whole call, and one in a batch only to its {@link Turn}.
 */
final class ConnectionHandle {
    private static final Set<Class<?>> WRAPPED = Set.of(Statement.class, PreparedStatement.class,
            CallableStatement.class, ResultSet.class, DatabaseMetaData.class);
    private static final Set<String> ROW_CHANGES = Set.of("insertRow", "updateRow", "deleteRow");
    /** Besides the calls that execute, these ones take SQL, or send it. */
    private static final Set<String> TAKING_SQL = Set.of("prepareStatement", "prepareCall", "addBatch"),
            OF_SAVEPOINTS = Set.of("setSavepoint", "rollback", "releaseSavepoint");
    /** These calls tell whether they have changed rows. */
    private static final Set<String> COUNTING = Set.of("executeUpdate", "executeLargeUpdate", "executeBatch",
            "executeLargeBatch", "insertRow", "updateRow", "deleteRow");
    /** These calls of a ResultSet only convert a value of the present row, which is in memory. */
    private static final Set<String> COLUMN_READS = Set.of("getBoolean", "getByte", "getShort", "getInt", "getLong",
            "getFloat", "getDouble", "getBigDecimal", "getString", "getBytes", "getDate", "getTime", "getTimestamp",
            "wasNull");
    private static final Pattern LOCKS_ROWS = Pattern.compile("(?i)\\bFOR\\s+UPDATE\\b");

    final Connection proxy;
    private final TxcTransactionManager manager;
    /** The connection of the pool or of the driver. */
    private final Connection connection;
    /** Null outside of a transaction. Otherwise, its lock guards the set of statements. */
    private final HeldConnection held;
    /** The transaction of that connection, or a turn in it. Null outside of a transaction. */
    private final TxcTransaction owner;
    private final Set<Statement> statements = Collections.newSetFromMap(new IdentityHashMap<>(4));
    /** Null in a transaction, and for a replica. */
    private final ReadOnlyGuard readOnly;
    private volatile boolean closed;
    private final boolean isOfReplica;
    /** Null unless the handle belongs to a called service. */
    private final JoinedCall call;
    /** The program's view. Only a called service can commit JDBC's own transactions, outside of the manager's. */
    private boolean autoCommit, hasUncommittedStatement;
    private final OwnSavepoints savepoints = new OwnSavepoints();
    /** The program has made this handle read-only, which cannot apply to a branch that others write in. */
    private boolean isReadOnly;
    private boolean hasChangedSession;

    /** Makes a handle outside of transactions. */
    ConnectionHandle(TxcTransactionManager manager, Connection connection, boolean isOfReplica) {
        this(manager, null, null, connection, Connection.class, isOfReplica);
    }

    /** The type is the interface of the proxy. */
    ConnectionHandle(TxcTransaction owner, HeldConnection held, Connection connection,
            Class<? extends Connection> type) {
        this(owner.manager, owner, held, connection, type, false);
    }

    private ConnectionHandle(TxcTransactionManager manager, TxcTransaction owner, HeldConnection held,
            Connection connection, Class<? extends Connection> type, boolean isOfReplica) {
        this.owner = owner;
        this.isOfReplica = isOfReplica;
        this.manager = manager;
        this.connection = connection;
        this.held = held;
        call = held == null ? null : held.tx.joined();
        readOnly = held == null && !isOfReplica ? new ReadOnlyGuard(connection) : null;
        autoCommit = call == null || held.hadAutoCommit;
        proxy = (Connection) wrap(type, connection, null, null);
    }

    /** See {@link TxcTransactionManager#discard}. */
    static void discard(Connection connection) throws SQLException {
        if (!connection.isWrapperFor(ConnectionHandle.class)) {
            throw new SQLException("this connection is not from a data source of txcoord: ask its own pool");
        }
        ConnectionHandle handle = connection.unwrap(ConnectionHandle.class);
        if (handle.owner instanceof Turn turn && turn.isOver()) return; // The session may serve another call now.
        if (handle.held == null) {
            HeldConnection.discard(handle.connection);
        } else {
            handle.held.session.noteDiscard();
        }
        if (handle.hasUncommittedStatement) {
            handle.held.stop(Libtxcoord.refusal("the program has discarded a connection without autocommit, whose work "
                    + "is a part of " + handle.held.tx + ", which rolls back", null));
        }
        connection.close();
    }

    /** Closes a handle of a transaction. The connection stays with the transaction. */
    void close() {
        closed = true;
        held.handles.remove(this);
        if (hasChangedSession && owner.isOver()) held.session.noteRefusal();
        for (Statement statement : statements) {
            try {
                statement.close();
            } catch (SQLException e) {
                // Closing reads the rest of a result, which can end with an error. The database's own rule applies.
            }
        }
        statements.clear();

        try {
            if (call == null || !hasUncommittedStatement || held.tx.isOver() || !writes().hasWritten(this)) return;
            call.refuse("the service has closed a connection without a commit of its changes");
        } catch (SQLException e) {
            held.tx.setRollbackOnly(e);
        }
    }

    private WriteWatch writes() {
        return ((JdbcBranch) held).writes;
    }

    /** Puts a further object of the driver behind this handle's checks. */
    <T> T guard(Class<T> type, T target) {
        return type.cast(wrap(type, target, null, null));
    }

    private Object wrap(Class<?> type, Object target, Object parent, String sql) {
        Guard guard = new Guard(target, parent, sql);
        return Proxy.newProxyInstance(getClass().getClassLoader(), new Class<?>[] {type}, guard);
    }

    /** Checks each call of one proxy, and forwards it to the object of the pool or the driver. */
    private final class Guard implements InvocationHandler {
        private final Object target;
        /** The proxy that has returned this one. */
        private final Object parent;
        /** The text of a prepared statement, or null. */
        private final String prepared;
        /** The texts that wait for executeBatch. */
        private final StringBuilder batch = new StringBuilder(0);

        Guard(Object target, Object parent, String prepared) {
            this.prepared = prepared;
            this.target = target;
            this.parent = parent;
        }

        @Override
        public Object invoke(Object self, Method method, Object[] args) throws Throwable {
            String name = method.getName();
            if (held != null && target instanceof ResultSet && COLUMN_READS.contains(name)) {
                return readColumn(method, args);
            }

            // These calls must work while another thread runs a statement, so they take no lock.
            switch (name) {
                case "equals": return self == args[0];
                case "hashCode": return System.identityHashCode(self);
                case "toString": return target.toString();
                case "isClosed": return closed || (Boolean) forward(self, method, args);
                case "cancel": return closed ? null : forward(self, method, args);
                case "abort": return held == null ? forward(self, method, args) : abort();
                default: break;
            }
            if (name.equals("unwrap") && ((Class<?>) args[0]).isInstance(self)) return self;
            if (name.equals("unwrap") || name.equals("isWrapperFor")) {
                Object own = args[0] == TxcTransactionManager.class ? manager
                        : args[0] == ConnectionHandle.class ? ConnectionHandle.this : null;
                if (own != null) return name.equals("unwrap") ? own : true;
            }
            if (runsStatement(name)) checkStatement();
            if (held == null) return invokeOutside(self, method, args);

            // A savepoint exists only if its statement succeeds. The checks need the transaction's lock, which comes
            // before the connection's.
            String sql = held.tx.watchesSavepoints() ? textOf(name, args) : null;
            boolean rollsBack = sql != null && sql.toUpperCase(Locale.ROOT).contains("ROLLBACK");
            if (rollsBack) held.tx.checkSavepoints(held.rm, sql);
            if (name.equals("rollback") && args != null) checkSavepoint("ROLLBACK TO", args[0]);
            Object result = invokeLocked(self, method, args);
            if (sql != null && !rollsBack) held.tx.checkSavepoints(held.rm, sql);
            if (name.equals("setSavepoint")) {
                owner.noteSavepoint(result);
                checkSavepoint("SAVEPOINT", result);
            }
            if (name.equals("releaseSavepoint")) checkSavepoint("RELEASE", args[0]);
            return result;
        }

        /** A large result has very many of these calls, so they leave the check of the time-out to the next row. */
        private Object readColumn(Method method, Object[] args) throws Exception {
            held.lock.lock();
            try {
                if (closed) throw refusalOfUse();
                return invokeTarget(method, args);
            } finally {
                held.lock.unlock();
            }
        }

        /** Returns the SQL that this call runs, or null. */
        private String textOf(String name, Object[] args) {
            if (!runsStatement(name)) return null;
            if (args != null && args[0] instanceof String sql) return sql;
            return prepared != null ? prepared : batch.toString();
        }

        private Object invokeOutside(Object self, Method method, Object[] args) throws Throwable {
            String name = method.getName();
            if (readOnly == null) return forward(self, method, args);
            if (runsStatement(name)) return readOnly.run(manager.confinement(), () -> forward(self, method, args));
            if (self == proxy && (name.equals("close") || name.equals("setReadOnly"))) readOnly.lift();

            // The driver's own objects could write without the guard.
            if (name.equals("unwrap") && self == proxy && manager.confinement() != null) {
                throw manager.confinement().refuseWrite(null);
            }
            return forward(self, method, args);
        }

        private Object invokeLocked(Object self, Method method, Object[] args) throws Throwable {
            String name = method.getName();
            held.lock.lock();
            try {
                if (name.startsWith("execute") && target instanceof Statement statement) held.running = statement;
                if (name.equals("next") && parent instanceof Statement statement) held.fetching = statement;
                if (name.equals("addBatch") && args != null) batch.append(args[0]).append("\n;");
                return invokeInTransaction(self, method, args);
            } finally {
                if (name.endsWith("Batch") && !name.equals("addBatch")) batch.setLength(0);
                held.running = null;
                held.fetching = null;
                held.lock.unlock();
            }
        }

        private Object invokeInTransaction(Object self, Method method, Object[] args) throws Throwable {
            String name = method.getName();
            if (name.equals("close")) {
                if (closed) return null;
                if (self == proxy) {
                    close();
                    return null;
                }
                statements.remove(target);
            } else if (closed || owner.isOver()) {
                if (name.equals("isValid")) return false;
                throw refusalOfUse();
            }
            if (name.equals("unwrap")) owner.claim("uses the driver's own objects");
            if (self == proxy && call != null && manager.current() == null) {
                if (name.equals("getAutoCommit")) return autoCommit;
                if (controlsInCall(name, args)) return null;
            }
            if (self == proxy) {
                refuseTransactionControl(name, args);
                if (name.equals("getAutoCommit")) return false;
                if (name.equals("setAutoCommit") && call == null) autoCommit = false;
                if (name.equals("setAutoCommit") || name.equals("setTransactionIsolation")) return null;
                if (name.equals("setReadOnly") && (held.tx.options.readOnly() || held.tx.confinement != null)) {
                    return null;
                }
                if (name.equals("setReadOnly") && held instanceof JdbcBranch && (call != null || !held.isReadOnly())) {
                    isReadOnly = (Boolean) args[0];
                    return null;
                }
                if (name.equals("isReadOnly") && isReadOnly) return true;
                if (name.equals("getTransactionIsolation")) return held.level();
                Object driver = name.equals("unwrap") ? held.guardedDriver(owner, (Class<?>) args[0]) : null;
                if (driver != null) return driver;
            }
            boolean runs = runsStatement(name);
            String text = (runs || TAKING_SQL.contains(name)) && args != null && args[0] instanceof String sql
                    ? sql : null;
            if (runs || text != null || OF_SAVEPOINTS.contains(name)) {
                held.admit(text);
                owner.admitSavepoint(name, text, args);
            }
            if (name.equals("next")) held.admitNextRow((ResultSet) target);
            if (SessionWatch.mayChange(name, text)) noteChangeOfSession(text);

            try {
                if (runs) {
                    held.tx.lastFailure = null;
                    requireLevels();
                    owner.admitStatement(held, textOf(name, args));
                }
                hasUncommittedStatement |= runs && isInOwnTransaction();
                if (runs && isReadOnly) return runReadOnly(self, method, args);
                boolean isShared = held instanceof JdbcBranch && (runs || OF_SAVEPOINTS.contains(name));
                return isShared ? runBesideOthers(self, method, args) : run(self, method, args);
            } catch (SQLException e) {
                SQLException explained = held.explain(e);
                owner.noteFailure(explained);
                held.tx.lastFailure = new TxcTransaction.FailedStatement(held.rm, explained);
                if (call != null && Libtxcoord.isRetryable(explained)) call.noteFailure(explained);
                // The program would commit the work that it wanted to undo.
                if (name.equals("rollback")) held.tx.setRollbackOnly(explained);
                throw explained;
            }
        }

        private Object run(Object self, Method method, Object[] args) throws Exception {
            String name = method.getName();
            if (held instanceof MariaDbBranch branch && OF_SAVEPOINTS.contains(name)) {
                return branch.runSavepointMethod(name, args == null ? null : args[0]);
            }
            return call != null && runsStatement(name) ? runInCall(self, method, args) : forward(self, method, args);
        }

        /** Only a transaction makes the server refuse writes. Otherwise the mode is a hint, and a count must do. */
        private Object runReadOnly(Object self, Method method, Object[] args) throws Exception {
            boolean asksServer = isInOwnTransaction() && !method.getName().equals("startCopy");
            JdbcBranch branch = (JdbcBranch) held;
            long before = asksServer ? branch.countWrites(true) : 0;
            Object result = runBesideOthers(self, method, args);
            boolean hasWritten = WriteWatch.showsWrite(target, result) || asksServer
                    && (LOCKS_ROWS.matcher(textOf(method.getName(), args)).find() || branch.countWrites(true) > before);
            if (!hasWritten) return result;
            throw held.stop(Libtxcoord.refusal("a read-only connection has written, so " + held.tx + " rolls back: "
                    + "make the connection writable first", null));
        }

        /** Keeps the savepoints of JDBC's own transactions from undoing the work of other handles. */
        private Object runBesideOthers(Object self, Method method, Object[] args) throws Exception {
            boolean isOfJdbc = isInOwnTransaction();
            List<OwnSavepoints> others = new ArrayList<>(0);
            for (ConnectionHandle other : held.handles) {
                boolean isOwner = other == ConnectionHandle.this && isOfJdbc;
                if (!isOwner && other.savepoints.canBeOvertaken()) others.add(other.savepoints);
            }
            if (!isOfJdbc && others.isEmpty()) return run(self, method, args);

            String sql = textOf(method.getName(), args);
            OwnSavepoints.Use use = OwnSavepoints.useOf(method.getName(), sql);
            if (use == OwnSavepoints.Use.ROLLBACK && savepoints.mayBeOvertaken(sql != null ? sql : args[0])) {
                throw held.stop(Libtxcoord.refusal("this rollback to a savepoint would also undo the work of another "
                        + "connection, which shares its session: do that work before the savepoint, or later", null));
            }

            JdbcBranch branch = (JdbcBranch) held;
            boolean counts = use == OwnSavepoints.Use.NONE && !others.isEmpty();
            long before = counts ? branch.countWrites(true) : 0;
            Object result = run(self, method, args);
            if (!counts || method.getName().equals("startCopy") || branch.countWrites(true) > before) {
                others.forEach(OwnSavepoints::overtake);
            }
            if (use == OwnSavepoints.Use.SET && isOfJdbc) savepoints.add(sql != null ? sql : result);
            return result;
        }

        /** A refusal comes after the statement has run in the branch, and undoes it together with the call. */
        private Object runInCall(Object self, Method method, Object[] args) throws Exception {
            TxcTransaction own = call.outermost();
            boolean isOfJdbc = isInOwnTransaction();
            boolean counts = COUNTING.contains(method.getName());
            // A count misses the writes of a routine. That is good enough only where writes are allowed.
            boolean mayWrite = own != null && own == manager.current() && !own.options.readOnly();
            call.checkInner(writes());
            writes().beforeStatement(isOfJdbc ? ConnectionHandle.this : own,
                    counts && mayWrite && !(target instanceof CallableStatement));

            Object result = forward(self, method, args);
            if (counts && !(result instanceof Number count && count.longValue() <= 0)) writes().noteWrite();
            if (counts && result instanceof Number count && count.longValue() > 0) {
                ((JdbcBranch) held).hasCountedRows = true;
            }
            call.checkInner(writes());
            return result;
        }

        private Object forward(Object self, Method method, Object[] args) throws Exception {
            Class<?> type = method.getReturnType();
            if (type == Connection.class) return proxy;
            if (type == Statement.class && parent instanceof Statement) return parent;
            Object result = invokeTarget(method, args);
            if (self == proxy && held != null && result != null) {
                result = held.guardResult(ConnectionHandle.this, result);
            }
            // No guard could keep a large object from writing into the work of a batch's next call.
            if (held instanceof PostgresBranch && (result instanceof Blob || result instanceof Clob)) {
                owner.claim("uses a large object");
            }
            // getObject returns a cursor of PostgreSQL as a ResultSet.
            if (result instanceof ResultSet && method.getName().equals("getObject")) type = ResultSet.class;
            if (result == null || !type.isInterface() || !WRAPPED.contains(type)) return result;
            if (result instanceof ResultSet rows && !needsGuard(rows)) return result;
            if (held != null && result instanceof Statement statement) statements.add(statement);
            return wrap(type, result, self, method.getName().startsWith("prepare") ? (String) args[0] : null);
        }

        private Object invokeTarget(Method method, Object[] args) throws Exception {
            try {
                return method.invoke(target, args);
            } catch (InvocationTargetException e) {
                if (e.getCause() instanceof Error error) throw error;
                throw (Exception) e.getCause();
            }
        }
    }

    /** True if the plain pool would run a statement in a transaction of this handle. */
    private boolean isInOwnTransaction() {
        return !autoCommit && (call == null || call.outermost() == null);
    }

    /** A server takes the modes of a session only for its next transactions, but the program expects them at once. */
    private void noteChangeOfSession(String sql) throws SQLException {
        hasChangedSession = true;
        held.session.noteChange();
        if (sql == null || !(held instanceof JdbcBranch)) return;

        SessionWatch.readOnlyOf(sql).ifPresent(mode -> isReadOnly = mode);
        Isolation asked = SessionWatch.levelOf(sql);
        if (asked != Isolation.DEFAULT) refuseOtherLevel(asked.inJdbc);
    }

    private void refuseOtherLevel(int asked) throws SQLException {
        try {
            if (held.honours(asked)) return;
        } catch (SQLException e) {
            throw held.stop(new SQLException(held.tx + " cannot tell its isolation level, and rolls back: "
                    + e.getMessage(), e.getSQLState(), e.getErrorCode(), e));
        }
        throw held.stop(new SQLException(held.tx + " has begun with another isolation level, and rolls back: "
                + (call == null ? TxcTransaction.ASK_AT_BEGIN : "set this level in the pool"), "25001"));
    }

    /** The session ends at once, and with it the work of all handles. */
    private Object abort() throws SQLException {
        if (closed) return null;
        held.stop(Libtxcoord.refusal("the program has aborted the connection of " + held.tx + " to " + held.rm
                + ": to end the session after the transaction, call the manager's discard", null));
        held.session.retire();
        HeldConnection.abort(held.connection);
        return null;
    }

    /** Returns the error for a handle that is closed, or whose transaction is over. */
    private SQLException refusalOfUse() {
        return owner.isOver() ? owner.over() : Libtxcoord.closedByProgram();
    }

    /** pgjdbc's own interfaces also have execSQLQuery, execSQLUpdate and startCopy. */
    private static boolean runsStatement(String name) {
        return name.startsWith("exec") || name.equals("startCopy") || ROW_CHANGES.contains(name);
    }

    /** In a called service, both the thread's own transaction and the whole call can require a level. */
    private void requireLevels() throws SQLException {
        held.requireLevel(owner.requiredLevel);
        TxcTransaction own = call == null ? null : manager.current();
        if (own == null) return;

        held.requireLevel(own.requiredLevel);
        // Without a ticket, the transaction would have just this level, and no stronger one.
        Isolation asked = own.options.isolation();
        if (asked != Isolation.DEFAULT && !held.honours(asked.inJdbc)) throw held.tx.refuseLevel(asked);
    }

    private void checkSavepoint(String verb, Object savepoint) throws SQLException {
        if (!held.tx.watchesSavepoints() || !(savepoint instanceof Savepoint ofJdbc)) return;
        String name;
        try {
            name = ofJdbc.getSavepointName();
        } catch (SQLException isUnnamed) {
            name = "unnamed " + System.identityHashCode(ofJdbc);
        }
        held.tx.checkSavepoint(held.rm, verb, name);
    }

    /** A proxy slows each call for each column. Outside of a branch, only rows that can be changed are worth that. */
    private boolean needsGuard(ResultSet rows) throws SQLException {
        return held instanceof JdbcBranch || rows.isClosed() || rows.getConcurrency() == ResultSet.CONCUR_UPDATABLE;
    }

    /** Returns true if the call is one of JDBC's own transactions, which end with the whole call. */
    private boolean controlsInCall(String name, Object[] args) {
        boolean isRollback = name.equals("rollback") && args == null;
        if (!isRollback && !name.equals("commit") && !name.equals("setAutoCommit")) return false;

        // A query can write, too, for example with RETURNING.
        if (isRollback && hasUncommittedStatement) {
            call.noteFailure(new SQLException("it has rolled a connection back"));
        }
        if (name.equals("setAutoCommit")) {
            if (autoCommit == (Boolean) args[0]) return true;
            autoCommit = (Boolean) args[0];
        }
        hasUncommittedStatement = false;
        savepoints.clear();
        writes().forget(this);
        return true;
    }

    private void checkStatement() throws SQLException {
        TxcTransaction tx = manager.current();
        JoinedCall served = tx == null ? manager.served() : tx.within;
        if (call != null && call == served && !held.tx.isOver()) {
            if (tx != null && tx.isOver()) throw tx.over();
            return;
        }
        if (held == null && served != null && !isOfReplica) {
            throw served.refuse("this connection was taken before the call began, and would commit by itself: "
                    + "call getConnection again");
        }
        if (held == null) {
            if (tx == null && !isOfReplica) manager.batches().claimForSeparateWork();
            if (tx == null) return;
            throw new SQLException("this connection was taken before " + tx + " began, and is not a part of it: "
                    + "call getConnection after begin", "25000");
        }
        if (owner.isOver()) throw owner.over();
        if (tx != owner) {
            throw new SQLException("this connection belongs to " + owner + ", which is not this thread's "
                    + "transaction: resume it, or call getConnection again", "25000");
        }
    }

    private void refuseTransactionControl(String name, Object[] args) throws SQLException {
        boolean refused = switch (name) {
            case "commit" -> true;
            case "rollback" -> args == null; // A rollback to a savepoint stays inside the transaction.
            case "setAutoCommit" -> (Boolean) args[0];
            default -> false;
        };
        // A program that ignores one of these exceptions must not commit as if the call had succeeded.
        if (refused) {
            throw held.stop(new SQLException(name + " is not allowed on a connection of " + held.tx
                    + ", which rolls back: end the transaction with its manager", "2D000"));
        }
        if (name.equals("setTransactionIsolation")) refuseOtherLevel((Integer) args[0]);
    }
}
