// SPDX-License-Identifier: Apache-2.0
import com.zaxxer.hikari.HikariDataSource;
import java.io.StringReader;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Locale;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import javax.sql.DataSource;
import org.postgresql.PGConnection;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TxcTransactionManager;

/** The load of interfaces.py in Java, with JDBC and HikariCP. */
final class Load {
    private static final int PG = 0;

    private record Step(String action, int database, int number) {}

    private final TxcTransactionManager manager; // null for plain commits
    private final DataSource[] pools;
    private final ExecutorService service = Executors.newSingleThreadExecutor(Thread.ofPlatform().daemon().factory());
    private final int firstAccount, accounts;
    private int turn;

    private Load(boolean isGlobal, int firstAccount, int accounts) throws Exception {
        this.firstAccount = firstAccount;
        this.accounts = accounts;
        manager = isGlobal ? new TxcTransactionManager(System.getenv("TXCOORD")) : null;
        pools = new DataSource[] {pool("bank_pg", "test.postgres"), pool("bank_my", "test.mariadb")};
    }

    private DataSource pool(String rm, String property) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(System.getProperty(property));
        pool.setMaximumPoolSize(2);
        pool.setAutoCommit(manager != null);
        return manager == null ? pool : manager.dataSource(rm, pool);
    }

    private int nextAccount() {
        turn = (turn + 1) % accounts;
        return firstAccount + turn;
    }

    private void update(Connection connection, int amount) throws SQLException {
        try (var statement = connection.prepareStatement("UPDATE acct SET bal = bal + ? WHERE id = ?")) {
            statement.setInt(1, amount);
            statement.setInt(2, nextAccount());
            if (statement.executeUpdate() != 1) throw new SQLException("an update has not changed one row");
        }
    }

    private void select(Connection connection, int count) throws SQLException {
        int first = nextAccount();
        long sum = 0;
        try (var statement = connection.prepareStatement("SELECT id, price, name FROM item WHERE id >= ? AND id < ?")) {
            statement.setInt(1, first);
            statement.setInt(2, first + count);
            var rows = statement.executeQuery();
            while (rows.next()) {
                if (rows.getInt(1) >= first && rows.getString(3) != null) sum += rows.getInt(2);
            }
        }
        if (sum != (2L * first + count - 1) * count / 2) throw new SQLException("a query has returned wrong rows");
    }

    private static void copy(Connection connection, int count) throws Exception {
        var lines = new StringBuilder();
        for (int id = 0; id < count; id++) {
            lines.append(id).append('\t').append(id).append("\titem-").append(id).append('\n');
        }
        connection.unwrap(PGConnection.class).getCopyAPI()
                .copyIn("COPY loaded FROM STDIN", new StringReader(lines.toString()));
    }

    private void undo(Connection connection, int amount) throws SQLException {
        var savepoint = connection.setSavepoint();
        update(connection, amount);
        connection.rollback(savepoint);
    }

    private void call(int count) throws Exception {
        var steps = Collections.nCopies(count, new Step("update", PG, -1));
        if (manager == null) {
            service.submit(() -> work(false, steps)).get();
            return;
        }

        manager.expectCalls();
        var call = manager.context().beginCall("POST", "http://service/", new byte[0], _ -> null);
        var result = service.submit(() -> {
            var joined = manager.join(call.ticket(), TransactionOptions.DEFAULT);
            work(false, steps);
            return joined.respond("POST", 200, null);
        }).get();
        call.answered(result.status(), result.receipt());
    }

    /** Takes each connection when a step first needs it. Without a manager, it also commits. */
    private Void work(boolean isSerializable, List<Step> steps) throws Exception {
        var connections = new Connection[pools.length];
        for (Step step : steps) {
            Connection connection = connections[step.database];
            if (connection == null && !step.action.equals("call")) {
                connection = connections[step.database] = pools[step.database].getConnection();
                if (isSerializable) connection.setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
            }
            switch (step.action) {
                case "update" -> update(connection, step.number);
                case "select" -> select(connection, step.number);
                case "copy" -> copy(connection, step.number);
                case "undo" -> undo(connection, step.number);
                case "call" -> call(step.number);
                default -> throw new IllegalArgumentException(step.action);
            }
        }

        for (Connection connection : connections) {
            if (connection == null) continue;
            if (manager == null) connection.commit();
            connection.close();
        }
        return null;
    }

    private void transact(boolean isSerializable, List<Step> steps) throws Exception {
        if (manager == null) {
            work(isSerializable, steps);
            return;
        }
        var isolation = isSerializable ? Isolation.SERIALIZABLE : Isolation.DEFAULT;
        manager.begin(new TransactionOptions(isolation, false, false));
        work(false, steps);
        manager.commit();
    }

    private void answer(Scanner input) throws Exception {
        double seconds = input.nextDouble(), taken;
        boolean isSerializable = input.next().equals("serializable");
        var steps = new ArrayList<Step>();
        for (int left = input.nextInt(); left > 0; left--) {
            steps.add(new Step(input.next(), input.nextInt(), input.nextInt()));
        }

        long began = System.nanoTime(), count = 0;
        do {
            transact(isSerializable, steps);
            count++;
        } while ((taken = (System.nanoTime() - began) / 1e9) < seconds);
        System.out.println(count + " " + taken);
    }

    public static void main(String[] arguments) {
        try (var input = new Scanner(System.in).useLocale(Locale.ROOT)) {
            var load = new Load(arguments[1].equals("global"), Integer.parseInt(arguments[2]),
                    Integer.parseInt(arguments[3]));
            Callable<Void> answerAll = () -> {
                while (input.hasNext()) load.answer(input);
                return null;
            };
            if (load.manager == null) answerAll.call();
            else load.manager.alone(answerAll); // A process that serves calls refuses other transactions.
        } catch (Exception | LinkageError e) {
            System.err.println(e);
            System.exit(1);
        }
    }
}
