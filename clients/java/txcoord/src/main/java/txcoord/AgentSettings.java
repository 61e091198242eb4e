// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.io.IOException;
import java.io.StringReader;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URL;
import java.net.URLClassLoader;
import java.nio.charset.CharacterCodingException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javax.sql.XAConnection;
import javax.sql.XADataSource;
import javax.transaction.xa.XAResource;

/**
 * The file that tells txagent how to reach a Java XA resource; see doc/guide/java.md. JMS is called by reflection, so
 * that the same code serves javax.jms and jakarta.jms.
 */
final class AgentSettings {
    private static final String PROPERTY = "property.";
    private static final Map<String, ClassLoader> LOADERS = new ConcurrentHashMap<>();
    private static final Map<Class<?>, Function<String, Object>> PARSERS = Map.of(
            String.class, text -> text, int.class, Integer::valueOf, Integer.class, Integer::valueOf,
            long.class, Long::valueOf, Long.class, Long::valueOf,
            boolean.class, AgentSettings::parseBoolean, Boolean.class, AgentSettings::parseBoolean);

    final ClassLoader loader;
    final long timeoutMillis;
    private final Properties values = new Properties();

    AgentSettings(Path file) throws IOException {
        // The agent's bridge has checked the size of the file.
        try {
            values.load(new StringReader(Files.readString(file).replaceFirst("^\\uFEFF", "")));
        } catch (CharacterCodingException e) {
            throw new IOException("the file is not valid UTF-8");
        }
        // The message names no key, because a line without a key can be a password.
        Set<String> keys = values.stringPropertyNames();
        boolean allKnown = keys.stream().allMatch(key -> key.matches("class|classpath|timeout|property\\..+"));
        if (!allKnown || !keys.containsAll(List.of("class", "classpath"))) {
            throw new IOException("the keys must be class and classpath, and can be timeout and property.NAME");
        }
        Matcher timeout = Pattern.compile("([1-9][0-9]{0,8})(ms|s)\\s*").matcher(values.getProperty("timeout", "5s"));
        if (!timeout.matches()) {
            throw new IOException("timeout must be a duration such as 500ms or 5s");
        }
        timeoutMillis = Long.parseLong(timeout.group(1)) * (timeout.group(2).equals("s") ? 1000 : 1);
        List<URL> jars = new ArrayList<>();
        for (String jar : values.getProperty("classpath").split(":")) {
            jars.add(Path.of(jar.strip()).toRealPath().toUri().toURL());
        }
        loader = LOADERS.computeIfAbsent(jars.toString(), key -> new URLClassLoader(jars.toArray(URL[]::new)));
    }

    /** Returns an XAConnection of JDBC or of JMS. */
    Object connect() throws Exception {
        Object factory = loader.loadClass(values.getProperty("class").strip()).getConstructor().newInstance();
        for (String key : new TreeSet<>(values.stringPropertyNames())) {
            if (key.startsWith(PROPERTY)) {
                set(factory, key.substring(PROPERTY.length()), values.getProperty(key));
            }
        }
        return invoke(factory, factory instanceof XADataSource ? "getXAConnection" : "createXAConnection");
    }

    static XAResource resourceOf(Object connection) throws Exception {
        Object owner = connection instanceof XAConnection ? connection : invoke(connection, "createXASession");
        return (XAResource) invoke(owner, "getXAResource");
    }

    private static void set(Object factory, String name, String value) throws ReflectiveOperationException {
        for (Method method : factory.getClass().getMethods()) {
            if (method.getName().equalsIgnoreCase("set" + name) && method.getParameterCount() == 1
                    && PARSERS.containsKey(method.getParameterTypes()[0])) {
                Class<?> type = method.getParameterTypes()[0];
                method.invoke(factory, PARSERS.get(type).apply(type == String.class ? value : value.strip()));
                return;
            }
        }
        throw new NoSuchMethodException(factory.getClass().getName() + " has no property " + name);
    }

    private static Boolean parseBoolean(String text) {
        if (!text.matches("true|false")) {
            throw new IllegalArgumentException("a boolean property must be true or false");
        }
        return Boolean.valueOf(text);
    }

    /** Calls a method without parameters, also if the object's own class is not public. */
    static Object invoke(Object target, String name) throws Exception {
        Method method = target.getClass().getMethod(name);
        method.trySetAccessible();
        try {
            return method.invoke(target);
        } catch (InvocationTargetException e) {
            throw e.getCause() instanceof Exception cause ? cause : e;
        }
    }
}
