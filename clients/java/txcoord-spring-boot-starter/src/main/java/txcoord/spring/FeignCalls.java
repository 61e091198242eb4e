// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import feign.Capability;
import feign.Client;
import feign.Request;
import feign.Response;
import java.util.HashMap;
import java.util.List;
import txcoord.JoinedCall;

/** Does the same as {@link ServiceCalls} for Feign. Spring Cloud gives this bean to each of its clients. */
public final class FeignCalls implements Capability {
    private final ServiceCalls calls;

    FeignCalls(ServiceCalls calls) {
        this.calls = calls;
    }

    @Override
    public Client enrich(Client client) {
        return (request, options) -> {
            String ticket = calls.ticketFor(request.httpMethod().name(), request.url(),
                    request.headers().keySet().stream().anyMatch(JoinedCall.TICKET_HEADER::equalsIgnoreCase));
            if (ticket == null) return client.execute(request, options);
            Response response = client.execute(withTicket(request, ticket), withoutRedirects(options));
            var receipts = response.headers().getOrDefault(JoinedCall.RECEIPT_HEADER, List.of());
            calls.takeReceipt(response.status(), receipts.stream().findFirst().orElse(null), response::close);
            return response;
        };
    }

    private static Request withTicket(Request request, String ticket) {
        var headers = new HashMap<>(request.headers());
        headers.keySet().removeIf(JoinedCall.TICKET_HEADER::equalsIgnoreCase);
        headers.put(JoinedCall.TICKET_HEADER, List.of(ticket));
        return Request.create(request.httpMethod(), request.url(), headers, request.body(), request.charset(),
                request.requestTemplate());
    }

    /** A redirect could take the ticket to any host. */
    private static Request.Options withoutRedirects(Request.Options options) {
        return new Request.Options(options.connectTimeout(), options.connectTimeoutUnit(), options.readTimeout(),
                options.readTimeoutUnit(), false);
    }
}
