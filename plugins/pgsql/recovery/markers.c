/* SPDX-License-Identifier: Apache-2.0 */
/*
 * markers.c - settles, lists and sweeps the markers in txcoord.branch.
 *
 * A query cannot see the marker of a transaction that is open or prepared.  But an
 * INSERT with the same key waits for that transaction.  So settle and sweep both
 * insert, with the shortest lock time-out: the time-out means that a branch holds
 * the marker.
 *
 * While a long transaction runs, the server keeps the deleted markers, which can
 * be millions.  So no regular query reads the whole table.  A row has the id of the
 * transaction that has inserted it, and a connection remembers which transactions
 * can still have rows: those that had one at its last reading, and those that had
 * not ended by then.
 */
#include "pgsql/recovery/recovery.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "shared/cursor.h"

void pg_key_params (const txc_rm_key_t *key, pg_key_text_t *text, const char *params[PG_KEY_PARAMS])
{
    const uint64_t numbers[] = {key->rm, key->session, key->n, key->token};
    for (int i = 0; i < PG_KEY_PARAMS - 1; i++)
        params[i] = pg_int8 (numbers[i], text->values[i]);
    snprintf (text->values[PG_KEY_PARAMS - 1], PG_NUMBER_SIZE, "%c", key->mode);
    params[PG_KEY_PARAMS - 1] = text->values[PG_KEY_PARAMS - 1];
}

/* --- transactions on the markers ---------------------------------------------------- */

typedef struct s_command {
    const char *sql;
    int n_params;
} s_command_t;

/* Runs these commands in one round trip.  Each takes the first of params.  Returns the result of the first
 * that has failed, or else of the last, which has this shape; NULL if the connection is lost. */
static PGresult *s_run_all (txc_rm_conn_t *conn, const char *shape, const s_command_t *commands,
                            const char *const *params)
{
    int n = 0;
    for (; commands[n].sql; n++)
        pg_send_query (conn, commands[n + 1].sql ? NULL : shape, commands[n].sql, commands[n].n_params,
                       params);
    pg_send_sync (conn);

    PGresult *result = pg_read_all (conn, n);
    if (pg_read_sync (conn))
        return result;
    PQclear (result);
    return NULL;
}

/* Begins a transaction: OK, BLOCKED, or `failure`.  It waits a moment for the tables, which VACUUM locks to
 * shorten them, so that a later time-out can only mean a branch.  The planner's statistics of the markers are
 * always out of date. */
static txc_rm_status_t s_begin (txc_rm_conn_t *conn, txc_rm_status_t failure, txc_rm_error_t *error)
{
    static const s_command_t commands[] = {{"BEGIN", 0},
                                           {"SET LOCAL lock_timeout = 1000", 0},
                                           {"LOCK txcoord.branch, txcoord.swept IN ROW EXCLUSIVE MODE", 0},
                                           {"SET LOCAL lock_timeout = 1", 0},
                                           {"SET LOCAL enable_seqscan = off", 0},
                                           {NULL, 0}};
    PGresult *result = s_run_all (conn, NULL, commands, NULL);

    txc_rm_status_t status = TXC_RM_OK;
    if (pg_has_state (result, PG_LOCK_TIMEOUT))
        status = pg_fail_own (error, TXC_RM_BLOCKED, result);
    else if (!pg_ok (result))
        status = pg_fail_own (error, failure, result);
    PQclear (result);
    return status;
}

txc_rm_status_t pg_end_own (txc_rm_conn_t *conn, bool commit, txc_rm_status_t status, txc_rm_error_t *error)
{
    PGresult *result = pg_run (conn, commit ? "COMMIT" : "ROLLBACK");
    if (result == NULL)
        status = pg_fail_lost (conn, error);
    else if (!pg_ok (result))
        status = pg_fail_own (error, TXC_RM_RETRY, result);
    PQclear (result);
    return status;
}

/* --- the secret ------------------------------------------------------------------------- */

/* Each branch has read this table, so maintenance may wait there for a branch that only this agent can end.
 * The query must not queue behind it for long. */
txc_rm_status_t pg_read_secret (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    static const s_command_t commands[] = {{"SELECT set_config('lock_timeout', '200', true)", 0},
                                           {"SELECT high, low FROM txcoord.secret", 0},
                                           {NULL, 0}};
    PGresult *result = s_run_all (conn, "?ii", commands, NULL);

    txc_rm_status_t status = TXC_RM_OK;
    if (result == NULL)
        status = pg_fail_lost (conn, error);
    else if (PQntuples (result) == 1)
        shared_secret_set (&conn->rm->secret, pg_get_int8 (result, 0, 0), pg_get_int8 (result, 0, 1));
    else if (pg_ok (result))
        status = pg_fail (error, TXC_RM_RETRY, TXC_ECONFIG,
                          "the table txcoord.secret is empty: run txctl setup in this database");
    else if (!pg_has_state (result, PG_LOCK_TIMEOUT))
        status = pg_fail_own (error, TXC_RM_RETRY, result);
    PQclear (result);
    return status;
}

/* --- settle ----------------------------------------------------------------------------- */

static txc_rm_status_t s_settled (txc_rm_conn_t *conn, const PGresult *result, txc_rm_error_t *error)
{
    if (result == NULL)
        return pg_fail_lost (conn, error);
    if (!pg_ok (result))
        return pg_fail_own (error, pg_has_state (result, PG_LOCK_TIMEOUT) ? TXC_RM_BLOCKED : TXC_RM_RETRY,
                            result);

    const char *state = PQgetvalue (result, 0, 0);
    if (PQgetisnull (result, 0, 0))
        return pg_fail (error, TXC_RM_RETRY, TXC_ERM, "the table of the markers is busy");
    if (strcmp (state, "held") == 0)
        return pg_fail (error, TXC_RM_HELD, TXC_ERM, "a transaction that is open or prepared has the marker");
    if (strcmp (state, "committed") == 0)
        return TXC_RM_OK;

    /* The answer of this commit was lost, so its session may not have waited for the standby.  Unlike a
     * prepared branch, it could not be repeated after a failover. */
    if (strcmp (state, "one-phase") == 0) {
        txc_rm_status_t status = pg_await_standby (conn, error);
        return status == TXC_RM_OK ? TXC_RM_ALONE : status;
    }
    return pg_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "the branch has not committed");
}

txc_rm_status_t pg_settle (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool refuse, txc_rm_error_t *error)
{
    static const s_command_t commands[] = {
        {"SELECT txcoord.settle($1, $2, $3, $4, $5, $6)", PG_KEY_PARAMS + 1}, {NULL, 0}};
    txc_rm_status_t status = pg_require_idle (conn, error);
    if (status != TXC_RM_OK)
        return status;

    pg_key_text_t text;
    const char *params[] = {[PG_KEY_PARAMS] = refuse ? "t" : "f"};
    pg_key_params (key, &text, params);

    /* txcoord.settle inserts the marker for a moment.  A concurrent call would take that lock for the
     * branch's, so the calls take turns.  A call with `refuse` does not: it may wait for a standby, and is
     * never about a prepared branch.  Tokens are odd, so without the division only half of the mutexes would
     * be used. */
    pthread_mutex_t *turn = &conn->rm->settling[key->token / 2 % PG_SETTLING];
    if (!refuse)
        pthread_mutex_lock (turn);
    PGresult *result = s_run_all (conn, "1N", commands, params);
    if (!refuse)
        pthread_mutex_unlock (turn);

    status = s_settled (conn, result, error);
    PQclear (result);
    return status;
}

/* --- the list --------------------------------------------------------------------------- */

static txc_rm_status_t s_read_cursor (txc_rm_conn_t *conn, const char *rm, txc_rm_cursor_t *cursor,
                                      txc_rm_error_t *error)
{
    PGresult *result;
    txc_rm_status_t status = pg_query_rows (conn, "?iiibb",
                                            "SELECT round, replica, slot, gap, rm <> $1 FROM txcoord.swept "
                                            "WHERE rm = $1 OR slot <> 0 ORDER BY 5 LIMIT 1",
                                            1, &rm, &result, error);

    *cursor = (txc_rm_cursor_t){0};
    if (PQntuples (result) == 1 && pg_is_true (result, 4))
        cursor->is_foreign = true;
    else if (PQntuples (result) == 1)
        *cursor = (txc_rm_cursor_t){.round = pg_get_int8 (result, 0, 0),
                                    .replica = (uint32_t) pg_get_int8 (result, 0, 1),
                                    .slot = pg_get_int8 (result, 0, 2),
                                    .gap = pg_is_true (result, 3)};
    PQclear (result);
    return status;
}

/* The numbers of txc_rm_marker_kind_t are a part of the plugin interface, so the queries can spell them. */
_Static_assert(TXC_RM_MARKER_COMMITTED == 1 && TXC_RM_MARKER_ONE_PHASE == 2 && TXC_RM_MARKER_LOST == 3 &&
                   TXC_RM_MARKER_UNSURE == 4 && TXC_RM_MARKER_HEURISTIC == 5 && TXC_RM_MARKER_REPAIRED == 7,
               "the queries know the kinds by their numbers");

/* All rows of the table, found by the two parameters of s_live_params.  OFFSET keeps the conditions of the
 * outer query away, for which the planner could choose the primary key. */
#define S_LIVE(from, below)                                                                                  \
    "(SELECT ctid, * FROM txcoord.branch WHERE xid >= " from "::xid8 UNION ALL"                              \
    " SELECT ctid, * FROM txcoord.branch WHERE xid = ANY (" below "::xid8[]) OFFSET 0)"

static void s_live_params (const txc_rm_conn_t *conn, const char *params[2])
{
    params[0] = conn->live_below ? conn->live_from : "0";
    params[1] = conn->live_below ? conn->live_below : "{}";
}

/* clang-format off */
static const s_command_t s_find_live[] = {
    {"BEGIN", 0},
    {"SET LOCAL lock_timeout = 1000", 0},
    {"SET LOCAL enable_seqscan = off", 0},
    {"SELECT pg_snapshot_xmax(now), ARRAY(SELECT pg_snapshot_xip(now) UNION"
     " SELECT xid FROM " S_LIVE ("$1", "$2") " b WHERE xid < pg_snapshot_xmax(now)) FROM pg_current_snapshot() now", 2},
    {NULL, 0}};

/* The leader needs all committed markers, so lost ones come last: an old backup can have very many of these.
 * The order is complete, because an operator sees and repairs only the beginning of a long list. */
static const s_command_t s_list_live[] = {
    {"WITH b AS MATERIALIZED " S_LIVE ("$1", "$2")
     " SELECT session, n, token, mode, CASE state WHEN 'committed' THEN 1 WHEN 'lost' THEN 3 ELSE 4 END AS kind"
     " FROM b WHERE rm = $3 AND state IN ('committed', 'lost', 'unsure')"
     " UNION ALL SELECT session, 0, 0, min(mode), 2 FROM b WHERE rm = $3 AND state = 'one-phase' GROUP BY session"
     " ORDER BY kind, session, n, token LIMIT $4", 4},
    {NULL, 0}};
/* clang-format on */

/* Begins a transaction, and returns the rows of s_list_live, or the failure as s_run_all does. */
static PGresult *s_read_markers (txc_rm_conn_t *conn, const char *rm, const char *max)
{
    const char *params[] = {NULL, NULL, rm, max};
    s_live_params (conn, params);
    PGresult *live = s_run_all (conn, "1it", s_find_live, params);
    if (PQntuples (live) != 1)
        return live;

    free (conn->live_below);
    copy_text (conn->live_from, sizeof conn->live_from, PQgetvalue (live, 0, 0));
    conn->live_below = mem_strdup (PQgetvalue (live, 0, 1));
    PQclear (live);
    s_live_params (conn, params);
    return s_run_all (conn, "*iiini", s_list_live, params);
}

txc_rm_status_t pg_list_markers (txc_rm_conn_t *conn, uint64_t rm, txc_rm_cursor_t *cursor, uint32_t max,
                                 txc_rm_marker_fn *found, void *arg, txc_rm_error_t *error)
{
    char numbers[2][PG_NUMBER_SIZE];
    txc_rm_status_t status = s_read_cursor (conn, pg_int8 (rm, numbers[0]), cursor, error);
    if (status != TXC_RM_OK)
        return status;

    if (cursor_needs_all_markers (&conn->cursor, cursor)) {
        free (conn->live_below);
        conn->live_below = NULL;
    }
    conn->cursor = *cursor;
    if (found == NULL)
        return TXC_RM_OK;

    PGresult *result = s_read_markers (conn, numbers[0], pg_int8 (max, numbers[1]));
    if (pg_has_state (result, PG_LOCK_TIMEOUT))
        status = pg_fail_own (error, TXC_RM_BLOCKED, result);
    else if (!pg_ok (result))
        status = pg_fail_own (error, TXC_RM_RETRY, result);
    status = pg_end_own (conn, status == TXC_RM_OK, status, error);

    for (int row = 0; row < PQntuples (result); row++)
        found (arg, &(txc_rm_marker_t){.key = {.rm = rm,
                                               .session = pg_get_int8 (result, row, 0),
                                               .n = pg_get_int8 (result, row, 1),
                                               .token = pg_get_int8 (result, row, 2),
                                               .mode = PQgetvalue (result, row, 3)[0]},
                                       .kind = (txc_rm_marker_kind_t) pg_get_int8 (result, row, 4)});
    PQclear (result);
    return status;
}

/* --- sweep ------------------------------------------------------------------------------ */

/* Moves the cursor: OK, RETRY, ERROR.  A list is right only for the cursor that it was made for.  If it were
 * carried out twice, all its markers would be missing, and so be called lost.
 *
 * The sweep does not wait for a synchronous standby.  A standby that lacks it still has the markers and the
 * cursor before it.  A waiting session would stop the agent's scans, and keep the lock of a dead agent. */
static txc_rm_status_t s_move (txc_rm_conn_t *conn, uint64_t rm, const txc_rm_cursor_t *from,
                               const txc_rm_cursor_t *to, txc_rm_error_t *error)
{
    enum { PARAMS = 9 };
    static const s_command_t commands[] = {
        {"SET LOCAL synchronous_commit = local", 0},
        {"INSERT INTO txcoord.swept (rm) VALUES ($1) ON CONFLICT DO NOTHING", 1},
        {"UPDATE txcoord.swept SET (round, replica, slot, gap) = ($6, $7, $8, $9)"
         " WHERE (rm, round, replica, slot, gap) = ($1, $2, $3, $4, $5) RETURNING true",
         PARAMS},
        {NULL, 0}};
    const uint64_t numbers[PARAMS] = {rm,        from->round, from->replica, from->slot, from->gap,
                                      to->round, to->replica, to->slot,      to->gap};
    char texts[PARAMS][PG_NUMBER_SIZE];
    const char *params[PARAMS];
    for (int i = 0; i < PARAMS; i++)
        params[i] = pg_int8 (numbers[i], texts[i]);

    PGresult *result = s_run_all (conn, "?b", commands, params);
    txc_rm_status_t status = TXC_RM_OK;
    if (pg_has_state (result, PG_LOCK_TIMEOUT))
        status = pg_fail (error, TXC_RM_RETRY, TXC_ERM, "another session is moving the cursor");
    else if (!pg_ok (result))
        status = pg_fail_own (error, TXC_RM_ERROR, result);
    else if (PQntuples (result) == 0)
        status = pg_fail (error, TXC_RM_RETRY, TXC_ERM, "the cursor has moved since the list was made");
    PQclear (result);
    return status;
}

enum { S_SESSIONS, S_NS, S_TOKENS, S_MODES, S_KINDS, S_COLUMNS };

/* Returns one column of the markers as the text of an array.  The caller frees it. */
static char *s_array (const txc_rm_marker_t *markers, uint32_t n, int column)
{
    char *text = mem_alloc (((size_t) n + 1) * PG_NUMBER_SIZE);
    char *end = text;
    for (uint32_t i = 0; i < n; i++) {
        const txc_rm_key_t *key = &markers[i].key;
        const uint64_t values[S_COLUMNS] = {key->session, key->n, key->token, (unsigned char) key->mode,
                                            markers[i].kind};
        *end++ = i ? ',' : '{';
        end += strlen (pg_int8 (values[column], end));
    }

    strcpy (end, "}");
    return text;
}

#define S_LIST                                                                                               \
    " unnest($2::int8[], $3::int8[], $4::int8[], $5::int4[], $6::int4[]) k (session, n, token, mode, kind)"

/* The rows b for which both conditions hold with some entry k.  The subquery makes the server look each entry
 * up in the index.  With a join, it could compare each entry with each row of a table that it takes for
 * empty. */
#define S_ROWS(entry, row)                                                                                   \
    " WHERE ctid = ANY (ARRAY(SELECT unnest(ARRAY(SELECT ctid FROM txcoord.branch b"                         \
    " WHERE b.rm = $1 AND b.session = k.session AND " row ")) FROM" S_LIST " WHERE " entry "))"
#define S_SAME_KEY "b.n = k.n AND b.token = k.token"

/* The numbers are unsigned: with their highest bits flipped, they compare as signed ones. */
#define S_BELOW "b.n # (1::int8 << 63) < k.n # (1::int8 << 63)"

#define S_DELETE_LISTED                                                                                      \
    "DELETE FROM txcoord.branch" S_ROWS ("kind IN (1, 4, 5, 7)",                                             \
                                         S_SAME_KEY " AND (b.state = 'committed' OR k.kind = 7)")

/* clang-format off */
#define S_DELETE_ONE_PHASE                                                                             \
    "DELETE FROM txcoord.branch WHERE ctid = ANY (ARRAY(SELECT b.ctid FROM " S_LIVE ("$7", "$8") " b"  \
    " JOIN" S_LIST " USING (session) WHERE b.rm = $1 AND kind = 2 AND b.state = 'one-phase' AND " S_BELOW "))"
/* clang-format on */

enum { S_LIST_PARAMS = 1 + S_COLUMNS };

/* Almost always all markers are there, which one DELETE shows.  Otherwise it is undone.  An INSERT then first
 * writes "lost" or "unsure" for each missing marker, because after the DELETE all would be missing.  The
 * marker of a prepared branch makes this INSERT time out, which stops the sweep.  The numbers in the SQL are
 * those of txc_rm_marker_kind_t. */
static PGresult *s_delete_listed (txc_rm_conn_t *conn, uint32_t n, const char *const *params)
{
    static const s_command_t quickly[] = {
        {"SAVEPOINT listed", 0}, {S_DELETE_LISTED, S_LIST_PARAMS}, {NULL, 0}};
    static const s_command_t carefully[] = {
        {"ROLLBACK TO listed", 0},
        {"INSERT INTO txcoord.branch SELECT $1, session, n, token, chr(mode),"
         " CASE kind WHEN 1 THEN 'lost' ELSE 'unsure' END FROM" S_LIST
         " WHERE kind IN (1, 4) ON CONFLICT DO NOTHING",
         S_LIST_PARAMS},
        {"UPDATE txcoord.branch SET state = 'lost'" S_ROWS ("kind IN (1, 4)",
                                                            S_SAME_KEY " AND b.state = 'refused'"),
         S_LIST_PARAMS},
        {S_DELETE_LISTED, S_LIST_PARAMS},
        {NULL, 0}};
    PGresult *result = s_run_all (conn, NULL, quickly, params);
    if (!pg_ok (result) || strtoul (PQcmdTuples (result), NULL, 10) == n)
        return result;

    PQclear (result);
    return s_run_all (conn, NULL, carefully, params);
}

/* Carries out the list: OK, RETRY, ERROR. */
static txc_rm_status_t s_carry_out (txc_rm_conn_t *conn, uint64_t rm, uint32_t n,
                                    const txc_rm_marker_t *markers, txc_rm_error_t *error)
{
    static const s_command_t delete_one_phase[] = {
        {"SET LOCAL enable_nestloop = off", 0}, {S_DELETE_ONE_PHASE, S_LIST_PARAMS + 2}, {NULL, 0}};
    char number[PG_NUMBER_SIZE], *arrays[S_COLUMNS];
    const char *params[S_LIST_PARAMS + 2] = {pg_int8 (rm, number)};
    s_live_params (conn, params + S_LIST_PARAMS);
    for (int i = 0; i < S_COLUMNS; i++)
        params[1 + i] = arrays[i] = s_array (markers, n, i);

    uint32_t one_phase = 0;
    for (uint32_t i = 0; i < n; i++)
        if (markers[i].kind == TXC_RM_MARKER_ONE_PHASE)
            one_phase++;

    PGresult *result = s_delete_listed (conn, n - one_phase, params);
    if (pg_ok (result) && one_phase > 0) {
        PQclear (result);
        result = s_run_all (conn, NULL, delete_one_phase, params);
    }

    txc_rm_status_t status = TXC_RM_OK;
    if (pg_has_state (result, PG_LOCK_TIMEOUT))
        status = pg_fail (error, TXC_RM_RETRY, TXC_ERM, "a branch of the list is still prepared");
    else if (!pg_ok (result))
        status = pg_fail_own (error, TXC_RM_ERROR, result);

    PQclear (result);
    for (int i = 0; i < S_COLUMNS; i++)
        free (arrays[i]);
    return status;
}

txc_rm_status_t pg_sweep (txc_rm_conn_t *conn, uint64_t rm, const txc_rm_cursor_t *from,
                          const txc_rm_cursor_t *to, uint32_t n, const txc_rm_marker_t *markers,
                          txc_rm_error_t *error)
{
    txc_rm_status_t status = pg_require_idle (conn, error);
    if (status != TXC_RM_OK)
        return status;

    status = s_begin (conn, TXC_RM_ERROR, error);
    if (status == TXC_RM_OK)
        status = s_move (conn, rm, from, to, error);
    if (status == TXC_RM_OK && n > 0)
        status = s_carry_out (conn, rm, n, markers, error);
    return pg_end_own (conn, status == TXC_RM_OK, status, error);
}
