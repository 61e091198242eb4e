/* SPDX-License-Identifier: Apache-2.0 */
/*
 * lookout.h - decides after which scans a recovery worker examines its server's settings.
 *
 * An unsafe setting must stop new branches within seconds, but a server can have hundreds of idle databases.
 * Most findings concern the whole server, so only the database that speaks for it looks after each scan.
 * Another database looks
 *
 *   - when the speaker's findings have changed;
 *   - while its own findings differ from the speaker's, because its remedy may not show there;
 *   - after an examination that has failed;
 *   - and otherwise once a minute.
 *
 * An examination can fail on a healthy server, for example if an administrator cancels a statement.  So the
 * findings of the last complete one stay in force for a while.  Those from before a RECOVER do not, because
 * they can be old, or concern another server.
 */
#ifndef TXAGENT_LOOKOUT_H
#define TXAGENT_LOOKOUT_H

#include "txagent/item.h"
#include "txagent/server.h"

/* All 0 at first. */
typedef struct lookout {
    uint64_t due_ms;          /* the latest time for the next examination */
    uint64_t digest;          /* of this database's last findings */
    uint64_t speakers_digest; /* server_t.findings_digest at that time */
    bool has_verdict;         /* an examination was complete since the last RECOVER began */
    uint32_t n_failures;      /* since then */
    uint64_t failing_ms;      /* when the first of them ended */
} lookout_t;

/* True if an examination must follow this scan.  The caller then runs it, and calls lookout_note. */
bool lookout_begin (const lookout_t *self, server_t *server, const item_t *scan, uint64_t now_ms);

/* Notes the findings about the server that a SCAN or a RECOVER has made between these two times.  Removes
 * them from the item if they are incomplete, and the earlier ones stay in force. */
void lookout_note (lookout_t *self, server_t *server, item_t *scan, uint64_t began_ms, uint64_t now_ms);

#endif
