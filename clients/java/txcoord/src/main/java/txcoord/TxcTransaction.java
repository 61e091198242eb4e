// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static jakarta.transaction.Status.STATUS_ACTIVE;
import static jakarta.transaction.Status.STATUS_COMMITTED;
import static jakarta.transaction.Status.STATUS_MARKED_ROLLBACK;
import static jakarta.transaction.Status.STATUS_PREPARING;
import static jakarta.transaction.Status.STATUS_ROLLEDBACK;
import static jakarta.transaction.Status.STATUS_ROLLING_BACK;
import static jakarta.transaction.Status.STATUS_UNKNOWN;

import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Synchronization;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import java.lang.ref.Cleaner;
import java.sql.SQLException;
import java.sql.SQLTimeoutException;
import java.sql.SQLTransactionRollbackException;
import java.sql.SQLTransientException;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.concurrent.locks.ReentrantLock;
import java.util.stream.Stream;
import javax.sql.DataSource;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import txcoord.TransactionOptions.Isolation;

/**
 * One transaction. A global one has a handle of the library, and branches. A local one has neither: it is the driver's
 * own transaction on one {@link LocalConnection}. The lock keeps other threads away from the handle and the lists.
 *
 * <p>In a called service, the <em>part</em> is a global transaction that has the branches. The service's own
 * transactions are local ones, which take their connections from the part (see {@link JoinedCall}). In a batch, each
 * call has a {@link Turn}, which takes its connections from a shared global transaction.
 *
 * <p>A transaction ends in two steps. First it gets its outcome, and gives up the handle and the connections. Then it
 * completes: it leaves the thread, and calls the synchronizations. The methods are {@link #end} and {@link #complete}.
 *
 * <p>A time-out, or a rollback by another thread, takes only the first step, in {@link #abort}. The thread stays in the
 * transaction until its own commit or rollback. So its further statements fail, where they would otherwise commit one
 * by one, and no synchronization runs while the thread still works.
 */
sealed class TxcTransaction implements Transaction permits Turn {
    static final String ASK_AT_BEGIN = "ask for the isolation level where the outermost transaction begins, in its "
            + "annotation or its TransactionOptions";

    private static final System.Logger LOG = System.getLogger("txcoord");
    private static final Cleaner CLEANER = Cleaner.create();
    private static final AtomicLong LOCAL_NUMBERS = new AtomicLong();
    private static final long HELPER_WAIT_NANOS = TimeUnit.SECONDS.toNanos(1);
    private static final List<String> SESSION_MANAGERS = List.of("org.hibernate.", "org.eclipse.persistence.",
            "org.apache.openjpa.", "org.datanucleus.");

    final ReentrantLock lock = new ReentrantLock();
    final TxcTransactionManager manager;
    final TransactionOptions options;
    final Map<Object, Object> resources = Collections.synchronizedMap(new HashMap<>());
    /** The number of threads that are associated with this transaction. */
    final AtomicInteger threads = new AtomicInteger();

    /** The threads that have made calls for this transaction, and are still in its context. */
    final Set<Thread> helpers = ConcurrentHashMap.newKeySet();
    /** Null, or the context in which this transaction has begun, and which forbids writes. It is then a local one. */
    final TransactionContext confinement;
    /** Null unless this is one of the own transactions of a called service. */
    final JoinedCall within;
    /** The strongest level that was asked for after the connections had got theirs. Each statement checks it. */
    volatile Isolation requiredLevel;

    /** Null in a local transaction, and in a turn. */
    private final Libtxcoord.Tx tx;
    private final long localNumber;
    private final long deadline;
    private final boolean hasTimeOut;
    private final AtomicInteger status = new AtomicInteger(STATUS_ACTIVE);
    private final AtomicReference<Throwable> rollbackCause = new AtomicReference<>();
    /** This is null unless the program's last statement has failed. */
    volatile FailedStatement lastFailure;

    record FailedStatement(String rm, SQLException error) {
        /** Frameworks wrap the error once or twice. A program that rolls back by itself gives no cause. */
        boolean explains(Throwable cause) {
            return cause == null || Stream.iterate(cause, Objects::nonNull, Throwable::getCause).limit(8)
                    .anyMatch(one -> one == error);
        }
    }

    private final Map<String, Branch> branches = new LinkedHashMap<>();
    /** All pooled connections: those of the branches, the main one, and the readers. */
    private final List<HeldConnection> connections = new ArrayList<>(2);
    /** The connection that a local transaction commits, or null. */
    private LocalConnection main;
    /** The open savepoints, oldest first. */
    private final List<TransactionSavepoint> savepoints = new ArrayList<>();
    private volatile boolean hasCalled;
    /** These actions run when the connections are back in their pools. */
    private final List<Runnable> afterRelease = new ArrayList<>();
    private final List<Synchronization> ordinary = new ArrayList<>(), interposed = new ArrayList<>();
    /** The rollbacks of XA branches that wait for the completion; see {@link XaBranch#postponeRollback}. */
    private final List<Cleaner.Cleanable> postponed = new ArrayList<>();
    /** Null until {@link #end} has begun. */
    private Libtxcoord.Outcome outcome;
    /** Above 0 while a synchronization or a resource may be running. Their code must not end the transaction. */
    private int callingBack;
    private volatile boolean completed;

    /** Without a client, the transaction is local. Only then can the time-out be 0, for none. */
    TxcTransaction(TxcTransactionManager manager, Libtxcoord.Client client, int timeoutMs, TransactionOptions options,
            JoinedCall joined, TransactionContext confinement) throws SQLException {
        this.manager = manager;
        this.confinement = confinement;
        this.options = options;
        within = client == null ? manager.served() : null;
        requiredLevel = within == null ? Isolation.DEFAULT : options.isolation();
        hasTimeOut = timeoutMs > 0;
        // This deadline comes before the library's, so no statement starts after an agent has ended its session.
        deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(timeoutMs);
        if (joined != null) {
            tx = client.join(joined, timeoutMs, options);
        } else {
            tx = client == null ? null : client.begin(timeoutMs, options);
        }
        localNumber = client == null ? LOCAL_NUMBERS.incrementAndGet() : 0;
    }

    /** Makes the transaction of a turn. */
    TxcTransaction(TxcTransactionManager manager, int timeoutMs, TransactionOptions options) {
        this.manager = manager;
        this.options = options;
        confinement = null;
        within = null;
        requiredLevel = Isolation.DEFAULT;
        hasTimeOut = true;
        deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(timeoutMs);
        tx = null;
        localNumber = 0;
    }

    // --- the differences of a turn

    /** Returns the transaction that has the branches and the library's handle. */
    TxcTransaction holder() {
        return this;
    }

    /** The program is about to get a handle of this connection. */
    void use(HeldConnection held) throws SQLException {}

    /** The program is about to get this exception of a connection. */
    void noteFailure(SQLException failure) {}

    /** The program has set a savepoint of JDBC. */
    void noteSavepoint(Object savepoint) {}

    /** Comes before each call of JDBC that could use a savepoint. The text is null unless the call takes SQL. */
    void admitSavepoint(String method, String sql, Object[] arguments) throws SQLException {}

    /** Comes before each statement, under the connection's lock. */
    void admitStatement(HeldConnection held, String sql) throws SQLException {}

    /** Throws if the transaction is shared with other calls. The need completes the words "this call". */
    void claim(String need) throws SQLException {}

    /** Returns the id for the program. */
    String key() {
        return toString();
    }

    // --- the status; these methods take no lock

    @Override
    public int getStatus() {
        if (status.get() == STATUS_ACTIVE && hasTimedOut()) {
            setRollbackOnly(new TimeoutException("the time-out has passed"));
        }
        return status.get();
    }

    boolean isLocal() {
        return tx == null;
    }

    /** Returns null for a local transaction, and before the end. */
    Timings timings() {
        return tx == null ? null : tx.timings;
    }

    /** Returns the outcome of a transaction that has ended, as a code of the library. */
    int code() {
        return outcome.code();
    }

    Libtxcoord.Outcome outcome() {
        return outcome;
    }

    /** Returns the first reason for a rollback, or null. */
    Throwable rollbackCause() {
        return rollbackCause.get();
    }

    void noteEnlistment(String rm, Instant start) {
        tx.enlistments.add(new Timings.Enlistment(rm, start, Instant.now()));
    }

    boolean isSerializable() {
        return tx == null ? options.isolation() == Isolation.SERIALIZABLE : tx.isSerializable;
    }

    /** Returns the call whose part this is, or null. */
    JoinedCall joined() {
        return tx == null ? null : tx.joined;
    }

    long nanosLeft() {
        return deadline - System.nanoTime();
    }

    boolean isActive() {
        return getStatus() == STATUS_ACTIVE;
    }

    /** True if the transaction has timed out, or its end has begun. */
    boolean isOver() {
        return !isOpen(status.get()) || hasTimedOut();
    }

    boolean isCompleted() {
        return completed;
    }

    boolean isRollbackOnly() {
        int now = getStatus();
        return now == STATUS_MARKED_ROLLBACK || now == STATUS_ROLLING_BACK || now == STATUS_ROLLEDBACK;
    }

    boolean hasTimedOut() {
        return hasTimeOut && nanosLeft() <= 0;
    }

    private static boolean isOpen(int status) {
        return status == STATUS_ACTIVE || status == STATUS_MARKED_ROLLBACK;
    }

    @Override
    public void setRollbackOnly() {
        setRollbackOnly(null);
        if (completed || !isRollbackOnly()) throw ended();
    }

    /** Does nothing once the end has begun. The first cause becomes the cause of the RollbackException. */
    void setRollbackOnly(Throwable cause) {
        if (isOpen(status.get())) rollbackCause.compareAndSet(null, cause);
        status.compareAndSet(STATUS_ACTIVE, STATUS_MARKED_ROLLBACK);
    }

    /** Makes the transaction active again, if the only reason for a rollback was the program's wish. */
    void undoSetRollbackOnly() {
        if (rollbackCause.get() == null) status.compareAndSet(STATUS_MARKED_ROLLBACK, STATUS_ACTIVE);
    }

    // --- isolation

    /** See {@link TxcTransactionManager#requireIsolation}. */
    void requireLevel(Isolation wanted) throws SQLException {
        lock.lock();
        try {
            if (wanted.compareTo(requiredLevel) <= 0 || !isActive()) return;
            (within == null ? this : within.part).refuseUnlessAcross(wanted);
            for (HeldConnection held : connections) held.requireLevel(wanted);
            requiredLevel = wanted;
        } finally {
            lock.unlock();
        }
    }

    /** A pool's level SERIALIZABLE does not hold across databases. */
    void refuseUnlessAcross(Isolation wanted) throws SQLException {
        if (wanted == Isolation.SERIALIZABLE && !isLocal() && !isSerializable()) throw refuseLevel(wanted);
    }

    /** Returns the error for a level that this transaction does not have, and leaves only a rollback. */
    SQLException refuseLevel(Isolation wanted) {
        if (joined() != null) {
            return joined().refuse(wanted == Isolation.SERIALIZABLE
                    ? "a called service has the isolation level SERIALIZABLE only if its caller has: ask for this "
                            + "level where the global transaction begins"
                    : "a called service has the isolation level of its pool, or its caller's stronger one, but a "
                            + "transaction asks for " + wanted + ": set this level in the pool and in the caller");
        }
        SQLException e = new SQLException("an inner transaction asks for " + wanted + ", but joins " + this
                + ", which has a weaker level and must now roll back: " + ASK_AT_BEGIN, "25001");
        setRollbackOnly(e);
        return e;
    }

    // --- local connections and savepoints

    /** Returns the local connection from this pool, or null. */
    LocalConnection localConnection(DataSource pool) {
        lock.lock();
        try {
            for (HeldConnection held : connections) {
                if (held instanceof LocalConnection local && local.pool == pool) return local;
            }
            return null;
        } finally {
            lock.unlock();
        }
    }

    LocalConnection mainConnection() {
        lock.lock();
        try {
            return main;
        } finally {
            lock.unlock();
        }
    }

    /** Takes a connection over. After a failure the transaction can only be rolled back. */
    void hold(LocalConnection local, boolean isReader) throws SQLException {
        lock.lock();
        try {
            if (isOver()) throw over();
            if (!isReader && main != null) throw refuseAsLocal("a second connection, to " + local.rm);
            if (isSerializable() && isReader && confinement == null) {
                throw new SQLException("a serializable transaction cannot read " + local.rm + " on a separate "
                        + "connection: begin it with @GlobalTransactional, and use no replica in it", "25000");
            }
            local.begin(isReader);
            add(local);
            if (!isReader) main = local;
        } catch (SQLException | RuntimeException | Error e) {
            setRollbackOnly(e);
            catchAndLog(() -> local.release(false));
            throw e;
        } finally {
            lock.unlock();
        }
    }

    /** The caller holds the lock. */
    void add(HeldConnection held) throws SQLException {
        for (TransactionSavepoint savepoint : savepoints) savepoint.add(held);
        connections.add(held);
    }

    /** Runs the action at once if the connections are already released. */
    void afterRelease(Runnable action) {
        lock.lock();
        try {
            if (outcome == null) {
                afterRelease.add(action);
            } else {
                action.run();
            }
        } finally {
            lock.unlock();
        }
    }

    /** The owner is this transaction, or one of the own transactions of this part. */
    TransactionSavepoint setSavepoint(TxcTransaction owner) throws SQLException {
        lock.lock();
        try {
            if (!isActive()) throw new SQLException(this + " can only be rolled back", "25000", rollbackCause.get());
            TransactionSavepoint savepoint = new TransactionSavepoint(this, owner);
            for (HeldConnection held : connections) savepoint.add(held);
            checkSavepoint("JTA", "SAVEPOINT", savepoint);
            savepoints.add(savepoint);
            return savepoint;
        } finally {
            lock.unlock();
        }
    }

    /** A release also ends the savepoint itself, and a rollback to it does not. */
    void forgetSavepointsAfter(TransactionSavepoint savepoint, boolean isRelease) throws SQLException {
        lock.lock();
        try {
            int index = savepoints.indexOf(savepoint);
            if (index < 0) throw new SQLException("this savepoint has already ended", "3B001");
            savepoints.subList(isRelease ? index : index + 1, savepoints.size()).clear();
            checkSavepoint("JTA", isRelease ? "RELEASE" : "ROLLBACK TO", savepoint);
            if (!isRelease && holder().branches.values().stream().anyMatch(XaBranch.class::isInstance)) {
                throw new SQLException(this + " has an XA resource, such as a broker, which cannot roll back to a "
                        + "savepoint: use a transaction of its own for the inner work", "0A000");
            }
        } finally {
            lock.unlock();
        }
    }

    // --- branches and synchronizations

    /** Returns the branch at a resource manager, or null. */
    Branch branch(String rm) {
        lock.lock();
        try {
            return branches.get(rm);
        } finally {
            lock.unlock();
        }
    }

    /** Begins a branch. After a failure the transaction can only be rolled back. */
    void enlist(String rm, Branch branch) throws SQLException {
        lock.lock();
        try {
            callingBack++;
            try {
                if (isOver()) throw over();
                beginBranch(rm, branch);
                branches.put(rm, branch);
                if (branch instanceof JdbcBranch jdbc) {
                    jdbc.begun();
                    add(jdbc);
                }
            } catch (SQLException | RuntimeException | Error e) {
                setRollbackOnly(e);
                // If the library has the branch, the end of the transaction releases it.
                if (branches.get(rm) != branch) catchAndLog(() -> branch.release(false));
                throw e;
            } finally {
                callingBack--;
            }
        } finally {
            lock.unlock();
        }
    }

    private void beginBranch(String rm, Branch branch) throws SQLException {
        try {
            tx.enlist(rm, branch);
        } catch (SQLException e) {
            throw branch instanceof JdbcBranch jdbc && jdbc.unknownFailure != null ? jdbc.unknownFailure : e;
        }
    }

    @Override
    public boolean enlistResource(XAResource resource) throws RollbackException, SystemException {
        lock.lock();
        try {
            checkActive();
            try {
                String rm = manager.registry.nameOf(resource);
                if (within != null) throw within.refuse("a called service cannot use the XA resource " + rm);
                if (isLocal()) throw refuseAsLocal("the XA resource " + rm);
                if (branches.get(rm) instanceof XaBranch branch) {
                    branch.start(resource);
                } else {
                    long seconds = TimeUnit.NANOSECONDS.toSeconds(nanosLeft()) + 1;
                    enlist(rm, new XaBranch(resource, (int) Math.max(1, seconds)));
                }
                return true;
            } catch (SystemException | XAException | SQLException | RuntimeException e) {
                throw failure("cannot enlist the resource", e);
            }
        } finally {
            lock.unlock();
        }
    }

    @Override
    public boolean delistResource(XAResource resource, int flag) throws SystemException {
        lock.lock();
        try {
            if (flag != XAResource.TMSUCCESS && flag != XAResource.TMSUSPEND && flag != XAResource.TMFAIL) {
                throw new IllegalArgumentException("the flag must be TMSUCCESS, TMSUSPEND or TMFAIL");
            }
            checkActiveOrRollbackOnly();
            if (flag == XAResource.TMFAIL) setRollbackOnly(null);
            try {
                for (Branch branch : branches.values()) {
                    if (branch instanceof XaBranch xa && xa.end(resource, flag)) return true;
                }
                return false;
            } catch (XAException | RuntimeException e) {
                // A resource may confirm TMFAIL with a rollback code.
                if (flag == XAResource.TMFAIL && e instanceof XAException xa && XaBranch.isRollback(xa.errorCode)) {
                    return true;
                }
                throw failure("cannot delist the resource", e);
            }
        } finally {
            lock.unlock();
        }
    }

    @Override
    public void registerSynchronization(Synchronization synchronization) throws RollbackException {
        lock.lock();
        try {
            checkActive();
            ordinary.add(Objects.requireNonNull(synchronization));
        } finally {
            lock.unlock();
        }
    }

    void registerInterposed(Synchronization synchronization) {
        lock.lock();
        try {
            checkActiveOrRollbackOnly();
            interposed.add(Objects.requireNonNull(synchronization));
        } finally {
            lock.unlock();
        }
    }

    // --- calls of other services

    interface LibraryCall<T> {
        T apply(Libtxcoord.Tx library) throws SQLException;
    }

    /** Uses the handle of a global transaction that has no outcome yet. The thread must hold no connection's lock. */
    <T> T withLibrary(LibraryCall<T> call) throws SQLException {
        lock.lock();
        try {
            if (outcome != null) throw new SQLException(this + " has ended, so it takes no more calls: let it wait "
                    + "for them, or call the service inside of alone()", "25000", rollbackCause.get());
            return call.apply(tx);
        } catch (SQLException e) {
            if (outcome == null && tx.isRollbackOnly()) setRollbackOnly(e); // Otherwise the call can be repeated.
            throw e;
        } finally {
            lock.unlock();
        }
    }

    OutgoingCall beginCall(LibraryCall<String> makeTicket) throws SQLException {
        if (isLocal()) throw refuseAsLocal("another service");
        return new OutgoingCall(this, withLibrary(library -> {
            admitCall();
            hasCalled = true;
            return makeTicket.apply(library);
        }));
    }

    /** Throws unless the transaction is active. Its commit will wait for this thread, if that is a helper. */
    void admitCall() throws SQLException {
        if (isOver()) throw over();
        if (!isActive()) throw new SQLException(this + " can only be rolled back", "25000", rollbackCause.get());
        if (manager.hasEntered(this)) helpers.add(Thread.currentThread());
    }

    /** True if the library must see the savepoints, which is needless before the first call. */
    boolean watchesSavepoints() {
        return hasCalled && !isOver();
    }

    /** See txc_tx_check_savepoints(3). */
    void checkSavepoints(String scope, String sql) throws SQLException {
        if (watchesSavepoints()) withLibrary(library -> library.checkSavepoints(scope, sql));
    }

    /** Does the same for a savepoint without SQL of its own. Its text is its name. */
    void checkSavepoint(String scope, String verb, Object savepoint) throws SQLException {
        if (!holder().hasCalled) return;
        holder().checkSavepoints(scope, verb + " \"" + savepoint.toString().replace("\"", "\"\"") + "\"");
    }

    /** Closes the connections that a called service has left open, which shows changes without a commit. */
    void closeHandles() {
        lock.lock();
        try {
            connections.forEach(HeldConnection::closeHandles);
        } finally {
            lock.unlock();
        }
    }

    /** True if one of the own transactions of this part has written. */
    boolean hasWritten(TxcTransaction own) throws SQLException {
        lock.lock();
        try {
            for (HeldConnection held : connections) {
                if (!isOver() && held instanceof JdbcBranch branch && branch.hasWritten(own)) return true;
            }
            return false;
        } finally {
            lock.unlock();
        }
    }

    /**
     * The further calls of a helper would be refused, and only half of its work would commit. A task that has delivered
     * its result needs a moment to leave the context.
     */
    private void awaitHelpers() {
        helpers.remove(Thread.currentThread());
        for (long start = System.nanoTime(); !helpers.isEmpty() && isActive(); LockSupport.parkNanos(100_000)) {
            if (System.nanoTime() - start < HELPER_WAIT_NANOS) continue;
            setRollbackOnly(new IllegalStateException("a task that has called a service for this transaction is still "
                    + "running: wait for it before the commit"));
        }
    }

    // --- the end

    @Override
    public void commit() throws RollbackException, HeuristicMixedException, SystemException {
        awaitHelpers();
        lock.lock();
        try {
            checkCanEnd();
            try {
                beforeCompletion();
                end(isActive() && status.compareAndSet(STATUS_ACTIVE, STATUS_PREPARING));
            } finally {
                complete();
            }
            switch (outcome.code()) {
                case Libtxcoord.OK -> { }
                case Libtxcoord.ROLLED_BACK -> throw rolledBack("was rolled back");
                case Libtxcoord.MIXED, Libtxcoord.HAZARD -> throw mixed();
                default -> throw new OutcomeUnknownException(toString(), outcome.error());
            }
        } finally {
            lock.unlock();
        }
    }

    @Override
    public void rollback() throws SystemException {
        lock.lock();
        try {
            checkCanEnd();
            if (threads.get() > 0 && manager.current() != this) {
                abort(new IllegalStateException("another thread has rolled the transaction back"));
            } else {
                try {
                    end(false);
                } finally {
                    complete();
                }
            }
            if (outcome.code() != Libtxcoord.ROLLED_BACK) throw because(new SystemException(damage()), mixed());
        } finally {
            lock.unlock();
        }
    }

    /** Rolls back from outside, after any running commit, and leaves the completion to the transaction's thread. */
    void abort(Throwable cause) {
        lock.lock();
        try {
            if (!isOpen(status.get()) || callingBack > 0) return;
            setRollbackOnly(cause);
            status.set(STATUS_ROLLING_BACK); // No further statement may start after the cancellation.
            cancelStatements(cause);
            for (Branch branch : branches.values()) {
                if (branch instanceof XaBranch xa) {
                    xa.postponeRollback();
                    // The program may have abandoned the transaction.
                    postponed.add(CLEANER.register(this, xa::catchUp));
                }
            }
            end(false);
        } finally {
            lock.unlock();
        }
    }

    void cancelStatements(Throwable cause) {
        for (HeldConnection held : connections) catchAndLog(held::cancelStatement);
    }

    /** Ends the shared transaction of a batch, unless it has an outcome. It has no synchronizations. */
    void conclude(boolean commit) {
        lock.lock();
        TxcTransaction previous = manager.associate(this); // An end from outside would discard the connections.
        try {
            end(commit && isActive() && status.compareAndSet(STATUS_ACTIVE, STATUS_PREPARING));
        } finally {
            manager.associate(previous);
            lock.unlock();
        }
    }

    /** Aborts a transaction that has timed out, if that needs no wait. Returns false otherwise. */
    boolean abortIfUnused() {
        if (!lock.tryLock()) return false;
        try {
            if (!branches.isEmpty() || !connections.isEmpty() || hasCalled || joined() != null) return false;
            abort(new TimeoutException("the time-out has passed"));
            return true;
        } finally {
            lock.unlock();
        }
    }

    /** A synchronization can register further ones and enlist resources. Interposed ones come last. */
    private void beforeCompletion() {
        if (!isActive() || ordinary.isEmpty() && interposed.isEmpty()) return;
        // The callbacks run in this transaction, also if the caller's thread has none or another one.
        TxcTransaction previous = manager.associate(this);
        callingBack++;
        try {
            for (int i = 0, j = 0; isActive() && (i < ordinary.size() || j < interposed.size());) {
                (i < ordinary.size() ? ordinary.get(i++) : interposed.get(j++)).beforeCompletion();
            }
        } catch (Throwable e) {
            rollbackCause.compareAndSet(null, e);
            setRollbackOnly(e);
        } finally {
            callingBack--;
            manager.associate(previous);
        }
    }

    /** Commits or rolls back, unless the transaction has an outcome, and releases the connections. */
    private void end(boolean commit) {
        if (outcome != null) return;
        if (!commit) status.set(STATUS_ROLLING_BACK);
        outcome = new Libtxcoord.Outcome(Libtxcoord.UNKNOWN, null);
        callingBack++;
        try {
            outcome = isLocal() ? endLocal(commit) : endGlobal(commit);
        } catch (RuntimeException | Error e) {
            outcome = new Libtxcoord.Outcome(Libtxcoord.UNKNOWN, new SQLException(e));
            throw e;
        } finally {
            for (Branch branch : branches.values()) catchAndLog(() -> branch.release(tx.reusable.contains(branch)));
            releaseLocalConnections();
            afterRelease.forEach(this::catchAndLog);
            callingBack--;
            status.set(switch (outcome.code()) {
                case Libtxcoord.OK -> joined() == null ? STATUS_COMMITTED : STATUS_UNKNOWN;
                case Libtxcoord.ROLLED_BACK -> STATUS_ROLLEDBACK;
                default -> STATUS_UNKNOWN;
            });
            manager.forget(this);
        }
    }

    /** The release rolls back each local connection that has not committed. The caller holds the lock. */
    void releaseLocalConnections() {
        for (HeldConnection held : connections) {
            if (held instanceof LocalConnection) catchAndLog(() -> held.release(true));
        }
        connections.removeIf(LocalConnection.class::isInstance);
    }

    private Libtxcoord.Outcome endLocal(boolean commit) {
        SQLException refusal = within == null ? null : within.ended(this, commit, rollbackCause.get());
        if (commit && refusal != null) return new Libtxcoord.Outcome(Libtxcoord.ROLLED_BACK, refusal);
        if (commit && main != null) return main.commit();
        return new Libtxcoord.Outcome(commit ? Libtxcoord.OK : Libtxcoord.ROLLED_BACK, null);
    }

    Libtxcoord.Outcome endGlobal(boolean commit) {
        Throwable cause = rollbackCause.get();
        if (!commit && joined() != null && cause != null) tx.respond(null, 500, cause);
        FailedStatement failed = lastFailure;
        if (!commit && failed != null && failed.explains(cause)) tx.explain(failed.rm(), failed.error());
        Libtxcoord.Outcome result = commit ? tx.commit() : tx.rollback(cause == null ? null : cause.toString());
        // Without a request to commit, the rollback is certain even if a resource manager has not confirmed it.
        // The codes below OK are errors.
        if (!commit && result.code() <= Libtxcoord.OK) return new Libtxcoord.Outcome(Libtxcoord.ROLLED_BACK, null);
        if (result.code() != Libtxcoord.ROLLED_BACK) return result;
        for (Branch branch : branches.values()) {
            if (branch instanceof JdbcBranch jdbc && jdbc.unknownFailure != null) {
                return new Libtxcoord.Outcome(Libtxcoord.ROLLED_BACK, jdbc.unknownFailure);
            }
        }
        return result;
    }

    void complete() {
        completed = true;
        if (manager.current() == this) manager.associate(null);
        rollBackPostponed();
        for (Synchronization one : interposed) catchAndLog(() -> one.afterCompletion(status.get()));
        for (Synchronization one : ordinary) {
            if (within != null && status.get() == STATUS_COMMITTED && !managesSession(one)) {
                within.hooks.add(one::afterCompletion);
            } else {
                catchAndLog(() -> one.afterCompletion(status.get()));
            }
        }
        // The program may keep this transaction for long, and these collections can hold all the entities of JPA.
        resources.clear();
        interposed.clear();
        ordinary.clear();
    }

    /** A provider of JPA must hear of the commit at once, or its session cannot begin the next transaction. */
    private static boolean managesSession(Synchronization one) {
        return SESSION_MANAGERS.stream().anyMatch(one.getClass().getName()::startsWith);
    }

    void rollBackPostponed() {
        for (Cleaner.Cleanable rollback : postponed) catchAndLog(rollback::clean);
    }

    /** A failure after the outcome must not hide that outcome from the program. */
    void catchAndLog(Runnable action) {
        try {
            action.run();
        } catch (Throwable e) {
            LOG.log(System.Logger.Level.WARNING, "a callback failed at the end of " + this, e);
        }
    }

    // --- errors

    void checkActive() throws RollbackException {
        if (isActive()) return;
        if (completed || !isRollbackOnly()) throw ended();
        throw rolledBack("can only be rolled back");
    }

    void checkActiveOrRollbackOnly() {
        if (completed) throw ended();
        if (!isActive() && !isRollbackOnly()) throw ended();
    }

    private void checkCanEnd() {
        if (callingBack > 0) throw new IllegalStateException("a callback cannot end " + this + ": use setRollbackOnly");
        if (!completed) return;
        if (manager.current() == this) manager.associate(null);
        throw ended();
    }

    /** Returns the error for a resource that a local transaction cannot have, and leaves only a rollback. */
    SQLException refuseAsLocal(String resource) {
        SQLException e = confinement != null ? confinement.refuseWrite(null)
                : new SQLException("a local transaction cannot use " + resource + ", and must now roll back: "
                        + "put @GlobalTransactional on the method that begins the transaction", "25000");
        setRollbackOnly(e);
        return e;
    }

    /** The error for work that comes too late. */
    SQLException over() {
        getStatus(); // This call notes a time-out as the cause.
        if (!completed && rollbackCause.get() instanceof TimeoutException cause) {
            return new SQLTimeoutException(this + " has timed out: roll it back", "25000", cause);
        }
        String what = completed ? " has ended: call getConnection again" : " has timed out or ended: roll it back";
        return new SQLException(this + what, "25000", rollbackCause.get());
    }

    private IllegalStateException ended() {
        return new IllegalStateException(this + " is ending or has ended");
    }

    private RollbackException rolledBack(String what) {
        Throwable cause = outcome != null && outcome.error() != null ? outcome.error() : rollbackCause.get();
        String why = cause == null ? "the program has marked it for rollback" : cause.getMessage();
        if (!(cause instanceof SQLTransientException) && TxcTransactionManager.isRetryable(cause)) {
            cause = new SQLTransactionRollbackException(why, "40000", cause); // For example, a flush has failed.
        }
        return because(new RollbackException(this + " " + what + ": " + why), cause);
    }

    /** Also marks the transaction for rollback, because the work of a failed resource is missing from it. */
    SystemException failure(String what, Exception cause) {
        setRollbackOnly(cause);
        String why = cause instanceof XAException xa ? "XA code " + xa.errorCode : cause.getMessage();
        return because(new SystemException(what + ": " + why), cause);
    }

    private HeuristicMixedException mixed() {
        return because(new HeuristicMixedException(damage()), outcome.error());
    }

    private String damage() {
        return this + " may be committed in part, so compare the data: " + outcome.error().getMessage();
    }

    private static <T extends Exception> T because(T exception, Throwable cause) {
        exception.initCause(cause);
        return exception;
    }

    /** Returns the gtrid of a global transaction. */
    @Override
    public String toString() {
        return isLocal() ? "local transaction " + localNumber : tx.gtrid;
    }
}
