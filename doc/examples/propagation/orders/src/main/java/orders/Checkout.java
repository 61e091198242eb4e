package orders;

import jakarta.persistence.EntityManager;
import org.springframework.http.client.SimpleClientHttpRequestFactory;
import org.springframework.stereotype.Service;
import org.springframework.web.client.RestClient;
import txcoord.spring.GlobalTransactional;
import txcoord.spring.ServiceCalls;

@Service
public class Checkout {
    private final EntityManager entities;
    private final RestClient stock, billing;

    Checkout(EntityManager entities, ServiceCalls calls) {
        this.entities = entities;
        var requests = new SimpleClientHttpRequestFactory();
        requests.setConnectTimeout(2000);
        requests.setReadTimeout(2000);
        RestClient.Builder builder = RestClient.builder().requestFactory(requests).requestInterceptor(calls);
        stock = builder.baseUrl(System.getenv("STOCK")).build();
        billing = builder.baseUrl(System.getenv("BILLING")).build();
    }

    /** Stores the order, reserves its item and charges its price, or does none of these. */
    @GlobalTransactional(timeout = 10)
    public void place(Order order) {
        entities.persist(order);
        entities.flush(); // The primary key refuses a repeated order before any call.
        stock.post().uri("/reservations?order={id}&item={item}", order.id, order.item).retrieve().toBodilessEntity();
        billing.post().uri("/charges?customer={customer}&price={price}", order.customer, order.price)
                .retrieve().toBodilessEntity();
    }
}
