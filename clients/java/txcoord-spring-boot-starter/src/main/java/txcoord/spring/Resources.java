// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Function;
import java.util.function.IntConsumer;
import org.springframework.core.task.TaskDecorator;
import txcoord.TxcTransactionManager;

/** The beans that must learn of each transaction's beginning. They appear while the application starts. */
final class Resources {
    final List<Router> routers = new CopyOnWriteArrayList<>();
    /** The persistence units that use JTA. Their type is not named here, because an application may lack JPA. */
    final List<Object> units = new CopyOnWriteArrayList<>();
    /** One of these units has a second-level cache or a query cache. */
    volatile boolean hasSharedCache;
    /** Starts the span of a transaction with this name, which can be null. */
    volatile Function<String, TransactionSpan> spans = name -> TransactionSpan.NONE;
    /** The application's own ways to give a thread's tenant, user and the like to another thread. */
    final List<TaskDecorator> decorators = new CopyOnWriteArrayList<>();

    /** Does what {@link TxcTransactionManager#afterCall} does, and carries the application's context. */
    void afterCall(TxcTransactionManager txcoord, IntConsumer hook) {
        var outcome = new AtomicInteger();
        Runnable task = () -> {
            var former = txcoord.aloneContext().enter(); // A decorator can also carry the context of the call.
            try {
                hook.accept(outcome.get());
            } finally {
                former.restore();
            }
        };
        for (TaskDecorator decorator : decorators) task = decorator.decorate(task);
        Runnable decorated = task;
        txcoord.afterCall(status -> {
            outcome.set(status);
            decorated.run();
        });
    }
}
