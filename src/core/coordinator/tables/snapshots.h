/* SPDX-License-Identifier: Apache-2.0 */
/*
 * snapshots.h - finds moments at which no commit runs in some resource managers, and
 * confirms that none has begun since (doc/internals/isolation.md).
 *
 * A commit passes, and gets the next number, before any of its branches can
 * commit.  It runs in a resource manager until its branch there has ended.
 * Safety rests on these numbers.  The pause only lets a snapshot succeed under load.
 *
 * A "reader" is a client that has asked for a snapshot.  The table as a whole is in one of three states:
 *
 *   open      Commits pass.  A pause begins as soon as a reader is due.
 *   paused    Commits are held if they have a branch in a resource manager of a draining or taking reader.
 *             The pause ends with its last reader.
 *   resting   Commits pass, for three times the length of the last pause.
 *
 * Each reader is in one of these states:
 *
 *   waiting   The reader is due when the commits that ran at its arrival have ended in its resource
 *             managers.  So a stuck commit delays only readers.
 *   draining  The reader belongs to the pause, and commits still run.  At its time limit, it waits again.
 *   taking    SNAPSHOT_READY was sent.  The reader is dropped at SNAPSHOT_CLOSE, or at its time limit.
 *
 * A reader that becomes due during a pause takes the next one.  A reader with the limit 0 causes no pause: it
 * gets SNAPSHOT_READY when no commit happens to run.
 *
 * The "era" is a counter that grows when the leader loses track of a branch that may still commit.  The
 * agents then look for prepared branches before they serve a reader again.
 *
 * A resource manager is named by its number in the state, from 1.
 */
#ifndef CORE_COORDINATOR_TABLES_SNAPSHOTS_H
#define CORE_COORDINATOR_TABLES_SNAPSHOTS_H

#include "base/list.h"
#include "core/protocol/update.h"
#include "core/coordinator/settings.h"

enum { SNAPSHOT_REQUESTS_MAX = 1024, SNAPSHOT_REQUESTS_OF_CLIENT_MAX = 256 };

typedef struct snapshots snapshots_t;

/* A branch of a commit that has passed.  The branch runs while it is linked. */
typedef struct snapshots_branch {
    list_t link;
    uint64_t number;
    const gtrid_t *gtrid;
} snapshots_branch_t;

/* The counters cover all leaderships since the process started. */
typedef struct snapshots_view {
    uint64_t whole, voided;                 /* answers to SNAPSHOT_CLOSE, unless the reader gave up */
    uint64_t pauses, paused_ms, longest_ms; /* of the pauses that have ended */
    uint64_t held;                          /* commits that had to wait for a pause */
    uint64_t era;
    uint32_t requests;
    bool paused;
} snapshots_view_t;

/* True if the resource manager is served under this lock, and has accepted the log. */
typedef bool (snapshots_lock_counts_fn) (void *arg, uint32_t rm, uint64_t lock);

snapshots_t *snapshots_new (snapshots_lock_counts_fn *lock_counts, void *arg);
void snapshots_destroy (snapshots_t **self_p);

/* Drops all readers, because the replica begins to lead in this epoch, or has stopped leading (EPOCH_NONE).
 * No commit may be running. */
void snapshots_reset (snapshots_t *self, epoch_t epoch, uint64_t now_ms);

/* --- commits */

bool snapshots_is_paused (const snapshots_t *self);
/* True if a commit with a branch in this resource manager must wait before it passes. */
bool snapshots_holds (const snapshots_t *self, uint32_t rm);
void snapshots_count_held (snapshots_t *self);
/* Returns the number of a commit that passes now. */
uint64_t snapshots_next_number (snapshots_t *self);
/* Voids the snapshots of this resource manager that are being taken.  The branch then runs until
 * snapshots_ended, unless branch is NULL. */
void snapshots_pass (snapshots_t *self, uint32_t rm, uint64_t number, snapshots_branch_t *branch);
/* Returns true if the branch was running. */
bool snapshots_ended (snapshots_branch_t *branch);

void snapshots_new_era (snapshots_t *self);
uint64_t snapshots_era (const snapshots_t *self);
/* True if a reader has asked within the last second, so that branches should report their ends at once. */
bool snapshots_hurries (const snapshots_t *self, uint64_t now_ms);

/* --- readers.  rms has the number of each branch of the request. */

void snapshots_open (snapshots_t *self, const msg_t *request, const uint32_t *rms, uint32_t limit_ms,
                     uint64_t now_ms, update_t *update);
/* The caller must be sure that no other replica has led since the request was sent. */
void snapshots_close (snapshots_t *self, const msg_t *request, const uint32_t *rms, update_t *update);
/* Answers SNAPSHOT_OPEN or SNAPSHOT_CLOSE with this error. */
void snapshots_refuse (const snapshots_t *self, const msg_t *request, const errinfo_t *error,
                       update_t *update);

/* Makes all transitions; to be called at the end of each step.  Returns true if snapshots_holds has become
 * false for a resource manager. */
bool snapshots_advance (snapshots_t *self, uint64_t now_ms, update_t *update);
/* When snapshots_advance is due even if nothing happens; NEVER_MS: never. */
uint64_t snapshots_next_ms (const snapshots_t *self);

snapshots_view_t snapshots_view (const snapshots_t *self);

#endif
