/* SPDX-License-Identifier: Apache-2.0 */
/*
 * core_world.h - one coordinator, one agent and one application in one process,
 * with messages that always arrive, and two databases in memory that a script
 * can overrule.
 * For unit tests of single flows; the faults belong to tests/sim.
 */
#ifndef UNIT_CORE_WORLD_H
#define UNIT_CORE_WORLD_H

#include "core/agent/agent.h"
#include "core/coordinator/replica.h"
#include "core/client/client.h"
#include "core_database.h"

enum { WORLD_QUEUE = 256, WORLD_RMS = 2, WORLD_TRACE = 65536, WORLD_HOLD = 255 };

typedef struct world_mail {
    int to; /* 'C', 'L', 'A' or 'O' */
    bool from_other;
    msg_t *message;
} world_mail_t;

typedef struct world {
    uint64_t now_ms;
    replica_t *replica;
    agent_t *agent;
    client_t *session;
    client_t *other; /* of another process; world_ask opens it */
    bool other_speaks;
    world_mail_t *queue[WORLD_QUEUE];
    unsigned head, tail;
    uint64_t operation;
    int codes[256]; /* by operation; TXC_PENDING until it completes */
    errinfo_t errors[256];
    blob_t *bodies[256];
    struct statement_set *sets[256];
    db_t db[WORLD_RMS]; /* bank_pg and bank_my; world_restart_agent takes `markers` and `last_resource` from
                           here */
    /* The script.  WORK_OK: the database carries the item out, and answers truthfully.  WORLD_HOLD: the item
     * waits for world_answer.  Any other status is the answer, and the database does nothing. */
    uint8_t status[WORK_OPS][WORLD_RMS];
    uint8_t heur;      /* of the answer WORK_HEURISTIC */
    bool lost_is_done; /* the database does carry out the items that the script answers with WORK_LOST */
    work_t held;       /* the item that waits for world_answer */
    uint8_t last_status[WORLD_RMS]; /* of the prepare that travels with a statement */
    int drop, drop_too;             /* message types that are lost; 0: none */
    int dropped;
    uint64_t locks[WORLD_RMS]; /* that the agent has taken last */
    uint32_t max_ended;        /* of the next agent; 0: the default */
    replica_config_t limits;   /* of the replica; 0: the defaults */
    /* The latest message of each type, including lost messages. The pointers in them are not valid. */
    msg_t last[MSG_TYPES];
    /* The branches that the latest TERMINATE or PARTICIPANT_STATE lists.  Unused places are zero. */
    branch_ref_t last_participants[MSG_TYPES][WORLD_RMS];
    char trace[WORLD_TRACE]; /* messages, records and work, a word each */
    char lines[WORLD_TRACE]; /* the same for transactions alone, with a line for each event */
} world_t;

/* Fixtures for cmocka: a world of its own for each test, as *state. */
int world_setup (void **state);
int world_teardown (void **state);

/* limits may be NULL. */
void world_open_with (world_t *self, const replica_config_t *limits);
void world_open (world_t *self);
/* last: a bit for each resource manager that is a last resource. */
void world_open_last (world_t *self, unsigned last);
void world_close (world_t *self);

/* Delivers everything until nothing moves. */
void world_run (world_t *self);
/* Lets time pass in steps to the next timers. */
void world_pass (world_t *self, uint64_t ms);

/* An operation of the application; runs the world and returns the operation's number. */
uint64_t world_do (world_t *self, client_event_t event);
uint64_t world_begin (world_t *self);
int world_exec (world_t *self, uint64_t tx, const char *rm, uint32_t flags);
int world_commit (world_t *self, uint64_t tx);

/* A transaction with a statement at each resource manager. */
uint64_t world_transfer (world_t *self);

/* How often the trace has this word. */
unsigned world_count (const world_t *self, const char *word);

/* The code with which an operation completed, TXC_PENDING if it has not. */
int world_code (world_t *self, client_event_t event);

/* Begins a branch on the application's only connection, on which each step succeeds.  Returns the code. */
int world_enlist (world_t *self, uint64_t tx, const char *rm);

/* Returns the result of txc_client_outcome in a second application process. */
int world_ask (world_t *self, const gtrid_t *gtrid);

/* The application dies, and says nothing any more. */
void world_kill_session (world_t *self);

/* A message that nobody of this world sent.  to: 'C' the application, 'L' the coordinator, 'A' the agent.
 * A participant's message to the coordinator gets the agent's lock. */
void world_forge (world_t *self, int to, msg_t message);

/* A message of another type about the same branch, in the same epoch. */
msg_t world_about (const msg_t *message, msg_type_t type);

/* An event of the coordinator's, or the agent's, shell. */
void world_replica_event (world_t *self, event_t event);
void world_agent_event (world_t *self, agent_event_t event);

/* The held item of work comes back; the status means the same as in the script. */
void world_answer (world_t *self, uint8_t status);

/* The gtrid of an open transaction. */
gtrid_t world_gtrid (const world_t *self, uint64_t tx);

/* A second life of the coordinator, from the values that were durable. */
void world_restart_replica (world_t *self);

/* Returns the length of the coordinator's log, for world_restore_log. */
unsigned world_log_size (void);

/* A second life of the coordinator, from an older copy of its log. */
void world_restore_log (world_t *self, unsigned size);

/* The log loses the last sweeps, so the databases reject the log. Then an operator accepts it. */
void world_lose_log (world_t *self);

/* A second life of the agent, which knows only what the databases have. */
void world_restart_agent (world_t *self);

#endif
