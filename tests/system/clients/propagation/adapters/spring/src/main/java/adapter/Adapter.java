// SPDX-License-Identifier: Apache-2.0
package adapter;

import com.zaxxer.hikari.HikariDataSource;
import java.net.URI;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Lazy;
import org.springframework.http.*;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.transaction.TransactionStatus;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.bind.annotation.*;
import org.springframework.web.client.RestClient;
import txcoord.spring.ServiceCalls;
import txcoord.spring.TxcoordJtaTransactionManager;

/** Runs the scripts of test_pairs.py as a caller and as a service. */
@SpringBootApplication
@RestController
public class Adapter {
    private final ExecutorService plainPool = Executors.newCachedThreadPool();
    private final Queue<Supplier<String>> kept = new ConcurrentLinkedQueue<>();

    @Autowired TxcoordJtaTransactionManager manager;
    @Autowired ServiceCalls calls;
    @Autowired @Lazy RestClient client;
    @Autowired Map<String, DataSource> pools;

    @Bean("bank_pg")
    static DataSource postgres() {
        return pool("postgresql", "PG_PORT");
    }

    @Bean("bank_my")
    static DataSource mariadb() {
        return pool("mariadb", "MY_PORT");
    }

    private static DataSource pool(String scheme, String port) {
        var pool = new HikariDataSource();
        pool.setJdbcUrl("jdbc:" + scheme + "://127.0.0.1:" + System.getenv(port) + "/bank?user=app");
        pool.setMinimumIdle(1);
        return pool;
    }

    @Bean
    static RestClient client() {
        return RestClient.create();
    }

    @PostMapping(path = "/root", produces = "text/plain")
    String root(@RequestParam("do") String text) {
        Script script = new Script();
        try {
            script.runInTransaction(text);
            script.log.add("committed");
        } catch (RuntimeException e) {
            script.log.add("rolled back: " + describe(e));
        }
        return String.join("\n", script.log);
    }

    @RequestMapping(path = "/join", produces = "text/plain")
    ResponseEntity<String> join(@RequestParam("do") String text) {
        Script script = new Script();
        script.runInTransaction(text);
        return ResponseEntity.status(script.status).body(String.join("\n", script.log));
    }

    @GetMapping(path = "/later", produces = "text/plain")
    String later() {
        return inPlainThread(kept.remove());
    }

    private String inPlainThread(Supplier<String> work) {
        return CompletableFuture.supplyAsync(work, plainPool).join();
    }

    private static String describe(Throwable failure) {
        String causes = failure.getCause() == null ? "" : ": " + describe(failure.getCause());
        return (failure.getMessage() + causes).replace('\n', ' ');
    }

    private final class Script {
        final List<String> log = new ArrayList<>();
        final Deque<Object> savepoints = new ArrayDeque<>();
        int status = 200;

        void runInTransaction(String text) {
            new TransactionTemplate(manager).executeWithoutResult(tx -> text.lines().forEach(step -> run(step, tx)));
        }

        private void run(String step, TransactionStatus tx) {
            String verb = step.split(" ")[0], rest = step.substring(verb.length()).strip();
            switch (verb) {
                case "sql" -> runSql(rest);
                case "call" -> log.add(call(rest.split(" ")));
                case "savepoint" -> logRefusal(() -> savepoints.push(tx.createSavepoint()));
                case "rollback_to" -> logRefusal(() -> tx.rollbackToSavepoint(savepoints.pop()));
                case "release" -> logRefusal(() -> tx.releaseSavepoint(savepoints.pop()));
                case "thread" -> log.add(inPlainThread(() -> runElsewhere(rest)));
                case "later" -> kept.add(calls.inThisTransaction(() -> runElsewhere(rest)));
                case "status" -> status = Integer.parseInt(rest);
                case "fail" -> throw new IllegalStateException("planned failure");
                default -> throw new IllegalArgumentException("unknown step: " + step);
            }
        }

        private void logRefusal(Runnable work) {
            try {
                work.run();
            } catch (RuntimeException e) {
                log.add("refused: " + describe(e));
            }
        }
    }

    private String runElsewhere(String step) {
        String[] words = step.split(" ", 2);
        if (words[0].equals("call")) return call(words[1].split(" "));
        try {
            runSql(words[1]);
            return "done";
        } catch (RuntimeException e) {
            return "refused: " + describe(e);
        }
    }

    private void runSql(String text) {
        String[] words = text.split(" ", 2);
        new JdbcTemplate(pools.get(words[0])).execute(words[1]);
    }

    private String call(String[] words) {
        var request = client.method(HttpMethod.valueOf(words[0])).uri(URI.create(words[1]));
        Arrays.stream(words).skip(2).map(word -> word.split(":", 2)).forEach(pair -> request.header(pair[0], pair[1]));
        try {
            return "call " + request.exchange((_, response) -> response.getStatusCode().value());
        } catch (RuntimeException e) {
            return "call raised: " + describe(e);
        }
    }

    public static void main(String[] arguments) {
        SpringApplication application = new SpringApplication(Adapter.class);
        application.setDefaultProperties(Map.of("server.address", "127.0.0.1", "server.port", "${PORT}",
                "server.max-http-request-header-size", "64KB", "txcoord.endpoint", "${TXCOORD}",
                "txcoord.data-sources[bank_pg]", "bank_pg", "txcoord.data-sources[bank_my]", "bank_my",
                "txcoord.calls.join", "/join", "txcoord.calls.services", "${SERVICES}"));
        application.run(arguments);
    }
}
