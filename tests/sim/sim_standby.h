/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_standby.h - the standby of a database, which gets the primary's changes a little later.
 *
 * The server reports a standby as PostgreSQL does, or only waits for it as MariaDB does.  A prepare or a
 * commit never waits for a synchronous standby here: it returns as if a KILL or a restart had ended its wait.
 *
 * The model keeps its own account of the time from which txcoord must wait for the standby.  A failover that
 * loses only later changes has no waiver.
 */
#ifndef SIM_SIM_STANDBY_H
#define SIM_SIM_STANDBY_H

#include "sim.h"

typedef enum sim_standby_kind {
    SIM_STANDBY_UNSEEN, /* there is none that txcoord can know, or the operator has accepted its losses */
    SIM_STANDBY_ASYNCHRONOUS,
    SIM_STANDBY_SYNCHRONOUS,
    SIM_STANDBY_SEMI_SYNCHRONOUS /* of MariaDB */
} sim_standby_kind_t;

typedef enum sim_standby_link {
    SIM_LINK_ABSENT,
    SIM_LINK_CATCHING_UP,
    SIM_LINK_STREAMING,
    SIM_LINK_STALLED /* the server still lists the standby */
} sim_standby_link_t;

/* A program that gets the log, too, and cannot be promoted. */
typedef enum sim_backup { SIM_BACKUP_NONE, SIM_BACKUP_SLOW, SIM_BACKUP_SYNCHRONOUS } sim_backup_t;

typedef struct sim_standby {
    sim_standby_kind_t kind;
    sim_standby_link_t link;
    sim_backup_t backup;
    uint64_t connection;  /* changes with each new one */
    uint64_t changes;     /* of `link`; an event for an earlier one is void */
    uint64_t link_at;     /* us; when `link` last changed */
    uint64_t lag_us;      /* while it streams */
    uint64_t behind_ms;   /* for this time, it was stalled before the seed began */
    size_t flushed;       /* it has so many changes of the primary */
    uint64_t awaited_at;  /* us; txcoord must wait for it from then on.  UINT64_MAX: it need not */
    uint64_t unsynced_at; /* us; since when it is asynchronous */
    bool was_unawaited;   /* commits could go on without it at some time */
    bool needs_consent;   /* it was promoted although it had been left out */

    /* The clock of the agent that has last asked. */
    const sim_proc_t *asker;
    uint64_t asker_life, asker_clock_ms;
} sim_standby_t;

struct sim_request;

void sim_standby_init (sim_t *sim, sim_rm_t *rm);

/* With --standbys, changes the seed's choice of faults. */
void sim_standby_draw_faults (sim_t *sim);

/* Places the faults of all standbys on the time line. */
void sim_standby_plan (sim_t *sim, uint64_t until_us);

bool sim_standby_is_any_asynchronous (const sim_t *sim);

/* --- the server's answers */

/* Fills in what a scan says about standbys. */
void sim_standby_list (sim_t *sim, struct sim_request *request);

/* Runs WORK_REPLICATION, and returns a work_status_t. */
uint8_t sim_standby_poll (sim_t *sim, struct sim_request *request);

/* Waits for a synchronous standby, if there is one.  False: the wait was cut short. */
bool sim_standby_confirms (const struct sim_request *request);

/* Checks that the branch of this request may begin. */
void sim_standby_check_begin (sim_t *sim, const struct sim_request *request);

/* Checks that the standby has this branch, whose transaction the log commits now. */
void sim_standby_check_commit (sim_t *sim, const sim_branch_t *branch);

/* --- failovers */

bool sim_standby_can_be_promoted (const sim_rm_t *rm);

/* Returns how many changes of the primary the standby has now. */
size_t sim_standby_position (const sim_t *sim, sim_rm_t *rm);

/* Makes the standby the primary, and gives it a standby of its own.  The caller takes back what it lacks.
 * Returns true if txcoord had to wait for it. */
bool sim_standby_promote (sim_t *sim, sim_rm_t *rm);

/* The primary is another copy now, so it gets a new standby. */
void sim_standby_rebuild (sim_t *sim, sim_rm_t *rm);

#endif
