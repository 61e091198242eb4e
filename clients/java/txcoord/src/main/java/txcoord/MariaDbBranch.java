// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.lang.reflect.Field;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.Statement;
import java.util.Collections;
import java.util.List;
import java.util.Properties;
import java.util.Set;
import java.util.WeakHashMap;
import java.util.regex.Pattern;
import javax.sql.DataSource;

/** A branch on a connection to MariaDB or MySQL. The connection keeps its autocommit mode, which XA START overrides. */
final class MariaDbBranch extends JdbcBranch {
    /**
     * A mode such as "sequential:" or "loadbalance:", or a list of hosts, among which MySQL's driver fails over.
     * A proxy such as p6spy puts its own name before the driver's.
     */
    private static final Pattern FAILS_OVER =
            Pattern.compile("jdbc:([a-z0-9-]+:)*?((mariadb|mysql):[a-z-]+:|mysql(\\+srv:|://[^/?]*,))");

    /** The connections that do not reconnect. The check is slow, because MariaDB's driver builds its URL anew. */
    private static final Set<Connection> CHECKED =
            Collections.synchronizedSet(Collections.newSetFromMap(new WeakHashMap<>()));

    private final Connection driver;
    private final Facts facts;

    MariaDbBranch(TxcTransaction tx, DataSource pool, Connection connection) throws SQLException {
        super(tx, pool, connection);
        driver = driverOf(connection);
        if (!CHECKED.contains(driver)) refuseReconnects(connection);
        CHECKED.add(driver);
        facts = new Facts(MARIADB, tx.options.readOnly() || connection.isReadOnly(), false, 0);
    }

    /** The settings begin with the pool's URL. */
    static boolean mayReconnect(String settings) {
        return FAILS_OVER.matcher(settings).lookingAt() || settings.contains("autoReconnect");
    }

    static void refuseReconnects(Connection connection) throws SQLException {
        if (FAILS_OVER.matcher(connection.getMetaData().getURL()).lookingAt() || hasAutoReconnect(connection)) {
            throw new SQLFeatureNotSupportedException("this driver reconnects by itself, and would then commit outside "
                    + "the transaction: remove autoReconnect and the failover mode, and name one host");
        }
    }

    /**
     * JDBC does not show a driver's options, and the URL lacks those that were given as properties. So this method
     * reads them from the two drivers that have autoReconnect: MariaDB's before version 3, and MySQL's.
     */
    private static boolean hasAutoReconnect(Connection pooled) throws SQLException {
        DatabaseMetaData driver = pooled.getMetaData();
        ClassLoader loader = MariaDbBranch.class.getClassLoader();
        try {
            if (driver.getDriverName().startsWith("MariaDB") && driver.getDriverMajorVersion() < 3) {
                Class<?> type = loader.loadClass("org.mariadb.jdbc.MariaDbConnection");
                Field options = type.getDeclaredField("options");
                options.setAccessible(true);
                return options.getType().getField("autoReconnect").getBoolean(options.get(pooled.unwrap(type)));
            }
            if (driver.getDriverName().startsWith("MySQL")) {
                Class<?> type = loader.loadClass("com.mysql.cj.jdbc.JdbcConnection");
                Properties options = (Properties) type.getMethod("getProperties").invoke(pooled.unwrap(type));
                return isOn(options.getProperty("autoReconnect")) || isOn(options.getProperty("autoReconnectForPools"));
            }
            return false;
        } catch (ReflectiveOperationException e) {
            throw new SQLFeatureNotSupportedException("cannot tell whether " + driver.getDriverName()
                    + " reconnects by itself: load it with the same class loader as txcoord", e);
        }
    }

    private static boolean isOn(String value) {
        return "true".equalsIgnoreCase(value) || "yes".equalsIgnoreCase(value);
    }

    @Override
    public Facts facts() {
        return facts;
    }

    @Override
    Reply execute(Step step) throws SQLException {
        try (Statement statement = driver.createStatement()) {
            List<String> values = List.of();
            for (String sql : step.sqls()) values = lastRow(statement, sql);
            return new Reply(0, null, null, false, values);
        } catch (SQLException e) {
            if (e.getErrorCode() <= 0) throw e; // Only the server's errors have a positive number.
            return new Reply(e.getErrorCode(), e.getSQLState(), e.getMessage());
        }
    }
}
