// SPDX-License-Identifier: Apache-2.0
package txcoord.junit;

import java.io.BufferedReader;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.ExtensionConfigurationException;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.TestInstanceFactoryContext;
import org.junit.jupiter.api.extension.TestInstancePreConstructCallback;
import txcoord.NativeFiles;

/**
 * Runs txcoord on the test databases, from the first test class that has this extension to the end of all tests.
 * Afterwards the databases have no table and no account of txcoord, also if the JVM was killed.
 *
 * <p>JUnit's configuration parameter {@code txcoord.databases} names the databases, separated by blanks. Each is
 * {@code [NAME=]URL} as for txcoord-dev(1). The extension sets the system property {@code txcoord.endpoint}, which the
 * starter for Spring Boot reads.
 */
public final class TxcoordExtension implements BeforeAllCallback, TestInstancePreConstructCallback {
    private static final String DATABASES = "txcoord.databases", ENDPOINT = "txcoord.endpoint";

    /** Spring shares an application context between test classes, so they must share the cluster, too. */
    @Override
    public void beforeAll(ExtensionContext context) {
        context.getRoot().getStore(ExtensionContext.Namespace.GLOBAL)
                .getOrComputeIfAbsent(Cluster.class, key -> start(context));
    }

    /** With one instance for a class, JUnit makes it before it calls beforeAll, and Spring then starts the program. */
    @Override
    public void preConstructTestInstance(TestInstanceFactoryContext factory, ExtensionContext context) {
        beforeAll(context);
    }

    private static Cluster start(ExtensionContext context) {
        String databases = context.getConfigurationParameter(DATABASES).orElseThrow(
                () -> new ExtensionConfigurationException("set " + DATABASES + " in junit-platform.properties, or as "
                        + "a system property: shop=postgresql://postgres:secret@127.0.0.1/test_shop ..."));
        try {
            NativeFiles programs = NativeFiles.extract(TxcoordExtension.class, "programs");
            if (programs == null) throw new IOException("the jar has no programs for this platform");
            try {
                return new Cluster(programs, List.of(databases.strip().split("\\s+")));
            } catch (IOException | RuntimeException e) {
                programs.close();
                throw e;
            }
        } catch (IOException e) {
            throw new ExtensionConfigurationException("cannot start txcoord. " + NativeFiles.SUPPORT, e);
        }
    }

    /** JUnit closes a CloseableResource before its version 5.13, and an AutoCloseable from then on. */
    private static final class Cluster implements ExtensionContext.Store.CloseableResource, AutoCloseable {
        private static final String READY = "TXCOORD=";

        private final NativeFiles programs;
        private final Process process;
        private final BufferedReader output;

        Cluster(NativeFiles programs, List<String> databases) throws IOException {
            this.programs = programs;
            List<String> command = new ArrayList<>(List.of(programs.path("bin/txcoord-dev").toString(), "--temporary"));
            command.addAll(databases);
            process = new ProcessBuilder(command).redirectErrorStream(true).start();
            output = process.inputReader();
            StringBuilder messages = new StringBuilder("txcoord has not started:");
            for (String line; (line = output.readLine()) != null; messages.append('\n').append(line)) {
                if (!line.startsWith(READY)) continue;
                System.setProperty(ENDPOINT, line.substring(READY.length()));
                return;
            }
            throw new ExtensionConfigurationException(messages.toString());
        }

        @Override
        public void close() throws IOException, InterruptedException {
            System.clearProperty(ENDPOINT);
            try (programs) {
                process.getOutputStream().close();
                String messages = String.join("\n", output.lines().toList());
                if (process.waitFor() != 0) throw new IOException(messages);
            }
        }
    }
}
