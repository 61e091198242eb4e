// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static javax.transaction.xa.XAException.*;
import static org.junit.jupiter.api.Assertions.*;
import static txcoord.Purse.State.*;

import jakarta.transaction.*;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.IntStream;
import javax.transaction.xa.XAException;
import org.junit.jupiter.api.*;
import org.junit.jupiter.api.function.Executable;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.EnumSource;
import org.junit.jupiter.params.provider.ValueSource;

/**
 * Each call of XA fails with each code, and with each effect that this code can stand for. The program's answer must be
 * true about the data after a real agent has finished.
 */
@Timeout(300)
class XaCodesTest {
    /** All codes of XA, and a few that it does not define. */
    private static final int[] CODES = IntStream.concat(IntStream.rangeClosed(XAER_OUTSIDE, XA_NOMIGRATE),
            IntStream.rangeClosed(XA_RBBASE, XA_RBEND)).toArray();
    private static final Purse.State UNCHANGED = null;
    private static TxcTransactionManager tm;

    enum Call {
        START("start", UNCHANGED), END("end", UNCHANGED), END_ALONE("end", UNCHANGED), END_FAILED("fail", UNCHANGED),
        PREPARE("prepare", PREPARED), COMMIT("commit", COMMITTED), ONE_PHASE("onePhase", COMMITTED),
        ROLLBACK_OPEN("rollback", ROLLED_BACK), ROLLBACK_PREPARED("rollback", ROLLED_BACK), FORGET("forget", UNCHANGED);

        final String method;
        final Purse.State success;

        Call(String method, Purse.State success) {
            this.method = method;
            this.success = success;
        }

        boolean isAlone() {
            return this == END_ALONE || this == ONE_PHASE || this == FORGET;
        }

        /** The states that a resource can have reached when it fails with this code. */
        List<Purse.State> effects(int code) {
            if (success == UNCHANGED) return Arrays.asList(UNCHANGED);
            if (code >= XA_RBBASE) return this == COMMIT ? Arrays.asList(UNCHANGED, ROLLED_BACK) : List.of(ROLLED_BACK);
            return switch (code) {
                case XA_HEURCOM -> List.of(COMMITTED);
                case XA_HEURRB, XAER_NOTA -> List.of(ROLLED_BACK);
                case XA_HEURMIX, XA_HEURHAZ -> List.of(COMMITTED, ROLLED_BACK);
                case XAER_RMERR -> Arrays.asList(UNCHANGED, success, ROLLED_BACK);
                case XAER_RMFAIL, 0 -> Arrays.asList(UNCHANGED, success);
                default -> Arrays.asList(UNCHANGED);
            };
        }
    }

    @BeforeAll
    static void open() throws Exception {
        tm = new TxcTransactionManager(System.getProperty("test.coordinator"));
        for (String rm : List.of("a", "b")) tm.registry.add(rm, new Purse(rm));
    }

    @AfterAll
    static void close() {
        tm.close();
    }

    /** Many cases wait for the agent, so several run at the same time. */
    @ParameterizedTest
    @EnumSource
    void eachCodeGivesATrueAnswer(Call call) {
        ExecutorService threads = Executors.newFixedThreadPool(8);
        List<Executable> checks = new ArrayList<>();
        for (int code : CODES) {
            for (Purse.State effect : call.effects(code)) {
                Future<?> result = threads.submit(() -> {
                    check(call, code, effect);
                    return null;
                });
                checks.add(result::get);
            }
        }
        threads.shutdown();
        assertAll(checks);
    }

    /** The agent does not find the branch, and reports it as committed before the program's call has failed. */
    @ParameterizedTest
    @ValueSource(ints = {XAER_RMERR, XA_HEURRB, XAER_NOTA})
    void aSlowCommitThatDropsItsBranchIsNotReportedAsCommitted(int code) throws Exception {
        Purse faulty = new Purse("b");
        faulty.faults.put("commit", () -> {
            faulty.become(ROLLED_BACK);
            tm.getOutcome(tm.getTransaction().toString());
            throw new XAException(code);
        });
        assertInstanceOf(HeuristicMixedException.class, run(Call.COMMIT, List.of(new Purse("a"), faulty)));
    }

    /** The program's late calls get XAER_NOTA, because the agent has committed the branches. */
    @Test
    void aSlowCommitThatTheAgentHasOvertakenIsCommitted() throws Exception {
        List<Purse> purses = List.of(new Purse("a"), new Purse("b"));
        for (Purse slow : purses) {
            slow.faults.put("commit", () -> {
                while (slow.isPrepared()) Thread.sleep(10);
            });
        }
        assertNull(run(Call.COMMIT, purses));
        for (Purse purse : purses) assertTrue(purse.isCommitted());
    }

    private static void breakCall(Purse purse, String method, int code, Purse.State effect) {
        purse.faults.put(method, () -> {
            if (effect != UNCHANGED) purse.become(effect);
            throw new XAException(code);
        });
    }

    private static void check(Call call, int code, Purse.State effect) throws Exception {
        Purse other = new Purse("a"), faulty = new Purse("b");
        List<Purse> purses = call.isAlone() ? List.of(faulty) : List.of(other, faulty);
        breakCall(faulty, call.method, code, effect);
        if (call == Call.ROLLBACK_PREPARED) other.failing("prepare", XA_RBINTEGRITY);
        if (call == Call.FORGET) breakCall(faulty, "onePhase", XA_HEURCOM, COMMITTED);

        long began = System.nanoTime();
        Throwable answer = run(call, purses);
        // Half a second after the decision, the agent also ends the branch. A second call then proves nothing.
        boolean agentMayBeFirst = faulty.lastCall - began > 250_000_000L;
        String what = "code " + code + " with the effect " + effect + " and the calls " + faulty.calls + ": " + answer;
        assertTrue(faulty.faults.isEmpty(), what);
        for (long end = System.nanoTime() + 60_000_000_000L; purses.stream().anyMatch(Purse::isPrepared);) {
            assertTrue(System.nanoTime() - end < 0, "a branch stays prepared after " + what);
            Thread.sleep(10);
        }

        boolean isCommitted = faulty.isCommitted(), isTorn = isCommitted != purses.get(0).isCommitted();
        boolean isDoubtful = effect != UNCHANGED && (code == XA_HEURMIX || code == XA_HEURHAZ);
        if (answer instanceof HeuristicMixedException) {
            // After XAER_RMERR, a branch that is gone may have ended in either way.
            boolean isGone = call == Call.COMMIT && (agentMayBeFirst || code == XAER_RMERR && effect == COMMITTED);
            assertTrue(isTorn || isDoubtful || isGone, what);
            assertFalse(TxcTransactionManager.isRetryable(answer), what);
        } else if (answer instanceof OutcomeUnknownException) {
            assertTrue(call == Call.ONE_PHASE && code < XA_RBBASE && (code < XA_HEURMIX || code > XA_HEURHAZ), what);
            assertFalse(TxcTransactionManager.isRetryable(answer), what);
        } else {
            assertFalse(isTorn || isDoubtful, what);
            assertEquals(answer == null, isCommitted, what);
        }
    }

    /** Returns null after a commit, and otherwise the exception that stands for the outcome. */
    private static Throwable run(Call call, List<Purse> purses) throws Exception {
        tm.begin();
        try {
            for (Purse purse : purses) tm.getTransaction().enlistResource(purse);
        } catch (SystemException e) {
            assertEquals(Call.START, call, e.toString());
        }
        if (call == Call.END_FAILED || call == Call.ROLLBACK_OPEN) tm.setRollbackOnly();
        try {
            tm.commit();
            return null;
        } catch (RollbackException | HeuristicMixedException | OutcomeUnknownException e) {
            return e;
        }
    }
}
