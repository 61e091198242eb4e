/* SPDX-License-Identifier: Apache-2.0 */
/*
 * cursor.h - when a plugin must read the whole table of the markers.
 *
 * Usually a connection reads only the markers that are new, or that it has seen before.
 */
#ifndef SHARED_CURSOR_H
#define SHARED_CURSOR_H

#include <txcoord/txc_rm.h>

/* True if a new leader is checking its log, or if the tables were restored, so that old rows may be back. */
static inline bool cursor_needs_all_markers (const txc_rm_cursor_t *before, const txc_rm_cursor_t *now)
{
    return now->round != before->round || now->slot < before->slot;
}

#endif
