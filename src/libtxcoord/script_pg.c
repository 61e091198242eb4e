/*
 * PostgreSQL.  PREPARE TRANSACTION in a failed transaction, or outside of one,
 * answers OK with the tag ROLLBACK; only its own tag is a yes.  And only the
 * transaction that the library began carries the mark, whatever the
 * application's SQL did meanwhile.
 */
#include "config.h"

#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "libtxcoord/enlisted.h"

enum { TRIES = 3, LATE_MS = 10000 };

/* A step is the statement whose reply comes next; 0: none was sent yet. */
enum {
    /* to greet, and to begin */
    STEP_GREETING = 1,
    STEP_BEGIN,
    STEP_SESSION,
    STEP_MARK,
    STEP_BEGIN_AND_MARK,
    STEP_GIVE_UP, /* ROLLBACK */
    /* to end what is open */
    STEP_GUARD,
    STEP_CONSTRAINTS,
    STEP_LOCAL_ROLE,
    STEP_PREPARE,
    STEP_GUARD_AND_PREPARE,
    STEP_UNDO_PREPARE,
    STEP_COMMIT,
    STEP_ROLLBACK,
    STEP_LOOK, /* whether the application has committed it */
    /* to end what is prepared */
    STEP_TAKE_ROLE,
    STEP_FINISH,
    STEP_OWN_ROLE,
    STEP_RESET_ROLE
};

static bool s_ok (const txc_sql_reply_t *reply)
{
    return reply->sqlstate[0] == '\0' && !reply->native;
}

/* xid8 "/" system identifier "/" timeline "/" pid "/" start of the session "/" run of the server, as the
 * agent's plugin reads it.  A prepared branch is no session's any more: 0 "/" start of the server "/"
 * position of the log, which is not asked for: that would cost a round trip. */
static void s_evidence (enlisted_t *self, bool prepared)
{
    snprintf (self->done.evidence, sizeof self->done.evidence, "%.20s/%.31s/%.40s",
              self->xid[0] ? self->xid : "-", self->session.where,
              prepared ? self->session.detached : self->session.id);
}

/* --- greeting, beginning ----------------------------------------------------------- */

/*
 * Asked before the branch begins: which database this is, and whether its agent could finish what this role
 * prepares, and end a session of it that stops: that one belongs to who has logged in, whatever its user is
 * now (SET SESSION AUTHORIZATION).  A transaction's first statement sees the time of its beginning.
 */
#define GREETING                                                                                             \
    "SELECT (SELECT system_identifier FROM pg_control_system()) || '/' || timeline,"                         \
    " (SELECT oid FROM pg_database WHERE datname = current_database()),"                                     \
    " now() = statement_timestamp(), current_user, agent.usename,"                                           \
    " agent.usename = current_user OR pg_has_role(agent.usename, current_user, 'MEMBER'),"                   \
    " pg_has_role(current_user, agent.usename, 'MEMBER'),"                                                   \
    " CASE WHEN (SELECT rolsuper FROM pg_roles WHERE rolname = agent.usename) THEN 't'"                      \
    " WHEN (SELECT rolsuper FROM pg_roles WHERE oid = login) THEN 'superuser'"                               \
    " WHEN pg_has_role(agent.usename, login, 'USAGE') THEN 't'"                                              \
    " WHEN pg_has_role(agent.usename, 'pg_signal_backend', 'USAGE')"                                         \
    " AND pg_has_role(agent.usename, 'pg_read_all_stats', 'USAGE') THEN 't' END"                             \
    " FROM (SELECT ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int"        \
    " AS timeline, (SELECT usesysid FROM pg_stat_get_activity(pg_backend_pid())) AS login) AS log LEFT "     \
    "JOIN (SELECT usename FROM pg_stat_activity"                                                             \
    " WHERE datname = current_database() AND application_name LIKE 'txagent/%'"                              \
    " ORDER BY usename = current_user DESC LIMIT 1) AS agent ON true"                                        \
    " WHERE pg_catalog.set_config('txcoord.committed',"                                                      \
    " coalesce(nullif(pg_catalog.current_setting('txcoord.committed', true), ''), '-'), false) <> ''"

/* Asked inside of the branch: behind a pooler only a transaction knows which session is its own. */
#define SESSION                                                                                              \
    "SELECT pg_backend_pid(), (SELECT (extract(epoch FROM backend_start) * 1000000)::int8"                   \
    " FROM pg_stat_activity WHERE pid = pg_backend_pid()), started, 1 + (started + pid) % 16000057,"         \
    " current_setting('idle_in_transaction_session_timeout') FROM"                                           \
    " (SELECT (extract(epoch FROM pg_postmaster_start_time()) * 1000000)::int8 AS started,"                  \
    " coalesce(min(pid), 0) AS pid FROM pg_stat_activity WHERE datid IS NULL AND usesysid IS NULL) AS run"

static const char *const s_begin[] = {"BEGIN", "BEGIN ISOLATION LEVEL READ COMMITTED",
                                      "BEGIN ISOLATION LEVEL REPEATABLE READ",
                                      "BEGIN ISOLATION LEVEL SERIALIZABLE"};

/* A role that can be named without a thought about quotes. */
static bool s_is_plain (const char *role)
{
    return !strpbrk (role, "\"'\\");
}

/* The agent must be able to finish what this session prepares, and to end the session.  False: refused. */
static bool s_is_served (enlisted_t *self, const txc_sql_reply_t *reply)
{
    const char *agent = reply->values[4];
    bool finishes = reply->values[5][0] == 't', lends = reply->values[6][0] == 't';
    char text[256];
    if (!agent[0]) {
        script_fail (self, TXC_ERMFAIL, NULL,
                     "no agent is connected to this database, so nobody could finish the branch: this is not "
                     "the resource manager's database, or its agent is not connected now");
        return false;
    }
    if (!finishes && !(lends && s_is_plain (agent))) {
        snprintf (text, sizeof text,
                  "the agent's role \"%.60s\" cannot finish branches of this connection's role: GRANT the "
                  "connection's role to \"%.60s\", or the other way round",
                  agent, agent);
        script_fail (self, TXC_EPERM, NULL, text);
        return false;
    }
    if (reply->values[7][0] == 's') {
        script_fail (
            self, TXC_EPERM, NULL,
            "the agent could not end this session if the application stopped, because a superuser has "
            "opened it: connect as a role without SUPERUSER (SET SESSION AUTHORIZATION is not enough)");
        return false;
    }
    if (reply->values[7][0] != 't') {
        snprintf (text, sizeof text,
                  "the agent could not end this session if the application stopped: GRANT pg_signal_backend, "
                  "pg_read_all_stats TO \"%.60s\"",
                  agent);
        script_fail (self, TXC_EPERM, NULL, text);
        return false;
    }
    copy_text (self->session.role, sizeof self->session.role, finishes ? "" : agent);
    return true;
}

static void s_greeted (enlisted_t *self, const txc_sql_reply_t *reply)
{
    bool busy = s_ok (reply) ? reply->n_values > 2 && reply->values[2][0] != 't'
                             : strncmp (reply->sqlstate, "25", 2) == 0; /* invalid transaction state */
    if (busy) {
        script_fail (self, TXC_EPROTO, NULL, ENLISTED_IS_BUSY);
        return;
    }
    if (!s_ok (reply) || reply->n_values < 8) {
        script_fail (self, TXC_ERM, reply, NULL);
        return;
    }
    if (!s_is_served (self, reply))
        return;
    copy_text (self->session.where, sizeof self->session.where, reply->values[0]);
    copy_text (self->session.user, sizeof self->session.user, reply->values[3]);
    snprintf (self->session.identity, sizeof self->session.identity, "%s/%.10s", self->session.where,
              reply->values[1]);
    if (self->driver.several)
        script_sql (self, STEP_SESSION, "%s; %s", s_begin[self->isolation], SESSION);
    else
        script_sql (self, STEP_BEGIN, "%s", s_begin[self->isolation]);
}

/* A pooler tells its clients numbers of its own. */
static bool s_is_own (const enlisted_t *self, const char *pid)
{
    unsigned long long session = self->driver.session ? self->driver.session (self->arg) : 0;
    return session && session >> 32 == strtoull (pid, NULL, 10);
}

static void s_found_session (enlisted_t *self, const txc_sql_reply_t *reply)
{
    snprintf (self->session.detached, sizeof self->session.detached, "0/%.18s/0", reply->values[2]);
    snprintf (self->session.id, sizeof self->session.id, "%.11s/%.18s/%.8s", reply->values[0],
              reply->values[1], reply->values[3]);
    self->session.own = s_is_own (self, reply->values[0]);
    self->session.may_idle = strcmp (reply->values[4], "0") == 0;
    self->begun = true;
    s_evidence (self, false);
    script_end (self, WORK_OK);
}

static void s_greet (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (self->step == 0)
        script_sql (self, STEP_GREETING, "%s", GREETING);
    else if (self->step == STEP_GREETING)
        s_greeted (self, reply);
    else if (self->step == STEP_GIVE_UP)
        script_end (self, WORK_ERROR);
    else if (!s_ok (reply) || (self->step == STEP_SESSION && reply->n_values < 5)) {
        /* the connection is in no transaction afterwards, as it was before */
        script_blame (self, TXC_ERM, reply, NULL);
        script_sql (self, STEP_GIVE_UP, "ROLLBACK");
    } else if (self->step == STEP_BEGIN)
        script_sql (self, STEP_SESSION, "%s", SESSION);
    else
        s_found_session (self, reply);
}

/* When the transaction began.  No other one of the session did so at the same time. */
#define BEGAN "extract(epoch FROM pg_catalog.now())"

/* In front of another BEGIN: the session has been reset (RESET ALL), or is another one of a pooler's. */
#define SESSION_MARK                                                                                         \
    "ROLLBACK; BEGIN; SELECT pg_catalog.set_config('txcoord.committed', '-', false); COMMIT; "

/* If the application stops, and no agent is there to end its session, the server does so when the
 * transaction's time is over, and agents have had theirs.  An idle limit of the application's own stays as it
 * is. */
static void s_idle_limit (const enlisted_t *self, char *text, size_t size)
{
    int limit_ms = self->left_ms < INT_MAX - LATE_MS ? (int) self->left_ms + LATE_MS : INT_MAX;
    text[0] = '\0';
    if (self->session.may_idle)
        snprintf (text, size,
                  self->driver.several
                      ? "; SET LOCAL idle_in_transaction_session_timeout = %d"
                      : ", pg_catalog.set_config('idle_in_transaction_session_timeout', '%d', true)",
                  limit_ms);
}

/* begin: in the same text, so that the transaction's time is the statement's. */
static void s_mark (enlisted_t *self, const char *begin)
{
    char marks[2 * sizeof self->gid + 128], idle_limit[96];
    /* SET costs the server half of what a function does, which it must plan. */
    snprintf (marks, sizeof marks,
              self->driver.several ? "; SET LOCAL txcoord.branch = '%s'; SET txcoord.committed = '%s'"
                                   : ", pg_catalog.set_config('txcoord.branch', '%s', true),"
                                     " pg_catalog.set_config('txcoord.committed', '%s', false)",
              self->gid, self->gid);
    s_idle_limit (self, idle_limit, sizeof idle_limit);
    script_sql (self, begin[0] ? STEP_BEGIN_AND_MARK : STEP_MARK,
                "%s%sSELECT pg_catalog.current_setting('txcoord.committed', true),"
                " now() = statement_timestamp(), " BEGAN "%s%s",
                begin, begin[0] ? "; " : "", marks, idle_limit);
}

static void s_start (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (self->step == 0)
        s_mark (self, self->begun ? "" : s_begin[self->isolation]);
    else if (self->step == STEP_GIVE_UP)
        script_end (self, WORK_ERROR);
    else if (!s_ok (reply)) { /* the connection is in no transaction afterwards, as it was before */
        script_blame (self, TXC_ERM, reply, NULL);
        script_sql (self, STEP_GIVE_UP, "ROLLBACK");
    } else if (self->step == STEP_BEGIN_AND_MARK && (reply->n_values < 2 || reply->values[1][0] != 't')) {
        script_fail (self, TXC_EPROTO, NULL, ENLISTED_IS_BUSY);
    } else {
        copy_text (self->before, sizeof self->before, reply->n_values > 0 ? reply->values[0] : "");
        copy_text (self->began, sizeof self->began, reply->n_values > 2 ? reply->values[2] : "0");
        if (self->before[0] || !self->driver.several || self->tries++ > 0) {
            script_end (self, WORK_OK);
            return;
        }
        char begin[256];
        snprintf (begin, sizeof begin, SESSION_MARK "%s", s_begin[self->isolation]);
        s_mark (self, begin);
    }
}

/* --- the guard ------------------------------------------------------------------------ */

static void s_ask_guard (enlisted_t *self)
{
    script_sql (self, STEP_GUARD,
                "SELECT pg_catalog.current_setting('txcoord.branch', true),"
                " pg_catalog.pg_current_xact_id_if_assigned()::text,"
                " pg_catalog.current_setting('transaction_isolation'), current_user, " BEGAN);
}

/* Rolls back whatever is open.  A session's setting goes with a transaction that is rolled back, and stays
 * when it is committed, or prepared: so it shows whether the application's own SQL has ended the branch so.
 * What was prepared since, and not by this library, may be the branch. */
static void s_roll_back (enlisted_t *self)
{
    char look[800];
    snprintf (look, sizeof look,
              "SELECT pg_catalog.current_setting('txcoord.committed', true), pg_catalog.pg_backend_pid(),"
              " CASE pg_catalog.current_setting('txcoord.committed', true) WHEN '%s' THEN"
              " (SELECT min(gid) FROM pg_catalog.pg_prepared_xacts WHERE database = current_database()"
              " AND extract(epoch FROM prepared) >= %s AND gid !~ '[.][0-9a-f]{16}$') END",
              self->gid, self->began[0] ? self->began : "0");
    if (self->step == STEP_ROLLBACK)
        script_sql (self, STEP_LOOK, "%s", look);
    else if (self->driver.several)
        script_sql (self, STEP_LOOK, "ROLLBACK; %s", look);
    else
        script_sql (self, STEP_ROLLBACK, "ROLLBACK");
}

/* Whether what the application's own SQL ended was rolled back for sure.  The session's setting is as it was
 * then, and not as in a session that was reset; or the connection has another session, and its old one ended
 * with the branch open.  (Behind a pooler the branch may have been in any session.) */
static bool s_is_undone (const enlisted_t *self, const txc_sql_reply_t *reply)
{
    size_t size = strlen (reply->values[1]);
    if (strncmp (self->session.id, reply->values[1], size) != 0 || self->session.id[size] != '/')
        return s_is_own (self, reply->values[1]);
    return self->before[0] && strcmp (reply->values[0], self->before) == 0;
}

/* Else whatever is open there holds its locks: its agent ends the session. */
static void s_rolled_back (enlisted_t *self, const txc_sql_reply_t *reply)
{
    char text[TEXT_MAX + 1];
    bool looked = self->step == STEP_LOOK, ok = s_ok (reply) && (!looked || reply->n_values >= 2);
    /* ROLLBACK warns where it finds no transaction, as behind a PREPARE that failed. */
    self->gone = self->gone || (reply->warned && !self->found);
    if (!ok) { /* after a rollback of its own nothing is open */
        script_end (self, looked && !self->driver.several ? WORK_ROLLED_BACK : WORK_LOST);
        return;
    }
    if (!looked) {
        s_roll_back (self);
        return;
    }
    bool kept = strcmp (reply->values[0], self->gid) == 0;
    if (kept && reply->n_values > 2 && reply->values[2][0]) {
        self->done.heur = HEUR_HAZARD;
        snprintf (
            text, sizeof text,
            "the application's own SQL prepared the enlisted branch (PREPARE TRANSACTION), or committed it, "
            "and everything else is rolled back: run ROLLBACK PREPARED '%.60s' to undo this part, too",
            reply->values[2]);
    } else if (kept) {
        self->done.heur = HEUR_MIXED;
        copy_text (text, sizeof text,
                   "the application's own SQL committed the enlisted branch (COMMIT, ...): this part stays "
                   "committed, and everything else is rolled back");
    } else if (self->gone && !s_is_undone (self, reply)) {
        self->done.heur = HEUR_HAZARD;
        copy_text (
            text, sizeof text,
            "the application's own SQL ended the enlisted branch, and then its session was reset or used "
            "by others, so that nothing shows how: if it was a COMMIT, this part stays committed");
    } else {
        script_end (self, WORK_ROLLED_BACK);
        return;
    }
    self->done.error.code = TXC_OK; /* whatever else was wrong is of less weight */
    script_blame (self, TXC_EREFUSED, NULL, text);
    script_end (self, WORK_HEURISTIC);
}

/* The branch cannot be prepared. */
static void s_refuse (enlisted_t *self, const txc_sql_reply_t *reply, const char *text)
{
    script_blame (self, TXC_EBRANCH, reply, text);
    s_roll_back (self);
}

static void s_unguarded (enlisted_t *self, const txc_sql_reply_t *reply)
{
    /* The server no longer tells the statement's own reason. */
    if (strcmp (reply->sqlstate, "25P02") == 0)
        script_blame (self, TXC_ERM, reply, "a statement of the enlisted branch had failed");
    s_refuse (self, reply, NULL);
}

/* What is open on the connection is not the branch. */
static void s_miss (enlisted_t *self)
{
    self->gone = true;
    script_blame (self, TXC_EREFUSED, NULL,
                  "the application's own SQL ended the enlisted branch (ROLLBACK, ...): what it has changed "
                  "on the connection since then stays");
    s_refuse (self, NULL, NULL);
}

/* RESET ALL takes the mark away, and leaves the transaction. */
static bool s_is_branch (const enlisted_t *self, const char *mark, const char *began)
{
    return strcmp (mark, self->gid) == 0 || (!mark[0] && strcmp (began, self->began) == 0);
}

/* True: the branch is the one that was begun, and good. */
static bool s_guarded (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (!s_ok (reply)) {
        s_unguarded (self, reply);
        return false;
    }
    if (reply->n_values < 5 || !s_is_branch (self, reply->values[0], reply->values[4])) {
        s_miss (self);
        return false;
    }
    self->found = true;
    copy_text (self->xid, sizeof self->xid, reply->values[1]);
    s_evidence (self, false);
    if (!self->failed)
        return true;
    script_blame (self, TXC_ERM, NULL, "the application said that a statement of the enlisted branch failed");
    s_refuse (self, NULL, NULL);
    return false;
}

/* --- prepare ----------------------------------------------------------------------------- */

/* The application may work as another role by now (SET ROLE), whose branches the agent could not finish: they
 * are to belong to whom it was found that it can.  False: that cannot be had. */
static bool s_settle_owner (enlisted_t *self, const char *user)
{
    if (self->session.role[0] || strcmp (user, self->session.user) == 0)
        return true;
    if (s_is_plain (self->session.user))
        copy_text (self->session.role, sizeof self->session.role, self->session.user);
    return self->session.role[0];
}

static void s_send_prepare (enlisted_t *self)
{
    script_sql (self, STEP_PREPARE, "PREPARE TRANSACTION '%s'", self->gid);
}

static void s_answered (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (!s_ok (reply))
        s_refuse (self, reply, NULL);
    else if (strcmp (reply->tag, "PREPARE TRANSACTION") != 0)
        s_refuse (self, NULL, "PostgreSQL rolled the enlisted branch back instead of preparing it");
    else if (reply->warned) {
        script_blame (self, TXC_EBRANCH, NULL,
                      "the synchronous standby did not confirm the branch, which a failover could lose");
        script_sql (self, STEP_UNDO_PREPARE, "ROLLBACK PREPARED '%s'", self->gid);
    } else {
        s_evidence (self, true);
        script_end (self, WORK_OK);
    }
}

/* Where the last branch on the connection wrote, this one will have written, too: the guard and PREPARE go
 * together.  The division fails if this is not the branch, and then nothing is prepared.  One that only read
 * is prepared in vain.  It is prepared as the role that the agent can finish for, whatever the application's
 * SQL has made of the role meanwhile. */
static bool s_can_prepare_at_once (const enlisted_t *self)
{
    return self->session.writes && self->driver.several && !self->failed && s_is_plain (self->session.user);
}

static void s_prepare_at_once (enlisted_t *self)
{
    const greeted_t *session = &self->session;
    script_sql (self, STEP_GUARD_AND_PREPARE,
                "SELECT pg_catalog.pg_current_xact_id_if_assigned(), pg_catalog.pg_current_xact_id(),"
                " current_user, 1 / CASE pg_catalog.current_setting('txcoord.branch', true)"
                " WHEN '%s' THEN 1 WHEN '' THEN (%s = " BEGAN ")::int ELSE 0 END;"
                " SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL ROLE \"%s\"; PREPARE TRANSACTION '%s'",
                self->gid, self->began, session->role[0] ? session->role : session->user, self->gid);
}

static void s_prepared_at_once (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (reply->n_values == 0 && strcmp (reply->sqlstate, "22012") == 0) {
        s_miss (self);
        return;
    }
    if (reply->n_values == 0 && !s_ok (reply)) {
        s_unguarded (self, reply);
        return;
    }
    self->found = true;
    copy_text (self->xid, sizeof self->xid, reply->values[1]);
    if (!self->session.role[0] && strcmp (reply->values[2], self->session.user) != 0)
        copy_text (self->session.role, sizeof self->session.role, self->session.user);
    greeting_note_prepared (self, reply->values[0][0]);
    s_answered (self, reply);
}

static void s_prepare (enlisted_t *self, const txc_sql_reply_t *reply)
{
    switch (self->step) {
    case 0:
        if (s_can_prepare_at_once (self))
            s_prepare_at_once (self);
        else
            s_ask_guard (self);
        break;
    case STEP_GUARD_AND_PREPARE:
        s_prepared_at_once (self, reply);
        break;
    case STEP_GUARD:
        if (!s_guarded (self, reply))
            break;
        greeting_note_prepared (self, self->xid[0]);
        if (!self->xid[0] && strcmp (reply->values[2], "serializable") != 0)
            script_end (self, WORK_READ_ONLY);
        else if (!s_settle_owner (self, reply->values[3]))
            s_refuse (
                self, NULL,
                "the application has changed the role (SET ROLE), so the agent could not finish the branch");
        else if (self->session.role[0] && self->driver.several)
            script_sql (self, STEP_PREPARE,
                        "SET CONSTRAINTS ALL IMMEDIATE; SET LOCAL ROLE \"%s\"; PREPARE TRANSACTION '%s'",
                        self->session.role, self->gid);
        else if (self->session.role[0])
            /* Deferred triggers run as the application's role, not as the agent's. */
            script_sql (self, STEP_CONSTRAINTS, "SET CONSTRAINTS ALL IMMEDIATE");
        else
            s_send_prepare (self);
        break;
    case STEP_CONSTRAINTS:
        if (s_ok (reply))
            script_sql (self, STEP_LOCAL_ROLE, "SET LOCAL ROLE \"%s\"", self->session.role);
        else
            s_refuse (self, reply, NULL);
        break;
    case STEP_LOCAL_ROLE:
        if (s_ok (reply))
            s_send_prepare (self);
        else
            s_refuse (self, reply, NULL);
        break;
    case STEP_PREPARE:
        s_answered (self, reply);
        break;
    case STEP_UNDO_PREPARE: /* if it was not undone, the branch is listed, and whoever looks finds it */
        script_end (self, s_ok (reply) ? WORK_ROLLED_BACK : WORK_LOST);
        break;
    default:
        s_rolled_back (self, reply);
    }
}

/* --- ends ----------------------------------------------------------------------------------- */

static void s_one_phase (enlisted_t *self, const txc_sql_reply_t *reply)
{
    if (self->step == 0)
        s_ask_guard (self);
    else if (self->step == STEP_GUARD) {
        self->doubtful = s_guarded (self, reply);
        if (self->doubtful)
            script_sql (self, STEP_COMMIT, "COMMIT");
    } else if (self->step == STEP_COMMIT && s_ok (reply) && strcmp (reply->tag, "COMMIT") == 0)
        script_end (self, WORK_OK);
    else if (self->step == STEP_COMMIT) {
        self->doubtful = false;
        s_refuse (self, s_ok (reply) ? NULL : reply,
                  s_ok (reply) ? "PostgreSQL rolled the enlisted branch back instead of committing it"
                               : NULL);
    } else
        s_rolled_back (self, reply);
}

/* Only its owner ends a prepared branch; then the session is whose it was.  Neither can be in one transaction
 * with it, so that these are statements of their own.  A role that was the transaction's alone (SET LOCAL)
 * went when it was prepared: whose the session is is known only now. */
static void s_take_role (enlisted_t *self)
{
    script_sql (self, STEP_TAKE_ROLE,
                "SELECT pg_catalog.quote_ident(pg_catalog.current_setting('role')),"
                " pg_catalog.set_config('role', '%s', false)",
                self->session.role);
}

static void s_finished (enlisted_t *self, work_status_t status)
{
    self->finished = (uint8_t) status;
    if (self->session.role[0] && self->own_role[0])
        script_sql (self, STEP_OWN_ROLE, "SET ROLE %s", self->own_role);
    else
        script_end (self, status);
}

static void s_end_prepared (enlisted_t *self, const char *verb, const txc_sql_reply_t *reply)
{
    if (reply && self->step == STEP_TAKE_ROLE)
        copy_text (self->own_role, sizeof self->own_role,
                   s_ok (reply) && reply->n_values > 0 ? reply->values[0] : "");
    if (self->step == STEP_OWN_ROLE && !s_ok (reply)) /* taken from it meanwhile */
        script_sql (self, STEP_RESET_ROLE, "RESET ROLE");
    else if (self->step == STEP_OWN_ROLE || self->step == STEP_RESET_ROLE)
        script_end (self, (work_status_t) self->finished);
    else if (!reply && self->session.role[0] && !self->session.own)
        script_end (self, WORK_LOST); /* a pooler's would keep the role: its agent finishes it */
    else if (!reply && self->session.role[0])
        s_take_role (self);
    else if (self->step == STEP_FINISH && s_ok (reply))
        s_finished (self, WORK_OK);
    else if (self->step == STEP_FINISH && strcmp (reply->sqlstate, "42704") == 0)
        s_finished (self, WORK_ABSENT);
    else if (self->tries++ < TRIES)
        script_sql (self, STEP_FINISH, "%s PREPARED '%s'", verb, self->gid);
    else { /* its agent goes on trying */
        script_blame (self, TXC_ERM, reply, NULL);
        s_finished (self, WORK_LOST);
    }
}

static void s_end_open (enlisted_t *self, const txc_sql_reply_t *reply)
{
    bool commit = self->op == WORK_COMMIT; /* of what it has only read */
    if (reply && commit)
        script_end (self, s_ok (reply) ? WORK_OK : WORK_LOST);
    else if (reply)
        s_rolled_back (self, reply);
    else if (commit)
        script_sql (self, STEP_COMMIT, "COMMIT");
    else
        s_roll_back (self);
}

void script_pg (enlisted_t *self, const txc_sql_reply_t *reply)
{
    switch (self->op) {
    case SCRIPT_GREET:
        s_greet (self, reply);
        break;
    case SCRIPT_BEGIN:
        s_start (self, reply);
        break;
    case WORK_PREPARE:
        s_prepare (self, reply);
        break;
    case WORK_COMMIT_ONE_PHASE:
        s_one_phase (self, reply);
        break;
    default:
        if (self->prepared)
            s_end_prepared (self, self->op == WORK_COMMIT ? "COMMIT" : "ROLLBACK", reply);
        else
            s_end_open (self, reply);
    }
}
