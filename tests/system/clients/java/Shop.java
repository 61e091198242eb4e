// SPDX-License-Identifier: Apache-2.0
import jakarta.jms.JMSException;
import jakarta.jms.TextMessage;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import jakarta.jms.XAQueueConnection;
import jakarta.jms.XASession;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicBoolean;
import javax.sql.DataSource;
import javax.sql.XADataSource;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import javax.transaction.xa.Xid;
import org.apache.activemq.ActiveMQXAConnectionFactory;
import org.mariadb.jdbc.MariaDbDataSource;
import org.postgresql.ds.PGSimpleDataSource;
import org.postgresql.xa.PGXADataSource;
import txcoord.TxcTransactionManager;

/**
 * A program that writes a row and a message in one transaction. Arguments: coordinator, PostgreSQL's URL. Answers each
 * line of its input with one line.
 */
public final class Shop {
    private static final Semaphore HELD = new Semaphore(0);
    private static TxcTransactionManager manager;
    private static DataSource database;
    private static XAConnection connection;

    public static void main(String[] arguments) throws Exception {
        manager = new TxcTransactionManager(arguments[0]);
        PGSimpleDataSource plain = new PGSimpleDataSource();
        plain.setUrl(arguments[1]);
        database = manager.dataSource("bank_pg", plain);
        System.out.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
            try {
                System.out.println(carryOut(input.nextLine().split(" "), arguments[1]));
            } catch (Exception e) {
                System.out.println(e.toString().replace('\n', ' '));
            }
        }
        Runtime.getRuntime().halt(0);
    }

    private static String carryOut(String[] words, String url) throws Exception {
        switch (words[0]) {
            case "connect" -> { // URL [NAME]
                XAConnectionFactory factory = new ActiveMQXAConnectionFactory(words[1]);
                if (words.length == 3) factory = manager.xaFactory(words[2], XAConnectionFactory.class, factory);
                connection = (XAQueueConnection) factory.createXAConnection(); // Pools make this cast.
                connection.start();
            }
            case "register" -> { // NAME [empty]
                XASession trial = connection.createXASession();
                manager.register(words[1], trial.getXAResource(), () -> {
                    if (words.length == 3) return;
                    trial.createProducer(trial.createTemporaryQueue()).send(trial.createMessage());
                });
            }
            case "prepared" -> {
                return "" + connection.createXASession().getXAResource().recover(XAResource.TMSTARTRSCAN).length;
            }
            case "mariadb" -> manager.xaFactory("bank_my", XADataSource.class, new MariaDbDataSource());
            case "pgjdbc" -> { // wrap | register | enlist
                PGXADataSource source = new PGXADataSource();
                source.setUrl(url);
                XAResource resource = source.getXAConnection().getXAResource();
                switch (words[1]) {
                    case "wrap" -> manager.xaFactory("bank_pg", XADataSource.class, source);
                    case "register" -> manager.register("bank_pg", resource, () -> { });
                    default -> {
                        manager.begin();
                        try {
                            manager.getTransaction().enlistResource(resource);
                        } finally {
                            manager.rollback();
                        }
                    }
                }
            }
            case "order" -> { // ID PARTS STEP SECONDS
                CompletableFuture<String> answer = new CompletableFuture<>();
                new Thread(() -> answer.complete(order(words[1], words[2], words[3], words[4], answer))).start();
                return answer.get();
            }
            case "release" -> HELD.release(1000);
            case "load" -> { // PREFIX THREADS
                for (int i = 0; i < Integer.parseInt(words[2]); i++) {
                    String prefix = words[1] + "." + i + ".";
                    new Thread(() -> {
                        for (int n = 0;; n++) {
                            order(prefix + n, n % 2 == 0 ? "row,send" : "send,row", "none", "5", null);
                        }
                    }).start();
                }
            }
            default -> throw new IllegalArgumentException(words[0]);
        }
        return "ok";
    }

    /** Does the parts in their order, and commits. At the step, the thread answers "held", and waits. */
    private static String order(String id, String parts, String step, String seconds,
            CompletableFuture<String> answer) {
        String outcome = "committed";
        try {
            XASession session = connection.createXASession();
            manager.setTransactionTimeout(Integer.parseInt(seconds));
            manager.begin();
            try {
                XAResource resource = watched(session.getXAResource(), step, answer);
                for (String part : parts.split(",")) {
                    if (!part.equals("row")) manager.getTransaction().enlistResource(resource);
                    work(part, id, session);
                }
            } catch (Exception e) {
                manager.rollback();
                throw e;
            }
            manager.commit();
            closeQuietly(session);
        } catch (Exception e) {
            outcome = e.toString().replace('\n', ' ');
        }
        System.err.println("outcome " + id + " " + outcome);
        return outcome;
    }

    private static void closeQuietly(XASession session) {
        try {
            session.close();
        } catch (JMSException e) {
            // The broker is gone, which does not change the outcome.
        }
    }

    private static void work(String part, String id, XASession session) throws Exception {
        switch (part) {
            case "send" -> session.createProducer(session.createQueue("orders")).send(session.createTextMessage(id));
            case "receive" -> ((TextMessage) session.createConsumer(session.createQueue(id)).receive(60_000)).getText();
            default -> {
                try (var sql = database.getConnection();
                        var insert = sql.prepareStatement("INSERT INTO orders VALUES (?)")) {
                    insert.setString(1, id);
                    insert.executeUpdate();
                }
            }
        }
    }

    /**
     * A step is "before.prepare", "after.commit" or the like. "lose.commit" leaves the commit to the agent. With
     * "break.commit", the first commit drops the branch, and throws XAER_RMERR.
     */
    private static XAResource watched(XAResource real, String step, CompletableFuture<String> answer) {
        if (step.equals("none")) return real;
        AtomicBoolean isBroken = new AtomicBoolean();
        Class<?>[] types = {XAResource.class};
        return (XAResource) Proxy.newProxyInstance(types[0].getClassLoader(), types, (self, method, values) -> {
            if (step.equals("lose." + method.getName())) {
                answer.complete("lost");
                throw new XAException(XAException.XAER_RMFAIL);
            }
            if (step.equals("break." + method.getName()) && !isBroken.getAndSet(true)) {
                real.rollback((Xid) values[0]);
                throw new XAException(XAException.XAER_RMERR);
            }
            if (step.equals("before." + method.getName())) hold(answer);
            try {
                Object result = method.invoke(real, values);
                if (step.equals("after." + method.getName())) hold(answer);
                return result;
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
    }

    private static void hold(CompletableFuture<String> answer) {
        answer.complete("held");
        HELD.acquireUninterruptibly();
    }
}
