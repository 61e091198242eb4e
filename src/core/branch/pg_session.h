/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_session.h - the facts that the scripts keep about a session of PostgreSQL.
 *
 * A query checks the session before its first branch, and the result is kept for the next ones.  Behind a
 * pooler, each transaction can have another session.  So the check only gives early errors, and the statement
 * that marks tests the agent's lock again.
 */
#ifndef CORE_BRANCH_PG_SESSION_H
#define CORE_BRANCH_PG_SESSION_H

#include "base/error.h"
#include "dialect/pg_sql.h"

enum { SCRIPT_ROLE_SIZE = 64 };

typedef enum habit : uint8_t { HABIT_UNKNOWN, HABIT_READS, HABIT_WRITES } habit_t;

typedef struct pg_session {
    uint64_t checked_lock; /* the agent with this lock can finish the session's branches; 0: not checked */
    uint64_t checked_ms;
    uint32_t login;               /* the oid of the role that has logged in */
    bool has_idle_limit;          /* the session has its own idle_in_transaction_session_timeout */
    bool is_deferrable;           /* its default_transaction_deferrable */
    bool is_writable;             /* Its default_transaction_read_only is off, also after RESET. */
    habit_t habit;                /* whether the session's last branch has written */
    bool is_direct;               /* No pooler can pass the session on, so the library may set its role. */
    bool changes_role;            /* The application has changed the role inside a branch. */
    bool is_owner;                /* The session has logged in as `owner`. */
    pg_sql_roles_t roles;         /* that the application can take */
    char owner[SCRIPT_ROLE_SIZE]; /* the role as which its branches are prepared */
    char role[SCRIPT_ROLE_SIZE];  /* of SET ROLE, or "none" */
} pg_session_t;

/* True if the last check still counts for the agent with this lock. */
bool pg_session_is_checked (const pg_session_t *self, uint64_t lock, uint64_t now_ms);

/* Judges the row of pg_sql_check.  Returns true, and tells the remedy in *why, if the agent could not finish
 * the session's branches, or end the session. */
bool pg_session_is_refused (const txc_sql_reply_t *check, errinfo_t *why);

/* Takes the facts from a row of pg_sql_check that was not refused. */
void pg_session_take_check (pg_session_t *self, const txc_sql_reply_t *check,
                            const txc_connection_t *connection, uint64_t lock, uint64_t now_ms);

/* True if the application's own role is the one as which its branches are prepared. */
bool pg_session_has_owner_role (const pg_session_t *self);

/* True if the application may have changed the role since the last branch. */
bool pg_session_may_have_new_role (const pg_session_t *self);

#endif
