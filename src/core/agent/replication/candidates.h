/* SPDX-License-Identifier: Apache-2.0 */
/*
 * candidates.h - decides which of a database's standbys must have a position before a commit may rely on it.
 *
 * A candidate is a standby that could be promoted.  Each listing of the server's senders moves it between
 * these states:
 *
 *   catching up   It has just connected, and nobody waits for it yet.
 *   in step       Commits wait for it.
 *   outvoted      A majority of the servers had a position, and this standby still lacked it after a second.
 *                 Nobody waits for it, but it counts among the servers of which a majority is needed.
 *                 Otherwise a primary that is cut off with a minority would leave the others out one by one.
 *   left out      Commits go on without it.  It has been silent for 40 s, or it has made progress after it
 * had delayed commits for that time in all.  The delays that outvoting has spared count, too.
 *
 * A dead standby cannot be told from a cut link, behind which a manager of failovers promotes it.  The 40 s
 * outlast the time in which the primary then demotes itself, which is 30 s in Patroni.  So a silent standby
 * always gets this time, whatever it has cost before.
 *
 * A standby returns, and its delays are forgotten, when it has kept up for 30 s.
 *
 * A standby that leaves the list counts for one more second.  When a server dies, its senders can end before
 * its other sessions.  One that was silent before it left keeps its 40 s, because the server may have given
 * up a cut link.
 */
#ifndef CORE_AGENT_REPLICATION_CANDIDATES_H
#define CORE_AGENT_REPLICATION_CANDIDATES_H

#include "base/buffer.h"
#include "core/protocol/work.h"

/* For this time, a standby that has left the list is expected back. */
constexpr uint64_t CANDIDATE_ABSENT_MS = 60'000;

/* All 0 is the empty set. */
typedef struct candidates {
    buffer_t list;
    bool uses_names; /* A named standby has connected, so the names are not all misspelt. */
    bool are_awaited;
    bool has_synchronous_backup; /* A backup's report can end the server's own waits. */
} candidates_t;

/* The commits that wait for a position. */
typedef struct demand {
    uint64_t position; /* 0: none wait */
    uint64_t since_ms; /* The server has had the position since then, or longer. */
} demand_t;

/* One answer of the server, to a question that began at began_ms. */
typedef struct listing {
    const standbys_t *standbys;
    uint64_t began_ms, now_ms;
    demand_t demand;
} listing_t;

/* Forgets all candidates, and frees their memory. */
void candidates_clear (candidates_t *self);

void candidates_take (candidates_t *self, const listing_t *listing);

/* True if the commits of the listing's demand may go on.  Call it after candidates_take.  The candidates that
 * lack the position are then outvoted. */
bool candidates_confirm (candidates_t *self, const listing_t *listing);

bool candidates_exist (const candidates_t *self);

/* True if a connected candidate can lack a write that the server has confirmed. */
bool candidates_are_asynchronous (const candidates_t *self);

/* These return the name of a standby that has delayed commits for seconds, and of one for which they no
 * longer wait; or "".  The name is valid until the next change. */
const char *candidates_lagging (const candidates_t *self);
const char *candidates_left_out (const candidates_t *self);

#endif
