// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.jms.ConnectionFactory;
import jakarta.jms.XAConnection;
import jakarta.jms.XAConnectionFactory;
import jakarta.jms.XASession;
import jakarta.transaction.SystemException;
import jakarta.transaction.TransactionManager;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.jms.XAConnectionFactoryWrapper;
import org.springframework.context.annotation.Bean;
import org.springframework.util.ClassUtils;
import txcoord.TxcTransactionManager;

/** Wraps the XA factory that Spring Boot makes for the broker, so that its sessions enlist themselves. */
@ConditionalOnProperty("txcoord.jms")
final class JmsSetup implements AutoCloseable {
    private final TxcTransactionManager txcoord;
    private final String broker;
    private final List<ConnectionFactory> pools = new CopyOnWriteArrayList<>();

    JmsSetup(TxcTransactionManager txcoord, TxcoordProperties properties) {
        if (!ClassUtils.isPresent("org.messaginghub.pooled.jms.JmsPoolXAConnectionFactory", null)) {
            throw new IllegalStateException("txcoord.jms needs the dependency org.messaginghub:pooled-jms");
        }
        this.txcoord = txcoord;
        broker = properties.jms();
    }

    /** This class cannot implement the interface itself, because Spring also loads it in an application without JMS. */
    @Bean
    XAConnectionFactoryWrapper txcoordConnectionFactoryWrapper() {
        return this::wrap;
    }

    private ConnectionFactory wrap(XAConnectionFactory factory) throws Exception {
        JmsPoolXAConnectionFactory pool = new JmsPoolXAConnectionFactory();
        pool.setTransactionManager(Proxies.of(TransactionManager.class, new Trial(factory)));
        pool.setConnectionFactory(txcoord.xaFactory(broker, XAConnectionFactory.class, factory));
        pools.add(pool);
        return pool;
    }

    /**
     * Checks that the agent reaches the same broker, when the pool first asks for a global transaction. A check at the
     * start would keep the application from starting while txcoord is down.
     */
    private final class Trial implements InvocationHandler {
        private final XAConnectionFactory factory;
        private volatile boolean hasPassed;

        Trial(XAConnectionFactory factory) {
            this.factory = factory;
        }

        @Override
        public Object invoke(Object self, Method method, Object[] arguments) throws Throwable {
            if (!hasPassed && txcoord.getTransaction() != null && !txcoord.isLocal()) run();
            return Proxies.forward(txcoord, method, arguments);
        }

        private void run() throws SystemException {
            try (XAConnection connection = factory.createXAConnection()) {
                XASession trial = connection.createXASession();
                txcoord.register(broker, trial.getXAResource(),
                        () -> trial.createProducer(trial.createTemporaryQueue()).send(trial.createMessage()));
                hasPassed = true;
            } catch (Exception e) {
                txcoord.setRollbackOnly(e);
                throw (SystemException) new SystemException(e.getMessage()).initCause(e);
            }
        }
    }

    boolean hasMade(ConnectionFactory factory) {
        return pools.contains(factory);
    }

    @Override
    public void close() {
        pools.forEach(pool -> ((JmsPoolXAConnectionFactory) pool).stop());
    }
}
