// SPDX-License-Identifier: Apache-2.0
package txcoord;

import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.InvalidTransactionException;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.SystemException;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.TransactionSynchronizationRegistry;
import jakarta.transaction.UserTransaction;
import java.sql.Connection;
import java.sql.SQLException;
import java.sql.SQLFeatureNotSupportedException;
import java.util.Collections;
import java.util.IdentityHashMap;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledExecutorService;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.ReadWriteLock;
import java.util.concurrent.locks.ReentrantReadWriteLock;
import java.util.function.BooleanSupplier;
import java.util.function.IntConsumer;
import javax.sql.DataSource;
import javax.transaction.xa.XAResource;

/**
 * A JTA transaction manager that needs no log, no node name and no recovery in the program. The coordinator logs the
 * decisions, and the agents finish the transactions of a JVM that has died. All threads can share one manager.
 *
 * <p>The default time-out is 60 seconds. After it, the manager rolls the transaction back and frees its connections.
 * The thread stays in the transaction until it calls {@link #commit} or {@link #rollback}. The synchronizations run
 * in that call. If an XA resource is still enlisted at the time-out, its rollback also waits for that call.
 *
 * <p>The manager loads libtxcoord from its jar, unless the environment variable {@code TXCOORD_LIBRARY} names a file. A
 * commit does not pin a virtual thread to its carrier, and an interrupt does not end it.
 *
 * <p>The time-out also runs while a transaction is suspended, or waits for its pool. It cancels a running statement,
 * and another try is then safe. A commit without an answer throws {@link OutcomeUnknownException} ten seconds after the
 * time-out. Synchronizations get {@link Status#STATUS_UNKNOWN} after an unknown or a mixed outcome. If the program's
 * own SQL has ended a branch, {@link #rollback} throws a SystemException whose cause is a HeuristicMixedException.
 */
public final class TxcTransactionManager
        implements TransactionManager, UserTransaction, TransactionSynchronizationRegistry, AutoCloseable {
    private static final int DEFAULT_SECONDS = 60, MAX_SECONDS = Integer.MAX_VALUE / 1000;
    private static final TransactionOptions RECORDED =
            new TransactionOptions(TransactionOptions.Isolation.DEFAULT, false, true);

    final XaRegistry registry = new XaRegistry();

    private final ThreadLocal<TxcTransaction> current = new ThreadLocal<>();
    private final ThreadLocal<JoinedCall> served = new ThreadLocal<>();
    /** The context that the thread has entered. Threads do not inherit it, because those of a pool serve many. */
    private final ThreadLocal<TransactionContext> entered = new ThreadLocal<>();
    private final TransactionContext aloneContext = new TransactionContext(this, null, true, null);
    private final Batches batches = new Batches(this);
    private volatile BooleanSupplier isJob = () -> false;
    private volatile boolean expectsCalls;
    /** In seconds; 0 is the default. */
    private final ThreadLocal<Integer> timeout = ThreadLocal.withInitial(() -> 0);
    /** The transactions that have no outcome yet. */
    private final Set<TxcTransaction> open = ConcurrentHashMap.newKeySet();
    /** The open transactions for which the timer has started a rollback. */
    private final Set<TxcTransaction> expiring = ConcurrentHashMap.newKeySet();
    private final ScheduledExecutorService timer = Executors.newSingleThreadScheduledExecutor(this::daemon);
    /** Calls of the client hold the read lock, so that close cannot destroy the client during a call. */
    private final ReadWriteLock clientLock = new ReentrantReadWriteLock();
    private final String endpoints;
    /** The latest attempt to connect, which all threads share. Null after close. */
    private volatile CompletableFuture<Libtxcoord.Client> client;

    /**
     * Connects to the coordinator that the environment names: in the file of {@code TXCOORD_CONFIG}, or else in
     * {@code TXCOORD}.
     *
     * @throws SystemException if no coordinator is named, or if no replica answers within 5 seconds
     */
    public TxcTransactionManager() throws SystemException {
        this(null);
    }

    /**
     * Connects to the coordinator. For TCP, the environment variables {@code TXCOORD_KEY} and {@code TXCOORD_KEYRING}
     * name the files of the keys, or else the file of {@code TXCOORD_CONFIG} does.
     *
     * @param endpoints the endpoints of the replicas, separated by commas, or null for those of the environment
     * @throws SystemException if no replica answers within 5 seconds
     */
    public TxcTransactionManager(String endpoints) throws SystemException {
        this(endpoints, CompletableFuture.completedFuture(await(connect(endpoints))));
    }

    private TxcTransactionManager(String endpoints, CompletableFuture<Libtxcoord.Client> client) {
        this.endpoints = endpoints;
        this.client = client;
        timer.scheduleWithFixedDelay(this::abortTimedOut, 1, 1, TimeUnit.SECONDS);
    }

    /**
     * Makes a manager without waiting for the coordinator, so that a program can start while txcoord is down. If the
     * attempt to connect fails, the manager logs a warning, and the next global transaction tries again.
     *
     * @param endpoints as for the constructor
     * @return a manager that the caller must close
     */
    public static TxcTransactionManager connectInBackground(String endpoints) {
        CompletableFuture<Libtxcoord.Client> attempt = connect(endpoints);
        attempt.exceptionally(failure -> {
            System.getLogger("txcoord").log(System.Logger.Level.WARNING,
                    "only local transactions work until txcoord answers: " + failure.getCause().getMessage());
            return null;
        });
        return new TxcTransactionManager(endpoints, attempt);
    }

    /**
     * Wraps a pool of ordinary connections, not XA connections, to PostgreSQL, MariaDB or MySQL.
     *
     * <p>In a transaction, the first {@code getConnection} takes a connection from the pool and enlists it. Later calls
     * share this connection. It returns to the pool when the transaction ends, which also closes its statements. Until
     * then it refuses {@code commit}, {@code rollback} and {@code setAutoCommit(true)}, also as SQL. Its isolation
     * level is the pool's. Outside of a transaction, {@code getConnection} gives a connection as the pool has it.
     *
     * <p>A connection that was taken in a transaction runs statements only in that transaction. A connection that was
     * taken outside of transactions runs statements only outside of them. A driver that reconnects by itself is
     * refused.
     *
     * <p>Several pools can have the same {@code rm} if their connections are alike. A transaction then takes its one
     * connection from the pool that it uses first.
     *
     * <p>A refusal rolls the transaction back, even if the program catches it. An Array, a large object and the result
     * of {@code unwrap} to a class are not guarded, so do not use them after the transaction. A pool that is set to
     * read-only begins read-only branches, which cost no marker, no prepare and no fsync.
     *
     * <p>In MariaDB and MySQL, a pool without autocommit must not test its connections with a query that reads a table,
     * because that begins a local transaction. The manager aborts a connection after a time-out, or if its state is
     * unknown. HikariCP, DBCP and Tomcat's pool replace it, but Tomcat 10.1.34 needs {@code testOnBorrow} for that, and
     * MariaDbPoolDataSource of Connector/J 2.7 can run out of connections. After a switchover, HikariCP and Tomcat's
     * pool replace all their connections. In other pools, each try ends one.
     *
     * <p>The comparison of two pools with the same name cannot see what a wrapper sets at each checkout. After a pool's
     * first local transaction, a fifth of its connections is reserved for local work, which thus goes on while txcoord
     * is slow.
     *
     * @param rm the name of the resource manager in its agent's configuration
     * @param pool the source of the connections; the caller closes it after this manager
     * @return a data source that all threads can share
     * @throws IllegalArgumentException if the pool is a routing data source
     */
    public DataSource dataSource(String rm, DataSource pool) {
        return new EnlistingDataSource(this, rm, pool, false, true);
    }

    /**
     * Wraps the pool of a read replica. Every transaction may read from it, and none commits there. These reads do not
     * show the transaction's own changes.
     *
     * @param rm the name of the primary database, for messages
     * @param pool the source of the connections; the caller closes it after this manager
     * @param setsReadOnly a read-only transaction calls the connection's {@code setReadOnly}, which costs round trips
     *     in MySQL; a pool that is always read-only does not need that
     * @return a data source that all threads can share
     */
    public DataSource replica(String rm, DataSource pool, boolean setsReadOnly) {
        return new EnlistingDataSource(this, rm, pool, true, setsReadOnly);
    }

    /**
     * Wraps a factory of XA connections, so that {@link Transaction#enlistResource} accepts its resources. The
     * wrapper enlists nothing by itself. Use {@link #register} to check that the agent reaches the same server.
     *
     * <p>Enlist the XAResource of a session in each transaction, before the session sends or receives. If the resource
     * fails its commit with XAER_RMERR or a rollback code, the manager repeats the call. If that does not commit the
     * branch, the manager throws a HeuristicMixedException.
     * If a commit in one phase fails with XAER_RMERR or XAER_RMFAIL, the outcome is unknown.
     * If the agent's commit fails with XAER_RMERR and the branch is gone, the outcome is a hazard.
     *
     * <p>No agent can end the session of a stopped program that has not prepared. ActiveMQ ignores the time-out, and
     * takes a received message back when it closes the silent connection ({@code wireFormat.maxInactivityDuration}).
     *
     * @param <T> the interface of the factory
     * @param rm the name of the resource manager in txagent.cfg
     * @param type {@code XAConnectionFactory.class} of either JMS package, or {@code XADataSource.class}
     * @param factory the driver's factory
     * @return a factory to use in its place
     * @throws SystemException if the factory is pgjdbc's, which inserts no commit markers
     */
    public <T> T xaFactory(String rm, Class<T> type, T factory) throws SystemException {
        XaRegistry.refuseUnsafe(factory);
        return type.cast(registry.wrap(Objects.requireNonNull(rm), factory, type));
    }

    /**
     * Checks that the program and the agent reach the same server. Call this method at the program's start. It prepares
     * a trial branch, which the agent must find and commit.
     *
     * <p>Afterwards {@link Transaction#enlistResource} also accepts each resource for which {@link XAResource#isSameRM}
     * is true. Some drivers answer false after the server has restarted, so prefer {@link #xaFactory}.
     *
     * @param rm the name of the resource manager in txagent.cfg
     * @param resource a resource that the program uses for nothing else; the manager keeps it for {@code isSameRM}
     * @param work a harmless write through this resource, because an empty branch cannot be prepared
     * @throws SystemException if no agent serves {@code rm}, or if the agent reaches another server
     */
    public void register(String rm, XAResource resource, TrialWork work) throws SystemException {
        XaRegistry.refuseUnsafe(resource);
        XaRegistry.tryOut(newTransaction(timeout.get(), RECORDED), rm, resource, work);
        registry.add(rm, resource);
    }

    /** Waits for running commits, rolls all other transactions back, and closes the session with the coordinator. */
    @Override
    public void close() {
        CompletableFuture<Libtxcoord.Client> closing;
        clientLock.writeLock().lock();
        try {
            closing = client;
            client = null;
        } finally {
            clientLock.writeLock().unlock();
        }
        if (closing == null) return;
        timer.shutdown();
        for (TxcTransaction tx : open) tx.abort(new IllegalStateException("the transaction manager was closed"));
        closing.thenAccept(Libtxcoord.Client::destroy);
    }

    @Override
    public void begin() throws NotSupportedException, SystemException {
        begin(TransactionOptions.DEFAULT);
    }

    /**
     * Begins a global transaction with options, and makes it the thread's transaction.
     *
     * @param options the isolation level and the access mode. XA resources ignore them, but a serializable
     *     transaction can have none
     * @throws NotSupportedException if the thread already has a transaction
     * @throws SystemException if the manager is closed, or cannot open a session with the coordinator
     */
    public void begin(TransactionOptions options) throws NotSupportedException, SystemException {
        if (isInTransaction()) throw new NotSupportedException(alreadyInTransaction());
        if (served() != null || confinement() != null) {
            beginLocal(options);
            return;
        }
        BatchedCall call = batches.callToBegin();
        if (call == null) {
            claimForSeparateWork();
            associate(newTransaction(timeout.get(), options));
            return;
        }
        Turn turn = call.begin(globalTimeoutMs(timeout.get()), options);
        open.add(turn);
        associate(turn);
    }

    /** {@return the object with which the transactions of several threads share their commits} */
    public Batches batches() {
        return batches;
    }

    /**
     * Begins a local transaction, and makes it the thread's transaction. It is the driver's own transaction on the
     * first pool that it uses, and needs no daemon. It has a time-out only after {@link #setTransactionTimeout}.
     *
     * <p>A second database or an XA resource is refused, and the transaction can then only be rolled back. But a
     * read-only transaction may read further databases, whose servers then refuse writes.
     *
     * @param options the isolation level and the access mode; {@code recorded} has no effect
     * @throws NotSupportedException if the thread already has a transaction
     * @throws SystemException if the manager is closed
     */
    public void beginLocal(TransactionOptions options) throws NotSupportedException, SystemException {
        if (!isInTransaction()) claimForSeparateWork();
        openLocal(options);
    }

    private void openLocal(TransactionOptions options) throws NotSupportedException, SystemException {
        if (isInTransaction()) throw new NotSupportedException(alreadyInTransaction());
        checkOpen();
        associate(open(null, timeout.get() * 1000, options, null, confinement()));
    }

    private void claimForSeparateWork() throws SystemException {
        try {
            batches.claimForSeparateWork();
        } catch (SQLException e) {
            throw failure(e);
        }
    }

    /**
     * Declares that this program serves calls. A thread without a transaction context could then be working for a
     * caller, so its writes on the pools of {@link #dataSource} are refused. Run jobs and other requests
     * {@link #alone}.
     */
    public void expectCalls() {
        expectsCalls = true;
    }

    /**
     * Lets a framework tell which threads run {@link #alone}, although they have entered no context.
     *
     * @param isJob runs in such a thread before its statements and calls; true for a scheduled job, for example
     */
    public void recognizeJobs(BooleanSupplier isJob) {
        this.isJob = Objects.requireNonNull(isJob);
    }

    /**
     * Lets the thread work in the transaction of a caller, until the end of the call (doc/guide/services.md). The
     * thread can still begin and end transactions as usual, but none of them commits without the caller.
     *
     * @param ticket the text of the caller's {@link OutgoingCall#ticket}; null is refused
     * @param options the isolation level and the access mode of the whole call; the others have no effect
     * @return the call, which the thread must end with {@link JoinedCall#respond}
     * @throws NotSupportedException if the thread already has a transaction or serves a call, or before
     *     {@link #expectCalls}
     * @throws SystemException with a {@link JoinedCall.TicketException} as its cause, if the ticket is refused
     */
    public JoinedCall join(String ticket, TransactionOptions options) throws NotSupportedException, SystemException {
        if (isInTransaction()) throw new NotSupportedException(alreadyInTransaction());
        if (isServing()) throw new NotSupportedException("this thread already serves a call: end that first");
        if (!expectsCalls) throw new NotSupportedException("call expectCalls() at the start of a program that joins");
        JoinedCall call = new JoinedCall(ticket);
        call.part = newTransaction(globalTimeoutMs(timeout.get()), options, call);
        served.set(call);
        return call;
    }

    /**
     * Begins a local transaction that commits by itself, also in a called service. A framework needs that for numbers
     * that it keeps in a cache, because it would repeat them after a rollback. A batched call stays in its batch.
     *
     * @throws NotSupportedException if the thread already has a transaction
     * @throws SystemException if the manager is closed
     */
    public void beginAlone() throws NotSupportedException, SystemException {
        JoinedCall call = served();
        TransactionContext former = entered.get();
        served.remove();
        entered.set(aloneContext);
        try {
            openLocal(TransactionOptions.DEFAULT);
        } finally {
            entered.set(former);
            served.set(call);
        }
    }

    /** {@return true if the thread works in the transaction of a caller} */
    public boolean isServing() {
        return served() != null;
    }

    /**
     * Registers a hook for the outcome of the call that the thread serves. It runs once, after the call's end, in a
     * virtual thread and as in {@link #alone}. It never runs if the outcome stays unknown, or after {@link #close}.
     *
     * @param hook gets {@link Status#STATUS_COMMITTED} or {@link Status#STATUS_ROLLEDBACK}; an exception is logged
     * @throws IllegalStateException if the thread serves no call
     */
    public void afterCall(IntConsumer hook) {
        if (!isServing()) throw new IllegalStateException("this thread serves no call: test isServing");
        served().hooks.add(Objects.requireNonNull(hook));
    }

    /** Returns a code of txc_client_call_outcome. */
    int callOutcome(String receipt) {
        clientLock.readLock().lock();
        try {
            return client().callOutcome(receipt);
        } catch (SystemException closed) {
            return Libtxcoord.UNKNOWN;
        } finally {
            clientLock.readLock().unlock();
        }
    }

    /**
     * Runs work outside of the thread's transaction, and outside of the call that the thread serves. So the work
     * commits by itself, as an audit row must. It does not see the call's other changes, and must not need their rows.
     *
     * @param <T> the type of the result
     * @param work can begin transactions, and must end them
     * @return the result of the work
     * @throws Exception if the work throws it
     */
    public <T> T alone(Callable<T> work) throws Exception {
        batches.claimForSeparateWork();
        JoinedCall call = served();
        TxcTransaction suspended = associate(null);
        TransactionContext former = entered.get();
        served.remove();
        entered.set(aloneContext);
        try {
            return work.call();
        } finally {
            entered.set(former);
            served.set(call);
            associate(suspended);
        }
    }

    /** {@return the context of the thread's present work, with which that thread or another one calls services} */
    public TransactionContext context() {
        TxcTransaction tx = isServing() ? served().part : current();
        TransactionContext present = entered.get();
        if (tx != null && tx.confinement == null) return new TransactionContext(this, tx, tx.isLocal(), present);
        return present != null ? present.again() : new TransactionContext(this, null, isJob.getAsBoolean(), null);
    }

    /** {@return the context of work that belongs to no transaction, such as a job or a request without a ticket} */
    public TransactionContext aloneContext() {
        return aloneContext;
    }

    /** {@return true if the thread has a local transaction, which commits by itself} */
    public boolean isLocal() {
        TxcTransaction tx = current();
        return tx != null && tx.isLocal() && tx.within == null && tx.confinement == null;
    }

    /**
     * Sets a savepoint in the thread's transaction. A transaction with an XA resource cannot roll back to it.
     *
     * @return the savepoint, which ends with the transaction at the latest
     * @throws SQLException if a database refuses, or if the transaction can only be rolled back
     */
    public TransactionSavepoint setSavepoint() throws SQLException {
        TxcTransaction tx = required();
        return (tx.within == null ? tx : tx.within.part).setSavepoint(tx);
    }

    /**
     * Makes sure that the rest of the thread's transaction has an isolation level, or a stronger one. A framework calls
     * this for a method that asks for a level, and joins the transaction. A database that the transaction uses later is
     * checked at its first statement. A global transaction has SERIALIZABLE only if it has begun with that level.
     *
     * @param level DEFAULT asks for nothing
     * @throws SQLException if the transaction has a weaker level; it can then only be rolled back
     * @throws IllegalStateException if the thread has no transaction, and serves no call
     */
    public void requireIsolation(TransactionOptions.Isolation level) throws SQLException {
        (current() == null && isServing() ? served().part : required()).requireLevel(level);
    }

    /**
     * Commits the thread's transaction. Afterwards the thread has no transaction, whatever the outcome is.
     *
     * @throws RollbackException if nothing is committed. If its cause is a {@link java.sql.SQLTransientException}, the
     *     same work can succeed in a new transaction.
     * @throws HeuristicMixedException if a part has ended against the decision, or may have
     * @throws OutcomeUnknownException if the transaction may be committed
     */
    @Override
    public void commit() throws RollbackException, HeuristicMixedException, SystemException {
        required().commit();
    }

    @Override
    public void rollback() throws SystemException {
        required().rollback();
    }

    @Override
    public void setRollbackOnly() {
        required().setRollbackOnly();
    }

    /**
     * Makes sure that the thread's transaction never commits, also after a rollback to a savepoint.
     *
     * @param cause becomes the cause of the commit's exception, unless another failure came first
     */
    public void setRollbackOnly(Throwable cause) {
        required().setRollbackOnly(Objects.requireNonNull(cause));
    }

    @Override
    public int getStatus() {
        return current() == null ? Status.STATUS_NO_TRANSACTION : current().getStatus();
    }

    @Override
    public Transaction getTransaction() {
        return current();
    }

    @Override
    public void setTransactionTimeout(int seconds) throws SystemException {
        if (seconds < 0) throw new SystemException("the time-out is negative: give seconds, or 0 for the default");
        timeout.set(Math.min(seconds, MAX_SECONDS));
    }

    @Override
    public Transaction suspend() {
        return associate(null);
    }

    @Override
    public void resume(Transaction transaction) throws InvalidTransactionException {
        if (isInTransaction()) throw new IllegalStateException(alreadyInTransaction());
        associate(null); // Another thread may have completed this thread's transaction.
        if (transaction == null) return;
        if (transaction instanceof TxcTransaction tx && tx.manager == this && !tx.isCompleted()) {
            associate(tx);
        } else {
            throw new InvalidTransactionException(transaction + " has ended, or belongs to another manager");
        }
    }

    /**
     * {@return the gtrid of the thread's global transaction, a name for its local one, or null} A batched call that
     * asks for it runs alone.
     */
    @Override
    public Object getTransactionKey() {
        return current() == null ? null : current().key();
    }

    @Override
    public void putResource(Object key, Object value) {
        required().resources.put(Objects.requireNonNull(key), value);
    }

    @Override
    public Object getResource(Object key) {
        return required().resources.get(Objects.requireNonNull(key));
    }

    @Override
    public void registerInterposedSynchronization(Synchronization synchronization) {
        required().registerInterposed(synchronization);
    }

    @Override
    public int getTransactionStatus() {
        return getStatus();
    }

    @Override
    public boolean getRollbackOnly() {
        return required().isRollbackOnly();
    }

    /**
     * Asks the coordinator how a transaction has ended, for example after an {@link OutcomeUnknownException}. Waits up
     * to 10 seconds for the end. The outcome of a transaction with only one branch can stay unknown.
     *
     * @param gtrid the identifier of the transaction
     * @return {@link Status#STATUS_COMMITTED}, {@link Status#STATUS_ROLLEDBACK} or {@link Status#STATUS_UNKNOWN}
     * @throws HeuristicMixedException if a part has ended against the decision, or may have
     * @throws IllegalArgumentException if {@code gtrid} is not a valid transaction id
     * @throws SystemException if the manager is closed
     */
    public int getOutcome(String gtrid) throws HeuristicMixedException, SystemException {
        clientLock.readLock().lock();
        try {
            return switch (client().outcome(gtrid)) {
                case Libtxcoord.OK -> Status.STATUS_COMMITTED;
                case Libtxcoord.ROLLED_BACK -> Status.STATUS_ROLLEDBACK;
                case Libtxcoord.MIXED, Libtxcoord.HAZARD ->
                    throw new HeuristicMixedException(gtrid + " may be committed in part, so compare the data");
                case Libtxcoord.EINVAL -> throw new IllegalArgumentException(gtrid + " is not a valid transaction id");
                default -> Status.STATUS_UNKNOWN;
            };
        } finally {
            clientLock.readLock().unlock();
        }
    }

    /**
     * Tells whether a transaction that has failed can succeed in another try, by the rule of txc_error_is_retryable(3).
     * Call this method after the rollback. If the rollback has thrown an exception, pass that one.
     *
     * <p>Rules that look for a {@link java.sql.SQLTransientException} also find a lost session if the pool reports the
     * connection as closed, and a temporary failure of an ORM's last flush.
     *
     * @param failure an exception of a statement or of the commit, also inside those of a framework; can be null
     * @return true after a deadlock, a serialization failure or a lost connection, for example; false if the
     *     transaction has timed out, or if a part of it may be committed
     */
    public static boolean isRetryable(Throwable failure) {
        boolean isTemporary = false;
        Set<Throwable> seen = Collections.newSetFromMap(new IdentityHashMap<>());
        for (Throwable cause = failure; cause != null && seen.add(cause); cause = cause.getCause()) {
            if (cause instanceof HeuristicMixedException || cause instanceof OutcomeUnknownException) return false;
            if (cause instanceof TimeoutException) return false;
            isTemporary |= cause instanceof SQLException e && Libtxcoord.isRetryable(e);
        }
        return isTemporary;
    }

    /**
     * Closes a connection of {@link #dataSource}, and keeps its session from the next user of the pool. In a
     * transaction, the session ends after the commit or the rollback. Call this in place of a pool's own method, such
     * as HikariCP's evictConnection, which ignores a wrapped connection.
     *
     * @param connection an open connection
     * @throws SQLException if the connection is from another data source
     */
    public static void discard(Connection connection) throws SQLException {
        ConnectionHandle.discard(connection);
    }

    /**
     * Tells where the time of a transaction has gone, for a log of slow commits or for spans.
     *
     * @param transaction the result of {@link #getTransaction}, from before the commit or the rollback
     * @return null if the transaction is local, or has not ended
     */
    public static Timings timings(Transaction transaction) {
        return transaction instanceof TxcTransaction own ? own.timings() : null;
    }

    /**
     * Finds at the start of a program what would otherwise fail each of its global transactions. It takes a connection
     * only if the pool's settings name a mode that reconnects, and accepts a pool whose server does not answer.
     *
     * @param pool as for {@link #dataSource}
     * @throws SQLFeatureNotSupportedException if the pool's driver reconnects by itself
     */
    public static void checkPool(DataSource pool) throws SQLFeatureNotSupportedException {
        if (!MariaDbBranch.mayReconnect(Pools.settings(pool))) return;
        try (Connection connection = pool.getConnection()) {
            if (!connection.getMetaData().getDatabaseProductName().equals("PostgreSQL")) {
                MariaDbBranch.refuseReconnects(connection);
            }
        } catch (SQLFeatureNotSupportedException refusal) {
            throw refusal;
        } catch (SQLException e) {
            // Each transaction makes the same check.
        }
    }

    /** Returns the thread's transaction, or null. Another thread, or the time-out, may have ended it. */
    TxcTransaction current() {
        return current.get();
    }

    /** Returns the call that the thread serves, or null. */
    JoinedCall served() {
        return served.get();
    }

    boolean expectsCalls() {
        return expectsCalls;
    }

    /** For a thread without a transaction: returns its context if that forbids writes, and otherwise null. */
    TransactionContext confinement() {
        if (isServing() || !expectsCalls && entered.get() == null) return null;
        TransactionContext context = entered.get() != null ? entered.get() : context();
        return context.forbidsWrites() ? context : null;
    }

    /** Replaces the context that the thread has entered, and returns the previous one. Both can be null. */
    TransactionContext enter(TransactionContext context) {
        TransactionContext previous = entered.get();
        entered.set(context);
        TxcTransaction left = previous == null ? null : previous.global();
        if (left != null && !hasEntered(left)) left.helpers.remove(Thread.currentThread());
        return previous;
    }

    boolean hasEntered(TxcTransaction tx) {
        return enteredTransaction() == tx;
    }

    /** Returns the global transaction of another thread whose context this thread has entered, or null. */
    TxcTransaction enteredTransaction() {
        return entered.get() == null ? null : entered.get().global();
    }

    /** Makes the part the thread's transaction, so that the thread can end it. */
    void endServing(TxcTransaction part) {
        served.remove();
        associate(part);
    }

    /** Begins a global transaction that belongs to no thread. */
    TxcTransaction newTransaction(int seconds, TransactionOptions options) throws SystemException {
        return newTransaction(globalTimeoutMs(seconds), options, null);
    }

    /** Begins the transaction of a batch, or of a call that runs alone. */
    TxcTransaction newShared(int timeoutMs, TransactionOptions options) throws SystemException {
        return newTransaction(timeoutMs, options, null);
    }

    private static int globalTimeoutMs(int seconds) {
        return 1000 * (seconds == 0 ? DEFAULT_SECONDS : seconds);
    }

    private TxcTransaction newTransaction(int timeoutMs, TransactionOptions options, JoinedCall joined)
            throws SystemException {
        clientLock.readLock().lock();
        try {
            return open(client(), timeoutMs, options, joined, null);
        } finally {
            clientLock.readLock().unlock();
        }
    }

    private TxcTransaction open(Libtxcoord.Client client, int timeoutMs, TransactionOptions options, JoinedCall joined,
            TransactionContext confinement) throws SystemException {
        try {
            TxcTransaction tx = new TxcTransaction(this, client, timeoutMs, options, joined, confinement);
            if (tx.within != null) tx.within.begun(tx);
            open.add(tx);
            return tx;
        } catch (SQLException e) {
            throw failure(e);
        }
    }

    /** Replaces the thread's transaction, and returns the previous one. Both can be null. */
    TxcTransaction associate(TxcTransaction tx) {
        TxcTransaction previous = current();
        if (previous == tx) return previous;
        if (tx != null) tx.threads.incrementAndGet();
        if (previous != null) previous.threads.decrementAndGet();
        current.set(tx);
        return previous;
    }

    void forget(TxcTransaction tx) {
        open.remove(tx);
    }

    /** Each rollback gets its own thread, because it can wait for a statement or for a resource manager. */
    private void abortTimedOut() {
        expiring.retainAll(open);
        for (TxcTransaction tx : open) {
            boolean hasTimedOut = tx.getStatus() == Status.STATUS_MARKED_ROLLBACK && tx.hasTimedOut();
            if (!hasTimedOut || expiring.contains(tx)) continue;
            if (tx.abortIfUnused()) continue; // In a burst, a thread for each waiter would exhaust the system.
            try {
                daemon(() -> tx.abort(new TimeoutException("the time-out has passed"))).start();
            } catch (OutOfMemoryError e) {
                return; // The system has no further thread now. An exception would stop the timer for good.
            }
            expiring.add(tx);
        }
    }

    private Thread daemon(Runnable work) {
        Thread thread = new Thread(work, "txcoord time-outs");
        thread.setDaemon(true);
        return thread;
    }

    /** The caller holds the read lock. */
    private Libtxcoord.Client client() throws SystemException {
        checkOpen();
        synchronized (clientLock) {
            if (client.isCompletedExceptionally()) client = connect(endpoints);
        }
        return await(client);
    }

    private static CompletableFuture<Libtxcoord.Client> connect(String endpoints) {
        return CompletableFuture.supplyAsync(() -> {
            try {
                return new Libtxcoord.Client(endpoints);
            } catch (SQLException e) {
                throw new CompletionException(e);
            }
        }, Libtxcoord.WORKERS);
    }

    private static Libtxcoord.Client await(CompletableFuture<Libtxcoord.Client> attempt) throws SystemException {
        try {
            return attempt.join();
        } catch (CompletionException e) {
            throw failure(e.getCause());
        }
    }

    private void checkOpen() throws SystemException {
        if (client == null) throw new SystemException("the transaction manager is closed");
    }

    boolean isInTransaction() {
        return current() != null && !current().isCompleted();
    }

    private String alreadyInTransaction() {
        return "this thread is in " + current() + ": end or suspend it first";
    }

    private TxcTransaction required() {
        if (current() == null) throw new IllegalStateException("this thread has no transaction: call begin first");
        return current();
    }

    private static SystemException failure(Throwable cause) {
        return (SystemException) new SystemException(cause.getMessage()).initCause(cause);
    }
}
