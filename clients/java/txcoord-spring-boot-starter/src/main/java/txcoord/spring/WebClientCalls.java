// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.util.UUID;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.core.io.buffer.DataBuffer;
import org.springframework.core.io.buffer.DataBufferUtils;
import org.springframework.core.io.buffer.DefaultDataBufferFactory;
import org.springframework.http.HttpHeaders;
import org.springframework.http.client.reactive.JdkClientHttpConnector;
import org.springframework.web.reactive.function.BodyExtractors;
import org.springframework.web.reactive.function.BodyInserters;
import org.springframework.web.reactive.function.client.ClientRequest;
import org.springframework.web.reactive.function.client.ClientResponse;
import org.springframework.web.reactive.function.client.ExchangeFilterFunction;
import org.springframework.web.reactive.function.client.ExchangeFunction;
import org.springframework.web.reactive.function.client.WebClient;
import reactor.core.publisher.Flux;
import reactor.core.publisher.Mono;
import txcoord.OutgoingCall;
import txcoord.TransactionContext;

/**
 * Does the same as {@link ServiceCalls} for WebClient. The starter applies it to each bean that is a WebClient or its
 * builder.
 *
 * <p>A request belongs to the transaction of the thread that has made it, also if another thread sends or repeats it.
 * The transaction must wait for the response. A request with a body is repeated only by Reactor's own retry, or under
 * the same header Txcoord-Call.
 */
public final class WebClientCalls implements ExchangeFilterFunction {
    private static final String ORIGIN = WebClientCalls.class.getName();

    /** Where a request comes from. The id stands for its body, whose bytes are not known. */
    private record Origin(TransactionContext context, UUID id, WebClient.RequestHeadersSpec<?> spec) {}

    private final ServiceCalls calls;

    WebClientCalls(ServiceCalls calls) {
        this.calls = calls;
    }

    /** Lets the clients of this builder take transactions along, and returns the builder. */
    public WebClient.Builder applyTo(WebClient.Builder builder) {
        if (calls.namesNoService()) return builder;
        return builder.filters(all -> all.remove(this)).filter(this)
                .defaultRequest(spec -> spec.attribute(ORIGIN, new Origin(calls.context(), UUID.randomUUID(), spec)));
    }

    @Override
    public Mono<ClientResponse> filter(ClientRequest request, ExchangeFunction next) {
        return Mono.defer(() -> {
            Origin origin = (Origin) request.attribute(ORIGIN)
                    .orElseGet(() -> new Origin(calls.context(), UUID.randomUUID(), null));
            HttpHeaders headers = request.headers();
            byte[] body = request.body() == BodyInserters.empty() ? new byte[0] : origin.id().toString().getBytes();
            OutgoingCall call = calls.begin(origin::context, request.method().name(), request.url(), body, headers);
            if (call == null) return next.exchange(request);

            ClientRequest sent = ClientRequest.from(request).headers(all -> {
                all.clear();
                ServiceCalls.addHeaders(call, headers, all::addAll);
            }).httpRequest(underlying -> {
                if (request.httpRequest() != null) request.httpRequest().accept(underlying);
                Redirects.turnOff(underlying);
                refuseRedirectsOfJdk(origin.spec());
            }).build();
            Mono<ClientResponse> whole = Mono.defer(() -> next.exchange(sent)).flatMap(WebClientCalls::inMemory);
            return Mono.using(() -> call, _ -> whole.doOnNext(response ->
                    ServiceCalls.end(call, response.statusCode().value(), response.headers().asHttpHeaders())));
        });
    }

    /** A reactive request has no reference to the client of the JDK, so {@link Redirects} cannot replace that. */
    private static void refuseRedirectsOfJdk(Object spec) {
        if (spec == null) return;
        Object connector = new DirectFieldAccessor(spec).getPropertyValue("this$0.exchangeFunction.connector");
        if (!(connector instanceof JdkClientHttpConnector)) return;
        if (!Redirects.follows(new DirectFieldAccessor(connector).getPropertyValue("httpClient"))) return;
        throw new IllegalStateException("this WebClient would follow a redirect with the ticket: turn its redirects "
                + "off, or add reactor-netty");
    }

    private static Mono<ClientResponse> inMemory(ClientResponse response) {
        return response.body(BodyExtractors.toDataBuffers()).map(WebClientCalls::toHeap).collectList()
                .map(body -> response.mutate().body(_ -> Flux.fromIterable(body)).build());
    }

    /** The copy needs no release if the call fails. */
    private static DataBuffer toHeap(DataBuffer pooled) {
        byte[] bytes = new byte[pooled.readableByteCount()];
        DataBufferUtils.release(pooled.read(bytes));
        return DefaultDataBufferFactory.sharedInstance.wrap(bytes);
    }
}
