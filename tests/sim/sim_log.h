/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_log.h - a process's log: the real engine (src/log) on a fake disk.
 *
 * Events take the place of the daemons' log thread. An entry waits in memory, is written to the file, is
 * synced, and is reported as durable. A crash can come between any two of these steps.
 */
#ifndef SIM_SIM_LOG_H
#define SIM_SIM_LOG_H

#include "base/parts.h"
#include "core/protocol/update.h"
#include "sim.h"

typedef struct sim_log sim_log_t;

/* Entries up to number are durable; the owner is alive. */
typedef void (sim_log_told_t) (sim_t *sim, sim_proc_t *owner, uint64_t number);

/* An entry has become durable, whether or not anybody lives to hear it. */
typedef void (sim_log_seen_t) (sim_t *sim, sim_proc_t *owner, const entry_t *entry);

/* The process dies at this point of its log's work. */
typedef void (sim_log_die_t) (sim_t *sim, sim_proc_t *owner);

typedef struct sim_log_hooks {
    sim_log_told_t *told;
    sim_log_seen_t *seen; /* may be NULL */
    sim_log_die_t *die;
} sim_log_hooks_t;

sim_log_t *sim_log_new (sim_t *sim, sim_proc_t *owner, const sim_log_hooks_t *hooks);
void sim_log_destroy (sim_log_t **self_p);

/* sim_log_open opens the engine on the disk, and replays first the checkpoint (only its bytes), then the
 * entries. It returns false if the engine refuses the disk, which is a violation. */
typedef int (sim_log_replay_t) (void *arg, bool checkpoint, const entry_t *entry);
bool sim_log_open (sim_log_t *self, sim_log_replay_t *replay, void *arg);

/* Takes an entry of an update. */
void sim_log_put (sim_log_t *self, const entry_t *entry);

/* Begins a checkpoint, and takes ownership of `parts`. They hold the state up to `slot`, and all entries that
 * were put so far. Returns false if a checkpoint cannot begin now. */
bool sim_log_checkpoint (sim_log_t *self, parts_t parts, uint64_t slot);
/* True if a checkpoint has become durable since the last call. Sets *slot to its slot. */
bool sim_log_checkpointed (sim_log_t *self, uint64_t *slot);

/* True if the log is large enough for a checkpoint, by the same rule as in the daemons. */
bool sim_log_wants_checkpoint (const sim_log_t *self);

/* Gets the next segment ready, as the log's thread does while it has nothing else to do. */
void sim_log_make_room (sim_log_t *self);

/* True while the engine can get no more space. */
bool sim_log_is_low (const sim_log_t *self);
/* The disk takes no new files until it is told so again. */
void sim_log_set_full (sim_log_t *self, bool full);

/* Each sync that begins from now on takes so much longer. */
void sim_log_slow_down (sim_log_t *self, uint64_t us);

/* The process is gone.  machine: the page cache is gone, too. */
void sim_log_crash (sim_log_t *self, bool machine);

/* Replaces the disk by a copy that was made at this time, and calls visit for each entry of the copy.  The
 * log must be open, and must never have had a checkpoint.  It is closed afterwards. */
void sim_log_go_back (sim_log_t *self, uint64_t at_us, void (*visit) (void *arg, const entry_t *entry),
                      void *arg);

/* True if the log is open, and all its entries and checkpoints are durable. */
bool sim_log_is_settled (const sim_log_t *self);

/* Copies all files of a settled log. */
void sim_log_take_image (sim_log_t *self);
/* Replaces the disk of a closed log by the latest image. */
void sim_log_put_image_back (sim_log_t *self);

/* An empty disk, in place of the one that was. */
void sim_log_format (sim_log_t *self);

#endif
