// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.servlet.DispatcherType;
import jakarta.servlet.Filter;
import java.util.List;
import org.springframework.beans.factory.ObjectProvider;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.boot.autoconfigure.condition.ConditionalOnWebApplication;
import org.springframework.boot.web.servlet.FilterRegistrationBean;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.context.annotation.Import;
import org.springframework.context.annotation.Lazy;
import org.springframework.core.Ordered;
import org.springframework.core.task.TaskDecorator;
import org.springframework.http.client.ClientHttpRequestInterceptor;
import org.springframework.web.client.RestClient;
import org.springframework.web.client.RestTemplate;
import org.springframework.web.reactive.function.client.WebClient;
import txcoord.TransactionContext;
import txcoord.TxcTransactionManager;

/** The beans for calls between services, as far as the application has their libraries. */
@Configuration(proxyBeanMethods = false)
@ConditionalOnClass(name = "org.springframework.http.client.ClientHttpRequestInterceptor")
@Import({ThreadsSetup.class, ThreadsSetup.ForMicrometer.class})
class CallsSetup {
    /** The thread that starts the application works for no caller. */
    @Bean
    @Lazy(false)
    ServiceCalls txcoordServiceCalls(TxcTransactionManager txcoord, TxcoordProperties properties) {
        if (properties.calls().areUsed()) {
            txcoord.aloneContext().enter();
            txcoord.recognizeJobs(ThreadsSetup::isJob);
        }
        if (properties.calls().areServed()) txcoord.expectCalls();
        return new ServiceCalls(txcoord, properties.calls().services());
    }

    @Bean
    @Lazy(false)
    SmartInitializingSingleton txcoordHookDecorators(ObjectProvider<TaskDecorator> decorators, Resources resources) {
        return () -> decorators.orderedStream().forEach(resources.decorators::add);
    }

    /** A client without the interceptor would silently call a service outside of the transaction. */
    @Bean
    static BeanPostProcessor txcoordRestClients(ObjectProvider<ServiceCalls> calls) {
        return new BeanPostProcessor() {
            @Override
            public Object postProcessAfterInitialization(Object bean, String name) {
                if (bean instanceof RestClient client && !namesNoService()) {
                    return client.mutate().requestInterceptors(this::addTo).build();
                }
                if (bean instanceof RestClient.Builder builder && !namesNoService()) {
                    builder.requestInterceptors(this::addTo);
                }
                if (bean instanceof RestTemplate template && !namesNoService()) addTo(template.getInterceptors());
                return bean;
            }

            /** An interceptor makes a client keep each body in memory, which only a need for tickets is worth. */
            private boolean namesNoService() {
                return calls.getObject().namesNoService();
            }

            /** It comes first, so that it sees the name of a service before a load balancer replaces that. */
            private void addTo(List<ClientHttpRequestInterceptor> interceptors) {
                if (!interceptors.contains(calls.getObject())) interceptors.add(0, calls.getObject());
            }
        };
    }

    @Configuration(proxyBeanMethods = false)
    @ConditionalOnClass(name = "org.springframework.web.reactive.function.client.WebClient")
    static class ForWebClient {
        @Bean
        WebClientCalls txcoordWebClientCalls(ServiceCalls calls) {
            return new WebClientCalls(calls);
        }

        @Bean
        static BeanPostProcessor txcoordWebClients(ObjectProvider<WebClientCalls> calls) {
            return new BeanPostProcessor() {
                @Override
                public Object postProcessAfterInitialization(Object bean, String name) {
                    if (bean instanceof WebClient client) return calls.getObject().applyTo(client.mutate()).build();
                    return bean instanceof WebClient.Builder builder ? calls.getObject().applyTo(builder) : bean;
                }
            };
        }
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
        /** A request works for no caller until it joins. */
        @Bean
        FilterRegistrationBean<Filter> txcoordRequestFilter(TxcTransactionManager txcoord,
                TxcoordProperties properties) {
            var registration = new FilterRegistrationBean<Filter>((request, response, chain) -> {
                TransactionContext former = txcoord.aloneContext().enter();
                try {
                    chain.doFilter(request, response);
                } finally {
                    former.restore();
                }
            });
            registration.setDispatcherTypes(DispatcherType.REQUEST, DispatcherType.ASYNC, DispatcherType.ERROR);
            registration.setOrder(Ordered.HIGHEST_PRECEDENCE);
            registration.setEnabled(properties.calls().areUsed());
            return registration;
        }

        /** A filter without an order comes last, so Spring Security checks a request before it joins. */
        @Bean
        JoinFilter txcoordJoinFilter(TxcTransactionManager txcoord, TxcoordProperties properties, Resources resources) {
            return new JoinFilter(txcoord, properties.calls(), resources);
        }
    }
}
