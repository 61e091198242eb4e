/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_coordinator.h - the shell around replica: carries out its updates, crashes at every step of doing
 * so.
 */
#ifndef SIM_SIM_COORDINATOR_H
#define SIM_SIM_COORDINATOR_H

#include "core/coordinator/replica.h"
#include "sim.h"
#include "sim_log.h"

/* What the checker knows about a replica's pauses since it started.  Times are on the replica's clock. */
typedef struct sim_pauses {
    uint64_t held;     /* commits, as the replica has counted them */
    uint32_t limit_ms; /* snapshot/pause, or the longest pause that a reader has asked for */
    bool lasts;        /* the last pause is not over */
    uint64_t began_ms; /* of the last pause */
    uint64_t seen_ms;  /* the last step after which it still lasted */
} sim_pauses_t;

/* The steps of sim_old_disk.h. */
typedef enum sim_disk_age {
    SIM_DISK_CURRENT,
    SIM_DISK_COPIED, /* an image waits to be put back */
    SIM_DISK_OLD     /* the image is back, and the replica has not recovered yet */
} sim_disk_age_t;

struct sim_coordinator {
    sim_proc_t proc;
    replica_t *core;
    sim_log_t *log;
    replica_config_t config;
    update_t update;
    uint32_t wall_ahead_ms; /* of the time of day */
    bool low;               /* the core was last told that the log is low on space */
    bool opening;           /* its log is being replayed */
    bool checkpoint_wanted; /* the core wants a checkpoint, and the log could not begin it yet */
    bool disk_lost;         /* the replica has lost its disk, and must never vote again */
    bool formatted_again;   /* an operator has wrongly formatted the lost disk as a voter's */
    bool went_back;         /* the replica alone has returned from an older disk, at some time */
    bool gave_up_disk;      /* it has noticed this, and an operator must replace it */
    sim_disk_age_t disk_age;
    uint64_t roll_entry;    /* the last entry that the roll call of this life has written */
    uint64_t restored_life; /* the last life before a restore from a backup; 0: never restored */
    uint64_t applied;       /* the last slot, after its last step */
    bool awaited;           /* before the last step, some database had not accepted the log */
    uint64_t asked;         /* us; arrival of the oldest waiting query, or of the present one */
    uint64_t keyring;       /* the revision of its file, see sim_revocation.h */
    epoch_t heard_in; /* with --stopped: in which it has last had a message of the first client as leader */
    sim_pauses_t pauses;
};

/* The replica with this endpoint (its name); NULL: the first one. */
sim_proc_t *sim_coordinator_at (const sim_t *sim, const char *endpoint);
/* Returns a leader, or else any running replica, or NULL if none runs. */
sim_coordinator_t *sim_coordinator_leader (const sim_t *sim);
void sim_coordinator_transfer (sim_t *sim);
/* Gives an operator's command to the core, and returns the core's answer. */
int sim_coordinator_command (sim_t *sim, sim_coordinator_t *self, event_t *event);
/* Crashes the replica and empties its disk. The replica stays down. */
void sim_coordinator_lose_disk (sim_t *sim, sim_coordinator_t *self);

/* Where an application or agent that starts now is told to find the group. */
void sim_coordinator_endpoints (const sim_t *sim, char endpoints[][ENDPOINT_MAX + 1], uint32_t *n);

void sim_coordinator_new (sim_t *sim, uint32_t index);
void sim_coordinator_destroy (sim_t *sim, uint32_t index);
void sim_coordinator_start (sim_t *sim, sim_coordinator_t *self);
void sim_coordinator_crash (sim_t *sim, sim_coordinator_t *self, bool machine);
/* Sends an outcome query for this transaction to every other replica that believes it leads. */
void sim_coordinator_ask_others (sim_t *sim, const sim_coordinator_t *self, const gtrid_t *gtrid);
/* A terminator's request for this number comes to the leader once more, some time later. */
void sim_coordinator_ask_again (sim_t *sim, const gtrid_t *gtrid, uint64_t number);
void sim_coordinator_receive (sim_t *sim, sim_coordinator_t *self, const msg_t *message);
void sim_coordinator_checkpoint (sim_t *sim, sim_coordinator_t *self);
void sim_coordinator_resolve (sim_t *sim, sim_coordinator_t *self, const gtrid_t *gtrid, bool commit);
/* Looks at the log's space now and then: tells core, takes a checkpoint. */
void sim_coordinator_watch_space (sim_t *sim, sim_coordinator_t *self);
/* The disk fills up, or has room again. */
void sim_coordinator_full (sim_t *sim, sim_coordinator_t *self, bool full);

#endif
