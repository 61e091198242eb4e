// SPDX-License-Identifier: Apache-2.0
package calls;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.micrometer.context.ContextExecutorService;
import io.micrometer.context.ContextSnapshotFactory;
import java.util.concurrent.*;
import java.util.function.Supplier;
import org.junit.jupiter.api.*;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.WebApplicationType;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.cloud.client.circuitbreaker.CircuitBreakerFactory;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.scheduling.annotation.Async;
import org.springframework.scheduling.annotation.EnableAsync;
import org.springframework.scheduling.support.ScheduledMethodRunnable;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.client.RestClient;
import txcoord.spring.ServiceCalls;
import txcoord.spring.TxcoordJtaTransactionManager;

/** Work in other threads commits with its transaction, or is refused. */
@CallsApplication
class ThreadsTest {
    private static final ExecutorService PLAIN =
            Executors.newSingleThreadExecutor(Thread.ofPlatform().daemon().factory());

    @EnableAsync
    static class Background {
        @Async
        public <T> CompletableFuture<T> run(Supplier<T> work) {
            return CompletableFuture.completedFuture(work.get());
        }
    }

    /** A service that writes in another thread, and ignores the result. */
    @RestController
    static class Careless {
        @Autowired Background background;
        @Autowired JdbcTemplate jdbc;

        @PostMapping("/may/elsewhere/{way}")
        void serve(@PathVariable String way) {
            var written = way.equals("async") ? background.run(() -> add(jdbc))
                    : CompletableFuture.supplyAsync(() -> add(jdbc), PLAIN);
            written.exceptionally(_ -> 0).join();
        }
    }

    @Autowired TxcoordJtaTransactionManager manager;
    @Autowired CircuitBreakerFactory<?, ?> breakers;
    @Autowired Background background;
    @Autowired ServiceCalls calls;
    @Autowired JdbcTemplate jdbc;
    private RestClient client;

    private static int add(JdbcTemplate jdbc) {
        return jdbc.update("UPDATE acct SET bal = bal + 1 WHERE id = 1");
    }

    private int change() {
        return jdbc.queryForObject("SELECT bal - 1000000 FROM acct WHERE id = 1 FOR UPDATE", Integer.class);
    }

    private String post(String path) {
        return client.post().uri(CallsTest.URL + path).retrieve().body(String.class);
    }

    private void global(Runnable work, boolean commits) {
        new TransactionTemplate(manager).executeWithoutResult(status -> {
            work.run();
            if (!commits) status.setRollbackOnly();
        });
    }

    private <T> T elsewhere(String way, Supplier<T> work) {
        return switch (way) {
            case "breaker" -> breakers.create("calls").run(work);
            case "async" -> background.run(work).join();
            case "wrapped" -> CompletableFuture.supplyAsync(calls.inThisTransaction(work), PLAIN).join();
            case "micrometer" -> CompletableFuture.supplyAsync(work,
                    ContextExecutorService.wrap(PLAIN, ContextSnapshotFactory.builder().build())).join();
            default -> CompletableFuture.supplyAsync(work, PLAIN).join();
        };
    }

    @BeforeEach
    void resetAccount() {
        jdbc.update("UPDATE acct SET bal = 1000000 WHERE id = 1");
        client = RestClient.builder().requestInterceptor(calls).build();
        post("/may/read"); // The first request would exceed the breaker's time limit.
    }

    @ParameterizedTest
    @ValueSource(strings = {"breaker", "async", "wrapped", "micrometer"})
    void aCallInAnotherThreadBelongsToTheTransaction(String way) {
        global(() -> elsewhere(way, () -> post("/may/add")), false);
        assertThat(change()).isZero();
        global(() -> elsewhere(way, () -> post("/may/add")), true);
        assertThat(change()).isOne();

        elsewhere(way, () -> post("/may/add"));
        elsewhere(way, () -> add(jdbc));
        assertThat(change()).isEqualTo(3);

        // The thread keeps nothing of these contexts.
        assertThatThrownBy(() -> global(() -> elsewhere("plain", () -> post("/may/add")), true))
                .hasStackTraceContaining("no transaction context");
        assertThatThrownBy(() -> global(() -> elsewhere(way, () -> add(jdbc)), true))
                .hasStackTraceContaining("another thread");
        assertThat(change()).isEqualTo(3);
    }

    @Test
    void anotherThreadOfAServiceCommitsNothingAlone() {
        global(() -> post("/may/elsewhere/plain"), false);
        assertThatThrownBy(() -> global(() -> assertThatThrownBy(() -> post("/may/elsewhere/async")), true))
                .isInstanceOf(UnexpectedRollbackException.class).hasStackTraceContaining("another thread");
        assertThat(change()).isZero();
        post("/may/elsewhere/async");
        assertThat(change()).isOne();
    }

    @Test
    void aScheduledMethodNeedsNoContext() throws Exception {
        Runnable job = () -> add(jdbc);
        PLAIN.submit(new ScheduledMethodRunnable(job, Runnable.class.getMethod("run"))).get();
        assertThatThrownBy(PLAIN.submit(job)::get).hasStackTraceContaining("alone()");
        PLAIN.submit(() -> calls.alone(job)).get();
        assertThat(change()).isEqualTo(2);
    }

    @ParameterizedTest
    @ValueSource(strings = {"hibernate.cache.use_query_cache=true", "jakarta.persistence.sharedCache.mode=ALL"})
    void aServiceWithASecondLevelCacheDoesNotStart(String setting) {
        var application = new SpringApplicationBuilder(CallsTest.Service.class).web(WebApplicationType.NONE).properties(
                "txcoord.data-sources.dataSource=${RM}", "logging.level.root=off", "spring.jpa.properties." + setting);
        application.build().run().close();
        assertThatThrownBy(() -> application.build().run("--txcoord.calls.join=/must/**"))
                .hasStackTraceContaining("second-level cache");
    }
}
