/* SPDX-License-Identifier: Apache-2.0 */
/*
 * coord.h - the coordinator daemon: connects the core's replica to the log, the network and the clock.
 *
 *   txcoord.c         command line, start and end, exit codes
 *   coord_config.c    the configuration's keys, the crash points
 *   coord_log.c       core's entries in the durable log; checkpoints
 *   coord_peers.c     the other replicas, and the connections to them
 *   coord_loop.c      the main loop
 *   coord_step.c      passes events to the core, and carries out its updates
 *   coord_report.c    reports to the system log and to the service manager
 *   coord_activity.c  recent commits and rollbacks, for the console
 *   coord_stop.c      orderly stop: hands leadership over, or lets transactions end
 *   coord_removal.c   forgets the agents and databases that an operator has removed
 *   coord_gateways.c  the reports of the HTTP gateways
 *   coord_admin.c     the commands of operators
 *   coord_status.c    the answers to "status" and "agents"
 *   coord_group.c     the commands that show or change the group
 *   coord_damage.c    lists and acknowledges damage: transactions that are or may be mixed
 *   coord_answer.c    the answers to these commands
 *
 * "The core" is the state machine of src/core/coordinator.  A "disk" is the random number that a replica's
 * log gets when it is created; with it, the group tells a replica that has lost its log from one that still
 * has it.
 *
 * All this code runs in one thread.  Only the log and ZeroMQ have threads of their own.
 */
#ifndef TXCOORD_COORD_H
#define TXCOORD_COORD_H

#include <stdint.h>

#include "core/coordinator/replica.h"
#include "daemon/options.h"
#include "log/log.h"
#include "daemon/activity.h"
#include "daemon/own_key.h"
#include "daemon/reload.h"
#include "status/status.h"
#include "net/net.h"

/* A log entry that the core has produced, and does not yet know to be durable. */
typedef struct coord_entry {
    uint64_t lsn; /* 0: the log has not taken it yet */
    uint64_t number;
    const char *name; /* a static string that names the entry at crash points */
    bool forced;
    uint32_t size;  /* of bytes, while lsn is 0 */
    uint8_t *bytes; /* packed; NULL once the log has it */
} coord_entry_t;

/* Entries in the order of their numbers: a ring that grows. */
typedef struct coord_queue {
    coord_entry_t *entries;
    size_t head, count, room;
    size_t waiting; /* how many entries at the end of the queue the log has not taken yet */
} coord_queue_t;

/* An answer to an operator that is held back until the requested change has taken effect. */
typedef struct coord_held {
    uint64_t route, slot;
    epoch_t epoch;      /* the epoch in which the change was proposed */
    blob_t *body;       /* sent when `slot` is applied; NULL for a transfer of leadership */
    uint32_t successor; /* of a transfer: the replica that is to lead; 0: any other */
    uint64_t since_ms;  /* of a transfer: when it began */
} coord_held_t;

/* Another replica: a member, one that the configuration names, or one that asks to be made a member. */
typedef struct coord_peer {
    uint32_t id;
    bool wanted;       /* a member, or named by the configuration, so this replica connects to the peer */
    uint64_t route;    /* the outgoing connection to the peer; 0: none */
    uint64_t answers;  /* the route of the peer's last message, used for replies while `route` is 0 */
    uint64_t heard_ms; /* 0: never */
    uint64_t disk;     /* the disk number in the peer's request to join; 0: no such request came */
    char endpoint[ENDPOINT_MAX + 1];
} coord_peer_t;

enum { COORD_NAMES_MAX = 512 };

typedef struct coord_name {
    gtrid_t gtrid;
    char label[LABEL_MAX + 1];
} coord_name_t;

typedef struct coord_activity {
    activity_t *recent;
    epoch_t epoch;                       /* the leadership whose histogram was read last */
    latency_t latency;                   /* that histogram, as far as it is counted */
    gtrid_t conditional;                 /* a commit with guards or conditions that is not counted yet */
    uint64_t conditional_ms;             /* the time of its record; 0: there is no such commit */
    coord_name_t names[COORD_NAMES_MAX]; /* a ring of the NAME_NOTICEs */
    size_t n_named;
} coord_activity_t;

/* The last report of a txgate; see status_gateway_t. */
typedef struct coord_gateway {
    char name[AGENT_NAME_MAX + 1], host[CLIENT_NAME_MAX + 1];
    char reload_error[TEXT_MAX + 1];
    uint64_t keyring;
    uint64_t heard_ms; /* 0: the entry is free */
} coord_gateway_t;

enum { COORD_HELD_MAX = 16, COORD_GATEWAYS_MAX = 64, COORD_PEERS_MAX = 24 };

typedef struct coord {
    config_t *config;
    bool watches_keyring; /* coordinator/watch_keyring */
    reload_t reload;
    options_t options;
    replica_t *replica;
    log_t *log;
    net_t *net;
    update_t update;
    coord_queue_t queue;
    coord_activity_t activity;

    coord_held_t held[COORD_HELD_MAX];
    size_t n_held;
    coord_peer_t peers[COORD_PEERS_MAX];
    size_t n_peers;
    coord_gateway_t gateways[COORD_GATEWAYS_MAX];

    replica_config_t group; /* the configuration that the core was given */
    uint64_t settings;      /* digest of the settings that must be equal on all replicas */
    uint64_t cluster;       /* 0: not known yet */
    uint64_t disk;
    bool are_peers_current; /* the connections match `members` and the configuration */
    member_t members[REPLICAS_MAX];
    uint32_t n_members;
    struct {
        json_int_t request_id; /* 0: there is none */
        uint32_t replica;
    } last_add; /* the last member-add that this replica has proposed */

    uint64_t advertise_due_ms;
    uint64_t removal_due_ms;
    uint64_t
        connections_due_ms;   /* when the leader next checks its sessions' connections; 0: it does not lead */
    uint64_t checkpoint_slot; /* of the checkpoint that is under way */
    uint64_t latest_checkpoint_size; /* in bytes */
    uint64_t checkpoint_size;        /* log/checkpoint_size */
    bool checkpointing;              /* the core has yet to be told that a checkpoint is durable */
    bool checkpoint_wanted;          /* the core has asked for a checkpoint */

    int signal_fd;
    uint64_t started_ms, now_ms;
    uint64_t refused;     /* messages that the core dropped */
    uint64_t denied;      /* those of them that were about a session of another key */
    uint64_t watchdog_ms; /* how often the service manager expects a sign of life; 0: never */
    uint64_t watchdog_due_ms;

    uint64_t stop_until_ms;   /* 0: not stopping */
    uint64_t transfer_due_ms; /* stopping: when leadership is to be handed over (again) */
    epoch_t led;              /* stopping: the epoch in which this replica led; round 0: it did not lead */

    uint64_t status_due_ms;
    uint32_t told_leader; /* the leader that was last reported in the system log */
    epoch_t told_epoch;
    bool space_low;
    bool ready; /* READY=1 was sent to the service manager */
    bool hurry; /* a second SIGTERM: do not wait any more */
} coord_t;

/* --- coord_config.c */
extern const config_key_t coord_keys[];
extern const crash_set_t coord_crash_points[];

/* Checks the rules that involve several keys.  Returns TXC_OK, or TXC_ECONFIG with error set. */
int coord_config_check (const config_t *config, errinfo_t *error);

/* Fills in the replica's settings, except for the random numbers.  config must have passed the check. */
void coord_config_replica (const config_t *config, replica_config_t *replica);

/* Returns a digest of the settings that must be equal on all replicas of a group. */
uint64_t coord_config_lease_digest (const replica_config_t *replica);

/* Calls own_key_use for the replica, if it uses TCP.  TXC_OK, or an error with a text for the
 * operator. */
int coord_config_keys (const config_t *config, const replica_config_t *replica, net_t *net,
                       own_key_mode_t mode, errinfo_t *error);

/* --- coord_log.c */

/* Opens the log and replays it into self->replica.  TXC_OK, or an error with a text for the operator. */
int coord_log_open (coord_t *self, bool init, errinfo_t *error);

/* Returns what the operator should do after coord_log_open has returned TXC_ECORRUPT. */
const char *coord_log_advice (const coord_t *self);

/* Appends an entry of the core to the log.  If the log is full or the disk is too slow, the entry waits in
 * the queue for coord_log_retry.  A permanent failure of the log shows in log_error. */
void coord_log_append (coord_t *self, const entry_t *entry);

/* Offers the waiting entries to the log again.  Returns true if the log has taken all of them. */
bool coord_log_retry (coord_t *self);

/* Removes the entries up to the LSN `durable` from the queue, and sets *number to the number of the last one.
 * Returns false if there were none. */
bool coord_log_next_durable (coord_t *self, uint64_t durable, uint64_t *number);

/* Starts a checkpoint, so that older segments can be reused.  TXC_PENDING: a checkpoint is already
 * running. */
int coord_log_checkpoint (coord_t *self);

/* Returns true once for each checkpoint that has become durable.  *slot is the last slot that it covers. */
bool coord_log_checkpointed (coord_t *self, uint64_t *slot);

void coord_log_fini (coord_t *self);

/* --- coord_peers.c */

/* Opens and closes connections after the members have changed.  Must not be called from within
 * net_receive. */
void coord_peers_update (coord_t *self, const replica_status_t *status);

/* Notes that a message from another replica has arrived.  Returns false if the message must be dropped, for
 * example because the sender belongs to another group or has different settings. */
bool coord_peers_heard (coord_t *self, const msg_t *message);

/* Sends a message of the core to the replica that its route names. */
void coord_peers_send (coord_t *self, const msg_t *message);

/* Returns the peer with this number, or NULL if there is none. */
const coord_peer_t *coord_peers_find (const coord_t *self, uint32_t id);

/* --- coord_report.c */

/* These two write a line to the system log if the entry or the message matters to an operator. */
void coord_report_entry (const entry_t *entry);
void coord_report_message (const msg_t *message);

/* Logs a change of leader and long waits, and sends the status and the watchdog signal to the service
 * manager. */
void coord_report_state (coord_t *self, const replica_status_t *status);

/* --- coord_loop.c */

/* Runs the replica until a signal or an error stops it.  With `only_formats`, returns as soon as a new log is
 * formatted.  Returns TXC_OK, or an error with its text. */
int coord_loop_run (coord_t *self, bool only_formats, errinfo_t *error);

/* --- coord_step.c */

/* Runs one step of the core.  The resulting actions stay in self->update until coord_carry_out performs
 * them. */
int coord_feed (coord_t *self, event_t *event);
void coord_carry_out (coord_t *self);

/* Calls coord_feed and coord_carry_out.  Returns the result of the core's step. */
int coord_step (coord_t *self, event_t *event);

/* --- coord_activity.c */

/* The core calls this for each applied record (replica_config_t.applied); arg is the coord_t. */
void coord_activity_applied (void *arg, uint64_t slot, const rec_t *record);

/* Notes the rollback that a message of the core reports, if it reports one. */
void coord_activity_sent (coord_t *self, const msg_t *message);

/* Takes a message that serves only operators, and that the core never sees.  False: it is another one. */
bool coord_activity_notice (coord_t *self, const msg_t *message);

/* Returns the name of an open or ending transaction, or "".  It is valid until the next message. */
const char *coord_activity_name (const coord_t *self, const gtrid_t *gtrid);

/* Notes the latencies of a round of the loop. */
void coord_activity_round (coord_t *self, const replica_status_t *status);

/* --- coord_stop.c */

/* Begins an orderly stop, after SIGTERM or SIGINT. */
void coord_stop_begin (coord_t *self);

/* True once the daemon may exit. */
bool coord_stop_is_over (coord_t *self, const replica_status_t *status);

/* --- coord_admin.c, coord_answer.c */

/* Answers an operator's command. */
void coord_admin (coord_t *self, const msg_t *message);

/* Sends each held answer whose change has taken effect or has failed. */
void coord_admin_held (coord_t *self);
void coord_admin_fini (coord_t *self);

/* --- coord_removal.c */

/* Call this in each round. */
void coord_removal_review (coord_t *self);

/* --- coord_gateways.c */

/* Takes the command "gate-report".  False: a field is missing. */
bool coord_gateways_take (coord_t *self, const json_t *request);

/* Lists the gateways that have reported lately. */
status_gateway_list_t coord_gateways_list (const coord_t *self, region_t *region);

/* Returns the names of the keys that fewer gateways have reported with than the keyring says, separated by
 * commas.  It is empty until the gateways have had the time to report. */
const char *coord_gateways_missing (const coord_t *self, region_t *region);

#endif
