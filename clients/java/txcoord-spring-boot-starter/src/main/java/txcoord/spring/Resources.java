// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.function.Function;

/** The beans that must learn of each transaction's beginning. They appear while the application starts. */
final class Resources {
    final List<Router> routers = new CopyOnWriteArrayList<>();
    /** The persistence units that use JTA. Their type is not named here, because an application may lack JPA. */
    final List<Object> units = new CopyOnWriteArrayList<>();
    /** One of these units has a second-level cache or a query cache. */
    volatile boolean hasSharedCache;
    /** Starts the span of a transaction with this name, which can be null. */
    volatile Function<String, TransactionSpan> spans = name -> TransactionSpan.NONE;
}
