/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sim_rm.h - a simulated resource manager.
 *
 * There are two kinds of databases, which behave as the real ones do:
 *
 *   PostgreSQL  A prepared branch belongs to no session.  A rollback is durable.  PREPARE rolls a failed
 *               branch back.  An enlisted branch is found by the name of its session.
 *   MariaDB     A prepared branch belongs to its session, and no other session can end it.  A rollback is not
 *               forced, so a crash can undo it.  PREPARE accepts a failed branch.  An enlisted branch inserts
 *               its marker when it begins, and is found only by this marker.  With a binary log, a crash can
 *               turn the latest commit in one phase into a prepared branch.
 *
 * In both, a request whose connection was lost can run until its session has been ended.
 *
 * A server is one copy of the database: its branches and markers (sim_row_t), its cursor, and the agent's
 * lock.  Normally there is one server.  After a failover that has not stopped the old primary, there are two.
 * Each server keeps the old values of all its transactions, so that it can go back to any earlier state.
 */
#ifndef SIM_SIM_RM_H
#define SIM_SIM_RM_H

#include <txcoord/txc_steps.h>

#include "core/protocol/work.h"
#include "sim.h"
#include "sim_standby.h"
#include "sim_truth.h"

typedef enum sim_rm_kind { SIM_RM_PGSQL, SIM_RM_MYSQL } sim_rm_kind_t;

/* The old value of one row, or of the cursor and the hold. */
typedef struct sim_undo {
    sim_branch_t *branch; /* NULL: the cursor */
    sim_row_t row;
    sim_participant_t participant;
    cursor_t cursor, hold;
    bool had_gap;
    bool first;  /* this change begins a transaction */
    uint64_t at; /* us */
} sim_undo_t;

struct sim_server {
    sim_rm_t *rm;
    uint32_t index;
    bool exists;
    uint64_t life; /* unique within the resource manager; 0: the server is down */
    cursor_t cursor;
    cursor_t hold; /* see scan_t */
    bool had_gap;  /* the cursor has a gap, or had one until an operator cleared it */
    sim_undo_t *undo;
    size_t n_undo, max_undo;
    size_t forced;            /* so many changes survive a crash */
    uint64_t lock;            /* the agent's lock; 0: nobody holds one */
    uint64_t locked_at;       /* us; when the latest lock was granted */
    uint64_t held_lock;       /* the latest one that was granted while the server was held */
    uint64_t blocked_lock;    /* the latest one under which maintenance has blocked the agent */
    uint64_t lock_used_at;    /* us; when the connection with the lock last sent something */
    const sim_agent_t *agent; /* the last agent that took the lock, */
    uint64_t agent_life;      /* and its life at that time */
    uint64_t takeovers;       /* how often an agent has ended the sessions of its predecessors */
};

enum { SIM_FORGED_MAX = 8 };

#define SIM_SCHEMA "txcoord_sim" /* the database with the procedures of MariaDB and MySQL */

struct sim_rm {
    sim_proc_t proc; /* of the primary */
    sim_rm_kind_t kind;
    bool markers;
    bool is_mariadb;      /* false with SIM_RM_MYSQL: the server is MySQL */
    bool binary_log;      /* only MariaDB has one */
    bool commits_alone;   /* with a binary log: see txc_rm_identity_t */
    bool last;            /* a last resource: a PostgreSQL that cannot prepare */
    bool service;         /* its branches are calls (sim_service.c) */
    bool may_split;       /* see scan_t */
    bool went_back;       /* a copy has lacked something, or there were two primaries */
    uint32_t agents;      /* one bit for each agent that is configured for it */
    uint64_t database;    /* see rm_entry_t */
    uint64_t takeover_us; /* a silent holder loses the lock after this time */
    uint64_t lives;       /* of all its servers so far */
    sim_server_t servers[SIM_SERVERS];
    sim_server_t *primary;  /* new connections lead to this server */
    sim_standbys_t standby; /* of the primary */
    list_t branches;        /* all that it ever had */
    uint32_t n_branches;
    uint32_t chosen;   /* the agents that an Agent record has ever named, one bit for each */
    bool is_on_record; /* the present log has an Agent record of it */
    bool had_two_primaries;
    bool has_copy_record;       /* a log has had a Copy record of it */
    const sim_server_t *barred; /* the copy that needs consent, or NULL; */
    uint64_t barred_slot;       /* from this slot on */
    /* The server whose lock the newest leader has last accepted, and this leader.  NULL: that is not known.
     */
    const sim_server_t *served;
    epoch_t served_by;

    found_t forged[SIM_FORGED_MAX]; /* the transactions that the forger has prepared */
    uint32_t n_forged;
    proof_key_t stolen_key; /* the last key of a session that the forger has got */
};

/* The server to which a connection leads, as it was when the connection was made. */
typedef struct sim_link {
    sim_server_t *server; /* NULL: there is no connection */
    uint64_t life, takeovers;
    uint64_t lock; /* the agent's lock that the connection tests */
} sim_link_t;

/* A request to a server, together with the answer. */
typedef struct sim_request {
    work_t work;
    sim_rm_t *rm;
    sim_link_t link;
    const sim_proc_t *sender; /* an agent, or an application with an enlisted branch */
    uint64_t sender_life;
    uint64_t incarnation; /* of the agent */
    bool pinned;          /* the request uses the branch's own connection */
    bool is_step;         /* the body has a step of a script (sim_session.h), and work.op names that script */
    txc_sql_reply_t *reply; /* gets the step's reply; NULL: nobody waits for it */
    bool cancelled;
    uint32_t stage;    /* the number of queries that have run, if there are several */
    uint64_t deadline; /* of a try at a service */
    uint64_t fences;   /* the branch's `fences` when the request was reported lost */
    work_done_t result;
    found_t *found; /* the lists of result.scan */
    marker_t *open, *markers;
    standby_t *standbys;
} sim_request_t;

/* --- data and sessions, sim_rm.c */

void sim_rm_new (sim_t *sim, uint32_t index);
void sim_rm_destroy (sim_t *sim, uint32_t index);
sim_rm_t *sim_rm_named (const sim_t *sim, const char *name);

/* Returns the old primary if it still runs, or NULL. */
sim_server_t *sim_rm_other (const sim_rm_t *self);

/* Returns a new connection to this server. */
sim_link_t sim_rm_connect (sim_server_t *server, uint64_t lock);

/* False if the server has crashed since the request's connection was made, or has ended it. */
bool sim_rm_is_connected (const sim_request_t *request);

/* Returns the branch that the request is about, or NULL. */
sim_branch_t *sim_rm_branch (const sim_t *sim, const sim_request_t *request);

/* Changes a row or the cursor.  first: this change begins a new transaction. */
void sim_rm_set_row (sim_server_t *server, sim_branch_t *branch, sim_row_t row, bool first);
void sim_rm_set_participant (sim_server_t *server, sim_branch_t *branch, sim_participant_t participant,
                             bool first);
void sim_rm_set_cursor (sim_server_t *server, cursor_t cursor);
void sim_rm_set_hold (sim_server_t *server, cursor_t hold);

/* Changes the state of a branch, and checks that this is allowed.  by_op: a request does it. */
void sim_rm_prepare (sim_t *sim, sim_server_t *server, sim_branch_t *branch);
void sim_rm_commit (sim_t *sim, sim_server_t *server, sim_branch_t *branch);
void sim_rm_roll_back (sim_t *sim, sim_server_t *server, sim_branch_t *branch, bool by_op);

/* Ends the session of a branch.  An active branch is rolled back, and a prepared one stays. */
void sim_rm_close_session (sim_t *sim, sim_branch_t *branch);

/* The holder has lost its end of the branch's connection.  The server notices this some time later. */
void sim_rm_lose_client (sim_t *sim, sim_branch_t *branch);

/* The agent has lost the connection with its lock.  The server notices this some time later. */
void sim_rm_lose_lock (sim_t *sim, const sim_link_t *link);

/* The agent closes the connection in good order, so the server releases the lock at once. */
void sim_rm_release_lock (sim_t *sim, const sim_link_t *link);

/* A copy of this request runs later, unless its session is ended first. */
void sim_rm_expect_late (sim_t *sim, const sim_request_t *request);

/* Makes the request's result "the connection was lost", whatever it was before. */
void sim_request_lose (sim_request_t *request);
void sim_request_fini (sim_request_t *request);

void sim_rm_stop_server (sim_t *sim, sim_server_t *server);
void sim_rm_crash (sim_t *sim, sim_rm_t *self);
void sim_rm_start (sim_t *sim, sim_rm_t *self);

/* An administrator ends this branch by hand within this time, if it is still prepared then. */
void sim_rm_expect_meddling (sim_t *sim, sim_server_t *server, sim_branch_t *branch, uint64_t within_us);

/* Adds a prepared branch that no agent of this cluster may touch. */
void sim_rm_plant (sim_t *sim, sim_rm_t *self);

/* --- requests, sim_rm_run.c */

/* Runs the next query of a request.  True: the request has ended, and `result` is filled in. */
bool sim_rm_step (sim_t *sim, sim_request_t *request);

/* Runs all queries of a request. */
void sim_rm_run (sim_t *sim, sim_request_t *request);

/* Begins the request's branch. */
void sim_rm_begin (sim_t *sim, const sim_request_t *request);

/* Commits or rolls back the request's prepared branch, and returns a work_status_t. */
uint8_t sim_rm_finish (sim_t *sim, const sim_request_t *request, bool commit);

/* Sometimes ends the session of a branch between the two steps of a commit alone, and then returns true. */
bool sim_rm_kill_alone (sim_t *sim, sim_branch_t *branch);

/* --- the lock and the marker table, sim_rm_markers.c */

/* The status of a request that has further queries. */
enum { SIM_GOES_ON = UINT8_MAX };

/* Each of these runs the next query of a work item, and returns a work_status_t or SIM_GOES_ON. */
uint8_t sim_rm_recover (sim_t *sim, sim_request_t *request);
uint8_t sim_rm_scan (sim_t *sim, sim_request_t *request);
uint8_t sim_rm_settle (sim_t *sim, sim_request_t *request);
uint8_t sim_rm_verify (sim_t *sim, sim_request_t *request);
uint8_t sim_rm_hold (sim_t *sim, sim_request_t *request);
uint8_t sim_rm_sweep (sim_t *sim, sim_request_t *request);
uint8_t sim_rm_end_session (sim_t *sim, sim_request_t *request);

/* Returns the key with which the database checks the proofs of this transaction's session. */
proof_key_t sim_rm_session_key (const sim_rm_t *self, const gtrid_t *gtrid);

/* Inserts the marker of an open branch.  False: the lock is not held, or the key is taken. */
bool sim_rm_mark (sim_server_t *server, sim_branch_t *branch, uint64_t lock);

/* True if other sessions can find out which session has this enlisted branch. */
bool sim_rm_shows_session (const sim_branch_t *branch);

/* --- the participants of three-phase commits, sim_rm_participants.c */

uint8_t sim_rm_read_rows (sim_t *sim, sim_request_t *request);
uint8_t sim_rm_write_rows (sim_t *sim, sim_request_t *request);

/* A copy of the database lacks a change of this branch's row, so the participant can break its promises. */
void sim_rm_lose_participant (sim_branch_t *branch);

/* --- other copies of the data, sim_rm_copy.c */

/* The branch has ended, but this copy of its database still has it prepared. */
void sim_rm_lose_end (const sim_server_t *copy, sim_branch_t *branch, bool is_commit);

/* Takes the server's latest transactions back, until it has only this number of changes. */
void sim_rm_undo (sim_t *sim, sim_server_t *server, size_t n_undo);

/* The primary dies.  A standby is promoted, or an earlier state is restored. */
void sim_rm_fail_over (sim_t *sim, sim_rm_t *self);
void sim_rm_put_back (sim_t *sim, sim_rm_t *self);

/* A standby is promoted while the primary keeps running. */
void sim_rm_fork (sim_t *sim, sim_rm_t *self);

/* Switches this one of two primaries off for good.  The other one must be running. */
void sim_rm_switch_off (sim_t *sim, sim_server_t *gone);

/* If there are two primaries, one of them is switched off for good. */
void sim_rm_join (sim_t *sim, sim_rm_t *self);

/* --- services, sim_service.c */

/* An agent sends the request. */
void sim_service_send (sim_t *sim, sim_request_t *request);
/* Runs a request about one branch, and returns a work_status_t. */
uint8_t sim_service_run (sim_t *sim, sim_request_t *request);
/* True if a living agent has sent this try, and the service has neither got it nor a cancel. */
bool sim_service_is_open (const sim_branch_t *branch);

/* The sender of this RELEASE no longer serves the service. */
void sim_service_release (const sim_request_t *request);

#endif
