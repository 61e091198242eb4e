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
import java.io.IOException;
import java.util.List;
import java.util.Set;
import org.springframework.core.NestedRuntimeException;
import org.springframework.http.HttpStatus;
import org.springframework.http.server.PathContainer;
import org.springframework.http.server.RequestPath;
import org.springframework.transaction.TransactionException;
import org.springframework.transaction.TransactionStatus;
import org.springframework.web.filter.OncePerRequestFilter;
import org.springframework.web.util.ContentCachingResponseWrapper;
import org.springframework.web.util.pattern.PathPattern;
import org.springframework.web.util.pattern.PathPatternParser;
import txcoord.JoinedCall;
import txcoord.TxcTransactionManager;

/** Serves requests in their caller's transaction. A response waits in memory until the work is prepared. */
final class JoinFilter extends OncePerRequestFilter {
    private final TxcTransactionManager txcoord;
    private final TxcoordJtaTransactionManager manager;
    private final List<PathPattern> required, optional;

    JoinFilter(TxcTransactionManager txcoord, TxcoordJtaTransactionManager manager, TxcoordProperties.Calls calls) {
        this.txcoord = txcoord;
        this.manager = manager;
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
            join(new Joining(ticket, ServiceCalls.onlyReads(request.getMethod())), request, response, chain);
        } else if (ticket != null) { // The work would commit alone, while the caller rolls back.
            refuse(response, HttpStatus.BAD_REQUEST, "this path joins no transaction: add it to txcoord.calls.join, "
                    + "or call it without a ticket");
        } else {
            chain.doFilter(request, response);
        }
    }

    private void join(Joining joining, HttpServletRequest request, HttpServletResponse response, FilterChain chain)
            throws ServletException, IOException {
        TransactionStatus transaction;
        try {
            transaction = manager.getTransaction(joining);
        } catch (TransactionException e) {
            refuse(response, statusOf(e.getMostSpecificCause()), e.getMostSpecificCause().getMessage());
            return;
        }
        var buffer = new ContentCachingResponseWrapper(response);
        boolean isKept;
        try {
            chain.doFilter(new Synchronous(request), buffer);
            isKept = end(transaction, response);
        } finally {
            if (!transaction.isCompleted()) manager.rollback(transaction);
            if (joining.call.receipt() != null) response.setHeader(JoinedCall.RECEIPT_HEADER, joining.call.receipt());
        }
        if (isKept) buffer.copyBodyToResponse();
    }

    /** Returns false if an error has replaced the program's response. */
    private boolean end(TransactionStatus transaction, HttpServletResponse response) throws IOException {
        if (ServiceCalls.isFailure(response.getStatus()) || response.isCommitted()) {
            txcoord.setRollbackOnly(new IOException("it has answered with the status " + response.getStatus()));
            manager.rollback(transaction);
            return true;
        }
        try {
            manager.commit(transaction);
            return true;
        } catch (NestedRuntimeException e) {
            logger.warn("the work of a call could not be prepared", e);
            response.reset();
            refuse(response, HttpStatus.CONFLICT, "the work could not be prepared: the receipt has the reason");
            return false;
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
