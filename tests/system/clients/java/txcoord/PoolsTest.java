// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.List;
import java.util.Properties;
import javax.sql.DataSource;
import org.apache.tomcat.jdbc.pool.DataSourceFactory;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/**
 * The common pools get back each connection that the manager discards. Each pool has one connection, and the fixture
 * commits through it after each test.
 */
class PoolsTest extends JdbcFixture {
    enum Pool { HIKARI, DBCP1, DBCP2, TOMCAT }

    private static void use(Pool pool) throws Exception {
        for (Db db : Db.values()) {
            Properties settings = new Properties();
            settings.put("url", db.url);
            settings.put("driverClassName", java.sql.DriverManager.getDriver(db.url).getClass().getName());
            for (String name : "maxTotal maxActive initialSize minIdle maxIdle".split(" ")) settings.put(name, "1");
            settings.put(pool == Pool.DBCP2 ? "maxWaitMillis" : "maxWait", "5000");
            DataSource source = switch (pool) {
                case HIKARI -> db.pool;
                case DBCP1 -> org.apache.commons.dbcp.BasicDataSourceFactory.createDataSource(settings);
                case DBCP2 -> org.apache.commons.dbcp2.BasicDataSourceFactory.createDataSource(settings);
                case TOMCAT -> new DataSourceFactory().createDataSource(settings);
            };
            db.source = tm.dataSource(db.rm, source);
            db.run(db.session); // The pool has started before a time-out begins to run.
        }
    }

    @ParameterizedTest
    @EnumSource
    void aTimeOutDoesNotDrainThePool(Pool pool) throws Exception {
        use(pool);
        tm.setTransactionTimeout(2);
        beginAndAdd();
        TxcTransaction tx = tm.current();
        await(() -> tx.getStatus() == Status.STATUS_ROLLEDBACK);
        assertThrows(RollbackException.class, tm::commit);
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @EnumSource
    void aRollbackFromAnotherThreadDoesNotDrainThePool(Pool pool) throws Exception {
        use(pool);
        beginAndAdd();
        TxcTransaction tx = tm.current();
        start(() -> {
            tx.rollback();
            return null;
        }).get();
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @EnumSource
    void theNextUserNeverGetsADiscardedOrAbortedSession(Pool pool) throws Exception {
        use(pool);
        for (Db db : Db.values()) {
            for (String way : List.of("outside", "discard", "abort")) {
                if (!way.equals("outside")) tm.begin();
                Connection connection = db.source.getConnection();
                long session = query(connection, db.session);
                query(connection, ADD);
                if (way.equals("abort")) {
                    connection.abort(Runnable::run);
                    Exception failure = assertSays("aborted", assertThrows(RollbackException.class, tm::commit));
                    assertFalse(TxcTransactionManager.isRetryable(failure));
                } else {
                    TxcTransactionManager.discard(connection);
                }
                if (way.equals("discard")) tm.commit();
                assertNotEquals(session, db.run(db.session));
            }
        }
        assertBalances(2, 2);
    }

    @ParameterizedTest
    @EnumSource
    void aLostSessionDoesNotDrainThePool(Pool pool) throws Exception {
        use(pool);
        beginAndAdd();
        for (Db db : Db.values()) db.asAdmin(db.kill.formatted(db.run(db.session)));
        assertThrows(RollbackException.class, tm::commit);

        beginAndAdd();
        for (Db db : Db.values()) {
            db.asAdmin(db.kill.formatted(db.run(db.session)));
            assertThrows(SQLException.class, () -> db.run(ADD));
        }
        tm.rollback();
        assertBalances(0, 0);
    }
}
