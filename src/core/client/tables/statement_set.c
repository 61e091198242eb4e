/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/statement_set.h"

#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

statement_set_t *statement_set_new (set_form_t form, int room)
{
    statement_set_t *self = calloc (1, sizeof *self);
    if (!self)
        return NULL;

    self->form = form;
    self->all = calloc ((size_t) room, sizeof *self->all);
    self->results = form.wants_results ? calloc ((size_t) room, sizeof *self->results) : NULL;
    if (!self->all || (form.wants_results && !self->results))
        statement_set_destroy (&self);
    return self;
}

void statement_set_destroy (statement_set_t **self_p)
{
    statement_set_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;

    for (int i = 0; i < self->n; i++) {
        blob_destroy (&self->all[i].body);
        if (self->results)
            self->form.codec->rows_destroy (&self->results[i]);
    }
    for (int i = 0; i < self->n_parts; i++)
        blob_destroy (&self->parts[i].body);

    free (self->all);
    free (self->results);
    free (self->parts);
    free (self);
}

int statement_set_add (statement_set_t *self, const char *rm, blob_t *body, bool is_last, errinfo_t *error)
{
    encoded_statement_t *added = &self->all[self->n++];
    added->body = body;
    self->size += blob_size (body);

    int at = 0;
    while (at < self->n_rms && strcmp (self->rms[at], rm) != 0)
        at++;
    if (at == BRANCHES_MAX)
        return error_set (error, TXC_ELIMIT, "a transaction has at most %d branches", BRANCHES_MAX);
    if (self->has_ended[at])
        return error_set (error, TXC_EINVAL,
                          "an earlier statement of the list is marked as the last one for \"%s\"", rm);

    if (at == self->n_rms)
        copy_text (self->rms[self->n_rms++], sizeof *self->rms, rm);
    added->rm = (uint8_t) at;
    self->has_ended[at] = added->is_last = is_last;
    return TXC_OK;
}

/* --- parts ------------------------------------------------------------------------ */

/* Returns the end of the longest part that begins with the statement `first`, in a list that is not grouped.
 */
static int s_end_of_part (const statement_set_t *self, int first)
{
    size_t size = blob_size (self->all[first].body);
    int end = first + 1;
    for (; end < self->n && end - first < STATEMENT_LIST_MAX; end++) {
        size += blob_size (self->all[end].body);
        if (self->all[end].rm != self->all[first].rm || size > STATEMENT_LIST_BYTES)
            break;
    }
    return end;
}

/* True if the statements of each resource manager fit into one message. */
static bool s_can_group (const statement_set_t *self)
{
    size_t sizes[BRANCHES_MAX] = {0};
    int counts[BRANCHES_MAX] = {0};
    for (int i = 0; i < self->n; i++) {
        int rm = self->all[i].rm;
        sizes[rm] += blob_size (self->all[i].body);
        if (++counts[rm] > STATEMENT_LIST_MAX || sizes[rm] > STATEMENT_LIST_BYTES)
            return false;
    }
    return true;
}

/* A body that is too large for a message is divided into pieces of this size.  The last one can be twice as
 * large, so that a body of a little more needs no further message. */
enum { UPLOAD_BYTES = STATEMENT_LIST_BYTES };

/* Adds a part like `whole` for each piece of the bytes.  Only the last of them has the results.  False: there
 * is no memory. */
static bool s_add_pieces (statement_set_t *self, statement_part_t whole, piece_t rest)
{
    for (; rest.size >= 2 * UPLOAD_BYTES; rest.size -= UPLOAD_BYTES) {
        piece_t piece = rest;
        piece.size = UPLOAD_BYTES;
        if (piece.kind == PIECE_LAST_DATA)
            piece.kind = PIECE_DATA;
        rest.data = (const char *) rest.data + UPLOAD_BYTES;

        blob_t *body = self->form.codec->piece_pack (piece);
        if (!body)
            return false;
        self->parts[self->n_parts++] =
            (statement_part_t){.rm = whole.rm, .first = whole.first, .end = whole.first, .body = body};
    }

    whole.body = self->form.codec->piece_pack (rest);
    self->parts[self->n_parts++] = whole;
    return whole.body != NULL;
}

/* Returns the body of a part with these statements.  `bodies` has room for one more.  NULL: there is no
 * memory. */
static blob_t *s_join (const statement_set_t *self, const statement_part_t *part, blob_t **bodies)
{
    const body_codec_t *codec = self->form.codec;
    int n = part->n;

    /* No request can follow a branch's last statement, neither for further rows nor for a savepoint. */
    if (part->has_last_flag || self->form.kind == SET_AT_COMMIT)
        return codec->statement_list_join (n, bodies);

    /* If a list with several resource managers fails, one savepoint cannot undo it. */
    statement_options_t options = {.takes_pieces = self->form.kind != SET_WHOLE,
                                   .takes_failure = self->n_rms == 1};
    bodies[n] = codec->statement_options_pack (options);
    blob_t *joined = bodies[n] ? codec->statement_list_join (n + 1, bodies) : NULL;
    blob_destroy (&bodies[n]);
    return joined;
}

/* False: there is no memory. */
static bool s_add_part (statement_set_t *self, int rm, int first, int end)
{
    statement_part_t part = {.rm = rm, .first = first, .end = end};
    blob_t *bodies[STATEMENT_LIST_MAX + 1];
    for (int i = first; i < end; i++) {
        if (self->all[i].rm != rm)
            continue;
        bodies[part.n++] = self->all[i].body;
        part.has_last_flag = self->all[i].is_last;
    }

    blob_t *body = s_join (self, &part, bodies);

    /* A large list must not be in memory twice. */
    for (int i = first; i < end; i++)
        if (self->all[i].rm == rm)
            blob_destroy (&self->all[i].body);

    size_t size = blob_size (body);
    if (size <= STATEMENT_MAX) {
        part.body = body;
        self->parts[self->n_parts++] = part;
        return body != NULL;
    }

    bool is_added = s_add_pieces (self, part, (piece_t){PIECE_STATEMENTS, blob_data (body), size, size});
    blob_destroy (&body);
    return is_added;
}

static void s_mark_last_parts (statement_set_t *self)
{
    bool has_later_part[BRANCHES_MAX] = {false};
    for (statement_part_t *part = self->parts + self->n_parts; part-- > self->parts;) {
        part->is_last_of_rm = !has_later_part[part->rm];
        has_later_part[part->rm] = true;
    }
}

bool statement_set_divide (statement_set_t *self)
{
    self->is_grouped = self->form.may_group && s_can_group (self);
    self->parts = malloc (((size_t) self->n + self->size / UPLOAD_BYTES) * sizeof *self->parts);
    if (!self->parts)
        return false;

    for (int rm = 0; self->is_grouped && rm < self->n_rms; rm++)
        if (!s_add_part (self, rm, 0, self->n))
            return false;

    for (int first = 0, end; !self->is_grouped && first < self->n; first = end) {
        end = s_end_of_part (self, first);
        if (!s_add_part (self, self->all[first].rm, first, end))
            return false;
    }

    s_mark_last_parts (self);
    return true;
}

statement_set_t *statement_set_new_piece (set_form_t form, const char *rm, piece_t piece)
{
    statement_set_t *self = statement_set_new (form, 1);
    if (!self)
        return NULL;

    statement_set_add (self, rm, NULL, false, NULL);
    self->size = piece.size;
    self->parts = malloc ((1 + piece.size / UPLOAD_BYTES) * sizeof *self->parts);
    statement_part_t part = {.end = 1, .n = piece.kind == PIECE_DATA ? 0 : 1};
    if (!self->parts || !s_add_pieces (self, part, piece))
        statement_set_destroy (&self);
    return self;
}

/* --- batches ----------------------------------------------------------------------- */

/* Adds the next part, which joins the corresponding parts of the sets.  False: there is no memory. */
static bool s_merge_part (statement_set_t *self, int n, statement_set_t *const *sets)
{
    statement_part_t part = sets[0]->parts[self->n_parts];
    blob_t *bodies[STATEMENT_LIST_MAX];
    bodies[0] = part.body;
    for (int i = 1; i < n; i++) {
        const statement_part_t *other = &sets[i]->parts[self->n_parts];
        bodies[i] = other->body;
        part.n += other->n;
        part.end = self->n;
    }

    part.body = self->form.codec->statement_list_join (n, bodies);
    self->parts[self->n_parts++] = part;
    return part.body != NULL;
}

statement_set_t *statement_set_merge (int n, statement_set_t *const *sets)
{
    int room = 0;
    for (int i = 0; i < n; i++)
        room += sets[i]->n;
    statement_set_t *self = statement_set_new (sets[0]->form, room);
    if (!self)
        return NULL;

    for (int i = 0; i < n; i++) {
        memcpy (self->all + self->n, sets[i]->all, (size_t) sets[i]->n * sizeof *self->all);
        self->n += sets[i]->n;
    }
    self->is_grouped = sets[0]->is_grouped;
    self->n_rms = sets[0]->n_rms;
    memcpy (self->rms, sets[0]->rms, sizeof self->rms);

    self->parts = malloc ((size_t) sets[0]->n_parts * sizeof *self->parts);
    bool has_memory = self->parts != NULL;
    while (has_memory && self->n_parts < sets[0]->n_parts)
        has_memory = s_merge_part (self, n, sets);
    if (!has_memory)
        statement_set_destroy (&self);
    return self;
}

int statement_set_index (const statement_set_t *self, const statement_part_t *part, uint32_t number)
{
    for (int i = part->first; i < part->end && number > 0; i++)
        if (self->all[i].rm == part->rm && --number == 0)
            return i;
    return -1;
}
