// SPDX-License-Identifier: Apache-2.0
package txcoord;

import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.sql.Connection;
import java.sql.SQLException;

/**
 * A connection of a read-only pool whose branch begins only at its first use. A branch cannot change its access mode,
 * and a program may first call setReadOnly(false), as it does in a local transaction.
 */
final class DeferredConnection implements InvocationHandler {
    interface Opener {
        Connection open(boolean isReadOnly) throws SQLException;
    }

    private final Opener opener;
    private boolean isReadOnly = true, isClosed;
    private Connection opened;

    private DeferredConnection(Opener opener) {
        this.opener = opener;
    }

    static Connection of(Opener opener) {
        return (Connection) Proxy.newProxyInstance(DeferredConnection.class.getClassLoader(),
                new Class<?>[] {Connection.class}, new DeferredConnection(opener));
    }

    @Override
    public Object invoke(Object self, Method method, Object[] args) throws Throwable {
        String name = method.getName();
        if (name.equals("equals")) return self == args[0];
        if (name.equals("hashCode")) return System.identityHashCode(self);

        if (opened == null) {
            switch (name) {
                case "toString": return "a connection that has not been used yet";
                case "isClosed": return isClosed;
                case "close": isClosed = true; return null;
                case "isReadOnly": return isReadOnly;
                case "setReadOnly": isReadOnly = (Boolean) args[0]; return null;
                default: break;
            }
            if (isClosed) throw Libtxcoord.closedByProgram();
            opened = opener.open(isReadOnly);
        }

        try {
            return method.invoke(opened, args);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }
}
