/* SPDX-License-Identifier: Apache-2.0 */
/*
 * init.h - the cluster that txctl init is asked for.  ctl_init.c plans it and prepares its databases, and
 * init_write.c writes its directories.
 */
#ifndef TXCTL_INIT_H
#define TXCTL_INIT_H

#include <stdint.h>

#include "base/bounds.h"
#include "txctl/files.h"

#define INIT_APPLICATION "application"
#define INIT_PASSWORDS   "passwords"

enum { INIT_MACHINES_MAX = 64, INIT_HOST_MAX = 100 };

/* Bit i stands for machines[i]. */
typedef uint64_t machine_set_t;

typedef struct init_database {
    char name[RM_NAME_MAX + 1];
    const char *url;
    machine_set_t agents;
    text_t section; /* for txagent.cfg */
} init_database_t;

typedef struct init {
    files_t files;
    char machines[INIT_MACHINES_MAX][INIT_HOST_MAX + 1]; /* the replicas come first, in their order */
    unsigned n_machines, n_replicas;
    machine_set_t agents, gates;
    init_database_t databases[RMS_MAX];
    unsigned n_databases;
} init_t;

static inline bool machine_set_has (machine_set_t set, unsigned machine)
{
    return set >> machine & 1;
}

/* Writes the keys, the keyring and the configurations.  self->files says whether that has failed. */
void init_write (init_t *self);

#endif
