// SPDX-License-Identifier: Apache-2.0
package calls;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.http.HttpClient;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.IntSupplier;
import org.junit.jupiter.api.*;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.http.client.*;
import org.springframework.http.client.reactive.ClientHttpConnector;
import org.springframework.http.client.reactive.HttpComponentsClientHttpConnector;
import org.springframework.http.client.reactive.JdkClientHttpConnector;
import org.springframework.http.client.reactive.JettyClientHttpConnector;
import org.springframework.http.client.reactive.ReactorClientHttpConnector;
import org.springframework.transaction.support.TransactionTemplate;
import org.springframework.web.client.RestClient;
import org.springframework.web.reactive.function.client.WebClient;
import txcoord.spring.ServiceCalls;
import txcoord.spring.TxcoordJtaTransactionManager;
import txcoord.spring.WebClientCalls;

/** Each client follows redirects, but not with a ticket. */
@CallsApplication
class RedirectsTest {
    private static final HttpClient OF_JDK =
            HttpClient.newBuilder().followRedirects(HttpClient.Redirect.NORMAL).build();

    @Autowired TxcoordJtaTransactionManager manager;
    @Autowired ServiceCalls calls;
    @Autowired WebClientCalls webCalls;

    /** The header Txcoord-Ticket of each request that has reached the other server. */
    private final List<String> tickets = new CopyOnWriteArrayList<>();
    private HttpServer other;
    private String url;

    @BeforeEach
    void startOtherServer() throws IOException {
        other = HttpServer.create(new InetSocketAddress(InetAddress.getLoopbackAddress(), 0), 0, "/", exchange -> {
            tickets.add(exchange.getRequestHeaders().getFirst("Txcoord-Ticket"));
            exchange.sendResponseHeaders(200, -1);
            exchange.close();
        });
        other.start();
        url = CallsTest.URL + "/may/redirect/" + other.getAddress().getPort();
    }

    @AfterEach
    void stopOtherServer() {
        other.stop(0);
    }

    static List<ClientHttpRequestFactory> factories() {
        return List.of(new SimpleClientHttpRequestFactory(), new JdkClientHttpRequestFactory(OF_JDK),
                new HttpComponentsClientHttpRequestFactory(), new JettyClientHttpRequestFactory(),
                new ReactorClientHttpRequestFactory(reactor.netty.http.client.HttpClient.create().followRedirect(true)),
                new BufferingClientHttpRequestFactory(new SimpleClientHttpRequestFactory()));
    }

    static List<ClientHttpConnector> connectors() {
        return List.of(new HttpComponentsClientHttpConnector(), new JettyClientHttpConnector(),
                new ReactorClientHttpConnector(reactor.netty.http.client.HttpClient.create().followRedirect(true)));
    }

    private void assertFollowsOnlyWithoutTicket(IntSupplier get) {
        new TransactionTemplate(manager).executeWithoutResult(_ -> assertThat(get.getAsInt()).isEqualTo(307));
        assertThat(get.getAsInt()).isEqualTo(200);
        assertThat(tickets).containsExactly((String) null);
    }

    private IntSupplier reactiveGet(ClientHttpConnector connector) {
        WebClient client = webCalls.applyTo(WebClient.builder()).clientConnector(connector).build();
        return () -> client.get().uri(url).retrieve().toBodilessEntity().block().getStatusCode().value();
    }

    @ParameterizedTest
    @MethodSource("factories")
    void blocking(ClientHttpRequestFactory factory) {
        RestClient client = RestClient.builder().requestFactory(factory).requestInterceptor(calls).build();
        assertFollowsOnlyWithoutTicket(
                () -> client.get().uri(url).retrieve().toBodilessEntity().getStatusCode().value());
    }

    @ParameterizedTest
    @MethodSource("connectors")
    void reactive(ClientHttpConnector connector) {
        assertFollowsOnlyWithoutTicket(reactiveGet(connector));
    }

    @Test
    void theReactiveClientOfTheJdkMustNotFollow() {
        var global = new TransactionTemplate(manager);
        assertThatThrownBy(() -> global.execute(_ -> reactiveGet(new JdkClientHttpConnector(OF_JDK)).getAsInt()))
                .hasStackTraceContaining("turn its redirects off");
        IntSupplier staying = reactiveGet(new JdkClientHttpConnector());
        global.executeWithoutResult(_ -> assertThat(staying.getAsInt()).isEqualTo(307));
        assertThat(tickets).isEmpty();
    }
}
