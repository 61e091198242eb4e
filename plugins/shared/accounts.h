/* SPDX-License-Identifier: Apache-2.0 */
/*
 * accounts.h - chooses the accounts for one run of txctl setup.  This module does no I/O.
 *
 * The setup gives a label to each account that it creates.  The label has the account's kind, and the names
 * of the databases that use it.  Only an administrator of the server can write a label.  The setup never
 * infers from an account's privileges or settings that the account is its own.
 */
#ifndef SHARED_ACCOUNTS_H
#define SHARED_ACCOUNTS_H

#include <txcoord/txc_rm.h>

#include "base/quote.h"

enum { ACCOUNT_NAME_SIZE = 520, ACCOUNT_QUOTED_SIZE = QUOTED_SIZE (ACCOUNT_NAME_SIZE) };

typedef enum account_kind {
    ACCOUNT_WORK = TXC_RM_WORK,
    ACCOUNT_RECOVERY = TXC_RM_RECOVERY,
    ACCOUNT_KEY = TXC_RM_FIRST_KEY,
    ACCOUNT_GROUP,  /* a role whose members may enlist their connections */
    ACCOUNT_KINDS,  /* The kinds above have labels. */
    ACCOUNT_DEFINER /* runs the procedures in MariaDB and MySQL, and is known by its name */
} account_kind_t;

/* Sets of kinds, for the lists of rights. */
enum {
    FOR_RECOVERY = 1 << ACCOUNT_RECOVERY,
    FOR_WORK = 1 << ACCOUNT_WORK | 1 << ACCOUNT_KEY,
    FOR_GROUP = 1 << ACCOUNT_GROUP,
    FOR_DEFINER = 1 << ACCOUNT_DEFINER
};

typedef enum account_state {
    ACCOUNT_FOREIGN,   /* The account has no label. */
    ACCOUNT_ELSEWHERE, /* Its label names only other databases. */
    ACCOUNT_HERE,      /* Its label names this database. */
    ACCOUNT_JOINING,   /* The request names an ACCOUNT_ELSEWHERE, whose label this run extends. */
    ACCOUNT_NEW        /* This run creates it. */
} account_state_t;

typedef struct account {
    struct account *next;
    char name[ACCOUNT_NAME_SIZE];
    char host[ACCOUNT_NAME_SIZE]; /* "": a role of PostgreSQL or MariaDB */
    char sql[2 * ACCOUNT_QUOTED_SIZE];
    account_kind_t kind;
    account_state_t state;
} account_t;

typedef struct accounts {
    /* The caller sets these three first. */
    quote_target_t quoting;       /* of an identifier */
    char host[ACCOUNT_NAME_SIZE]; /* the default for new logins; "": this server's accounts have no hosts */
    const char *group_host;       /* of a new group */

    account_t *all;
    account_t *chosen[ACCOUNT_KINDS]; /* The work account and that of a key can be NULL. */
} accounts_t;

/* Texts for the administrator.  Those with %s are formats. */
#define ACCOUNT_LACKS_RIGHT                                                                                  \
    "a right of txcoord was revoked or lost. To give it back, run:\n    GRANT %s TO %s;"
#define ACCOUNT_GRANT_GROUP "For each application that enlists its own connections, run:"
#define ACCOUNT_GRANT_TABLES                                                                                 \
    "For each table that applications use through the agent, run:\n"                                         \
    "    GRANT SELECT, INSERT, UPDATE, DELETE ON your_table TO %s;"
#define ACCOUNT_OWN_CREDENTIAL  "The agent has a login of its own, so it does not get the URL's %s."
#define ACCOUNT_NOBODY_TO_GRANT "there is no account to grant the tables to: give --work or --account"
#define ACCOUNT_NO_WORK                                                                                      \
    "The agent has no account for the SQL of applications. To add one, run txctl setup with --work NAME."

/* Returns the word for a kind in labels.  It is also the kind's option of txctl setup. */
const char *account_kind_name (account_kind_t kind);

/* Returns a sentence about a kind, for a comment in the printed SQL. */
const char *account_purpose (account_kind_t kind);

/* Returns the account that the request's tables are granted to: that of a key, or else the work account.
 * NULL: there is none. */
const account_t *accounts_runner (const accounts_t *self);

/* Adds an account that the server has, and returns it.  kind: the word in its label, or "". */
account_t *accounts_add (accounts_t *self, const char *name, const char *host, const char *kind,
                         account_state_t state);

/* Fills `chosen`, or sets the error. */
void accounts_choose (accounts_t *self, const txc_rm_setup_t *request, const char *database,
                      txc_rm_error_t *error);

/* True if the account belongs to this database after the run, and its kind is in the set. */
bool account_is_among (const account_t *account, unsigned kinds);

/* True if this run is the first to give the account rights in this database. */
bool account_is_arriving (const account_t *account);

void accounts_fini (accounts_t *self);

#endif
