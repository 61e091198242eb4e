/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_reflog.h - the harness's own reading of the coordinator's durable log.
 *
 * Fed with every record at the moment when it is durable, in the order of
 * slots.  It decides by the written rules (first outcome wins; void behind a
 * SessionClose, a mark or a newer barrier), independently of src/core, and
 * writes its verdicts into the book (sim_truth.h).
 */
#ifndef SIM_SIM_REFLOG_H
#define SIM_SIM_REFLOG_H

#include "core/protocol/record.h"
#include "sim.h"

enum { SIM_SESSIONS_MAX = 1024, SIM_BARRIERS_MAX = 1024 };

typedef struct sim_reflog {
    uint64_t last_slot;
    epoch_t barrier;
    uint64_t clock;     /* the highest stamp */
    uint64_t clock_ms;  /* the latest time of day */
    uint32_t ages;      /* records of that type */
    uint64_t lost;      /* a Loss record covers the sessions below this number, */
    epoch_t lost_epoch; /* and the epochs below this one */
    uint32_t n_barriers;
    struct {
        epoch_t epoch;
        uint64_t slot;
    } barriers[SIM_BARRIERS_MAX];
    uint32_t n_sessions;
    struct {
        uint64_t number, low, closed_ms;
        bool closed;
    } sessions[SIM_SESSIONS_MAX];
} sim_reflog_t;

void sim_reflog_init (sim_reflog_t *self);

/* The next durable record; checks that slots have no gap. */
void sim_reflog_add (sim_reflog_t *self, sim_t *sim, uint64_t slot, const rec_t *record);

typedef enum sim_ref_session { SIM_REF_NEVER, SIM_REF_OPEN, SIM_REF_CLOSED } sim_ref_session_t;
sim_ref_session_t sim_reflog_session (const sim_reflog_t *self, uint64_t number);

/* True if the next leadership has filled the slot of this session with a no-op.  A backup can have such a
 * hole in front of a later value.  The session can never open in this log, so it is as good as closed. */
bool sim_reflog_skipped (const sim_reflog_t *self, uint64_t number);

/* True if the session's durable low-water mark has passed this gtrid. */
bool sim_reflog_passed (const sim_reflog_t *self, const gtrid_t *gtrid);
/* True if the session was closed longer ago than outcomes are kept. */
bool sim_reflog_lapsed (const sim_reflog_t *self, const sim_t *sim, uint64_t number);
/* True if the log may have forgotten the outcome of this transaction. */
bool sim_reflog_forgotten (const sim_reflog_t *self, const sim_t *sim, const sim_tx_t *tx);
/* True if the log is old enough to have forgotten any outcome. */
bool sim_reflog_has_forgotten (const sim_reflog_t *self);
/* True if a leader of this log can have given out this cursor, or if a Loss record covers it. */
bool sim_reflog_explains (const sim_reflog_t *self, const cursor_t *cursor);

#endif
