/*
 * agentd.h - the agent daemon: a thin shell around the agent's core.
 *
 * The thread that has the mutex gives events to the core: messages, results of
 * work, durable journal entries and ticks.  It carries out each update in the
 * order that core/common/update.h demands.  This thread is the loop, or a worker
 * that has just finished an item.  It never calls a database: the workers do
 * that, without the mutex.
 *
 *   agentd.c         start, signals, and the loop
 *   agentd_turn.c    one turn of the thread that has the mutex
 *   agentd_update.c  messages and updates
 *   agentd_admin.c   the commands of operators
 */
#ifndef TXAGENT_AGENTD_H
#define TXAGENT_AGENTD_H

#include <pthread.h>

#include "core/agent/agent.h"
#include "daemon/crash.h"
#include "net/calls.h"
#include "txagent/jfile.h"
#include "listen/activity.h"
#include "listen/own_key.h"
#include "txagent/served.h"

/* The connections to other agents, for three-phase commit.  A connection is made for the first message to its
 * endpoint, and closed when the core has forgotten this endpoint. */
typedef struct agentd_peers {
    uint32_t n, max;
    unsigned version; /* changes whenever a connection is made or closed */
    struct {
        uint64_t route;
        char endpoint[ENDPOINT_MAX + 1];
    } * items;
} agentd_peers_t;

typedef struct agentd {
    uint32_t magic;
    pthread_mutex_t lock; /* protects all other fields; the loop releases it only to poll */
    config_t *config;
    const char *name;                /* of the agent */
    char endpoint[ENDPOINT_MAX + 1]; /* where clients reach the agent */
    served_list_t served;
    net_t *net;
    calls_t coordinators;
    agentd_peers_t peers;
    jfile_t *journal; /* NULL: the agent has no journal */
    agent_t *agent;
    update_t update;
    activity_t *activity; /* for the console */
    done_queue_t queue;
    int signals;
    uint64_t now_ms; /* of this turn */
    bool unfinished; /* the loop's last turn has left work, so the loop must not wait */

    /* The descriptors and the timer of the loop's poll.  A worker compares them after its turn, to know
     * whether to wake the loop. */
    struct pollfd *polled;
    size_t polled_room;
    uint64_t poll_until_ms;
    unsigned poll_version; /* agentd_calls_version */

    uint64_t drain_until_ms; /* 0: the agent is not stopping */
    bool stop;
    bool refused; /* the agent ends because of `strict` */
    uint64_t watchdog_ms, watchdog_due_ms;
    uint32_t n_up;      /* the number of served resource managers that was last reported */
    bool told_silent;   /* the log has said that no coordinator answers */
    uint64_t misplaced; /* the number of messages that their senders were not allowed to send */
} agentd_t;

/* The places at which tests can kill or stop the daemon. */
extern const crash_set_t agent_crash_points[];

/* Checks the configured endpoints.  TXC_OK, or TXC_ECONFIG with error set. */
int agentd_check (const config_t *config, errinfo_t *error);

/* Calls own_key_use for the agent, if it uses TCP.  TXC_OK, or TXC_ECONFIG or TXC_EIO with error set. */
int agentd_use_keys (const config_t *config, net_t *net, own_key_mode_t mode, errinfo_t *error);

/* Takes over config and served.  Returns NULL with error set if the journal or an endpoint cannot be opened.
 */
agentd_t *agentd_new (config_t *config, served_list_t *served, int signals, errinfo_t *error);

/* Serves until a signal ends the agent.  Returns the exit status of the process. */
int agentd_run (agentd_t *self);

/* Returns true if all threads have ended, so that the process can exit in the ordinary way. */
bool agentd_destroy (agentd_t **self_p);

/* --- for the daemon's own files ------------------------------------------------- */

/* Gives an event to the core, and carries out the update.  Sets event->now_ms. */
int agentd_step (agentd_t *self, agent_event_t *event);

/* Creates the mutex and locks it for the caller. */
void agentd_init_turns (agentd_t *self);
void agentd_fini_turns (agentd_t *self);

/* The loop's turn: processes the results of work, sends what is waiting, and receives messages. */
void agentd_turn (agentd_t *self);

/* Waits, without the mutex, for a message, a result, a timer, or one of the n descriptors.  readable tells
 * which of these descriptors are ready.  A negative descriptor is ignored. */
void agentd_poll (agentd_t *self, const int *fds, bool *readable, size_t n);

/* A worker's turn (done_queue_t.take_in).  Returns false if another thread has the mutex. */
bool agentd_try_turn (void *self);

/* Processes a received message. */
void agentd_received (void *arg, const msg_t *message);

/* Closes the connections to coordinators and agents that the core has forgotten.  Not during net_receive. */
void agentd_close_others (agentd_t *self);

/* Returns a number that changes whenever the descriptors to poll change. */
unsigned agentd_calls_version (const agentd_t *self);

/* Answers an ADMIN message. */
void agentd_admin (agentd_t *self, const msg_t *message);

/* Tells the operator the result of an ITEM_FOREIGN. */
void agentd_foreign_finished (agentd_t *self, const item_t *item);

#endif
