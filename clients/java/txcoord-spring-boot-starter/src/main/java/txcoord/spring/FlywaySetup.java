// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.sql.Connection;
import java.sql.ResultSet;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import org.flywaydb.core.Flyway;
import org.flywaydb.core.api.MigrationVersion;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;

/**
 * Lets Flyway begin in a database that has only txcoord's tables. In MariaDB and MySQL these lie beside those of the
 * application, and Flyway refuses a schema that has tables but no history.
 */
@ConditionalOnClass(Flyway.class)
final class FlywaySetup implements BeanPostProcessor {
    private static final MigrationVersion NOTHING = MigrationVersion.fromVersion("0");

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (!(bean instanceof Flyway flyway) || !hasOnlyOurTables(flyway)) return bean;
        // After a baseline, Flyway would skip a migration with the version 0, and each baseline migration.
        boolean wouldSkip = Arrays.stream(flyway.info().pending())
                .anyMatch(migration -> NOTHING.equals(migration.getVersion()) || migration.getType().isBaseline());
        if (wouldSkip) {
            throw new IllegalStateException("Flyway would skip a migration, because the database already has txcoord's "
                    + "tables: run the first migration before txctl setup");
        }
        return Flyway.configure(flyway.getConfiguration().getClassLoader()).configuration(flyway.getConfiguration())
                .baselineOnMigrate(true).baselineVersion(NOTHING).load();
    }

    private static boolean hasOnlyOurTables(Flyway flyway) {
        try (Connection connection = flyway.getConfiguration().getDataSource().getConnection();
                ResultSet tables = connection.getMetaData().getTables(connection.getCatalog(), null, "%", null)) {
            int count = 0;
            for (; tables.next(); count++) {
                if (!tables.getString("TABLE_NAME").matches("txcoord_.*|acct")) return false;
            }
            List<String> schemas = new ArrayList<>(List.of(flyway.getConfiguration().getSchemas()));
            schemas.add(flyway.getConfiguration().getDefaultSchema());
            schemas.removeAll(Arrays.asList(null, connection.getCatalog()));
            return count > 0 && schemas.isEmpty();
        } catch (SQLException e) {
            return false; // Flyway tries again, and reports the error itself.
        }
    }
}
