// SPDX-License-Identifier: Apache-2.0
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.RollbackException;
import jakarta.transaction.TransactionManager;
import java.io.BufferedReader;
import java.io.FileOutputStream;
import java.io.InputStreamReader;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.Consumer;
import javax.sql.DataSource;
import txcoord.OutcomeUnknownException;
import txcoord.TxcTransactionManager;

/** Transfers between PostgreSQL and MariaDB. teller.py describes the commands. */
public final class Teller {
    static final int CONNECTIONS = Integer.getInteger("test.connections");

    private final TransactionManager manager;
    private final Map<String, DataSource> banks;
    private final ExecutorService threads = Executors.newCachedThreadPool();
    private final List<Future<String>> outcomes = new ArrayList<>();
    private final CompletableFuture<Void> released = new CompletableFuture<>();

    Teller(TransactionManager manager, DataSource pg, DataSource my) {
        this.manager = manager;
        banks = Map.of("pg", pg, "my", my);
    }

    public static void main(String[] arguments) throws Exception {
        var manager = new TxcTransactionManager(System.getProperty("test.coordinator"));
        new Teller(manager, manager.dataSource("bank_pg", pool("test.postgres")),
                manager.dataSource("bank_my", pool("test.mariadb"))).serve();
    }

    private static DataSource pool(String property) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(System.getProperty(property));
        pool.setMaximumPoolSize(CONNECTIONS);
        pool.setMinimumIdle(1);
        return pool;
    }

    void serve() {
        try (var commands = new BufferedReader(new InputStreamReader(System.in))) {
            System.out.println("ready");
            for (String line; (line = commands.readLine()) != null;) {
                List<String> words = List.of(line.split(" "));
                System.out.println(switch (words.get(0)) {
                    case "steps" -> steps(words.get(1), words.get(2));
                    case "hold" -> hold(words.subList(1, words.size()));
                    case "release" -> release();
                    case "load" -> load(Integer.parseInt(words.get(1)), words.get(2), words.get(3));
                    default -> throw new IllegalArgumentException(line);
                });
            }
        } catch (Throwable e) {
            e.printStackTrace();
        }
        Runtime.getRuntime().halt(1);
    }

    /** Changes the account in each bank of the route, and adds a row to its ledger. */
    private void work(String route, int account, String name) throws SQLException {
        for (String bank : route.split(",")) {
            try (Connection connection = banks.get(bank).getConnection()) {
                update(connection, "UPDATE acct SET bal = bal + ? WHERE id = ?", bank.equals("pg") ? -1 : 1, account);
                update(connection, "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES (?, ?, ?, 1)", name,
                        account, account);
            }
        }
    }

    private static void update(Connection connection, String sql, Object... values) throws SQLException {
        try (PreparedStatement statement = connection.prepareStatement(sql)) {
            for (int i = 0; i < values.length; i++) statement.setObject(i + 1, values[i]);
            if (statement.executeUpdate() != 1) throw new IllegalStateException("no row was changed: " + sql);
        }
    }

    /** Returns the outcome. The listener hears "worked" before the commit, and then each of its steps. */
    private String transfer(String route, int account, String name, Consumer<String> listener) throws Exception {
        var sockets = new Steps.Listener();
        Steps.LISTENER.set(sockets);
        manager.begin();
        try {
            work(route, account, name);
        } catch (SQLException e) {
            e.printStackTrace();
            manager.rollback();
            return "rolled-back";
        }
        listener.accept("worked");
        sockets.consumer = listener;
        try {
            manager.commit();
            return "committed";
        } catch (RollbackException e) {
            return "rolled-back";
        } catch (OutcomeUnknownException e) {
            return "unknown";
        } finally {
            sockets.consumer = step -> { };
        }
    }

    private String steps(String name, String route) throws Exception {
        List<String> steps = new ArrayList<>();
        String outcome = transfer(route, 0, name, steps::add);
        if (!outcome.equals("committed")) throw new IllegalStateException(outcome);
        return String.join(",", steps);
    }

    /** The commits start together, so that the agents have no time to finish the first ones before the last is held. */
    private String hold(List<String> orders) throws Exception {
        List<CompletableFuture<?>> worked = new ArrayList<>();
        List<CompletableFuture<String>> held = new ArrayList<>();
        var start = new CompletableFuture<Void>();
        for (String order : orders) {
            String[] fields = order.split(":");
            int account = Integer.parseInt(fields[2]), last = Integer.parseInt(fields[3]);
            var hasWorked = new CompletableFuture<Void>();
            var isHeld = new CompletableFuture<String>();
            worked.add(hasWorked);
            held.add(isHeld);
            List<String> steps = new ArrayList<>();
            outcomes.add(threads.submit(() -> {
                try {
                    return transfer(fields[1], account, fields[0], step -> {
                        steps.add(step);
                        if (hasWorked.complete(null)) start.join();
                        if (steps.size() > last && isHeld.complete(String.join(",", steps))) released.join();
                    });
                } finally {
                    hasWorked.complete(null);
                    isHeld.completeExceptionally(new IllegalStateException(order + " has ended after " + steps));
                }
            }));
        }
        worked.forEach(CompletableFuture::join);
        start.complete(null);
        return String.join(";", held.stream().map(CompletableFuture::join).toList());
    }

    private String release() throws Exception {
        released.complete(null);
        List<String> told = new ArrayList<>();
        for (Future<String> outcome : outcomes) told.add(outcome.get());
        return String.join(" ", told);
    }

    /** Each thread has an account of its own. The file has no buffer, so a kill loses no line. */
    private String load(int count, String prefix, String file) throws Exception {
        var told = new FileOutputStream(file, true);
        var numbers = new AtomicLong();
        for (int i = 0; i < count; i++) {
            int account = i;
            outcomes.add(threads.submit(() -> {
                while (!released.isDone()) {
                    long number = numbers.incrementAndGet();
                    String outcome = transfer(number % 2 == 0 ? "pg,my" : "my,pg", account, prefix + number, step -> { });
                    told.write((prefix + number + " " + outcome + "\n").getBytes());
                }
                return "ended";
            }));
        }
        return "started";
    }
}
