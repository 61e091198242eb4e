package shop;

import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Qualifier;
import org.springframework.jdbc.core.simple.JdbcClient;
import org.springframework.stereotype.Service;
import txcoord.spring.GlobalTransactional;

@Service
public class Checkout {
    static class CannotPay extends RuntimeException {}

    private final Orders orders;
    private final JdbcClient billing;

    Checkout(Orders orders, @Qualifier("billingPool") DataSource billingPool) {
        this.orders = orders;
        billing = JdbcClient.create(billingPool);
    }

    /** Stores the order in PostgreSQL and takes its price in MariaDB, or does neither. */
    @GlobalTransactional(timeout = 10)
    public void place(Order order) {
        orders.saveAndFlush(order);
        int paid = billing.sql("UPDATE wallets SET balance = balance - ? WHERE id = ? AND balance >= ?")
                .params(order.price, order.customer, order.price).update();
        if (paid != 1) throw new CannotPay();
    }
}
