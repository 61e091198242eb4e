// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.sun.jna.Library;
import com.sun.jna.Memory;
import com.sun.jna.Native;
import com.sun.jna.NativeLibrary;
import com.sun.jna.Pointer;
import com.sun.jna.Structure;
import java.io.IOException;
import java.lang.reflect.Method;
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
import javax.transaction.xa.Xid;

/** All calls of the C library. JNA requires the structures to be public. */
final class Libtxcoord {
    /** Some values of txc_codes.h. */
    static final int OK = 0, ROLLED_BACK = 1, MIXED = 2, HAZARD = 3, UNKNOWN = 4, PENDING = 5, EINVAL = -1, ERM = -9;
    private static final int ENOTA = -5;
    /** The places of some fields in txc_tx_options_t, counted in integers. */
    private static final int NAME = 6, TRACEPARENT = 8, INDEPENDENT_CALLS = 17;
    /** TXC_DEFAULT_WAIT, as a signed number. */
    private static final int DEFAULT_WAIT = -2;
    private static final String SONAME = "libtxcoord.so.3";

    /** Platform threads for the work that runs beside the caller's. They end when they are idle. */
    static final Executor WORKERS = Executors.newCachedThreadPool(work -> {
        Thread thread = new Thread(null, work, "txcoord worker", 0, false);
        thread.setDaemon(true);
        return thread;
    });

    /** Thread.isVirtual, or null before Java 21. */
    private static final Method IS_VIRTUAL = Arrays.stream(Thread.class.getMethods())
            .filter(method -> method.getName().equals("isVirtual")).findAny().orElse(null);

    static {
        try {
            load();
        } catch (IOException | UnsatisfiedLinkError e) {
            String text = "cannot load libtxcoord. " + NativeFiles.SUPPORT + " TXCOORD_LIBRARY can name another file.";
            throw (UnsatisfiedLinkError) new UnsatisfiedLinkError(text).initCause(e);
        }
    }

    private Libtxcoord() {}

    /** Takes the file that the user names, or else the one in the jar, or else the system's. */
    private static void load() throws IOException {
        if (Native.POINTER_SIZE != Long.BYTES) throw new UnsatisfiedLinkError("this JVM does not have 64 bits");
        String file = System.getenv("TXCOORD_LIBRARY");
        try (NativeFiles own = file == null ? NativeFiles.extract(Libtxcoord.class, "library") : null) {
            if (file == null) file = own == null ? SONAME : own.path("lib/" + SONAME).toString();
            Native.register(Libtxcoord.class,
                    NativeLibrary.getInstance(file, Map.of(Library.OPTION_STRING_ENCODING, "UTF-8")));
        }
    }

    private static native Pointer txc_client_new_sized(String endpoints, Pointer options, long size);
    private static native void txc_client_destroy(long[] client);
    private static native int txc_client_outcome(Pointer client, String gtrid, int timeoutMs);
    private static native ErrorInfo txc_last_error();
    private static native int txc_error_is_retryable(Pointer error);
    private static native Pointer txc_tx_begin_sized(Pointer client, int[] options, long size);
    private static native void txc_tx_destroy(long[] tx);
    private static native String txc_tx_gtrid(Pointer tx);
    private static native ErrorInfo txc_tx_error(Pointer tx);
    private static native int txc_tx_set_rollback_only(Pointer tx, String reason);
    private static native int txc_tx_enlist_start_sized(Pointer tx, String rm, byte[] connection, long size);
    private static native int txc_tx_commit_start(Pointer tx, int waitMs);
    private static native int txc_tx_rollback_start(Pointer tx);
    private static native int txc_tx_step(Pointer tx, long[] steps);
    private static native int txc_tx_step_wait(Pointer tx, long[] steps);
    private static native int txc_client_fd(Pointer client);
    private static native Pointer txc_client_ready(Pointer client);
    private static native Pointer txc_tx_join_sized(Pointer client, String ticket, int[] options, long size);
    private static native int txc_tx_export(Pointer tx, long[] ticket);
    private static native int txc_tx_reattach(Pointer tx, String receipt);
    private static native int txc_tx_drop(Pointer tx, String ticket);
    private static native int txc_tx_forbid_writes(Pointer tx, String reason);
    private static native int txc_tx_is_rollback_only(Pointer tx);
    private static native int txc_tx_isolation(Pointer tx);
    private static native Pointer txc_tx_timings(Pointer tx);
    private static native int txc_tx_enlist_failed(Pointer tx, String rm, Pointer cause);
    private static native int txc_tx_detach_start(Pointer tx);
    private static native int txc_tx_detach(Pointer tx, long[] receipt);
    private static native int txc_tx_has_ended(Pointer tx);
    private static native int txc_tx_must_discard(Pointer tx, String rm);

    /** A txc_client_t. No thread may use it during or after {@link #destroy}. */
    static final class Client {
        private final Pointer client;
        private final Poller poller;

        Client(String endpoints) throws SQLException {
            client = txc_client_new_sized(endpoints, null, 0);
            if (client == null) throw txc_last_error().toException();
            poller = new Poller(txc_client_fd(client), () -> txc_client_ready(client));
        }

        @SuppressWarnings("try") // The texts are used through their addresses.
        Tx begin(int timeoutMs, TransactionOptions wanted) throws SQLException {
            int[] options = new int[INDEPENDENT_CALLS + 1]; // In txc_tx_options_t, 0 is each field's default.
            options[INDEPENDENT_CALLS] = wanted.independentCalls() ? 1 : 0;
            options[0] = timeoutMs;
            options[1] = wanted.isolation().inLibrary;
            options[4] = wanted.recorded() ? 1 : 0;

            try (Memory name = putText(options, NAME, wanted.name());
                    Memory traceparent = putText(options, TRACEPARENT, wanted.traceparent())) {
                Pointer tx = txc_tx_begin_sized(client, options, Integer.BYTES * options.length);
                if (tx == null) throw txc_last_error().toException();
                return new Tx(tx, poller, null);
            }
        }

        /** Lets a field point to a copy of the text, and returns that copy. A null text leaves the field as it is. */
        private static Memory putText(int[] struct, int place, String text) {
            if (text == null) return null;
            Memory copy = new Memory(text.getBytes(UTF_8).length + 1);
            copy.setString(0, text, "UTF-8");

            ByteBuffer address = ByteBuffer.allocate(Long.BYTES).order(ByteOrder.nativeOrder());
            address.putLong(0, Pointer.nativeValue(copy)).asIntBuffer().get(struct, place, 2);
            return copy;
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
            Pointer tx = txc_tx_join_sized(client, call.ticket, options, Integer.BYTES * options.length);
            if (tx != null) return new Tx(tx, poller, call);
            ErrorInfo error = txc_last_error();
            if (error.code != EINVAL && error.code != ENOTA) throw error.toException();
            throw new JoinedCall.TicketException(string(error.text), error.code == ENOTA);
        }

        int outcome(String gtrid) {
            if (!isVirtual()) return txc_client_outcome(client, gtrid, DEFAULT_WAIT);
            return CompletableFuture.supplyAsync(() -> txc_client_outcome(client, gtrid, DEFAULT_WAIT), WORKERS).join();
        }

        void destroy() {
            poller.close();
            txc_client_destroy(new long[] {Pointer.nativeValue(client)});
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
        private Pointer tx;

        private Tx(Pointer tx, Poller poller, JoinedCall joined) {
            this.joined = joined;
            this.poller = poller;
            this.tx = tx;
            gtrid = txc_tx_gtrid(tx);
            isSerializable = txc_tx_isolation(tx) == TransactionOptions.Isolation.SERIALIZABLE.inLibrary;
        }

        void enlist(String rm, Branch branch) throws SQLException {
            Branch.Facts facts = branch.facts();
            ByteBuffer connection = ByteBuffer.allocate(32).order(ByteOrder.nativeOrder()); // txc_connection_t
            connection.putInt(0, facts.dialect()).putInt(12, facts.readOnly() ? 1 : 0);
            connection.putInt(20, facts.pipelines() ? 1 : 0).putLong(24, facts.session());
            branches.putIfAbsent(rm, branch); // The library refuses a second branch, and keeps the first.
            if (operate(txc_tx_enlist_start_sized(tx, rm, connection.array(), connection.capacity())) == OK) return;
            branches.remove(rm, branch);
            throw txc_tx_error(tx).toException();
        }

        String export() throws SQLException {
            long[] ticket = {0};
            if (txc_tx_export(tx, ticket) != OK) throw txc_tx_error(tx).toException();
            return take(ticket[0]);
        }

        void reattach(String receipt) throws SQLException {
            if (txc_tx_reattach(tx, receipt) != OK) throw txc_tx_error(tx).toException();
        }

        void drop(String ticket) throws SQLException {
            if (txc_tx_drop(tx, ticket) != OK) throw txc_tx_error(tx).toException();
        }

        boolean isRollbackOnly() {
            return txc_tx_is_rollback_only(tx) != 0;
        }

        void forbidWrites(String reason) {
            txc_tx_forbid_writes(tx, reason);
        }

        /** Gives the rollback a reason after which the caller of this service may try again. */
        void failTemporarily(String rm, String reason) {
            try (Memory texts = new Memory(8 + 256)) {
                texts.clear();
                put(texts, 0, 8, "40001");
                put(texts, 8, 200, reason);
                ErrorInfo error = new ErrorInfo();
                error.sqlstate = texts;
                error.text = texts.share(8);
                error.write();
                txc_tx_enlist_failed(tx, rm, error.getPointer());
            }
        }

        Outcome commit() {
            return end(joined == null ? txc_tx_commit_start(tx, DEFAULT_WAIT) : txc_tx_detach_start(tx));
        }

        /** The reason, which can be null, appears in txcoord's web console. */
        Outcome rollback(String reason) {
            if (reason != null) txc_tx_set_rollback_only(tx, new String(cut(reason, 200), UTF_8));
            return end(txc_tx_rollback_start(tx));
        }

        private Outcome end(int started) {
            try {
                int code = operate(started);
                timings = readTimings();
                branches.forEach((rm, branch) -> {
                    if (txc_tx_must_discard(tx, rm) == 0) reusable.add(branch);
                });
                if (joined != null && txc_tx_has_ended(tx) != 0) {
                    long[] receipt = {0};
                    txc_tx_detach(tx, receipt);
                    joined.receipt = take(receipt[0]);
                }
                return new Outcome(code, code == OK ? null : txc_tx_error(tx).toException());
            } finally {
                txc_tx_destroy(new long[] {Pointer.nativeValue(tx)});
                tx = null;
            }
        }

        private Timings readTimings() {
            final int prepare = 8, decision = 12, commit = 16, slowestRm = 24; // the offsets in txc_timings_t
            Pointer at = txc_tx_timings(tx);
            return new Timings(List.copyOf(enlistments), Duration.ofMillis(at.getInt(prepare)),
                    Duration.ofMillis(at.getInt(decision)), Duration.ofMillis(at.getInt(commit)), Instant.now(),
                    string(at.getPointer(slowestRm)));
        }

        /** Runs the steps of an operation, and returns its result. The argument is the result of its start. */
        private int operate(int started) {
            if (started != OK) return started;
            long[] first = {0};
            int code;
            while ((code = nextSteps(first)) == PENDING) runAll(new Pointer(first[0]));
            return code;
        }

        private int nextSteps(long[] first) {
            while (isVirtual()) {
                CompletableFuture<Void> ready = poller.expect(tx);
                if (ready == null) break;
                int code = txc_tx_step(tx, first);
                if (code != PENDING || first[0] != 0) {
                    poller.forget(tx);
                    return code;
                }
                ready.join();
            }
            return txc_tx_step_wait(tx, first);
        }

        /** Statements run at the same time. Calls of XA stay on this thread, which has used the resource. */
        private void runAll(Pointer first) {
            List<NativeStep> here = new ArrayList<>();
            List<CompletableFuture<Void>> elsewhere = new ArrayList<>();
            boolean wasInterrupted = Thread.interrupted(); // A driver might give up its call.
            try {
                for (Pointer at = first; at != null; at = at.getPointer(NativeStep.NEXT)) {
                    NativeStep step = new NativeStep(at, branches.get(string(at.getPointer(NativeStep.RM))));
                    // An interrupt would close the socket on which a virtual thread waits.
                    boolean staysHere = !isVirtual() && here.isEmpty() && at.getPointer(NativeStep.NEXT) == null;
                    if (staysHere || at.getInt(NativeStep.CALL) != 0 || !start(step, elsewhere)) here.add(step);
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
    private record NativeStep(Pointer at, Branch branch) {
        /** The offsets of the fields on a system with 64 bits. The step begins with its reply. */
        static final int LOST = 0, NUMBER = 4, SQLSTATE = 8, TEXT = 80, WARNED = 336, N_VALUES = 340, VALUES = 344,
                NEEDS_AUTOCOMMIT = 1120, N_SQLS = 1124, CALL = 1128, FLAGS = 1132, FORMAT_ID = 1136, GTRID = 1144,
                BQUAL = 1152, SQLS = 1160, RM = 1168, NEXT = 1176;

        void run() {
            try {
                write(branch.run(read()));
            } catch (Throwable e) { // The other branches must still end.
                put(at, TEXT, 256, e.toString());
            }
        }

        private Branch.Step read() {
            Branch.Call call = Branch.Call.values()[at.getInt(CALL)];
            if (call == Branch.Call.SQL) {
                List<String> sqls = List.of(at.getPointer(SQLS).getStringArray(0, at.getInt(N_SQLS), "UTF-8"));
                return new Branch.Step(call, sqls, at.getInt(NEEDS_AUTOCOMMIT) != 0, null, 0);
            }
            Xid xid = new BranchId(at.getInt(FORMAT_ID), string(at.getPointer(GTRID)), string(at.getPointer(BQUAL)));
            return new Branch.Step(call, List.of(), false, xid, at.getInt(FLAGS));
        }

        private void write(Branch.Reply reply) {
            at.setInt(NUMBER, reply.number());
            put(at, SQLSTATE, 8, reply.sqlstate());
            put(at, TEXT, 256, reply.text());
            at.setInt(WARNED, reply.warned() ? 1 : 0);
            int n = Math.min(8, reply.values().size());
            for (int i = 0; i < n; i++) put(at, VALUES + 96 * i, 96, reply.values().get(i));
            at.setInt(N_VALUES, n);
            at.setInt(LOST, 0); // The library has set 1, which stays after any exception.
        }
    }

    /** txc_error_info_t. */
    @Structure.FieldOrder({"code", "number", "sqlstate", "rm", "text", "gtrid", "constraint"})
    public static final class ErrorInfo extends Structure implements Structure.ByValue {
        public int code, number;
        public Pointer sqlstate, rm, text, gtrid, constraint;

        SQLException toException() {
            String message = (string(rm).isEmpty() ? "" : string(rm) + ": ") + string(text);
            String state = string(sqlstate).isEmpty() ? null : string(sqlstate);
            return txc_error_is_retryable(getPointer()) != 0 ? new SQLTransientException(message, state, number)
                    : new LastingException(message, state, number);
        }
    }

    /** An error of the library after which another try would not help, whatever its SQLSTATE is. */
    private static final class LastingException extends SQLNonTransientException {
        private static final long serialVersionUID = 1;

        LastingException(String message, String state, int number) {
            super(message, state, number);
        }
    }

    /** Tells isRetryable that a driver's error would come again. The error keeps its class. */
    static void markLasting(SQLException failure, String why) {
        failure.addSuppressed(new LastingException(why, null, 0));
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
        try (Memory texts = new Memory(8 + 256)) {
            texts.clear();
            put(texts, 0, 8, failure.getSQLState());
            put(texts, 8, 256, failure.getMessage());
            ErrorInfo error = new ErrorInfo();
            error.code = ERM;
            error.number = failure.getErrorCode();
            error.sqlstate = texts;
            error.text = texts.share(8);
            error.write();
            return txc_error_is_retryable(error.getPointer()) != 0;
        }
    }

    private static boolean isVirtual() {
        try {
            return IS_VIRTUAL != null && (Boolean) IS_VIRTUAL.invoke(Thread.currentThread());
        } catch (ReflectiveOperationException e) {
            throw new AssertionError(e);
        }
    }

    private static String string(Pointer from) {
        return from == null ? "" : from.getString(0, "UTF-8");
    }

    /** Copies and frees a string of the library. The address 0 gives null. */
    private static String take(long address) {
        if (address == 0) return null;
        try {
            return string(new Pointer(address));
        } finally {
            Native.free(address);
        }
    }

    /** Writes a string into an array that the library has filled with zeros. */
    private static void put(Pointer to, int offset, int size, String text) {
        if (text == null || text.isEmpty()) return;
        byte[] bytes = cut(text, size - 1);
        to.write(offset, bytes, 0, bytes.length);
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
