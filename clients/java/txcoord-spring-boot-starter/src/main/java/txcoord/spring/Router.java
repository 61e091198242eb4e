// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.Transaction;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Collections;
import java.util.HashMap;
import java.util.IdentityHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.function.BiFunction;
import java.util.function.BooleanSupplier;
import javax.sql.DataSource;
import org.springframework.jdbc.datasource.DelegatingDataSource;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import txcoord.TxcTransactionManager;
import txcoord.spring.PoolWrapper.Pool;

/**
 * Gives the connections of a routing data source. Spring and MyBatis keep such a connection for a whole transaction,
 * so its statements would stay in the first database when the key changes. These connections ask the router again for
 * each statement.
 *
 * <p>A database and its replicas count as one. A writing transaction uses the primary, so that it sees its own changes.
 * A read-only one keeps the first of these targets that the router has chosen.
 *
 * <p>A target that is added later, without a property, serves only local transactions. A statement fails if an inner
 * method has cleared the key with which the transaction began. A global transaction cannot notice that if the router
 * puts the default's key in place of a missing one.
 */
final class Router implements PoolWrapper.Source {
    /** A target with its name in the properties. A target without an entry there serves only local transactions. */
    record Route(String name, DataSource source, Pool pool, boolean isDeclared) {
        boolean isReplica() {
            return pool != null && pool.isReplica();
        }
    }

    /** What one transaction has done with the router. */
    private static final class Use {
        /** The route when the transaction began, if the thread had a key for another database than the default. */
        Route first;
        /** The key and the route of the latest statement. Without a key, the next statement asks the router again. */
        Object lastKey;
        Route last;
        /** For each primary, the route that serves its database, which can be a replica. */
        final Map<Route, Route> targets = new IdentityHashMap<>(2);
        /** The target of each key. A key can name a group, in which the router balances its load. */
        final Map<Object, DataSource> keys = new HashMap<>(2);
    }

    private final String name;
    private final Targets targets;
    private final TxcTransactionManager txcoord;
    private final BiFunction<String, DataSource, DataSource> wrapper;
    /** Serves a thread without a transaction. Its connections refuse statements once a transaction has begun. */
    private final DataSource guarded;
    /** The route of each target. The map is replaced when the router has a new target. */
    private volatile Map<DataSource, Route> routes = Map.of();
    /** The targets, if they are one primary and its replicas. Otherwise the set is empty. */
    private volatile Set<DataSource> balanced = Set.of();
    /** The primary of the database from which each EntityManager has its entities. */
    private final Map<Object, Route> managers = Collections.synchronizedMap(new WeakHashMap<>());

    Router(String name, DataSource router, Targets targets, TxcTransactionManager txcoord,
            BiFunction<String, DataSource, DataSource> wrapper) {
        this.name = name;
        this.targets = targets;
        this.txcoord = txcoord;
        this.wrapper = wrapper;
        guarded = txcoord.dataSource(name, new DelegatingDataSource(router));
    }

    // --- routes

    /** Reads the router's present targets, and returns their routes. */
    synchronized List<Route> routes() {
        Map<DataSource, Route> present = new IdentityHashMap<>();
        targets.all().get().forEach((key, target) -> {
            Route known = present.getOrDefault(target, routes.get(target));
            present.put(target, known != null ? known : newRoute(name + "." + key, target));
        });
        routes = present;
        List<Route> all = List.copyOf(present.values());
        balanced = all.stream().anyMatch(Route::isReplica) && databases(all) == 1 ? present.keySet() : Set.of();
        return all;
    }

    private Route newRoute(String routeName, DataSource target) {
        DataSource source = wrapper.apply(routeName, target);
        if (!PoolWrapper.isEnlisted(source)) {
            return new Route(routeName, txcoord.dataSource(routeName, target), null, false);
        }
        Pool pool = Targets.leadsToRouter(source) ? null : PoolWrapper.find(source, Pool.class);
        return new Route(routeName, source, pool, true);
    }

    boolean hasSeveralDatabases() {
        return databases(routes()) > 1;
    }

    private long databases(List<Route> all) {
        return all.stream().map(this::primaryOf).distinct().count();
    }

    /** True if the targets are one primary and its replicas. Asking such a router again would disturb its balancing. */
    private boolean onlyBalances() {
        Set<DataSource> known = balanced;
        // The router can get a target in another database at any time, also during a transaction.
        return !known.isEmpty() && known.containsAll(targets.all().get().values());
    }

    private Route routeOf(DataSource target) {
        if (!routes.containsKey(target)) routes();
        Route route = routes.get(target);
        if (route == null) throw refuse("has chosen a data source that is not among its targets: add it to them");
        return route;
    }

    /** Returns the route itself if it is no replica, or if the router lacks its primary. */
    private Route primaryOf(Route route) {
        if (!route.isReplica()) return route;
        Route primary = route;
        for (Route other : routes.values()) {
            if (other.pool() == null || other.isReplica()) continue;
            if (!other.pool().database().equals(route.pool().database())) continue;
            if (primary != route) return route; // The two pools may have different schemas.
            primary = other;
        }
        return primary;
    }

    // --- the thread's transaction

    private Use use() {
        Use use = (Use) txcoord.getResource(this);
        if (use == null) txcoord.putResource(this, use = new Use());
        return use;
    }

    /**
     * Spring's local managers take the connection when the transaction begins. So a program may rely on the key of that
     * moment, although an inner method clears the key before the first statement.
     */
    void noteFirstRoute() {
        try {
            if (onlyBalances() || !hasKey()) return;
            DataSource target = currentTarget();
            if (!routes.containsKey(target)) routes();
            Route first = routes.get(target), fallback = routes.get(targets.fallback().get());
            if (first == null || fallback == null) return;
            if (primaryOf(first) != primaryOf(fallback)) use().first = primaryOf(first);
        } catch (RuntimeException e) {
            // The thread has no valid key, and the transaction may never use this router.
        }
    }

    /** Calls with different keys would use different databases, or different schemas on one connection. */
    String keyOfBatch() {
        try {
            return onlyBalances() ? "" : String.valueOf(targets.key().get());
        } catch (RuntimeException e) {
            return ""; // The thread has no valid key, and the call may never use this router.
        }
    }

    private boolean hasKey() {
        return !"".equals(Objects.requireNonNullElse(targets.key().get(), ""));
    }

    private DataSource currentTarget() {
        Object key = txcoord.getTransaction() == null ? null : targets.key().get();
        return key == null ? targets.current().get() : use().keys.computeIfAbsent(key, same -> targets.current().get());
    }

    /** Returns the route for the next statement. */
    private Route choose(Use use) {
        if (use.lastKey != null && use.lastKey.equals(targets.key().get())) return use.last;
        boolean onlyBalances = onlyBalances();
        Object key = onlyBalances ? null : targets.key().get();
        use.last = chooseAnew(use, onlyBalances);
        use.lastKey = key;
        return use.last;
    }

    private Route chooseAnew(Use use, boolean onlyBalances) {
        for (Route used : use.targets.values()) {
            // The transaction may also have used another database, which has left the router since.
            if (onlyBalances && routes.containsValue(used)) return used;
        }
        DataSource target = onlyBalances ? targets.current().get() : currentTarget();
        Route route = routeOf(target), primary = primaryOf(route);
        if (use.first != null && use.first != primary && hasLostKey(target)) {
            throw refuse("led to " + use.first.name() + " when the transaction began, and now leads to its default: "
                    + "keep the key until the transaction ends, or set the default's key in a @GlobalTransactional");
        }
        if (!route.isDeclared() && !txcoord.isLocal()) {
            throw refuse("has a target that txcoord does not know: set txcoord.data-sources." + route.name());
        }
        for (Route other : use.targets.keySet()) {
            if (other == primary || other.pool() == null || other.pool() != primary.pool()) continue;
            throw refuse("has two decorators of one pool, " + other.name() + " and " + primary.name() + ", whose "
                    + "settings would mix on the transaction's one connection: use only one of them in a transaction");
        }
        boolean reads = TransactionSynchronizationManager.isCurrentTransactionReadOnly();
        return use.targets.computeIfAbsent(primary, database -> reads ? route : primary);
    }

    /** Many routers return the default's key if none is set. Only a global transaction may go there on purpose. */
    private boolean hasLostKey(DataSource target) {
        return !hasKey() || txcoord.isLocal() && target == targets.fallback().get();
    }

    /** An EntityManager caches entities by their ids, and writes them later. So it must stay with their database. */
    void keepDatabase(Object manager, BooleanSupplier hasEntities) {
        if (onlyBalances()) return;
        Route now = primaryOf(routeOf(currentTarget())), before = managers.get(manager);
        if (before == now) return;
        if (before != null && hasEntities.getAsBoolean()) {
            throw refuse("now leads to " + now.name() + ", but the EntityManager has used " + before.name() + ": flush "
                    + "and clear it before the key changes, or give each database a persistence unit of its own");
        }
        managers.put(manager, now);
    }

    private IllegalStateException refuse(String problem) {
        IllegalStateException e = new IllegalStateException("the router '" + name + "' " + problem);
        if (txcoord.getTransaction() != null) txcoord.setRollbackOnly(e);
        return e;
    }

    // --- connections

    @Override
    public Connection getConnection() throws SQLException {
        if (txcoord.getTransaction() == null) return guarded.getConnection();
        return Proxies.of(Connection.class, new RoutingConnection());
    }

    private final class RoutingConnection implements InvocationHandler {
        private static final Set<String> FOLLOWING = Set.of("createStatement", "prepareStatement", "prepareCall",
                "getMetaData", "unwrap", "isWrapperFor");
        /** A batch that is already filled may run under any key. */
        private static final Set<String> ADDING_WORK =
                Set.of("addBatch", "execute", "executeQuery", "executeUpdate", "executeLargeUpdate");

        private final Transaction transaction = txcoord.getTransaction();
        private final Use use = use();
        private final Map<Route, Connection> connections = new IdentityHashMap<>(2);
        private Route route;
        private boolean isClosed;

        RoutingConnection() throws SQLException {
            followKey();
        }

        /** If false, the connection of the last route refuses the statement, and says why. */
        private boolean isUsable() {
            return !isClosed && txcoord.getTransaction() == transaction;
        }

        private void followKey() throws SQLException {
            Route next = choose(use);
            if (!connections.containsKey(next)) connections.put(next, next.source().getConnection());
            route = next;
        }

        @Override
        public Object invoke(Object self, Method method, Object[] arguments) throws Throwable {
            if (method.getName().equals("close")) {
                isClosed = true;
                for (Connection connection : connections.values()) connection.close();
                return null;
            }
            if (method.getName().equals("unwrap") && arguments[0] == Connection.class) return self;
            if (FOLLOWING.contains(method.getName()) && isUsable()) followKey();
            Object result = Proxies.forward(connections.get(route), method, arguments);
            return result instanceof Statement ? guard(method.getReturnType(), result, route, self) : result;
        }

        private Object guard(Class<?> type, Object statement, Route own, Object connection) {
            return Proxies.of(type, (self, method, arguments) -> {
                if (method.getName().equals("getConnection")) return connection;
                if (ADDING_WORK.contains(method.getName()) && isUsable() && choose(use) != own) {
                    throw refuse("has another key now, but this statement was prepared for " + own.name()
                            + ": prepare it again. In MyBatis, use the executor SIMPLE, or flush the batch first");
                }
                return Proxies.forward(statement, method, arguments);
            });
        }
    }
}
