// SPDX-License-Identifier: Apache-2.0
package shop;

import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.atomic.AtomicLong;
import org.springframework.boot.SpringApplication;

/**
 * Places orders in the shop. For each line "THREADS MILLISECONDS TENTHS" it prints: orders, nanoseconds, p50, p99. So
 * many tenths of the orders are paid in the second database. The others are gifts, with a plain {@code @Transactional}.
 */
public class Customers {
    private static final AtomicLong NUMBER = new AtomicLong(System.nanoTime());
    private static Checkout checkout;
    private static Orders orders;

    public static void main(String[] arguments) throws Exception {
        var answers = System.out;
        System.setOut(System.err); // The frameworks log to it.
        Class<?> beans = System.getProperty("manager").matches("txcoord|none") ? Application.class : Peers.class;
        var shop = SpringApplication.run(beans);
        checkout = shop.getBean(Checkout.class);
        orders = shop.getBean(Orders.class);
        ExecutorService threads = Executors.newCachedThreadPool();
        answers.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNext();) {
            int count = input.nextInt();
            long began = System.nanoTime(), end = began + input.nextLong() * 1_000_000;
            int tenths = input.nextInt();
            List<Callable<List<Long>>> customers = new ArrayList<>();
            for (int i = 1; i <= count; i++) customers.add(customer(i, end, tenths));
            List<Long> times = new ArrayList<>();
            for (var done : threads.invokeAll(customers)) times.addAll(done.get());
            long took = System.nanoTime() - began;
            times.sort(null);
            int n = times.size();
            answers.println(n + " " + took + " " + times.get(n / 2) + " " + times.get(n * 99 / 100));
        }
    }

    private static Callable<List<Long>> customer(int id, long end, int tenths) {
        return () -> {
            List<Long> times = new ArrayList<>();
            for (long began; (began = System.nanoTime()) < end; times.add(System.nanoTime() - began)) {
                long number = NUMBER.incrementAndGet();
                if (number % 10 < tenths) {
                    checkout.place(new Order(number, id, "tea", 1));
                } else {
                    orders.saveAndFlush(new Order(number, id, "gift", 1));
                }
            }
            return times;
        };
    }
}
