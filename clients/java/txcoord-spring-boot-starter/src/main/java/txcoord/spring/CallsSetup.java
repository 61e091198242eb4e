// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import txcoord.TxcTransactionManager;

/** The beans for calls between services, as far as the application has their libraries. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(name = "org.springframework.http.client.ClientHttpRequestInterceptor")
class CallsSetup {
    @Bean
    ServiceCalls txcoordServiceCalls(TxcTransactionManager txcoord, TxcoordProperties properties) {
        return new ServiceCalls(txcoord, properties.calls().services());
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "feign.Capability")
    static class ForFeign {
        @Bean
        FeignCalls txcoordFeignCalls(ServiceCalls calls) {
            return new FeignCalls(calls);
        }
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnWebApplication(type = ConditionalOnWebApplication.Type.SERVLET)
    static class ForServlets {
        /** A filter without an order comes last, so Spring Security checks a request before it joins. */
        @Bean
        JoinFilter txcoordJoinFilter(TxcTransactionManager txcoord, TxcoordJtaTransactionManager manager,
                TxcoordProperties properties) {
            return new JoinFilter(txcoord, manager, properties.calls());
        }
    }
}
