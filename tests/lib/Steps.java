// SPDX-License-Identifier: Apache-2.0
import java.io.FilterInputStream;
import java.io.FilterOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.InetAddress;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Consumer;
import java.util.regex.MatchResult;
import java.util.regex.Pattern;
import java.util.stream.Collectors;
import javax.net.SocketFactory;

/**
 * Sockets for JDBC drivers that report each step to the listener of its transaction, which can block. Each request that
 * prepares or ends a branch has three steps: "before", "sent" and "answered". So a test finds all steps of a commit,
 * without hooks in the transaction manager.
 *
 * <p>Other requests have no steps, because they vary: only the first commit on a connection sends its marker apart.
 *
 * <p>A manager may send its requests on other threads, and at the same time. So a socket keeps the listener of the last
 * transaction that has used it, and the requests of one listener take turns, in any order.
 */
public final class Steps extends SocketFactory {
    /** The thread of a transaction sets this before its first statement. */
    static final ThreadLocal<Listener> LISTENER = new ThreadLocal<>();

    static final class Listener {
        volatile Consumer<String> consumer = step -> { };
        private final ReentrantLock turn = new ReentrantLock();

        private void report(String when, String verbs) {
            if (verbs.isEmpty()) return;
            if (!turn.isHeldByCurrentThread()) turn.lock();
            consumer.accept(when + " " + verbs);
        }

        private void endTurn() {
            if (turn.isHeldByCurrentThread()) turn.unlock();
        }
    }

    private static final Pattern VERB = Pattern.compile(
            "PREPARE TRANSACTION|(XA )?(COMMIT|ROLLBACK)( PREPARED)?|XA END|XA PREPARE|ONE PHASE");

    @Override
    public Socket createSocket() {
        return new Socket() {
            private Listener listener = new Listener();
            private String unanswered = "";

            @Override
            public OutputStream getOutputStream() throws IOException {
                return new FilterOutputStream(super.getOutputStream()) {
                    @Override
                    public void write(byte[] bytes, int offset, int length) throws IOException {
                        String request = verbs(new String(bytes, offset, length, StandardCharsets.ISO_8859_1));
                        if (LISTENER.get() != null) listener = LISTENER.get();
                        listener.report("before", request);
                        try {
                            out.write(bytes, offset, length);
                        } catch (IOException e) {
                            listener.endTurn();
                            throw e;
                        }
                        unanswered = request;
                        listener.report("sent", request);
                    }
                };
            }

            @Override
            public InputStream getInputStream() throws IOException {
                return new FilterInputStream(super.getInputStream()) {
                    @Override
                    public int read(byte[] bytes, int offset, int length) throws IOException {
                        try {
                            int count = in.read(bytes, offset, length);
                            listener.report("answered", unanswered);
                            unanswered = "";
                            return count;
                        } finally {
                            listener.endTurn();
                        }
                    }
                };
            }
        };
    }

    private static String verbs(String request) {
        return VERB.matcher(request).results().map(MatchResult::group).collect(Collectors.joining(" + "));
    }

    // Both drivers ask only for sockets that are not connected.

    @Override
    public Socket createSocket(String host, int port) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(String host, int port, InetAddress localHost, int localPort) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(InetAddress host, int port) {
        throw new UnsupportedOperationException();
    }

    @Override
    public Socket createSocket(InetAddress host, int port, InetAddress localHost, int localPort) {
        throw new UnsupportedOperationException();
    }
}
