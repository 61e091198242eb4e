// SPDX-License-Identifier: Apache-2.0
import static java.nio.file.StandardOpenOption.APPEND;

import jakarta.jms.JMSException;
import jakarta.jms.XAConnection;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Proxy;
import java.nio.file.Files;
import java.nio.file.Path;
import javax.transaction.xa.XAException;
import javax.transaction.xa.XAResource;
import org.apache.activemq.ActiveMQXAConnectionFactory;

/**
 * The agent's way to the real broker, with faults that a broker does not show on demand. While a file such as
 * "commit" exists in the directory, this method throws the code in the file, and adds a line to "commit.calls".
 * If the code has a plus sign in front, the method takes effect first.
 */
public final class FaultyFactory {
    private final ActiveMQXAConnectionFactory factory = new ActiveMQXAConnectionFactory();
    private Path directory;
    private XAConnection connection;

    public void setBrokerURL(String url) {
        factory.setBrokerURL(url);
    }

    public void setDirectory(String name) {
        directory = Path.of(name);
    }

    public FaultyFactory createXAConnection() throws JMSException {
        connection = factory.createXAConnection();
        return this;
    }

    public FaultyFactory createXASession() {
        return this;
    }

    public void close() throws JMSException {
        connection.close();
    }

    public XAResource getXAResource() throws JMSException {
        XAResource real = connection.createXASession().getXAResource();
        Class<?>[] types = {XAResource.class};
        return (XAResource) Proxy.newProxyInstance(types[0].getClassLoader(), types, (self, method, values) -> {
            Path fault = directory.resolve(method.getName());
            if (Files.exists(fault)) {
                XAException error = new XAException("a fault of the test");
                String code = Files.readString(fault);
                if (code.startsWith("+")) method.invoke(real, values);
                error.errorCode = Integer.parseInt(code.replace("+", ""));
                Files.writeString(Path.of(fault + ".calls"), "\n", APPEND);
                throw error;
            }
            try {
                return method.invoke(real, values);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        });
    }
}
