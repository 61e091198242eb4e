// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import jakarta.persistence.EntityManagerFactory;
import java.util.List;
import org.springframework.orm.jpa.EntityManagerFactoryInfo;
import org.springframework.orm.jpa.EntityManagerFactoryUtils;
import org.springframework.transaction.support.TransactionSynchronizationManager;

/** Calls of JPA. They have a class of their own, because an application may lack JPA. */
final class PersistenceUnits {
    private PersistenceUnits() {}

    /**
     * With "open in view", a thread has an EntityManager before its transaction. Spring lets it join only at its next
     * call. So a transaction that only changes loaded entities would commit without these changes.
     */
    static void joinOpenEntityManagers() {
        for (Object key : List.copyOf(TransactionSynchronizationManager.getResourceMap().keySet())) {
            if (key instanceof EntityManagerFactoryInfo unit && usesJta(unit)) {
                EntityManagerFactoryUtils.getTransactionalEntityManager((EntityManagerFactory) key);
            }
        }
    }

    static boolean usesJta(EntityManagerFactoryInfo unit) {
        return unit.getPersistenceUnitInfo() != null && unit.getPersistenceUnitInfo().getJtaDataSource() != null;
    }
}
