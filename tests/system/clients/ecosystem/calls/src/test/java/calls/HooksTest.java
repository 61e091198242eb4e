// SPDX-License-Identifier: Apache-2.0
package calls;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import calls.CallsTest.Account;
import jakarta.annotation.PostConstruct;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostCommitUpdateEventListener;
import org.hibernate.event.spi.PostUpdateEvent;
import org.hibernate.persister.entity.EntityPersister;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationEventPublisher;
import org.springframework.context.annotation.Bean;
import org.springframework.core.task.TaskDecorator;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PostMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestClient;
import txcoord.spring.ServiceCalls;
import txcoord.spring.TxcoordJtaTransactionManager;

/** The hooks of a called service follow the outcome of the call. */
@CallsApplication
class HooksTest {
    private static final int ROW = 5;
    private static final BlockingQueue<String> HEARD = new LinkedBlockingQueue<>();
    private static final List<String> COMMIT = List.of("event of north sees 1", "afterCommit [mail]", "completion 0",
            "hibernate"), ROLLBACK = List.of("event rolled back", "completion 1", "hibernate failed");

    record Changed() {}

    /** It keeps its data as a resource of the thread. A second request could not bind one that was left there. */
    static class Mails implements TransactionSynchronization {
        @Override
        public void afterCommit() {
            HEARD.add("afterCommit " + TransactionSynchronizationManager.getResource(Mails.class));
        }

        @Override
        public void afterCompletion(int status) {
            TransactionSynchronizationManager.unbindResource(Mails.class);
            HEARD.add("completion " + status);
        }
    }

    @RestController
    static class Service implements PostCommitUpdateEventListener {
        private static final ThreadLocal<String> TENANT = new ThreadLocal<>();

        @Autowired transient EntityManager entities;
        @Autowired transient EntityManagerFactory unit;
        @Autowired transient PlatformTransactionManager manager;
        @Autowired transient ApplicationEventPublisher events;
        @Autowired transient JdbcTemplate jdbc;

        @Bean
        static TaskDecorator carryingTenants() {
            return task -> {
                String tenant = TENANT.get();
                return () -> {
                    TENANT.set(tenant);
                    task.run();
                };
            };
        }

        @PostConstruct
        void listen() {
            unit.unwrap(SessionFactoryImplementor.class).getEventEngine().getListenerRegistry()
                    .getEventListenerGroup(EventType.POST_COMMIT_UPDATE).appendListener(this);
        }

        @PostMapping("/must/hooks/{then}")
        void serve(@PathVariable String then) {
            TENANT.set("north");
            new TransactionTemplate(manager).executeWithoutResult(_ -> {
                entities.find(Account.class, ROW).bal++;
                entities.flush();
                events.publishEvent(new Changed());
                TransactionSynchronizationManager.bindResource(Mails.class, List.of("mail"));
                TransactionSynchronizationManager.registerSynchronization(new Mails());
                if (then.equals("throw")) throw new ArithmeticException();
            });
        }

        /** The statement commits by itself. */
        @TransactionalEventListener
        void committed(Changed event) {
            jdbc.update("UPDATE acct SET bal = bal + 1 WHERE id = " + (ROW + 1));
            HEARD.add("event of " + TENANT.get() + " sees " + balance(jdbc, ROW));
        }

        @TransactionalEventListener(phase = TransactionPhase.AFTER_ROLLBACK)
        void rolledBack(Changed event) {
            HEARD.add("event rolled back");
        }

        @Override
        public void onPostUpdate(PostUpdateEvent event) {
            if (event.getId().equals(ROW)) HEARD.add("hibernate");
        }

        @Override
        public void onPostUpdateCommitFailed(PostUpdateEvent event) {
            if (event.getId().equals(ROW)) HEARD.add("hibernate failed");
        }

        @Override
        public boolean requiresPostCommitHandling(EntityPersister persister) {
            return true;
        }
    }

    @Autowired TxcoordJtaTransactionManager manager;
    @Autowired ServiceCalls calls;
    @Autowired JdbcTemplate jdbc;

    private static int balance(JdbcTemplate jdbc, int row) {
        return jdbc.queryForObject("SELECT bal FROM acct WHERE id = " + row, Integer.class);
    }

    @BeforeEach
    void reset() {
        jdbc.update("UPDATE acct SET bal = 0 WHERE id IN (?, ?)", ROW, ROW + 1);
    }

    @AfterEach
    void noHookRunsTwice() throws InterruptedException {
        assertThat(HEARD.poll(300, TimeUnit.MILLISECONDS)).isNull();
    }

    private void post(RestClient.Builder client, String then) {
        client.build().post().uri(CallsTest.URL + "/must/hooks/" + then).retrieve().toBodilessEntity();
    }

    private RestClient.Builder client() {
        return RestClient.builder().requestInterceptor(calls);
    }

    @SafeVarargs
    private static void assertHeard(List<String>... outcomes) throws InterruptedException {
        List<String> expected = new ArrayList<>(), heard = new ArrayList<>();
        for (List<String> one : outcomes) expected.addAll(one);
        while (heard.size() < expected.size() && !heard.contains(null)) heard.add(HEARD.poll(30, TimeUnit.SECONDS));
        assertThat(heard).containsExactlyInAnyOrderElementsOf(expected);
    }

    @Test
    void theyWaitForTheCallersCommit() throws InterruptedException {
        new TransactionTemplate(manager).executeWithoutResult(_ -> {
            post(client(), "add");
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(300));
            assertThat(HEARD).isEmpty();
        });
        assertHeard(COMMIT);
        assertThat(balance(jdbc, ROW + 1)).isOne();
    }

    @Test
    void theyHearOfTheCallersRollback() throws InterruptedException {
        new TransactionTemplate(manager).executeWithoutResult(status -> {
            post(client(), "add");
            status.setRollbackOnly();
        });
        assertHeard(ROLLBACK);
    }

    @Test
    void theyHearOfTheServicesOwnRollback() throws InterruptedException {
        assertThatThrownBy(() -> new TransactionTemplate(manager).executeWithoutResult(
                _ -> assertThatThrownBy(() -> post(client(), "throw"))))
                .isInstanceOf(UnexpectedRollbackException.class);
        assertHeard(ROLLBACK);
    }

    @Test
    void aCallWhoseResponseIsLostRollsBackAlthoughTheTransactionCommits() throws InterruptedException {
        var hasArrived = new AtomicBoolean();
        RestClient.Builder losing = client().defaultHeader("Txcoord-Optional", "true")
                .requestInterceptor((request, body, next) -> {
                    hasArrived.set(next.execute(request, body).getStatusCode().is2xxSuccessful());
                    throw new IOException("lost");
                });
        new TransactionTemplate(manager).executeWithoutResult(_ -> assertThatThrownBy(() -> post(losing, "add")));
        assertThat(hasArrived).isTrue();
        assertHeard(ROLLBACK);
        assertThat(balance(jdbc, ROW)).isZero();
    }
}
