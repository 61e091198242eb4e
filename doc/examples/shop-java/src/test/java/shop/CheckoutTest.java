package shop;

import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import txcoord.junit.TxcoordExtension;

@SpringBootTest
@ExtendWith(TxcoordExtension.class)
class CheckoutTest {
    @Autowired
    Checkout checkout;
    @Autowired
    Orders orders;

    @Test
    void onlyAPaidOrderIsStored() {
        long id = System.currentTimeMillis();
        checkout.place(new Order(id, 1, "tea", 5));
        assertThrows(Checkout.CannotPay.class, () -> checkout.place(new Order(id + 1, 1, "yacht", 2_000_000)));
        assertTrue(orders.existsById(id));
        assertFalse(orders.existsById(id + 1));
    }
}
