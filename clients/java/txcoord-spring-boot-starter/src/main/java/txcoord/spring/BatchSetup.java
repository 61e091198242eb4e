// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import org.springframework.beans.factory.BeanFactory;
import org.springframework.beans.factory.BeanFactoryAware;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.PriorityOrdered;
import org.springframework.transaction.interceptor.BeanFactoryTransactionAttributeSourceAdvisor;
import org.springframework.transaction.interceptor.TransactionInterceptor;

/**
 * Puts a {@link BatchInterceptor} directly around Spring's own interceptor. An advisor of its own would have no fixed
 * place among those of the application.
 */
final class BatchSetup implements BeanPostProcessor, BeanFactoryAware, PriorityOrdered {
    private BeanFactory beans;

    @Override
    public void setBeanFactory(BeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        if (bean instanceof BeanFactoryTransactionAttributeSourceAdvisor advisor
                && advisor.getAdvice() instanceof TransactionInterceptor springs) {
            advisor.setAdvice(new BatchInterceptor(springs, beans));
        }
        return bean;
    }
}
