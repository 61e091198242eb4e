// SPDX-License-Identifier: Apache-2.0
package shop;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import javax.sql.DataSource;
import org.springframework.beans.factory.annotation.Qualifier;
import txcoord.spring.GlobalTransactional;

/** Runs the shop's unchanged method with and without the option batch. */
class Till extends Checkout {
    private static final long SLOW_NANOS = TimeUnit.MILLISECONDS.toNanos(300);

    Till(Orders orders, @Qualifier("billingPool") DataSource billingPool) {
        super(orders, billingPool);
    }

    @GlobalTransactional(timeout = 10)
    public void placePlainly(Order order, boolean isSlow) {
        place(order);
        if (isSlow) sleep();
    }

    /** Each load has a name of its own, so that it does not begin with the lanes of another one. */
    @GlobalTransactional(timeout = 10, batch = true, batchName = "#load")
    public void placeInBatch(Order order, boolean isSlow, String load) {
        place(order);
        if (isSlow) sleep();
    }

    private static void sleep() {
        long end = System.nanoTime() + SLOW_NANOS;
        for (long left = SLOW_NANOS; left > 0; left = end - System.nanoTime()) LockSupport.parkNanos(left);
    }
}
