// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.io.ByteArrayInputStream;
import java.io.IOException;
import java.net.URI;
import java.sql.SQLException;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.Executors;
import java.util.function.BiConsumer;
import java.util.function.Supplier;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.http.HttpHeaders;
import org.springframework.http.HttpRequest;
import org.springframework.http.client.ClientHttpRequest;
import org.springframework.http.client.ClientHttpRequestExecution;
import org.springframework.http.client.ClientHttpRequestFactory;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.http.client.ClientHttpResponse;
import org.springframework.http.client.InterceptingClientHttpRequestFactory;
import org.springframework.http.client.support.HttpRequestWrapper;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionTemplate;
import txcoord.JoinedCall;
import txcoord.OutgoingCall;
import txcoord.TransactionContext;
import txcoord.TxcTransactionManager;

/**
 * Takes the thread's transaction along to the services in {@code txcoord.calls.services}. The starter gives this
 * interceptor to each bean that is a RestTemplate, a RestClient or its builder.
 *
 * <p>After a failed call, the transaction commits only if the request is repeated, or if the request has the header
 * {@code Txcoord-Optional: true}.
 */
public final class ServiceCalls implements ClientHttpRequestInterceptor {
    /** Null if txcoord is not enabled. */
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

    /**
     * Wraps work for another thread, so that its calls of services belong to the present transaction. The transaction
     * must wait for the work. The work's own writes are refused; see {@link TransactionContext}.
     */
    public <T> Supplier<T> inThisTransaction(Supplier<T> work) {
        return txcoord == null ? work : txcoord.context().wrap(work);
    }

    /**
     * Runs work that commits by itself, such as a job, or an audit row that must stay if the caller rolls back. The
     * work does not see the transaction's changes, and must not need their rows.
     */
    public void alone(Runnable work) {
        if (txcoord == null) {
            work.run();
            return;
        }

        // Spring must put its own resources aside, too, such as the EntityManager of the present transaction.
        var outside = new TransactionTemplate(new TxcoordJtaTransactionManager(txcoord));
        outside.setPropagationBehavior(TransactionDefinition.PROPAGATION_NOT_SUPPORTED);
        outside.executeWithoutResult(_ -> {
            try {
                txcoord.alone(Executors.callable(work));
            } catch (Exception e) {
                throw e instanceof RuntimeException unchanged ? unchanged : new IllegalStateException(e);
            }
        });
    }

    boolean namesNoService() {
        return origins.isEmpty();
    }

    TransactionContext context() {
        return txcoord.context();
    }

    /** Returns null if the request takes no transaction along. */
    OutgoingCall begin(Supplier<TransactionContext> context, String method, URI url, byte[] body, HttpHeaders headers) {
        OutgoingCall call = null;
        try {
            if (!origins.isEmpty() && origins.contains(originOf(url))) {
                call = context.get().beginCall(method, url.toString(), body, headers::getFirst);
            }
        } catch (SQLException e) {
            throw new UnexpectedRollbackException(e.getMessage(), e);
        }
        if (call == null && headers.getFirst(JoinedCall.TICKET_HEADER) != null) {
            throw new IllegalArgumentException("the request has a ticket, but belongs to no transaction, or goes to a "
                    + "host that txcoord.calls.services does not name: "
                    + "do not pass the header " + JoinedCall.TICKET_HEADER + " on");
        }
        return call;
    }

    /** A service that forwards the headers of txcoord would make its own calls optional, so they stay here. */
    static void addHeaders(OutgoingCall call, HttpHeaders from, BiConsumer<String, List<String>> to) {
        from.forEach((name, values) -> {
            if (!name.toLowerCase(Locale.ROOT).startsWith("txcoord-")) to.accept(name, values);
        });
        to.accept(JoinedCall.TICKET_HEADER, List.of(call.ticket()));
    }

    /** Read the body first: a program repeats a request whose body it has lost, and both tries could commit. */
    static void end(OutgoingCall call, int status, HttpHeaders headers) {
        try {
            call.answered(status, headers.getFirst(JoinedCall.RECEIPT_HEADER));
        } catch (SQLException e) {
            throw new UnexpectedRollbackException(e.getMessage(), e);
        }
    }

    @Override
    public ClientHttpResponse intercept(HttpRequest request, byte[] body, ClientHttpRequestExecution execution)
            throws IOException {
        HttpHeaders headers = request.getHeaders();
        try (OutgoingCall call = begin(this::context, request.getMethod().name(), request.getURI(), body, headers)) {
            if (call == null) return execution.execute(request, body);

            ClientHttpRequest sent = restOfChain(request).createRequest(request.getURI(), request.getMethod());
            addHeaders(call, headers, sent.getHeaders()::addAll);
            sent.getAttributes().putAll(request.getAttributes());
            sent.getBody().write(body);
            try (ClientHttpResponse response = sent.execute()) {
                ClientHttpResponse copy = inMemory(response);
                end(call, response.getStatusCode().value(), response.getHeaders());
                return copy;
            }
        }
    }

    /** Spring's own execution would not show the request of the underlying client, which {@link Redirects} needs. */
    private ClientHttpRequestFactory restOfChain(HttpRequest request) {
        if (request instanceof HttpRequestWrapper wrapper) return restOfChain(wrapper.getRequest());
        var fields = new DirectFieldAccessor(request);
        Object found = fields.isReadableProperty("interceptors") ? fields.getPropertyValue("interceptors") : null;
        if (!(found instanceof List<?> all) || !all.contains(this)) {
            throw new IllegalStateException("add ServiceCalls itself to the interceptors of the client, not a wrapper");
        }
        var factory = (ClientHttpRequestFactory) fields.getPropertyValue("requestFactory");
        var rest = all.stream().skip(all.indexOf(this)).filter(one -> one != this)
                .map(ClientHttpRequestInterceptor.class::cast).toList();
        return new InterceptingClientHttpRequestFactory((url, method) -> {
            ClientHttpRequest created = factory.createRequest(url, method);
            Redirects.turnOff(created);
            return created;
        }, rest);
    }

    private static ClientHttpResponse inMemory(ClientHttpResponse response) throws IOException {
        byte[] body = readBody(response);
        return Proxies.of(ClientHttpResponse.class, (_, method, arguments) -> switch (method.getName()) {
            case "getBody" -> new ByteArrayInputStream(body);
            case "close" -> null;
            default -> Proxies.forward(response, method, arguments);
        });
    }

    /** HttpURLConnection throws if an error has no body. */
    private static byte[] readBody(ClientHttpResponse response) throws IOException {
        try {
            return response.getBody().readAllBytes();
        } catch (IOException e) {
            if (response.getStatusCode().isError()) return new byte[0];
            throw e;
        }
    }
}
