// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.transaction.Status;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.junit.jupiter.api.*;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DriverManagerDataSource;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.*;

/** Spring's JtaTransactionManager and two pools of HikariCP, as doc/guide/java.md sets them up. */
@TestInstance(TestInstance.Lifecycle.PER_CLASS)
abstract class SpringFixture {
    TxcTransactionManager tm;
    JtaTransactionManager spring;
    JdbcTemplate pg, my;
    /** These templates bypass the manager and the pools, so they see only what is committed. */
    final JdbcTemplate pgAdmin = admin("postgres"), myAdmin = admin("mariadb");
    final List<String> events = new ArrayList<>();
    private final List<HikariDataSource> pools = new ArrayList<>();

    private static JdbcTemplate admin(String server) {
        return new JdbcTemplate(new DriverManagerDataSource(System.getProperty("test." + server + ".admin")));
    }

    /** The server is "postgres" or "mariadb". The isolation is a name of HikariCP, or null for the default. */
    DataSource dataSource(String server, String isolation) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(System.getProperty("test." + server));
        pool.setMaximumPoolSize(3);
        pool.setTransactionIsolation(isolation);
        pools.add(pool);
        return tm.dataSource(server.equals("postgres") ? "bank_pg" : "bank_my", pool);
    }

    @BeforeAll
    void open() throws Exception {
        tm = new TxcTransactionManager(System.getProperty("test.coordinator"));
        spring = new JtaTransactionManager(tm, tm);
        spring.afterPropertiesSet();
        pg = new JdbcTemplate(dataSource("postgres", null));
        my = new JdbcTemplate(dataSource("mariadb", null));
    }

    @AfterAll
    void close() {
        tm.close();
        pools.forEach(HikariDataSource::close);
    }

    @BeforeEach
    void reset() {
        events.clear();
        for (JdbcTemplate admin : List.of(pgAdmin, myAdmin)) {
            admin.update("DELETE FROM ledger");
            admin.update("UPDATE acct SET bal = 100");
        }
    }

    @AfterEach
    void leaveNothing() {
        assertNull(tm.suspend(), "the thread has no transaction");
        assertEquals(0, TransactionSynchronizationManager.getResourceMap().size(), "Spring holds no connection");
        for (HikariDataSource pool : pools) {
            if (pool.getHikariPoolMXBean() == null) continue;
            await(() -> pool.getHikariPoolMXBean().getActiveConnections() == 0);
        }
    }

    static void await(Callable<Boolean> condition) {
        assertDoesNotThrow(() -> {
            for (long end = System.nanoTime() + 60_000_000_000L; !condition.call(); Thread.sleep(10)) {
                assertTrue(System.nanoTime() - end < 0, "the condition holds within 60 s");
            }
        });
    }

    TransactionTemplate template(int propagation) {
        return new TransactionTemplate(spring, new DefaultTransactionDefinition(propagation));
    }

    TransactionTemplate template() {
        return template(TransactionDefinition.PROPAGATION_REQUIRED);
    }

    static void run(TransactionTemplate template, Consumer<TransactionStatus> work) {
        template.execute(status -> {
            work.accept(status);
            return null;
        });
    }

    void run(Consumer<TransactionStatus> work) {
        run(template(), work);
    }

    /** Runs a transaction with a short time-out. A slow machine gets a longer one, until the setup fits into it. */
    void runShort(int least, Runnable setup, Runnable rest) {
        for (int seconds = least;; seconds *= 2) {
            TransactionTemplate template = template();
            template.setTimeout(seconds);
            events.clear();
            boolean fits = template.execute(status -> {
                try {
                    setup.run();
                } catch (RuntimeException e) {
                    if (!tm.current().isOver()) throw e;
                }
                if (tm.current().isOver()) {
                    status.setRollbackOnly();
                    return false;
                }
                rest.run();
                return true;
            });
            if (fits) return;
        }
    }

    void awaitTimeOut() {
        await(() -> tm.getStatus() == Status.STATUS_ROLLEDBACK);
    }

    /** Commits while the coordinator is stopped. Returns the outcome that the coordinator tells afterwards. */
    int commitWithoutAnAnswer(Runnable work) throws Exception {
        TransactionSystemException failure;
        try {
            failure = assertThrows(TransactionSystemException.class, () -> runShort(4, work, () -> signal("STOP")));
        } finally {
            signal("CONT");
        }
        String gtrid = assertInstanceOf(OutcomeUnknownException.class, failure.getCause()).getGtrid();
        await(() -> tm.getOutcome(gtrid) != Status.STATUS_UNKNOWN);
        await(() -> pgAdmin.queryForList("SELECT 1 FROM pg_prepared_xacts").isEmpty());
        await(() -> myAdmin.queryForList("XA RECOVER").isEmpty());
        return tm.getOutcome(gtrid);
    }

    private static void signal(String name) {
        var kill = new ProcessBuilder("kill", "-" + name, System.getProperty("test.coordinator.pid"));
        assertEquals(0, assertDoesNotThrow(() -> kill.start().waitFor()));
    }

    /** Writes Spring's callbacks of the current transaction to {@link #events}. */
    void listen() {
        TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                events.add("beforeCommit");
            }

            @Override
            public void afterCommit() {
                events.add("afterCommit");
            }

            @Override
            public void afterCompletion(int status) {
                events.add(status == STATUS_COMMITTED ? "committed" : status == STATUS_ROLLED_BACK ? "rolledBack"
                        : "unknown");
            }
        });
    }

    void assertEvents(String expected) {
        assertEquals(expected, String.join(" ", events));
    }

    static void book(JdbcTemplate database, String name) {
        database.update("INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES (?, 0, 1, 1)", name);
    }

    /** Inserts a row with this name into both databases. */
    void book(String name) {
        book(pg, name);
        book(my, name);
    }

    static String booked(JdbcTemplate database) {
        return String.join(" ", database.queryForList("SELECT gtrid FROM ledger ORDER BY 1", String.class));
    }

    void assertBooked(String names) {
        assertEquals(List.of(names, names), List.of(booked(pgAdmin), booked(myAdmin)));
    }
}
