/* SPDX-License-Identifier: Apache-2.0 */
/*
 * mem_participants.c - the participants of three-phase commits in the in-memory resource manager.
 *
 * A row is a pair of words, in memory as in the file:
 *
 *     CLUSTER:SESSION:N:TOKEN  MODE:ELECTED:ATTEMPT:READERS:ATTEMPTED:OUTCOME:ROSTER
 *
 * The numbers and the bytes of the roster are hexadecimal.
 */
#include "config.h"

#include "mem.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "base/check.h"
#include "base/id.h"
#include "base/mem.h"

enum { WORD_SIZE = 96 };

static uint64_t s_hash (const char *key)
{
    return mix64 (digest64 (0, key, strlen (key)));
}

static mem_row_t *s_find (const txc_rm_t *rm, const char *key)
{
    for (hash_node_t *node = hash_first (&rm->participants, s_hash (key)); node; node = hash_next (node))
        if (strcmp (CONTAINER (node, mem_row_t, node)->key, key) == 0)
            return CONTAINER (node, mem_row_t, node);
    return NULL;
}

static void s_remove (txc_rm_t *rm, mem_row_t *row)
{
    hash_remove (&rm->participants, &row->node);
    free (row->key);
    free (row->value);
    free (row);
}

void mem_participants_apply (txc_rm_t *rm, char *words)
{
    char *rest;
    for (char *key = strtok_r (words, " ", &rest); key; key = strtok_r (NULL, " ", &rest)) {
        const char *value = strtok_r (NULL, " ", &rest);
        mem_row_t *row = s_find (rm, key);
        if (row)
            s_remove (rm, row);
        if (!value || strcmp (value, "-") == 0)
            continue;
        row = mem_calloc (1, sizeof *row);
        row->key = mem_strdup (key);
        row->value = mem_strdup (value);
        hash_add (&rm->participants, &row->node, s_hash (key));
    }
}

void mem_participants_free (txc_rm_t *rm)
{
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (&rm->participants, &cursor); node;
         node = hash_step (&rm->participants, &cursor))
        s_remove (rm, CONTAINER (node, mem_row_t, node));
    hash_fini (&rm->participants);
}

/* --- reading ------------------------------------------------------------------------------------- */

static void s_tell (const mem_row_t *stored, txc_rm_participant_fn *found, void *arg)
{
    txc_rm_participant_t row;
    unsigned attempted, outcome;
    int used;
    int n = sscanf (stored->key, "%" SCNx64 ":%" SCNx64 ":%" SCNx64 ":%" SCNx64, &row.cluster, &row.session,
                    &row.n, &row.token);
    n += sscanf (stored->value, "%c:%" SCNx64 ":%" SCNx64 ":%" SCNx32 ":%x:%x:%n", &row.mode,
                 &row.state.elected, &row.state.attempt, &row.state.readers, &attempted, &outcome, &used);
    ASSERT (n == 10);
    row.state.attempted = (txc_rm_direction_t) attempted;
    row.state.outcome = (txc_rm_direction_t) outcome;
    buffer_t roster = {0};
    unsigned char byte;
    for (const char *at = stored->value + used; sscanf (at, "%2hhx", &byte) == 1; at += 2)
        buffer_add (&roster, &byte, 1);
    row.roster = (const char *) roster.bytes;
    row.roster_size = roster.size;
    found (arg, &row);
    free (roster.bytes);
}

txc_rm_status_t mem_participants_read (txc_rm_conn_t *conn, txc_rm_participant_fn *found, void *arg,
                                       txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    const hash_t *rows = &conn->rm->participants;
    hash_cursor_t cursor;
    for (hash_node_t *node = hash_begin (rows, &cursor); node; node = hash_step (rows, &cursor))
        s_tell (CONTAINER (node, mem_row_t, node), found, arg);
    return mem_leave (conn, TXC_RM_OK);
}

/* --- writing ------------------------------------------------------------------------------------- */

static void s_format_state (char word[WORD_SIZE], char mode, const txc_rm_participant_state_t *state)
{
    snprintf (word, WORD_SIZE, "%c:%" PRIx64 ":%" PRIx64 ":%" PRIx32 ":%x:%x:", mode, state->elected,
              state->attempt, state->readers, state->attempted, state->outcome);
}

static void s_add_text (buffer_t *words, const char *text)
{
    buffer_add (words, text, strlen (text));
}

/* Appends the words of a change.  Returns false if the row is not as the change requires. */
static bool s_plan (const txc_rm_t *rm, const txc_rm_change_t *change, buffer_t *words)
{
    const txc_rm_participant_t *row = &change->row;
    char key[WORD_SIZE], state[WORD_SIZE];
    snprintf (key, sizeof key, "%" PRIx64 ":%" PRIx64 ":%" PRIx64 ":%" PRIx64, row->cluster, row->session,
              row->n, row->token);
    s_format_state (state, row->mode, &change->before);
    const mem_row_t *stored = s_find (rm, key);
    bool is_as_before = stored && strncmp (stored->value, state, strlen (state)) == 0;
    if ((change->kind == TXC_RM_INSERT && stored) || (change->kind == TXC_RM_UPDATE && !is_as_before))
        return false;

    s_add_text (words, key);
    if (change->kind == TXC_RM_DELETE) {
        s_add_text (words, " - ");
        return true;
    }
    s_format_state (state, row->mode, &row->state);
    s_add_text (words, " ");
    s_add_text (words, state);
    for (size_t i = 0; i < row->roster_size; i++) {
        char digits[3];
        snprintf (digits, sizeof digits, "%02x", (unsigned char) row->roster[i]);
        s_add_text (words, digits);
    }
    s_add_text (words, " ");
    return true;
}

txc_rm_status_t mem_participants_write (txc_rm_conn_t *conn, uint32_t n, const txc_rm_change_t *changes,
                                        txc_rm_error_t *error)
{
    if (!mem_enter (conn, error))
        return TXC_RM_LOST;
    txc_rm_t *rm = conn->rm;
    buffer_t words = {0};
    bool is_possible = rm->lock != 0 && conn->lock == rm->lock;
    for (uint32_t i = 0; is_possible && i < n; i++)
        is_possible = s_plan (rm, &changes[i], &words);
    buffer_add (&words, "", 1);

    txc_rm_status_t status = TXC_RM_OK;
    if (!is_possible)
        status = mem_fail (error, TXC_RM_RETRY, TXC_ERM, "40001", "a row or the agent's lock has changed");
    else if (!mem_file_participants (rm, (const char *) words.bytes))
        status = mem_fail (error, TXC_RM_RETRY, TXC_ERM, "58030", "the store's file cannot be written");
    else
        mem_participants_apply (rm, (char *) words.bytes);
    free (words.bytes);
    return mem_leave (conn, status);
}
