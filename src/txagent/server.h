/* SPDX-License-Identifier: Apache-2.0 */
/*
 * server.h - what the pools of the databases in one server have in common.
 *
 * A connection belongs to one database, but the server's limit counts all of them.  The core keeps the
 * running branches within the server's budget (core/agent/servers.h).  The pools also keep their idle
 * connections within it: a worker that needs a new connection first closes the one that has been idle
 * longest.
 *
 * The connections that hold the agent's locks are outside the budget, so recovery always has one.
 */
#ifndef TXAGENT_SERVER_H
#define TXAGENT_SERVER_H

#include <stdint.h>

#include "base/list.h"

/* What the probes of a server's databases have found together (progress.h).  Each time is 0 at first. */
typedef struct server_probes {
    uint64_t sampled_ms;   /* when a probe last began as a sample of the server */
    uint64_t succeeded_ms; /* when a probe last succeeded */
    uint64_t doubted_ms;   /* when a probe last failed in a database whose previous one had succeeded */
} server_probes_t;

typedef struct server {
    list_t groups; /* worker_group_t, by their node `neighbours` */
    uint32_t n_databases;
    /* These two count branch workers and service workers, except in databases with a limit of their own. */
    uint32_t max_connections; /* the budget */
    uint32_t n_connections;   /* that are open, or are being opened */
    uint32_t n_examining;     /* running items of the kinds ITEM_EXAMINE and ITEM_PROBE */
    bool is_scouting;         /* an ITEM_SCOUT is running */
    server_probes_t probes;

    /* These belong to lookout.c. */
    uint64_t findings_digest;   /* of the database that speaks for the server */
    uint64_t speaker_pauses_ms; /* until when that database does not examine the server */
    uint64_t others_pause_ms;   /* the same for the databases whose findings differ from these */
} server_t;

#endif
