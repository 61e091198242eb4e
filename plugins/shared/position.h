/* SPDX-License-Identifier: Apache-2.0 */
/*
 * position.h - the row with which a plugin answers TXC_RM_TAKE_POSITION.
 */
#ifndef SHARED_POSITION_H
#define SHARED_POSITION_H

#include <string.h>

#include <txcoord/txc_rm.h>

/* Gives the row to the sink.  All texts but kind can be NULL.  The agent fills in the identity, and notices
 * itself if the sink refuses the row. */
static inline void position_tell (const txc_rm_sink_t *sink, const char *kind, const char *database,
                                  const char *log, const char *position)
{
    enum { COLUMNS = 5 };
    static const char *const names[COLUMNS] = {"kind", "database", "identity", "log", "position"};
    static const char *const types[COLUMNS] = {"text", "text", "text", "text", "text"};
    const char *values[COLUMNS] = {kind, database, NULL, log, position};
    size_t sizes[COLUMNS];
    for (int i = 0; i < COLUMNS; i++)
        sizes[i] = values[i] ? strlen (values[i]) : 0;

    if (sink->columns (sink->arg, COLUMNS, names, types) == 0 &&
        sink->row (sink->arg, COLUMNS, values, sizes) == 0)
        sink->done (sink->arg, -1, "");
}

#endif
