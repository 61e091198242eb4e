// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import feign.Capability;
import feign.Client;
import feign.Request;
import feign.Response;
import java.net.URI;
import java.util.Collection;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.http.HttpHeaders;
import txcoord.OutgoingCall;

/** Does the same as {@link ServiceCalls} for Feign. Spring Cloud gives this bean to each of its clients. */
public final class FeignCalls implements Capability {
    private final ServiceCalls calls;

    FeignCalls(ServiceCalls calls) {
        this.calls = calls;
    }

    @Override
    public Client enrich(Client client) {
        return (request, options) -> {
            byte[] body = request.body() == null ? new byte[0] : request.body();
            try (OutgoingCall call = calls.begin(calls::context, request.httpMethod().name(), URI.create(request.url()),
                    body, copy(request.headers()))) {
                if (call == null) return client.execute(request, options);

                try (Response response = client.execute(withTicket(request, call), withoutRedirects(options))) {
                    byte[] answer = response.body() == null ? null : response.body().asInputStream().readAllBytes();
                    ServiceCalls.end(call, response.status(), copy(response.headers()));
                    return response.toBuilder().body(answer).build();
                }
            }
        };
    }

    private static HttpHeaders copy(Map<String, Collection<String>> from) {
        HttpHeaders headers = new HttpHeaders();
        from.forEach((name, values) -> headers.addAll(name, List.copyOf(values)));
        return headers;
    }

    private static Request withTicket(Request request, OutgoingCall call) {
        Map<String, Collection<String>> all = new HashMap<>();
        ServiceCalls.addHeaders(call, copy(request.headers()), all::put);
        return Request.create(request.httpMethod(), request.url(), all, request.body(), request.charset(),
                request.requestTemplate());
    }

    private static Request.Options withoutRedirects(Request.Options options) {
        return new Request.Options(options.connectTimeout(), options.connectTimeoutUnit(), options.readTimeout(),
                options.readTimeoutUnit(), false);
    }
}
