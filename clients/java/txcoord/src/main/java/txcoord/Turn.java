// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static jakarta.transaction.Status.STATUS_ACTIVE;

import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.sql.SQLException;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Pattern;
import javax.transaction.xa.XAResource;
import txcoord.Batcher.Event;
import txcoord.Batcher.Order;
import txcoord.Libtxcoord.Outcome;

/**
 * One try of a {@link BatchedCall}, which JTA and the frameworks take for a whole transaction.
 *
 * <p>A turn has its own status, synchronizations, resources, savepoints and handles. Its branches belong to the
 * <em>shared</em> transaction, which no thread has as its own. A call that runs alone has a turn, too, and shares that
 * transaction with nobody.
 *
 * <p>The commit and the rollback pass the shared transaction on, and then wait for the end of the batch. So neither the
 * caller nor a synchronization hears anything earlier. The turn's lock comes before that of the shared transaction.
 */
final class Turn extends TxcTransaction {
    /** Each call sets a savepoint with this name, which hides those of the earlier calls. A release would cost time. */
    private static final String GUARD = "SAVEPOINT txcoord_call";
    /** These errors can come from an earlier call: the transaction's state, savepoints, cursors, temporary tables. */
    private static final Pattern OF_SHARING = Pattern.compile("(25|3B)...|42(P03|P07|S01)");

    private final BatchedCall call;
    private final Batcher.Seat seat;
    private final TxcTransaction shared;
    private final boolean isGuarded;
    /** The branches for which the call has taken a connection. The lock guards the list. */
    private final List<JdbcBranch> used = new ArrayList<>(2);
    /** The savepoints of JDBC that the call has set. */
    private final List<Object> ownSavepoints = new ArrayList<>(0);
    /** A statement has failed with a retryable error. */
    private volatile boolean hasConflict;
    /** A statement may have written or locked something. */
    private volatile boolean hasLocked;
    /** The call has met an error that it might not get alone. */
    private volatile boolean mustWithdraw;
    /** The outcome and the id of the shared transaction are those of this call. */
    private volatile boolean hasOutcome;
    /** Why the work cannot be kept although the program has asked for a commit, or null. */
    private SQLException refusal;

    Turn(BatchedCall call, Batcher.Seat seat, boolean isGuarded, int timeoutMs, TransactionOptions options) {
        super(seat.shared.manager, timeoutMs, options);
        this.call = call;
        this.seat = seat;
        this.isGuarded = isGuarded;
        shared = seat.shared;
    }

    // --- the status

    @Override
    TxcTransaction holder() {
        return shared;
    }

    @Override
    public int getStatus() {
        if (super.getStatus() == STATUS_ACTIVE && !shared.isActive()) setRollbackOnly(shared.rollbackCause());
        return super.getStatus();
    }

    @Override
    boolean isOver() {
        return super.isOver() || shared.isOver();
    }

    @Override
    boolean isLocal() {
        return false;
    }

    @Override
    boolean isSerializable() {
        return shared.isSerializable();
    }

    @Override
    Timings timings() {
        return hasOutcome ? shared.timings() : null;
    }

    // --- connections

    @Override
    void use(HeldConnection held) throws SQLException {
        if (!(held instanceof JdbcBranch branch)) return;
        lock.lock();
        try {
            if (isOver()) throw over();
            if (used.contains(branch)) return;
            used.add(branch);
            if (isGuarded) branch.runForBatch(GUARD);
            add(branch);
        } finally {
            lock.unlock();
        }
    }

    @Override
    void noteFailure(SQLException failure) {
        if (isOver()) return;
        if (Libtxcoord.isRetryable(failure)) hasConflict = true;
        if (failure.getSQLState() != null && OF_SHARING.matcher(failure.getSQLState()).matches()) mustWithdraw = true;
    }

    @Override
    void noteSavepoint(Object savepoint) {
        synchronized (ownSavepoints) {
            ownSavepoints.add(savepoint);
        }
    }

    /** A rollback to a savepoint of an earlier call would undo that call. A name in SQL could be such a one. */
    @Override
    void admitSavepoint(String method, String sql, Object[] arguments) throws SQLException {
        OwnSavepoints.Use use = OwnSavepoints.useOf(method, sql);
        if (use != OwnSavepoints.Use.ROLLBACK && use != OwnSavepoints.Use.RELEASE) return;
        synchronized (ownSavepoints) {
            if (sql == null && ownSavepoints.contains(arguments[0])) return;
        }
        claim("names a savepoint");
    }

    @Override
    void admitStatement(HeldConnection held, String sql) throws SQLException {
        if (seat.isAlone() || !(held instanceof JdbcBranch branch)) return;
        if (branch.snapshot.isTooOldFor(sql, hasLocked)) claim("needs a newer snapshot");
        if (!hasLocked) hasLocked = SnapshotWatch.mayLock(sql);
    }

    // --- work that needs a transaction of its own

    @Override
    void claim(String need) throws SQLException {
        if (seat.claim()) return;
        mustWithdraw = true;
        SQLException denial = Libtxcoord.refusal("this call " + need + ", so it leaves its batch, and will run again "
                + "alone: let this exception pass", null);
        setRollbackOnly(denial);
        throw denial;
    }

    @Override
    String key() {
        try {
            claim("reads the id of its transaction");
        } catch (SQLException e) {
            throw new IllegalStateException(e.getMessage(), e);
        }
        return seat.isAlone() ? shared.toString() : toString();
    }

    @Override
    public boolean enlistResource(XAResource resource) throws RollbackException, SystemException {
        checkActive();
        try {
            claim("uses an XA resource");
        } catch (SQLException e) {
            throw failure("cannot enlist the resource", e);
        }
        checkActive(); // A claim after the end of the turn has had no effect.
        return shared.enlistResource(resource);
    }

    @Override
    public boolean delistResource(XAResource resource, int flag) throws SystemException {
        checkActiveOrRollbackOnly();
        return seat.isAlone() && shared.delistResource(resource, flag);
    }

    @Override
    OutgoingCall beginCall(LibraryCall<String> makeTicket) throws SQLException {
        claim("calls a service");
        admitCall();
        return shared.beginCall(makeTicket);
    }

    // --- the end

    @Override
    void cancelStatements(Throwable cause) {
        call.cancel(cause);
        shared.abort(cause);
        super.cancelStatements(cause);
    }

    @Override
    boolean abortIfUnused() {
        return shared.abortIfUnused() && super.abortIfUnused();
    }

    @Override
    Outcome endGlobal(boolean commit) {
        Order order = awaitBatch(endTurn(commit));
        if (order == Order.COMMIT || order == Order.ROLL_BACK) order = seat.report(endBatch(order == Order.COMMIT));

        if (order == Order.OWN_ERROR) return new Outcome(Libtxcoord.ROLLED_BACK, refusal);
        if (order == Order.OUTCOME) {
            hasOutcome = true;
            if (mayRetry()) call.planRetry();
            boolean isRefused = refusal != null && shared.code() == Libtxcoord.ROLLED_BACK;
            return isRefused ? new Outcome(Libtxcoord.ROLLED_BACK, refusal) : shared.outcome();
        }

        if (order == Order.BREAK) {
            catchAndLog(() -> shared.abort(new IllegalStateException("the call has taken too long for its batch")));
        }
        call.planRunAlone();
        return new Outcome(Libtxcoord.ROLLED_BACK, Libtxcoord.refusal("the call must run again alone", null));
    }

    /** Takes the call's handles away, and undoes its work unless that is to be kept. */
    private Event endTurn(boolean commit) {
        try {
            releaseLocalConnections(); // The next calls need the pools of the replicas.
            if (seat.isAlone()) return commit ? Event.SUCCEEDED : Event.SPOILED;

            for (JdbcBranch branch : used) {
                SQLException ignored = branch.endTurn();
                if (commit && refusal == null) refusal = ignored;
            }
            return settle(commit && refusal == null);
        } catch (SQLException | RuntimeException | Error e) {
            shared.setRollbackOnly(e);
            return Event.SPOILED;
        }
    }

    private Event settle(boolean hasSucceeded) throws SQLException {
        if (!shared.isActive()) return Event.SPOILED;
        // The first call has met only errors that it would also get alone.
        if (hasSucceeded && (seat.isFirst() || !hasConflict && !mustWithdraw)) return Event.SUCCEEDED;
        if (hasConflict || !isGuarded && !used.isEmpty()) return Event.SPOILED;

        for (JdbcBranch branch : used) branch.runForBatch("ROLLBACK TO " + GUARD);
        return mustWithdraw ? Event.WITHDRAWN : Event.UNDONE;
    }

    /**
     * Gives the lock up for the wait, so that a later call is refused at once if it uses a leftover of this one.
     * Another thread that aborts the turn must keep the lock, but does not have to wait.
     */
    private Order awaitBatch(Event ending) {
        if (manager.current() != this) return seat.report(ending);
        lock.unlock();
        try {
            return seat.report(ending);
        } finally {
            lock.lock();
        }
    }

    private Event endBatch(boolean commit) {
        if (!commit) shared.setRollbackOnly(refusal != null ? refusal : rollbackCause());
        catchAndLog(() -> shared.conclude(commit));
        return switch (shared.code()) {
            case Libtxcoord.OK -> Event.COMMITTED;
            case Libtxcoord.ROLLED_BACK -> Event.ROLLED_BACK;
            default -> Event.IN_DOUBT;
        };
    }

    /** True if the shared transaction has rolled back for a reason that another try might not meet. */
    private boolean mayRetry() {
        if (shared.code() != Libtxcoord.ROLLED_BACK || shared.hasTimedOut()) return false;
        SQLException ofCommit = shared.outcome().error();
        if (ofCommit != null) return TxcTransactionManager.isRetryable(ofCommit);
        return hasConflict || TxcTransactionManager.isRetryable(shared.rollbackCause());
    }

    @Override
    void complete() {
        if (seat.isAlone()) shared.rollBackPostponed();
        super.complete();
        call.undoIfRepeated();
    }

    /** The id of a batch could later say "committed" for a call that was undone. */
    @Override
    public String toString() {
        return hasOutcome ? shared.toString() : "the transaction of a batched call";
    }
}
