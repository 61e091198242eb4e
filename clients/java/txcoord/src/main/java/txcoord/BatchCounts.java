// SPDX-License-Identifier: Apache-2.0
package txcoord;

import static java.lang.foreign.ValueLayout.JAVA_LONG;

import java.lang.foreign.MemoryLayout;
import java.lang.foreign.MemorySegment;

/**
 * Shows whether batches form: {@code calls} divided by {@code batches} is their mean size. See {@link Batches#counts}.
 *
 * @param batches the transactions that were begun for batches, also those with one call
 * @param calls the calls that have run in them
 * @param largest the most calls in one batch
 * @param repeated the calls that have run in a batch with others, and then had to run again alone
 */
public record BatchCounts(long batches, long calls, long largest, long repeated) {
    /** As txc_batch_counts_t. */
    static final MemoryLayout LAYOUT = MemoryLayout.structLayout(JAVA_LONG, JAVA_LONG, JAVA_LONG, JAVA_LONG);

    static BatchCounts read(MemorySegment struct) {
        long[] fields = struct.toArray(JAVA_LONG);
        return new BatchCounts(fields[0], fields[1], fields[2], fields[3]);
    }
}
