// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import io.micrometer.context.ContextRegistry;
import io.micrometer.context.ThreadLocalAccessor;
import java.util.EnumSet;
import java.util.List;
import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.BeanWrapperImpl;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.core.task.TaskDecorator;
import org.springframework.core.task.TaskExecutor;
import org.springframework.util.ClassUtils;
import txcoord.TransactionContext;
import txcoord.TxcTransactionManager;

/** Carries the transaction's context to the threads of Spring's executors, of circuit breakers and of Micrometer. */
final class ThreadsSetup implements BeanPostProcessor {
    private static final String FACTORY = "org.springframework.cloud.client.circuitbreaker.CircuitBreakerFactory";
    /** Null without Spring Cloud. */
    private static final Class<?> BREAKERS =
            ClassUtils.isPresent(FACTORY, null) ? ClassUtils.resolveClassName(FACTORY, null) : null;
    /** The classes whose names begin like this start work that no call has caused. */
    private static final List<String> JOB_RUNNERS = List.of("org.springframework.scheduling.support.ScheduledMethod",
            "org.springframework.jms.listener.", "org.springframework.kafka.listener.",
            "org.springframework.amqp.rabbit.listener.", "org.springframework.session.", "org.quartz.core.",
            "org.springframework.boot.SpringApplicationShutdownHook");
    private static final StackWalker STACK = StackWalker.getInstance(EnumSet.of(StackWalker.Option.DROP_METHOD_INFO));

    private final ObjectProvider<TxcTransactionManager> txcoord;
    private final ObjectProvider<TxcoordProperties> properties;

    ThreadsSetup(ObjectProvider<TxcTransactionManager> txcoord, ObjectProvider<TxcoordProperties> properties) {
        this.txcoord = txcoord;
        this.properties = properties;
    }

    /** True if the thread runs a scheduled method, a listener of messages or the like. */
    static boolean isJob() {
        return STACK.walk(frames -> frames.map(StackWalker.StackFrame::getClassName)
                .anyMatch(name -> JOB_RUNNERS.stream().anyMatch(name::startsWith)));
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (!(bean instanceof TaskExecutor) || !properties.getObject().calls().areUsed()) return bean;
        var setters = new BeanWrapperImpl(bean);
        var fields = new DirectFieldAccessor(bean);
        if (!setters.isWritableProperty("taskDecorator") || !fields.isReadableProperty("taskDecorator")) return bean;

        TaskDecorator own = fields.getPropertyValue("taskDecorator") instanceof TaskDecorator set ? set : task -> task;
        TxcTransactionManager manager = txcoord.getObject();
        TaskDecorator carrying = task -> manager.context().decorate(own.decorate(task));
        setters.setPropertyValue("taskDecorator", carrying);
        return bean;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        boolean makesBreakers = BREAKERS != null && BREAKERS.isInstance(bean);
        return makesBreakers && properties.getObject().calls().areUsed() ? carrying(bean, txcoord.getObject()) : bean;
    }

    /** Wraps a factory of circuit breakers, or one of its breakers. */
    private static Object carrying(Object target, TxcTransactionManager manager) {
        ProxyFactory proxy = new ProxyFactory(target);
        proxy.setProxyTargetClass(true);
        proxy.addAdvice((MethodInterceptor) call -> {
            String method = call.getMethod().getName();
            if (method.equals("run") && call.getArguments()[0] instanceof Supplier<?> work) {
                call.getArguments()[0] = manager.context().wrap(work);
            }
            return method.equals("create") ? carrying(call.proceed(), manager) : call.proceed();
        });
        return proxy.getProxy();
    }

    /** Reactor and many other libraries carry what Micrometer's registry names. */
    @ConditionalOnClass(name = "io.micrometer.context.ContextRegistry")
    static final class ForMicrometer implements DisposableBean {
        private final String key;

        ForMicrometer(TxcTransactionManager txcoord, TxcoordProperties properties) {
            key = "txcoord " + System.identityHashCode(txcoord);
            if (properties.calls().areUsed()) Accessor.register(key, txcoord);
        }

        @Override
        public void destroy() {
            ContextRegistry.getInstance().removeThreadLocalAccessor(key);
        }
    }

    /** getValue never gives null, so each scope ends with the restore of a context. */
    private record Accessor(Object key, TxcTransactionManager txcoord)
            implements ThreadLocalAccessor<TransactionContext> {
        static void register(Object key, TxcTransactionManager txcoord) {
            ContextRegistry.getInstance().registerThreadLocalAccessor(new Accessor(key, txcoord));
        }

        @Override
        public TransactionContext getValue() {
            return txcoord.context();
        }

        @Override
        public void setValue(TransactionContext context) {
            context.enter();
        }

        /** A snapshot without a context changes nothing. */
        @Override
        public void setValue() {}

        @Override
        public void restore(TransactionContext previous) {
            previous.restore();
        }
    }
}
