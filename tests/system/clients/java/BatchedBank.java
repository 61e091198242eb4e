// SPDX-License-Identifier: Apache-2.0
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.Transaction;
import java.io.FileOutputStream;
import java.nio.charset.StandardCharsets;
import java.sql.Connection;
import java.sql.PreparedStatement;
import java.sql.SQLException;
import java.util.Random;
import java.util.concurrent.Callable;
import javax.sql.DataSource;
import txcoord.OutcomeUnknownException;
import txcoord.TxcTransactionManager;

/**
 * Makes batched transfers from PostgreSQL to MariaDB, for test_java_batch_kills.py. The arguments are a prefix for the
 * names of the transfers, the file for their answers, and a fault for the control of the checker. A line of input stops
 * the load.
 */
public final class BatchedBank {
    private static final int CALLERS = 16, ACCOUNTS = 20, TIMEOUT_SECONDS = 3;

    private static final class Rejected extends Exception {
        private static final long serialVersionUID = 1;
    }

    private final TxcTransactionManager manager = new TxcTransactionManager(System.getProperty("test.coordinator"));
    private final DataSource from = pool("bank_pg", "test.postgres"), to = pool("bank_my", "test.mariadb");
    private final FileOutputStream answers;
    private final String fault;
    private volatile boolean isStopping;

    private BatchedBank(String file, String fault) throws Exception {
        answers = new FileOutputStream(file, true);
        this.fault = fault;
    }

    public static void main(String[] arguments) throws Exception {
        var bank = new BatchedBank(arguments[1], arguments[2]);
        Thread[] callers = new Thread[CALLERS];
        for (int i = 0; i < CALLERS; i++) {
            String prefix = arguments[0] + "-" + i + "-";
            callers[i] = (i % 2 == 0 ? Thread.ofPlatform() : Thread.ofVirtual()).start(() -> bank.call(prefix));
        }
        System.out.println("ready");

        System.in.read();
        bank.isStopping = true;
        for (Thread caller : callers) caller.join();
        System.out.println("stopped");
        Runtime.getRuntime().halt(0);
    }

    private DataSource pool(String rm, String property) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(System.getProperty(property));
        pool.setMaximumPoolSize(CALLERS);
        pool.setMinimumIdle(1);
        pool.setConnectionTimeout(1000);
        pool.setInitializationFailTimeout(-1);
        return manager.dataSource(rm, pool);
    }

    private void call(String prefix) {
        var random = new Random(prefix.hashCode());
        try {
            manager.setTransactionTimeout(TIMEOUT_SECONDS);
            for (int number = 0; !isStopping; number++) {
                String name = prefix + number;
                int account = random.nextInt(ACCOUNTS), rejectedAt = random.nextInt(20);
                Callable<Transaction> work = () -> transfer(name, account, rejectedAt);
                String answer = answerOf(work);
                boolean isCommitted = answer.startsWith("committed");
                if (fault.equals("twice") && isCommitted) answerOf(work);
                if (fault.equals("lie") && isCommitted && number % 10 == 0) answer = "rejected";
                answers.write((name + " " + answer + "\n").getBytes(StandardCharsets.US_ASCII));
            }
        } catch (Exception | Error e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private String answerOf(Callable<Transaction> work) {
        try {
            return "committed " + manager.batches().run("transfers", work);
        } catch (Rejected e) {
            return "rejected";
        } catch (OutcomeUnknownException e) {
            return "unknown " + e.getGtrid();
        } catch (RuntimeException e) {
            throw e;
        } catch (Exception e) {
            boolean isMixed = e instanceof HeuristicMixedException || e.getCause() instanceof HeuristicMixedException;
            return isMixed ? "mixed" : "failed";
        }
    }

    /** A tenth of the transfers is rejected, after the first database or after both. */
    private Transaction transfer(String name, int account, int rejectedAt) throws SQLException, Rejected {
        book(from, name, account, -1);
        if (rejectedAt == 0) throw new Rejected();
        book(to, name, account, 1);
        if (rejectedAt == 1) throw new Rejected();
        return manager.getTransaction();
    }

    private static void book(DataSource bank, String name, int account, int amount) throws SQLException {
        try (Connection connection = bank.getConnection();
                PreparedStatement update = connection.prepareStatement("UPDATE acct SET bal = bal + ? WHERE id = ?");
                PreparedStatement insert = connection.prepareStatement("INSERT INTO booking VALUES (?)")) {
            update.setInt(1, amount);
            update.setInt(2, account);
            update.executeUpdate();
            insert.setString(1, name);
            insert.executeUpdate();
        }
    }
}
