// SPDX-License-Identifier: Apache-2.0
package starter;

import static org.assertj.core.api.Assertions.*;

import com.alibaba.druid.pool.DruidDataSource;
import com.baomidou.dynamic.datasource.DynamicRoutingDataSource;
import com.baomidou.dynamic.datasource.toolkit.DynamicDataSourceContextHolder;
import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.EntityManagerFactory;
import java.sql.SQLException;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import javax.sql.DataSource;
import org.apache.ibatis.annotations.Insert;
import org.apache.ibatis.mapping.Environment;
import org.apache.ibatis.session.*;
import org.jooq.DSLContext;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.mybatis.spring.SqlSessionTemplate;
import org.mybatis.spring.transaction.SpringManagedTransactionFactory;
import org.springframework.boot.autoconfigure.AutoConfigurations;
import org.springframework.boot.test.context.runner.ApplicationContextRunner;
import org.springframework.context.ApplicationContext;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.dao.QueryTimeoutException;
import org.springframework.jdbc.core.ConnectionCallback;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.jdbc.datasource.*;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.orm.jpa.*;
import org.springframework.transaction.*;
import org.springframework.transaction.jta.JtaTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.util.ClassUtils;
import txcoord.TxcTransactionManager;
import txcoord.spring.TxcoordAutoConfiguration;

/** The configurations of existing applications. Each test starts a context of its own. */
class AdoptionTest {
    private static final String PG = System.getenv("POSTGRES"), MY = System.getenv("MARIADB");
    private static final String INSERT = "INSERT INTO item VALUES (?)";

    private ApplicationContext context;
    private ApplicationContextRunner runner = new ApplicationContextRunner()
            .withInitializer(made -> context = made)
            .withConfiguration(AutoConfigurations.of(TxcoordAutoConfiguration.class));

    static class Router extends AbstractRoutingDataSource {
        @Override
        protected Object determineCurrentLookupKey() {
            return DynamicDataSourceContextHolder.peek();
        }
    }

    interface Items {
        @Insert("INSERT INTO item VALUES (#{id})")
        void add(int id);
    }

    private static DataSource plain(String url) {
        return new DriverManagerDataSource(url);
    }

    private static String stored() {
        return List.of(PG, MY).stream().map(url -> new JdbcTemplate(plain(url))
                .queryForList("SELECT id FROM item ORDER BY 1", Integer.class)).toList().toString();
    }

    /** StarterTest needs a database in which Flyway finds no table. */
    @AfterEach
    void dropTheTable() {
        new JdbcTemplate(plain(MY)).execute("DROP TABLE item");
        DynamicDataSourceContextHolder.clear();
    }

    @BeforeEach
    void makeEmptyTables() {
        new JdbcTemplate(plain(MY)).execute("CREATE TABLE item (id int PRIMARY KEY)");
        new JdbcTemplate(plain(PG)).execute("DELETE FROM item");
    }

    private void pool(String name, DataSource pool, String... properties) {
        runner = runner.withBean(name, DataSource.class, () -> pool);
        for (String property : properties) runner = runner.withPropertyValues("txcoord." + property);
    }

    /** Only Spring's router has beans as its targets. */
    private void router(String kind) {
        DataSource pg = plain(PG), my = plain(MY), copy = plain(PG + "&ApplicationName=copy");
        if (kind.equals("dynamic")) {
            var router = new DynamicRoutingDataSource(List.of(() -> Map.of("pg", pg, "my", my, "copy", copy)));
            router.setPrimary("pg");
            pool("db", router, "data-sources.db.pg=bank_pg", "data-sources.db.my=bank_my", "replicas.db.copy=bank_pg");
            return;
        }
        pool("pg", pg, "data-sources.pg=bank_pg");
        pool("my", my, "data-sources.my=bank_my");
        pool("copy", copy, "data-sources.copy=bank_pg", "replicas.copy=bank_pg");
        runner = runner.withBean("db", DataSource.class, () -> {
            Router router = new Router();
            router.setTargetDataSources(Map.of("pg", source("pg"), "my", source("my"), "copy", source("copy")));
            router.setDefaultTargetDataSource(source("pg"));
            router.afterPropertiesSet();
            return kind.equals("lazy") ? new LazyConnectionDataSourceProxy(router) : router;
        });
    }

    private static void withKey(String key, Runnable work) {
        DynamicDataSourceContextHolder.push(key);
        try {
            work.run();
        } finally {
            DynamicDataSourceContextHolder.poll();
        }
    }

    private void run(Executable test) {
        runner.run(started -> {
            assertThat(started).hasNotFailed();
            test.execute();
        });
    }

    private void assertStartFails(String reason) {
        runner.run(started -> assertThat(started).getFailure().hasStackTraceContaining(reason));
    }

    private DataSource source(String name) {
        return context.getBean(name, DataSource.class);
    }

    private JdbcTemplate db() {
        return new JdbcTemplate(source("db"));
    }

    private void local(Runnable work) {
        var template = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
        template.executeWithoutResult(status -> work.run());
    }

    private void global(Runnable work) {
        new TransactionTemplate(context.getBean(JtaTransactionManager.class)).executeWithoutResult(s -> work.run());
    }

    @ParameterizedTest
    @ValueSource(strings = {"in the URL", "as a property", "failover"})
    void aPoolThatReconnectsStopsTheStart(String how) {
        String url = MY.replace("p6spy:", "");
        try (var pool = new HikariDataSource()) {
            pool.setJdbcUrl(url.replace("mariadb:", how.equals("failover") ? "mariadb:sequential:" : "mysql:")
                    + (how.equals("in the URL") ? "&autoReconnect=true" : ""));
            if (how.equals("as a property")) pool.addDataSourceProperty("autoReconnect", "true");
            pool("db", pool, "data-sources.db=bank_my");
            assertStartFails("remove autoReconnect");
        }
    }

    @ParameterizedTest
    @ValueSource(strings = {"pg", "my"})
    void aConnectionOfAReadOnlyPoolCanBeMadeWritable(String server) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl(server.equals("pg") ? PG : MY);
        pool.setReadOnly(true);
        pool.setMaximumPoolSize(1);
        pool("db", pool, "data-sources.db=bank_" + server);
        run(() -> {
            for (int id : List.of(1, 2)) {
                global(() -> {
                    db().execute((ConnectionCallback<Void>) connection -> {
                        connection.setReadOnly(false);
                        return null;
                    });
                    db().update(INSERT, id);
                });
                assertThatThrownBy(() -> global(() -> db().update(INSERT, 3)))
                        .hasRootCauseInstanceOf(SQLException.class);
            }
            assertThat(stored()).contains("[1, 2]");
        });
    }

    @ParameterizedTest
    @ValueSource(strings = {"pg", "my"})
    void theTimeOutRaisesSpringsExceptions(String server) {
        pool("db", plain(server.equals("pg") ? PG : MY), "data-sources.db=bank_" + server);
        run(() -> {
            var template = new TransactionTemplate(context.getBean(JtaTransactionManager.class));
            template.setTimeout(1);
            assertThatThrownBy(() -> template.executeWithoutResult(status -> {
                assertThatThrownBy(() -> db().execute(server.equals("pg") ? "SELECT pg_sleep(100)"
                        : "SELECT 1 FROM (SELECT SLEEP(100)) waiting")).isInstanceOf(QueryTimeoutException.class);
                new JdbcTemplate(new DelegatingDataSource(source("db"))).execute("SELECT 1");
            })).isInstanceOf(TransactionTimedOutException.class).matches(e -> !TxcTransactionManager.isRetryable(e));
        });
    }

    private String sessionName(boolean readOnly) {
        var template = new TransactionTemplate(context.getBean(PlatformTransactionManager.class));
        template.setReadOnly(readOnly);
        return template.execute(status -> db().queryForObject("SHOW application_name", String.class));
    }

    @Test
    void localWorkNeedsNoDaemon() {
        pool("db", plain(PG + "&ApplicationName=shop"), "data-sources.db=bank_pg", "endpoint=ipc:///nobody");
        run(() -> {
            assertThat(sessionName(true)).isEqualTo("shop");
            local(() -> db().update(INSERT, 1));
            // The key is checked only at the commit.
            assertThatThrownBy(() -> local(() -> db().update(INSERT, 1)))
                    .isInstanceOf(DataIntegrityViolationException.class);
            assertThatThrownBy(() -> global(null)).isInstanceOf(CannotCreateTransactionException.class);
        });
        assertThat(stored()).isEqualTo("[[1], []]");
    }

    @Test
    void onePropertyMakesWritersGlobal() {
        pool("db", plain(PG + "&ApplicationName=shop"), "data-sources.db=bank_pg", "global-by-default=true");
        run(() -> {
            assertThat(sessionName(true)).isEqualTo("shop");
            assertThat(sessionName(false)).startsWith("txc:");
        });
    }

    @Test
    void jooqNestsItsTransactions() {
        String name = "org.springframework.boot.jooq.autoconfigure.JooqAutoConfiguration";
        if (!ClassUtils.isPresent(name, null)) name = name.replace("jooq.autoconfigure", "autoconfigure.jooq");
        runner = runner.withConfiguration(AutoConfigurations.of(ClassUtils.resolveClassName(name, null)));
        pool("db", plain(PG), "data-sources.db=bank_pg");
        run(() -> {
            DSLContext dsl = context.getBean(DSLContext.class);
            local(() -> {
                dsl.transaction(inner -> dsl.execute(INSERT, 1));
                assertThatThrownBy(() -> dsl.transaction(inner -> local(() -> {
                    dsl.execute(INSERT, 2);
                    dsl.execute("SELECT 1 / 0");
                }))).hasStackTraceContaining("division by zero");
            });
        });
        assertThat(stored()).isEqualTo("[[1], []]");
    }

    @Test
    void aLazyDataSourceReadsFromItsReplica() {
        pool("pg", plain(PG), "data-sources.pg=bank_pg");
        pool("copy", plain(PG + "&ApplicationName=copy"), "replicas.copy=bank_pg");
        runner = runner.withBean("db", DataSource.class, () -> {
            var lazy = new LazyConnectionDataSourceProxy(source("pg"));
            lazy.setReadOnlyDataSource(source("copy"));
            return lazy;
        });
        run(() -> assertThat(sessionName(true)).isEqualTo("copy").isNotEqualTo(sessionName(false)));
    }

    @ParameterizedTest
    @ValueSource(strings = {"spring", "lazy", "dynamic"})
    void eachStatementFollowsTheKey(String kind) {
        router(kind);
        run(() -> {
            global(() -> {
                withKey("pg", () -> db().update(INSERT, 1));
                withKey("my", () -> db().update(INSERT, 2));
            });
            assertThat(stored()).isEqualTo("[[1], [2]]");
            assertThatThrownBy(() -> local(() -> {
                withKey("pg", () -> db().update(INSERT, 3));
                withKey("my", () -> db().update(INSERT, 4));
            })).hasStackTraceContaining("@GlobalTransactional");
            withKey("copy", () -> assertThat(sessionName(true)).isEqualTo("copy").isNotEqualTo(sessionName(false)));
            assertThatThrownBy(() -> withKey("my", () -> local(() -> {
                DynamicDataSourceContextHolder.clear();
                db().update(INSERT, 5);
            }))).hasStackTraceContaining("keep the key");
        });
        assertThat(stored()).isEqualTo("[[1], [2]]");
    }

    @ParameterizedTest
    @ValueSource(strings = {"lazy", "dynamic"})
    void aRouterIsNoDatabase(String kind) {
        router(kind);
        runner = runner.withPropertyValues("txcoord.data-sources.db=bank_pg");
        assertStartFails("name its targets");
    }

    @Test
    void aLaterTargetServesOnlyLocalTransactions() {
        router("dynamic");
        run(() -> {
            context.getBean(DynamicRoutingDataSource.class).addDataSource("late", plain(MY));
            withKey("late", () -> {
                local(() -> db().update(INSERT, 1));
                assertThatThrownBy(() -> global(() -> db().update(INSERT, 2)))
                        .hasStackTraceContaining("txcoord.data-sources.db.late");
            });
        });
        assertThat(stored()).isEqualTo("[[], [1]]");
    }

    @Test
    void aRemovedTargetGetsNoStatementOfAnotherKey() {
        router("dynamic");
        runner = runner.withPropertyValues("txcoord.replicas.db.late=bank_pg");
        run(() -> global(() -> {
            withKey("my", () -> db().update(INSERT, 1));
            context.getBean(DynamicRoutingDataSource.class).removeDataSource("my");
            context.getBean(DynamicRoutingDataSource.class).addDataSource("late", plain(PG));
            // Another transaction shows the starter that only a primary and its replicas are left.
            CompletableFuture.runAsync(() -> withKey("late", () -> local(() -> db().execute("SELECT 1")))).join();
            withKey("pg", () -> db().update(INSERT, 2));
        }));
        assertThat(stored()).isEqualTo("[[2], [1]]");
    }

    @Test
    void myBatisFollowsTheKey() {
        router("spring");
        Configuration settings = new Configuration();
        settings.addMapper(Items.class);
        runner = runner.withBean(SqlSessionFactory.class, () -> {
            settings.setEnvironment(new Environment("test", new SpringManagedTransactionFactory(), source("db")));
            return new SqlSessionFactoryBuilder().build(settings);
        });
        assertStartFails("localCacheScope");
        settings.setLocalCacheScope(LocalCacheScope.STATEMENT);
        run(() -> {
            assertThatThrownBy(() -> addToBoth(ExecutorType.BATCH)).hasStackTraceContaining("prepare it again");
            addToBoth(ExecutorType.SIMPLE);
        });
        assertThat(stored()).isEqualTo("[[1], [2]]");
    }

    private void addToBoth(ExecutorType executor) {
        Items items = new SqlSessionTemplate(context.getBean(SqlSessionFactory.class), executor).getMapper(Items.class);
        global(() -> {
            withKey("pg", () -> items.add(1));
            withKey("my", () -> items.add(2));
        });
    }

    @Test
    void aLateFlushDoesNotReachAnotherDatabase() {
        router("lazy");
        runner = runner.withBean(LocalContainerEntityManagerFactoryBean.class, () -> Application.unit(source("db")));
        run(() -> {
            var factory = context.getBean(EntityManagerFactory.class);
            var notes = SharedEntityManagerCreator.createSharedEntityManager(factory);
            local(() -> notes.merge(new Application.Note("kept")));
            assertThatThrownBy(() -> global(() -> withKey("my", () -> notes.persist(new Application.Note("late")))))
                    .hasStackTraceContaining("has used db.my");
        });
    }

    @Test
    void aUnitWithoutJtaStopsTheStart() {
        pool("db", plain(PG), "data-sources.db=bank_pg");
        runner = runner.withBean(EntityManagerFactory.class, () -> {
            var factory = Application.unit(source("db"));
            factory.afterPropertiesSet();
            return factory.getObject();
        });
        assertStartFails("without calling afterPropertiesSet or getObject");
    }

    @Test
    void twoPoolsMayHaveDifferentApplicationNames() {
        pool("db", plain(PG), "data-sources.db=bank_pg");
        pool("jobs", plain(PG + "&ApplicationName=jobs"), "data-sources.jobs=bank_pg");
        run(() -> global(() -> {
            db().update(INSERT, 1);
            new JdbcTemplate(source("jobs")).update(INSERT, 2);
        }));
        assertThat(stored()).isEqualTo("[[1, 2], []]");
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void druidsWallPassesOrTellsItsOwnError(boolean allowsUnwrap) throws Exception {
        var wall = new com.alibaba.druid.wall.WallFilter();
        wall.setConfig(new com.alibaba.druid.wall.WallConfig());
        wall.getConfig().setWrapAllow(allowsUnwrap);
        DruidDataSource druid = new DruidDataSource();
        druid.setUrl(MY);
        druid.setDbType("mariadb");
        if (MY.contains("p6spy")) druid.setDriverClassName("com.p6spy.engine.spy.P6SpyDriver");
        druid.setProxyFilters(List.of(wall));
        pool("db", druid, "data-sources.db=bank_my");
        run(() -> {
            Throwable failure = catchThrowable(() -> global(() -> db().update(INSERT, 1)));
            assertThat(TxcTransactionManager.isRetryable(failure)).isFalse();
            if (!allowsUnwrap) assertThat(failure).cause().hasMessageStartingWith("sql injection violation");
        });
        assertThat(stored()).isEqualTo(allowsUnwrap ? "[[], [1]]" : "[[], []]");
    }
}
