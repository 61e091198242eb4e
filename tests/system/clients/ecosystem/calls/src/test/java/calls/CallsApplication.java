// SPDX-License-Identifier: Apache-2.0
package calls;

import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import org.springframework.boot.test.context.SpringBootTest;

/** The application calls itself. It has one thread and two connections, which each request must leave clean. */
@Retention(RetentionPolicy.RUNTIME)
@SpringBootTest(classes = CallsTest.Service.class, webEnvironment = SpringBootTest.WebEnvironment.DEFINED_PORT,
        properties = {"txcoord.data-sources.dataSource=${RM}", "txcoord.calls.join=/must/**",
            "txcoord.calls.may-join=/may/**", "txcoord.calls.services=http://127.0.0.1:${server.port}",
            "server.address=127.0.0.1", "logging.level.root=off", "server.tomcat.threads.max=1",
            "server.tomcat.threads.min-spare=1", "spring.datasource.hikari.maximum-pool-size=2"})
@interface CallsApplication {}
