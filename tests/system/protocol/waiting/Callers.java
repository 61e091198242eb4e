// SPDX-License-Identifier: Apache-2.0
import com.zaxxer.hikari.HikariDataSource;
import java.sql.Connection;
import java.sql.Statement;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.locks.LockSupport;
import javax.sql.DataSource;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TxcTransactionManager;

/** Threads that transfer money, with a loop on isRetryable. day.py describes the arguments and the output. */
public final class Callers {
    private static final int TRIES = 10;
    private static final long PAUSE_MS = Long.parseLong(System.getenv().getOrDefault("PAUSE_MS", "0"));
    private static final int LEVELS = System.getenv("EACH_ISOLATION") == null ? 1 : Isolation.values().length;
    private static TxcTransactionManager manager;
    private static DataSource[] pools;
    private static volatile boolean stops;

    private static DataSource pool(String rm, String property, int size) throws Exception {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(System.getProperty(property));
        pool.setMaximumPoolSize(size);
        return manager.dataSource(rm, pool);
    }

    private static void transfer(int account, Isolation level) throws Exception {
        manager.begin(new TransactionOptions(level, false, false));
        try {
            for (int side : new int[] {account % 2, 1 - account % 2}) {
                try (Connection connection = pools[side].getConnection(); Statement sql = connection.createStatement()) {
                    sql.executeUpdate("UPDATE acct SET bal = bal + " + (1 - 2 * side) + " WHERE id = " + account);
                }
            }
        } catch (Exception failure) {
            manager.rollback();
            throw failure;
        }
        manager.commit();
    }

    private static void call(int account, Isolation level) {
        long began = System.nanoTime();
        int tries = 0;
        String text = null;
        while (text == null) {
            tries++;
            try {
                transfer(account, level);
                text = "ok";
            } catch (Exception failure) {
                if (tries == TRIES || !TxcTransactionManager.isRetryable(failure)) text = failure.toString();
            }
        }
        System.out.println(tries + " " + (System.nanoTime() - began) / 1000000 + " " + text.replace('\n', ' '));
    }

    public static void main(String[] accounts) throws Exception {
        manager = new TxcTransactionManager(System.getenv("TXCOORD"));
        pools = new DataSource[] {
            pool("bank_my", "test.mariadb", accounts.length), pool("bank_pg", "test.postgres", accounts.length)};
        List<Thread> threads = new ArrayList<>();
        for (String account : accounts) {
            threads.add(new Thread(() -> {
                for (int n = 0; !stops; n++) {
                    call(Integer.parseInt(account), Isolation.values()[n % LEVELS]);
                    LockSupport.parkNanos(PAUSE_MS * 1000000);
                }
            }));
        }
        threads.forEach(Thread::start);
        System.in.readAllBytes();
        stops = true;
        for (Thread thread : threads) thread.join();
        manager.close();
    }
}
