// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;
import static org.springframework.transaction.TransactionDefinition.*;

import jakarta.persistence.*;
import jakarta.transaction.Status;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.eclipse.persistence.transaction.JTATransactionController;
import org.junit.jupiter.api.*;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.SharedEntityManagerCreator;
import org.springframework.orm.jpa.vendor.EclipseLinkJpaVendorAdapter;
import org.springframework.transaction.UnexpectedRollbackException;

/** EclipseLink under Spring, with one persistence unit for each database. */
class JpaTest extends SpringFixture {
    @Entity(name = "Account")
    @Table(name = "acct")
    public static class Account {
        @Id
        int id;
        long bal;
    }

    private EntityManager pgEntities, myEntities;

    private EntityManager entities(String name, DataSource dataSource) {
        var factory = new LocalContainerEntityManagerFactoryBean();
        factory.setPersistenceUnitName(name);
        factory.setPackagesToScan(new String[0]);
        factory.setPersistenceUnitPostProcessors(unit -> unit.addManagedClassName(Account.class.getName()));
        factory.setJpaVendorAdapter(new EclipseLinkJpaVendorAdapter());
        factory.setJtaDataSource(dataSource);
        factory.setSharedCacheMode(SharedCacheMode.NONE);
        factory.setJpaPropertyMap(Map.of("eclipselink.target-server", JTATransactionController.class.getName(),
                "eclipselink.weaving", "false", "eclipselink.logging.level", "OFF"));
        factory.afterPropertiesSet();
        return SharedEntityManagerCreator.createSharedEntityManager(factory.getObject());
    }

    @BeforeAll
    void openUnits() {
        JTATransactionController.setDefaultTransactionManager(tm);
        pgEntities = entities("pg", pg.getDataSource());
        myEntities = entities("my", my.getDataSource());
    }

    /** Changes only the entities. EclipseLink writes them in its synchronization, unless the test flushes. */
    private void transfer(int id, long amount) {
        pgEntities.find(Account.class, id).bal -= amount;
        myEntities.find(Account.class, id).bal += amount;
    }

    private void flush() {
        pgEntities.flush();
        myEntities.flush();
    }

    private static long balance(JdbcTemplate database, int id) {
        return database.queryForObject("SELECT bal FROM acct WHERE id = ?", Long.class, id);
    }

    /** Checks the databases, and that a new transaction of EclipseLink reads the same. */
    private void assertMoved(int id, long amount) {
        List<Long> expected = List.of(100 - amount, 100 + amount);
        assertEquals(expected, List.of(balance(pgAdmin, id), balance(myAdmin, id)));
        run(status -> assertEquals(expected,
                List.of(pgEntities.find(Account.class, id).bal, myEntities.find(Account.class, id).bal)));
    }

    @Test
    void theCommitWritesBothEntities() {
        run(status -> transfer(1, 5));
        assertMoved(1, 5);
    }

    @Test
    void aRollbackUndoesAFlush() {
        run(status -> {
            transfer(1, 5);
            flush();
            status.setRollbackOnly();
        });
        assertMoved(1, 0);
    }

    @Test
    void jdbcTemplateAndJpaShareTheBranch() {
        run(status -> {
            book("x");
            transfer(1, 5);
            flush();
            assertEquals(List.of(95L, 105L), List.of(balance(pg, 1), balance(my, 1)));
            assertEquals(100, balance(pgAdmin, 1));
        });
        assertMoved(1, 5);
        assertBooked("x");
    }

    @Test
    void aConstraintThatFailsInTheLastFlushRollsBothBack() {
        for (long amount : new long[] {101, -101}) {
            var failure = assertThrows(UnexpectedRollbackException.class, () -> run(status -> transfer(1, amount)));
            assertTrue(failure.contains(java.sql.SQLException.class), "the cause is the database's error");
            assertFalse(TxcTransactionManager.isRetryable(failure));
            assertMoved(1, 0);
        }
    }

    @Test
    void aSerializationFailureInTheLastFlushIsRetryable() {
        EntityManager strict = entities("strict", dataSource("postgres", "TRANSACTION_REPEATABLE_READ"));
        var failure = assertThrows(UnexpectedRollbackException.class, () -> run(status -> {
            myEntities.find(Account.class, 1).bal += 5;
            strict.find(Account.class, 1).bal -= 5;
            pgAdmin.update("UPDATE acct SET bal = bal WHERE id = 1");
        }));
        assertInstanceOf(java.sql.SQLTransientException.class, failure.getCause().getCause());
        assertTrue(TxcTransactionManager.isRetryable(failure));
        assertMoved(1, 0);
    }

    @Test
    void aCaughtFailureOfJpaMarksTheTransaction() {
        assertThrows(UnexpectedRollbackException.class, () -> run(status -> {
            book("x");
            myEntities.find(Account.class, 1).bal = -1;
            assertThrows(PersistenceException.class, myEntities::flush);
        }));
        assertBooked("");
    }

    @Test
    void aNewTransactionHasItsOwnEntities() {
        run(outer -> {
            transfer(1, 5);
            flush();
            run(template(PROPAGATION_REQUIRES_NEW), inner -> {
                assertEquals(100, pgEntities.find(Account.class, 1).bal);
                transfer(2, 7);
            });
            run(template(PROPAGATION_NOT_SUPPORTED), in -> assertEquals(100, myEntities.find(Account.class, 1).bal));
            outer.setRollbackOnly();
        });
        assertMoved(1, 0);
        assertMoved(2, 7);
    }

    @Test
    void aTimeOutUndoesAFlushAndPreventsTheNext() {
        assertThrows(UnexpectedRollbackException.class, () -> runShort(1, () -> {
            transfer(1, 5);
            flush();
            transfer(2, 7);
        }, () -> {
            awaitTimeOut();
            assertThrows(PersistenceException.class, pgEntities::flush);
            assertThrows(PersistenceException.class, myEntities::flush);
        }));
        assertMoved(1, 0);
        assertMoved(2, 0);
    }

    @Test
    void afterAnUnknownOutcomeTheEntitiesComeFromTheDatabases() throws Exception {
        int outcome = commitWithoutAnAnswer(() -> transfer(1, 5));
        assertMoved(1, outcome == Status.STATUS_COMMITTED ? 5 : 0);
    }

    @Test
    void plainJtaNeedsNoSpringTransaction() throws Exception {
        tm.begin();
        EntityManager own = pgEntities.getEntityManagerFactory().createEntityManager();
        own.find(Account.class, 1).bal -= 5;
        my.update("UPDATE acct SET bal = bal + 5 WHERE id = 1");
        tm.commit();
        own.close();
        assertMoved(1, 5);
    }
}
