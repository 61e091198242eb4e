// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.time.temporal.ChronoUnit;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.AutoConfigureOrder;
import org.springframework.boot.autoconfigure.condition.ConditionalOnMissingBean;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.boot.context.properties.EnableConfigurationProperties;
import org.springframework.boot.context.properties.bind.Binder;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Primary;
import org.springframework.core.Ordered;
import org.springframework.core.env.Environment;
import org.springframework.transaction.PlatformTransactionManager;
import txcoord.TxcTransactionManager;
import txcoord.spring.TxcoordJtaTransactionManager.Global;

/**
 * Makes txcoord the application's transaction manager. It runs before Spring Boot's own configurations, which choose
 * JTA if they find these beans. Their classes have other names in Boot 3 and 4, so the order is a number.
 */
@AutoConfiguration
@AutoConfigureOrder(Ordered.HIGHEST_PRECEDENCE)
@ConditionalOnProperty(name = "txcoord.enabled", matchIfMissing = true)
@EnableConfigurationProperties(TxcoordProperties.class)
@Import({PoolWrapper.class, OutsiderCheck.class, HibernateSetup.class, FlywaySetup.class, JmsSetup.class,
        Resources.class, HealthCheck.class, Boot3Health.class, Boot4Health.class, CallsSetup.class,
        GlobalAttributes.class, BatchSetup.class, BatchMetrics.class, TracingSetup.class})
public class TxcoordAutoConfiguration {
    @Bean
    @ConditionalOnMissingBean
    TxcTransactionManager txcoord(TxcoordProperties properties) {
        return TxcTransactionManager.connectInBackground(properties.endpointOrNull());
    }

    /** If the application has a bean with this name, OutsiderCheck says what to do. */
    @Bean
    @Primary
    @ConditionalOnMissingBean(name = "transactionManager")
    PlatformTransactionManager transactionManager(TxcTransactionManager txcoord, TxcoordProperties properties,
            Resources resources, Environment environment) {
        Global global = properties.globalByDefault() ? Global.WRITING : Global.NONE;
        var manager = configure(new TxcoordJtaTransactionManager(txcoord, global, resources), environment);
        manager.afterPropertiesSet();
        return new DefaultTransactionManager(manager);
    }

    @Bean(GlobalTransactional.MANAGER)
    TxcoordJtaTransactionManager globalManager(TxcTransactionManager txcoord, Resources resources,
            Environment environment) {
        return configure(new TxcoordJtaTransactionManager(txcoord, Global.ALL, resources), environment);
    }

    private TxcoordJtaTransactionManager configure(TxcoordJtaTransactionManager manager, Environment environment) {
        Binder.get(environment).bind("spring.transaction.default-timeout", String.class).ifBound(timeout ->
                manager.setDefaultTimeout((int) DurationStyle.detectAndParse(timeout, ChronoUnit.SECONDS).toSeconds()));
        manager.setIndependentCalls(
                Binder.get(environment).bind("txcoord.calls.independent", Boolean.class).orElse(false));
        return manager;
    }
}
