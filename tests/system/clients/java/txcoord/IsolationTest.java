// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.RollbackException;
import java.sql.Connection;
import java.sql.SQLException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;
import txcoord.TransactionOptions.Isolation;

/** An isolation level that was asked for holds, or the call fails. */
class IsolationTest extends JdbcFixture {
    private static final String REMEDY = "where the outermost transaction begins";

    private static void begin(boolean isGlobal, Isolation level) throws Exception {
        if (isGlobal) tm.begin(new TransactionOptions(level, false, false));
        else tm.beginLocal(new TransactionOptions(level, false, false));
    }

    /** The session of MariaDB has REPEATABLE READ, and its driver knows only that. */
    @ParameterizedTest
    @EnumSource
    void aConnectionKnowsTheLevelOfItsBranch(Db db) throws Exception {
        begin(true, Isolation.READ_COMMITTED);
        Connection weak = db.source.getConnection();
        assertEquals(Connection.TRANSACTION_READ_COMMITTED, weak.getTransactionIsolation());
        assertRefused("25001", () -> weak.setTransactionIsolation(Connection.TRANSACTION_REPEATABLE_READ));
        tm.rollback();

        begin(true, Isolation.SERIALIZABLE);
        db.source.getConnection().setTransactionIsolation(Connection.TRANSACTION_SERIALIZABLE);
    }

    @ParameterizedTest
    @EnumSource
    void aLateSetTransactionNamesTheRemedy(Db db) throws Exception {
        tm.begin();
        String sql = "SET TRANSACTION ISOLATION LEVEL SERIALIZABLE";
        assertEquals("25001", assertSays(REMEDY, assertThrows(SQLException.class, () -> db.run(sql))).getSQLState());
        assertSays(REMEDY, assertThrows(RollbackException.class, tm::commit));
    }

    @ParameterizedTest
    @CsvSource({
        "PG, true, DEFAULT, SERIALIZABLE, false", "PG, false, DEFAULT, SERIALIZABLE, false",
        "PG, true, DEFAULT, REPEATABLE_READ, false", "MY, true, DEFAULT, REPEATABLE_READ, true",
        "MY, true, READ_COMMITTED, REPEATABLE_READ, false", "MY, false, READ_UNCOMMITTED, READ_COMMITTED, false",
        "PG, true, DEFAULT, READ_COMMITTED, true", "MY, false, DEFAULT, REPEATABLE_READ, true",
        "PG, false, SERIALIZABLE, REPEATABLE_READ, true", "MY, true, SERIALIZABLE, SERIALIZABLE, true"})
    void aLevelThatIsAskedForLaterHoldsOrFails(Db db, boolean isGlobal, Isolation begun, Isolation asked, boolean holds)
            throws Exception {
        for (boolean hasConnection : new boolean[] {false, true}) {
            begin(isGlobal, begun);
            if (hasConnection) db.run("SELECT 1");
            Executable inner = () -> {
                tm.requireIsolation(asked);
                db.run(ADD);
            };
            if (holds) {
                assertDoesNotThrow(inner);
                tm.commit();
            } else {
                assertSays(REMEDY, assertThrows(SQLException.class, inner));
                assertThrows(RollbackException.class, tm::commit);
            }
        }
        assertEquals(holds ? 2 : 0, db.balance());
    }

    @Test
    void aSerializablePoolServesOnlyALocalTransaction() throws Exception {
        Db.PG.open(pool -> pool.setTransactionIsolation("TRANSACTION_SERIALIZABLE"));
        begin(false, Isolation.DEFAULT);
        tm.requireIsolation(Isolation.SERIALIZABLE);
        Db.PG.run(ADD);
        tm.commit();
        tm.begin();
        assertRefused("25001", () -> tm.requireIsolation(Isolation.SERIALIZABLE));
    }

    @Test
    void aReplicaHasTheLevelOrIsRefused() throws Exception {
        begin(true, Isolation.REPEATABLE_READ);
        assertEquals(1, query(tm.replica(Db.PG.rm, Db.PG.pool, true).getConnection(),
                "SELECT (current_setting('transaction_isolation') = 'repeatable read')::int"));
        tm.rollback();
        begin(false, Isolation.SERIALIZABLE);
        assertRefused("25000", tm.replica(Db.PG.rm, Db.PG.pool, true)::getConnection);
    }

    /** A level of the session would stay with the pooler's session, and miss the transaction if that gets another. */
    @ParameterizedTest
    @ValueSource(strings = {"never", "always"})
    void aLocalLevelBelongsToItsTransactionBehindPgBouncer(String autosave) throws Exception {
        Db.PG.open(pool -> pool.setJdbcUrl(POOLED + "&autosave=" + autosave));
        begin(false, Isolation.SERIALIZABLE);
        assertEquals(1, Db.PG.run("SELECT (current_setting('transaction_isolation') = 'serializable' "
                + "AND current_setting('default_transaction_isolation') = 'read committed')::int"));
    }
}
