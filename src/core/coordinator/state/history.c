/* SPDX-License-Identifier: Apache-2.0 */
#include "core/coordinator/state/history.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum { BLOCK_FULL = 16384, BLOCK_FIRST = 64 };

/* A group is never split between two blocks, and neither are the due entries of a slot. */
typedef struct s_block {
    list_t link;

    /* The slot of the latest entry, and the highest session that the log had at that time. */
    uint64_t last_slot, last_session;
    uint64_t min_session, max_session; /* of all entries */
    uint64_t due;                      /* s_bit of each resource manager that has a due entry here */
    uint32_t count, room;
    past_t *entries; /* of the last block, in the order of slots; NULL in all others */
    blob_t *sealed;  /* sorted by session, n and slot */
} s_block_t;

_Static_assert(sizeof (past_t) == 32, "an hour of commits is millions of these");

static uint64_t s_bit (uint32_t rm)
{
    return UINT64_C (1) << rm % 64;
}

void history_init (history_t *self)
{
    memset (self, 0, sizeof *self);
    list_init (&self->blocks);
}

static void s_remove (history_t *self, s_block_t *block)
{
    ASSERT (self->count >= block->count);
    self->count -= block->count;
    list_remove (&block->link);
    free (block->entries);
    blob_destroy (&block->sealed);
    free (block);
}

void history_fini (history_t *self)
{
    LIST_EACH (&self->blocks, link)
        s_remove (self, CONTAINER (link, s_block_t, link));
    ASSERT (self->count == 0);
    for (uint32_t i = 0; i < self->n_rms; i++)
        free (self->rms[i].unswept.bytes);
    free (self->rms);
}

/* --- resource managers ---------------------------------------------------------- */

const history_rm_t *history_rm (const history_t *self, uint32_t rm)
{
    static const history_rm_t none;
    return rm > 0 && rm <= self->n_rms ? &self->rms[rm - 1] : &none;
}

static history_rm_t *s_rm (history_t *self, uint32_t rm)
{
    ASSERT (rm > 0);
    if (rm > self->n_rms) {
        self->rms = mem_realloc (self->rms, rm * sizeof *self->rms);
        memset (self->rms + self->n_rms, 0, (rm - self->n_rms) * sizeof *self->rms);
        self->n_rms = rm;
    }
    return &self->rms[rm - 1];
}

static past_t *s_unswept (const history_rm_t *rm)
{
    return (past_t *) (void *) rm->unswept.bytes;
}

static size_t s_n_unswept (const history_rm_t *rm)
{
    return rm->unswept.size / sizeof (past_t);
}

/* Returns the index of the first unswept entry after this slot. */
static size_t s_unswept_after (const history_rm_t *rm, uint64_t slot)
{
    size_t low = 0, high = s_n_unswept (rm);
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (s_unswept (rm)[middle].slot <= slot)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

void history_swept (history_t *self, uint32_t number, uint64_t slot)
{
    history_rm_t *rm = s_rm (self, number);
    size_t swept = s_unswept_after (rm, slot);
    rm->swept_slot = slot;
    if (swept == 0)
        return;

    rm->forgotten_slot = s_unswept (rm)[swept - 1].slot;
    buffer_t rest = {0};
    if (swept < s_n_unswept (rm))
        buffer_add (&rest, s_unswept (rm) + swept, (s_n_unswept (rm) - swept) * sizeof (past_t));
    free (rm->unswept.bytes);
    rm->unswept = rest;
}

size_t history_count_unswept (const history_t *self, uint32_t number, uint64_t slot)
{
    const history_rm_t *rm = history_rm (self, number);
    return s_n_unswept (rm) - s_unswept_after (rm, slot);
}

bool history_is_unswept (const history_t *self, uint32_t number, uint64_t session, uint64_t n, uint64_t token)
{
    const history_rm_t *rm = history_rm (self, number);
    for (size_t i = 0; i < s_n_unswept (rm); i++) {
        const past_t *past = &s_unswept (rm)[i];
        bool is_committed = past->due == DUE_COMMITTED || past->due == DUE_UNSURE;
        if (is_committed && past->token == token && past->session == session && past->n == n)
            return true;
    }
    return false;
}

/* --- adding ------------------------------------------------------------------ */

static s_block_t *s_last (const history_t *self)
{
    return list_is_empty (&self->blocks) ? NULL : CONTAINER (self->blocks.prev, s_block_t, link);
}

static s_block_t *s_open (history_t *self)
{
    s_block_t *block = mem_calloc (1, sizeof *block);
    block->min_session = UINT64_MAX;
    list_append (&self->blocks, &block->link);
    return block;
}

static int s_by_transaction (const past_t *a, const past_t *b)
{
    return a->session != b->session ? history_order (a->session, b->session) : history_order (a->n, b->n);
}

const int past_codes[] = {[PAST_COMMITTED] = TXC_OK,
                          [PAST_ROLLED_BACK] = TXC_ROLLED_BACK,
                          [PAST_MIXED] = TXC_MIXED,
                          [PAST_HAZARD] = TXC_HAZARD};

int past_by_slot (const void *left, const void *right)
{
    const past_t *a = left, *b = right;
    return a->slot != b->slot ? history_order (a->slot, b->slot) : history_order (a->token, b->token);
}

static int s_by_transaction_and_slot (const void *left, const void *right)
{
    int order = s_by_transaction (left, right);
    return order ? order : past_by_slot (left, right);
}

static blob_t *s_blob (const void *entries, uint32_t count)
{
    blob_t *blob = blob_new (entries, count * sizeof (past_t));
    ASSERT (blob != NULL);
    return blob;
}

void history_seal (history_t *self)
{
    s_block_t *block = s_last (self);
    if (!block || block->sealed)
        return;

    qsort (block->entries, block->count, sizeof *block->entries, s_by_transaction_and_slot);
    block->sealed = s_blob (block->entries, block->count);
    free (block->entries);
    block->entries = NULL;
}

static const past_t *s_entries (const s_block_t *block)
{
    return block->sealed ? (const past_t *) (const void *) blob_data (block->sealed) : block->entries;
}

static void s_count (history_t *self, s_block_t *block, const past_t *past)
{
    if (past->session < block->min_session)
        block->min_session = past->session;
    if (past->session > block->max_session)
        block->max_session = past->session;
    if (past->due)
        block->due |= s_bit (past->rm);
    block->count++;
    self->count++;
}

static void s_append (history_t *self, s_block_t *block, const past_t *past)
{
    if (block->count == block->room) {
        block->room = block->room ? block->room * 2 : BLOCK_FIRST;
        block->entries = mem_realloc (block->entries, block->room * sizeof *block->entries);
    }
    block->entries[block->count] = *past;
    s_count (self, block, past);
}

void history_add (history_t *self, uint64_t newest, const past_t *past)
{
    s_block_t *block = s_last (self);
    ASSERT (!block || past->slot >= block->last_slot);
    if (block && block->count >= BLOCK_FULL && past->slot > block->last_slot)
        history_seal (self);
    if (!block || block->sealed)
        block = s_open (self);

    block->last_slot = past->slot;
    block->last_session = newest;
    s_append (self, block, past);
    if (past->due)
        s_rm (self, past->rm)->last_slot = past->slot;
}

/* --- forgetting ---------------------------------------------------------------- */

/* Keeps the due entries of the block that their databases have not swept, and notes how far the others go. */
static void s_keep_unswept (history_t *self, const s_block_t *block)
{
    past_t *kept = mem_alloc (block->count * sizeof *kept);
    size_t n_kept = 0;
    for (uint32_t i = 0; i < block->count; i++) {
        const past_t *past = &s_entries (block)[i];
        if (!past->due)
            continue;
        history_rm_t *rm = s_rm (self, past->rm);
        if (past->slot > rm->swept_slot)
            kept[n_kept++] = *past;
        else if (past->slot > rm->forgotten_slot)
            rm->forgotten_slot = past->slot;
    }

    qsort (kept, n_kept, sizeof *kept, past_by_slot);
    for (size_t i = 0; i < n_kept; i++)
        buffer_add (&s_rm (self, kept[i].rm)->unswept, &kept[i], sizeof kept[i]);
    free (kept);
}

void history_forget (history_t *self, uint64_t slot, history_visit_fn *gone, void *arg)
{
    LIST_EACH (&self->blocks, link) {
        s_block_t *block = CONTAINER (link, s_block_t, link);
        if (!block->sealed || block->last_slot > slot)
            return;

        for (uint32_t i = 0; i < block->count; i++)
            if (s_entries (block)[i].decides)
                gone (arg, &s_entries (block)[i]);
        s_keep_unswept (self, block);
        self->forgotten = block->last_session;
        s_remove (self, block);
    }
}

void history_cancel_sweeps (history_t *self)
{
    for (uint32_t i = 0; i < self->n_rms; i++) {
        free (self->rms[i].unswept.bytes);
        self->rms[i] = (history_rm_t){0};
    }

    LIST_EACH (&self->blocks, link) {
        s_block_t *block = CONTAINER (link, s_block_t, link);
        past_t *entries = block->entries;
        if (block->sealed) { /* a checkpoint may share the block, so it is copied */
            blob_t *copy = s_blob (s_entries (block), block->count);
            blob_destroy (&block->sealed);
            block->sealed = copy;
            entries = (past_t *) (void *) blob_edit (copy);
        }
        for (uint32_t i = 0; i < block->count; i++)
            entries[i].due = DUE_NEVER;
        block->due = 0;
    }
}

/* --- searching ----------------------------------------------------------------- */

/* Returns the index after the last entry of a sealed block that can belong to this transaction. */
static uint32_t s_end_of (const s_block_t *block, const past_t *key)
{
    uint32_t low = 0, high = block->count;
    while (low < high) {
        uint32_t middle = low + (high - low) / 2;
        if (s_by_transaction (&s_entries (block)[middle], key) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* Copies the transaction's latest group in this block, and returns its size.  The search goes backwards,
 * because that group comes last both in a sorted block and in an open one. */
static uint32_t s_find (const s_block_t *block, const past_t *key, past_t group[BRANCHES_MAX])
{
    if (key->session < block->min_session || key->session > block->max_session)
        return 0;

    const past_t *entries = s_entries (block);
    uint32_t size = 0;
    for (uint32_t i = block->sealed ? s_end_of (block, key) : block->count; i-- > 0 && size < BRANCHES_MAX;) {
        bool is_own = s_by_transaction (&entries[i], key) == 0;
        if (block->sealed && !is_own)
            break;
        if (size > 0 && entries[i].slot != group[0].slot)
            break;
        if (is_own && entries[i].decides)
            group[size++] = entries[i];
    }
    return size;
}

uint32_t history_find (const history_t *self, uint64_t session, uint64_t n, past_t group[BRANCHES_MAX])
{
    const past_t key = {.session = session, .n = PAST_N (n)};
    uint32_t size = 0;
    if (key.n != n)
        return 0;
    for (const list_t *link = self->blocks.prev; link != &self->blocks && size == 0; link = link->prev)
        size = s_find (CONTAINER (link, const s_block_t, link), &key, group);
    return size;
}

void history_each_due (const history_t *self, uint32_t number, uint64_t slot, size_t enough,
                       history_visit_fn *visit, void *arg)
{
    const history_rm_t *rm = history_rm (self, number);
    size_t visited = 0;
    if (rm->last_slot <= slot)
        return;

    for (size_t i = s_unswept_after (rm, slot); i < s_n_unswept (rm) && visited <= enough; i++, visited++)
        visit (arg, &s_unswept (rm)[i]);

    for (const list_t *link = self->blocks.next; link != &self->blocks && visited <= enough;
         link = link->next) {
        const s_block_t *block = CONTAINER (link, const s_block_t, link);
        if (block->last_slot <= slot || !(block->due & s_bit (number)))
            continue;
        const past_t *entries = s_entries (block);
        for (uint32_t i = 0; i < block->count; i++)
            if (entries[i].due && entries[i].rm == number && entries[i].slot > slot) {
                visit (arg, &entries[i]);
                visited++;
            }
    }
}

/* --- as bytes ------------------------------------------------------------------------------ */

/* The bytes are: s_header_t; for each resource manager s_rm_header_t and its unswept entries;
 * s_block_header_t for each block; the entries of all blocks. */
typedef struct s_header {
    uint32_t n_rms, n_blocks;
} s_header_t;

typedef struct s_rm_header {
    uint64_t swept_slot, last_slot, forgotten_slot, n_unswept;
} s_rm_header_t;

typedef struct s_block_header {
    uint64_t last_slot, last_session;
    uint32_t count, sealed;
} s_block_header_t;

void history_save (const history_t *self, buffer_t *headers, parts_t *entries)
{
    s_header_t counts = {.n_rms = self->n_rms};
    for (const list_t *link = self->blocks.next; link != &self->blocks; link = link->next)
        counts.n_blocks++;
    buffer_add (headers, &counts, sizeof counts);

    for (uint32_t i = 0; i < self->n_rms; i++) {
        const history_rm_t *rm = &self->rms[i];
        s_rm_header_t header = {rm->swept_slot, rm->last_slot, rm->forgotten_slot, s_n_unswept (rm)};
        buffer_add (headers, &header, sizeof header);
        if (rm->unswept.size > 0)
            buffer_add (headers, rm->unswept.bytes, rm->unswept.size);
    }

    for (const list_t *link = self->blocks.next; link != &self->blocks; link = link->next) {
        const s_block_t *block = CONTAINER (link, const s_block_t, link);
        s_block_header_t header = {.last_slot = block->last_slot,
                                   .last_session = block->last_session,
                                   .count = block->count,
                                   .sealed = block->sealed != NULL};
        buffer_add (headers, &header, sizeof header);
        parts_add (entries, block->sealed ? blob_ref (block->sealed) : s_blob (block->entries, block->count));
    }
}

typedef struct s_input {
    const uint8_t *bytes;
    size_t size;
} s_input_t;

/* Takes `count` elements from the input.  NULL: it is too short. */
static const uint8_t *s_take (s_input_t *input, uint64_t count, size_t size)
{
    const uint8_t *bytes = input->bytes;
    if (count > input->size / size)
        return NULL;
    input->bytes += count * size;
    input->size -= (size_t) count * size;
    return bytes;
}

static bool s_load_rm (history_rm_t *rm, s_input_t *input)
{
    s_rm_header_t header;
    const uint8_t *bytes = s_take (input, 1, sizeof header);
    if (!bytes)
        return false;

    memcpy (&header, bytes, sizeof header);
    rm->swept_slot = header.swept_slot;
    rm->last_slot = header.last_slot;
    rm->forgotten_slot = header.forgotten_slot;
    bytes = s_take (input, header.n_unswept, sizeof (past_t));
    if (bytes && header.n_unswept > 0)
        buffer_add (&rm->unswept, bytes, (size_t) header.n_unswept * sizeof (past_t));
    return bytes != NULL;
}

static bool s_load_block (history_t *self, const s_block_header_t *header, s_input_t *input)
{
    const uint8_t *bytes = s_take (input, header->count, sizeof (past_t));
    if (!bytes || header->count == 0)
        return false;

    s_block_t *block = s_open (self);
    block->last_slot = header->last_slot;
    block->last_session = header->last_session;
    if (header->sealed)
        block->sealed = s_blob (bytes, header->count);

    for (uint32_t i = 0; i < header->count; i++) {
        past_t past;
        memcpy (&past, bytes + i * sizeof past, sizeof past);
        if (past.due && (past.rm == 0 || past.rm > self->n_rms))
            return false;
        if (header->sealed)
            s_count (self, block, &past);
        else
            s_append (self, block, &past);
    }
    return true;
}

bool history_load (history_t *self, const uint8_t *bytes, size_t size)
{
    s_input_t input = {bytes, size};
    s_header_t counts;
    if (!s_take (&input, 1, sizeof counts))
        return false;

    memcpy (&counts, bytes, sizeof counts);
    for (uint32_t number = 1; number <= counts.n_rms; number++)
        if (!s_load_rm (s_rm (self, number), &input))
            return false;

    const uint8_t *headers = s_take (&input, counts.n_blocks, sizeof (s_block_header_t));
    if (!headers)
        return false;

    for (uint32_t i = 0; i < counts.n_blocks; i++) {
        s_block_header_t header;
        memcpy (&header, headers + i * sizeof header, sizeof header);
        if (!s_load_block (self, &header, &input))
            return false;
    }
    return input.size == 0;
}
