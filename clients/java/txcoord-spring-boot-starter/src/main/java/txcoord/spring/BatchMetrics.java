// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import io.micrometer.core.instrument.FunctionCounter;
import io.micrometer.core.instrument.Gauge;
import io.micrometer.core.instrument.binder.MeterBinder;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.context.annotation.Bean;
import txcoord.Batches;
import txcoord.TxcTransactionManager;

/** Publishes the {@link txcoord.BatchCounts}, if the application has Micrometer. */
@ConditionalOnClass(name = "io.micrometer.core.instrument.binder.MeterBinder")
final class BatchMetrics {
    @Bean
    MeterBinder txcoordBatchMetrics(TxcTransactionManager txcoord) {
        Batches batches = txcoord.batches();
        return registry -> {
            FunctionCounter.builder("txcoord.batches", batches, own -> own.counts().batches())
                    .description("Transactions of batches, also those with one call").register(registry);
            FunctionCounter.builder("txcoord.batch.calls", batches, own -> own.counts().calls())
                    .description("Calls that have run in batches").register(registry);
            FunctionCounter.builder("txcoord.batch.repeated", batches, own -> own.counts().repeated())
                    .description("Calls that had to run again alone").register(registry);
            Gauge.builder("txcoord.batch.largest", batches, own -> own.counts().largest())
                    .description("The most calls in one batch").register(registry);
        };
    }
}
