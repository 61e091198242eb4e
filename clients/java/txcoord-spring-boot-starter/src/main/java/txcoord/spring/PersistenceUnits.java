// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.persistence.EntityManager;
import jakarta.persistence.EntityManagerFactory;
import java.util.List;
import org.hibernate.Session;
import org.springframework.dao.DataAccessException;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.orm.jpa.EntityManagerHolder;
import org.springframework.transaction.support.TransactionSynchronizationManager;
import org.springframework.util.ClassUtils;

/** Calls of JPA. They have a class of their own, because an application may lack JPA. */
final class PersistenceUnits {
    private static final boolean HAS_HIBERNATE = ClassUtils.isPresent("org.hibernate.Session", null);

    /** Holds an EntityManager that lives for one transaction. */
    private static final class OwnHolder extends EntityManagerHolder {
        OwnHolder(EntityManager manager) {
            super(manager);
        }
    }

    private PersistenceUnits() {}

    /**
     * Gives the new transaction an EntityManager of each unit, and adds the actions that close them to the list. Spring
     * would close its own ones before the commit, and listeners could then load nothing lazily.
     *
     * <p>With "open in view", the thread already has an EntityManager. Spring lets it join only at its next call. So a
     * transaction that only changes loaded entities would commit without these changes.
     */
    static void join(List<Object> units, List<Runnable> cleanups) {
        for (Object unit : units) {
            // If a listener of a completed transaction begins a new one, the old EntityManager is still bound.
            Object earlier = TransactionSynchronizationManager.getResource(unit);
            if (earlier != null && !(earlier instanceof OwnHolder)) continue;
            EntityManager manager = ((EntityManagerFactoryInfo) unit).createNativeEntityManager(null);
            TransactionSynchronizationManager.unbindResourceIfPossible(unit);
            TransactionSynchronizationManager.bindResource(unit, new OwnHolder(manager));
            cleanups.add(() -> {
                TransactionSynchronizationManager.unbindResourceIfPossible(unit);
                if (earlier != null) TransactionSynchronizationManager.bindResource(unit, earlier);
                EntityManagerFactoryUtils.closeEntityManager(manager);
            });
            if (HAS_HIBERNATE && manager.getDelegate() instanceof Session session) {
                session.setDefaultReadOnly(TransactionSynchronizationManager.isCurrentTransactionReadOnly());
            }
        }
        for (Object key : TransactionSynchronizationManager.getResourceMap().keySet().toArray()) {
            if (key instanceof EntityManagerFactoryInfo unit && usesJta(unit)) {
                EntityManagerFactoryUtils.getTransactionalEntityManager((EntityManagerFactory) key);
            }
        }
    }

    /** True if an EntityManager of this thread may have entities. Only Hibernate tells that it has none. */
    static boolean haveEntities() {
        for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
            if (resource instanceof EntityManagerHolder holder && hasEntities(holder)) return true;
        }
        return false;
    }

    /** An EntityManager of "open in view" also serves the next try of a batched call. */
    static void clear() {
        for (Object resource : TransactionSynchronizationManager.getResourceMap().values()) {
            if (resource instanceof EntityManagerHolder holder) holder.getEntityManager().clear();
        }
    }

    static boolean hasEntities(EntityManagerHolder holder) {
        if (!HAS_HIBERNATE || !(holder.getEntityManager().getDelegate() instanceof Session session)) return true;
        return session.getStatistics().getEntityCount() > 0;
    }

    /** Returns Spring's exception for one of JPA, or null. */
    static DataAccessException translate(List<Object> units, RuntimeException failure) {
        for (Object unit : units) {
            var dialect = ((EntityManagerFactoryInfo) unit).getJpaDialect();
            DataAccessException known = dialect == null ? null : dialect.translateExceptionIfPossible(failure);
            if (known != null) return known;
        }
        return EntityManagerFactoryUtils.convertJpaAccessExceptionIfPossible(failure);
    }

    static boolean usesJta(EntityManagerFactoryInfo unit) {
        return unit.getPersistenceUnitInfo() != null && unit.getPersistenceUnitInfo().getJtaDataSource() != null;
    }
}
