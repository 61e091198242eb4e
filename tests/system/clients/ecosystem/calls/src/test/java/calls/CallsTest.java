// SPDX-License-Identifier: Apache-2.0
package calls;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import feign.*;
import jakarta.persistence.*;
import jakarta.servlet.http.HttpServletRequest;
import java.io.IOException;
import java.sql.Connection;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Consumer;
import javax.sql.DataSource;
import org.junit.jupiter.api.*;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.*;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.core.io.buffer.DataBuffer;
import org.springframework.http.*;
import org.springframework.http.HttpStatus;
import org.springframework.http.client.reactive.ClientHttpResponseDecorator;
import org.springframework.http.client.reactive.JdkClientHttpConnector;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.*;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.support.*;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;
import org.springframework.web.server.ResponseStatusException;
import reactor.core.publisher.Flux;
import txcoord.spring.*;
import txcoord.spring.GlobalTransactional;

@CallsApplication
class CallsTest {
    static final String URL = "http://127.0.0.1:" + System.getenv("SERVER_PORT");
    private static volatile int account = 1, completion;

    @Entity(name = "acct")
    static class Account {
        @Id
        int id;
        long bal;
    }

    @SpringBootApplication
    @Import({Root.class, Habits.class, ThreadsTest.Background.class, ThreadsTest.Careless.class,
        HooksTest.Service.class})
    @RestController
    static class Service {
        @Bean
        RestTemplate template() {
            return new RestTemplate();
        }

        @Bean
        WebClient webClient() {
            return WebClient.create();
        }

        @Autowired EntityManager entities;
        @Autowired PlatformTransactionManager manager;

        @RequestMapping("/*/{then}")
        ResponseEntity<String> serve(@PathVariable String then, HttpServletRequest request) {
            var template = new TransactionTemplate(manager);
            if (then.equals("separate")) template.setPropagationBehaviorName("PROPAGATION_REQUIRES_NEW");
            if (then.equals("strict")) template.setIsolationLevelName("ISOLATION_SERIALIZABLE");
            template.executeWithoutResult(status -> {
                entities.find(Account.class, account).bal += then.equals("read") ? 0 : 1;
                follow(then, request);
            });
            return ResponseEntity.status(then.equals("refuse") ? 402 : 200).body("done");
        }

        private void follow(String then, HttpServletRequest request) {
            switch (then) {
                case "throw" -> throw new ArithmeticException();
                case "overdraw" -> entities.find(Account.class, account).bal = -1;
                case "async" -> request.startAsync();
                case "hook" -> TransactionSynchronizationManager.registerSynchronization(new Hook());
                default -> TransactionSynchronizationManager.registerSynchronization(new Observer());
            }
        }

        @GetMapping("/may/redirect/{port}")
        ResponseEntity<Void> redirect(@PathVariable int port) {
            return ResponseEntity.status(307).header("Location", "http://127.0.0.1:" + port + "/").build();
        }
    }

    /** What services do without a thought of their callers. */
    @RestController
    static class Habits {
        @Autowired EntityManager entities;
        @Autowired PlatformTransactionManager manager;
        @Autowired JdbcTemplate jdbc;
        @Autowired DataSource pool;
        @Autowired ServiceCalls calls;

        private void in(String propagation, boolean readOnly, Runnable work) {
            var template = new TransactionTemplate(manager);
            template.setPropagationBehaviorName("PROPAGATION_" + propagation);
            template.setReadOnly(readOnly);
            template.executeWithoutResult(status -> work.run());
        }

        private void add(int id) {
            jdbc.update("UPDATE acct SET bal = bal + 1 WHERE id = ?", id);
        }

        @RequestMapping("/*/habit/{habit}")
        String serve(@PathVariable String habit) throws SQLException {
            switch (habit) {
                case "mask" -> {
                    Account[] loaded = {null};
                    in("REQUIRED", true, () -> loaded[0] = entities.find(Account.class, account));
                    loaded[0].bal = 0;
                }
                case "handled" -> {
                    add(account);
                    throw new java.util.NoSuchElementException("no stock");
                }
                case "returning" -> in("REQUIRED", true, () -> jdbc.queryForList(
                        jdbc.queryForObject("SELECT version()", String.class).matches("(?s).*(Postgre|Maria).*")
                                ? "DELETE FROM acct WHERE id = 1 RETURNING id" : "SELECT `read-only`"));
                case "no-transaction" -> add(account);
                case "next-row" -> add(account + 1);
                case "commit-then-read" -> {
                    in("REQUIRED", false, () -> entities.find(Account.class, account).bal++);
                    String query = "SELECT bal % 10 FROM acct WHERE id = " + account;
                    assertThat(jdbc.queryForObject(query, Long.class)).isOne();
                }
                case "second-throws" -> {
                    in("REQUIRED", false, () -> add(account));
                    assertThatThrownBy(() -> in("REQUIRED", false, Habits::fail));
                }
                case "inner-new" -> in("REQUIRED", false, () -> in("REQUIRES_NEW", false, () -> add(account)));
                case "audit" -> in("REQUIRED", false,
                        () -> calls.alone(() -> in("REQUIRED", false, () -> add(account))));
                case "missing", "wrote-missing" -> in("REQUIRED", false, () -> {
                    if (habit.startsWith("wrote")) add(account);
                    throw new ResponseStatusException(HttpStatus.NOT_FOUND);
                });
                default -> {
                    try (Connection connection = pool.getConnection()) {
                        connection.setAutoCommit(false);
                        connection.createStatement().execute("UPDATE acct SET bal = bal + 1 WHERE id = " + account);
                        if (habit.equals("jdbc-commit")) connection.commit();
                    }
                }
            }
            return "done";
        }

        @org.springframework.web.bind.annotation.ExceptionHandler
        String explain(java.util.NoSuchElementException e) {
            return "a failure with the status 200";
        }

        private static void fail() {
            throw new ArithmeticException();
        }

        /** Runs the random program with this number on three rows, and answers with all that it has read. */
        @PostMapping("/may/random/{seed}")
        List<Long> random(@PathVariable long seed) {
            List<Long> seen = new ArrayList<>();
            runSteps(new Random(seed), 0, seen);
            return seen;
        }

        private void runSteps(Random random, int depth, List<Long> seen) {
            for (int steps = 1 + random.nextInt(4); steps > 0; steps--) {
                int id = account + random.nextInt(3), kind = random.nextInt(depth < 2 ? 20 : 11);
                if (kind < 3) {
                    seen.add(jdbc.queryForObject("SELECT bal FROM acct WHERE id = " + id, Long.class));
                } else if (kind < 8) {
                    Account entity = entities.find(Account.class, id);
                    seen.add(entity.bal);
                    entity.bal = entity.bal * 3 % 1009 + 1;
                } else if (kind < 10 && depth == 0) {
                    add(id);
                } else if (kind == 10 && depth > 0) {
                    throw new ArithmeticException();
                } else if (kind > 10) {
                    runTransaction(new Random(random.nextLong()), depth, seen);
                }
            }
        }

        /** An inner REQUIRES_NEW that writes could wait for the outer one's rows for ever, even without a ticket. */
        private void runTransaction(Random random, int depth, List<Long> seen) {
            boolean isNew = random.nextInt(4) == 0, readOnly = random.nextInt(3) == 0 || isNew && depth > 0;
            try {
                in(isNew ? "REQUIRES_NEW" : "REQUIRED", readOnly, () -> runSteps(random, depth + 1, seen));
            } catch (ArithmeticException | UnexpectedRollbackException e) {
                seen.add(-1L);
            }
        }
    }

    static class Root {
        @Autowired RestTemplate template;

        @GlobalTransactional
        public void throwsChecked() throws IOException {
            template.postForObject(URL + "/must/add", null, String.class);
            throw new IOException();
        }

        @GlobalTransactional(independentCalls = true)
        @Transactional(rollbackFor = ArithmeticException.class)
        public void hasBothAnnotations() {
            template.postForObject(URL + "/must/add", null, String.class);
            template.postForObject(URL + "/must/habit/next-row", null, String.class);
        }
    }

    static class Hook implements TransactionSynchronization {
        static final ThreadLocal<String> MAIL = new ThreadLocal<>();

        @Override
        public void afterCommit() {}
    }

    static class Observer implements TransactionSynchronization {
        @Override
        public void afterCompletion(int status) {
            completion = status;
        }
    }

    interface Api {
        @RequestLine("POST /must/add")
        String add();
    }

    @Autowired TxcoordJtaTransactionManager manager;
    @Autowired PlatformTransactionManager local;
    @Autowired ServiceCalls calls;
    @Autowired FeignCalls feignCalls;
    @Autowired JdbcTemplate jdbc;
    @Autowired Root root;
    @Autowired WebClient webClient;

    @BeforeEach
    void resetAccounts() {
        account = 1;
        jdbc.update("UPDATE acct SET bal = 1000000 WHERE id <= 3");
    }

    private int ask(HttpMethod method, String url) {
        return RestClient.builder().requestInterceptor(calls).build().method(method).uri(url)
                .exchange((request, response) -> response.getStatusCode().value());
    }

    private int post(String path) {
        return ask(HttpMethod.POST, URL + path);
    }

    private void global(Consumer<TransactionStatus> work) {
        new TransactionTemplate(manager).executeWithoutResult(work);
    }

    private int change() {
        return jdbc.queryForObject("SELECT bal - 1000000 FROM acct WHERE id = ? FOR UPDATE", Integer.class, account);
    }

    @ParameterizedTest
    @CsvSource({"rest, 1", "rest, 0", "feign, 1", "feign, 0", "web, 1", "web, 0"})
    void theCallerDecides(String client, int change) {
        global(status -> {
            assertThat(ask(HttpMethod.GET, URL + "/must/read")).isEqualTo(200);
            if (client.equals("rest")) {
                assertThat(post("/may/add")).isEqualTo(200);
            } else if (client.equals("web")) {
                webClient.post().uri(URL + "/may/add").retrieve().toBodilessEntity()
                        .subscribeOn(reactor.core.scheduler.Schedulers.parallel()).block();
            } else {
                assertThat(Feign.builder().addCapability(feignCalls).target(Api.class, URL).add()).isEqualTo("done");
            }
            if (change == 0) status.setRollbackOnly();
        });
        assertThat(completion).isEqualTo(TransactionSynchronization.STATUS_UNKNOWN);
        assertThat(change()).isEqualTo(change);
    }

    @ParameterizedTest
    @CsvSource({"/must/throw, 500, has failed", "/must/refuse, 402, status 402", "/must/overdraw, 500, has failed",
        "/must/hook, 500, ThreadLocal", "/must/habit/second-throws, 409, rolled back",
        "/must/habit/inner-new, 500, alone()", "/must/habit/jdbc-forget, 409, without a commit",
        "/must/async, 500, has failed", "/must/habit/handled, 409, it has thrown", "/must/habit/returning, 500, read-only",
        "/must/strict, 500, isolation level", "/other/add, 400, no receipt"})
    void aSwallowedFailureRollsBack(String path, int answer, String reason) {
        assertThatThrownBy(() -> global(status -> assertThat(post(path)).isEqualTo(answer)))
                .isInstanceOf(UnexpectedRollbackException.class).hasStackTraceContaining(reason);
        assertThat(change()).isZero();
    }

    @ParameterizedTest
    @CsvSource({"habit/mask, 0", "habit/no-transaction, 1", "habit/commit-then-read, 1", "habit/jdbc-commit, 1",
        "separate, 1", "add, 1"})
    void aHabitWritesWhatItDoesWithoutATicket(String path, int change) {
        global(status -> {
            assertThat(ask(HttpMethod.GET, URL + "/must/" + path)).isEqualTo(200);
            status.setRollbackOnly();
        });
        assertThat(change()).isZero();
        global(status -> assertThat(ask(HttpMethod.GET, URL + "/must/" + path)).isEqualTo(200));
        assertThat(change()).isEqualTo(change);
    }

    @Test
    void aLookUpCanAnswer404UnlessItHasWritten() {
        global(status -> {
            assertThat(ask(HttpMethod.GET, URL + "/must/habit/missing")).isEqualTo(404);
            post("/must/add");
        });
        assertThatThrownBy(() -> global(status -> ask(HttpMethod.GET, URL + "/must/habit/wrote-missing")))
                .hasStackTraceContaining("has written");
        assertThat(change()).isOne();
    }

    @Test
    void aCheckedExceptionRollsBack() {
        assertThatThrownBy(root::throwsChecked).isInstanceOf(IOException.class);
        assertThat(change()).isZero();
    }

    @Test
    void bothAnnotationsMakeAGlobalTransactionWhoseCallsShareADatabase() {
        root.hasBothAnnotations();
        assertThat(rows()).containsExactly(1000001L, 1000001L, 1000000L);
    }

    @Test
    void theSameRequestRepeatsAFailedCall() {
        var isRefused = new AtomicBoolean(true);
        RestClient client = RestClient.builder().requestInterceptor(calls).requestInterceptor((request, body, next) -> {
            if (isRefused.getAndSet(false)) throw new java.net.ConnectException();
            return next.execute(request, body);
        }).build();
        global(status -> {
            assertThatThrownBy(() -> client.post().uri(URL + "/must/add").retrieve().toBodilessEntity());
            client.post().uri(URL + "/must/add").retrieve().toBodilessEntity();
        });
        assertThat(change()).isOne();
    }

    @Test
    void anOptionalCallMayFail() {
        global(status -> {
            assertThatThrownBy(() -> webClient.post().uri(URL + "/must/throw").header("Txcoord-Optional", "true")
                    .retrieve().toBodilessEntity().block());
            post("/must/add");
        });
        assertThat(change()).isOne();
    }

    private List<Long> rows() {
        return jdbc.queryForList("SELECT bal FROM acct WHERE id BETWEEN 1 AND 3 ORDER BY id FOR UPDATE", Long.class);
    }

    private String runProgram(int seed) {
        return RestClient.builder().requestInterceptor(calls).build().post().uri(URL + "/may/random/" + seed)
                .exchange((request, answer) -> answer.getStatusCode().isError() ? null : answer.bodyTo(String.class));
    }

    @Test
    void aRandomCalleeWritesTheSameRowsWithATicket() {
        int committed = 0;
        for (int seed = 0; seed < 300; seed++) {
            int program = seed * 7919;
            resetAccounts();
            String plain = runProgram(program);
            List<Long> expected = rows();

            resetAccounts();
            try {
                global(status -> {
                    String joined = runProgram(program);
                    if (joined != null && !status.isRollbackOnly()) {
                        assertThat(joined).as("program %d", program).isEqualTo(plain);
                    }
                    if (program % 5 == 0) status.setRollbackOnly();
                });
                if (program % 5 != 0) {
                    assertThat(rows()).as("program %d", program).isEqualTo(expected);
                    committed++;
                    continue;
                }
            } catch (UnexpectedRollbackException e) {
                assertThat(e).hasStackTraceContaining("a called service has failed");
            }
            assertThat(rows()).containsOnly(1000000L);
        }
        assertThat(committed).isGreaterThan(150);
    }

    @Test
    void onlyNamedServicesGetATicketAndOnlySomePathsWorkWithout() {
        global(status -> assertThat(ask(HttpMethod.POST, URL.replace("127.0.0.1", "localhost") + "/must/add"))
                .isEqualTo(400));
        assertThat(post("/may/add")).isEqualTo(200);
        assertThat(change()).isOne();
    }

    @Test
    void aLocalTransactionCannotCall() {
        assertThatThrownBy(() -> new TransactionTemplate(local).execute(status -> post("/may/add")))
                .hasMessageContaining("@GlobalTransactional");
        assertThat(change()).isZero();
    }

    @Test
    void reactorsRetryRepeatsARequestWhoseBodyWasLost() {
        var isLost = new AtomicBoolean(true);
        var connector = new JdkClientHttpConnector();
        WebClient client = webClient.mutate().clientConnector((method, url, callback) -> connector
                .connect(method, url, callback).map(response -> new ClientHttpResponseDecorator(response) {
                    @Override
                    public Flux<DataBuffer> getBody() {
                        return isLost.getAndSet(false) ? Flux.error(new IOException()) : super.getBody();
                    }
                })).build();
        global(status -> {
            assertThat(client.post().uri(URL + "/must/read").bodyValue("body").retrieve().bodyToMono(String.class)
                    .retry(1).block()).isEqualTo("done");
            post("/must/add");
        });
        assertThat(isLost).isFalse();
        assertThat(change()).isOne();
    }

    @Test
    void anAuditRowSurvivesTheRollback() {
        global(status -> {
            assertThat(post("/must/habit/audit")).isEqualTo(200);
            status.setRollbackOnly();
        });
        assertThat(change()).isOne();
    }
}
