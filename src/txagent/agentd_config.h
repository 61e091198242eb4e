/* SPDX-License-Identifier: Apache-2.0 */
/*
 * agentd_config.h - the configuration of an agent, and the resource managers that it serves.
 */
#ifndef TXAGENT_AGENTD_CONFIG_H
#define TXAGENT_AGENTD_CONFIG_H

#include "config/settings.h"
#include "core/agent/settings.h"
#include "plugin/module.h"
#include "txagent/pool.h"
#include "txagent/watch.h"

/* Every key of txagent's configuration file. */
extern const config_key_t agent_keys[];

typedef struct served {
    module_t module;
    early_prepare_t early_prepare;
    target_t target;
    uint8_t first_neighbour; /* the first resource manager in the same server, which can be this one */
    server_t server;         /* only that of the first neighbour is used */
    pool_t *pool;            /* NULL until the agent runs */
    watch_t watch;
} served_t;

typedef struct served_list {
    uint32_t n;
    served_t items[RMS_MAX];
} served_list_t;

/* Loads the configured plugins, and lets each check its section.  Does not connect.  TXC_OK, or TXC_ECONFIG
 * or TXC_EVERSION with error set; then *self is empty. */
int served_open (served_list_t *self, const config_t *config, errinfo_t *error);

/* Checks the files with passwords, tokens and TLS keys, which the plugins read only when they connect.
 * TXC_OK, or TXC_ECONFIG with error set. */
int served_check_secrets (const served_list_t *self, const config_t *config, errinfo_t *error);

/* The pools must have been destroyed. */
void served_close (served_list_t *self);

#define DEFAULT_BIND "ipc:///run/txagent/socket"

/* Returns the endpoint that clients are told, as it is configured. */
const char *agentd_config_endpoint (const config_t *config);

/* True for agent/cluster = first. */
bool agentd_config_keeps_cluster (const config_t *config);

#endif
