// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.transaction.Status;
import java.lang.reflect.Method;
import java.util.ArrayList;
import java.util.List;
import org.hibernate.event.service.spi.EventListenerGroup;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.hibernate.event.spi.PostCommitDeleteEventListener;
import org.hibernate.event.spi.PostCommitInsertEventListener;
import org.hibernate.event.spi.PostCommitUpdateEventListener;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;
import txcoord.TxcTransactionManager;

/** In a called service, Hibernate's listeners for the time after the commit wait for the outcome of the call. */
record PostCommitListeners(TxcTransactionManager txcoord, Resources resources) {
    private static final String FAILED = "CommitFailed";

    void wrap(EventListenerRegistry registry) {
        wrap(registry.getEventListenerGroup(EventType.POST_COMMIT_INSERT), PostCommitInsertEventListener.class);
        wrap(registry.getEventListenerGroup(EventType.POST_COMMIT_UPDATE), PostCommitUpdateEventListener.class);
        wrap(registry.getEventListenerGroup(EventType.POST_COMMIT_DELETE), PostCommitDeleteEventListener.class);
    }

    /** A group takes only one listener of each class, so one proxy stands for all. */
    private <T> void wrap(EventListenerGroup<T> group, Class<? extends T> type) {
        List<T> listeners = new ArrayList<>();
        group.fireEventOnEachListener(listeners, (listener, found) -> found.add(listener));
        if (listeners.isEmpty()) return;

        group.clearListeners();
        group.appendListener(Proxies.of(type, (self, method, arguments) -> {
            if (method.getReturnType() == boolean.class) { // Does one of them need this type of entity?
                ReflectionUtils.makeAccessible(method);
                return listeners.stream()
                        .anyMatch(one -> (boolean) ReflectionUtils.invokeMethod(method, one, arguments));
            }
            Method failure = method.getName().endsWith(FAILED) ? method
                    : ClassUtils.getMethod(type, method.getName() + FAILED, method.getParameterTypes());
            if (txcoord.isServing()) {
                resources.afterCall(txcoord,
                        status -> tell(listeners, status == Status.STATUS_COMMITTED ? method : failure, arguments));
            } else {
                tell(listeners, method, arguments);
            }
            return null;
        }));
    }

    private static void tell(List<?> listeners, Method method, Object[] event) {
        for (Object one : listeners) {
            if (method.getDeclaringClass().isInstance(one)) ReflectionUtils.invokeMethod(method, one, event);
        }
    }
}
