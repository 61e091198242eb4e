/* SPDX-License-Identifier: Apache-2.0 */
/* script_my.h - the facts that the scripts keep about a branch in MariaDB or MySQL. */
#ifndef CORE_BRANCH_SCRIPT_MY_H
#define CORE_BRANCH_SCRIPT_MY_H

#include "dialect/my_sql.h"

/* What a script knows of writes to tables without transactions, which outlast a rollback. */
typedef enum my_lasting {
    LASTING_UNKNOWN,  /* only the warnings of the rollback will tell */
    LASTING_UNWARNED, /* the server has rolled the branch back by itself, without a warning */
    LASTING_WARNED,   /* a rollback has warned of such a write, which may have been to a temporary table */
    LASTING_PROVEN
} my_lasting_t;

/* The state of a branch in MariaDB or MySQL. */
typedef struct my_branch {
    char schema[MY_QUOTED_SIZE]; /* the quoted name of the database with the procedures */
    char xid[MY_XID_SIZE];
    bool is_mariadb;    /* false: the server is MySQL */
    bool commits_alone; /* see txc_rm_identity_t */
    bool marked;        /* the branch has inserted its marker */
    uint8_t lasting;    /* my_lasting_t */
    uint64_t changes;   /* the rows that its session had changed at the begin; 0: not known, or not needed */
    uint64_t tested_lock; /* the agent's lock that was held when the branch began */
    int warnings;         /* the running script has read so many */
} my_branch_t;

#endif
