// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.util.function.Supplier;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.context.expression.BeanFactoryResolver;
import org.springframework.context.expression.MethodBasedEvaluationContext;
import org.springframework.core.DefaultParameterNameDiscoverer;
import org.springframework.core.ParameterNameDiscoverer;
import org.springframework.transaction.interceptor.TransactionInterceptor;
import org.springframework.util.function.SingletonSupplier;
import txcoord.TxcTransactionManager;
import txcoord.spring.GlobalAttributes.Batched;

/**
 * Runs the methods with {@link GlobalTransactional#batch} through {@link txcoord.Batches#around}. Each try passes
 * Spring's interceptor and all inner advice again, so Spring sees an ordinary transaction.
 */
final class BatchInterceptor implements MethodInterceptor {
    private static final ParameterNameDiscoverer PARAMETERS = new DefaultParameterNameDiscoverer();

    private final TransactionInterceptor springs;
    private final BeanFactory beans;
    /** These beans do not exist yet when the advice is made. */
    private final Supplier<TxcTransactionManager> txcoord;
    private final Supplier<Resources> resources;

    BatchInterceptor(TransactionInterceptor springs, BeanFactory beans) {
        this.springs = springs;
        this.beans = beans;
        txcoord = SingletonSupplier.of(() -> beans.getBean(TxcTransactionManager.class));
        resources = SingletonSupplier.of(() -> beans.getBean(Resources.class));
    }

    @Override
    public Object invoke(MethodInvocation invocation) throws Throwable {
        Class<?> type = invocation.getThis() == null ? null : AopUtils.getTargetClass(invocation.getThis());
        var attribute = springs.getTransactionAttributeSource().getTransactionAttribute(invocation.getMethod(), type);
        if (!(attribute instanceof Batched batched) || !(invocation instanceof ProxyMethodInvocation repeatable)) {
            return springs.invoke(invocation);
        }

        String name = canShare() ? nameOf(batched, invocation) : null;
        if (name == null) return springs.invoke(invocation);
        return txcoord.get().batches().around(name, () -> springs.invoke(repeatable.invocableClone()));
    }

    /**
     * With "open in view", a rollback detaches the entities that the request has loaded, and another try would lose its
     * changes of them. A shared cache would give the uncommitted rows of an earlier call to other threads.
     */
    private boolean canShare() {
        if (txcoord.get().getTransaction() != null || resources.get().hasSharedCache) return false;
        return !TxcoordJtaTransactionManager.HAS_JPA || !PersistenceUnits.haveEntities();
    }

    /** Returns null if the application's expression gives no name. */
    private String nameOf(Batched batched, MethodInvocation invocation) {
        var name = new StringBuilder().append(batched.getDescriptor());
        for (Router router : resources.get().routers) name.append('\n').append(router.keyOfBatch());
        if (batched.nameOfBatch == null) return name.toString();

        var context = new MethodBasedEvaluationContext(invocation.getThis(), batched.method, invocation.getArguments(),
                PARAMETERS);
        context.setBeanResolver(new BeanFactoryResolver(beans));
        Object own = batched.nameOfBatch.getValue(context);
        return own == null ? null : name.append('\n').append(own).toString();
    }
}
