// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import org.hibernate.event.spi.EventSource;
import org.hibernate.event.spi.PersistContext;
import org.hibernate.event.spi.PersistEvent;
import org.hibernate.event.spi.PersistEventListener;
import org.hibernate.persister.entity.EntityPersister;
import org.hibernate.proxy.HibernateProxy;
import txcoord.Batches;

/**
 * Makes the entities that a batched call has persisted new again, if that call must be repeated. An argument would
 * otherwise keep its generated id and its version, and the next try would take it for a row that exists.
 */
final class NewEntities implements PersistEventListener {
    private final Batches batches;

    NewEntities(Batches batches) {
        this.batches = batches;
    }

    @Override
    public void onPersist(PersistEvent event) {
        Object entity = event.getObject();
        if (!batches.isRepeatable() || entity instanceof HibernateProxy) return;
        EventSource session = event.getSession();
        if (session.getPersistenceContextInternal().getEntry(entity) != null) return;

        EntityPersister persister = session.getEntityPersister(event.getEntityName(), entity);
        boolean hasSingleId = persister.getIdentifierPropertyName() != null;
        Object id = hasSingleId ? persister.getIdentifier(entity, session) : null;
        Object[] values = persister.getValues(entity); // Hibernate also replaces the collections with its own ones.
        batches.beforeRepeat(() -> {
            persister.setValues(entity, values);
            if (hasSingleId) persister.setIdentifier(entity, id, session);
        });
    }

    /** This event comes for each entity that a cascade reaches. */
    @Override
    public void onPersist(PersistEvent event, PersistContext created) {
        onPersist(event);
    }
}
