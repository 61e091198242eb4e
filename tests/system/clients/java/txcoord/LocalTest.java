// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.RollbackException;
import jakarta.transaction.Transaction;
import java.sql.Connection;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;

/** Local transactions, replicas and savepoints. */
class LocalTest extends JdbcFixture {
    private static final TransactionOptions WRITING = TransactionOptions.DEFAULT,
            READING = new TransactionOptions(TransactionOptions.Isolation.DEFAULT, true, false);

    @ParameterizedTest
    @EnumSource
    void itNeedsNoDaemon(Db db) throws Exception {
        try (var alone = TxcTransactionManager.connectInBackground("ipc:///nobody")) {
            for (boolean commits : new boolean[] {false, true}) {
                alone.beginLocal(WRITING);
                query(alone.dataSource(db.rm, db.pool).getConnection(), ADD);
                assertEquals(0, db.balance());
                if (commits) alone.commit();
                else alone.rollback();
            }
        }
        assertEquals(1, db.balance());
    }

    @Test
    void aSecondDatabaseLeavesOnlyARollback() throws Exception {
        tm.beginLocal(WRITING);
        Db.PG.run(ADD);
        TransactionSavepoint savepoint = tm.setSavepoint();
        assertRefused("25000", () -> Db.MY.run(ADD));
        savepoint.rollback();
        assertTrue(assertThrows(RollbackException.class, tm::commit).getMessage().contains("@GlobalTransactional"));
        assertBalances(0, 0);
    }

    @ParameterizedTest
    @EnumSource
    void aFurtherDatabaseOfAReaderRefusesWrites(Db second) throws Exception {
        tm.beginLocal(READING);
        (second == Db.PG ? Db.MY : Db.PG).run("SELECT 1");
        second.run(second == Db.MY ? "COMMIT" : "SELECT 1");
        assertRefused("25006", () -> second.run(ADD));
    }

    @ParameterizedTest
    @EnumSource
    void aReplicaRefusesWrites(Db db) throws Exception {
        tm.begin();
        Connection replica = tm.replica(db.rm, db.pool, true).getConnection();
        assertRefused("25006", () -> query(replica, ADD));
    }

    @ParameterizedTest
    @EnumSource
    void aLostCommitIsNotRetryable(Db db) throws Exception {
        tm.beginLocal(WRITING);
        db.run(ADD);
        db.asAdmin(db.kill.formatted(db.run(db.session)));
        assertFalse(TxcTransactionManager.isRetryable(assertThrows(OutcomeUnknownException.class, tm::commit)));
    }

    @ParameterizedTest
    @EnumSource
    void aSavepointCoversADatabaseThatComesLater(Db first) throws Exception {
        tm.begin();
        first.run(ADD);
        TransactionSavepoint savepoint = tm.setSavepoint();
        for (Db db : Db.values()) db.run(ADD);
        tm.setRollbackOnly();
        savepoint.rollback();
        savepoint.release();
        for (Db db : Db.values()) db.run(ADD);
        tm.commit();
        assertBalances(first == Db.PG ? 2 : 1, first == Db.MY ? 2 : 1);
    }

    @Test
    void globalTransactionsLeaveAConnectionForLocalWork() throws Exception {
        Db.PG.open(pool -> pool.setMaximumPoolSize(5));
        tm.beginLocal(WRITING);
        Db.PG.run(ADD);
        tm.commit();
        List<Transaction> waiting = new ArrayList<>();
        for (int i = 0; i < 4; i++) {
            waiting.add(start(() -> {
                tm.begin();
                Db.PG.run("SELECT 1");
                Transaction outer = tm.suspend();
                beginAndAdd(); // An inner transaction needs no share of its own.
                tm.commit();
                return outer;
            }).get());
        }
        tm.setTransactionTimeout(1);
        tm.begin();
        assertRefused("25000", () -> Db.PG.run(ADD));
        tm.rollback();
        Db.PG.run(ADD);
        for (Transaction one : waiting) one.rollback();
    }
}
