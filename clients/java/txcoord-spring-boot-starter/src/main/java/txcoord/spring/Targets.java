// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.function.Supplier;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.lookup.AbstractRoutingDataSource;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * The targets of a router of Spring or of dynamic-datasource.
 *
 * @param all gives the targets by their keys
 * @param key gives the thread's present key; null or "" if it has none
 * @param current gives the target for the thread's present key
 * @param fallback gives the target for a thread without a key, or null
 */
record Targets(Supplier<Map<?, DataSource>> all, Supplier<Object> key, Supplier<DataSource> current,
        Supplier<DataSource> fallback) {
    private static final String DYNAMIC_NAME = "com.baomidou.dynamic.datasource.DynamicRoutingDataSource";
    private static final String DYNAMIC_KEYS = "com.baomidou.dynamic.datasource.toolkit.DynamicDataSourceContextHolder";
    private static final Class<?> DYNAMIC =
            ClassUtils.isPresent(DYNAMIC_NAME, null) ? ClassUtils.resolveClassName(DYNAMIC_NAME, null) : null;

    /** True if the data source is a router, or a decorator of one. */
    static boolean leadsToRouter(DataSource source) {
        if (PoolWrapper.find(source, AbstractRoutingDataSource.class) != null) return true;
        return DYNAMIC != null && PoolWrapper.find(source, DYNAMIC) != null;
    }

    /** Returns null if the data source is no router. */
    static Targets of(String name, DataSource source) {
        if (source instanceof AbstractRoutingDataSource router) {
            refuseOwnGetConnection(name, source, AbstractRoutingDataSource.class);
            return new Targets(() -> withDefault(router), getter(source, "determineCurrentLookupKey"),
                    getter(source, "determineTargetDataSource"), router::getResolvedDefaultDataSource);
        }
        if (DYNAMIC == null || !DYNAMIC.isInstance(source)) return null;
        refuseOwnGetConnection(name, source, DYNAMIC);
        Method byKey = ClassUtils.getMethod(DYNAMIC, "getDataSource", String.class);
        Method peek = ClassUtils.getMethod(ClassUtils.resolveClassName(DYNAMIC_KEYS, null), "peek");
        return new Targets(getter(source, "getDataSources"),
                () -> Objects.requireNonNullElse(ReflectionUtils.invokeMethod(peek, null), ""),
                getter(source, "determineDataSource"), () -> (DataSource) ReflectionUtils.invokeMethod(byKey, source, ""));
    }

    private static Map<?, DataSource> withDefault(AbstractRoutingDataSource router) {
        Map<Object, DataSource> keyed = router.getResolvedDataSources();
        DataSource fallback = router.getResolvedDefaultDataSource();
        if (fallback == null || keyed.containsValue(fallback)) return keyed;
        Map<Object, DataSource> all = new HashMap<>(keyed);
        all.putIfAbsent("default", fallback);
        return all;
    }

    /** A transaction takes its connections from the targets, so code that sets a tenant there would not run. */
    private static void refuseOwnGetConnection(String name, DataSource router, Class<?> base) {
        if (ClassUtils.getMethod(router.getClass(), "getConnection").getDeclaringClass().isAssignableFrom(base)) return;
        throw new IllegalStateException("The router '" + name + "' overrides getConnection, which a transaction would "
                + "bypass: move that code into a DelegatingDataSource around each target");
    }

    /** Spring documents its methods for subclasses, and so has made them protected. */
    @SuppressWarnings("unchecked")
    private static <T> Supplier<T> getter(DataSource router, String name) {
        Method method = ReflectionUtils.findMethod(router.getClass(), name);
        if (method == null) {
            throw new IllegalStateException(router.getClass() + " lacks " + name + ": use dynamic-datasource 4");
        }
        ReflectionUtils.makeAccessible(method);
        return () -> (T) ReflectionUtils.invokeMethod(method, router);
    }
}
