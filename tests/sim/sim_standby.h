/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_standby.h - the standbys of a database, which get the primary's changes a little later.
 *
 * The server reports its standbys as PostgreSQL does, or only waits for one as MariaDB does.  Only
 * asynchronous standbys come in twos and threes.  A prepare or a commit never waits for a synchronous standby
 * here: it returns as if a KILL or a restart had ended its wait.
 *
 * The checker keeps its own account of the time from which txcoord must count each standby among the servers.
 * A failover that loses only changes which needed a majority of these has no waiver.
 */
#ifndef SIM_SIM_STANDBY_H
#define SIM_SIM_STANDBY_H

#include "sim.h"

enum { SIM_STANDBYS_MAX = 3 };

constexpr uint64_t SIM_NEVER = UINT64_MAX;

typedef enum sim_standby_kind {
    SIM_STANDBY_UNSEEN, /* there is none that txcoord can know, or the operator has accepted its losses */
    SIM_STANDBY_ASYNCHRONOUS,
    SIM_STANDBY_SYNCHRONOUS,
    SIM_STANDBY_SEMI_SYNCHRONOUS /* of MariaDB */
} sim_standby_kind_t;

typedef enum sim_standby_link {
    SIM_LINK_ABSENT,
    SIM_LINK_OLD_TIMELINE, /* the standby reports positions that the primary never had */
    SIM_LINK_CATCHING_UP,
    SIM_LINK_STREAMING,
    SIM_LINK_STALLED /* the server still lists the standby as one that streams */
} sim_standby_link_t;

/* A program that gets the log, too, and cannot be promoted. */
typedef enum sim_backup { SIM_BACKUP_NONE, SIM_BACKUP_SLOW, SIM_BACKUP_SYNCHRONOUS } sim_backup_t;

/* All times are in us. */
typedef struct sim_standby {
    sim_rm_t *rm;
    char name[16];
    sim_standby_link_t link;
    uint64_t connection;   /* changes with each new one */
    uint64_t changes;      /* of `link`; an event for an earlier one is void */
    uint64_t link_at;      /* when `link` or `lag_us` last changed */
    uint64_t caught_up_at; /* when it last began to stream, except after a stall */
    uint64_t lag_us;       /* while it streams */
    uint64_t behind_ms;    /* for this time, it was stalled before the seed began */
    bool is_cut_off;       /* It is in the primary's minority, where no manager can promote it. */

    size_t flushed;         /* it has so many changes of the primary */
    uint64_t progressed_at; /* when it got the last one, */
    uint64_t delay_us;      /* and how late */

    uint64_t awaited_at; /* txcoord must count it from then on; or SIM_NEVER */
    uint64_t late_at;    /* since when it lacked the first change that took it a second; or SIM_NEVER */
    bool may_be_blamed;  /* An agent has had a reason to call it slow. */
} sim_standby_t;

typedef struct sim_standbys {
    sim_standby_kind_t kind;
    sim_backup_t backup;
    uint32_t count;
    sim_standby_t list[SIM_STANDBYS_MAX];
    uint64_t unsynced_at; /* us; since when they are asynchronous */

    /* The clock of the agent that has last asked. */
    const sim_proc_t *asker;
    uint64_t asker_life, asker_clock_ms;
} sim_standbys_t;

#define SIM_EACH_STANDBY(one, rm)                                                                            \
    for (auto one = (rm)->standby.list; one < (rm)->standby.list + (rm)->standby.count; one++)

struct sim_request;

/* --- the links, sim_standby.c */

void sim_standby_init (sim_t *sim, sim_rm_t *rm);

/* True if only txcoord waits for these standbys, and not their server. */
bool sim_standby_can_be_left_out (const sim_rm_t *rm);
bool sim_standby_is_any_asynchronous (const sim_t *sim);

/* Gives the standbys the changes that have arrived by now. */
void sim_standby_receive (const sim_t *sim, sim_rm_t *rm);

void sim_standby_set_lag (sim_t *sim, sim_standby_t *self, uint64_t lag_us);

/* Changes the link without telling the checker. */
void sim_standby_set_link (sim_t *sim, sim_standby_t *self, sim_standby_link_t link);

/* Changes the link after this time, unless it changes before.  From a link that does not stream, the standby
 * returns by itself. */
void sim_standby_change_link (sim_t *sim, sim_standby_t *self, uint64_t delay_us, sim_standby_link_t link);

/* Closes the standby's connection, for this time. */
void sim_standby_disconnect (sim_t *sim, sim_standby_t *self, uint64_t for_us);

/* --- the server's answers */

/* Fills in what a scan says about standbys. */
void sim_standby_list (sim_t *sim, struct sim_request *request);

/* Runs WORK_REPLICATION, and returns a work_status_t. */
uint8_t sim_standby_poll (sim_t *sim, struct sim_request *request);

/* Waits for a synchronous standby, if there is one.  False: the wait was cut short. */
bool sim_standby_confirms (const struct sim_request *request);

/* --- failovers */

bool sim_standby_can_be_promoted (const sim_rm_t *rm);

/* Returns how many changes of the primary a manager's choice has now: the standby that has received most. */
size_t sim_standby_position (const sim_t *sim, sim_rm_t *rm);

/* Makes that standby the primary, and gives it standbys of its own.  The caller takes back what it lacks.
 * Returns true if txcoord had to wait for it. */
bool sim_standby_promote (sim_t *sim, sim_rm_t *rm);

/* The primary is another copy now, so it gets new standbys. */
void sim_standby_rebuild (sim_t *sim, sim_rm_t *rm);

/* --- faults, sim_standby_faults.c */

/* With --standbys, changes the seed's choice of faults. */
void sim_standby_draw_faults (sim_t *sim);

/* Places the faults of all standbys on the time line. */
void sim_standby_plan (sim_t *sim, uint64_t until_us);

/* Lets a standby stop streaming for some seconds, with or without its connection. */
void sim_standby_restart (sim_t *sim, sim_standby_t *self);

/* Cuts the primary off, together with a minority.  The links of the other standbys stall. */
void sim_standby_cut_off (sim_t *sim, sim_rm_t *rm);

/* --- what txcoord must wait for, sim_check_standby.c */

/* The standby has lacked its next change until this time.  arrives: it gets the change then. */
void sim_standby_note_wait (sim_standby_t *self, uint64_t until, bool arrives);

/* The standby has closed its connection, no longer streams, or streams again. */
void sim_standby_note_link (const sim_t *sim, sim_standby_t *self);

/* An agent asks for the standbys. */
void sim_standby_note_request (const sim_t *sim, const struct sim_request *request);

/* The manager's choice is promoted with so many changes.  Returns true if txcoord had to wait for it. */
bool sim_standby_note_promotion (sim_rm_t *rm, size_t flushed);

/* Checks that the branch of this request may begin. */
void sim_standby_check_begin (sim_t *sim, const struct sim_request *request);

/* Checks that enough standbys have this branch, whose transaction the log commits now. */
void sim_standby_check_commit (sim_t *sim, const sim_branch_t *branch);

/* Returns the name of a standby that operators are told of, or "".  Checks that it has been late. */
const char *sim_standby_check_status (sim_t *sim, sim_rm_t *rm);

#endif
