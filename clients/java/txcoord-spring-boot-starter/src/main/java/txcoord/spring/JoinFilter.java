// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.servlet.AsyncContext;
import jakarta.servlet.FilterChain;
import jakarta.servlet.ServletException;
import jakarta.servlet.ServletRequest;
import jakarta.servlet.ServletResponse;
import jakarta.servlet.http.HttpServletRequest;
import jakarta.servlet.http.HttpServletRequestWrapper;
import jakarta.servlet.http.HttpServletResponse;
import jakarta.transaction.HeuristicMixedException;
import jakarta.transaction.NotSupportedException;
import jakarta.transaction.RollbackException;
import jakarta.transaction.SystemException;
import java.io.IOException;
import java.time.Instant;
import java.util.List;
import java.util.Set;
import org.springframework.http.HttpStatus;
import org.springframework.http.server.PathContainer;
import org.springframework.http.server.RequestPath;
import org.springframework.web.filter.OncePerRequestFilter;
import org.springframework.web.util.ContentCachingResponseWrapper;
import org.springframework.web.util.pattern.PathPattern;
import org.springframework.web.util.pattern.PathPatternParser;
import txcoord.JoinedCall;
import txcoord.OutgoingCalls;
import txcoord.TransactionOptions;
import txcoord.TxcTransactionManager;

/** Serves requests in their caller's transaction. A response waits in memory until the work is prepared. */
final class JoinFilter extends OncePerRequestFilter {
    /** DispatcherServlet.EXCEPTION_ATTRIBUTE, without a dependency on Spring MVC. */
    private static final String HANDLED_EXCEPTION = "org.springframework.web.servlet.DispatcherServlet.EXCEPTION";

    private final TxcTransactionManager txcoord;
    private final Resources resources;
    private final List<PathPattern> required, optional;

    JoinFilter(TxcTransactionManager txcoord, TxcoordProperties.Calls calls, Resources resources) {
        this.txcoord = txcoord;
        this.resources = resources;
        required = parse(calls.join());
        optional = parse(calls.mayJoin());
    }

    private static List<PathPattern> parse(Set<String> patterns) {
        PathPatternParser parser = PathPatternParser.defaultInstance;
        return patterns.stream().map(parser::initFullPathPattern).map(parser::parse).toList();
    }

    private static boolean matches(List<PathPattern> patterns, HttpServletRequest request) {
        if (patterns.isEmpty()) return false;
        PathContainer path = RequestPath.parse(request.getRequestURI(), request.getContextPath())
                .pathWithinApplication();
        return patterns.stream().anyMatch(pattern -> pattern.matches(path));
    }

    @Override
    protected void doFilterInternal(HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        String ticket = request.getHeader(JoinedCall.TICKET_HEADER);
        if (matches(required, request) || ticket != null && matches(optional, request)) {
            join(ticket, request, response, chain);
        } else if (ticket != null) { // The work would commit alone, while the caller rolls back.
            refuse(response, HttpStatus.BAD_REQUEST, "this path joins no transaction: add it to txcoord.calls.join, "
                    + "or call it without a ticket");
        } else {
            chain.doFilter(request, response);
        }
    }

    private void join(String ticket, HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        JoinedCall call;
        try {
            call = txcoord.join(ticket, TransactionOptions.DEFAULT);
        } catch (NotSupportedException | SystemException e) {
            refuse(response, statusOf(e.getCause()), e.getMessage());
            return;
        }

        var buffer = new HeldResponse(response);
        var span = new CallSpan(call, resources.spans.apply(null));
        boolean isKept;
        try {
            chain.doFilter(new Synchronous(request), buffer);
            isKept = end(call, span, request, response);
        } catch (ServletException | IOException | RuntimeException | Error e) {
            fail(call, span, e instanceof ServletException && e.getCause() != null ? e.getCause() : e);
            throw e;
        } finally {
            if (call.receipt() != null) response.setHeader(JoinedCall.RECEIPT_HEADER, call.receipt());
            span.end();
        }
        if (isKept) buffer.release();
    }

    /** Returns false if an error has replaced the program's response. */
    private boolean end(JoinedCall call, CallSpan span, HttpServletRequest request, HttpServletResponse response)
            throws IOException {
        int status = response.getStatus();
        boolean isNotFound = OutgoingCalls.isNotFound(request.getMethod(), status);

        // The service knows of these failures, so its own response can explain them, whatever its status.
        Throwable handled = (Throwable) request.getAttribute(HANDLED_EXCEPTION);
        boolean hasFailed = handled != null || call.hasFailed() || OutgoingCalls.isFailure(status);
        if (!isNotFound && (hasFailed || response.isCommitted())) {
            fail(call, span, handled != null ? handled : new IOException("it has answered with the status " + status
                    + (call.hasFailed() ? ", and has rolled back a transaction" : "")));
            return true;
        }

        Instant start = Instant.now();
        try {
            if (isNotFound) {
                call.prepareUnlessWritten();
            } else {
                call.prepare();
            }
            span.addEnding("PREPARE", start, null);
            return true;
        } catch (RollbackException | HeuristicMixedException | SystemException e) {
            span.addEnding("PREPARE", start, e);
            logger.warn("a call has failed", e);
            if (response.isCommitted()) return true;
            response.reset();
            refuse(response, HttpStatus.CONFLICT, "the call has failed: " + e.getMessage());
            return false;
        }
    }

    private void fail(JoinedCall call, CallSpan span, Throwable cause) {
        Instant start = Instant.now();
        try {
            call.fail(cause);
            span.addEnding("ROLLBACK", start, null);
        } catch (SystemException e) {
            span.addEnding("ROLLBACK", start, e);
            logger.error("a failed call may have committed a part of its work", e);
        }
    }

    /** The span of a call's part. The exception of the prepare or of the rollback tells its outcome. */
    private static final class CallSpan {
        private final JoinedCall call;
        private final TransactionSpan span;
        private Exception failure;

        CallSpan(JoinedCall call, TransactionSpan span) {
            this.call = call;
            this.span = span;
        }

        void addEnding(String operation, Instant start, Exception thrown) {
            span.addEnding(operation, start, call.timings(), thrown);
            if (thrown != null) failure = thrown;
        }

        void end() {
            span.end(call.gtrid(), outcome(), failure);
        }

        private String outcome() {
            if (failure == null) return call.isPrepared() ? "prepared" : "rolled_back";
            if (failure instanceof RollbackException) return "rolled_back";
            boolean isMixed = failure instanceof HeuristicMixedException
                    || failure.getCause() instanceof HeuristicMixedException;
            return isMixed ? "mixed" : "unknown";
        }
    }

    private static HttpStatus statusOf(Throwable failureOfJoin) {
        if (!(failureOfJoin instanceof JoinedCall.TicketException refusal)) return HttpStatus.SERVICE_UNAVAILABLE;
        return refusal.isTooLate ? HttpStatus.CONFLICT : HttpStatus.BAD_REQUEST;
    }

    private static void refuse(HttpServletResponse response, HttpStatus status, String reason) throws IOException {
        response.setStatus(status.value());
        response.setContentType("text/plain;charset=UTF-8");
        response.getWriter().println(reason);
    }

    /** Also holds back the two methods that would send the headers at once, and so without the receipt. */
    private static final class HeldResponse extends ContentCachingResponseWrapper {
        private interface Sending {
            void run() throws IOException;
        }

        private Sending sending = this::copyBodyToResponse;

        HeldResponse(HttpServletResponse response) {
            super(response);
        }

        @Override
        public void sendError(int status) {
            setStatus(status);
            sending = () -> super.sendError(status);
        }

        @Override
        public void sendError(int status, String message) {
            setStatus(status);
            sending = () -> super.sendError(status, message);
        }

        @Override
        public void sendRedirect(String location) {
            setStatus(SC_FOUND);
            sending = () -> super.sendRedirect(location);
        }

        void release() throws IOException {
            sending.run();
        }
    }

    /** The work of another thread would commit by itself. */
    private static final class Synchronous extends HttpServletRequestWrapper {
        Synchronous(HttpServletRequest request) {
            super(request);
        }

        @Override
        public AsyncContext startAsync() {
            throw new IllegalStateException("a request in its caller's transaction must be served by one thread");
        }

        @Override
        public AsyncContext startAsync(ServletRequest request, ServletResponse response) {
            return startAsync();
        }
    }
}
