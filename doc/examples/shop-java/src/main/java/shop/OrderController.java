package shop;

import java.sql.SQLException;
import org.slf4j.LoggerFactory;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.http.ResponseEntity;
import org.springframework.transaction.HeuristicCompletionException;
import org.springframework.transaction.TransactionSystemException;
import org.springframework.web.bind.annotation.PathVariable;
import org.springframework.web.bind.annotation.PutMapping;
import org.springframework.web.bind.annotation.RequestBody;
import org.springframework.web.bind.annotation.RestController;

@RestController
class OrderController {
    record Request(int customer, String item, int price) {}

    private static final String UNIQUE_VIOLATION = "23505";

    private final Checkout checkout;

    OrderController(Checkout checkout) {
        this.checkout = checkout;
    }

    @PutMapping("/orders/{id}")
    ResponseEntity<String> place(@PathVariable long id, @RequestBody Request request) {
        if (request.item() == null || request.price() <= 0) return answer(422, "give an item and a price above 0");
        try {
            checkout.place(new Order(id, request.customer(), request.item(), request.price()));
            return answer(201, "placed");
        } catch (Checkout.CannotPay e) {
            return answer(402, "the customer cannot pay");
        } catch (RuntimeException e) {
            Throwable cause = NestedExceptionUtils.getMostSpecificCause(e);
            if (cause instanceof SQLException sql && UNIQUE_VIOLATION.equals(sql.getSQLState())) {
                return answer(409, "an order with this number exists");
            }
            LoggerFactory.getLogger(getClass()).warn("order {}: {}", id, cause.toString());
            if (e instanceof HeuristicCompletionException) return answer(500, "placed in part: call the shop");
            if (e instanceof TransactionSystemException) return answer(202, "perhaps placed: send it again");
            return answer(503, "not placed: send it again");
        }
    }

    private static ResponseEntity<String> answer(int status, String text) {
        return ResponseEntity.status(status).body(text + "\n");
    }
}
