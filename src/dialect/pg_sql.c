/* SPDX-License-Identifier: Apache-2.0 */
#include "dialect/pg_sql.h"

#include <inttypes.h>
#include <limits.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/quote.h"

/* A number of 64 bits, as PostgreSQL's int8 with the same bits.  Without quotes, the smallest is a
 * numeric. */
#define S_INT8 "'%" PRId64 "'"

#define S_COMMITTED  "pg_catalog.current_setting('txcoord.committed', true)"
#define S_READ_ONLY  "default_transaction_read_only"
#define S_SAVEPOINT  "txcoord_own"
#define S_IDLE_LIMIT "idle_in_transaction_session_timeout"

enum { S_PIECE_SIZE = 256 };

/* --- statements ---------------------------------------------------------------------------------- */

void pg_sql_add (pg_sql_t *self, const char *format, ...)
{
    ASSERT (self->n < PG_SQL_STATEMENTS);
    va_list args;
    va_start (args, format);
    int size = vsnprintf (self->statements[self->n++], PG_SQL_STATEMENT_SIZE, format, args);
    va_end (args);
    ASSERT (size > 0 && size < PG_SQL_STATEMENT_SIZE);
}

const char *pg_sql_begin_text (int isolation)
{
    static const char *const texts[] = {"BEGIN", "BEGIN ISOLATION LEVEL READ COMMITTED",
                                        "BEGIN ISOLATION LEVEL REPEATABLE READ",
                                        "BEGIN ISOLATION LEVEL SERIALIZABLE"};
    ASSERT (isolation >= 0 && (size_t) isolation < sizeof texts / sizeof *texts);
    return texts[isolation];
}

static int s_setting_ms (uint64_t ms)
{
    return ms < INT_MAX ? (int) ms : INT_MAX;
}

bool pg_sql_has_savepoint (pg_sql_refusal_t refusal, const txc_connection_t *connection)
{
    return connection->is_unwatched && refusal != PG_SQL_STOPS_WRITES;
}

bool pg_sql_tests_access (pg_sql_refusal_t refusal, const txc_connection_t *connection)
{
    return connection->is_unwatched && refusal == PG_SQL_STOPS_WRITES;
}

void pg_sql_begin (pg_sql_t *self, const pg_sql_branch_t *branch, const txc_connection_t *connection,
                   uint64_t idle_ms)
{
    char name[PG_SQL_NAME_SIZE];
    pg_sql_name (&branch->key, branch->proof, branch->login, name);

    /* A branch that keeps the order inserts a marker even if it only reads. */
    bool tests_access = pg_sql_tests_access (branch->refusal, connection);
    const char *access = "";
    if (connection->read_only)
        access = branch->keeps_order ? " READ WRITE" : " READ ONLY";

    /* In a transaction that other code has left open, BEGIN only warns, and the branch would commit that
     * work.  Both forms of DEFERRABLE fail there, if the transaction has run a query. */
    pg_sql_add (self, "%s%s %s", pg_sql_begin_text ((int) connection->isolation), tests_access ? "" : access,
                connection->deferrable ? "DEFERRABLE" : "NOT DEFERRABLE");

    /* A subtransaction cannot lift READ ONLY.  This test costs much less than a query. */
    if (tests_access) {
        pg_sql_add (self, "SAVEPOINT " S_SAVEPOINT);
        pg_sql_add (self, "SET TRANSACTION READ WRITE");
    }

    /* The value from before the branch returns unless the branch commits or prepares. */
    if (branch->refusal == PG_SQL_STOPS_WRITES) {
        pg_sql_add (self, "SET " S_READ_ONLY " = on");
        pg_sql_add (self, "COMMIT AND CHAIN");
        pg_sql_allow_writes (self, branch);
    }
    if (tests_access && access[0])
        pg_sql_add (self, "SET TRANSACTION%s", access);
    pg_sql_add (self, "SET LOCAL application_name = '%s'", name);
    pg_sql_add (self, "SET LOCAL txcoord.branch = '%s'", branch->gid);
    if (idle_ms)
        pg_sql_add (self, "SET LOCAL " S_IDLE_LIMIT " = %d", s_setting_ms (idle_ms));

    /* A SET without LOCAL outlives its transaction only if that commits or prepares.  So this value later
     * tells whether the application has run COMMIT itself. */
    pg_sql_add (self, "SET txcoord.committed = '%s'", name);

    pg_sql_add (self, "LOCK txcoord.enlisted IN ROW EXCLUSIVE MODE");
    pg_sql_add (self, "DECLARE txcoord_refusal CURSOR WITH HOLD FOR SELECT txcoord.refuse_commit(%s)",
                branch->refusal == PG_SQL_ENDS_SESSION ? "true" : "false");

    if (pg_sql_has_savepoint (branch->refusal, connection)) {
        pg_sql_add (self, "SAVEPOINT " S_SAVEPOINT);
        pg_sql_add (self, "SELECT pg_catalog.current_setting('role'), pg_catalog.pg_backend_pid()");
    } else if (branch->asks_role)
        pg_sql_add (self, "SHOW role");
}

void pg_sql_roll_back_own (pg_sql_t *self)
{
    pg_sql_add (self, "ROLLBACK TO " S_SAVEPOINT);
    pg_sql_add (self, "ROLLBACK");
}

/* A program can rename its session, but not give up the branch's lock. */
void pg_sql_find_outside (pg_sql_t *self, uint32_t process)
{
    pg_sql_add (
        self,
        "SELECT 1 FROM pg_catalog.pg_stat_activity a WHERE a.pid = %" PRIu32
        " AND a.datname = pg_catalog.current_database() AND NOT EXISTS (SELECT FROM pg_catalog.pg_locks l"
        " WHERE l.pid = a.pid AND l.relation = pg_catalog.to_regclass('txcoord.enlisted'))",
        process);
}

void pg_sql_allow_writes (pg_sql_t *self, const pg_sql_branch_t *branch)
{
    if (branch->refusal == PG_SQL_STOPS_WRITES)
        pg_sql_add (self, "RESET " S_READ_ONLY);
}

void pg_sql_test_branch (pg_sql_t *self, const pg_sql_branch_t *branch)
{
    pg_sql_add (self,
                "SELECT " PG_SQL_GUARDED (PG_SQL_HAS_GID ("'%s'") " OR " PG_SQL_IS_RESET_BRANCH, "true"),
                branch->gid);
}

void pg_sql_test_not_committed (pg_sql_t *self, const pg_sql_branch_t *branch)
{
    char name[PG_SQL_NAME_SIZE];
    pg_sql_name (&branch->key, branch->proof, branch->login, name);
    pg_sql_add (self, "SELECT " PG_SQL_GUARDED (S_COMMITTED " IS DISTINCT FROM '%s'", "true"), name);
}

/* The gids of txcoord end with a token, so any other one was chosen by an application. */
void pg_sql_find_prepared (pg_sql_t *self, uint64_t age_ms)
{
    pg_sql_add (self,
                "SELECT pg_catalog.min(gid) FROM pg_catalog.pg_prepared_xacts"
                " WHERE database = pg_catalog.current_database()"
                " AND prepared >= pg_catalog.now() - interval '%d ms' AND gid !~ '[.][0-9a-f]{16}$'",
                s_setting_ms (age_ms));
}

void pg_sql_mark (pg_sql_t *self, const pg_sql_branch_t *branch, pg_sql_marker_t marker)
{
    const txc_rm_key_t *key = &branch->key;
    char owner[S_PIECE_SIZE], restorable[S_PIECE_SIZE] = "NULL";
    quote_write (QUOTE_PG_STRING, branch->owner, owner, sizeof owner);
    if (branch->restorable)
        quote_write (QUOTE_PG_STRING, branch->restorable, restorable, sizeof restorable);

    char call[PG_SQL_STATEMENT_SIZE / 2];
    snprintf (call, sizeof call,
              "txcoord.mark_enlisted_branch('%s', %s, %s, " S_INT8 ", " S_INT8 ", " S_INT8 ", " S_INT8
              ", " S_INT8 ", '%c', " S_INT8 ", %s, %s)",
              branch->gid, owner, restorable, (int64_t) branch->lock, (int64_t) key->rm,
              (int64_t) key->session, (int64_t) key->n, (int64_t) key->token, key->mode,
              (int64_t) branch->proof.marker, marker == PG_SQL_ONE_PHASE ? "true" : "false",
              marker == PG_SQL_ALWAYS ? "true" : "false");

    if (branch->keeps_order)
        pg_sql_add (self, "SELECT txcoord.mark_serializable(%s, %s)", call,
                    branch->read_only ? "true" : "false");
    else
        pg_sql_add (self, "SELECT %s", call);
}

void pg_sql_prepare (pg_sql_t *self, const char *gid)
{
    pg_sql_add (self, PG_SQL_PREPARE, gid);
}

void pg_sql_take_role (pg_sql_t *self, const pg_sql_branch_t *branch)
{
    char owner[S_PIECE_SIZE];
    quote_write (QUOTE_PG_STRING, branch->owner, owner, sizeof owner);
    pg_sql_add (self,
                "SELECT former, pg_catalog.set_config('role', %s, false)"
                " FROM pg_catalog.current_setting('role') former",
                owner);
}

void pg_sql_restore_role (pg_sql_t *self, const pg_sql_branch_t *branch, const char *role)
{
    char owner[S_PIECE_SIZE], restorable[S_PIECE_SIZE];
    quote_write (QUOTE_PG_STRING, branch->owner, owner, sizeof owner);
    quote_write (QUOTE_PG_STRING, role, restorable, sizeof restorable);
    pg_sql_add (self,
                "SELECT CASE WHEN current_user OPERATOR(pg_catalog.=) %s THEN pg_catalog.set_config('role', "
                "%s, false) END",
                owner, restorable);
}

/* No role can have the name "none", so it means the same with quotes. */
void pg_sql_set_role (pg_sql_t *self, const char *role)
{
    pg_sql_add (self, "SET ROLE %s", QUOTE (PG_NAME, role));
}

void pg_sql_snapshot (pg_sql_t *self, uint64_t lock)
{
    pg_sql_add (self, PG_SQL_BEGIN_SNAPSHOT);
    pg_sql_add (self, "SELECT (" PG_SQL_IS_SERVED (S_INT8) ")::pg_catalog.int4", (int64_t) lock);
}

/* The role that has logged in, and the role of the session that holds the agent's lock.  The first one
 * differs from session_user after SET SESSION AUTHORIZATION, but it decides who may end the session. */
#define S_ROLES                                                                                              \
    " FROM pg_catalog.pg_stat_get_activity(pg_catalog.pg_backend_pid()) me"                                  \
    " JOIN pg_catalog.pg_roles login ON login.oid = me.usesysid"                                             \
    " LEFT JOIN pg_catalog.pg_roles agent ON agent.oid = (SELECT holder.usesysid" PG_SQL_HOLDER (S_INT8) ")"

/* clang-format off */
/* Joins the best owner for the session's branches.  The candidates are the roles that may call txcoord.mark, and that
 * the agent can take.  In this order, the query prefers one that the session can take; the role that has logged
 * in, which needs no change of the role; one that cannot log in; and one that was granted directly.  From
 * PostgreSQL 16, a member can take a role only with the option SET.  `login` and `agent` come from S_ROLES. */
#define S_OWNER                                                                                                 \
    " LEFT JOIN LATERAL (SELECT r.rolname, pg_catalog.pg_has_role(session_user, r.oid, how) AS can_take,"       \
    "  (r.oid, login.oid) IN (SELECT roleid, member FROM pg_catalog.pg_auth_members) AS is_granted"             \
    " FROM pg_catalog.pg_proc p, pg_catalog.aclexplode(proacl), pg_catalog.pg_roles r,"                         \
    "  (SELECT CASE WHEN pg_catalog.current_setting('server_version_num')::int < 160000"                        \
    "   THEN 'MEMBER' ELSE 'SET' END AS how) version"                                                           \
    " WHERE proname = 'mark' AND pronamespace = pg_catalog.to_regnamespace('txcoord')"                          \
    "  AND r.oid = grantee AND r.oid <> proowner AND pg_catalog.pg_has_role(agent.oid, r.oid, how)"             \
    " ORDER BY can_take DESC, r.oid <> login.oid, r.rolcanlogin, is_granted DESC, r.oid LIMIT 1) owner ON true"

/* A superuser can take every role, but no agent can end its session.  So it needs an explicit grant. */
#define S_VERDICT                                                                                               \
    "CASE WHEN owner.can_take IS NOT TRUE AND NOT login.rolsuper THEN '" PG_VERDICT_STRANGER "'"                \
    " WHEN login.rolsuper THEN CASE WHEN owner.can_take AND (owner.is_granted OR agent.rolsuper)"               \
    "  THEN '" PG_VERDICT_OK "' ELSE '" PG_VERDICT_SUPERUSER "' END"                                            \
    " WHEN pg_catalog.pg_has_role(agent.oid, 'pg_signal_backend', 'USAGE')"                                     \
    "  OR pg_catalog.pg_has_role(agent.oid, login.oid, 'USAGE') THEN '" PG_VERDICT_OK "'"                       \
    " ELSE '" PG_VERDICT_NO_SIGNAL "' END"

/* A format, for the three values of pg_sql_roles_t.  The predefined roles, whose oids are below 16384, do not count. */
#define S_OTHER_ROLES                                                                                           \
    "SELECT CASE WHEN pg_catalog.bool_or(r.rolsuper) THEN %d"                                                   \
    " WHEN pg_catalog.bool_or(r.oid >= 16384 AND r.oid <> login.oid AND (r.rolname <> owner.rolname OR EXISTS (" \
    "  SELECT FROM pg_catalog.pg_shdepend WHERE (classid, refclassid, refobjid) ="                              \
    "  ('pg_catalog.pg_class'::pg_catalog.regclass, 'pg_catalog.pg_authid'::pg_catalog.regclass, r.oid)))) THEN %d" \
    " ELSE %d END FROM pg_catalog.pg_roles r WHERE pg_catalog.pg_has_role(login.oid, r.oid, 'MEMBER')"
/* clang-format on */

void pg_sql_check (pg_sql_t *self, const pg_sql_branch_t *branch)
{
    pg_sql_add (
        self,
        "SELECT agent.rolname, " S_VERDICT ", owner.rolname,"
        " pg_catalog.concat_ws(' ', me.pid, login.oid, pg_catalog.current_setting('server_version_num'),"
        " CASE WHEN pg_catalog.current_setting('" S_READ_ONLY "') = 'on' THEN 0"
        " ELSE (pg_catalog.set_config('" S_READ_ONLY "', NULL, true) = 'off')::int END,"
        " (" S_OTHER_ROLES ")), session_user,"
        " pg_catalog.current_setting('role'), pg_catalog.current_setting('" S_IDLE_LIMIT "') <> '0',"
        " pg_catalog.current_setting('default_transaction_deferrable') = 'on'" S_ROLES S_OWNER,
        PG_ROLES_SUPERUSER, PG_ROLES_ORDINARY, PG_ROLES_NONE, (int64_t) branch->lock);
}

/* --- errors -------------------------------------------------------------------------------------- */

/* An application's deferred trigger can fail with the same SQLSTATE as the marker.  So the text must also
 * name one of our objects.  PostgreSQL does not translate these names.  It omits the schema in "permission
 * denied for function mark". Only the first line counts: a driver may add the context, which names the
 * function that ran the trigger. */
static bool s_names_ours (const char *text)
{
    static const char *const functions[] = {" mark", " mark_executed", " mark_enlisted_branch",
                                            " mark_serializable"};
    size_t size = strcspn (text, "\n");
    for (size_t i = 0; i < sizeof functions / sizeof *functions; i++) {
        size_t tail = strlen (functions[i]);
        if (size >= tail && strncmp (text + size - tail, functions[i], tail) == 0)
            return true;
    }

    const char *schema = strstr (text, "txcoord");
    return schema && schema < text + size;
}

pg_sql_failure_t pg_sql_failure (const char *sqlstate, const char *text)
{
    static const struct {
        const char *sqlstate, *text;
        pg_sql_failure_t failure;
    } known[] = {
        {"22P02", "TXC03", PG_SQL_IS_NOT_BRANCH}, /* from PG_SQL_RAISE */
        {"TXC01", "", PG_SQL_IS_NOT_SERVED},
        {"TXC02", "", PG_SQL_IS_READ_ONLY},
        {"TXC03", "", PG_SQL_IS_NOT_BRANCH},
        {PG_SQL_STRAY_COMMIT, "", PG_SQL_IS_STRAY_COMMIT},
        {"23505", "txcoord_marker", PG_SQL_IS_REFUSED},
        {"3F000", "", PG_SQL_IS_NOT_SET_UP}, /* no such schema */
        {"42P01", "", PG_SQL_IS_NOT_SET_UP}, /* no such table */
        {"42883", "", PG_SQL_IS_NOT_SET_UP}, /* no such function */
        {"42501", "", PG_SQL_IS_NOT_SET_UP}, /* no privilege */
    };
    if (!sqlstate || !text)
        return PG_SQL_OTHER;
    if (strcmp (sqlstate, "25001") == 0 && strstr (text, "SET TRANSACTION"))
        return PG_SQL_IS_TOO_LATE;
    if (!s_names_ours (text))
        return PG_SQL_OTHER;

    for (size_t i = 0; i < sizeof known / sizeof *known; i++)
        if (strcmp (sqlstate, known[i].sqlstate) == 0 && strstr (text, known[i].text))
            return known[i].failure;
    return PG_SQL_OTHER;
}

/* --- the name of an enlisted branch's session ---------------------------------------------------- */

/* A number of 64 bits is written as S_DIGITS digits of S_BITS bits each. */
static const char s_digits[] = "0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz-_";

enum {
    S_BITS = 6,
    S_DIGITS = 11,
    S_SIGNATURE_DIGITS = PG_SQL_NAME_BRANCH - PG_SQL_NAME_SIGNATURE,
    S_GTRID_AT = PG_SQL_NAME_BRANCH + S_DIGITS + 1 /* the offset of the gtrid's end in the name */
};

static void s_encode (uint64_t number, char text[S_DIGITS + 1])
{
    text[S_DIGITS] = '\0';
    for (int i = S_DIGITS - 1; i >= 0; i--, number >>= S_BITS)
        text[i] = s_digits[number % (1u << S_BITS)];
}

static uint64_t s_decode (const char *text)
{
    uint64_t number = 0;
    for (int i = 0; i < S_DIGITS; i++) {
        const char *digit = strchr (s_digits, text[i]);
        number = number << S_BITS | (digit ? (uint64_t) (digit - s_digits) : 0);
    }
    return number;
}

void pg_sql_name (const txc_rm_key_t *key, branch_proof_t proof, uint32_t login, char name[PG_SQL_NAME_SIZE])
{
    char rm[S_DIGITS + 1], signature[S_DIGITS + 1], token[S_DIGITS + 1];
    s_encode (key->rm, rm);
    s_encode (proof_of_login (proof, login), signature);
    s_encode (key->token ^ proof.pad, token);
    snprintf (name, PG_SQL_NAME_SIZE, "txc:%.*s%s%s %" PRIx64 ".%" PRIx64 "%c", S_DIGITS - S_SIGNATURE_DIGITS,
              rm, signature + S_DIGITS - S_SIGNATURE_DIGITS, token, key->session, key->n, key->mode);
}

/* True if the branch would have this name, with its token written as `masked`. */
static bool s_is_name_of (const char *name, const txc_rm_key_t *key, proof_key_t session_key, uint64_t masked,
                          uint32_t login)
{
    char again[PG_SQL_NAME_SIZE];
    branch_proof_t proof = {.marker = proof_of_marker (session_key, key->n, key->token),
                            .pad = masked ^ key->token};
    pg_sql_name (key, proof, login, again);
    return strcmp (name, again) == 0;
}

/* Any program can choose any name.  So this function reads leniently, and then compares the name with those
 * that the result would have. */
bool pg_sql_name_parse (const char *name, uint64_t rm, proof_key_t secret, uint32_t login, txc_rm_key_t *key)
{
    size_t size = strlen (name);
    if (size <= S_GTRID_AT || size >= PG_SQL_NAME_SIZE)
        return false;

    char numbers[PG_SQL_NAME_SIZE], *end;
    snprintf (numbers, sizeof numbers, "%.*s", (int) (size - S_GTRID_AT - 1), name + S_GTRID_AT);
    *key = (txc_rm_key_t){.rm = rm,
                          .token = s_decode (name + PG_SQL_NAME_BRANCH),
                          .session = strtoull (numbers, &end, 16),
                          .mode = name[size - 1]};
    if (*end != '.' || key->mode < 'a' || key->mode > 'z')
        return false;

    key->n = strtoull (end + 1, NULL, 16);
    proof_key_t session_key = proof_session_key (secret, key->rm, key->session);
    uint64_t masked = key->token;

    /* The branch of the process that began the transaction has another kind of pad than that of a callee. */
    key->token = masked ^ proof_pad (session_key, key->n);
    if (s_is_name_of (name, key, session_key, masked, login))
        return true;

    key->token = proof_unmask_callee (session_key, key->n, masked);
    return s_is_name_of (name, key, session_key, masked, login);
}
