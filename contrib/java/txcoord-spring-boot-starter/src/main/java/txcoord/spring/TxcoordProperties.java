// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.util.Map;
import java.util.Set;
import org.springframework.boot.context.properties.ConfigurationProperties;
import org.springframework.boot.context.properties.bind.DefaultValue;

/**
 * The properties that begin with "txcoord".
 *
 * @param endpoint the endpoints of the coordinator's replicas, separated by commas
 * @param dataSources for the name of each pool's bean, the name of its database in txcoord
 * @param jms the name in txcoord of the broker that Spring Boot connects to, or null
 * @param outside the names of the beans that are meant to stay outside of txcoord's transactions
 */
@ConfigurationProperties("txcoord")
public record TxcoordProperties(@DefaultValue("ipc:///run/txcoord/socket") String endpoint,
        @DefaultValue Map<String, String> dataSources, String jms, @DefaultValue Set<String> outside) {

    /** Returns the database of a bean, or null. An environment variable can give the bean's name only in lower case. */
    String databaseOf(String bean) {
        return dataSources.entrySet().stream().filter(entry -> entry.getKey().equalsIgnoreCase(bean))
                .map(Map.Entry::getValue).findFirst().orElse(null);
    }
}
