// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import com.zaxxer.hikari.HikariDataSource;
import java.sql.*;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.FutureTask;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.junit.jupiter.api.*;

/** A manager, and a pool of HikariCP for each real database. */
@Timeout(120)
abstract class JdbcFixture {
    enum Db {
        PG("bank_pg", "test.postgres", "SELECT pg_backend_pid()", "SELECT pg_terminate_backend(%d, 60000)"),
        MY("bank_my", "test.mariadb", "SELECT CONNECTION_ID()", "KILL %d");

        final String rm, url, admin, session, kill;
        HikariDataSource pool;
        DataSource source;

        Db(String rm, String property, String session, String kill) {
            this.rm = rm;
            url = System.getProperty(property);
            admin = System.getProperty(property + ".admin");
            this.session = session;
            this.kill = kill;
        }

        /** Replaces the pool. It has one connection, so that a connection that is left behind shows. */
        void open(Consumer<HikariDataSource> settings) {
            if (pool != null) pool.close();
            pool = new HikariDataSource();
            pool.setJdbcUrl(url);
            pool.setMaximumPoolSize(1);
            settings.accept(pool);
            source = tm.dataSource(rm, pool);
        }

        long run(String sql) throws SQLException {
            try (Connection connection = source.getConnection()) {
                return query(connection, sql);
            }
        }

        long asAdmin(String sql) throws SQLException {
            try (Connection connection = DriverManager.getConnection(admin)) {
                return query(connection, sql);
            }
        }

        long balance() throws SQLException {
            return asAdmin("SELECT bal FROM acct WHERE id = 1");
        }
    }

    static final String ADD = "UPDATE acct SET bal = bal + 1 WHERE id = 1";
    static final String DUPLICATE = "INSERT INTO acct (id, bal) VALUES (1, 0)";
    /** The URL of PostgreSQL behind PgBouncer, which has two sessions for all transactions. */
    static final String POOLED = System.getProperty("test.pooled");
    static TxcTransactionManager tm;

    static long query(Connection connection, String sql) throws SQLException {
        try (Statement statement = connection.createStatement()) {
            if (!statement.execute(sql)) return statement.getUpdateCount();
            ResultSet rows = statement.getResultSet();
            return rows.next() && rows.getObject(1) instanceof Number number ? number.longValue() : 0;
        }
    }

    static void await(Callable<Boolean> condition) {
        assertTimeoutPreemptively(Duration.ofSeconds(60), () -> {
            while (!condition.call()) Thread.sleep(10);
        });
    }

    static <T> FutureTask<T> start(Callable<T> work) {
        FutureTask<T> task = new FutureTask<>(work);
        new Thread(task).start();
        return task;
    }

    static void beginAndAdd() throws Exception {
        tm.begin();
        for (Db db : Db.values()) db.run(ADD);
    }

    static void assertBalances(long pg, long my) throws SQLException {
        assertEquals(List.of(pg, my), List.of(Db.PG.balance(), Db.MY.balance()));
    }

    static void assertRefused(String sqlstate, org.junit.jupiter.api.function.Executable call) {
        assertEquals(sqlstate, assertThrows(SQLException.class, call).getSQLState());
    }

    static <T extends Throwable> T assertSays(String words, T failure) {
        assertTrue(failure.getMessage().contains(words), failure.toString());
        return failure;
    }

    @BeforeAll
    static void open() throws Exception {
        tm = new TxcTransactionManager(System.getProperty("test.coordinator"));
    }

    @AfterAll
    static void close() {
        tm.close();
        for (Db db : Db.values()) db.pool.close();
    }

    @BeforeEach
    void reset() throws Exception {
        tm.setTransactionTimeout(0);
        if (tm.current() != null) tm.rollback();
        for (Db db : Db.values()) {
            db.open(pool -> {});
            db.asAdmin("UPDATE acct SET bal = 0 WHERE id = 1");
        }
    }

    /** Whatever a test has done, the pools give connections that are in no transaction, and can be enlisted. */
    @AfterEach
    void leaveThePoolsUsable() throws Exception {
        if (tm.current() != null) tm.rollback();
        tm.setTransactionTimeout(0);
        long pg = Db.PG.balance(), my = Db.MY.balance();
        beginAndAdd();
        tm.commit();
        assertBalances(pg + 1, my + 1);
    }
}
