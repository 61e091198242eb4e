// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.jms.ConnectionFactory;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import javax.sql.DataSource;
import org.apache.ibatis.session.LocalCacheScope;
import org.apache.ibatis.session.SqlSessionFactory;
import org.springframework.aop.scope.ScopedObject;
import org.springframework.beans.factory.BeanFactoryUtils;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.jdbc.core.namedparam.NamedParameterJdbcTemplate;
import org.springframework.jdbc.support.JdbcAccessor;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.util.ClassUtils;

/**
 * Stops the start if a bean would commit apart from txcoord's transactions. Nothing else would show that mistake: the
 * application would work until a rollback or a crash leaves a transaction partly committed.
 */
final class OutsiderCheck implements SmartInitializingSingleton {
    static final String LACKS_JTA = "is a persistence unit that was built before the starter could give it JTA: return "
            + "the LocalContainerEntityManagerFactoryBean itself, without calling afterPropertiesSet or getObject";
    static final String CACHES = "has a second-level cache, which would keep wrong rows, because a called service "
            + "never learns whether its caller commits: ";

    private final ListableBeanFactory beans;
    private final TxcoordProperties properties;
    private final List<String> problems = new ArrayList<>();

    OutsiderCheck(ListableBeanFactory beans, TxcoordProperties properties) {
        this.beans = beans;
        this.properties = properties;
    }

    @Override
    public void afterSingletonsInstantiated() {
        checkPools();
        singletons(beans, JdbcAccessor.class).forEach((name, template) -> checkUser(name, template.getDataSource()));
        singletons(beans, NamedParameterJdbcTemplate.class)
                .forEach((name, template) -> checkUser(name, template.getJdbcTemplate().getDataSource()));
        if (TxcoordJtaTransactionManager.HAS_JPA) checkUnits();
        if (ClassUtils.isPresent("jakarta.jms.ConnectionFactory", null)) checkBrokers();
        if (ClassUtils.isPresent("org.apache.ibatis.session.SqlSessionFactory", null)) checkMyBatis();
        singletons(beans, PlatformTransactionManager.class).forEach((name, manager) -> {
            if (manager instanceof TxcoordJtaTransactionManager || manager instanceof DefaultTransactionManager) return;
            note(name, "is another transaction manager: remove it. If a @Transactional names it, let it return "
                    + "the bean transactionManager instead");
        });
        if (problems.isEmpty()) return;
        throw new IllegalStateException("Some work would stay outside of txcoord's transactions:\n  "
                + String.join("\n  ", problems) + "\nIf a bean is meant to stay outside, add its name to "
                + "txcoord.outside. A pool that stays outside has no transactions, unless it has a manager of its own.");
    }

    private void checkPools() {
        Map<String, DataSource> pools = singletons(beans, DataSource.class);
        List<String> names = new ArrayList<>(pools.keySet());
        pools.forEach((name, pool) -> {
            if (!PoolWrapper.isEnlisted(pool)) noteUndeclared(name);
        });
        for (Router router : List.copyOf(beans.getBean(Resources.class).routers)) {
            for (Router.Route route : router.routes()) {
                names.add(route.name());
                if (!route.isDeclared()) noteUndeclared(route.name());
            }
        }
        Map.of("data-sources", properties.dataSources(), "replicas", properties.replicas()).forEach((list, entries) -> {
            for (String name : entries.keySet()) {
                String router = name.split("\\.")[0]; // A router can get further targets later.
                if (names.stream().anyMatch(one -> one.equalsIgnoreCase(name) || one.equalsIgnoreCase(router))) continue;
                problems.add("txcoord." + list + "." + name + " names none of the data sources " + names);
            }
        });
    }

    private void noteUndeclared(String name) {
        note(name, "is not wrapped: set txcoord.data-sources." + name + ", or txcoord.replicas." + name
                + ", to the name of its database in txcoord");
    }

    /** checkPools does not see a pool that is no bean. */
    private void checkUser(String name, DataSource pool) {
        if (PoolWrapper.isEnlisted(pool) || singletons(beans, DataSource.class).containsValue(pool)) return;
        note(name, "has a pool of its own: make that pool a bean, and add it to txcoord.data-sources");
    }

    // The next three methods have no lambdas, because Spring would load the optional classes of their parameters.

    private void checkBrokers() {
        for (var bean : singletons(beans, ConnectionFactory.class).entrySet()) {
            boolean isEnlisted = properties.jms() != null && beans.getBean(JmsSetup.class).hasMade(bean.getValue());
            // Spring Boot offers this second factory for messages that are meant to be outside.
            if (isEnlisted || bean.getKey().equals("nonXaJmsConnectionFactory")) continue;
            note(bean.getKey(), "is not wrapped: set txcoord.jms to the broker's name, and let Boot make the factory");
        }
    }

    private void checkMyBatis() {
        for (var bean : singletons(beans, SqlSessionFactory.class).entrySet()) {
            var settings = bean.getValue().getConfiguration();
            checkUser(bean.getKey(), settings.getEnvironment().getDataSource());
            if (properties.calls().areServed() && settings.isCacheEnabled() && !settings.getCacheNames().isEmpty()) {
                note(bean.getKey(), CACHES + "set MyBatis's cacheEnabled to false");
            }
            Router router = PoolWrapper.find(settings.getEnvironment().getDataSource(), Router.class);
            if (router == null || !router.hasSeveralDatabases()) continue;
            if (settings.getLocalCacheScope() == LocalCacheScope.STATEMENT) continue;
            note(bean.getKey(), "would answer a query for one target of its router with cached rows of another: set "
                    + "MyBatis's localCacheScope to STATEMENT");
        }
    }

    private void checkUnits() {
        for (var bean : singletons(beans, EntityManagerFactoryInfo.class).entrySet()) {
            String name = BeanFactoryUtils.transformedBeanName(bean.getKey());
            DataSource pool = bean.getValue().getDataSource();
            checkUser(name, pool);
            if (PoolWrapper.isEnlisted(pool) && !PersistenceUnits.usesJta(bean.getValue())) note(name, LACKS_JTA);
            if (PoolWrapper.isEnlisted(pool) || !PersistenceUnits.usesJta(bean.getValue())) continue;
            problems.add("The persistence unit '" + name + "' uses JTA on a pool that is not wrapped, so nobody would "
                    + "commit its work: wrap the pool, or build the unit with jta(false)");
        }
    }

    /** A bean of a request or of a batch step does not exist yet, so its proxy cannot be asked. */
    static <T> Map<String, T> singletons(ListableBeanFactory beans, Class<T> type) {
        Map<String, T> found = new TreeMap<>(beans.getBeansOfType(type, false, true));
        found.values().removeIf(ScopedObject.class::isInstance);
        return found;
    }

    private void note(String name, String problem) {
        if (!properties.outside().contains(name)) problems.add("The bean '" + name + "' " + problem);
    }
}
