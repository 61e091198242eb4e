// SPDX-License-Identifier: Apache-2.0

import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.RollbackException;
import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.Iterator;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TxcTransactionManager;

/**
 * Runs the programs of contract.py on pools of HikariCP.
 *
 * <p>It has one more scope, "shared": all handles are one plain connection in one transaction, as under Spring.
 */
final class JavaAdapter {
    private static final Pattern TOKEN = Pattern.compile("\"(?:[^\"\\\\]++|\\\\.)*+\"|[\\[\\]{}]|\\w+");
    private static final Map<String, HikariDataSource> POOLS = new ConcurrentHashMap<>();
    private static final Map<HikariDataSource, DataSource> JOINING = new ConcurrentHashMap<>();
    private static TxcTransactionManager manager;

    private final String lane, db, scope;
    private final Map<String, Connection> handles = new HashMap<>();
    private final Map<String, ResultSet> streams = new HashMap<>();
    private final List<String> results = new ArrayList<>();
    /** The connection of the scope "shared", or null. */
    private Connection shared;

    private JavaAdapter(Map<?, ?> request) {
        lane = (String) request.get("lane");
        db = (String) request.get("db");
        scope = (String) request.get("scope");
    }

    static HikariDataSource newPool(String db, int size) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(db.equals("pg") ? "jdbc:postgresql://127.0.0.1:" + System.getenv("PG_PORT") + "/bank?user=app"
                : "jdbc:mariadb://127.0.0.1:" + System.getenv("MY_PORT") + "/bank?user=app&sslMode=disable");
        pool.setMaximumPoolSize(size);
        return pool;
    }

    static String quoted(String text) {
        return '"' + text.replaceAll("[\"\\\\\\p{Cntrl}]", " ") + '"';
    }

    /** Reads JSON whose strings have no escapes. Numbers and booleans become strings. Null ends a list. */
    private static Object read(Iterator<String> tokens) {
        String token = tokens.next();
        if (token.equals("]") || token.equals("}")) return null;
        if (!token.equals("[") && !token.equals("{")) return token.replace("\"", "");

        List<Object> list = new ArrayList<>();
        for (Object value; (value = read(tokens)) != null; ) list.add(value);
        if (token.equals("[")) return list;
        Map<Object, Object> members = new HashMap<>();
        for (int i = 0; i < list.size(); i += 2) members.put(list.get(i), list.get(i + 1));
        return members;
    }

    private boolean joins() {
        return scope.equals("global") || scope.equals("alone");
    }

    private HikariDataSource pool(String name, boolean joins) {
        return POOLS.computeIfAbsent(lane + name + joins, _ -> newPool(name, 4));
    }

    private Connection take(String name) throws SQLException {
        if (shared != null && name.equals(db)) return shared;
        if (!joins()) return pool(name, false).getConnection();
        return JOINING.computeIfAbsent(pool(name, true), pool -> manager.dataSource("bank_" + name, pool))
                .getConnection();
    }

    private static String row(ResultSet rows) throws SQLException {
        List<String> values = new ArrayList<>();
        for (int i = 1; i <= rows.getMetaData().getColumnCount(); i++) values.add(rows.getString(i));
        return String.join(",", values);
    }

    private static String rest(ResultSet rows) throws SQLException {
        List<String> all = new ArrayList<>();
        while (rows != null && rows.next()) all.add(row(rows));
        return "rows " + String.join(";", all);
    }

    private static Isolation level(String name) {
        return name.isEmpty() ? Isolation.DEFAULT : Isolation.valueOf(name.toUpperCase(Locale.ROOT).replace(' ', '_'));
    }

    private void begin(Connection connection, String modes) throws SQLException {
        switch (modes) {
            case "read only" -> connection.setReadOnly(true);
            case "read committed" -> connection.setTransactionIsolation(Connection.TRANSACTION_READ_COMMITTED);
            case "repeatable read" -> connection.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ);
            default -> { }
        }
        connection.setAutoCommit(false);
    }

    /** The level stays until the pool resets it. */
    private void end(Connection connection, boolean commits) throws SQLException {
        if (commits) connection.commit();
        else connection.rollback();
        connection.setAutoCommit(true);
        connection.setReadOnly(false);
    }

    private String perform(String name, Connection connection, String operation, String argument) throws SQLException {
        if (connection == shared && List.of("begin", "commit", "rollback", "release", "discard").contains(operation)) {
            return "ok";
        }
        switch (operation) {
            case "release" -> connection.close();
            case "discard" -> {
                if (joins()) TxcTransactionManager.discard(connection);
                else pool(db, false).evictConnection(connection);
            }
            case "begin" -> begin(connection, argument);
            case "commit", "rollback" -> end(connection, operation.equals("commit"));
            case "savepoint" -> execute(connection, "SAVEPOINT " + argument);
            case "rollback_to" -> execute(connection, "ROLLBACK TO SAVEPOINT " + argument);
            case "release_savepoint" -> execute(connection, "RELEASE SAVEPOINT " + argument);
            case "open" -> {
                streams.remove(name);
                Statement statement = connection.createStatement();
                statement.setFetchSize(1);
                ResultSet rows = statement.executeQuery(argument);
                streams.put(name, rows);
                return "rows " + (rows.next() ? row(rows) : "");
            }
            case "drain" -> {
                return rest(streams.get(name));
            }
            default -> {
                return execute(connection, argument);
            }
        }
        return "ok";
    }

    private static String execute(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            return statement.execute(sql) ? rest(statement.getResultSet()) : "count " + statement.getUpdateCount();
        }
    }

    private String perform(String name, String operation, String argument) throws SQLException {
        if (operation.equals("take")) {
            handles.put(name, take(db));
            return "ok";
        }
        if (handles.containsKey(name)) return perform(name, handles.get(name), operation, argument);

        Connection connection = switch (name) {
            case "outside" -> pool(db, false).getConnection();
            case "other" -> take(db.equals("pg") ? "my" : "pg");
            default -> take(db);
        };
        try (Connection _ = connection == shared ? null : connection) {
            return perform(name, connection, operation, argument);
        }
    }

    /** Only txcoord's own errors are not of a driver's classes, or name the transaction. */
    private String describe(SQLException failure) {
        boolean isRefusal = failure.getClass().getName().startsWith("txcoord.")
                || failure.getMessage().contains("txc-");
        if (isRefusal) return "refused: " + failure.getMessage();
        if (failure.getSQLState() == null) return "failed: " + failure;
        return "error " + (failure.getErrorCode() > 0 ? failure.getErrorCode() : failure.getSQLState());
    }

    /** A transaction belongs to one thread, so helpers run one after the other. */
    private void performAll(List<?> steps) {
        for (Object one : steps) {
            List<?> step = (List<?>) one;
            if (step.get(2) instanceof List<?> helpers) {
                for (Object helper : helpers) performAll((List<?>) helper);
                continue;
            }
            try {
                results.add(perform((String) step.get(0), (String) step.get(1), (String) step.get(2)));
            } catch (SQLException e) {
                results.add(describe(e));
            }
        }
    }

    private String run(List<?> steps, String isolation, boolean fails) throws Exception {
        if (scope.equals("global")) manager.begin(new TransactionOptions(level(isolation), false, false));
        if (scope.equals("shared")) {
            shared = pool(db, false).getConnection();
            shared.setAutoCommit(false);
            if (!isolation.isEmpty()) execute(shared, "SET TRANSACTION ISOLATION LEVEL " + isolation);
        }
        performAll(steps);

        if (shared != null) {
            end(shared, true);
            if (steps.toString().contains("discard")) pool(db, false).evictConnection(shared);
            else shared.close();
        }
        if (!scope.equals("global")) return "committed";
        try {
            if (fails) manager.rollback();
            else manager.commit();
            return fails ? "thrown" : "committed";
        } catch (RollbackException e) {
            return "refused: " + e.getMessage();
        }
    }

    private static void serve(Map<?, ?> request) {
        JavaAdapter adapter = new JavaAdapter(request);
        String outcome;
        try {
            outcome = adapter.run((List<?>) request.get("steps"), (String) request.get("isolation"),
                    request.get("throws").equals("true"));
        } catch (Exception e) {
            outcome = "failed: " + e;
        }
        IO.println("{\"lane\": %s, \"results\": [%s], \"outcome\": %s}".formatted(adapter.lane,
                adapter.results.stream().map(JavaAdapter::quoted).collect(Collectors.joining(", ")), quoted(outcome)));
    }

    static void main() throws Exception {
        manager = new TxcTransactionManager();
        IO.println("ready");
        for (String line; (line = IO.readln()) != null; ) {
            Object request = read(TOKEN.matcher(line).results().map(MatchResult::group).iterator());
            Thread.ofPlatform().daemon().start(() -> serve((Map<?, ?>) request));
        }
    }
}
