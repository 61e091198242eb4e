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

/** Places orders in the shop. For each line "THREADS MILLISECONDS" it prints: orders, nanoseconds, p50, p99. */
public class Customers {
    private static final AtomicLong NUMBER = new AtomicLong(System.nanoTime());

    public static void main(String[] arguments) throws Exception {
        var answers = System.out;
        System.setOut(System.err); // The frameworks log to it.
        Class<?> beans = System.getProperty("manager").equals("txcoord") ? Application.class : Peers.class;
        Checkout checkout = SpringApplication.run(beans).getBean(Checkout.class);
        ExecutorService threads = Executors.newCachedThreadPool();
        answers.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNext();) {
            int count = input.nextInt();
            long began = System.nanoTime(), end = began + input.nextLong() * 1_000_000;
            List<Callable<List<Long>>> customers = new ArrayList<>();
            for (int i = 1; i <= count; i++) customers.add(customer(checkout, i, end));
            List<Long> times = new ArrayList<>();
            for (var done : threads.invokeAll(customers)) times.addAll(done.get());
            long took = System.nanoTime() - began;
            times.sort(null);
            int n = times.size();
            answers.println(n + " " + took + " " + times.get(n / 2) + " " + times.get(n * 99 / 100));
        }
    }

    private static Callable<List<Long>> customer(Checkout checkout, int id, long end) {
        return () -> {
            List<Long> times = new ArrayList<>();
            for (long began; (began = System.nanoTime()) < end; times.add(System.nanoTime() - began)) {
                checkout.place(new Order(NUMBER.incrementAndGet(), id, "tea", 1));
            }
            return times;
        };
    }
}
