/* SPDX-License-Identifier: Apache-2.0 */
#include "core/branch/pg_session.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "base/quote.h"

/* Privileges can change while a session lives, so its check counts only for this time. */
enum { CHECK_MS = 30000 };

/* The numbers in the value PG_CHECK_PROCESS. */
typedef enum number { PID, LOGIN, SERVER_VERSION, IS_WRITABLE, ROLES } number_t;

static uint32_t s_number (const txc_sql_reply_t *check, number_t wanted)
{
    char *next;
    unsigned long number = strtoul (check->values[PG_CHECK_PROCESS], &next, 10);
    for (number_t at = PID; at < wanted; at++)
        number = strtoul (next, &next, 10);
    return (uint32_t) number;
}

bool pg_session_is_checked (const pg_session_t *self, uint64_t lock, uint64_t now_ms)
{
    return self->checked_lock != 0 && self->checked_lock == lock && now_ms < self->checked_ms + CHECK_MS;
}

bool pg_session_is_refused (const txc_sql_reply_t *check, errinfo_t *why)
{
    const char *verdict = check->values[PG_CHECK_VERDICT], *owner = check->values[PG_CHECK_OWNER];
    if (strcmp (verdict, PG_VERDICT_OK) == 0)
        return false;

    /* From version 16, a plain GRANT does not repair a membership that lacks an option. */
    bool has_options = s_number (check, SERVER_VERSION) >= 160000;
    if (!*owner)
        error_set (why, TXC_ECONFIG,
                   "the agent is a member of no group that may call txcoord.mark: run txctl setup in this "
                   "database, and the grants that it prints");
    else if (strcmp (verdict, PG_VERDICT_SUPERUSER) == 0)
        error_set (
            why, TXC_EPERM,
            "the agent could not end this session if the application stopped, because a superuser has opened "
            "it: connect as a role without SUPERUSER (SET SESSION AUTHORIZATION is not enough)");
    else if (strcmp (verdict, PG_VERDICT_NO_SIGNAL) == 0)
        error_set (why, TXC_EPERM,
                   "the agent could not end this session if the application stopped: an administrator must "
                   "run GRANT pg_signal_backend TO %s%s",
                   QUOTE (PG_NAME, check->values[PG_CHECK_AGENT]), has_options ? " WITH INHERIT TRUE" : "");
    else
        error_set (why, TXC_ECONFIG,
                   "this connection's role may not enlist: an administrator must run GRANT %s TO %s%s",
                   QUOTE (PG_NAME, owner), QUOTE (PG_NAME, check->values[PG_CHECK_LOGIN]),
                   has_options ? " WITH SET TRUE" : "");
    return true;
}

void pg_session_take_check (pg_session_t *self, const txc_sql_reply_t *check,
                            const txc_connection_t *connection, uint64_t lock, uint64_t now_ms)
{
    /* A pooler tells the driver another pid than that of the server's process. */
    bool is_direct = s_number (check, PID) == connection->session >> 32;

    /* Some bindings pass no row of a step with several statements.  So the habit could stay wrong for ever if
     * the check did not reset it. */
    *self = (pg_session_t){
        .checked_lock = lock,
        .checked_ms = now_ms,
        .login = s_number (check, LOGIN),
        .has_idle_limit = check->values[PG_CHECK_HAS_IDLE_LIMIT][0] == 't',
        .is_deferrable = check->values[PG_CHECK_IS_DEFERRABLE][0] == 't',
        .is_writable = s_number (check, IS_WRITABLE) != 0,
        .habit = HABIT_UNKNOWN,
        .is_direct = is_direct,
        .changes_role = is_direct && self->changes_role,
        .is_owner = strcmp (check->values[PG_CHECK_LOGIN], check->values[PG_CHECK_OWNER]) == 0,
        .roles = s_number (check, ROLES) <= PG_ROLES_NONE ? (pg_sql_roles_t) s_number (check, ROLES)
                                                          : PG_ROLES_SUPERUSER};
    copy_text (self->owner, sizeof self->owner, check->values[PG_CHECK_OWNER]);
    copy_text (self->role, sizeof self->role, check->values[PG_CHECK_ROLE]);
}

bool pg_session_has_owner_role (const pg_session_t *self)
{
    if (strcmp (self->role, "none") == 0)
        return self->is_owner;
    return strcmp (self->role, self->owner) == 0;
}

bool pg_session_may_have_new_role (const pg_session_t *self)
{
    return self->roles != PG_ROLES_NONE || strcmp (self->role, "none") != 0;
}
