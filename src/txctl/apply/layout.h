/* SPDX-License-Identifier: Apache-2.0 */
/*
 * layout.h - all that txctl has decided about a cluster, including its secrets.  This is the file state.json.
 *
 *   description.c  reads cluster.cfg into the layout that the operator wants
 *   plan.c         makes the next layout from the present one and the wanted one
 *   gateways.c     adds the certificates of its gateways
 *   preflight.c    has the daemons' programs check the settings and the logins of the next layout
 *   render.c       turns a layout into files, and bundle.c packs them for ssh or Helm
 *   steps.c        prints how to install these files
 *
 * Each distinct set of files is a revision.  A revision is verified when every daemon has taken it.  A change
 * that depends on an earlier one waits for that, and so can take two revisions.  Until a revision is
 * verified, state.json also has the last verified layout.  So the change can be shown, and taken back.
 *
 * A list of names is one text, with commas between the names.
 */
#ifndef TXCTL_APPLY_LAYOUT_H
#define TXCTL_APPLY_LAYOUT_H

#include "status/fields.h"

#define LAYOUT_PASSWORDS "passwords"

/* The values of gate_transport. */
#define GATE_TLS        "tls"
#define GATE_PLAIN_TEXT "plain_text"

typedef enum principal_kind {
    PRINCIPAL_REPLICA,
    PRINCIPAL_AGENT,
    PRINCIPAL_HOST, /* a machine or a gateway's pod, whose key is a monitor's, for txgate and root's txctl */
    PRINCIPAL_APPLICATION,
    PRINCIPAL_OPERATOR,
    PRINCIPAL_MONITOR
} principal_kind_t;

typedef enum principal_phase {
    PRINCIPAL_NEW, /* no verified revision has had it */
    PRINCIPAL_PRESENT,
    PRINCIPAL_LEAVING,  /* the keyring lacks the principal, whose process can still run */
    PRINCIPAL_RETURNING /* the revocation of its key was taken back, but may be installed somewhere */
} principal_phase_t;

typedef enum database_phase {
    DATABASE_SERVED,
    DATABASE_RETIRING, /* applications have lost their grants, and the agents end the last branches */
    DATABASE_REMOVED,  /* only the replicas' configuration still has its name */
    DATABASE_UNUSED    /* it was taken back before any daemon had it; only its passwords are kept */
} database_phase_t;

extern const char *const principal_kind_names[];
extern const char *const principal_programs[]; /* for the kinds up to PRINCIPAL_HOST */
extern const char *const principal_phase_names[];
extern const char *const database_phase_names[];

#define CERTIFICATE(X)                                                                                       \
    X (TEXT, certificate, )                                                                                  \
    X (TEXT, key, )                                                                                          \
    X (HEX, purpose, ) /* the version of an authority, or a digest of what a gateway's was made for */
FIELDS_DECLARE (layout_certificate, CERTIFICATE);

/* The principal of a key.  The keyring also has its spare key, whose secret stays in state.json.  So
 * everybody accepts a new key before its principal gets it. */
#define PRINCIPAL(X)                                                                                         \
    X (CHOICE, kind, principal_kind)                                                                         \
    X (TEXT, name, )                                                                                         \
    X (CHOICE, phase, principal_phase)                                                                       \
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
    X (TEXT_IF_ANY, undone_key, )            /* was handed out by a change that was taken back */            \
    X (FLAG, is_spare_known, )               /* a verified revision has had it */                            \
    X (PART_IF_ANY, tls, layout_certificate) /* of a gateway */                                              \
    X (TEXT, former_key, )                   /* "" after the verification */                                 \
    X (FLAG, keeps_former_key, )             /* in the keyring, for one revision */
FIELDS_DECLARE (layout_principal, PRINCIPAL);

#define DATABASE(X)                                                                                          \
    X (TEXT, name, )                                                                                         \
    X (CHOICE, phase, database_phase)                                                                        \
    X (TEXT, url, ) /* "": txctl does not set it up */                                                       \
    X (TEXT, work, )                                                                                         \
    X (TEXT_IF_ANY, tables, )         /* that the description names, as in txc_rm_setup_t */                 \
    X (TEXT_IF_ANY, granted_tables, ) /* those of them that a setup has granted */                           \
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
    X (TEXT, paths, )                 /* of the files that txctl has written */                              \
    X (COUNT, last_number, )          /* of a replica */                                                     \
    X (TEXT_IF_ANY, description, )    /* from description_lines */                                           \
    X (TEXT_IF_ANY, gate_transport, ) /* NULL: version 0.6 has written the layout */                         \
    X (PART_IF_ANY, authority, layout_certificate)                                                           \
    X (TEXT_IF_ANY, former_authority, ) /* the certificate of the last verified revision, if it differs */   \
    X (LIST, principals, layout_principal, "owners")                                                         \
    X (LIST, databases, described_database)
FIELDS_DECLARE (layout, LAYOUT);

#define PRINCIPALS_EACH(layout, principal)                                                                   \
    for (const layout_principal_t *principal = (layout)->principals.items;                                   \
         principal < (layout)->principals.items + (layout)->principals.n; principal++)
#define DATABASES_EACH(layout, database)                                                                     \
    for (const described_database_t *database = (layout)->databases.items;                                   \
         database < (layout)->databases.items + (layout)->databases.n; database++)

/* True if the text, whose lines all end with a newline, has the line of `size` bytes. */
bool lines_have (const char *text, const char *line, size_t size);

/* Returns a layout without principals and databases. */
layout_t layout_empty (void);

void layout_add_principal (layout_t *self, const layout_principal_t *principal, region_t *region);
void layout_add_database (layout_t *self, const described_database_t *database, region_t *region);

/* These return NULL if there is none.  A leaving principal does not count.  name NULL: the first of this
 * kind. */
const layout_principal_t *layout_principal (const layout_t *self, principal_kind_t kind, const char *name);
const described_database_t *layout_database (const layout_t *self, const char *name);

/* Returns the operator whose key txctl uses: if possible, one that the daemons know already. */
const layout_principal_t *layout_operator (const layout_t *self);

/* True if agents have the database in this layout, so that it is served or retiring. */
bool database_has_agents (const described_database_t *self);

/* Returns the list of the replicas' endpoints. */
const char *layout_endpoints (const layout_t *self, region_t *region);

/* True for replicas, agents and hosts. */
bool principal_is_in_cluster (const layout_principal_t *self);

/* True if the principal has a daemon that runs in this revision. */
bool principal_is_daemon (const layout_principal_t *self);

/* True if the principal runs txgate in this revision. */
bool principal_is_gateway (const layout_principal_t *self);
bool layout_has_gateway (const layout_t *self);

/* Returns the named tables that no setup has granted yet, or NULL. */
const char *database_tables_to_grant (const described_database_t *self, region_t *region);

/* Returns the address as a URL has it: that of IPv6 is in brackets. */
const char *principal_url_host (const layout_principal_t *self, region_t *region);
const char *principal_endpoint (const layout_principal_t *self, region_t *region);

/* Returns the next name of a list, and advances *list.  NULL: the list has ended. */
const char *names_next (const char **list, region_t *region);
bool names_have (const char *list, const char *name);
const char *names_add (const char *list, const char *name, region_t *region);

#endif
