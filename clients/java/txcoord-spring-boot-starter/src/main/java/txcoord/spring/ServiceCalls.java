// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.io.IOException;
import java.net.URI;
import java.sql.SQLException;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import org.springframework.http.HttpRequest;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.transaction.UnexpectedRollbackException;
import txcoord.JoinedCall;
import txcoord.TxcTransactionManager;

/**
 * An interceptor for RestClient and RestTemplate, which takes the thread's transaction along to the services in
 * {@code txcoord.calls.services}. After any failure of such a call, the transaction can only be rolled back.
 */
public final class ServiceCalls implements ClientHttpRequestInterceptor {
    private final TxcTransactionManager txcoord;
    private final List<String> origins;

    ServiceCalls(TxcTransactionManager txcoord, Set<URI> services) {
        for (URI service : services) {
            if (service.isAbsolute() && service.getAuthority() != null && service.getPath().length() <= 1) continue;
            throw new IllegalArgumentException("txcoord.calls.services needs URLs without a path, such as "
                    + "https://billing:8443, but has " + service);
        }
        this.txcoord = txcoord;
        origins = services.stream().map(ServiceCalls::originOf).toList();
    }

    /** URI.getHost would give null for a name with an underscore. */
    private static String originOf(URI url) {
        String origin = (url.getScheme() + "://" + url.getRawAuthority()).toLowerCase(Locale.ROOT);
        return origin.replaceFirst("//.*@", "//").replaceFirst(origin.startsWith("https") ? ":443$" : ":80$", "");
    }

    static boolean onlyReads(String method) {
        return method.equals("GET") || method.equals("HEAD");
    }

    static boolean isFailure(int status) {
        return status >= 400;
    }

    /** Returns null if the request takes no transaction along. */
    String ticketFor(String method, String url, boolean hasTicket) {
        boolean isNamed = !origins.isEmpty() && origins.contains(originOf(URI.create(url)));
        if (!isNamed && hasTicket) {
            throw new IllegalArgumentException("the request would take a ticket to a host that txcoord.calls.services "
                    + "does not name: do not pass the header " + JoinedCall.TICKET_HEADER + " on");
        }
        if (!isNamed || txcoord.isLocal() && onlyReads(method)) return null;
        try {
            return txcoord.export();
        } catch (SQLException e) {
            throw new UnexpectedRollbackException(e.getMessage(), e);
        }
    }

    /** The program gets a response that tells of a failure. Its commit then throws the reason. */
    void takeReceipt(int status, String receipt, Runnable closeResponse) {
        try {
            txcoord.reattach(receipt);
        } catch (SQLException e) {
            if (isFailure(status)) return;
            closeResponse.run();
            throw new UnexpectedRollbackException(e.getMessage(), e);
        }
        if (isFailure(status)) txcoord.setRollbackOnly(new IOException("a called service has answered " + status));
    }

    @Override
    public ClientHttpResponse intercept(HttpRequest request, byte[] body, ClientHttpRequestExecution execution)
            throws IOException {
        String ticket = ticketFor(request.getMethod().name(), request.getURI().toString(),
                request.getHeaders().getFirst(JoinedCall.TICKET_HEADER) != null);
        if (ticket == null) return execution.execute(request, body);
        request.getHeaders().set(JoinedCall.TICKET_HEADER, ticket);
        ClientHttpResponse response = execution.execute(request, body);
        String receipt = response.getHeaders().getFirst(JoinedCall.RECEIPT_HEADER);
        takeReceipt(response.getStatusCode().value(), receipt, response::close);
        return response;
    }
}
