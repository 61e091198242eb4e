// SPDX-License-Identifier: Apache-2.0
import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.SystemException;
import java.io.FileOutputStream;
import java.io.IOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Random;
import javax.sql.DataSource;
import txcoord.OutcomeUnknownException;
import txcoord.TxcTransactionManager;

/**
 * Transfers between the two banks with JTA and two pools. Calls and answers go into a history (bank_history.h).
 *
 * <p>usage: BankJava HISTORY THREADS ACCOUNTS SEED, with TXCOORD, PG_JDBC, MYSQL_JDBC and BANK_PAUSE_MS in the
 * environment. The program runs until a signal ends it.
 */
public final class BankJava extends Thread {
    private static final int COMMITTED = 0, ROLLED_BACK = 1, MIXED = 2, UNKNOWN = 4;
    private static final int PAUSE_MS = Integer.parseInt(System.getenv("BANK_PAUSE_MS"));

    private static TxcTransactionManager manager;
    private static DataSource pg, my;
    private static FileOutputStream history;
    private static int accounts;

    private final int number;
    private final Random random;

    private BankJava(int number, long seed) {
        this.number = number;
        random = new Random(seed * 1000 + number);
    }

    private void note(String line) throws IOException {
        history.write((number + " " + System.nanoTime() + " " + line + "\n").getBytes());
    }

    private static void execute(DataSource source, String... statements) throws SQLException {
        try (Connection connection = source.getConnection(); Statement statement = connection.createStatement()) {
            for (String sql : statements) statement.executeUpdate(sql);
        }
    }

    private static int commit() throws SystemException {
        try {
            manager.commit();
            return COMMITTED;
        } catch (RollbackException e) {
            return ROLLED_BACK;
        } catch (HeuristicMixedException e) {
            return MIXED;
        } catch (OutcomeUnknownException e) {
            return UNKNOWN;
        }
    }

    private static int outcome(String gtrid) throws SystemException {
        try {
            return switch (manager.getOutcome(gtrid)) {
                case Status.STATUS_COMMITTED -> COMMITTED;
                case Status.STATUS_ROLLEDBACK -> ROLLED_BACK;
                default -> UNKNOWN;
            };
        } catch (HeuristicMixedException e) {
            return MIXED;
        }
    }

    private void transfer() throws Exception {
        try {
            manager.begin();
        } catch (SystemException e) {
            return; // The library has no session just now.
        }
        String gtrid = manager.getTransactionKey().toString();
        int from = random.nextInt(accounts), to = random.nextInt(accounts), amount = 1 + random.nextInt(9);
        note("begin %s t %d %d %d".formatted(gtrid, from, to, amount));
        String entry = "INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES ('%s', %d, %d, %d)"
            .formatted(gtrid, from, to, amount);
        try {
            execute(pg, "UPDATE acct SET bal = bal - " + amount + " WHERE id = " + from, entry);
            execute(my, "UPDATE acct SET bal = bal + " + amount + " WHERE id = " + to, entry);
            if (random.nextInt(20) == 0) execute(my, "UPDATE acct SET bal = -1 WHERE id = 0");
        } catch (SQLException e) {
            note("call rollback " + gtrid + " presumed");
            manager.rollback();
            note("ret rollback " + gtrid + " " + ROLLED_BACK);
            return;
        }
        note("call commit " + gtrid + " completed");
        int code = commit();
        note("ret commit " + gtrid + " " + code);
        for (int i = 0; code == UNKNOWN && i < 6; i++) {
            note("call query " + gtrid + " -");
            code = outcome(gtrid);
            note("ret query " + gtrid + " " + code);
        }
    }

    @Override
    public void run() {
        try {
            manager.setTransactionTimeout(20);
            while (true) {
                transfer();
                Thread.sleep(random.nextInt(2 * PAUSE_MS));
            }
        } catch (Exception | Error e) { // An unexpected error ends the program, so that the test notices it.
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private static DataSource pool(String rm, String variable, int size) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(System.getenv(variable));
        pool.setMaximumPoolSize(size);
        pool.setConnectionTimeout(5000);
        return manager.dataSource(rm, pool);
    }

    public static void main(String[] arguments) throws Exception {
        history = new FileOutputStream(arguments[0], true);
        int threads = Integer.parseInt(arguments[1]);
        accounts = Integer.parseInt(arguments[2]);
        manager = new TxcTransactionManager(System.getenv("TXCOORD"));
        pg = pool("bank_pg", "PG_JDBC", threads);
        my = pool("bank_my", "MYSQL_JDBC", threads);
        for (int i = 1; i <= threads; i++) new BankJava(i, Long.parseLong(arguments[3])).start();
    }
}
