// SPDX-License-Identifier: Apache-2.0
package shop;

import jakarta.persistence.EntityManager;
import java.util.ArrayList;
import java.util.List;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.atomic.AtomicLong;
import java.util.function.BiConsumer;
import java.util.function.Supplier;
import org.springframework.boot.SpringApplication;
import org.springframework.context.ApplicationContext;
import org.springframework.transaction.PlatformTransactionManager;
import org.springframework.transaction.support.TransactionTemplate;
import txcoord.BatchCounts;
import txcoord.TxcTransactionManager;
import txcoord.spring.GlobalTransactional;

/**
 * Places orders for jta_batches.py. For each line with the fields of a {@link Round} it prints: answers, nanoseconds,
 * p50, p99, batches, their calls, and the repeated calls.
 */
public class BatchedCustomers {
    private static final AtomicLong NUMBER = new AtomicLong(System.nanoTime());
    private static final ExecutorService THREADS =
            Executors.newCachedThreadPool(Thread.ofPlatform().daemon().factory());

    /** The mode is plain, batch or hand. Rejected and slow are per thousand calls. Only hand has workers. */
    private record Round(String load, String mode, int threads, long millis, boolean isHot, int rejected, int slow,
            int workers) {
        static Round read(Scanner input) {
            return new Round(input.next(), input.next(), input.nextInt(), input.nextLong(), input.nextInt() != 0,
                    input.nextInt(), input.nextInt(), input.nextInt());
        }
    }

    public static void main(String[] arguments) throws Exception {
        var answers = System.out;
        System.setOut(System.err); // The frameworks log to it.
        Class<?> beans = System.getProperty("manager").equals("txcoord") ? Application.class : Peers.class;
        ApplicationContext shop = SpringApplication.run(new Class<?>[] {beans, Till.class}, arguments);
        answers.println("ready");
        for (Scanner input = new Scanner(System.in); input.hasNext();) answers.println(play(shop, Round.read(input)));
    }

    private static String play(ApplicationContext shop, Round round) throws Exception {
        Till till = shop.getBean(Till.class);
        if (round.mode.equals("plain")) return measure(round, till::placePlainly, () -> new BatchCounts(0, 0, 0, 0));
        if (round.mode.equals("batch")) {
            return measure(round, (order, isSlow) -> till.placeInBatch(order, isSlow, round.load),
                    shop.getBean(TxcTransactionManager.class).batches()::counts);
        }

        var manager = shop.getBean(GlobalTransactional.MANAGER, PlatformTransactionManager.class);
        EntityManager entities = shop.getBean(EntityManager.class);
        try (var batches = new HandBatches(new TransactionTemplate(manager), entities::clear, round.workers)) {
            return measure(round, (order, _) -> batches.run(() -> till.place(order)), batches::counts);
        }
    }

    private static String measure(Round round, BiConsumer<Order, Boolean> place, Supplier<BatchCounts> counts)
            throws Exception {
        BatchCounts before = counts.get();
        long began = System.nanoTime(), end = began + round.millis * 1_000_000;
        List<Callable<List<Long>>> customers = new ArrayList<>();
        for (int i = 1; i <= round.threads; i++) customers.add(customer(round, round.isHot ? 1 : i, end, place));
        List<Long> times = new ArrayList<>();
        for (var done : THREADS.invokeAll(customers)) times.addAll(done.get());
        // A last slow call must not stretch the round in which the others have ended.
        long took = round.slow > 0 ? end - began : System.nanoTime() - began;

        BatchCounts now = counts.get();
        times.sort(null);
        int n = times.size();
        return n + " " + took + " " + times.get(n / 2) + " " + times.get(n * 99 / 100) + " "
                + (now.batches() - before.batches()) + " " + (now.calls() - before.calls()) + " "
                + (now.repeated() - before.repeated());
    }

    private static Callable<List<Long>> customer(Round round, int id, long end, BiConsumer<Order, Boolean> place) {
        return () -> {
            List<Long> times = new ArrayList<>();
            do {
                long began = System.nanoTime();
                placeOne(round, id, place);
                times.add(System.nanoTime() - began);
            } while (System.nanoTime() < end);
            return times;
        };
    }

    private static void placeOne(Round round, int id, BiConsumer<Order, Boolean> place) {
        var random = ThreadLocalRandom.current();
        boolean isTooDear = random.nextInt(1000) < round.rejected;
        try {
            place.accept(new Order(NUMBER.incrementAndGet(), id, "tea", isTooDear ? Integer.MAX_VALUE : 1),
                    random.nextInt(1000) < round.slow);
            if (isTooDear) throw new IllegalStateException("an order was placed that nobody can pay");
        } catch (Checkout.CannotPay e) {
            if (!isTooDear) throw e;
        }
    }
}
