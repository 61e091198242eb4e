/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agent_world.h - a real txagent over the in-memory resource manager, with the
 * test as its coordinator and its client.
 */
#ifndef UNIT_AGENT_WORLD_H
#define UNIT_AGENT_WORLD_H

#include <sys/types.h>

#include "core/protocol/markers.h"
#include "net/net.h"

enum { WORLD_CLUSTER = 0x7ab, WORLD_SESSION = 5, WORLD_WAIT_MS = 60000 };

typedef struct world {
    char folder[64];
    net_t *net;
    pid_t pid;            /* of the agent; 0: it does not run */
    int status;           /* from waitpid, after the agent has ended */
    uint64_t agent_route; /* from which the agent's hellos come */
    uint64_t client_route;
    rm_entry_t entry; /* of the resource manager "mem1", from the agent's last hello */
    uint64_t ended;   /* the incarnation of the previous agent, whose late hellos are dropped */
    bool is_chosen;   /* the agent was told ACCEPTED for the lock in `entry` */
    uint64_t cluster;
    uint8_t mode; /* commit_mode_t of the transactions */
    epoch_t epoch;

    /* The latest message of each type since world_forget. */
    msg_t got[MSG_TYPES];
    uint32_t count[MSG_TYPES];
    errinfo_t error;  /* of the last message that had one */
    char body[65536]; /* of the last EXEC_REPLY or ADMIN_REPLY */
    size_t body_size;

    /* Automatic answers. */
    bool silent;     /* hellos and sweep requests are not answered */
    uint32_t leader; /* the replica to which the agent is sent; 0: this one leads */
    member_t members[2];
    uint32_t n_members; /* of the group, in which this replica has the number 1 */
    uint8_t outcome;  /* for yes votes and inquiries: MSG_PHASE2_COMMIT, MSG_PHASE2_ROLLBACK, or 0 for none */
    uint8_t rm_state; /* rm_state_t */
    cursor_t to;      /* the cursor after a sweep; its epoch is not used */
    marker_t due;     /* is swept while the agent's cursor is behind `to`; kind 0: none */
} world_t;

/* The variable parts of the agent's configuration. Each line must include indentation and a newline. */
typedef struct world_config {
    const char *agent, *rm; /* further lines for these sections; NULL: none */
    const char *plugin;     /* NULL: mem */
} world_config_t;

void world_open (world_t *self, world_config_t config);
void world_close (world_t *self);

/* Starts the agent.  crash_at may be NULL. */
void world_start (world_t *self, const char *crash_at);
void world_kill (world_t *self, int signal_number);

/* Receives and answers messages once.  Returns false if the agent has ended; then self->status is set. */
bool world_turn (world_t *self);

/* Takes turns until a message of this type has come.  Fails after a minute, or if the agent ends. */
const msg_t *world_wait (world_t *self, msg_type_t type);

/* Takes turns until the agent serves "mem1", and connects the client.  Returns false if the agent has ended.
 */
bool world_ready (world_t *self);

/* Resets the counts of the received messages. */
void world_forget (world_t *self);

/* Returns a message about the branch of transaction n that has this token. */
msg_t world_message (world_t *self, msg_type_t type, uint64_t n, uint64_t token);
void world_exec (world_t *self, uint64_t n, uint64_t token, uint32_t seq, const char *sql);

/* Runs the first statement of a transaction, and repeats it while the agent is not ready.  Returns the reply.
 */
const msg_t *world_begin (world_t *self, uint64_t n, const char *sql);

/* These send a message as the client, and as the coordinator. */
void world_to_client_side (world_t *self, const msg_t *message);
void world_to_agent (world_t *self, const msg_t *message);

/* Returns the answer to a SWEEP_REQUEST of a leader with this epoch, which has nothing to sweep. */
msg_t world_sweep (const msg_t *request, epoch_t epoch);

/* Sends the coordinator's decision: MSG_PHASE2_COMMIT or MSG_PHASE2_ROLLBACK. */
void world_decide (world_t *self, msg_type_t type, uint64_t n, uint64_t token);

/* Sends an ADMIN command, and returns its answer, which is self->body. */
const char *world_admin (world_t *self, const char *json);

/* Repeats an ADMIN command until its answer has this text. */
void world_await_answer (world_t *self, const char *json, const char *text);

/* Returns how many lines in the log of all agents so far have this text. */
int world_logged (world_t *self, const char *text);

/* Takes turns until the log has this text. */
void world_await_log (world_t *self, const char *text);

/* Returns the value of a key, or "" if there is none.  Runs a transaction with the number n. */
const char *world_value (world_t *self, uint64_t n, const char *key);

#endif
