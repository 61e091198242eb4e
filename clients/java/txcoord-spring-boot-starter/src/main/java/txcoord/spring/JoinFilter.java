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
import org.springframework.http.server.PathContainer;
import org.springframework.http.server.RequestPath;
import org.springframework.web.filter.OncePerRequestFilter;
import org.springframework.web.util.ContentCachingResponseWrapper;
import org.springframework.web.util.pattern.PathPattern;
import org.springframework.web.util.pattern.PathPatternParser;
import txcoord.JoinedCall;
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
            refuse(response, 400, "this path joins no transaction: add it to txcoord.calls.join, "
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
            int status = e.getCause() instanceof JoinedCall.TicketException refusal ? refusal.status : 503;
            refuse(response, status, e.getMessage());
            return;
        }

        var buffer = new HeldResponse(response);
        TransactionSpan span = resources.spans.apply(null);
        try {
            chain.doFilter(new Synchronous(request), buffer);
        } catch (ServletException | IOException | RuntimeException | Error e) {
            Throwable cause = e instanceof ServletException && e.getCause() != null ? e.getCause() : e;
            response.setHeader(JoinedCall.RECEIPT_HEADER, end(call, span, request, 500, cause).receipt());
            throw e;
        }

        Throwable handled = response.isCommitted() ? new IOException("it has sent its response before the prepare")
                : (Throwable) request.getAttribute(HANDLED_EXCEPTION);
        JoinedCall.Result result = end(call, span, request, response.getStatus(), handled);
        boolean isReplaced = result.status() != response.getStatus() && !response.isCommitted();
        if (isReplaced) response.reset();
        response.setHeader(JoinedCall.RECEIPT_HEADER, result.receipt());
        if (isReplaced) {
            logger.warn("a call has failed", result.failure());
            refuse(response, result.status(), "the call has failed; its receipt has the reason");
        } else {
            buffer.release();
        }
    }

    private JoinedCall.Result end(JoinedCall call, TransactionSpan span, HttpServletRequest request, int status,
            Throwable thrown) {
        Instant start = Instant.now();
        JoinedCall.Result result = call.respond(request.getMethod(), status, thrown);
        String outcome = switch (result.failure()) {
            case null -> "prepared";
            case RollbackException _ -> "rolled_back";
            case HeuristicMixedException _ -> "mixed";
            default -> "unknown";
        };
        if (outcome.equals("mixed")) logger.error("a call may have committed a part of its work", result.failure());

        // A rollback that the service has asked for is no failure of txcoord's.
        boolean isAskedFor = outcome.equals("rolled_back") && (thrown != null || result.status() == status);
        Exception failure = isAskedFor ? null : result.failure();
        span.addEnding(isAskedFor ? "ROLLBACK" : "PREPARE", start, result.timings(), failure);
        span.end(result.gtrid(), outcome, failure);
        return result;
    }

    private static void refuse(HttpServletResponse response, int status, String reason) throws IOException {
        response.setStatus(status);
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
