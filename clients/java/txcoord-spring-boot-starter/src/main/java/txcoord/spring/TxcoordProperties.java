// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.net.URI;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;
import org.springframework.util.StringUtils;

/**
 * The properties that begin with "txcoord".
 *
 * @param endpoint the endpoints of the coordinator's replicas, separated by commas. By default they come from the file
 *     that TXCOORD_CONFIG names, then from TXCOORD, and then they are ipc:///run/txcoord/socket.
 * @param dataSources for each pool, the name of its database in txcoord. The key is the name of the pool's bean, or
 *     ROUTER.KEY for a router's target that is no bean.
 * @param replicas the same for the pools of read replicas
 * @param globalByDefault a plain {@code @Transactional} is global, unless it is read-only
 * @param jms the name in txcoord of the broker that Spring Boot connects to, or null
 * @param outside the names of the beans that are meant to stay outside of txcoord's transactions
 * @param calls the paths and the services of calls between services
 */
@ConfigurationProperties("txcoord")
public record TxcoordProperties(String endpoint,
        @DefaultValue Map<String, String> dataSources, @DefaultValue Map<String, String> replicas,
        boolean globalByDefault, String jms, @DefaultValue Set<String> outside, @DefaultValue Calls calls) {

    /**
     * @param join patterns of the paths whose requests work in their caller's transaction, and need a ticket
     * @param mayJoin the same, but a request without a ticket runs as usual
     * @param services the URLs, without a path, of the services that get tickets
     * @param independent called services may work in the same database, where no call sees the changes of another one
     */
    public record Calls(@DefaultValue Set<String> join, @DefaultValue Set<String> mayJoin,
            @DefaultValue Set<URI> services, boolean independent) {
        boolean areServed() {
            return !join.isEmpty() || !mayJoin.isEmpty();
        }

        boolean areUsed() {
            return areServed() || !services.isEmpty();
        }
    }

    /** Returns null where the library must look at the environment. Spring leaves an unset variable as its text. */
    String endpointOrNull() {
        if (endpoint != null) {
            return endpoint.equals("${TXCOORD}") ? null : endpoint;
        }
        boolean isNamed = Stream.of("TXCOORD_CONFIG", "TXCOORD").map(System::getenv).anyMatch(StringUtils::hasLength);
        return isNamed ? null : "ipc:///run/txcoord/socket";
    }

    /** Returns the database of a pool, also of a replica's, or null. */
    String databaseOf(String pool) {
        return find(isReplica(pool) ? replicas : dataSources, pool);
    }

    boolean isReplica(String pool) {
        return find(replicas, pool) != null;
    }

    /** An environment variable can give the pool's name only in lower case. */
    private static String find(Map<String, String> databases, String pool) {
        return databases.entrySet().stream().filter(entry -> entry.getKey().equalsIgnoreCase(pool))
                .map(Map.Entry::getValue).findFirst().orElse(null);
    }
}
