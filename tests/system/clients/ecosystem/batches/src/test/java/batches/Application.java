// SPDX-License-Identifier: Apache-2.0
package batches;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.*;
import java.util.*;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import javax.sql.DataSource;
import org.aspectj.lang.annotation.Aspect;
import org.aspectj.lang.annotation.Before;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Primary;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.config.EnableJpaRepositories;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.stereotype.Component;
import org.springframework.transaction.annotation.EnableTransactionManagement;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;
import org.springframework.transaction.event.TransactionPhase;
import org.springframework.transaction.event.TransactionalEventListener;
import txcoord.spring.GlobalTransactional;

/** JPA on PostgreSQL, JDBC on MariaDB, and a router between two schemas. The aspect runs inside of the transactions. */
@SpringBootApplication
@EnableJpaRepositories(considerNestedRepositories = true)
@EnableTransactionManagement(order = 0, proxyTargetClass = true)
public class Application {
    static final ThreadLocal<String> TENANT = new ThreadLocal<>();
    static final List<String> EVENTS = new CopyOnWriteArrayList<>();

    @Entity(name = "Note")
    public static class Note {
        @Id
        @GeneratedValue(strategy = GenerationType.IDENTITY)
        Long id;
        @Version
        Integer version;
        String name;
        int copies;
        @OneToMany(mappedBy = "note", cascade = CascadeType.ALL, orphanRemoval = true)
        List<Tag> tags = new ArrayList<>();

        Note() {}

        Note(String name) {
            this.name = name;
        }
    }

    @Entity(name = "Tag")
    public static class Tag {
        @Id
        @GeneratedValue(strategy = GenerationType.IDENTITY)
        Long id;
        @ManyToOne
        Note note;
    }

    interface Notes extends JpaRepository<Note, Long> {}

    record Placed(String name, Thread thread) {}

    @Component
    static class Transactions {
        @GlobalTransactional(batch = true, batchName = "@attempts.get()")
        public void batched(Runnable work) {
            work.run();
        }

        @GlobalTransactional(batch = true, batchName = "#tenant")
        public void named(String tenant, Runnable work) {
            work.run();
        }

        @GlobalTransactional(batch = true, noRollbackFor = ArithmeticException.class)
        public void forgiving(Runnable work) {
            work.run();
        }

        @GlobalTransactional
        public void usual(Runnable work) {
            work.run();
        }

        @Transactional
        public void inner(Runnable work) {
            work.run();
        }

        @Transactional(propagation = Propagation.NESTED)
        public void nested(Runnable work) {
            work.run();
        }

        @Transactional(propagation = Propagation.REQUIRES_NEW)
        public void separate(Runnable work) {
            work.run();
        }

        @Transactional(propagation = Propagation.NOT_SUPPORTED)
        public void outside(Runnable work) {
            work.run();
        }
    }

    @Component
    static class Listener {
        @TransactionalEventListener
        public void committed(Placed event) {
            EVENTS.add(event.name + " committed" + (event.thread == Thread.currentThread() ? "" : " elsewhere"));
        }

        @TransactionalEventListener(phase = TransactionPhase.AFTER_ROLLBACK)
        public void rolledBack(Placed event) {
            EVENTS.add(event.name + " rolled back");
        }
    }

    @Aspect
    @Component
    static class Advice {
        static final ThreadLocal<Integer> RUNS = ThreadLocal.withInitial(() -> 0);

        @Before("execution(* batched(..))")
        public void count() {
            RUNS.set(RUNS.get() + 1);
        }
    }

    /** Each attempt of a test has its own name, because a name whose batches keep failing gets none for a while. */
    @Bean
    AtomicInteger attempts() {
        return new AtomicInteger();
    }

    private static HikariDataSource pool(String variable, String schema) {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(System.getenv(variable));
        pool.setSchema(schema);
        pool.setMinimumIdle(1);
        return pool;
    }

    @Bean
    @Primary
    HikariDataSource postgres() {
        return pool("POSTGRES", null);
    }

    @Bean
    HikariDataSource mariadb() {
        return pool("MARIADB", null);
    }

    @Bean
    DataSource tenants() {
        var router = new AbstractRoutingDataSource() {
            @Override
            protected Object determineCurrentLookupKey() {
                return Objects.requireNonNullElse(TENANT.get(), "north");
            }
        };
        router.setTargetDataSources(Map.of("north", pool("POSTGRES", "north"), "south", pool("POSTGRES", "south")));
        return router;
    }
}
