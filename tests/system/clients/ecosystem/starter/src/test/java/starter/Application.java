// SPDX-License-Identifier: Apache-2.0
package starter;

import com.zaxxer.hikari.HikariDataSource;
import jakarta.persistence.*;
import javax.sql.DataSource;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.data.jpa.repository.JpaRepository;
import org.springframework.data.jpa.repository.config.EnableJpaRepositories;
import org.springframework.jms.annotation.JmsListener;
import org.springframework.jms.core.JmsTemplate;
import org.springframework.messaging.handler.annotation.Header;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.orm.jpa.vendor.HibernateJpaVendorAdapter;
import org.springframework.stereotype.Service;
import org.springframework.transaction.annotation.*;
import txcoord.spring.GlobalTransactional;

/** Boot makes the pool and the persistence unit of MariaDB. PostgreSQL has two of each, which know nothing of JTA. */
@SpringBootApplication
@EnableJpaRepositories(considerNestedRepositories = true)
public class Application {
    @Entity(name = "Note")
    public static class Note {
        @Id
        String name;
        Integer likes;

        Note() {}

        Note(String name) {
            this.name = name;
        }
    }

    interface Notes extends JpaRepository<Note, String> {}

    @Service
    static class Transactions {
        private final Notes notes;
        private final JmsTemplate jms;

        Transactions(Notes notes, JmsTemplate jms) {
            this.notes = notes;
            this.jms = jms;
        }

        @Transactional
        public void local(Runnable work) {
            work.run();
        }

        @Transactional(propagation = Propagation.NESTED)
        public void nested(Runnable work) {
            work.run();
        }

        @GlobalTransactional
        public void usual(Runnable work) {
            work.run();
        }

        @GlobalTransactional(propagation = Propagation.REQUIRES_NEW)
        public void separate(Runnable work) {
            work.run();
        }

        @GlobalTransactional(readOnly = true)
        public void reading(Runnable work) {
            work.run();
        }

        @GlobalTransactional(isolation = Isolation.SERIALIZABLE)
        public void serializable(Runnable work) {
            work.run();
        }

        @GlobalTransactional(timeout = 2)
        public void brief(Runnable work) {
            work.run();
        }

        /** The first delivery fails after all its work. */
        @JmsListener(destination = "requests")
        public void receive(String text, @Header("JMSXDeliveryCount") int delivery) {
            notes.saveAndFlush(new Note(text + delivery));
            jms.convertAndSend("replies", text + delivery);
            if (delivery == 1) throw new ArithmeticException();
        }
    }

    static HikariDataSource pool() {
        HikariDataSource pool = new HikariDataSource();
        pool.setJdbcUrl(System.getenv("POSTGRES"));
        pool.setMaximumPoolSize(3);
        return pool;
    }

    static LocalContainerEntityManagerFactoryBean unit(DataSource pool) {
        var unit = new LocalContainerEntityManagerFactoryBean();
        unit.setDataSource(pool);
        unit.setPackagesToScan("starter");
        unit.setJpaVendorAdapter(new HibernateJpaVendorAdapter());
        return unit;
    }

    @Bean(defaultCandidate = false)
    HikariDataSource postgres() {
        return pool();
    }

    @Bean(defaultCandidate = false)
    HikariDataSource otherPostgres() {
        return pool();
    }

    @Bean(defaultCandidate = false)
    LocalContainerEntityManagerFactoryBean first() {
        return unit(postgres());
    }

    @Bean(defaultCandidate = false)
    LocalContainerEntityManagerFactoryBean second() {
        return unit(otherPostgres());
    }
}
