// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.sql.SQLException;
import java.util.HashSet;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import javax.sql.DataSource;
import org.springframework.beans.factory.ListableBeanFactory;
import txcoord.TransactionOptions;
import txcoord.TransactionOptions.Isolation;
import txcoord.TxcTransactionManager;

/**
 * Tells whether the application can commit now, by committing an empty transaction in each of its databases.
 *
 * <p>If that fails or takes more than 0.7 s, the status is DEGRADED, which Boot's overall status ignores. With
 * txcoord.global-by-default, the check waits for 5 s, and the status is then DOWN.
 */
final class HealthCheck {
    private static final int SECONDS = 5;
    /** A probe that gets no answer counts as failed, in Kubernetes by default after a second. */
    private static final int PATIENCE_MS = 700;

    private final TxcTransactionManager txcoord;
    private final ListableBeanFactory beans;
    private FutureTask<Void> attempt;

    HealthCheck(TxcTransactionManager txcoord, ListableBeanFactory beans) {
        this.txcoord = txcoord;
        this.beans = beans;
    }

    /** Returns why the application cannot commit, or null. */
    Throwable failure() throws InterruptedException {
        try {
            attempt().get(isRequired() ? 1000 * SECONDS : PATIENCE_MS, TimeUnit.MILLISECONDS);
            return null;
        } catch (ExecutionException e) {
            return e.getCause();
        } catch (TimeoutException e) {
            return new TimeoutException("a global transaction has not committed in time: see txctl status");
        }
    }

    /** Callers share an attempt that still waits for txcoord. */
    private synchronized FutureTask<Void> attempt() {
        if (attempt != null && !attempt.isDone()) return attempt;
        attempt = new FutureTask<>(() -> txcoord.alone(this::commitInAll));
        Thread thread = new Thread(attempt, "txcoord health");
        thread.setDaemon(true);
        thread.start();
        return attempt;
    }

    /** Each pool gets its own transaction, so that the check never holds one connection while it waits for another. */
    private Void commitInAll() throws Exception {
        txcoord.setTransactionTimeout(SECONDS);
        for (PoolWrapper.Pool pool : pools()) commitNothing(pool);
        return null;
    }

    /** Boot's overall status ignores DEGRADED, so a load balancer keeps an application that can still work locally. */
    String statusAfterFailure() {
        return isRequired() ? "DOWN" : "DEGRADED";
    }

    private boolean isRequired() {
        return beans.getBean(TxcoordProperties.class).globalByDefault();
    }

    private Set<PoolWrapper.Pool> pools() {
        Set<PoolWrapper.Pool> pools = new HashSet<>();
        for (DataSource source : OutsiderCheck.singletons(beans, DataSource.class).values()) {
            pools.add(PoolWrapper.find(source, PoolWrapper.Pool.class));
        }
        for (Router router : beans.getBean(Resources.class).routers) {
            router.routes().forEach(route -> pools.add(route.pool()));
        }
        pools.removeIf(pool -> pool == null || pool.isReplica());
        return pools;
    }

    /** The transaction is recorded, because a single database would otherwise commit without the coordinator. */
    private void commitNothing(PoolWrapper.Pool pool) throws Exception {
        txcoord.begin(new TransactionOptions(Isolation.DEFAULT, false, true));
        try {
            pool.getConnection().close();
        } catch (SQLException | RuntimeException e) {
            txcoord.rollback();
            throw e;
        }
        txcoord.commit();
    }
}
