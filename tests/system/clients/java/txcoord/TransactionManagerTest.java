// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static jakarta.transaction.Status.*;
import static javax.transaction.xa.XAException.*;
import static javax.transaction.xa.XAResource.*;
import static org.junit.jupiter.api.Assertions.*;

import jakarta.transaction.*;
import java.lang.ref.WeakReference;
import java.sql.SQLException;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeoutException;
import javax.transaction.xa.XAException;
import org.junit.jupiter.api.*;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;
import org.junit.jupiter.params.provider.ValueSource;

/** The rules of Jakarta Transactions, and the failures of XA resources, with a real coordinator and a real agent. */
class TransactionManagerTest {
    private static TxcTransactionManager tm;
    private final Purse a = new Purse("a"), b = new Purse("b");
    private final List<String> events = new CopyOnWriteArrayList<>();

    private static TxcTransactionManager connect() throws SystemException {
        TxcTransactionManager manager = new TxcTransactionManager(System.getProperty("test.coordinator"));
        for (String rm : List.of("a", "b", "no_agent")) manager.registry.add(rm, new Purse(rm));
        return manager;
    }

    @BeforeAll
    static void open() throws Exception {
        tm = connect();
    }

    @AfterAll
    static void close() {
        tm.close();
    }

    @AfterEach
    void leaveNothing() throws Exception {
        tm.setTransactionTimeout(0);
        assertNull(tm.suspend(), "the thread has no transaction");
    }

    private static Transaction begin(Purse... purses) throws Exception {
        tm.begin();
        for (Purse purse : purses) assertTrue(tm.getTransaction().enlistResource(purse));
        return tm.getTransaction();
    }

    /** Begins a transaction with a short time-out. A slow machine gets a longer one, until the setup fits into it. */
    private static Transaction beginShort(Callable<?> setup) throws Exception {
        for (int seconds = 1;; seconds *= 2) {
            tm.setTransactionTimeout(seconds);
            Transaction tx = begin();
            try {
                setup.call();
                return tx;
            } catch (RollbackException | SystemException | SQLException e) {
                if (!tm.current().isOver()) throw e;
                tm.rollback();
            }
        }
    }

    private static void await(Callable<Boolean> condition) throws Exception {
        for (long end = System.nanoTime() + 60_000_000_000L; !condition.call(); Thread.sleep(10)) {
            assertTrue(System.nanoTime() - end < 0, "the condition holds within 60 s");
        }
    }

    private static FutureTask<Void> elsewhere(Purse.Fault work) {
        FutureTask<Void> task = new FutureTask<>(() -> {
            work.happen();
            return null;
        });
        new Thread(task).start();
        return task;
    }

    private Synchronization listener(String name, Purse.Fault before) {
        return new Synchronization() {
            @Override
            public void beforeCompletion() {
                events.add(name);
                assertDoesNotThrow(before::happen);
            }

            @Override
            public void afterCompletion(int status) {
                events.add(name + "=" + status);
            }
        };
    }

    private Synchronization listener(String name) {
        return listener(name, () -> { });
    }

    private static void assertCalls(String expected, Purse purse) {
        assertEquals(expected, String.join(" ", purse.calls));
    }

    private void assertEvents(String expected) {
        assertEquals(expected, String.join(" ", events));
    }

    private void assertEnded(boolean committed) throws Exception {
        await(() -> !a.isPrepared() && !b.isPrepared());
        assertEquals(List.of(committed, committed), List.of(a.isCommitted(), b.isCommitted()));
    }

    // --- threads and transactions

    @Test
    void aThreadWithoutATransaction() {
        assertEquals(STATUS_NO_TRANSACTION, tm.getStatus());
        assertEquals(STATUS_NO_TRANSACTION, tm.getTransactionStatus());
        assertNull(tm.getTransaction());
        assertNull(tm.getTransactionKey());
        assertThrows(IllegalStateException.class, tm::commit);
        assertThrows(IllegalStateException.class, tm::rollback);
        assertThrows(IllegalStateException.class, tm::setRollbackOnly);
        assertThrows(IllegalStateException.class, tm::getRollbackOnly);
        assertThrows(IllegalStateException.class, () -> tm.getResource("key"));
        assertThrows(IllegalStateException.class, () -> tm.putResource("key", 1));
        assertThrows(IllegalStateException.class, () -> tm.registerInterposedSynchronization(listener("x")));
        assertThrows(SystemException.class, () -> tm.setTransactionTimeout(-1));
    }

    @Test
    void transactionsDoNotNestAndAreNotInherited() throws Exception {
        tm.setTransactionTimeout(Integer.MAX_VALUE);
        Transaction tx = begin();
        assertThrows(NotSupportedException.class, tm::begin);
        assertEquals(tx, tm.getTransaction());
        assertEquals(STATUS_ACTIVE, tm.getStatus());
        elsewhere(() -> assertNull(tm.getTransaction())).get();
        tm.commit();
    }

    @Test
    void anEndedTransactionRefusesEverything() throws Exception {
        Transaction tx = begin(a);
        tm.commit();
        assertEquals(STATUS_COMMITTED, tx.getStatus());
        assertThrows(IllegalStateException.class, tx::commit);
        assertThrows(IllegalStateException.class, tx::rollback);
        assertThrows(IllegalStateException.class, tx::setRollbackOnly);
        assertThrows(IllegalStateException.class, () -> tx.enlistResource(b));
        assertThrows(IllegalStateException.class, () -> tx.delistResource(a, TMSUCCESS));
        assertThrows(IllegalStateException.class, () -> tx.registerSynchronization(listener("x")));
        assertThrows(InvalidTransactionException.class, () -> tm.resume(tx));
    }

    @Test
    void aSuspendedTransactionMovesToAnotherThread() throws Exception {
        Transaction outer = begin(a, b);
        assertEquals(outer, tm.suspend());
        assertNotEquals(outer, begin(new Purse("a")));
        assertThrows(IllegalStateException.class, () -> tm.resume(outer));
        tm.rollback();
        tm.resume(null);
        elsewhere(() -> {
            tm.resume(outer);
            tm.commit();
        }).get();
        assertEnded(true);
    }

    @Test
    void rollbackOnlyIsFinal() throws Exception {
        Transaction tx = begin(a, b);
        tx.registerSynchronization(listener("x"));
        assertFalse(tm.getRollbackOnly());
        tm.setRollbackOnly();
        assertTrue(tm.getRollbackOnly());
        assertEquals(STATUS_MARKED_ROLLBACK, tm.getStatus());
        assertThrows(RollbackException.class, () -> tx.enlistResource(new Purse("a")));
        assertThrows(RollbackException.class, () -> tx.registerSynchronization(listener("y")));
        tm.registerInterposedSynchronization(listener("i"));
        assertThrows(RollbackException.class, tm::commit);
        assertEvents("i=4 x=4");
        assertCalls("start fail rollback", a);
    }

    @Test
    void eachTransactionHasItsKeyAndResources() throws Exception {
        Transaction first = begin();
        Object key = tm.getTransactionKey();
        tm.putResource("key", 1);
        tm.putResource("null", null);
        assertThrows(NullPointerException.class, () -> tm.putResource(null, 1));
        assertThrows(NullPointerException.class, () -> tm.getResource(null));
        tm.suspend();
        begin();
        assertNotEquals(key, tm.getTransactionKey());
        assertNull(tm.getResource("key"));
        tm.commit();
        tm.resume(first);
        assertEquals(key, tm.getTransactionKey());
        assertEquals(1, tm.getResource("key"));
        tm.rollback();
    }

    @Test
    void aResourceOfTheRegistryCanBeReplacedAndIsSeenBeforeCompletion() throws Exception {
        begin(a);
        tm.putResource("key", 1);
        tm.putResource(new String("key"), 2);
        tm.registerInterposedSynchronization(listener("i", () -> events.add("key:" + tm.getResource("key"))));
        tm.commit();
        assertEvents("i key:2 i=3");
    }

    @Test
    void aCompletedTransactionKeepsNoObjectOfTheProgram() throws Exception {
        Transaction tx = begin(a);
        List<WeakReference<Object>> objects = giveObjects(tx);
        tm.commit();
        await(() -> {
            System.gc();
            return objects.stream().allMatch(object -> object.get() == null);
        });
        assertEquals(STATUS_COMMITTED, tx.getStatus());
    }

    private List<WeakReference<Object>> giveObjects(Transaction tx) throws Exception {
        Object value = new Object();
        Synchronization ordinary = listener("x"), interposed = listener("i");
        tm.putResource("key", value);
        tx.registerSynchronization(ordinary);
        tm.registerInterposedSynchronization(interposed);
        return List.of(new WeakReference<>(value), new WeakReference<>(ordinary), new WeakReference<>(interposed));
    }

    @Test
    void aTimeOutAppliesToLaterTransactionsOfItsThread() throws Exception {
        Purse running = new Purse("a"), later = new Purse("a"), foreign = new Purse("a"), reset = new Purse("a");
        Transaction tx = begin();
        tm.setTransactionTimeout(1000);
        tx.enlistResource(running);
        tm.rollback();
        begin(later);
        tm.rollback();
        elsewhere(() -> begin(foreign).rollback()).get();
        tm.setTransactionTimeout(0);
        begin(reset).rollback();
        assertTrue(later.seconds > 500);
        for (Purse purse : List.of(running, foreign, reset)) assertTrue(purse.seconds > 0 && purse.seconds <= 60);
    }

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aSuspendedTransactionEndsWithoutAThread(boolean commit) throws Exception {
        Transaction tx = begin(a, b);
        tx.registerSynchronization(listener("x"));
        tm.suspend();
        assertEquals(STATUS_NO_TRANSACTION, tm.getStatus());
        assertEquals(STATUS_ACTIVE, tx.getStatus());
        elsewhere(commit ? tx::commit : tx::rollback).get();
        assertEvents(commit ? "x x=3" : "x=4");
        assertEnded(commit);
        assertThrows(InvalidTransactionException.class, () -> tm.resume(tx));
    }

    @Test
    void anInvalidResumeLeavesTheThreadWithoutATransaction() throws Exception {
        Transaction tx = begin(a);
        elsewhere(tx::commit).get();
        assertThrows(InvalidTransactionException.class, () -> tm.resume(tx));
        assertEquals(STATUS_NO_TRANSACTION, tm.getStatus());
    }

    @Test
    void aPreparingTransactionRefusesEverything() throws Exception {
        Transaction tx = begin(a, b);
        b.faults.put("prepare", () -> {
            assertThrows(IllegalStateException.class, () -> tx.enlistResource(new Purse("a")));
            assertThrows(IllegalStateException.class, () -> tx.delistResource(a, TMSUCCESS));
            assertThrows(IllegalStateException.class, () -> tx.registerSynchronization(listener("x")));
            assertThrows(IllegalStateException.class, () -> tm.registerInterposedSynchronization(listener("i")));
            assertThrows(IllegalStateException.class, tx::setRollbackOnly);
            assertThrows(IllegalStateException.class, tx::rollback);
            assertThrows(IllegalStateException.class, tx::commit);
            events.add("refused");
        });
        tm.commit();
        assertEvents("refused");
        assertEnded(true);
    }

    @Test
    void closeRollsBackAndRefusesNewTransactions() throws Exception {
        TxcTransactionManager other = connect();
        other.begin();
        Transaction tx = other.getTransaction();
        tx.enlistResource(a);
        assertThrows(InvalidTransactionException.class, () -> tm.resume(tx));
        other.close();
        other.close();
        assertThrows(RollbackException.class, other::commit);
        assertCalls("start fail rollback", a);
        assertThrows(SystemException.class, other::begin);
    }

    // --- synchronizations

    @Test
    void interposedSynchronizationsAreInnermost() throws Exception {
        Transaction tx = begin(a);
        tm.registerInterposedSynchronization(listener("i", () -> tx.enlistResource(b)));
        tx.registerSynchronization(listener("x", () -> tx.registerSynchronization(listener("y"))));
        a.faults.put("prepare", () -> events.add("prepare:" + tx.getStatus()));
        tm.commit();
        assertEvents("x y i prepare:7 i=3 x=3 y=3");
        assertEnded(true);
    }

    @Test
    void beforeCompletionRunsInTheTransactionThatCommits() throws Exception {
        Transaction tx = begin(a, b);
        tx.registerSynchronization(listener("x", () -> assertEquals(tx, tm.getTransaction())));
        tm.suspend();
        Transaction other = begin();
        tx.commit();
        assertEquals(other, tm.getTransaction());
        tm.rollback();
        assertEnded(true);
    }

    @Test
    void aRollbackCallsOnlyAfterCompletion() throws Exception {
        begin(a, b).registerSynchronization(listener("x"));
        tm.registerInterposedSynchronization(listener("i"));
        tm.rollback();
        assertEvents("i=4 x=4");
        assertCalls("start fail rollback", a);
    }

    @Test
    void rollbackOnlyBeforeCompletionRollsBack() throws Exception {
        begin(a, b);
        tm.registerInterposedSynchronization(listener("i", tm::setRollbackOnly));
        assertThrows(RollbackException.class, tm::commit);
        assertEvents("i i=4");
        assertCalls("start fail rollback", a);
    }

    @Test
    void aSynchronizationCanRunAnotherTransaction() throws Exception {
        Purse early = new Purse("a"), late = new Purse("a");
        begin(a, b).registerSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {
                Transaction outer = tm.suspend();
                assertDoesNotThrow(() -> begin(early).commit());
                assertDoesNotThrow(() -> tm.resume(outer));
            }

            @Override
            public void afterCompletion(int status) {
                assertDoesNotThrow(() -> begin(late).commit());
            }
        });
        tm.commit();
        assertEnded(true);
        assertTrue(early.isCommitted() && late.isCommitted());
    }

    @Test
    void aFailureBeforeCompletionRollsBack() throws Exception {
        Transaction tx = begin(a, b);
        tx.registerSynchronization(listener("x", tm::commit));
        tx.registerSynchronization(listener("y"));
        Throwable cause = assertThrows(RollbackException.class, tm::commit).getCause();
        assertInstanceOf(IllegalStateException.class, cause.getCause());
        assertEvents("x x=4 y=4");
        assertEnded(false);
    }

    @Test
    void aFailureAfterCompletionChangesNothing() throws Exception {
        Transaction tx = begin(a, b);
        tx.registerSynchronization(new Synchronization() {
            @Override
            public void beforeCompletion() {}

            @Override
            public void afterCompletion(int status) {
                throw new LinkageError("this failure is part of the test");
            }
        });
        tx.registerSynchronization(listener("x"));
        tm.commit();
        assertEvents("x x=3");
    }

    // --- XA resources

    @Test
    void twoResourcesCommitInTwoPhases() throws Exception {
        tm.setTransactionTimeout(1000);
        begin(a, b);
        tm.commit();
        assertCalls("start end prepare commit", a);
        assertEnded(true);
        assertTrue(a.seconds > 500 && a.seconds <= 1000, "the resource knows the time-out");
    }

    @Test
    void aReaderGetsNoSecondPhase() throws Exception {
        a.vote = XAException.XA_RDONLY;
        begin(a, b);
        tm.commit();
        assertCalls("start end prepare", a);
        assertTrue(b.isCommitted());
    }

    @Test
    void resourcesJoinSuspendAndResume() throws Exception {
        Purse second = new Purse("a");
        Transaction tx = begin(a, a, second);
        assertEquals(a.xid, second.xid);
        assertFalse(tx.delistResource(b, TMSUCCESS));
        assertTrue(tx.delistResource(a, TMSUSPEND));
        tx.enlistResource(a);
        assertTrue(tx.delistResource(a, TMSUCCESS));
        assertFalse(tx.delistResource(a, TMSUCCESS));
        tx.enlistResource(a);
        tx.delistResource(second, TMSUSPEND);
        tm.commit();
        assertCalls("start suspend resume end join end onePhase", a);
        assertCalls("join suspend end", second);
    }

    @Test
    void delistingWithFailureRollsBack() throws Exception {
        assertTrue(begin(a.failing("fail", XA_RBROLLBACK), b).delistResource(a, TMFAIL));
        assertThrows(RollbackException.class, tm::commit);
        assertCalls("start fail rollback", a);
    }

    @ParameterizedTest
    @ValueSource(strings = {"no_name", "no_agent"})
    void aResourceThatNobodyWouldRecoverIsRefused(String rm) throws Exception {
        Transaction tx = begin(a);
        Purse stranger = new Purse(rm);
        assertThrows(SystemException.class, () -> tx.enlistResource(stranger));
        assertCalls("", stranger);
        assertThrows(RollbackException.class, tm::commit);
        assertFalse(a.isCommitted());
    }

    @ParameterizedTest
    @CsvSource({"a, join", "b, start"})
    void aFailedStartRollsBack(String rm, String call) throws Exception {
        Transaction tx = begin(a);
        assertThrows(SystemException.class, () -> tx.enlistResource(new Purse(rm).failing(call, XAER_RMERR)));
        assertThrows(RollbackException.class, tm::commit);
    }

    @ParameterizedTest
    @CsvSource({"end, 100", "end, -7", "prepare, 103", "prepare, -3", "prepare, -4", "prepare, -7"})
    void aFailureInTheFirstPhaseRollsBack(String call, int code) throws Exception {
        begin(a, b.failing(call, code));
        assertThrows(RollbackException.class, tm::commit);
        assertEnded(false);
    }

    @Test
    void anExceptionWithoutACodeIsNoVote() throws Exception {
        b.faults.put("prepare", () -> {
            throw new XAException("ä".repeat(300));
        });
        begin(a, b);
        assertThrows(RollbackException.class, tm::commit);
        assertEnded(false);
    }

    @Test
    void anErrorInAStepIsNoVote() throws Exception {
        b.faults.put("prepare", () -> {
            throw new StackOverflowError();
        });
        begin(a, b);
        assertThrows(RollbackException.class, tm::commit);
        assertEnded(false);
    }

    @ParameterizedTest
    @ValueSource(ints = {0, XAER_RMFAIL, XAER_RMERR, XA_RETRY})
    void theAgentFinishesAFailedCommit(int code) throws Exception {
        begin(a, b.failing("commit", code));
        tm.commit();
        assertEnded(true);
    }

    @Test
    void aHeuristicRollbackOfOneBranchIsMixed() throws Exception {
        b.faults.put("commit", () -> {
            b.rollback(b.xid);
            throw new XAException(XA_HEURRB);
        });
        begin(a, b).registerSynchronization(listener("x"));
        assertThrows(HeuristicMixedException.class, tm::commit);
        assertEvents("x x=" + STATUS_UNKNOWN);
    }

    @ParameterizedTest
    @CsvSource({"100, RollbackException, ''", "6, RollbackException, ' forget'",
        "5, HeuristicMixedException, ' forget'", "8, HeuristicMixedException, ' forget'"})
    void theOutcomesOfOnePhase(int code, String exception, String more) throws Exception {
        begin(a.failing("onePhase", code));
        assertEquals(exception, assertThrows(Exception.class, tm::commit).getClass().getSimpleName());
        assertCalls("start end onePhase" + more, a);
    }

    @ParameterizedTest
    @ValueSource(ints = {0, XAER_RMFAIL, XAER_RMERR})
    void aLostAnswerIsUnknownAndNoRollback(int code) throws Exception {
        a.faults.put("onePhase", () -> {
            a.commit(a.xid, true);
            throw new XAException(code);
        });
        Transaction tx = begin(a);
        Object gtrid = tm.getTransactionKey();
        tx.registerSynchronization(listener("x"));
        assertEquals(gtrid, assertThrows(OutcomeUnknownException.class, tm::commit).getGtrid());
        assertEvents("x x=" + STATUS_UNKNOWN);
    }

    @Test
    void theCoordinatorTellsAnOutcomeLater() throws Exception {
        String gtrid = begin(a, b).toString();
        tm.commit();
        assertEquals(STATUS_COMMITTED, tm.getOutcome(gtrid));
        assertThrows(IllegalArgumentException.class, () -> tm.getOutcome("nonsense"));
    }

    // --- time-outs and other threads

    @Test
    void afterATimeOutTheThreadAndItsResourceStayInTheTransaction() throws Exception {
        Transaction tx = beginShort(() -> {
            a.calls.clear();
            tm.registerInterposedSynchronization(listener("x"));
            return tm.getTransaction().enlistResource(a);
        });
        events.clear();
        await(() -> tx.getStatus() == STATUS_ROLLEDBACK);
        assertCalls("start", a);
        assertEvents("");
        tm.resume(tm.suspend());
        assertTrue(tm.getRollbackOnly());
        tm.setRollbackOnly();
        assertThrows(NotSupportedException.class, tm::begin);
        assertThrows(RollbackException.class, () -> tx.enlistResource(b));
        assertInstanceOf(TimeoutException.class, assertThrows(RollbackException.class, tm::commit).getCause());
        assertCalls("start fail rollback", a);
        assertEvents("x=4");
    }

    @Test
    void anAbandonedTransactionIsDestroyed() throws Exception {
        elsewhere(() -> beginShort(() -> {
            a.calls.clear();
            return tm.getTransaction().enlistResource(a);
        })).get();
        await(() -> {
            System.gc();
            Thread.sleep(200);
            return a.calls.contains("rollback");
        });
        assertCalls("start fail rollback", a);
    }

    @Test
    void aRollbackFromAnotherThreadLeavesTheThreadInTheTransaction() throws Exception {
        Transaction tx = begin(a, b);
        tx.delistResource(b, TMSUCCESS);
        elsewhere(tx::rollback).get();
        assertEquals(STATUS_ROLLEDBACK, tm.getStatus());
        assertCalls("start", a);
        assertCalls("start end rollback", b);
        tm.rollback();
        assertCalls("start fail rollback", a);
    }

    @Test
    void aRollbackFromAnotherThreadWaitsForTheCommit() throws Exception {
        Transaction tx = begin(a, b);
        FutureTask<?> rollback = new FutureTask<>(() -> assertThrows(IllegalStateException.class, tx::rollback));
        Thread other = new Thread(rollback);
        a.faults.put("prepare", () -> {
            other.start();
            await(() -> other.getState() == Thread.State.WAITING || rollback.isDone());
            events.add("done:" + rollback.isDone());
        });
        tm.commit();
        rollback.get();
        assertEvents("done:false");
        assertEnded(true);
    }
}
