// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.util.Set;
import org.springframework.beans.factory.config.BeanFactoryPostProcessor;
import org.springframework.boot.autoconfigure.AutoConfiguration;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnProperty;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;

/** With txcoord.enabled=false, {@link GlobalTransactional} uses the application's own manager. */
@AutoConfiguration
@ConditionalOnProperty(name = "txcoord.enabled", havingValue = "false")
public class DisabledAutoConfiguration {
    @Bean
    static BeanFactoryPostProcessor txcoordManagerAlias() {
        return beans -> beans.registerAlias("transactionManager", GlobalTransactional.MANAGER);
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.http.client.ClientHttpRequestInterceptor")
    static class WithoutTickets {
        @Bean
        ServiceCalls txcoordServiceCalls() {
            return new ServiceCalls(null, Set.of());
        }
    }
}
