// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.sql.Connection;
import java.sql.SQLException;
import java.sql.Statement;
import java.util.Arrays;
import java.util.List;
import java.util.Objects;
import java.util.regex.Pattern;
import javax.sql.DataSource;

/** Facts about pools for which JDBC has no call. The getters are those of HikariCP, DBCP, Druid and Tomcat's pool. */
final class Pools {
    private static final String POSTGRES_SETTINGS = "SELECT pg_postmaster_start_time()::text, current_database(), "
            + "current_user, current_setting('search_path'), current_setting('TimeZone'), "
            + "current_setting('default_transaction_isolation')";
    private static final String MARIADB_SETTINGS =
            "SELECT @@hostname, @@port, DATABASE(), CURRENT_USER(), CURRENT_ROLE(), @@time_zone, @@sql_mode";
    /** These parameters of a URL cannot change the meaning of a statement. */
    private static final Pattern HARMLESS = Pattern.compile("(?i)(ApplicationName|connectionAttributes|password|ssl\\w*"
            + "|(connect|login|socket)Timeout|tcp\\w+|default(Row)?FetchSize|prepareThreshold|\\w*cache\\w+)=.*");

    private Pools() {}

    /** Returns the settings of a pool's connection on which the meaning of a statement depends. */
    static List<String> describe(DataSource pool, Connection connection) throws SQLException {
        boolean isPostgres = connection.getMetaData().getDatabaseProductName().equals("PostgreSQL");
        try (Statement statement = HeldConnection.driverOf(connection).createStatement()) {
            List<String> settings = JdbcBranch.lastRow(statement, isPostgres ? POSTGRES_SETTINGS : MARIADB_SETTINGS);
            if (!isPostgres) settings.add("isolation " + connection.getTransactionIsolation());
            settings.add(connection.isReadOnly() ? "read only" : "read write");
            // These can set variables that no query lists, such as a tenant. The message must not show a secret.
            List<String> parameters = Arrays.stream(connection.getMetaData().getURL().split("[?&]")).skip(1)
                    .filter(HARMLESS.asMatchPredicate().negate()).sorted().toList();
            Object initialSql = property(pool, "getConnectionInitSql", "getConnectionInitSqls", "getInitSQL");
            settings.add("parameters of the URL and initial SQL #" + Objects.hash(parameters, initialSql));
            // A decorator can also set such a variable, each time that it gives a connection.
            if (ownProperty(pool, "getTargetDataSource") != null) settings.add("#" + System.identityHashCode(pool));
            return settings;
        }
    }

    /** Returns the most connections that the pool gives out. Below 1: it has no limit, or the limit is not known. */
    static int size(DataSource pool) {
        return property(pool, "getMaximumPoolSize", "getMaxTotal", "getMaxActive") instanceof Integer size ? size : 0;
    }

    /** Returns the pool's URL and the properties for its driver, as far as they are known. */
    static String settings(DataSource pool) {
        return property(pool, "getJdbcUrl", "getUrl", "getURL") + " "
                + property(pool, "getDataSourceProperties", "getConnectProperties", "getConnectionProperties");
    }

    /** Lets the pool replace its connections, if it has a call for that. Those in use end when they return. */
    static void renew(DataSource pool) {
        Object hikari = property(pool, "getHikariPoolMXBean");
        if (hikari != null) {
            ownProperty(hikari, "softEvictConnections");
        } else {
            property(pool, "purge"); // Tomcat's pool
        }
    }

    /** True for the routers of Spring and of dynamic-datasource, whose base classes have the same name. */
    static boolean isRouter(DataSource pool) {
        for (Class<?> type = pool.getClass(); type != null; type = type.getSuperclass()) {
            if (type.getSimpleName().equals("AbstractRoutingDataSource")) return true;
        }
        return false;
    }

    /** Also looks through the decorators of Spring and of dynamic-datasource. */
    private static Object property(DataSource pool, String... getters) {
        return ownProperty(pool, "getTargetDataSource", "getRealDataSource") instanceof DataSource inner
                ? property(inner, getters) : ownProperty(pool, getters);
    }

    /** Returns the result of the first getter that the pool has, or null. */
    private static Object ownProperty(Object pool, String... getters) {
        for (String getter : getters) {
            try {
                return pool.getClass().getMethod(getter).invoke(pool);
            } catch (ReflectiveOperationException e) {
                // The pool is of another kind.
            }
        }
        return null;
    }
}
