// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.persistence.EntityManagerFactory;
import jakarta.transaction.Status;
import jakarta.transaction.Synchronization;
import jakarta.transaction.Transaction;
import jakarta.transaction.TransactionManager;
import jakarta.transaction.UserTransaction;
import java.util.List;
import java.util.Set;
import org.hibernate.engine.spi.SessionFactoryImplementor;
import org.hibernate.engine.transaction.jta.platform.spi.JtaPlatform;
import org.hibernate.event.service.spi.EventListenerRegistry;
import org.hibernate.event.spi.EventType;
import org.springframework.beans.factory.ListableBeanFactory;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.BeanPostProcessor;
import org.springframework.boot.autoconfigure.condition.ConditionalOnClass;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.orm.jpa.LocalContainerEntityManagerFactoryBean;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import txcoord.TxcTransactionManager;

/** Makes each persistence unit on a wrapped pool use JTA. Spring Boot does that only for the unit that it defines. */
@ConditionalOnClass({JtaPlatform.class, LocalContainerEntityManagerFactoryBean.class})
final class HibernateSetup implements BeanPostProcessor, SmartInitializingSingleton {
    private static final String PLATFORM = "hibernate.transaction.jta.platform";
    /** With these events, a session takes an entity over, or writes one. */
    private static final List<EventType<?>> USES = List.of(EventType.LOAD, EventType.AUTO_FLUSH, EventType.POST_LOAD,
            EventType.PERSIST, EventType.MERGE, EventType.DELETE, EventType.PRE_INSERT, EventType.PRE_UPDATE,
            EventType.PRE_DELETE, EventType.PRE_COLLECTION_RECREATE, EventType.PRE_COLLECTION_UPDATE,
            EventType.PRE_COLLECTION_REMOVE);

    private final ListableBeanFactory beans;

    HibernateSetup(ListableBeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public Object postProcessBeforeInitialization(Object bean, String name) {
        if (!(bean instanceof LocalContainerEntityManagerFactoryBean unit)) return bean;
        if (!PoolWrapper.isEnlisted(unit.getDataSource())) return bean;
        unit.setJtaDataSource(unit.getDataSource());
        unit.getJpaPropertyMap().put(PLATFORM, new Platform(beans.getBean(TxcTransactionManager.class)));
        unit.getJpaPropertyMap().putIfAbsent("hibernate.jta.allowTransactionAccess", true);
        return bean;
    }

    @Override
    public void afterSingletonsInstantiated() {
        for (var bean : OutsiderCheck.singletons(beans, EntityManagerFactory.class).entrySet()) {
            if (!(bean.getValue() instanceof EntityManagerFactoryInfo unit)) continue;
            if (!PersistenceUnits.usesJta(unit) || !PoolWrapper.isEnlisted(unit.getDataSource())) continue;
            if (!(unit.getNativeEntityManagerFactory() instanceof SessionFactoryImplementor sessions)) continue;
            if (!(bean.getValue().getProperties().get(PLATFORM) instanceof Platform)) {
                throw new IllegalStateException("The bean '" + bean.getKey() + "' " + OutsiderCheck.LACKS_JTA);
            }
            if (beans.getBean(TxcoordProperties.class).calls().areServed() && hasSharedCache(sessions)) {
                throw new IllegalStateException("The bean '" + bean.getKey() + "' " + OutsiderCheck.CACHES
                        + "set hibernate.cache.use_second_level_cache and hibernate.cache.use_query_cache to false");
            }
            beans.getBean(Resources.class).units.add(unit);
            if (hasSharedCache(sessions)) beans.getBean(Resources.class).hasSharedCache = true;

            EventListenerRegistry listeners = sessions.getEventEngine().getListenerRegistry();
            TxcTransactionManager txcoord = beans.getBean(TxcTransactionManager.class);
            var newEntities = new NewEntities(txcoord.batches());
            listeners.getEventListenerGroup(EventType.PERSIST).prependListener(newEntities);
            listeners.getEventListenerGroup(EventType.PERSIST_ONFLUSH).prependListener(newEntities);
            listeners.getEventListenerGroup(EventType.MERGE).prependListener(new MergedEntities(txcoord.batches()));
            if (beans.getBean(TxcoordProperties.class).calls().areServed()) {
                new PostCommitListeners(txcoord, beans.getBean(Resources.class)).wrap(listeners);
            }

            Router router = PoolWrapper.find(unit.getDataSource(), Router.class);
            if (router == null) continue;
            for (EventType<?> event : USES) listen(listeners, event, () -> keepDatabase(router, unit));
        }
    }

    private static boolean hasSharedCache(SessionFactoryImplementor sessions) {
        Set<String> regions = sessions.getCache().getCacheRegionNames();
        return regions != null && !regions.isEmpty();
    }

    /** With "open in view", the EntityManager outlives the transaction. */
    private void keepDatabase(Router router, Object unit) {
        if (TransactionSynchronizationManager.getResource(unit) instanceof EntityManagerHolder holder) {
            router.keepDatabase(holder, () -> PersistenceUnits.hasEntities(holder));
        }
    }

    /** The methods of the listeners differ between the versions of Hibernate. The result false means "no veto". */
    @SuppressWarnings("unchecked")
    private static <T> void listen(EventListenerRegistry listeners, EventType<T> event, Runnable action) {
        Class<T> type = event.baseListenerInterface();
        listeners.getEventListenerGroup(event).prependListener(Proxies.of(type, (self, method, arguments) -> {
            action.run();
            return false;
        }));
    }

    private record Platform(TxcTransactionManager txcoord, TransactionManager manager, UserTransaction user)
            implements JtaPlatform {
        Platform(TxcTransactionManager txcoord) {
            this(txcoord, local(txcoord, TransactionManager.class), local(txcoord, UserTransaction.class));
        }

        /**
         * Hibernate begins transactions itself, for example to draw ids from a table. They must need no daemon,
         * and must commit even if a caller rolls back.
         */
        private static <T> T local(TxcTransactionManager txcoord, Class<T> type) {
            return Proxies.of(type, (self, method, arguments) -> {
                if (!method.getName().equals("begin")) return Proxies.forward(txcoord, method, arguments);
                txcoord.beginAlone();
                return null;
            });
        }

        @Override
        public TransactionManager retrieveTransactionManager() {
            return manager;
        }

        @Override
        public UserTransaction retrieveUserTransaction() {
            return user;
        }

        @Override
        public Object getTransactionIdentifier(Transaction transaction) {
            return transaction;
        }

        @Override
        public boolean canRegisterSynchronization() {
            return txcoord.getStatus() == Status.STATUS_ACTIVE;
        }

        @Override
        public void registerSynchronization(Synchronization synchronization) {
            txcoord.registerInterposedSynchronization(synchronization);
        }

        @Override
        public int getCurrentStatus() {
            return txcoord.getStatus();
        }
    }
}
