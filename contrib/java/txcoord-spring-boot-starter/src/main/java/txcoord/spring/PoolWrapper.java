// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.lang.reflect.Modifier;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.Ordered;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.util.ClassUtils;
import txcoord.TxcTransactionManager;

/** Replaces each pool of txcoord.data-sources with a proxy that enlists its connections. */
final class PoolWrapper implements BeanPostProcessor, Ordered {
    private final ObjectProvider<TxcTransactionManager> txcoord;
    private final ObjectProvider<TxcoordProperties> properties;

    PoolWrapper(ObjectProvider<TxcTransactionManager> txcoord, ObjectProvider<TxcoordProperties> properties) {
        this.txcoord = txcoord;
        this.properties = properties;
    }

    /** The proxy has the pool's class if it can, because applications also inject a HikariDataSource. */
    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (!(bean instanceof DataSource pool) || isEnlisted(pool)) return bean;
        String database = properties.getObject().databaseOf(name);
        if (database == null) return bean;
        DataSource enlisting = txcoord.getObject().dataSource(database, pool);
        ProxyFactory proxy = new ProxyFactory(pool);
        proxy.setProxyTargetClass(canOverrideGetConnection(pool.getClass()));
        proxy.addInterface(EnlistedPool.class);
        proxy.addAdvice((MethodInterceptor) call -> {
            Object[] arguments = call.getArguments();
            return switch (call.getMethod().getName()) {
                case "getConnection" -> arguments.length == 0 ? enlisting.getConnection()
                        : enlisting.getConnection((String) arguments[0], (String) arguments[1]);
                // These two let isEnlisted look through the decorators of other libraries.
                case "isWrapperFor" -> arguments[0] == EnlistedPool.class ? true : call.proceed();
                case "unwrap" -> arguments[0] == EnlistedPool.class ? ((ProxyMethodInvocation) call).getProxy()
                        : call.proceed();
                default -> call.proceed();
            };
        });
        return proxy.getProxy();
    }

    private static boolean canOverrideGetConnection(Class<?> type) {
        return !Modifier.isFinal(type.getModifiers() | ClassUtils.getMethod(type, "getConnection").getModifiers());
    }

    /** Decorators for tracing or logging must lie around the proxy, where they see the application's statements. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    /** True if all connections of this data source come from wrapped pools. */
    static boolean isEnlisted(DataSource source) {
        if (source instanceof EnlistedPool) return true;
        if (source instanceof DelegatingDataSource delegating) return isEnlisted(delegating.getTargetDataSource());
        if (source instanceof AbstractRoutingDataSource router) {
            List<DataSource> targets = new ArrayList<>(router.getResolvedDataSources().values());
            if (router.getResolvedDefaultDataSource() != null) targets.add(router.getResolvedDefaultDataSource());
            return !targets.isEmpty() && targets.stream().allMatch(PoolWrapper::isEnlisted);
        }
        try {
            return source != null && source.isWrapperFor(EnlistedPool.class);
        } catch (SQLException e) {
            return false;
        }
    }
}
