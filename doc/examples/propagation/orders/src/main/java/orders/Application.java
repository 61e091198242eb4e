package orders;

import java.sql.SQLException;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.http.ResponseEntity;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.web.bind.annotation.ExceptionHandler;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.HttpClientErrorException;

/** The service that begins the transaction. doc/guide/tutorial.md explains its answers. */
@SpringBootApplication
@RestController
public class Application {
    private static final String UNIQUE_VIOLATION = "23505";

    private final Checkout checkout;

    Application(Checkout checkout) {
        this.checkout = checkout;
    }

    @PutMapping("/orders/{id}")
    ResponseEntity<String> place(@PathVariable long id, @RequestBody Order order) {
        if (order.item == null || order.price <= 0) return answer(422, "give an item and a price above 0");
        order.id = id;
        checkout.place(order);
        return answer(201, "placed");
    }

    @ExceptionHandler
    ResponseEntity<String> explain(RuntimeException e) {
        Throwable cause = NestedExceptionUtils.getMostSpecificCause(e);
        if (cause instanceof HttpClientErrorException refusal && refusal.getStatusCode().value() == 402) {
            return answer(402, "the customer cannot pay");
        }
        if (cause instanceof SQLException sql && UNIQUE_VIOLATION.equals(sql.getSQLState())) {
            return answer(409, "an order with this number exists");
        }
        if (e instanceof HeuristicCompletionException) return answer(500, "placed in part: call the shop");
        if (e instanceof TransactionSystemException) return answer(202, "perhaps placed: send it again");
        return answer(503, "not placed: " + cause.getMessage());
    }

    private static ResponseEntity<String> answer(int status, String text) {
        return ResponseEntity.status(status).body(text + "\n");
    }

    public static void main(String[] arguments) {
        SpringApplication.run(Application.class, arguments);
    }
}
