// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.core.MethodClassKey;
import org.springframework.core.PriorityOrdered;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.expression.Expression;
import org.springframework.expression.spel.standard.SpelExpressionParser;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.interceptor.NoRollbackRuleAttribute;
import org.springframework.transaction.interceptor.RollbackRuleAttribute;
import org.springframework.transaction.interceptor.RuleBasedTransactionAttribute;
import org.springframework.transaction.interceptor.TransactionAttribute;
import org.springframework.transaction.interceptor.TransactionAttributeSource;

/**
 * Gives {@link GlobalTransactional} its full meaning. Spring alone would take only the nearest annotation, so a plain
 * {@code @Transactional} beside it would make the transaction local.
 */
final class GlobalAttributes implements BeanPostProcessor, PriorityOrdered {
    /** The label of a transaction with the option independentCalls. */
    static final String INDEPENDENT_CALLS = "txcoord.independent-calls";

    /** The attribute of a method with the option batch. */
    @SuppressWarnings("serial")
    static final class Batched extends RuleBasedTransactionAttribute {
        /** The target's own method, which has the names of the parameters. */
        final Method method;
        /** Null if all calls can share a batch. */
        final Expression nameOfBatch;

        Batched(RuleBasedTransactionAttribute merged, Method method, String name) {
            super(merged);
            setDescriptor(merged.getDescriptor());
            setQualifier(merged.getQualifier());
            setLabels(merged.getLabels());
            this.method = method;
            nameOfBatch = name.isEmpty() ? null : new SpelExpressionParser().parseExpression(name);
        }
    }

    @Override
    public int getOrder() {
        return LOWEST_PRECEDENCE;
    }

    @Override
    public Object postProcessAfterInitialization(Object bean, String name) {
        boolean isSprings = name.equals("transactionAttributeSource");
        return isSprings && bean instanceof TransactionAttributeSource source ? new Source(source) : bean;
    }

    private static final class Source implements TransactionAttributeSource {
        private final TransactionAttributeSource original;
        private final Map<MethodClassKey, Optional<TransactionAttribute>> cache = new ConcurrentHashMap<>();

        Source(TransactionAttributeSource original) {
            this.original = original;
        }

        @Override
        public boolean isCandidateClass(Class<?> type) {
            return original.isCandidateClass(type);
        }

        @Override
        public TransactionAttribute getTransactionAttribute(Method method, Class<?> type) {
            TransactionAttribute nearest = original.getTransactionAttribute(method, type);
            if (!(nearest instanceof RuleBasedTransactionAttribute rules)) return nearest;
            return cache.computeIfAbsent(new MethodClassKey(method, type), key -> {
                Method specific = AopUtils.getMostSpecificMethod(method, type);
                return Optional.ofNullable(find(specific)).map(global -> merge(rules, global, specific));
            }).orElse(nearest);
        }
    }

    private static GlobalTransactional find(Method specific) {
        GlobalTransactional own = AnnotatedElementUtils.findMergedAnnotation(specific, GlobalTransactional.class);
        if (own != null) return own;
        return AnnotatedElementUtils.findMergedAnnotation(specific.getDeclaringClass(), GlobalTransactional.class);
    }

    /** The nearest annotation decides, wherever it differs from the default. */
    private static TransactionAttribute merge(RuleBasedTransactionAttribute nearest, GlobalTransactional global,
            Method method) {
        var merged = new RuleBasedTransactionAttribute(nearest);
        merged.setDescriptor(nearest.getDescriptor());
        merged.setQualifier(GlobalTransactional.MANAGER);
        if (nearest.getPropagationBehavior() == Propagation.REQUIRED.value()) {
            merged.setPropagationBehavior(global.propagation().value());
        }
        if (nearest.getIsolationLevel() == Isolation.DEFAULT.value()) {
            merged.setIsolationLevel(global.isolation().value());
        }
        if (nearest.getTimeout() == TransactionDefinition.TIMEOUT_DEFAULT) merged.setTimeout(global.timeout());

        List<String> labels = new ArrayList<>(nearest.getLabels());
        if (global.independentCalls()) labels.add(INDEPENDENT_CALLS);
        merged.setLabels(labels);

        // Spring takes the rule for the exception's nearest class, so the last one counts only if no other fits.
        List<RollbackRuleAttribute> rules = new ArrayList<>(nearest.getRollbackRules());
        for (Class<?> kept : global.noRollbackFor()) rules.add(new NoRollbackRuleAttribute(kept));
        for (String kept : global.noRollbackForClassName()) rules.add(new NoRollbackRuleAttribute(kept));
        rules.add(new RollbackRuleAttribute(Throwable.class));
        merged.setRollbackRules(rules);
        return global.batch() && canBegin(merged) ? new Batched(merged, method, global.batchName()) : merged;
    }

    private static boolean canBegin(TransactionDefinition definition) {
        return switch (definition.getPropagationBehavior()) {
            case TransactionDefinition.PROPAGATION_REQUIRED, TransactionDefinition.PROPAGATION_REQUIRES_NEW,
                    TransactionDefinition.PROPAGATION_NESTED -> true;
            default -> false;
        };
    }
}
