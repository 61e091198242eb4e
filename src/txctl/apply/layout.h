/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layout.h - all that txctl has decided about a cluster, including its secrets.  This is the file state.json.
 *
 *   description.c  reads cluster.cfg into the layout that the operator wants
 *   plan.c         makes the next layout from the present one and the wanted one
 *   render.c       turns a layout into files, and bundle.c packs them for ssh or Helm
 *   steps.c        prints how to install these files
 *
 * Each distinct set of files is a revision.  A revision is verified when every daemon has taken it.  A change
 * that depends on an earlier one waits for that, and so can take two revisions.
 *
 * A list of names is one text, with commas between the names.
 */
#ifndef TXCTL_APPLY_LAYOUT_H
#define TXCTL_APPLY_LAYOUT_H

#include "status/fields.h"

#define LAYOUT_PASSWORDS "passwords"

typedef enum owner_kind {
    OWNER_REPLICA,
    OWNER_AGENT,
    OWNER_HOST, /* the monitor's key of a machine or of a gate's pod, for txgate and for root's txctl */
    OWNER_APPLICATION,
    OWNER_OPERATOR,
    OWNER_MONITOR
} owner_kind_t;

typedef enum owner_phase {
    OWNER_NEW, /* no verified revision has had it */
    OWNER_PRESENT,
    OWNER_LEAVING /* the keyring lacks the owner, whose process can still run */
} owner_phase_t;

typedef enum database_phase {
    DATABASE_SERVED,
    DATABASE_RETIRING, /* applications have lost their grants, and the agents end the last branches */
    DATABASE_REMOVED   /* only the replicas' configuration still has its name */
} database_phase_t;

extern const char *const owner_kind_names[];
extern const char *const owner_programs[]; /* for the kinds up to OWNER_HOST */
extern const char *const owner_phase_names[];
extern const char *const database_phase_names[];

/* The owner of a key.  The keyring also has its spare key, whose secret stays in state.json.  So everybody
 * accepts a new key before its owner gets it. */
#define OWNER(X)                                                                                             \
    X (CHOICE, kind, owner_kind)                                                                             \
    X (TEXT, name, )                                                                                         \
    X (CHOICE, phase, owner_phase)                                                                           \
    X (TEXT, directory, ) /* of its machine, StatefulSet or program */                                       \
    X (TEXT, stem, )      /* its files are STEM.key and STEM.cfg */                                          \
    X (TEXT, address, )   /* without brackets */                                                             \
    X (COUNT, port, )     /* 0: it is no daemon */                                                           \
    X (TEXT, databases, )                                                                                    \
    X (FLAG, loses_database, ) /* since the last verified revision */                                        \
    X (TEXT, attributes, )     /* the rest of its line in the keyring */                                     \
    X (TEXT, start_digest, )   /* of all that its daemon can take only by a restart */                       \
    X (FLAG, needs_restart, )  /* this digest has changed since the last verified revision */                \
    X (COUNT, number, )        /* of a replica */                                                            \
    X (FLAG, joins, )          /* the replica is no founder */                                               \
    X (COUNT, version, )       /* of `key`, as the description counts */                                     \
    X (TEXT, key, )                                                                                          \
    X (TEXT, spare_key, )                                                                                    \
    X (FLAG, is_spare_known, )   /* a verified revision has had it */                                        \
    X (TEXT, former_key, )       /* "" after the verification */                                             \
    X (FLAG, keeps_former_key, ) /* in the keyring, for one revision */
FIELDS_DECLARE (owner, OWNER);

#define DATABASE(X)                                                                                          \
    X (TEXT, name, )                                                                                         \
    X (CHOICE, phase, database_phase)                                                                        \
    X (TEXT, url, ) /* "": txctl does not set it up */                                                       \
    X (TEXT, work, )                                                                                         \
    X (FLAG, grants_tables, )                                                                                \
    X (TEXT, agents, )                                                                                       \
    X (TEXT, verified_agents, )   /* those of the last verified revision */                                  \
    X (TEXT, section, )           /* for txagent.cfg; "": the setup has not run yet */                       \
    X (TEXT, settings, )          /* further lines of this section */                                        \
    X (COUNT, version, )          /* of the passwords, as the description counts */                          \
    X (PAIRS, passwords, )        /* the name and the text of each file */                                   \
    X (FLAG, has_new_passwords, ) /* the server still has the old ones, which are in line 2 of each file */
FIELDS_DECLARE (described_database, DATABASE);

#define LAYOUT(X)                                                                                            \
    X (HEX, id, ) /* keeps the files of two clusters apart */                                                \
    X (FLAG, is_kubernetes, )                                                                                \
    X (COUNT, revision, )                                                                                    \
    X (FLAG, is_verified, )                                                                                  \
    X (HEX, digest, )       /* of the daemons' files */                                                      \
    X (HEX, keyring, )      /* the digest that the daemons report */                                         \
    X (TEXT, history, )     /* this digest for all revisions so far */                                       \
    X (HEX, replica_keys, ) /* the digest of the applications' keyring */                                    \
    X (HEX, verified_replica_keys, )                                                                         \
    X (TEXT, paths, )        /* of the files that txctl has written */                                       \
    X (COUNT, last_number, ) /* of a replica */                                                              \
    X (LIST, owners, owner)                                                                                  \
    X (LIST, databases, described_database)
FIELDS_DECLARE (layout, LAYOUT);

#define OWNERS_EACH(layout, owner)                                                                           \
    for (const owner_t *owner = (layout)->owners.items; owner < (layout)->owners.items + (layout)->owners.n; \
         owner++)
#define DATABASES_EACH(layout, database)                                                                     \
    for (const described_database_t *database = (layout)->databases.items;                                   \
         database < (layout)->databases.items + (layout)->databases.n; database++)

/* Returns a layout without owners and databases. */
layout_t layout_empty (void);

void layout_add_owner (layout_t *self, const owner_t *owner, region_t *region);
void layout_add_database (layout_t *self, const described_database_t *database, region_t *region);

/* These return NULL if there is none.  A leaving owner does not count.  name NULL: the first of this kind. */
const owner_t *layout_owner (const layout_t *self, owner_kind_t kind, const char *name);
const described_database_t *layout_database (const layout_t *self, const char *name);

/* Returns the list of the replicas' endpoints. */
const char *layout_endpoints (const layout_t *self, region_t *region);

/* True for replicas, agents and hosts. */
bool owner_is_in_cluster (const owner_t *self);

/* True if the owner has a daemon that runs in this revision. */
bool owner_is_daemon (const owner_t *self);

/* Returns the address as a URL has it: that of IPv6 is in brackets. */
const char *owner_url_host (const owner_t *self, region_t *region);
const char *owner_endpoint (const owner_t *self, region_t *region);

/* Returns the next name of a list, and advances *list.  NULL: the list has ended. */
const char *names_next (const char **list, region_t *region);
bool names_have (const char *list, const char *name);
const char *names_add (const char *list, const char *name, region_t *region);

#endif
