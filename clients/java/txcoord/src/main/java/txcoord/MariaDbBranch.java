// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.lang.reflect.Field;
import java.sql.Connection;
import java.sql.DatabaseMetaData;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.sql.Savepoint;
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
    private int savepoints;

    MariaDbBranch(TxcTransaction tx, String rm, DataSource pool, Connection connection) throws SQLException {
        super(tx, rm, pool, connection);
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

    /** Runs one of JDBC's three methods for savepoints, which MariaDB's driver 4 refuses in autocommit mode. */
    Savepoint runSavepointMethod(String method, Object argument) throws SQLException {
        Savepoint savepoint = switch (argument) {
            case null -> new OwnSavepoint("txcoord_" + ++savepoints);
            case Savepoint given -> given;
            default -> new OwnSavepoint((String) argument);
        };
        String verb = switch (method) {
            case "rollback" -> "ROLLBACK TO";
            case "releaseSavepoint" -> "RELEASE SAVEPOINT";
            default -> "SAVEPOINT";
        };
        ask(driver, verb + " `" + savepoint.getSavepointName().replace("`", "``") + "`");
        return savepoint;
    }

    private record OwnSavepoint(String getSavepointName) implements Savepoint {
        @Override
        public int getSavepointId() throws SQLException {
            throw new SQLException("this savepoint has a name, and no id");
        }
    }

    /** These counters include the statements of routines. MySQL's counters of rows would include those of a sort. */
    @Override
    long countWrites(boolean isUsed) throws SQLException {
        long count = 0;
        try (Statement statement = driver.createStatement(); ResultSet rows = statement.executeQuery("""
                SHOW SESSION STATUS WHERE Variable_name IN ('Com_insert', 'Com_insert_select', 'Com_update',
                    'Com_update_multi', 'Com_delete', 'Com_delete_multi', 'Com_replace', 'Com_replace_select',
                    'Com_load')""")) {
            while (rows.next()) count += rows.getLong(2);
        }
        return count;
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
