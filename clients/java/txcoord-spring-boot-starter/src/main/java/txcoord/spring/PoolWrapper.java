// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.InvalidTransactionException;
import jakarta.transaction.Transaction;
import java.lang.reflect.Modifier;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.SQLTimeoutException;
import java.util.concurrent.TimeoutException;
import javax.sql.DataSource;
import org.aopalliance.intercept.MethodInterceptor;
import org.springframework.aop.ProxyMethodInvocation;
import org.springframework.aop.framework.ProxyFactory;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.Ordered;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.jdbc.datasource.LazyConnectionDataSourceProxy;
import org.springframework.transaction.TransactionTimedOutException;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;
import txcoord.TxcTransactionManager;

/** Replaces pools, routers and lazy data sources with proxies whose connections take part in transactions. */
final class PoolWrapper implements BeanPostProcessor, Ordered {
    /** Gives the connections of a proxy. The proxy unwraps to this object. */
    interface Source {
        Connection getConnection() throws SQLException;
    }

    /** A pool that the properties name. */
    record Pool(Source wrapped, String database, boolean isReplica) implements Source {
        @Override
        public Connection getConnection() throws SQLException {
            try {
                return wrapped.getConnection();
            } catch (SQLTimeoutException e) {
                // Spring would report a pool that has failed, and not the time-out of the transaction.
                if (e.getCause() instanceof TimeoutException) throw new TransactionTimedOutException(e.getMessage(), e);
                throw e;
            }
        }
    }

    private final ObjectProvider<TxcTransactionManager> txcoord;
    private final ObjectProvider<TxcoordProperties> properties;
    private final ObjectProvider<Resources> resources;

    PoolWrapper(ObjectProvider<TxcTransactionManager> txcoord, ObjectProvider<TxcoordProperties> properties,
            ObjectProvider<Resources> resources) {
        this.txcoord = txcoord;
        this.properties = properties;
        this.resources = resources;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        return bean instanceof DataSource source ? wrap(name, source) : bean;
    }

    /** Decorators for tracing or logging must lie around the proxy, where they see the application's statements. */
    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    /** Returns the data source itself if it needs no proxy, or if the properties do not name it. */
    DataSource wrap(String name, DataSource source) {
        if (source instanceof EnlistedPool || properties.getObject().outside().contains(name)) return source;
        String database = properties.getObject().databaseOf(name);
        boolean leadsToRouter = Targets.leadsToRouter(source);
        if (leadsToRouter && database != null) {
            throw new IllegalStateException("The bean '" + name + "' is a router, and has no single database: remove "
                    + "it from txcoord.data-sources, and name its targets there, as beans or as " + name + ".KEY");
        }
        Targets targets = Targets.of(name, source);
        if (targets != null) {
            Router router = new Router(name, source, targets, txcoord.getObject(), this::wrap);
            resources.getObject().routers.add(router);
            return proxy(source, router);
        }
        if (leadsToRouter && source instanceof DelegatingDataSource outer) {
            outer.setTargetDataSource(wrap(name, outer.getTargetDataSource()));
        }
        if (isEnlisted(source)) {
            return source instanceof LazyConnectionDataSourceProxy
                    ? proxy(source, new Lazy(name, source, leadsToRouter, txcoord.getObject())) : source;
        }
        if (database == null) return source;
        boolean isReplica = properties.getObject().isReplica(name);
        if (!isReplica) check(name, source);
        Source wrapped = isReplica ? replica(database, source)
                : txcoord.getObject().dataSource(database, source)::getConnection;
        return proxy(source, new Pool(wrapped, database, isReplica));
    }

    private static void check(String name, DataSource pool) {
        try {
            TxcTransactionManager.checkPool(pool);
        } catch (SQLFeatureNotSupportedException e) {
            throw new IllegalStateException("The pool '" + name + "' cannot be used: " + e.getMessage(), e);
        }
    }

    /** Spring does not call setReadOnly on the connections of a readOnlyDataSource, and so neither does txcoord. */
    private Source replica(String database, DataSource pool) {
        TxcTransactionManager manager = txcoord.getObject();
        DataSource usual = manager.replica(database, pool, true), dedicated = manager.replica(database, pool, false);
        return () -> {
            boolean isBehindLazy = manager.getTransaction() != null && manager.getResource(Lazy.class) != null;
            return (isBehindLazy ? dedicated : usual).getConnection();
        };
    }

    /** Spring's lazy data source chooses its readOnlyDataSource by a call that only the local managers make. */
    private record Lazy(String name, DataSource lazy, boolean leadsToRouter, TxcTransactionManager txcoord)
            implements Source {
        @Override
        public Connection getConnection() throws SQLException {
            if (txcoord.getTransaction() == null) return lazy.getConnection();
            Connection connection = connectOutside();
            if (!TransactionSynchronizationManager.isCurrentTransactionReadOnly()) return connection;
            connection.setReadOnly(true);
            if (!leadsToRouter) txcoord.putResource(Lazy.class, this);
            if (connection.isWrapperFor(TxcTransactionManager.class)) return connection;
            connection.close();
            throw new SQLException("the readOnlyDataSource of '" + name + "' would work outside of the transaction: "
                    + "make it a bean, and add it to txcoord.replicas");
        }

        /** The first call reads the pool's defaults from a connection, which must not be in a transaction. */
        private Connection connectOutside() throws SQLException {
            Transaction suspended = txcoord.suspend();
            try {
                try {
                    return lazy.getConnection();
                } finally {
                    txcoord.resume(suspended);
                }
            } catch (InvalidTransactionException e) {
                throw new SQLException(e.getMessage(), "25000", e);
            }
        }
    }

    /** The proxy has the original's class if it can, because applications also inject a HikariDataSource. */
    private static DataSource proxy(DataSource original, Source source) {
        ProxyFactory proxy = new ProxyFactory(original);
        proxy.setProxyTargetClass(canOverrideGetConnection(original.getClass()));
        proxy.addInterface(EnlistedPool.class);
        proxy.addAdvice((MethodInterceptor) call -> {
            String method = call.getMethod().getName();
            Object[] arguments = call.getArguments();
            if (method.equals("getConnection")) {
                if (arguments.length == 0) return source.getConnection();
                throw new SQLFeatureNotSupportedException("set the user and the password in the pool");
            }
            if (method.equals("evictConnection") && arguments.length == 1 && arguments[0] instanceof Connection evicted
                    && evicted.isWrapperFor(TxcTransactionManager.class)) {
                TxcTransactionManager.discard(evicted); // HikariCP would ignore a connection that is not its own.
                return null;
            }
            // Through unwrap and isWrapperFor, find() reaches this proxy behind the decorators of other libraries.
            if (!method.equals("unwrap") && !method.equals("isWrapperFor")) return call.proceed();
            Object found = arguments[0] == EnlistedPool.class ? ((ProxyMethodInvocation) call).getProxy()
                    : arguments[0] == source.getClass() ? source : null;
            if (found == null) return call.proceed();
            return method.equals("unwrap") ? found : true;
        });
        return (DataSource) proxy.getProxy();
    }

    private static boolean canOverrideGetConnection(Class<?> type) {
        return !Modifier.isFinal(type.getModifiers() | ClassUtils.getMethod(type, "getConnection").getModifiers());
    }

    /** True if the connections of this data source come from one of the proxies. */
    static boolean isEnlisted(DataSource source) {
        // A router without a proxy would answer only for its present target.
        if (Targets.leadsToRouter(source)) return find(source, Router.class) != null;
        return find(source, EnlistedPool.class) != null;
    }

    /** Returns the object of this type that the data source is or wraps, or null. */
    static <T> T find(DataSource source, Class<T> type) {
        try {
            return source != null && source.isWrapperFor(type) ? source.unwrap(type) : null;
        } catch (SQLException | RuntimeException e) {
            return null; // For example, a router has no key now.
        }
    }
}
