// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.springframework.core.annotation.AliasFor;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.Isolation;
import org.springframework.transaction.annotation.Propagation;
import org.springframework.transaction.annotation.Transactional;

/**
 * Takes the place of {@link Transactional}, with the same attributes, on a method whose work must commit in several
 * databases or in none. The methods that it calls join this transaction with a plain {@code @Transactional}.
 *
 * <p>It rolls back after every exception, also a checked one, as Seata's annotation does. If the method or its class
 * also has a plain {@code @Transactional}, the transaction is global, with the attributes of both.
 *
 * <p>A local transaction cannot become global. So a call that would join one fails, and that transaction can then only
 * be rolled back.
 */
@Target({ElementType.TYPE, ElementType.METHOD})
@Retention(RetentionPolicy.RUNTIME)
@Inherited
@Documented
@Transactional(GlobalTransactional.MANAGER)
public @interface GlobalTransactional {
    /** The name of the bean that begins global transactions, for example for a TransactionTemplate. */
    String MANAGER = "globalTransactionManager";

    @AliasFor(annotation = Transactional.class)
    Propagation propagation() default Propagation.REQUIRED;

    @AliasFor(annotation = Transactional.class)
    Isolation isolation() default Isolation.DEFAULT;

    @AliasFor(annotation = Transactional.class)
    int timeout() default TransactionDefinition.TIMEOUT_DEFAULT;

    @AliasFor(annotation = Transactional.class)
    String timeoutString() default "";

    @AliasFor(annotation = Transactional.class)
    boolean readOnly() default false;

    @AliasFor(annotation = Transactional.class)
    Class<? extends Throwable>[] rollbackFor() default Throwable.class;

    @AliasFor(annotation = Transactional.class)
    String[] rollbackForClassName() default {};

    @AliasFor(annotation = Transactional.class)
    Class<? extends Throwable>[] noRollbackFor() default {};

    @AliasFor(annotation = Transactional.class)
    String[] noRollbackForClassName() default {};

    /**
     * Lets the called services work in the same database, and lets the method call one service several times. No call
     * then sees the changes of another one, and two calls must not change the same row.
     */
    boolean independentCalls() default false;

    /**
     * Lets concurrent calls of this method share one commit (doc/guide/batches.md). Each call runs in its caller's
     * thread, and gets a true answer for its own work. <b>The method can run several times</b>, of which at most one
     * commits. It runs without a batch if it joins a transaction.
     *
     * <p>A call runs alone if it uses REQUIRES_NEW, a service, a broker, {@code unwrap}, a large object or its
     * transaction's id. It gets no batch and no retries if "open in view" has already loaded entities, or if Hibernate
     * has a second-level cache. The keys of a router get separate batches by themselves.
     */
    boolean batch() default false;

    /**
     * A SpEL expression that keeps the calls of tenants apart, such as {@code "#order.tenant"} or
     * {@code "@tenants.current()"}. Only calls whose values have the same text share a batch. With the value null, a
     * call runs without a batch.
     */
    String batchName() default "";
}
