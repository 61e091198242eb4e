package shop;

import jakarta.persistence.Entity;
import jakarta.persistence.Id;
import jakarta.persistence.Table;
import org.springframework.data.domain.Persistable;

@Entity
@Table(name = "orders")
public class Order implements Persistable<Long> {
    @Id
    private long id;
    int customer;
    String item;
    int price;

    protected Order() {}

    Order(long id, int customer, String item, int price) {
        this.id = id;
        this.customer = customer;
        this.item = item;
        this.price = price;
    }

    @Override
    public Long getId() {
        return id;
    }

    /** An order is always inserted, so that the primary key refuses a second one with the same number. */
    @Override
    public boolean isNew() {
        return true;
    }
}
