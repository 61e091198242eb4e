// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.health.contributor.AbstractHealthIndicator;
import org.springframework.boot.health.contributor.Health;
import org.springframework.context.annotation.Bean;

/** The health indicator "txcoord" for Spring Boot 4. */
@ConditionalOnClass(AbstractHealthIndicator.class)
@ConditionalOnProperty(name = "management.health.txcoord.enabled", matchIfMissing = true)
final class Boot4Health {
    @Bean
    AbstractHealthIndicator txcoordHealthIndicator(HealthCheck check) {
        return new AbstractHealthIndicator("txcoord cannot commit") {
            @Override
            protected void doHealthCheck(Health.Builder health) throws Exception {
                Throwable failure = check.failure();
                health.status(failure == null ? "UP" : check.statusAfterFailure());
                if (failure != null) health.withException(failure);
            }
        };
    }
}
