// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import org.hibernate.Hibernate;
import org.hibernate.event.spi.MergeContext;
import org.hibernate.event.spi.MergeEvent;
import org.hibernate.event.spi.MergeEventListener;
import org.hibernate.proxy.HibernateProxy;
import txcoord.Batches;

/**
 * Fails a batched call that would apply a change twice. Its method changes a detached entity from outside, such as an
 * argument, and saves it. A later try then finds the change of the earlier one, which nobody can undo in memory.
 */
record MergedEntities(Batches batches) implements MergeEventListener {
    @Override
    public void onMerge(MergeEvent event) {
        Object entity = event.getOriginal();
        if (!batches.isRepeatable() || entity instanceof HibernateProxy) return;
        if (event.getSession().getPersistenceContextInternal().getEntry(entity) != null) return;

        var persister = event.getSession().getEntityPersister(event.getEntityName(), entity);
        List<Object> amounts = Arrays.stream(persister.getValues(entity)).map(MergedEntities::amountOf).toList();
        var earlier = batches.keptAcrossTries();
        Object expected = earlier.remove(entity);
        if (expected != null && !expected.equals(amounts)) {
            throw new IllegalStateException("this batched call runs again, and has changed its "
                    + persister.getEntityName() + " from outside for the second time: load that inside of the method");
        }
        batches.beforeRepeat(() -> earlier.put(entity, amounts)); // The first one of a try runs last, and so counts.
    }

    /** Returns what a repeated change can add up in. Other values, such as the time, may well differ between tries. */
    private static Object amountOf(Object value) {
        return switch (value) {
            case Number _, Boolean _ -> value;
            case Collection<?> members when Hibernate.isInitialized(members) -> members.size();
            case null, default -> "";
        };
    }

    /** This event comes for each entity that a cascade reaches. */
    @Override
    public void onMerge(MergeEvent event, MergeContext copied) {
        onMerge(event);
    }
}
