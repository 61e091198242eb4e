/*
 * agentd.h - the agent daemon: a thin shell around core's agent.
 *
 * One thread at a time, under the lock, feeds core with messages, results of
 * work, durable journal entries and ticks, and carries out what each step asks
 * for, in the order that core/common/update.h demands: the loop, or a worker that
 * has just finished an item.  Nobody calls a database meanwhile: that is for
 * the pools' workers, without the lock.
 *
 *   agentd.c        life and loop
 *   agentd_turn.c   who works with the agent
 *   agentd_update.c  carrying out updates, the coordinators
 *   agentd_waits.c  who waits for whose locks
 *   agentd_admin.c  what operators ask
 */
#ifndef TXAGENT_AGENTD_H
#define TXAGENT_AGENTD_H

#include <pthread.h>

#include "core/agent/agent.h"
#include "daemon/crash.h"
#include "net/calls.h"
#include "txagent/jfile.h"
#include "listen/own_key.h"
#include "txagent/served.h"

/* The calls to other agents: an endpoint is called when something is first to be sent there, and given up
 * once core has forgotten it. */
typedef struct agentd_peers {
    uint32_t n, max;
    unsigned version; /* changes whenever a call is made or given up */
    struct {
        uint64_t route;
        char endpoint[ENDPOINT_MAX + 1];
    } * items;
} agentd_peers_t;

typedef struct agentd {
    uint32_t magic;
    pthread_mutex_t lock; /* of all this; the loop gives it up only to poll */
    config_t *config;
    const char *name; /* the agent's */
    served_list_t served;
    net_t *net;
    calls_t coordinators;
    agentd_peers_t peers; /* other agents, which are asked when the coordinator is silent */
    jfile_t *journal;
    agent_t *agent;
    update_t update;
    done_queue_t queue;
    int signals;
    uint64_t now_ms; /* of this turn */
    bool unfinished; /* the loop's last turn: it is to go on at once */

    /* What the loop polls for, so that a worker can tell when it is to be woken. */
    struct pollfd *polled;
    size_t polled_room;
    uint64_t poll_until_ms;
    unsigned poll_version; /* of coordinators and peers */

    uint64_t drain_until_ms; /* 0: it serves */
    bool stop;
    bool refused; /* strict: a resource manager was refused */
    uint64_t watchdog_ms, watchdog_due_ms;
    uint32_t n_up;    /* RMs, as last told to the service manager */
    bool latched;     /* as last told */
    bool told_silent; /* that no coordinator answers */
    char last_errors[RMS_MAX][TEXT_MAX + 1];
    uint64_t misplaced; /* messages that came from where they have no business */
} agentd_t;

/* The places at which tests can kill or stop the daemon. */
extern const crash_set_t agent_crash_points[];

/* What the start would refuse of the endpoints.  TXC_OK, or TXC_ECONFIG with error set. */
int agentd_check (const config_t *config, errinfo_t *error);

/* Calls own_key_use for the agent, if it uses TCP.  TXC_OK, or TXC_ECONFIG or TXC_EIO with
 * error set. */
int agentd_use_keys (const config_t *config, net_t *net, own_key_mode_t mode, errinfo_t *error);

/* Takes both over.  NULL with error set: the journal or an endpoint cannot be had. */
agentd_t *agentd_new (config_t *config, served_list_t *served, int signals, errinfo_t *error);

/* Serves until a signal ends it.  The process's exit status. */
int agentd_run (agentd_t *self);

/* True if all threads ended, so that the process may end in the ordinary way. */
bool agentd_destroy (agentd_t **self_p);

/* --- shared by its files ------------------------------------------------------- */

/* One step of core, carried out.  type and what it needs are set in event. */
int agentd_step (agentd_t *self, agent_event_t *event);

/* The lock is the caller's. */
void agentd_init_turns (agentd_t *self);
void agentd_fini_turns (agentd_t *self);

/* The loop: lets everything leave, takes in results and messages. */
void agentd_turn (agentd_t *self);

/* The loop: waits, without the lock, for something to come, a timer, or one of the n descriptors; readable
 * says which. */
void agentd_poll (agentd_t *self, const int *fds, bool *readable, size_t n);

/* A worker: a turn, if nobody else has one (of done_queue_t). */
bool agentd_try_turn (void *self);

/* A message came in. */
void agentd_received (void *arg, const msg_t *message);

/* Gives up the coordinators, and other agents, that are none any more for core.  Not while receiving. */
void agentd_close_others (agentd_t *self);

/* Changes with the descriptors to poll. */
unsigned agentd_calls_version (const agentd_t *self);

/* The branch (work_t.branch) on this session, the pool's or an application's; 0: none. */
uint64_t agentd_branch_of (const agentd_t *self, uint32_t rm, uint64_t session);

/* The number by which its server knows the session that a branch is on; 0: none, or not known. */
uint64_t agentd_session_of (const agentd_t *self, const branch_view_t *view);

/* LOCK_WAITS: the plugin names sessions, and core wants branches (wait_pair_t). */
void agentd_name_waits (const agentd_t *self, work_done_t *done);

/* Answers an ADMIN message. */
void agentd_admin (agentd_t *self, const msg_t *message);

#endif
