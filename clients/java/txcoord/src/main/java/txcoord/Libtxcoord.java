// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_BYTE;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.nio.charset.StandardCharsets.UTF_8;
import static txcoord.Downcalls.sized;
import static txcoord.Downcalls.string;

import java.io.IOException;
import java.lang.foreign.Arena;
import java.lang.foreign.Linker;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.SymbolLookup;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.CharBuffer;
import java.nio.charset.CodingErrorAction;
import java.sql.SQLException;
import java.sql.SQLNonTransientException;
import java.sql.SQLTransientException;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.function.ToIntFunction;
import java.util.function.UnaryOperator;
import javax.transaction.xa.Xid;

/** All calls of the C library. */
final class Libtxcoord {
    /** Some values of txc_codes.h. */
    static final int OK = 0, ROLLED_BACK = 1, MIXED = 2, HAZARD = 3, UNKNOWN = 4, PENDING = 5, EINVAL = -1, ERM = -9,
            ECALL = -14;
    /** The places of some fields in txc_tx_options_t, counted in integers. */
    private static final int NAME = 6, TRACEPARENT = 8, INDEPENDENT_CALLS = 17;
    /** TXC_DEFAULT_WAIT, as a signed number. */
    private static final int DEFAULT_WAIT = -2;
    private static final String SONAME = "libtxcoord.so.3";

    /** Platform threads for the work that runs beside the caller's. They end when they are idle. */
    static final Executor WORKERS = Executors.newCachedThreadPool(
            Thread.ofPlatform().name("txcoord worker").daemon().inheritInheritableThreadLocals(false).factory());

    private static final Functions C = load();

    private Libtxcoord() {}

    /** Takes the file that the user names, or else the one in the jar, or else the system's. */
    @SuppressWarnings("restricted")
    private static Functions load() {
        String file = System.getenv("TXCOORD_LIBRARY");
        try (NativeFiles own = file == null ? NativeFiles.extract(Libtxcoord.class, "library") : null) {
            if (ADDRESS.byteSize() != Long.BYTES) throw new UnsatisfiedLinkError("this JVM does not have 64 bits");
            if (file == null) file = own == null ? SONAME : own.path("lib/" + SONAME).toString();
            SymbolLookup library = SymbolLookup.libraryLookup(file, Arena.global());
            Functions functions = Downcalls.bind(Functions.class, library.or(Linker.nativeLinker().defaultLookup()));

            // The last error belongs to the carrier, which a virtual thread could leave while this function is linked.
            functions.txc_last_error();
            return functions;
        } catch (IllegalCallerException e) {
            String text = "txcoord calls a C library: start Java with --enable-native-access=ALL-UNNAMED";
            throw (UnsatisfiedLinkError) new UnsatisfiedLinkError(text).initCause(e);
        } catch (IOException | IllegalArgumentException | UnsatisfiedLinkError e) {
            String text = "cannot load libtxcoord. " + NativeFiles.SUPPORT + " TXCOORD_LIBRARY can name another file.";
            throw (UnsatisfiedLinkError) new UnsatisfiedLinkError(text).initCause(e);
        }
    }

    /** The functions of txc_batcher.h, for {@link Batcher}. */
    interface BatcherFunctions {
        MemorySegment txc_batcher_new();
        void txc_batcher_destroy(MemorySegment batcher);
        int txc_batcher_step(MemorySegment batcher, int event, long call, String kind, long nowMs);
        MemorySegment txc_batcher_orders(MemorySegment batcher);
        long txc_batcher_wake_ms(MemorySegment batcher);
        BatchCounts txc_batcher_counts(MemorySegment batcher);
    }

    static BatcherFunctions batcherFunctions() {
        return C;
    }

    private interface Functions extends BatcherFunctions {
        void free(MemorySegment memory);
        MemorySegment txc_client_new_sized(String endpoints, MemorySegment options, long size);
        void txc_client_destroy(MemorySegment client);
        int txc_client_outcome(MemorySegment client, String gtrid, int timeoutMs);
        int txc_client_call_outcome(MemorySegment client, String receipt);
        NativeError txc_last_error();
        int txc_error_is_retryable(MemorySegment error);
        int txc_retry_pause_ms(int tries, int leftMs);
        MemorySegment txc_tx_begin_sized(MemorySegment client, MemorySegment options, long size);
        void txc_tx_destroy(MemorySegment tx);
        MemorySegment txc_tx_gtrid(MemorySegment tx);
        NativeError txc_tx_error(MemorySegment tx);
        int txc_tx_set_rollback_only(MemorySegment tx, String reason);
        int txc_tx_enlist_start_sized(MemorySegment tx, String rm, byte[] connection, long size);
        int txc_tx_enlist_wrote(MemorySegment tx, String rm);
        int txc_tx_commit_start(MemorySegment tx, int waitMs);
        void txc_tx_explain(MemorySegment tx, MemorySegment error);

        int txc_tx_rollback_start(MemorySegment tx);
        int txc_tx_step(MemorySegment tx, MemorySegment steps);
        int txc_tx_step_wait(MemorySegment tx, MemorySegment steps);
        int txc_client_fd(MemorySegment client);
        MemorySegment txc_client_ready(MemorySegment client);
        MemorySegment txc_tx_join_sized(MemorySegment client, String ticket, MemorySegment options, long size);
        int txc_tx_begin_request(MemorySegment tx, String method, String url, byte[] body, long size, String name,
                String optional, String idempotencyKey, MemorySegment ticket);
        int txc_tx_take_response(MemorySegment tx, String ticket, int status, String receipt);
        int txc_tx_check_savepoints(MemorySegment tx, String scope, String sql);
        int txc_tx_respond(MemorySegment tx, String method, int status, MemorySegment failure);
        int txc_response_status(int status, int code);
        int txc_tx_is_rollback_only(MemorySegment tx);
        int txc_tx_isolation(MemorySegment tx);
        MemorySegment txc_tx_timings(MemorySegment tx);
        int txc_tx_detach_start(MemorySegment tx);
        int txc_tx_detach(MemorySegment tx, MemorySegment receipt);
        int txc_tx_has_ended(MemorySegment tx);
        int txc_tx_must_discard(MemorySegment tx, String rm);
        MemorySegment txc_sql_ending_command(String sql, int backslashesEscape);
    }

    /** A txc_client_t. No thread may use it during or after {@link #destroy}. */
    static final class Client {
        private final MemorySegment client;
        private final Poller poller;

        Client(String endpoints) throws SQLException {
            try (Arena arena = Arena.ofConfined()) {
                // A transaction that waits for its pool is open, too, so only the memory limits max_transactions.
                MemorySegment options = arena.allocateFrom(JAVA_INT, 0, Integer.MAX_VALUE);
                client = C.txc_client_new_sized(endpoints, options, options.byteSize());
                if (client == null) throw exception(C.txc_last_error());
            }
            poller = new Poller(C.txc_client_fd(client), () -> C.txc_client_ready(client));
        }

        Tx begin(int timeoutMs, TransactionOptions wanted) throws SQLException {
            try (Arena arena = Arena.ofConfined()) {
                // In txc_tx_options_t, 0 is each field's default.
                MemorySegment options = arena.allocate(Integer.BYTES * (INDEPENDENT_CALLS + 1), Long.BYTES);
                options.setAtIndex(JAVA_INT, 0, timeoutMs);
                options.setAtIndex(JAVA_INT, 1, wanted.isolation().inLibrary);
                options.setAtIndex(JAVA_INT, 4, wanted.recorded() ? 1 : 0);
                options.setAtIndex(JAVA_INT, INDEPENDENT_CALLS, wanted.independentCalls() ? 1 : 0);
                if (wanted.name() != null) {
                    options.set(ADDRESS, Integer.BYTES * NAME, arena.allocateFrom(wanted.name()));
                }
                if (wanted.traceparent() != null) {
                    options.set(ADDRESS, Integer.BYTES * TRACEPARENT, arena.allocateFrom(wanted.traceparent()));
                }

                MemorySegment tx = C.txc_tx_begin_sized(client, options, options.byteSize());
                if (tx == null) throw exception(C.txc_last_error());
                return new Tx(tx, poller, null);
            }
        }

        /** The call waits for the coordinator, which must not pin a virtual thread. */
        Tx join(JoinedCall call, int timeoutMs, TransactionOptions wanted) throws SQLException {
            CompletableFuture<Tx> joined = new CompletableFuture<>();
            Runnable join = () -> {
                try {
                    joined.complete(joinHere(call, new int[] {timeoutMs, wanted.isolation().inLibrary, 0, 0, 0}));
                } catch (Throwable e) {
                    joined.completeExceptionally(e);
                }
            };
            (isVirtual() ? WORKERS : (Executor) Runnable::run).execute(join);
            try {
                return joined.join();
            } catch (CompletionException e) {
                throw e.getCause() instanceof SQLException own ? own : new SQLException(e.getCause());
            }
        }

        private Tx joinHere(JoinedCall call, int[] options) throws SQLException {
            try (Arena arena = Arena.ofConfined()) {
                MemorySegment struct = arena.allocateFrom(JAVA_INT, options);
                MemorySegment tx = C.txc_tx_join_sized(client, call.ticket, struct, struct.byteSize());
                if (tx != null) return new Tx(tx, poller, call);
            }
            NativeError error = C.txc_last_error();
            throw new JoinedCall.TicketException(error.text(), responseStatus(0, error.code()));
        }

        int outcome(String gtrid) {
            if (!isVirtual()) return C.txc_client_outcome(client, gtrid, DEFAULT_WAIT);
            return CompletableFuture.supplyAsync(() -> C.txc_client_outcome(client, gtrid, DEFAULT_WAIT), WORKERS)
                    .join();
        }

        /** Only for a platform thread. */
        int callOutcome(String receipt) {
            return C.txc_client_call_outcome(client, receipt);
        }

        void destroy() {
            poller.close();
            try (Arena arena = Arena.ofConfined()) {
                C.txc_client_destroy(arena.allocateFrom(ADDRESS, client));
            }
        }
    }

    /** The result of a commit or a rollback. The error is null if the code is OK. */
    record Outcome(int code, SQLException error) {}

    /** A txc_tx_t. Only one thread at a time may use it. Commit and rollback destroy it. */
    static final class Tx {
        final String gtrid;
        /** A part is serializable also if only its caller has asked for that. */
        final boolean isSerializable;
        private final Map<String, Branch> branches = new HashMap<>();
        /** After the end: the branches whose connections the library has left as they were. */
        final Set<Branch> reusable = new HashSet<>();
        private final Poller poller;
        /** Null unless this is the part of a called service. */
        final JoinedCall joined;
        final List<Timings.Enlistment> enlistments = new CopyOnWriteArrayList<>();
        /** Null before the end. */
        volatile Timings timings;
        private MemorySegment tx;

        private Tx(MemorySegment tx, Poller poller, JoinedCall joined) {
            this.joined = joined;
            this.poller = poller;
            this.tx = tx;
            gtrid = string(C.txc_tx_gtrid(tx));
            isSerializable = C.txc_tx_isolation(tx) == TransactionOptions.Isolation.SERIALIZABLE.inLibrary;
        }

        void enlist(String rm, Branch branch) throws SQLException {
            Branch.Facts facts = branch.facts();
            ByteBuffer connection = ByteBuffer.allocate(32).order(ByteOrder.nativeOrder()); // txc_connection_t
            connection.putInt(0, facts.dialect()).putInt(12, facts.readOnly() ? 1 : 0);
            connection.putInt(20, facts.pipelines() ? 1 : 0).putLong(24, facts.session());
            branches.putIfAbsent(rm, branch); // The library refuses a second branch, and keeps the first.
            if (operate(C.txc_tx_enlist_start_sized(tx, rm, connection.array(), connection.capacity())) == OK) return;
            branches.remove(rm, branch);
            throw exception(C.txc_tx_error(tx));
        }

        String beginRequest(String method, String url, byte[] body, UnaryOperator<String> header) throws SQLException {
            String ticket = take(place -> C.txc_tx_begin_request(tx, method, url, body, body == null ? 0 : body.length,
                    header.apply(JoinedCall.CALL_HEADER), header.apply(JoinedCall.OPTIONAL_HEADER),
                    header.apply("Idempotency-Key"), place));
            if (ticket == null) throw exception(C.txc_tx_error(tx));
            return ticket;
        }

        Void takeResponse(String ticket, int status, String receipt) throws SQLException {
            return check(C.txc_tx_take_response(tx, ticket, status, receipt));
        }

        Void checkSavepoints(String scope, String sql) throws SQLException {
            return check(C.txc_tx_check_savepoints(tx, scope, sql));
        }

        private Void check(int code) throws SQLException {
            if (code != OK) throw exception(C.txc_tx_error(tx));
            return null;
        }

        boolean isRollbackOnly() {
            return C.txc_tx_is_rollback_only(tx) != 0;
        }

        /** The failure can be null. Its SQLSTATE tells the caller of this service whether it may try again. */
        int respond(String method, int status, Throwable failure) {
            if (failure == null) return C.txc_tx_respond(tx, method, status, null);
            try (Arena arena = Arena.ofConfined()) {
                return C.txc_tx_respond(tx, method, status, CallFailure.describe(failure).write(arena));
            }
        }

        Outcome commit() {
            branches.forEach((rm, branch) -> {
                if (branch instanceof JdbcBranch jdbc && jdbc.hasCountedRows) C.txc_tx_enlist_wrote(tx, rm);
            });
            return end(joined == null ? C.txc_tx_commit_start(tx, DEFAULT_WAIT) : C.txc_tx_detach_start(tx));
        }

        /** The reason, which can be null, appears in txcoord's web console. */
        Outcome rollback(String reason) {
            if (reason != null) C.txc_tx_set_rollback_only(tx, shorten(reason));
            return end(C.txc_tx_rollback_start(tx));
        }

        /** Lets the console show a database's error as the reason of the rollback that follows. */
        void explain(String rm, SQLException e) {
            var error = new NativeError(ERM, e.getErrorCode(), e.getSQLState(), rm, shorten(e.getMessage()));
            try (Arena arena = Arena.ofConfined()) {
                C.txc_tx_explain(tx, error.write(arena));
            }
        }

        private Outcome end(int started) {
            try {
                int code = operate(started);
                timings = readTimings();
                branches.forEach((rm, branch) -> {
                    if (C.txc_tx_must_discard(tx, rm) == 0) reusable.add(branch);
                });
                if (joined != null && C.txc_tx_has_ended(tx) != 0) {
                    joined.receipt = take(place -> C.txc_tx_detach(tx, place));
                }
                return new Outcome(code, code == OK ? null : exception(C.txc_tx_error(tx)));
            } finally {
                try (Arena arena = Arena.ofConfined()) {
                    C.txc_tx_destroy(arena.allocateFrom(ADDRESS, tx));
                }
                tx = null;
            }
        }

        private Timings readTimings() {
            final int prepare = 8, decision = 12, commit = 16, slowestRm = 24; // the offsets in txc_timings_t
            MemorySegment at = sized(C.txc_tx_timings(tx), slowestRm + Long.BYTES);
            return new Timings(List.copyOf(enlistments), Duration.ofMillis(at.get(JAVA_INT, prepare)),
                    Duration.ofMillis(at.get(JAVA_INT, decision)), Duration.ofMillis(at.get(JAVA_INT, commit)),
                    Instant.now(), string(at.get(ADDRESS, slowestRm)));
        }

        /** Runs the steps of an operation, and returns its result. The argument is the result of its start. */
        private int operate(int started) {
            if (started != OK) return started;
            try (Arena arena = Arena.ofConfined()) {
                MemorySegment first = arena.allocate(ADDRESS);
                int code;
                while ((code = nextSteps(first)) == PENDING) runAll(first.get(ADDRESS, 0));
                return code;
            }
        }

        private int nextSteps(MemorySegment first) {
            while (isVirtual()) {
                CompletableFuture<Void> ready = poller.expect(tx);
                if (ready == null) break;
                int code = C.txc_tx_step(tx, first);
                if (code != PENDING || first.get(ADDRESS, 0).address() != 0) {
                    poller.forget(tx);
                    return code;
                }
                ready.join();
            }
            return C.txc_tx_step_wait(tx, first);
        }

        /** Statements run at the same time. Calls of XA stay on this thread, which has used the resource. */
        private void runAll(MemorySegment first) {
            List<NativeStep> here = new ArrayList<>();
            List<CompletableFuture<Void>> elsewhere = new ArrayList<>();
            boolean wasInterrupted = Thread.interrupted(); // A driver might give up its call.
            try {
                for (MemorySegment next = first; next.address() != 0; ) {
                    MemorySegment at = sized(next, NativeStep.IS_PIPELINE + Integer.BYTES);
                    next = at.get(ADDRESS, NativeStep.NEXT);
                    NativeStep step = new NativeStep(at, branches.get(string(at.get(ADDRESS, NativeStep.RM))));
                    // An interrupt would close the socket on which a virtual thread waits.
                    boolean staysHere = !isVirtual() && here.isEmpty() && next.address() == 0;
                    if (staysHere || at.get(JAVA_INT, NativeStep.CALL) != 0 || !start(step, elsewhere)) here.add(step);
                }
                here.forEach(NativeStep::run);
            } finally {
                elsewhere.forEach(CompletableFuture::join); // The workers write into the library's memory.
                if (wasInterrupted) Thread.currentThread().interrupt();
            }
        }

        private static boolean start(NativeStep step, List<CompletableFuture<Void>> running) {
            try {
                return running.add(CompletableFuture.runAsync(step::run, WORKERS).exceptionally(lost -> null));
            } catch (OutOfMemoryError e) {
                return false; // The system has no further thread.
            }
        }
    }

    /** A txc_step_t, with the branch that runs it. */
    private record NativeStep(MemorySegment at, Branch branch) {
        /** The offsets of the fields on a system with 64 bits. The step begins with its reply. */
        static final int LOST = 0, NUMBER = 4, SQLSTATE = 8, TEXT = 80, WARNED = 336, N_VALUES = 340, VALUES = 344,
                NEEDS_AUTOCOMMIT = 1120, N_SQLS = 1124, CALL = 1128, FLAGS = 1132, FORMAT_ID = 1136, GTRID = 1144,
                BQUAL = 1152, SQLS = 1160, RM = 1168, NEXT = 1176, IS_PIPELINE = 1184;

        void run() {
            try {
                write(branch.run(read()));
            } catch (Throwable e) { // The other branches must still end.
                put(at, TEXT, 256, shorten(e.toString()));
            }
        }

        private Branch.Step read() {
            Branch.Call call = Branch.Call.values()[at.get(JAVA_INT, CALL)];
            if (call == Branch.Call.SQL) {
                MemorySegment texts = sized(at.get(ADDRESS, SQLS), ADDRESS.byteSize() * at.get(JAVA_INT, N_SQLS));
                List<String> sqls = texts.elements(ADDRESS).map(text -> string(text.get(ADDRESS, 0))).toList();
                return new Branch.Step(call, sqls, at.get(JAVA_INT, NEEDS_AUTOCOMMIT) != 0,
                        at.get(JAVA_INT, IS_PIPELINE) != 0, null, 0);
            }
            Xid xid = new BranchId(at.get(JAVA_INT, FORMAT_ID), string(at.get(ADDRESS, GTRID)),
                    string(at.get(ADDRESS, BQUAL)));
            return new Branch.Step(call, List.of(), false, false, xid, at.get(JAVA_INT, FLAGS));
        }

        private void write(Branch.Reply reply) {
            at.set(JAVA_INT, NUMBER, reply.number());
            put(at, SQLSTATE, 8, reply.sqlstate());
            put(at, TEXT, 256, shorten(reply.text()));
            at.set(JAVA_INT, WARNED, reply.warned() ? 1 : 0);
            int n = Math.min(8, reply.values().size());
            for (int i = 0; i < n; i++) put(at, VALUES + 96 * i, 96, reply.values().get(i));
            at.set(JAVA_INT, N_VALUES, n);
            at.set(JAVA_INT, LOST, 0); // The library has set 1, which stays after any exception.
        }
    }

    private static SQLException exception(NativeError error) {
        String message = (error.rm().isEmpty() ? "" : error.rm() + ": ") + error.text();
        String state = error.sqlstate().isEmpty() ? null : error.sqlstate();
        return isRetryable(error) ? new SQLTransientException(message, state, error.number())
                : new LastingException(message, state, error.number());
    }

    /** An error of the library after which another try would not help, whatever its SQLSTATE is. */
    static final class LastingException extends SQLNonTransientException {
        private static final long serialVersionUID = 1;

        LastingException(String message, String state, int number) {
            super(message, state, number);
        }
    }

    /** Tells isRetryable that a driver's error would come again. The error keeps its class. */
    static void markLasting(SQLException failure, String why) {
        failure.addSuppressed(new LastingException(why, null, 0));
    }

    /** Returns an error after which another try would not help, whatever its cause is. The cause can be null. */
    static SQLException refusal(String text, SQLException cause) {
        if (cause != null) markLasting(cause, "txcoord has made the connection read-only");
        return (SQLException) new LastingException(text, "25000", 0).initCause(cause);
    }

    /** Returns a random pause after so many tries, or -1 if the time that is left is too short for another one. */
    static int retryPauseMs(int tries, int leftMs) {
        return C.txc_retry_pause_ms(tries, leftMs);
    }

    static int responseStatus(int status, int code) {
        return C.txc_response_status(status, code);
    }

    /** Returns the first command in a text of PostgreSQL that would end the transaction, or null. */
    static String endingCommand(String sql, boolean backslashesEscape) {
        // Most texts have one statement, whose first letter settles the question.
        if (sql.isEmpty() || "SIUDWsiudw".indexOf(sql.charAt(0)) >= 0 && sql.indexOf(';') < 0) return null;
        MemorySegment command = C.txc_sql_ending_command(sql, backslashesEscape ? 1 : 0);
        return command == null ? null : string(command);
    }

    static SQLException closedByProgram() {
        return new LastingException("the connection is closed", "08003", 0);
    }

    /** True if the library takes this error, its own or a driver's, for a temporary one. */
    static boolean isRetryable(SQLException failure) {
        if (failure instanceof LastingException) return false;
        if (Arrays.stream(failure.getSuppressed()).anyMatch(LastingException.class::isInstance)) return false;
        // Drivers use the subclasses of this class also for errors that would come again.
        if (failure.getClass() == SQLTransientException.class) return true;
        return isRetryable(
                new NativeError(ERM, failure.getErrorCode(), failure.getSQLState(), null, failure.getMessage()));
    }

    static boolean isRetryable(NativeError error) {
        try (Arena arena = Arena.ofConfined()) {
            return C.txc_error_is_retryable(error.write(arena)) != 0;
        }
    }

    private static boolean isVirtual() {
        return Thread.currentThread().isVirtual();
    }

    /** Calls a function that stores a new string in the given place. Returns a copy, or null if it has stored none. */
    private static String take(ToIntFunction<MemorySegment> function) {
        try (Arena arena = Arena.ofConfined()) {
            MemorySegment place = arena.allocate(ADDRESS);
            function.applyAsInt(place);
            MemorySegment text = place.get(ADDRESS, 0);
            String copy = text.address() == 0 ? null : string(text);
            C.free(text);
            return copy;
        }
    }

    /** Writes a string into an array that the library has filled with zeros. */
    private static void put(MemorySegment to, int offset, int size, String text) {
        if (text == null || text.isEmpty()) return;
        byte[] bytes = cut(text, size - 1);
        MemorySegment.copy(bytes, 0, to, JAVA_BYTE, offset, bytes.length);
    }

    /** Cuts a long text as the library does: between two characters, and with a mark. */
    static String shorten(String text) {
        final int most = 255;
        if (text == null || text.length() <= most && text.getBytes(UTF_8).length <= most) return text;
        return new String(cut(text, most - 3), UTF_8) + "...";
    }

    /** Encodes as many whole characters as fit. */
    private static byte[] cut(String text, int size) {
        ByteBuffer buffer = ByteBuffer.allocate(size);
        UTF_8.newEncoder().onMalformedInput(CodingErrorAction.REPLACE).encode(CharBuffer.wrap(text), buffer, true);
        byte[] bytes = new byte[buffer.flip().remaining()];
        buffer.get(bytes);
        return bytes;
    }
}
