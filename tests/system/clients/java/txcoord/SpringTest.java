// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;
import static org.springframework.transaction.TransactionDefinition.*;

import jakarta.transaction.Status;
import java.sql.Connection;
import java.sql.SQLTransientException;
import java.util.List;
import java.util.Map;
import javax.sql.DataSource;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.dao.*;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.DataSourceTransactionManager;
import org.springframework.jdbc.datasource.IsolationLevelDataSourceAdapter;
import org.springframework.jdbc.datasource.lookup.IsolationLevelDataSourceRouter;
import org.springframework.transaction.*;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.*;

/** Spring's transactions with JdbcTemplate, on PostgreSQL and MariaDB. */
class SpringTest extends SpringFixture {
    private static final class Refusal extends RuntimeException {
        private static final long serialVersionUID = 1;
    }

    private TransactionTemplate template(String propagation) {
        TransactionTemplate template = template();
        template.setPropagationBehaviorName("PROPAGATION_" + propagation);
        return template;
    }

    private void bookAndFail(TransactionTemplate template, String name) {
        assertThrows(Refusal.class, () -> run(template, status -> {
            book(name);
            throw new Refusal();
        }));
    }

    private static void register(TransactionSynchronization synchronization) {
        TransactionSynchronizationManager.registerSynchronization(synchronization);
    }

    // --- propagation

    @ParameterizedTest
    @CsvSource({"REQUIRED, good", "REQUIRES_NEW, good", "NESTED, good", "SUPPORTS, failed good",
        "NOT_SUPPORTED, failed good", "NEVER, failed good"})
    void withoutAnOuterTransaction(String propagation, String kept) {
        run(template(propagation), status -> book("good"));
        bookAndFail(template(propagation), "failed");
        assertBooked(kept);
    }

    @ParameterizedTest
    @CsvSource({"REQUIRED, ''", "SUPPORTS, ''", "MANDATORY, ''", "REQUIRES_NEW, inner", "NOT_SUPPORTED, inner"})
    void theOuterTransactionRollsBack(String propagation, String kept) {
        run(outer -> {
            book("before");
            run(template(propagation), inner -> book("inner"));
            book("later");
            outer.setRollbackOnly();
        });
        assertBooked(kept);
    }

    @ParameterizedTest
    @CsvSource({"REQUIRED, before", "SUPPORTS, before", "MANDATORY, before", "REQUIRES_NEW, ''", "NOT_SUPPORTED, ''"})
    void theOuterTransactionCommits(String propagation, String visible) {
        run(outer -> {
            book("before");
            run(template(propagation), inner -> {
                assertEquals(List.of(visible, visible), List.of(booked(pg), booked(my)));
                book("inner");
            });
            book("later");
        });
        assertBooked("before inner later");
    }

    @ParameterizedTest
    @ValueSource(strings = {"REQUIRED", "SUPPORTS", "MANDATORY"})
    void aFailureInASharedTransactionRollsAllBack(String propagation) {
        assertThrows(UnexpectedRollbackException.class, () -> run(outer -> {
            book("before");
            bookAndFail(template(propagation), "inner");
            assertTrue(outer.isRollbackOnly());
            book("later");
        }));
        assertBooked("");
    }

    @ParameterizedTest
    @CsvSource({"REQUIRES_NEW, before later", "NOT_SUPPORTED, before inner later"})
    void aFailureDoesNotReachASuspendedTransaction(String propagation, String kept) {
        run(outer -> {
            book("before");
            bookAndFail(template(propagation), "inner");
            book("later");
        });
        assertBooked(kept);
    }

    @Test
    void aRefusedPropagationLeavesTheOuterTransactionIntact() {
        assertThrows(IllegalTransactionStateException.class, () -> run(template("MANDATORY"), status -> book("x")));
        run(outer -> {
            book("before");
            assertThrows(IllegalTransactionStateException.class, () -> run(template("NEVER"), inner -> book("x")));
            assertThrows(NestedTransactionNotSupportedException.class, () -> run(template("NESTED"), in -> book("x")));
            book("later");
        });
        assertBooked("before later");
    }

    @ParameterizedTest
    @ValueSource(strings = {"SUPPORTS", "NOT_SUPPORTED"})
    void aTransactionDoesNotUseThePlainConnectionOfItsCaller(String propagation) {
        run(template(propagation), outer -> {
            book("before");
            bookAndFail(template(), "inner");
            book("later");
        });
        assertBooked("before later");
    }

    public interface Service {
        @Transactional
        void call(Runnable work);
    }

    @Test
    void anAnnotatedMethodIsOneTransaction() {
        var interceptor = new TransactionInterceptor((TransactionManager) spring,
                new AnnotationTransactionAttributeSource());
        ProxyFactory proxies = new ProxyFactory((Service) Runnable::run);
        proxies.addAdvice(interceptor);
        Service service = (Service) proxies.getProxy();
        service.call(() -> book("good"));
        assertThrows(Refusal.class, () -> service.call(() -> {
            book("failed");
            throw new Refusal();
        }));
        assertBooked("good");
    }

    @Test
    void springJoinsATransactionOfPlainJta() throws Exception {
        tm.begin();
        run(status -> {
            listen();
            book("x");
        });
        assertBooked("");
        assertEvents("beforeCommit afterCommit"); // doc/guide/java.md warns that Spring calls afterCommit too early here.
        events.clear();
        tm.commit();
        assertEvents("afterCommit committed");
        assertBooked("x");
    }

    @Test
    void aLocalTransactionManagerCannotCommitOneBranch() {
        run(outer -> {
            for (JdbcTemplate database : List.of(pg, my)) {
                var local = new TransactionTemplate(new DataSourceTransactionManager(database.getDataSource()));
                assertThrows(TransactionException.class, () -> run(local, inner -> book(database, "x")));
            }
            outer.setRollbackOnly();
        });
        assertBooked("");
    }

    // --- rollback-only and failed statements

    @Test
    void theRegistryMarksSpringsTransaction() {
        assertSame(tm, spring.getTransactionSynchronizationRegistry());
        assertThrows(UnexpectedRollbackException.class, () -> run(status -> {
            listen();
            book("x");
            tm.setRollbackOnly();
        }));
        assertEvents("beforeCommit rolledBack");
        assertBooked("");
    }

    @Test
    void aNewTransactionCommitsInsideOneThatIsMarked() {
        assertThrows(UnexpectedRollbackException.class, () -> run(outer -> {
            book("outer");
            tm.setRollbackOnly();
            run(template("REQUIRES_NEW"), inner -> book("inner"));
        }));
        assertBooked("inner");
    }

    @Test
    void aCaughtDuplicateKeyRollsBackOnlyInPostgresql() {
        run(status -> {
            book("x");
            assertThrows(DataIntegrityViolationException.class, () -> book(my, "x"));
        });
        assertThrows(UnexpectedRollbackException.class, () -> run(status -> {
            book("y");
            assertThrows(DataIntegrityViolationException.class, () -> book(pg, "y"));
        }));
        assertBooked("x");
    }

    // --- synchronizations

    @Test
    void synchronizationsLearnTheOutcome() {
        run(status -> {
            listen();
            book("x");
        });
        run(status -> {
            listen();
            book("y");
            status.setRollbackOnly();
        });
        assertEvents("beforeCommit afterCommit committed rolledBack");
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void workBeforeTheCommitIsPartOfTheTransaction(boolean fails) {
        Runnable transaction = () -> run(status -> register(new TransactionSynchronization() {
            @Override
            public void beforeCommit(boolean readOnly) {
                book("x");
                if (fails) throw new Refusal();
            }
        }));
        if (fails) assertThrows(Refusal.class, transaction::run);
        else transaction.run();
        assertBooked(fails ? "" : "x");
    }

    @Test
    void afterTheCommitBothRowsAreVisibleAndNewWorkCommits() {
        run(status -> {
            book("first");
            register(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    assertBooked("first");
                    run(template("REQUIRES_NEW"), inner -> book("new"));
                    book("plain");
                }
            });
        });
        assertBooked("first new plain");
    }

    // --- time-outs

    @Test
    void aTimeOutFreesTheLocksAndFailsTheCommit() {
        assertThrows(UnexpectedRollbackException.class, () -> runShort(1, () -> book("x"), () -> {
            listen();
            book(pgAdmin, "x"); // Each of these statements waits for the lock of the transaction.
            book(myAdmin, "x");
        }));
        assertEvents("beforeCommit rolledBack");
        assertBooked("x");
    }

    @Test
    void afterATimeOutNoStatementRunsInAutocommit() {
        assertThrows(UnexpectedRollbackException.class, () -> runShort(1, () -> book(pg, "early"), () -> {
            awaitTimeOut();
            assertThrows(DataAccessException.class, () -> book(pg, "late"));
            assertThrows(DataAccessException.class, () -> book(my, "late"));
            assertThrows(DataAccessException.class, () -> run(inner -> book("inner")));
        }));
        assertBooked("");
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aTimeOutEndsTheWaitForALock(boolean postgres) throws Exception {
        String update = "UPDATE acct SET bal = 1 WHERE id = 0";
        try (Connection holder = (postgres ? pgAdmin : myAdmin).getDataSource().getConnection()) {
            holder.setAutoCommit(false);
            holder.createStatement().execute(update);
            JdbcTemplate waiter = postgres ? pg : my;
            assertThrows(DataAccessException.class, () -> runShort(1, () -> book("x"), () -> waiter.update(update)));
        }
        assertBooked("");
    }

    @Test
    void aSuspendedTransactionTimesOutAlone() {
        assertThrows(UnexpectedRollbackException.class, () -> runShort(1, () -> book("outer"), () -> {
            TxcTransaction outer = tm.current();
            TransactionTemplate patient = template("REQUIRES_NEW");
            patient.setTimeout(600);
            run(patient, inner -> {
                await(() -> outer.getStatus() == Status.STATUS_ROLLEDBACK);
                book("inner");
            });
        }));
        assertBooked("inner");
    }

    // --- the attributes readOnly and isolation

    @Test
    void readOnlyIsOnlyAHint() {
        TransactionTemplate reader = template();
        reader.setReadOnly(true);
        run(reader, status -> assertEquals(booked(pg), booked(my)));
        run(reader, status -> book("x"));
        bookAndFail(reader, "y");
        assertBooked("x");
    }

    private TransactionTemplate serializable(boolean allowed) {
        JtaTransactionManager manager = new JtaTransactionManager(tm, tm);
        manager.setAllowCustomIsolationLevels(allowed);
        TransactionTemplate template = new TransactionTemplate(manager);
        template.setIsolationLevel(ISOLATION_SERIALIZABLE);
        return template;
    }

    @Test
    void springRefusesAnIsolationLevelByDefault() {
        assertThrows(InvalidIsolationLevelException.class, () -> run(serializable(false), status -> book("x")));
    }

    private JdbcTemplate router(String server, DataSource usual) {
        IsolationLevelDataSourceRouter router = new IsolationLevelDataSourceRouter();
        router.setDefaultTargetDataSource(usual);
        router.setTargetDataSources(Map.of(ISOLATION_SERIALIZABLE, dataSource(server, "TRANSACTION_SERIALIZABLE")));
        router.afterPropertiesSet();
        return new JdbcTemplate(router);
    }

    /** A plain read of MariaDB locks its row only in a serializable transaction. */
    private boolean isSerializableInMariadb(JdbcTemplate database) {
        database.queryForList("SELECT bal FROM acct WHERE id = 0");
        return myAdmin.queryForList("SELECT bal FROM acct WHERE id = 0 FOR UPDATE SKIP LOCKED").isEmpty();
    }

    private static boolean isSerializableInPostgresql(JdbcTemplate database) {
        return database.queryForObject("SHOW transaction_isolation", String.class).equals("serializable");
    }

    @Test
    void aRouterChoosesThePoolWithTheIsolationLevel() {
        JdbcTemplate postgres = router("postgres", pg.getDataSource()), mariadb = router("mariadb", my.getDataSource());
        TransactionCallback<List<Boolean>> levels =
                status -> List.of(isSerializableInPostgresql(postgres), isSerializableInMariadb(mariadb));
        assertEquals(List.of(true, true), serializable(true).execute(levels));
        assertEquals(List.of(false, false), template().execute(levels));
    }

    /** The adapter sets the level after the branch has begun. MariaDB would apply it only to the next transaction. */
    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aLevelThatComesTooLateIsRefused(boolean postgres) {
        IsolationLevelDataSourceAdapter adapter = new IsolationLevelDataSourceAdapter();
        adapter.setTargetDataSource((postgres ? pg : my).getDataSource());
        JdbcTemplate adapted = new JdbcTemplate(adapter);
        assertThrows(DataAccessException.class, () -> run(serializable(true), status -> book(adapted, "x")));
        assertBooked("");
    }

    // --- outcomes

    @Test
    void aConflictAtTheCommitIsARollbackWithATransientCause() {
        JdbcTemplate strict = router("postgres", pg.getDataSource());
        var failure = assertThrows(UnexpectedRollbackException.class, () -> run(serializable(true), outer -> {
            booked(strict);
            book(strict, "outer");
            book(my, "outer");
            TransactionTemplate rival = serializable(true);
            rival.setPropagationBehavior(PROPAGATION_REQUIRES_NEW);
            run(rival, inner -> {
                booked(strict);
                book(strict, "inner");
                book(my, "inner");
            });
        }));
        assertTrue(failure.contains(SQLTransientException.class), failure::toString);
        assertBooked("inner");
    }

    private void commitInPart(TransactionTemplate template) {
        var failure = assertThrows(HeuristicCompletionException.class, () -> run(template, status -> {
            listen();
            book("x");
            pg.execute((java.sql.Connection guarded) -> guarded.unwrap(org.postgresql.jdbc.PgConnection.class)
                    .createStatement().execute("CLOSE ALL; COMMIT")); // Nothing can refuse this one.
        }));
        assertEquals(HeuristicCompletionException.STATE_MIXED, failure.getOutcomeState());
    }

    @Test
    void aMixedOutcomeIsNoRollback() {
        commitInPart(template());
        assertEvents("beforeCommit unknown");
        assertEquals(List.of("x", ""), List.of(booked(pgAdmin), booked(myAdmin)));
    }

    /** doc/guide/java.md warns of this setting. The manager cannot prevent the false report. */
    @Test
    void rollbackOnCommitFailureMakesSpringReportARollback() {
        JtaTransactionManager careless = new JtaTransactionManager(tm, tm);
        careless.setRollbackOnCommitFailure(true);
        commitInPart(new TransactionTemplate(careless));
        assertEvents("beforeCommit rolledBack");
    }

    @Test
    void anUnknownOutcomeIsNoRollback() throws Exception {
        int outcome = commitWithoutAnAnswer(() -> {
            listen();
            book("x");
        });
        assertEvents("beforeCommit unknown");
        assertBooked(outcome == Status.STATUS_COMMITTED ? "x" : "");
    }
}
