// SPDX-License-Identifier: Apache-2.0
package shop;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.atomic.AtomicLong;
import org.springframework.transaction.support.TransactionOperations;
import txcoord.BatchCounts;

/**
 * Batches as a program can write them above any manager: each worker runs the waiting calls in one transaction. They
 * show the most that this gains, because they handle no failure and no slow call, and leave the caller's thread.
 */
final class HandBatches implements AutoCloseable {
    private static final int MOST_CALLS = 32;

    private record Call(Runnable work, CompletableFuture<Void> answer) {}

    private static final Call END = new Call(null, null);

    private final TransactionOperations transactions;
    private final Runnable afterEachCall;
    private final BlockingQueue<Call> waiting = new LinkedBlockingQueue<>();
    private final AtomicLong batches = new AtomicLong(), calls = new AtomicLong();

    HandBatches(TransactionOperations transactions, Runnable afterEachCall, int workers) {
        this.transactions = transactions;
        this.afterEachCall = afterEachCall;
        for (int i = 0; i < workers; i++) Thread.ofPlatform().daemon().start(this::work);
    }

    void run(Runnable work) {
        Call call = new Call(work, new CompletableFuture<>());
        waiting.add(call);
        call.answer.join();
    }

    BatchCounts counts() {
        return new BatchCounts(batches.get(), calls.get(), 0, 0);
    }

    /** No call may be running. */
    @Override
    public void close() {
        waiting.add(END);
    }

    private void work() {
        try {
            for (Call first; (first = waiting.take()) != END;) runBatch(first);
            waiting.add(END);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
        }
    }

    private void runBatch(Call first) {
        List<Call> batch = new ArrayList<>(List.of(first));
        try {
            transactions.executeWithoutResult(_ -> {
                for (int i = 0; i < batch.size(); i++) {
                    batch.get(i).work.run();
                    afterEachCall.run();
                    waiting.drainTo(batch, MOST_CALLS - batch.size());
                }
            });
            batches.incrementAndGet();
            calls.addAndGet(batch.size());
            batch.forEach(call -> call.answer.complete(null));
        } catch (RuntimeException e) {
            batch.forEach(call -> call.answer.completeExceptionally(e));
        }
    }
}
