// SPDX-License-Identifier: Apache-2.0
package calls;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import feign.*;
import jakarta.persistence.*;
import jakarta.servlet.http.HttpServletRequest;
import java.util.function.Consumer;
import org.junit.jupiter.api.*;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.*;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.http.*;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.*;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.*;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.client.RestClient;
import txcoord.spring.*;

/** The application calls itself. It has one thread and one connection, which each request must leave clean. */
@SpringBootTest(webEnvironment = SpringBootTest.WebEnvironment.DEFINED_PORT, properties = {
    "txcoord.data-sources.dataSource=${RM}", "txcoord.calls.join=/must/**", "txcoord.calls.may-join=/may/**",
    "txcoord.calls.services=http://127.0.0.1:${server.port}", "server.address=127.0.0.1", "logging.level.root=off",
    "server.tomcat.threads.max=1", "server.tomcat.threads.min-spare=1", "spring.datasource.hikari.maximum-pool-size=1"})
class CallsTest {
    private static final String URL = "http://127.0.0.1:" + System.getenv("SERVER_PORT");
    private static volatile int account, completion;

    @Entity(name = "acct")
    static class Account {
        @Id
        int id;
        long bal;
    }

    @SpringBootApplication
    @RestController
    static class Service {
        @Autowired EntityManager entities;
        @Autowired PlatformTransactionManager manager;
        @Autowired ApplicationEventPublisher events;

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
                case "event" -> events.publishEvent(new Account());
                case "hook" -> TransactionSynchronizationManager.registerSynchronization(new Hook());
                default -> TransactionSynchronizationManager.registerSynchronization(new Observer());
            }
        }

        @TransactionalEventListener
        void listen(Account changed) {}
    }

    static class Hook implements TransactionSynchronization {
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

    @BeforeEach
    void takeNextAccount() {
        account++;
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
    @CsvSource({"rest, 1", "rest, 0", "feign, 1", "feign, 0"})
    void theCallerDecides(String client, int change) {
        global(status -> {
            assertThat(ask(HttpMethod.GET, URL + "/must/read")).isEqualTo(200);
            if (client.equals("rest")) {
                assertThat(post("/may/add")).isEqualTo(200);
            } else {
                assertThat(Feign.builder().addCapability(feignCalls).target(Api.class, URL).add()).isEqualTo("done");
            }
            if (change == 0) status.setRollbackOnly();
        });
        assertThat(completion).isEqualTo(TransactionSynchronization.STATUS_UNKNOWN);
        assertThat(change()).isEqualTo(change);
    }

    @ParameterizedTest
    @CsvSource({"/must/throw, 500, has failed", "/must/refuse, 402, status 402", "/must/overdraw, 409, has failed",
        "/must/hook, 409, outbox", "/must/event, 409, outbox", "/must/async, 500, has failed",
        "/must/strict, 500, isolation level", "/other/add, 400, no receipt"})
    void aSwallowedFailureRollsBack(String path, int answer, String reason) {
        assertThatThrownBy(() -> global(status -> assertThat(post(path)).isEqualTo(answer)))
                .isInstanceOf(UnexpectedRollbackException.class).hasStackTraceContaining(reason);
        assertThat(change()).isZero();
    }

    @Test
    void aGetThatChangesAnEntityFails() {
        assertThatThrownBy(() -> global(status -> ask(HttpMethod.GET, URL + "/must/add")))
                .isInstanceOf(UnexpectedRollbackException.class);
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
    void aSavepointCannotUndoACall() {
        assertThatThrownBy(() -> global(status -> {
            Object savepoint = status.createSavepoint();
            post("/must/add");
            assertThatThrownBy(() -> status.rollbackToSavepoint(savepoint));
        })).hasStackTraceContaining("cannot undo the call");
        assertThat(change()).isZero();
    }

    @Test
    void requiresNewCommitsAlone() {
        global(status -> {
            post("/must/separate");
            status.setRollbackOnly();
        });
        assertThat(change()).isOne();
    }
}
