// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.lang.foreign.ValueLayout.ADDRESS;
import static java.lang.foreign.ValueLayout.JAVA_INT;

import java.lang.foreign.Arena;
import java.lang.foreign.MemoryLayout;
import java.lang.foreign.MemorySegment;
import java.util.Objects;

/** A copy of a txc_error_info_t, without the fields gtrid and constraint. */
record NativeError(int code, int number, String sqlstate, String rm, String text) {
    static final MemoryLayout LAYOUT =
            MemoryLayout.structLayout(JAVA_INT, JAVA_INT, ADDRESS, ADDRESS, ADDRESS, ADDRESS, ADDRESS);

    static NativeError read(MemorySegment struct) {
        return new NativeError(struct.getAtIndex(JAVA_INT, 0), struct.getAtIndex(JAVA_INT, 1),
                Downcalls.string(struct.getAtIndex(ADDRESS, 1)), Downcalls.string(struct.getAtIndex(ADDRESS, 2)),
                Downcalls.string(struct.getAtIndex(ADDRESS, 3)));
    }

    /** A text that is null becomes "". */
    MemorySegment write(Arena arena) {
        MemorySegment struct = arena.allocate(LAYOUT);
        struct.setAtIndex(JAVA_INT, 0, code);
        struct.setAtIndex(JAVA_INT, 1, number);
        String[] texts = {sqlstate, rm, text, null, null};
        for (int i = 0; i < texts.length; i++) {
            struct.setAtIndex(ADDRESS, 1 + i, arena.allocateFrom(Objects.requireNonNullElse(texts[i], "")));
        }
        return struct;
    }
}
