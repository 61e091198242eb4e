// SPDX-License-Identifier: Apache-2.0
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.DriverManager;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import javax.sql.DataSource;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TxcTransactionManager;

/** The puppet in Java. puppets.py describes the commands. The argument is the coordinator's endpoint. */
public final class Puppet {
    private final TxcTransactionManager manager;
    private final Map<String, Connection> connections = new HashMap<>(), enlisted = new HashMap<>();
    private final Map<String, DataSource> sources = new HashMap<>();
    private Connection local;
    private boolean hadAutoCommit;
    private Isolation isolation;

    private Puppet(String endpoint) throws SystemException {
        manager = new TxcTransactionManager(endpoint);
        for (String name : List.of("pg", "my")) sources.put(name, manager.dataSource("bank_" + name, pool(name)));
    }

    public static void main(String[] arguments) throws Exception {
        var puppet = new Puppet(arguments[0]);
        var commands = new BufferedReader(new InputStreamReader(System.in));
        System.out.println("ready");
        for (String line; (line = commands.readLine()) != null;) {
            String[] words = (line + "  ").split(" ", 3);
            try {
                System.out.println(puppet.obey(words[0], words[1], words[2].strip()));
            } catch (Exception e) {
                System.out.println(answerFor(e) + "\t" + e.toString().replace('\n', ' '));
            }
        }
    }

    private static String answerFor(Exception e) {
        if (e instanceof HeuristicMixedException || e.getCause() instanceof HeuristicMixedException) return "torn";
        if (!(e instanceof RollbackException)) return "error " + codeOf(e);
        return TxcTransactionManager.isRetryable(e) ? "retry" : "rolled back " + codeOf(e.getCause());
    }

    private static String codeOf(Throwable failure) {
        if (!(failure instanceof SQLException e)) return "";
        return e.getErrorCode() > 0 ? Integer.toString(e.getErrorCode()) : Objects.toString(e.getSQLState(), "");
    }

    private static <T> T proxy(Class<T> type, InvocationHandler handler) {
        return type.cast(Proxy.newProxyInstance(Puppet.class.getClassLoader(), new Class<?>[] {type}, handler));
    }

    /** A real pool would reset the connection, and so hide what a transaction has left behind. */
    private DataSource pool(String database) {
        Connection lent = proxy(Connection.class, (self, method, arguments) -> {
            try {
                return method.getName().equals("close") ? null : method.invoke(connections.get(database), arguments);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
        return proxy(DataSource.class, (self, method, arguments) -> method.getName().equals("isWrapperFor") ? false : lent);
    }

    private String obey(String verb, String database, String rest) throws Exception {
        Connection connection = enlisted.getOrDefault(database, connections.get(database));
        switch (verb) {
            case "open" -> open(database, List.of(rest.split(" ")));
            case "ping" -> connection.isValid(0);
            case "begin" -> manager.begin(new TransactionOptions(isolation, false, false));
            case "enlist" -> enlisted.put(database, sources.get(database).getConnection());
            case "local" -> {
                local = connection;
                hadAutoCommit = local.getAutoCommit();
                local.setAutoCommit(false);
            }
            case "state" -> {
                return "ok " + List.of(connection.getAutoCommit(), connection.isReadOnly(), connection.getNetworkTimeout());
            }
            case "query", "exec" -> {
                return run(connection, rest);
            }
            default -> {
                return manager.getTransaction() == null ? endLocal(verb.equals("commit")) : end(verb.equals("commit"));
            }
        }
        return "ok";
    }

    private void open(String database, List<String> words) throws SQLException {
        if (connections.containsKey(database)) connections.get(database).close();
        Connection connection = DriverManager.getConnection("jdbc:%s://127.0.0.1:%s/bank?user=app&sslMode=disable"
                .concat("&autoReconnect=%b")
                .formatted(database.equals("pg") ? "postgresql" : "mariadb", words.get(0), words.contains("reconnect")));
        if (words.contains("serializable")) connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
        isolation = words.contains("across") ? Isolation.SERIALIZABLE : Isolation.DEFAULT;
        connection.setReadOnly(words.contains("read_only"));
        connection.setAutoCommit(!words.contains("manual"));
        connections.put(database, connection);
    }

    private static String run(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            if (!statement.execute(sql)) return "ok " + statement.getUpdateCount();
            var answer = new StringBuilder("ok");
            for (ResultSet rows = statement.getResultSet(); rows.next();) answer.append(' ').append(rows.getString(1));
            return answer.toString();
        }
    }

    private String endLocal(boolean commit) throws SQLException {
        try {
            if (commit) local.commit();
            else local.rollback();
            return "ok";
        } finally {
            local.setAutoCommit(hadAutoCommit);
        }
    }

    private String end(boolean commit) throws Exception {
        for (Connection handle : enlisted.values()) handle.close();
        enlisted.clear();
        if (commit) manager.commit();
        else manager.rollback();
        return commit ? "committed" : "rolled back";
    }
}
