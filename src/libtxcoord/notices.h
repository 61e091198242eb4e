/* SPDX-License-Identifier: Apache-2.0 */
/*
 * notices.h - the latest ROLLBACK_NOTICEs of this process.
 *
 * A notice gets no answer, so it is lost if it goes to a leader that has just died.  The latest ones are
 * therefore sent again whenever the library turns to another replica.  A replica ignores a notice that it
 * knows.  The caller holds the loop's lock.
 */
#ifndef LIBTXCOORD_NOTICES_H
#define LIBTXCOORD_NOTICES_H

#include "libtxcoord/link.h"

typedef struct notices notices_t; /* NULL: there has been no notice; free (3) frees it */

/* Sends a notice to the replica at `leader`, and keeps a copy if there is memory. */
void notices_send (notices_t **self_p, link_t *link, const char *leader, const msg_t *notice,
                   uint64_t now_ms);

/* Repeats the latest notices if they have gone to another replica than `leader`. */
void notices_follow (notices_t *self, link_t *link, const char *leader, uint64_t now_ms);

#endif
