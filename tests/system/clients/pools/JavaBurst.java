// SPDX-License-Identifier: Apache-2.0

import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Collectors;
import javax.sql.DataSource;
import txcoord.TxcTransactionManager;

/** The burst of burst.py, on virtual threads. */
final class JavaBurst {
    private final TxcTransactionManager manager = new TxcTransactionManager();
    private final DataSource pg = joining("pg"), my = joining("my");
    private final AtomicInteger next = new AtomicInteger(), committed = new AtomicInteger();
    private final Map<String, Integer> errors = new ConcurrentHashMap<>();

    JavaBurst() throws Exception {}

    private DataSource joining(String db) {
        HikariDataSource pool = JavaAdapter.newPool(db, 10);
        pool.setConnectionTimeout(Duration.ofHours(1).toMillis());
        return manager.dataSource("bank_" + db, pool);
    }

    private static void add(DataSource source, int account, int amount) throws SQLException {
        try (Connection connection = source.getConnection();
                PreparedStatement update = connection.prepareStatement("UPDATE acct SET bal = bal + ? WHERE id = ?")) {
            update.setInt(1, amount);
            update.setInt(2, account);
            update.executeUpdate();
        }
    }

    private void transfer(int account) throws Exception {
        manager.begin();
        try {
            add(pg, account, -1);
            add(my, account, 1);
        } catch (SQLException e) {
            manager.rollback();
            throw e;
        }
        manager.commit();
    }

    private Void call(int count, int seconds) throws Exception {
        manager.setTransactionTimeout(seconds);
        for (int n; (n = next.getAndIncrement()) < count; ) {
            try {
                transfer(n % 1000);
                committed.incrementAndGet();
            } catch (Exception e) {
                errors.merge(String.valueOf(e.getMessage()).replaceAll("txc-\\S+", "ID"), 1, Integer::sum);
            }
        }
        return null;
    }

    void main(String[] arguments) {
        int count = Integer.parseInt(arguments[0]), callers = Integer.parseInt(arguments[1]);
        long start = System.nanoTime();
        try (ExecutorService threads = Executors.newVirtualThreadPerTaskExecutor()) {
            for (int i = 0; i < callers; i++) threads.submit(() -> call(count, Integer.parseInt(arguments[2])));
        }
        IO.println("{\"committed\": %s, \"seconds\": %s, \"errors\": {%s}}".formatted(committed,
                (System.nanoTime() - start) / 1e9, errors.entrySet().stream()
                        .map(error -> JavaAdapter.quoted(error.getKey()) + ": " + error.getValue())
                        .collect(Collectors.joining(", "))));
        manager.close();
    }
}
