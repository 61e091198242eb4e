/* SPDX-License-Identifier: Apache-2.0 */
/*
 * directions.h - the words of the table of participants, which both databases share.
 */
#ifndef SHARED_DIRECTIONS_H
#define SHARED_DIRECTIONS_H

#include <string.h>

#include <txcoord/txc_rm.h>

static inline const char *direction_word (txc_rm_direction_t direction)
{
    static const char *const words[] = {[TXC_RM_UNDECIDED] = "",
                                        [TXC_RM_COMMIT] = "commit",
                                        [TXC_RM_ABORT] = "abort",
                                        [TXC_RM_REFUSED] = "refused"};
    return words[direction];
}

/* Returns false if the word is none of these. */
static inline bool direction_parse (const char *word, txc_rm_direction_t *direction)
{
    for (*direction = TXC_RM_UNDECIDED; *direction <= TXC_RM_REFUSED; ++*direction)
        if (strcmp (word, direction_word (*direction)) == 0)
            return true;
    return false;
}

#endif
