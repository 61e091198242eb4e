// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_INT;
import static java.lang.foreign.ValueLayout.JAVA_LONG;

import java.lang.foreign.Arena;
import java.lang.foreign.FunctionDescriptor;
import java.lang.foreign.Linker;
import java.lang.foreign.MemoryLayout;
import java.lang.foreign.MemorySegment;
import java.lang.foreign.SymbolLookup;
import java.lang.invoke.MethodHandle;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;

/**
 * Implements an interface by the C functions that have the names of its methods.
 *
 * <p>An argument is an int, a long, a segment, a string or an array of bytes. Strings and arrays are copied for the
 * time of the call. A result is one of the first three, a {@link NativeError} or {@link BatchCounts}. Null stands for a
 * null pointer.
 */
@SuppressWarnings("restricted")
final class Downcalls implements InvocationHandler {
    private final SymbolLookup library;
    /** A function is linked at its first call, because that takes milliseconds. */
    private final Map<Method, MethodHandle> linked = new ConcurrentHashMap<>();

    private Downcalls(SymbolLookup library) {
        this.library = library;
    }

    /** Throws an UnsatisfiedLinkError if the library lacks one of the functions. */
    static <T> T bind(Class<T> type, SymbolLookup library) {
        for (Method method : type.getMethods()) {
            if (library.find(method.getName()).isPresent()) continue;
            throw new UnsatisfiedLinkError("the library is older than this jar: it lacks " + method.getName());
        }
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, new Downcalls(library)));
    }

    /** Copies a string that C owns. A null pointer gives "". */
    static String string(MemorySegment from) {
        return from == null || from.address() == 0 ? "" : sized(from, Integer.MAX_VALUE).getString(0);
    }

    /** Gives access to so many bytes behind a pointer. */
    static MemorySegment sized(MemorySegment pointer, long size) {
        return pointer.reinterpret(size);
    }

    /** Gives an object of C to the garbage collector. The function takes the address of the pointer. */
    static MemorySegment owned(MemorySegment pointer, Consumer<MemorySegment> destroy) {
        return pointer.reinterpret(Arena.ofAuto(), unreachable -> {
            try (Arena arena = Arena.ofConfined()) {
                destroy.accept(arena.allocateFrom(ADDRESS, unreachable));
            }
        });
    }

    @Override
    public Object invoke(Object self, Method method, Object[] arguments) throws Throwable {
        MethodHandle function = linked.computeIfAbsent(method, this::link);
        boolean returnsError = method.getReturnType() == NativeError.class;
        boolean returnsStruct = returnsError || method.getReturnType() == BatchCounts.class;
        try (Arena arena = Arena.ofConfined()) {
            int first = returnsStruct ? 1 : 0; // A function that returns a struct first takes an allocator.
            Object[] values = new Object[first + method.getParameterCount()];
            if (returnsStruct) values[0] = arena;
            for (int i = first; i < values.length; i++) values[i] = toNative(arguments[i - first], arena);

            Object result = (Object) function.invokeExact(values);
            if (returnsError) return NativeError.read((MemorySegment) result);
            if (returnsStruct) return BatchCounts.read((MemorySegment) result);
            return MemorySegment.NULL.equals(result) ? null : result;
        }
    }

    private static Object toNative(Object argument, Arena arena) {
        return switch (argument) {
            case null -> MemorySegment.NULL;
            case String text -> arena.allocateFrom(text);
            case byte[] bytes -> arena.allocate(bytes.length + 1L, Long.BYTES).copyFrom(MemorySegment.ofArray(bytes));
            default -> argument;
        };
    }

    private MethodHandle link(Method method) {
        var parameters = Arrays.stream(method.getParameterTypes()).map(Downcalls::layout).toArray(MemoryLayout[]::new);
        FunctionDescriptor signature = method.getReturnType() == void.class ? FunctionDescriptor.ofVoid(parameters)
                : FunctionDescriptor.of(layout(method.getReturnType()), parameters);
        MethodHandle function = Linker.nativeLinker().downcallHandle(library.findOrThrow(method.getName()), signature);
        return function.asType(function.type().generic()).asSpreader(Object[].class, function.type().parameterCount());
    }

    private static MemoryLayout layout(Class<?> type) {
        if (type == int.class) return JAVA_INT;
        if (type == long.class) return JAVA_LONG;
        if (type == BatchCounts.class) return BatchCounts.LAYOUT;
        return type == NativeError.class ? NativeError.LAYOUT : ADDRESS;
    }
}
