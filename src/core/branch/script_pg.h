/* SPDX-License-Identifier: Apache-2.0 */
/* script_pg.h - the facts that the scripts keep about a session of PostgreSQL. */
#ifndef CORE_BRANCH_SCRIPT_PG_H
#define CORE_BRANCH_SCRIPT_PG_H

#include "dialect/pg_sql.h"

enum { SCRIPT_ROLE_SIZE = 64 };

typedef enum habit { HABIT_UNKNOWN, HABIT_READS, HABIT_WRITES } habit_t;

/* Facts about a session of PostgreSQL, which are kept for its next branches. */
typedef struct pg_session {
    uint64_t checked_lock; /* the agent with this lock can finish the session's branches; 0: not checked */
    uint64_t checked_ms;
    uint32_t login;               /* the oid of the role that has logged in */
    bool has_idle_limit;          /* the session has its own idle_in_transaction_session_timeout */
    bool is_deferrable;           /* its default_transaction_deferrable */
    bool can_refuse_commit;       /* The schema has txcoord.refuse_commit. */
    bool is_writable;             /* Its default_transaction_read_only is off, also after RESET. */
    bool is_ordinary;             /* It can take no superuser's role. */
    uint8_t habit;                /* habit_t: whether the session's last branch has written */
    bool is_direct;               /* No pooler can pass the session on, so the library may set its role. */
    bool changes_role;            /* The application has changed the role inside a branch. */
    bool is_owner;                /* The session has logged in as `owner`. */
    char owner[SCRIPT_ROLE_SIZE]; /* the role as which its branches are prepared */
    char role[SCRIPT_ROLE_SIZE];  /* of SET ROLE, or "none" */
} pg_session_t;

#endif
