/* SPDX-License-Identifier: Apache-2.0 */
/* mem_markers.c - the markers and cursors of the in-memory resource manager. */
#include "config.h"

#include "mem.h"

#include <stdlib.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

#define EACH_MARKER(rm, at, cursor)                                                                          \
    for (hash_node_t *at = hash_begin (&(rm)->markers, &cursor); at; at = hash_step (&(rm)->markers, &cursor))

/* --- the tables ---------------------------------------------------------------- */

static uint64_t s_hash (const txc_rm_key_t *key)
{
    return mix64 (mix64 (mix64 (key->rm ^ key->token) ^ key->session) ^ key->n);
}

mem_marker_t *mem_marker_find (const txc_rm_t *rm, const txc_rm_key_t *key)
{
    for (hash_node_t *node = hash_first (&rm->markers, s_hash (key)); node; node = hash_next (node)) {
        mem_marker_t *marker = CONTAINER (node, mem_marker_t, node);
        if (marker->key.rm == key->rm && marker->key.session == key->session && marker->key.n == key->n &&
            marker->key.token == key->token)
            return marker;
    }
    return NULL;
}

mem_marker_t *mem_marker_put (txc_rm_t *rm, const txc_rm_key_t *key, mem_mark_t state)
{
    mem_marker_t *marker = mem_marker_find (rm, key);
    if (state == MEM_MARK_NONE) {
        if (marker)
            hash_remove (&rm->markers, &marker->node);
        free (marker);
        return NULL;
    }
    if (!marker) {
        marker = mem_calloc (1, sizeof *marker);
        marker->key = *key;
        hash_add (&rm->markers, &marker->node, s_hash (key));
    }
    marker->state = state;
    return marker;
}

txc_rm_cursor_t *mem_cursor (txc_rm_t *rm, uint64_t key)
{
    LIST_EACH (&rm->cursors, at) {
        if (CONTAINER (at, mem_cursor_t, node)->rm == key)
            return &CONTAINER (at, mem_cursor_t, node)->cursor;
    }
    mem_cursor_t *added = mem_calloc (1, sizeof *added);
    added->rm = key;
    list_append (&rm->cursors, &added->node);
    return &added->cursor;
}

void mem_markers_free (txc_rm_t *rm)
{
    hash_cursor_t cursor;
    EACH_MARKER (rm, at, cursor) {
        hash_remove (&rm->markers, at);
        free (CONTAINER (at, mem_marker_t, node));
    }
    hash_fini (&rm->markers);
    LIST_EACH (&rm->cursors, at) {
        free (CONTAINER (at, mem_cursor_t, node));
    }
}

static bool s_enter (txc_rm_conn_t *conn, txc_rm_error_t *error)
{
    ASSERT (conn->account == TXC_RM_RECOVERY);
    return mem_enter (conn, error);
}

static txc_rm_status_t s_cannot_write (txc_rm_error_t *error)
{
    return mem_fail (error, TXC_RM_RETRY, TXC_ERM, "58030", "the store's file cannot be written");
}

/* --- settle -------------------------------------------------------------------- */

static txc_rm_status_t s_settle_locked (txc_rm_t *rm, const txc_rm_key_t *key, bool refuse,
                                        txc_rm_error_t *error)
{
    const mem_marker_t *marker = mem_marker_find (rm, key);
    if (marker && marker->holder)
        return mem_fail (error, TXC_RM_HELD, TXC_ERM, "55P03", "the branch has not ended");
    if (marker && (marker->state == MEM_MARK_COMMITTED || marker->state == MEM_MARK_ONE_PHASE))
        return marker->state == MEM_MARK_ONE_PHASE ? TXC_RM_ALONE : TXC_RM_OK;
    if (!marker && refuse) {
        if (!mem_file_marker (rm, &(mem_marker_t){.key = *key, .state = MEM_MARK_REFUSED}))
            return s_cannot_write (error);
        mem_marker_put (rm, key, MEM_MARK_REFUSED);
    }
    return mem_fail (error, TXC_RM_ABSENT, TXC_ENOTA, "42704", "the branch has not committed");
}

static txc_rm_status_t s_settle (txc_rm_conn_t *conn, const txc_rm_key_t *key, bool refuse,
                                 txc_rm_error_t *error)
{
    return s_enter (conn, error) ? mem_leave (conn, s_settle_locked (conn->rm, key, refuse, error))
                                 : TXC_RM_LOST;
}

/* --- list ------------------------------------------------------------------------ */

/* Adds the session to the list.  Returns false if it was already there. */
static bool s_is_new_session (buffer_t *sessions, uint64_t session)
{
    for (size_t i = 0; i < sessions->size / sizeof session; i++)
        if (((const uint64_t *) (const void *) sessions->bytes)[i] == session)
            return false;
    buffer_add (sessions, &session, sizeof session);
    return true;
}

static txc_rm_status_t s_list_markers (txc_rm_conn_t *conn, uint64_t key, txc_rm_cursor_t *swept,
                                       uint32_t max, txc_rm_marker_fn *found, void *arg,
                                       txc_rm_error_t *error)
{
    static const struct {
        mem_mark_t state;
        txc_rm_marker_kind_t kind;
    } order[] = {{MEM_MARK_COMMITTED, TXC_RM_MARKER_COMMITTED},
                 {MEM_MARK_ONE_PHASE, TXC_RM_MARKER_ONE_PHASE},
                 {MEM_MARK_LOST, TXC_RM_MARKER_LOST},
                 {MEM_MARK_UNSURE, TXC_RM_MARKER_UNSURE}};
    if (!s_enter (conn, error))
        return TXC_RM_LOST;
    *swept = *mem_cursor (conn->rm, key);
    buffer_t sessions = {0};
    hash_cursor_t cursor;
    for (size_t i = 0; found && i < sizeof order / sizeof *order; i++)
        EACH_MARKER (conn->rm, at, cursor) {
            const mem_marker_t *marker = CONTAINER (at, mem_marker_t, node);
            txc_rm_marker_t one = {marker->key, order[i].kind};
            if (max == 0 || marker->holder || marker->key.rm != key || marker->state != order[i].state)
                continue;
            if (marker->state == MEM_MARK_ONE_PHASE && !s_is_new_session (&sessions, marker->key.session))
                continue;
            if (marker->state == MEM_MARK_ONE_PHASE)
                one.key.n = one.key.token = 0;
            found (arg, &one);
            max--;
        }
    free (sessions.bytes);
    return mem_leave (conn, TXC_RM_OK);
}

/* --- sweep ----------------------------------------------------------------------- */

static void s_plan (buffer_t *changes, const txc_rm_key_t *key, mem_mark_t state)
{
    buffer_add (changes, &(mem_marker_t){.key = *key, .state = state}, sizeof (mem_marker_t));
}

static void s_plan_one_phase (txc_rm_t *rm, const txc_rm_key_t *below, buffer_t *changes)
{
    hash_cursor_t cursor;
    EACH_MARKER (rm, at, cursor) {
        const mem_marker_t *marker = CONTAINER (at, mem_marker_t, node);
        bool is_of_session = marker->key.rm == below->rm && marker->key.session == below->session;
        if (is_of_session && marker->state == MEM_MARK_ONE_PHASE && marker->key.n < below->n)
            s_plan (changes, &marker->key, MEM_MARK_NONE);
    }
}

/* Adds the changes for one entry of a sweep.  Returns false if its branch has not ended. */
static bool s_plan_entry (txc_rm_t *rm, const txc_rm_marker_t *entry, buffer_t *changes)
{
    if (entry->kind == TXC_RM_MARKER_ONE_PHASE) {
        s_plan_one_phase (rm, &entry->key, changes);
        return true;
    }
    const mem_marker_t *marker = mem_marker_find (rm, &entry->key);
    if (marker && marker->holder)
        return false;
    mem_mark_t state = marker ? marker->state : MEM_MARK_NONE;
    bool is_missing = state == MEM_MARK_NONE || state == MEM_MARK_REFUSED;
    if (state == MEM_MARK_COMMITTED || entry->kind == TXC_RM_MARKER_REPAIRED)
        s_plan (changes, &entry->key, MEM_MARK_NONE);
    else if (is_missing && entry->kind == TXC_RM_MARKER_COMMITTED)
        s_plan (changes, &entry->key, MEM_MARK_LOST);
    else if (is_missing && entry->kind == TXC_RM_MARKER_UNSURE)
        s_plan (changes, &entry->key, MEM_MARK_UNSURE);
    return true;
}

static txc_rm_status_t s_apply (txc_rm_t *rm, uint64_t key, const txc_rm_cursor_t *to, const buffer_t *plan,
                                txc_rm_error_t *error)
{
    const mem_marker_t *changes = (const mem_marker_t *) (const void *) plan->bytes;
    size_t n = plan->size / sizeof *changes;
    if (!mem_file_swept (rm, key, to, n, changes))
        return s_cannot_write (error);
    for (size_t i = 0; i < n; i++)
        mem_marker_put (rm, &changes[i].key, changes[i].state);
    *mem_cursor (rm, key) = *to;
    return TXC_RM_OK;
}

static txc_rm_status_t s_sweep (txc_rm_conn_t *conn, uint64_t key, const txc_rm_cursor_t *from,
                                const txc_rm_cursor_t *to, uint32_t n, const txc_rm_marker_t *markers,
                                txc_rm_error_t *error)
{
    if (!s_enter (conn, error))
        return TXC_RM_LOST;
    const txc_rm_cursor_t *now = mem_cursor (conn->rm, key);
    if (now->round != from->round || now->replica != from->replica || now->slot != from->slot ||
        now->gap != from->gap)
        return mem_leave (conn, mem_fail (error, TXC_RM_RETRY, TXC_ERM, "40001", "the cursor has moved"));
    buffer_t plan = {0};
    bool have_ended = true;
    for (uint32_t i = 0; have_ended && i < n; i++)
        have_ended = s_plan_entry (conn->rm, &markers[i], &plan);
    txc_rm_status_t status =
        have_ended ? s_apply (conn->rm, key, to, &plan, error)
                   : mem_fail (error, TXC_RM_RETRY, TXC_ERM, "55P03", "a listed branch has not ended");
    free (plan.bytes);
    return mem_leave (conn, status);
}

const txc_rm_markers_t mem_markers = {.settle = s_settle,
                                      .list_markers = s_list_markers,
                                      .sweep = s_sweep,
                                      .read_participants = mem_participants_read,
                                      .write_participants = mem_participants_write};
