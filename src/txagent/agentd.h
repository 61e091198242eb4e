/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agentd.h - the agent daemon: a thin shell around the agent's core.
 *
 * One thread gives events to the core: messages, results of work
 * and ticks.  It carries out each update in the order that
 * core/protocol/update.h demands.  The same thread runs the workers, as fibers.
 * It never waits for a database.
 *
 *   agentd.c         start, signals, and the loop
 *   agentd_update.c  events and updates
 *   agentd_receive.c received messages
 *   agentd_admin.c   the commands of operators
 */
#ifndef TXAGENT_AGENTD_H
#define TXAGENT_AGENTD_H

#include "core/agent/agent.h"
#include "daemon/crash.h"
#include "net/replica_links.h"
#include "daemon/activity.h"
#include "daemon/own_key.h"
#include "daemon/reload.h"
#include "txagent/agentd_config.h"

/* The pause between two checks of the applications' connections.  One check finds that a connection is
 * closed, and the next one rolls its branches back.  A library that has only reconnected keeps a branch if it
 * sends a statement there in between. */
enum { CLIENTS_MS = 500 };

typedef struct agentd {
    uint32_t magic;
    config_t *config;
    const char *name;                /* of the agent */
    char endpoint[ENDPOINT_MAX + 1]; /* where clients reach the agent */
    reload_t reload;
    served_list_t served;
    net_t *net;
    replica_links_t coordinators;
    buffer_t peers; /* peer_t of agentd_update.c */
    agent_t *agent;
    update_t update;
    activity_t *activity; /* for the console */
    scheduler_t *scheduler;
    budget_t *budget;
    bool reads_large; /* a large result is being read */
    /* When the core is next told of the workers that have paused in a large result, for lack of memory
     * (budget.h). 0: it knows that there are none. */
    uint64_t readers_ms;
    uint64_t
        clients_ms; /* when the connections of applications with open branches are next checked; 0: not */
    int signals;
    uint64_t now_ms; /* of this turn */
    bool unfinished; /* the loop's last turn has left work, so the loop must not wait */
    buffer_t polled; /* struct pollfd */

    bool stop;
    bool watches_keyring; /* agent/watch_keyring */
    uint64_t watchdog_ms, watchdog_due_ms;
    uint32_t n_up;        /* the number of served resource managers that was last reported */
    bool told_silent;     /* the log has said that no coordinator answers */
    bool told_refusal;    /* the log has said that the agent refuses the leader */
    uint64_t n_forbidden; /* the number of messages that their senders were not allowed to send */
} agentd_t;

/* The points at which tests can kill or stop the daemon. */
extern const crash_set_t agent_crash_points[];

/* Checks the configured endpoints.  TXC_OK, or TXC_ECONFIG with error set. */
int agentd_check (const config_t *config, errinfo_t *error);

/* Calls own_key_use for the agent, if it uses TCP.  TXC_OK, or TXC_ECONFIG or TXC_EIO with error set. */
int agentd_use_keys (const config_t *config, net_t *net, own_key_mode_t mode, errinfo_t *error);

/* Takes over config and served.  Returns NULL with error set if an endpoint cannot be opened. */
agentd_t *agentd_new (config_t *config, served_list_t *served, int signals, errinfo_t *error);

/* Serves until a signal ends the agent.  Returns the exit status of the process. */
int agentd_run (agentd_t *self);

/* Returns true if all threads have ended, so that the process can exit in the ordinary way. */
bool agentd_destroy (agentd_t **self_p);

/* --- for the daemon's own files ------------------------------------------------- */

/* Gives an event to the core, and carries out the update.  Sets event->now_ms. */
int agentd_step (agentd_t *self, agent_event_t *event);

/* True if this route is a connection that the agent has made to another agent. */
bool agentd_is_peer (const agentd_t *self, uint64_t route);

/* Processes a received message. */
void agentd_received (void *arg, const msg_t *message);

/* Closes the connections to coordinators and agents that the core has forgotten.  Not during net_receive. */
void agentd_close_forgotten (agentd_t *self);

/* Answers an ADMIN message. */
void agentd_admin (agentd_t *self, const msg_t *message);

/* Tells the operator the result of an ITEM_FOREIGN. */
void agentd_foreign_finished (agentd_t *self, const item_t *item);

/* Answers the operator who has asked which branches of a transaction have committed. */
void agentd_markers_listed (agentd_t *self, const item_t *item);

#endif
