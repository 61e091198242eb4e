// SPDX-License-Identifier: Apache-2.0
package batches;

import static batches.Application.EVENTS;
import static batches.Application.TENANT;
import static org.assertj.core.api.Assertions.*;

import batches.Application.Advice;
import batches.Application.Note;
import batches.Application.Notes;
import batches.Application.Placed;
import batches.Application.Transactions;
import io.micrometer.core.instrument.MeterRegistry;
import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.List;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.junit.jupiter.api.*;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ApplicationContext;
import org.springframework.dao.DataIntegrityViolationException;
import org.springframework.jdbc.core.JdbcTemplate;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.UnexpectedRollbackException;
import org.springframework.transaction.support.TransactionSynchronization;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import txcoord.BatchCounts;
import txcoord.TxcTransactionManager;

@SpringBootTest
@Timeout(120)
class BatchesTest {
    /** A batch whose turns take less than this time has met none of the policy's timers. */
    private static final long PROMPT_NANOS = TimeUnit.MILLISECONDS.toNanos(90);

    @Autowired ApplicationContext context;
    @Autowired TxcTransactionManager txcoord;
    @Autowired Transactions in;
    @Autowired Notes notes;
    @Autowired EntityManagerFactory unit;
    @Autowired AtomicInteger attempts;
    JdbcTemplate pg, my, tenants;
    Thread.Builder threads = Thread.ofPlatform();
    /** Runs before each attempt to form a batch. */
    Runnable reset = () -> {};

    /** A call in a thread of its own. */
    final class Call {
        final Runnable work;
        /** Calls the method with the annotation. */
        Consumer<Runnable> method = in::batched;
        Thread thread;
        volatile RuntimeException failure;
        volatile int tries, advised;
        /** The transaction of the first try in PostgreSQL, and the times of that try. */
        volatile long transaction, began, worked;

        Call(Runnable work) {
            this.work = work;
        }

        Call through(Consumer<Runnable> method) {
            this.method = method;
            return this;
        }

        /** Returns when the call waits for its turn, or has got it. */
        Call start() {
            tries = 0;
            transaction = 0;
            failure = null;
            thread = threads.start(() -> {
                try {
                    method.accept(this::runOnce);
                } catch (RuntimeException e) {
                    failure = e;
                }
                advised = Advice.RUNS.get();
            });
            while (thread.isAlive() && tries == 0 && !String.valueOf(LockSupport.getBlocker(thread)).contains("Seat")) {
                LockSupport.parkNanos(100_000);
            }
            return this;
        }

        private void runOnce() {
            if (++tries == 1) {
                began = System.nanoTime();
                boolean isRouted = TENANT.get() != null;
                transaction = (isRouted ? tenants : pg).queryForObject("SELECT txid_current()", Long.class);
            }
            try {
                work.run();
            } finally {
                if (tries == 1) worked = System.nanoTime();
            }
        }
    }

    @BeforeEach
    void connect() {
        pg = new JdbcTemplate(context.getBean("postgres", DataSource.class));
        my = new JdbcTemplate(context.getBean("mariadb", DataSource.class));
        tenants = new JdbcTemplate(context.getBean("tenants", DataSource.class));
        empty();
    }

    private void empty() {
        pg.update("DELETE FROM note; DELETE FROM north.visit; DELETE FROM south.visit");
        my.update("DELETE FROM ledger");
        EVENTS.clear();
        attempts.incrementAndGet();
        reset.run();
    }

    /** Lets the calls wait behind one that holds the lane, until they have had the shape. */
    private void runUntil(BooleanSupplier hasShape, Call... calls) throws InterruptedException {
        for (int attempt = 0; attempt < 200; attempt++) {
            empty();
            var gate = new CompletableFuture<Void>();
            Call holder = new Call(gate::join).through(calls[0].method).start();
            for (Call call : calls) call.start();
            gate.complete(null);
            holder.thread.join();
            for (Call call : calls) call.thread.join();
            if (hasShape.getAsBoolean()) return;
        }
        fail("the calls never had the shape", calls[calls.length - 1].failure);
    }

    private static boolean share(Call... calls) {
        return calls[0].transaction != 0 && Stream.of(calls).allMatch(one -> one.transaction == calls[0].transaction)
                && calls[calls.length - 1].worked - calls[0].began < PROMPT_NANOS;
    }

    private void runTogether(Call... calls) throws InterruptedException {
        runUntil(() -> share(calls), calls);
    }

    private void book(String name) {
        my.update("INSERT INTO ledger (gtrid, from_id, to_id, amount) VALUES (?, 1, 1, 1)", name);
    }

    /** The note gets its name only at the flush that ends the call. */
    private void place(String name) {
        notes.save(new Note("unnamed")).name = name;
        book(name);
        context.publishEvent(new Placed(name, Thread.currentThread()));
    }

    private Call placing(String name, Runnable more) {
        return new Call(() -> {
            place(name);
            more.run();
        });
    }

    private Call good(String name) {
        return placing(name, () -> {});
    }

    private static void reject() {
        throw new ArithmeticException();
    }

    /** Makes the first batch of each attempt fail at its commit. */
    private void spoilFirstTry() {
        if (Advice.RUNS.get() == 1) pg.update("INSERT INTO item VALUES (1), (1)");
    }

    private void assertPlaced(String... names) {
        assertThat(pg.queryForList("SELECT name FROM note ORDER BY 1", String.class)).containsExactly(names);
        assertThat(my.queryForList("SELECT gtrid FROM ledger ORDER BY 1", String.class)).containsExactly(names);
    }

    private static void assertSucceeded(Call... calls) {
        for (Call call : calls) {
            if (call.failure != null) throw call.failure;
        }
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void eachCallHasItsOwnUnitOfWorkAndListeners(boolean isVirtual) throws Exception {
        if (isVirtual) threads = Thread.ofVirtual();
        Call a = good("a"), c = placing("c", () -> notes.findAll()), b = placing("b", () -> {
            notes.findAll().forEach(note -> note.name += " changed");
            reject();
        });
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertThat(b.failure).isInstanceOf(ArithmeticException.class);
        assertPlaced("a", "c");
        assertThat(EVENTS).containsExactlyInAnyOrder("a committed", "b rolled back", "c committed");
        assertThat(List.of(a.tries, b.tries, c.tries)).containsOnly(1);
    }

    @Test
    void aSynchronizationSeesTheCommittedRowsOfItsBatch() throws Exception {
        Call b = good("b"), a = placing("a", () -> TransactionSynchronizationManager.registerSynchronization(
                new TransactionSynchronization() {
                    @Override
                    public void afterCommit() {
                        EVENTS.add("sees " + CompletableFuture.supplyAsync(notes::count).join());
                    }
                }));
        runTogether(a, b);
        assertThat(EVENTS).containsOnlyOnce("sees 2");
    }

    @Test
    void aFailedInnerMethodMarksOnlyItsOwnCall() throws Exception {
        Call a = good("a"), c = good("c"), b = placing("b", () -> catchThrowable(() -> in.inner(BatchesTest::reject)));
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertThat(b.failure).isInstanceOf(UnexpectedRollbackException.class);
        assertPlaced("a", "c");
        assertThat(List.of(a.tries, b.tries, c.tries)).containsOnly(1);
    }

    @Test
    void aFailedFlushIsTheCallsOwnError() throws Exception {
        Call a = good("a"), c = good("c"), b = new Call(() -> notes.save(new Note("b")).name = "a");
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertThat(b.failure).isInstanceOf(DataIntegrityViolationException.class);
        assertPlaced("a", "c");
    }

    @Test
    void anExceptionWithoutARollbackKeepsTheWork() throws Exception {
        Call a = good("a").through(in::forgiving), b = placing("b", BatchesTest::reject).through(in::forgiving);
        runTogether(a, b);
        assertThat(b.failure).isInstanceOf(ArithmeticException.class);
        assertPlaced("a", "b");
    }

    @Test
    void aNestedTransactionStaysInTheBatch() throws Exception {
        Call a = good("a"), b = new Call(() -> {
            catchThrowable(() -> in.nested(() -> {
                book("undone");
                reject();
            }));
            place("b");
        });
        runTogether(a, b);
        assertSucceeded(a, b);
        assertThat(b.tries).isOne();
        assertPlaced("a", "b");
    }

    @Test
    void aRepeatedCallPassesTheInnerAdviceAndTellsOnlyOfItsLastTry() throws Exception {
        Call a = good("a"), b = placing("b", BatchesTest::reject), c = placing("c", this::spoilFirstTry);
        runTogether(a, b, c);
        assertSucceeded(a, c);
        assertPlaced("a", "c");
        assertThat(List.of(a.tries, b.tries, c.tries, a.advised)).containsOnly(2);
        assertThat(EVENTS).containsExactlyInAnyOrder("a committed", "b rolled back", "c committed");
    }

    @Test
    void anArgumentIsNewAgainInTheNextTry() throws Exception {
        var argument = new AtomicReference<Note>();
        reset = () -> {
            argument.set(new Note("a"));
            argument.get().tags.add(new Application.Tag());
            argument.get().tags.getFirst().note = argument.get();
        };
        Call a = new Call(() -> notes.save(argument.get())), b = new Call(this::spoilFirstTry);
        runTogether(a, b);
        assertSucceeded(a, b);
        assertThat(a.tries).isEqualTo(2);
        assertThat(pg.queryForList("SELECT note_id FROM tag", Long.class)).containsExactly(argument.get().id);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void workThatCommitsByItselfIsAppliedOnce(boolean hasTransaction) throws Exception {
        Consumer<Runnable> apart = hasTransaction ? in::separate : in::outside;
        Call a = good("a"), b = new Call(() -> {
            notes.save(new Note("b"));
            apart.accept(() -> book("b"));
        });
        runTogether(a, b);
        assertSucceeded(a, b);
        assertThat(List.of(a.tries, b.tries)).containsExactly(1, 2);
        assertPlaced("a", "b");
    }

    @Test
    void aCallInATransactionOrWithoutANameJoinsNoBatch() {
        BatchCounts before = txcoord.batches().counts();
        in.named(null, () -> place("a"));
        assertThatThrownBy(() -> in.usual(() -> {
            in.batched(() -> place("b"));
            reject();
        })).isInstanceOf(ArithmeticException.class);
        assertPlaced("a");
        assertThat(txcoord.batches().counts()).isEqualTo(before);
    }

    @Test
    void eachNameHasItsOwnBatches() throws Exception {
        Call a = good("a").through(work -> in.named("north", work)), c = good("c").through(a.method);
        Call b = good("b").through(work -> in.named("south", work));
        runUntil(() -> share(a, c), a, b, c);
        assertThat(b.transaction).isNotEqualTo(a.transaction);
        assertPlaced("a", "b", "c");
    }

    private Call visiting(String tenant, String name) {
        return new Call(() -> tenants.update("INSERT INTO visit VALUES (?)", name)).through(work -> {
            TENANT.set(tenant);
            in.batched(work);
        });
    }

    @Test
    void eachKeyOfARouterHasItsOwnBatches() throws Exception {
        Call a = visiting("north", "a"), b = visiting("south", "b"), c = visiting("north", "c");
        runUntil(() -> share(a, c), a, b, c);
        assertSucceeded(a, b, c);
        assertThat(b.tries).isOne();
        assertThat(pg.queryForList("SELECT name FROM north.visit ORDER BY 1", String.class)).containsExactly("a", "c");
        assertThat(pg.queryForList("SELECT name FROM south.visit", String.class)).containsExactly("b");
    }

    /** Runs work as a request with "open in view" does. */
    private void inView(Consumer<EntityManager> work) {
        try (EntityManager manager = unit.createEntityManager()) {
            TransactionSynchronizationManager.bindResource(unit, new EntityManagerHolder(manager));
            work.accept(manager);
        } finally {
            TransactionSynchronizationManager.unbindResource(unit);
        }
    }

    @Test
    void openInViewSharesABatchOnlyWithoutLoadedEntities() throws Exception {
        Call a = good("a").through(work -> inView(_ -> in.batched(work))), b = new Call(this::spoilFirstTry);
        runTogether(a, b);
        assertSucceeded(a, b);
        assertPlaced("a");

        BatchCounts before = txcoord.batches().counts();
        inView(manager -> {
            Note loaded = manager.createQuery("FROM Note", Note.class).getSingleResult();
            in.batched(() -> loaded.name = "changed");
        });
        assertThat(pg.queryForObject("SELECT name FROM note", String.class)).isEqualTo("changed");
        assertThat(txcoord.batches().counts()).isEqualTo(before);
    }

    @ParameterizedTest
    @ValueSource(booleans = {false, true})
    void aRepeatedCallNeverAddsToADetachedEntityTwice(boolean adds) throws Exception {
        var detached = new AtomicReference<Note>();
        reset = () -> detached.set(notes.save(new Note("old")));
        Call a = new Call(() -> {
            detached.get().copies = adds ? detached.get().copies + 1 : 1;
            notes.save(detached.get());
        });
        runTogether(a, new Call(this::spoilFirstTry));
        assertThat(a.tries).isEqualTo(2);
        assertThat(pg.queryForObject("SELECT copies FROM note", Integer.class)).isEqualTo(adds ? 0 : 1);
        if (adds) assertThat(a.failure).hasMessageContaining("load that inside of the method");
    }

    @Test
    void theMetricsHaveTheCounts() throws Exception {
        runTogether(good("a"), good("b"), new Call(this::spoilFirstTry));
        MeterRegistry meters = context.getBean(MeterRegistry.class);
        BatchCounts counts = txcoord.batches().counts();
        assertThat(counts.repeated()).isPositive();
        assertThat(new BatchCounts((long) meters.get("txcoord.batches").functionCounter().count(),
                (long) meters.get("txcoord.batch.calls").functionCounter().count(),
                (long) meters.get("txcoord.batch.largest").gauge().value(),
                (long) meters.get("txcoord.batch.repeated").functionCounter().count())).isEqualTo(counts);
    }
}
