// SPDX-License-Identifier: Apache-2.0
package txcoord.spring;

import java.lang.reflect.Field;
import java.net.HttpURLConnection;
import java.net.http.HttpClient;
import java.util.Collections;
import java.util.Map;
import java.util.WeakHashMap;
import org.springframework.beans.DirectFieldAccessor;
import org.springframework.util.ClassUtils;
import org.springframework.util.MethodInvoker;
import org.springframework.util.ReflectionUtils;

/**
 * Keeps a request with a ticket from following a redirect, which could take the ticket to any host. Also on the same
 * host, the receipt of the second hop would hide the work of the first.
 *
 * <p>Clients follow redirects below Spring's interceptors, and Spring has no setting for one request. So this class
 * looks into the fields of a request for the objects of the five clients that Spring supports.
 */
final class Redirects {
    /** For each client of the JDK that follows redirects, one that does not. */
    private static final Map<HttpClient, HttpClient> TWINS = Collections.synchronizedMap(new WeakHashMap<>());
    private static final String APACHE = "org.apache.hc.client5.http.";

    private Redirects() {}

    /** The request is a blocking or a reactive one, and has not been sent. */
    static void turnOff(Object request) {
        ReflectionUtils.doWithFields(request.getClass(), field -> turnOff(request, field),
                field -> !field.getType().isPrimitive() && field.trySetAccessible());
    }

    private static void turnOff(Object request, Field field) throws IllegalAccessException {
        Object value = field.get(request);
        if (value == null) return;
        switch (field.getType().getName()) {
            case "java.net.HttpURLConnection" -> ((HttpURLConnection) value).setInstanceFollowRedirects(false);
            case "java.net.http.HttpClient" -> field.set(request, twinOf((HttpClient) value));
            case "org.eclipse.jetty.client.Request" -> call(value, "followRedirects", false);
            case "reactor.netty.http.client.HttpClient" -> field.set(request, call(value, "followRedirect", false));
            case "reactor.netty.http.client.HttpClientRequest" ->
                new DirectFieldAccessor(value).setPropertyValue("followRedirectPredicate", null);
            case "org.apache.hc.core5.http.protocol.HttpContext", APACHE + "protocol.HttpClientContext" ->
                turnOffInApache(value);
            case "org.springframework.http.client.ClientHttpRequest",
                    "org.springframework.http.client.reactive.ClientHttpRequest" -> turnOff(value);
            default -> { }
        }
    }

    static boolean follows(Object client) {
        return client instanceof HttpClient ofJdk && ofJdk.followRedirects() != HttpClient.Redirect.NEVER;
    }

    private static HttpClient twinOf(HttpClient client) {
        if (!follows(client)) return client;
        return TWINS.computeIfAbsent(client, _ -> {
            HttpClient.Builder twin = HttpClient.newBuilder().version(client.version()).sslContext(client.sslContext())
                    .sslParameters(client.sslParameters());
            client.authenticator().ifPresent(twin::authenticator);
            client.connectTimeout().ifPresent(twin::connectTimeout);
            client.cookieHandler().ifPresent(twin::cookieHandler);
            client.executor().ifPresent(twin::executor);
            client.proxy().ifPresent(twin::proxy);
            return twin.build();
        });
    }

    /** Spring has put the client's settings into the context. */
    private static void turnOffInApache(Object context) {
        ClassLoader loader = context.getClass().getClassLoader();
        Class<?> type = ClassUtils.resolveClassName(APACHE + "config.RequestConfig", loader);
        Object former = call(context, "getRequestConfig");
        Object builder = former == null ? call(type, "custom") : call(type, "copy", former);
        call(context, "setRequestConfig", call(call(builder, "setRedirectsEnabled", false), "build"));
    }

    /** The application need not have the library of the method. A class as the target stands for a static method. */
    private static Object call(Object target, String name, Object... arguments) {
        var invoker = new MethodInvoker();
        if (target instanceof Class<?> type) {
            invoker.setTargetClass(type);
        } else {
            invoker.setTargetObject(target);
        }
        invoker.setTargetMethod(name);
        invoker.setArguments(arguments);
        try {
            invoker.prepare();
            return invoker.invoke();
        } catch (ReflectiveOperationException e) {
            throw new IllegalStateException("cannot turn off the redirects of this client: use that of the JDK", e);
        }
    }
}
