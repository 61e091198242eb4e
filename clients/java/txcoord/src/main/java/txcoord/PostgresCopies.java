// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.lang.reflect.Field;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.SQLException;
import java.util.ArrayDeque;
import java.util.Queue;
import java.util.concurrent.locks.ReentrantLock;
import java.util.regex.Pattern;
import org.postgresql.copy.CopyIn;
import org.postgresql.copy.CopyOperation;
import org.postgresql.copy.CopyOut;
import org.postgresql.core.QueryExecutor;
import org.postgresql.core.v3.QueryExecutorImpl;

/**
 * Lets a COPY share the connection of a branch with other statements, which pgjdbc would keep waiting for ever.
 *
 * <p>A COPY TO is read into memory when another statement needs the connection. A COPY FROM takes the connection only
 * at its first use. So the rows of one can be piped into the other.
 */
final class PostgresCopies {
    private static final Field LOCK = findLock();
    private static final Pattern TAKES_ROWS = Pattern.compile("(?i)\\bFROM\\s+STDIN\\b");

    private final QueryExecutor executor;
    /** The latest COPY TO, or null. */
    private volatile Source source;

    PostgresCopies(QueryExecutor executor) {
        this.executor = executor;
    }

    /** No public method shows this state. */
    boolean isOpen() {
        try {
            return LOCK != null && LOCK.get(executor) != null;
        } catch (IllegalAccessException e) {
            throw new AssertionError(e);
        }
    }

    /** Frees the connection for a statement. */
    void makeRoom() throws SQLException {
        if (source != null) source.readAhead();
        if (!isOpen()) return;
        throw Libtxcoord.refusal("a transaction has one connection to each database, and an open COPY FROM is using "
                + "it: call endCopy first, or read all rows before the COPY begins", null);
    }

    /** Returns the executor from which a CopyManager gets its operations. */
    QueryExecutor watch(QueryExecutor guarded) {
        return proxy(QueryExecutor.class, (_, method, args) -> {
            if (!method.getName().equals("startCopy")) return forward(guarded, method, args);
            if (TAKES_ROWS.matcher((String) args[0]).find()) {
                return proxy(CopyIn.class, new Sink(guarded, (String) args[0]));
            }
            CopyOperation copy = guarded.startCopy((String) args[0], true);
            if (!(copy instanceof CopyOut out) || copy instanceof CopyIn) return copy;
            source = new Source(out);
            return source;
        });
    }

    /** A COPY FROM, which starts at the first call that needs the server. */
    private static final class Sink implements InvocationHandler {
        private final QueryExecutor guarded;
        private final String sql;
        private CopyOperation started;
        private boolean isCancelled;

        Sink(QueryExecutor guarded, String sql) {
            this.guarded = guarded;
            this.sql = sql;
        }

        @Override
        public Object invoke(Object self, Method method, Object[] args) throws Throwable {
            if (method.getDeclaringClass() == Object.class) return forward(this, method, args);
            if (started == null) {
                if (method.getName().equals("isActive")) return !isCancelled;
                if (isCancelled) throw new SQLException("this COPY was cancelled", "55000");
                isCancelled = true; // A start that fails leaves nothing to cancel.
                if (method.getName().equals("cancelCopy")) return null;
                started = guarded.startCopy(sql, true);
            }
            return forward(started, method, args);
        }
    }

    /** A COPY TO, with the rows that were read ahead. */
    private static final class Source implements CopyOut {
        private final CopyOut copy;
        private final Queue<byte[]> rows = new ArrayDeque<>();
        private final ReentrantLock lock = new ReentrantLock();
        /** The program has not yet read the end, which the driver has seen. */
        private boolean hasUnreadEnd;

        Source(CopyOut copy) {
            this.copy = copy;
        }

        void readAhead() throws SQLException {
            lock.lock();
            try {
                if (!copy.isActive()) return;
                for (byte[] row; (row = copy.readFromCopy()) != null; ) rows.add(row);
                hasUnreadEnd = true;
            } finally {
                lock.unlock();
            }
        }

        @Override
        public byte[] readFromCopy() throws SQLException {
            return readFromCopy(true);
        }

        @Override
        public byte[] readFromCopy(boolean block) throws SQLException {
            lock.lock();
            try {
                if (!hasUnreadEnd) return copy.readFromCopy(block);
                hasUnreadEnd = !rows.isEmpty();
                return rows.poll();
            } finally {
                lock.unlock();
            }
        }

        @Override
        public boolean isActive() {
            return hasUnreadEnd || copy.isActive();
        }

        @Override
        public void cancelCopy() throws SQLException {
            if (!hasUnreadEnd) copy.cancelCopy();
            hasUnreadEnd = false;
        }

        @Override
        public int getFieldCount() {
            return copy.getFieldCount();
        }

        @Override
        public int getFormat() {
            return copy.getFormat();
        }

        @Override
        public int getFieldFormat(int field) {
            return copy.getFieldFormat(field);
        }

        @Override
        public long getHandledRowCount() {
            return copy.getHandledRowCount();
        }
    }

    private static <T> T proxy(Class<T> type, InvocationHandler handler) {
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }

    private static Object forward(Object target, Method method, Object[] args) throws Throwable {
        try {
            return method.invoke(target, args);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }

    /** Returns null if this version of the driver does not have the field, or hides it in a module. */
    private static Field findLock() {
        try {
            Field field = QueryExecutorImpl.class.getDeclaredField("lockedFor");
            return field.trySetAccessible() ? field : null;
        } catch (NoSuchFieldException e) {
            return null;
        }
    }
}
