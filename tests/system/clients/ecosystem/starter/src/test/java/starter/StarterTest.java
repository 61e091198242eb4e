// SPDX-License-Identifier: Apache-2.0
package starter;

import static org.assertj.core.api.Assertions.*;
import static org.awaitility.Awaitility.await;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import jakarta.persistence.PersistenceContext;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.junit.jupiter.api.*;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;
import org.springframework.dao.ConcurrencyFailureException;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.*;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.test.util.ReflectionTestUtils;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionTemplate;
import starter.Application.*;
import txcoord.TxcTransactionManager;
import txcoord.spring.TxcoordAutoConfiguration;

@SpringBootTest
class StarterTest {
    @Autowired ApplicationContext context;
    @Autowired Transactions in;
    @Autowired Notes notes;
    @Autowired JdbcTemplate my;
    @Autowired JmsTemplate jms;
    @PersistenceContext(unitName = "first") EntityManager first;
    @PersistenceContext(unitName = "second") EntityManager second;
    JdbcTemplate pg;

    @BeforeEach
    void reset() {
        pg = new JdbcTemplate(context.getBean("postgres", DataSource.class));
        pg.update("DELETE FROM note");
        my.update("DELETE FROM note");
    }

    private String stored() {
        String sql = "SELECT name FROM note ORDER BY 1";
        return my.queryForList(sql, String.class) + " " + pg.queryForList(sql, String.class);
    }

    private void write(String name) {
        notes.save(new Note(name));
        first.persist(new Note(name + 1));
        second.persist(new Note(name + 2));
    }

    private void flushAndFail() {
        notes.flush();
        first.flush();
        second.flush();
        throw new ArithmeticException();
    }

    @Test
    void threeUnitsAndAMessageCommitTogether() {
        assertThatThrownBy(() -> in.usual(() -> {
            write("lost");
            jms.convertAndSend("news", "lost");
            flushAndFail();
        })).isInstanceOf(ArithmeticException.class);
        in.usual(() -> {
            write("a");
            jms.convertAndSend("news", "kept");
        });
        assertThat(stored()).isEqualTo("[a] [a1, a2]");
        assertThat(jms.receiveAndConvert("news")).isEqualTo("kept");
    }

    @Test
    void anEvictedSessionDoesNotReturnToItsPool() {
        var pool = context.getBean("postgres", HikariDataSource.class);
        Runnable evict = () -> assertThatCode(() -> {
            var connection = pool.getConnection();
            connection.createStatement().execute("SET application_name = 'evicted'");
            pool.evictConnection(connection);
        }).doesNotThrowAnyException();
        for (Runnable way : List.<Runnable>of(evict, () -> in.local(evict), () -> in.usual(evict))) {
            way.run();
            await().until(() -> pg.queryForList("SELECT FROM pg_stat_activity WHERE application_name = 'evicted'"),
                    List::isEmpty);
        }
    }

    @Test
    void aLocalTransactionCannotReachFurther() {
        Runnable[] ways = {() -> pg.execute("SELECT 1"), () -> jms.convertAndSend("news", "lost"), () -> in.usual(null)};
        for (Runnable way : ways) {
            assertThatThrownBy(() -> in.local(() -> {
                notes.saveAndFlush(new Note("lost"));
                assertThatThrownBy(way::run).hasStackTraceContaining("@GlobalTransactional");
            })).hasStackTraceContaining("@GlobalTransactional");
        }
        in.local(() -> in.separate(() -> write("a")));
        assertThat(stored()).isEqualTo("[a] [a1, a2]");
    }

    @Test
    void aListenerOfTheCommitLoadsLazily() {
        notes.save(new Note("a"));
        in.local(() -> {
            Note lazy = notes.getReferenceById("a");
            TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
                @Override
                public void afterCommit() {
                    org.hibernate.Hibernate.initialize(lazy);
                }
            });
        });
    }

    @Test
    void aListenerOfAReaderWritesInANewTransaction() {
        notes.save(new Note("a"));
        in.reading(() -> TransactionSynchronizationManager.registerSynchronization(new TransactionSynchronization() {
            @Override
            public void afterCompletion(int status) {
                in.local(() -> notes.findById("a").orElseThrow().likes = 1);
            }
        }));
        assertThat(my.queryForObject("SELECT likes FROM note", Integer.class)).isEqualTo(1);
    }

    @Test
    void aSavepointCannotUndoEntities() {
        assertThatThrownBy(() -> in.local(() -> assertThatThrownBy(() -> in.nested(() -> {
            notes.save(new Note("lost"));
            throw new ArithmeticException();
        })).isInstanceOf(ArithmeticException.class))).hasStackTraceContaining("JPA cannot undo");
        assertThat(stored()).isEqualTo("[] []");
    }

    @Test
    void aFailureInTheLastFlushRollsAllBack() {
        pg.update("INSERT INTO note VALUES ('a2')");
        assertThatThrownBy(() -> in.usual(() -> write("a"))).isInstanceOf(DataIntegrityViolationException.class);
        assertThat(stored()).isEqualTo("[] [a2]");
    }

    @Test
    void aNewTransactionOutlivesTheOuterOne() {
        assertThatThrownBy(() -> in.usual(() -> {
            write("a");
            jms.convertAndSend("nested", "outer");
            in.separate(() -> {
                write("b");
                jms.convertAndSend("nested", "inner");
            });
            flushAndFail();
        })).isInstanceOf(ArithmeticException.class);
        assertThat(stored()).isEqualTo("[b] [b1, b2]");
        assertThat(jms.receiveAndConvert("nested")).isEqualTo("inner");
    }

    /** The test binds the EntityManager as the interceptor of "open in view" does. */
    @Test
    void anEntityFromBeforeTheTransactionIsWritten() {
        notes.save(new Note("a"));
        var unit = context.getBean("entityManagerFactory", EntityManagerFactory.class);
        try (EntityManager open = unit.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(unit, new EntityManagerHolder(open));
            Note note = notes.findById("a").orElseThrow();
            in.usual(() -> note.likes = 1);
            assertThatThrownBy(() -> in.usual(() -> {
                note.likes = 2;
                throw new ArithmeticException();
            })).isInstanceOf(ArithmeticException.class);
            in.usual(notes::flush);
        } finally {
            TransactionSynchronizationManager.unbindResource(unit);
        }
        assertThat(my.queryForObject("SELECT likes FROM note", Integer.class)).isEqualTo(1);
    }

    @Test
    void readOnly() {
        for (JdbcTemplate database : new JdbcTemplate[] {pg, my}) {
            assertThatThrownBy(() -> in.reading(() -> database.update("DELETE FROM note")))
                    .rootCause().hasFieldOrPropertyWithValue("SQLState", "25006");
        }
        in.reading(() -> write("unflushed")); // As with JpaTransactionManager, Hibernate does not flush.
        in.reading(() -> in.separate(() -> write("a")));
        assertThat(stored()).isEqualTo("[a] [a1, a2]");
    }

    @Test
    void isolation() {
        String sql = "SHOW transaction_isolation";
        in.serializable(() -> assertThat(pg.queryForObject(sql, String.class)).isEqualTo("serializable"));
        in.usual(() -> assertThat(pg.queryForObject(sql, String.class)).isEqualTo("read committed"));
    }

    private TransactionTemplate template(String manager, Propagation propagation, Isolation level) {
        var template = new TransactionTemplate(context.getBean(manager, PlatformTransactionManager.class));
        template.setPropagationBehavior(propagation.value());
        template.setIsolationLevel(level.value());
        return template;
    }

    @Test
    void anInnerLevelHoldsOrFails() {
        Runnable write = () -> pg.update("INSERT INTO note VALUES ('lost')");
        assertThatThrownBy(() -> in.usual(() -> in.serializable(write))).hasStackTraceContaining("outermost");
        for (Propagation propagation : List.of(Propagation.REQUIRED, Propagation.NESTED, Propagation.SUPPORTS)) {
            var strict = template("transactionManager", propagation, Isolation.SERIALIZABLE);
            Runnable inner = () -> strict.executeWithoutResult(status -> write.run());
            assertThatThrownBy(() -> in.usual(inner)).hasStackTraceContaining("outermost");
            assertThatThrownBy(() -> in.local(inner)).hasStackTraceContaining("outermost");
            in.serializable(() -> strict.executeWithoutResult(status -> pg.execute("SELECT 1")));

            var repeatable = template("transactionManager", propagation, Isolation.REPEATABLE_READ);
            in.usual(() -> repeatable.executeWithoutResult(status -> my.execute("SELECT 1")));
        }
        var alone = template("transactionManager", Propagation.SUPPORTS, Isolation.SERIALIZABLE);
        assertThatThrownBy(() -> alone.executeWithoutResult(status -> write.run())).hasMessageContaining("REQUIRED");
        assertThat(stored()).isEqualTo("[] []");
    }

    @Test
    void aNestedMethodUndoesOnlyItsOwnWork() {
        in.usual(() -> {
            in.nested(() -> my.update("INSERT INTO note (name) VALUES ('kept')"));
            assertThatThrownBy(() -> in.nested(() -> {
                my.update("INSERT INTO note (name) VALUES ('lost')");
                pg.update("INSERT INTO note VALUES ('lost'), ('lost')");
            })).isInstanceOf(DataIntegrityViolationException.class);
            pg.update("INSERT INTO note VALUES ('kept')");
        });
        assertThat(stored()).isEqualTo("[kept] [kept]");
    }

    private void loseDeadlock() {
        var other = new SingleConnectionDataSource(System.getenv("MARIADB"), true);
        other.setAutoCommit(false);
        new JdbcTemplate(other).update("INSERT INTO note (name) SELECT seq FROM seq_1_to_50"); // The smaller one loses.
        my.update("INSERT INTO note (name) VALUES ('a')");
        var waiting = CompletableFuture.runAsync(() -> new JdbcTemplate(other).update("DELETE FROM note"));
        try {
            my.update("DELETE FROM note WHERE name = '1'");
        } finally {
            waiting.join();
            other.destroy();
        }
    }

    @Test
    void aDeadlockInANestedMethodIsRetryable() {
        for (Consumer<Runnable> outer : List.<Consumer<Runnable>>of(in::usual, in::local)) {
            assertThatThrownBy(() -> outer.accept(() -> in.nested(this::loseDeadlock)))
                    .isInstanceOf(ConcurrencyFailureException.class).matches(TxcTransactionManager::isRetryable);
            for (Runnable ignoring : List.<Runnable>of(() -> catchThrowable(() -> in.nested(this::loseDeadlock)),
                    () -> in.nested(() -> catchThrowable(this::loseDeadlock)))) {
                assertThatThrownBy(() -> outer.accept(ignoring)).isInstanceOf(UnexpectedRollbackException.class)
                        .hasStackTraceContaining("Deadlock").matches(TxcTransactionManager::isRetryable);
            }
        }
        assertThat(stored()).isEqualTo("[] []");
    }

    @Test
    void aHalfReadStreamDoesNotStopTheCommit() {
        pg.update("INSERT INTO note SELECT generate_series(100, 199)");
        in.usual(() -> {
            write("a");
            first.createQuery("SELECT n FROM Note n", Note.class).setHint("org.hibernate.fetchSize", 10)
                    .getResultStream().findFirst().orElseThrow().likes = 1;
        });
        assertThat(pg.queryForObject("SELECT count(*) + sum(likes) FROM note", Integer.class)).isEqualTo(103);
    }

    @Test
    @Timeout(50)
    void timeout() {
        assertThatThrownBy(() -> in.brief(() -> {
            my.update("INSERT INTO note (name) VALUES ('a')");
            assertThatThrownBy(() -> pg.execute("SELECT pg_sleep(100)")).hasStackTraceContaining("timed out");
            jms.convertAndSend("late", "escaped");
        })).isInstanceOf(RuntimeException.class);
        assertThat(stored()).isEqualTo("[] []");
        jms.convertAndSend("late", "next");
        assertThat(jms.receiveAndConvert("late")).isEqualTo("next");
    }

    @Test
    void aListenerReceivesWritesAndRepliesOnce() {
        jms.convertAndSend("requests", "try");
        assertThat(jms.receiveAndConvert("replies")).isEqualTo("try2");
        await().untilAsserted(() -> assertThat(stored()).isEqualTo("[try2] []"));
    }

    @Test
    void theAgentsFinishTheMessageOfADeadProgram() throws Exception {
        for (String call : new String[] {"prepare", "commit"}) {
            assertThat(run(System.getProperty("java.home") + "/bin/java", "-cp", System.getProperty("java.class.path"),
                    Mortal.class.getName(), call)).isEqualTo(9);
        }
        assertThat(jms.receiveAndConvert("wills")).isEqualTo("commit");
        await().atMost(Duration.ofMinutes(2)).until(() -> pg.queryForList("TABLE pg_prepared_xacts").isEmpty());
        assertThat(stored()).isEqualTo("[] [commit]");
    }

    private static int run(String... command) throws Exception {
        return new ProcessBuilder(command).redirectOutput(ProcessBuilder.Redirect.DISCARD)
                .redirectError(ProcessBuilder.Redirect.INHERIT).start().waitFor();
    }

    /** Boot 3 and 4 have different types for the indicator. */
    private String health() {
        Object health = ReflectionTestUtils.invokeMethod(context.getBean("txcoordHealthIndicator"), "health");
        return health.toString();
    }

    @Test
    void healthFollowsTheCoordinator() throws Exception {
        await().atMost(Duration.ofMinutes(2)).until(() -> health().startsWith("UP"));
        run("kill", "-STOP", System.getenv("COORDINATOR_PID"));
        try {
            assertThat(health()).startsWith("DEGRADED");
        } finally {
            run("kill", "-CONT", System.getenv("COORDINATOR_PID"));
        }
        await().atMost(Duration.ofMinutes(2)).until(() -> health().startsWith("UP"));
    }

    @Test
    void theStartNamesWhatWouldStayOutside() {
        DataSource hidden = new DriverManagerDataSource(System.getenv("POSTGRES"));
        var runner = new ApplicationContextRunner().withConfiguration(AutoConfigurations.of(TxcoordAutoConfiguration.class))
                .withBean("reports", DataSource.class, Application::pool)
                .withBean("template", JdbcTemplate.class, hidden)
                .withBean("unit", LocalContainerEntityManagerFactoryBean.class, () -> Application.unit(hidden))
                .withBean("local", DataSourceTransactionManager.class, hidden);
        runner.withPropertyValues("txcoord.data-sources.reprots=bank_pg").run(started -> assertThat(started).getFailure()
                .hasMessageContainingAll("'reports' is not wrapped", "reprots names none", "'template' has a pool",
                        "'unit' has a pool", "'local' is another"));
        runner.withPropertyValues("txcoord.outside=reports,template,unit,local")
                .run(started -> assertThat(started).hasNotFailed());
    }
}
