// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import java.lang.reflect.Proxy;
import java.sql.DriverManager;
import java.sql.SQLException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.atomic.AtomicReference;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** The way to the server: a pooler, and a switchover. */
class ServersTest extends JdbcFixture {
    /** KILL makes PgBouncer close its connections, with the SQLSTATE 08P01. */
    @Test
    void aLossBehindPgBouncerIsRetryable() throws Exception {
        Db.PG.open(pool -> pool.setJdbcUrl(POOLED));
        beginAndAdd();
        long session = Db.PG.run(Db.PG.session);
        FutureTask<?> kill = start(() -> {
            await(() -> Db.PG.asAdmin("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'") > 0);
            // The console refuses the settings that pgjdbc sends.
            var console = new ProcessBuilder("psql", "-X", "-d", System.getProperty("test.pooler"), "-c", "KILL bank",
                    "-c", "RESUME bank");
            assertEquals(0, console.inheritIO().start().waitFor());
            return Db.PG.asAdmin(Db.PG.kill.formatted(session));
        });
        SQLException failure = assertThrows(SQLException.class, () -> Db.PG.run("SELECT pg_sleep(100)"));
        kill.get();
        tm.rollback();
        assertEquals("08P01", ((SQLException) failure.getCause()).getSQLState());
        assertTrue(TxcTransactionManager.isRetryable(failure));
    }

    /** Fills the pool with connections to a former primary. New ones then lead to the present one. */
    private static void switchOver(Db db, int size) throws SQLException {
        String former = System.getProperty(db == Db.PG ? "test.postgres.former" : "test.mariadb.former");
        var url = new AtomicReference<>(former);
        db.open(pool -> {
            pool.setMaximumPoolSize(size);
            pool.setDataSource((DataSource) Proxy.newProxyInstance(ServersTest.class.getClassLoader(),
                    new Class<?>[] {DataSource.class}, (self, method, args) -> switch (method.getName()) {
                        case "getConnection" -> DriverManager.getConnection(url.get());
                        case "getLoginTimeout" -> 0;
                        default -> null;
                    }));
            pool.setJdbcUrl(null);
        });
        db.run("SELECT 1");
        await(() -> db.pool.getHikariPoolMXBean().getIdleConnections() == size);
        url.set(db.url);
    }

    @ParameterizedTest
    @EnumSource
    void theSecondTryLeavesAFormerPrimary(Db db) throws Exception {
        switchOver(db, 3);
        tm.begin();
        assertTrue(TxcTransactionManager.isRetryable(assertThrows(SQLException.class, () -> db.run(ADD))));
        tm.rollback();
        tm.begin();
        db.run(ADD);
        tm.commit();
        assertEquals(1, db.balance());
    }

    @ParameterizedTest
    @EnumSource
    void aLocalTransactionLeavesAFormerPrimary(Db db) throws Exception {
        switchOver(db, 1);
        tm.beginLocal(TransactionOptions.DEFAULT);
        assertTrue(TxcTransactionManager.isRetryable(assertThrows(SQLException.class, () -> db.run(ADD))));
        tm.rollback();
        tm.beginLocal(TransactionOptions.DEFAULT);
        db.run(ADD);
        tm.commit();
        assertEquals(1, db.balance());
    }
}
