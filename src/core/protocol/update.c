/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/update.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

/* The arena: blocks, linked through their first word.  Only the first block is kept between steps. */
typedef struct arena_block {
    struct arena_block *next;
    size_t used, size;
    _Alignas(max_align_t) uint8_t bytes[];
} arena_block_t;

enum {
    ARENA_BLOCK = 16384,
    ARRAY_KEPT = 65536 /* bytes; a larger array is freed after its step */
};

const char *entry_form_name (entry_form_t form)
{
    static const char *const names[ENTRY_FORMS] = {"?", "accepted", "promised", "learned", "chosen", "disk"};
    return form < ENTRY_FORMS ? names[form] : "?";
}

void update_init (update_t *self)
{
    memset (self, 0, sizeof *self);
}

bool update_reserve (update_t *self, uint32_t count)
{
    ASSERT (!self->messages && !self->completions && !self->arena);
    self->messages = malloc (count * sizeof *self->messages);
    self->completions = malloc (count * sizeof *self->completions);
    self->max_messages = self->max_completions = count;
    self->keeps_arrays = true;

    arena_block_t *block = self->arena = calloc (1, sizeof *block + ARENA_BLOCK);
    if (block)
        block->size = ARENA_BLOCK;
    return self->messages && self->completions && block;
}

void *update_alloc (update_t *self, size_t size)
{
    size = (size + 15) & ~(size_t) 15;
    arena_block_t *block = self->arena;
    if (!block || block->size - block->used < size) {
        size_t room = size > ARENA_BLOCK ? size : ARENA_BLOCK;
        block = mem_alloc (sizeof *block + room);
        block->next = self->arena;
        block->used = 0;
        block->size = room;
        self->arena = block;
    }

    void *memory = block->bytes + block->used;
    block->used += size;
    ASSERT (block->used <= block->size);
    return memset (memory, 0, size);
}

/* Frees an empty array that a burst, such as a catch-up, has made large.  Then it sets *max to 0 and
 * returns NULL.  A small array is returned as it is. */
static void *s_trim (const update_t *self, void *array, uint32_t *max, size_t size)
{
    if (*max * size <= ARRAY_KEPT || self->keeps_arrays)
        return array;

    free (array);
    *max = 0;
    return NULL;
}

void update_clear (update_t *self)
{
    for (uint32_t i = 0; i < self->n_messages; i++)
        blob_destroy (&self->messages[i].body);
    for (uint32_t i = 0; i < self->n_work; i++)
        blob_destroy (&self->work[i].body);
    for (uint32_t i = 0; i < self->n_completions; i++)
        blob_destroy (&self->completions[i].body);

    self->n_entries = self->n_messages = self->n_work = self->n_completions = 0;
    self->entries = s_trim (self, self->entries, &self->max_entries, sizeof *self->entries);
    self->messages = s_trim (self, self->messages, &self->max_messages, sizeof *self->messages);
    self->work = s_trim (self, self->work, &self->max_work, sizeof *self->work);
    self->completions = s_trim (self, self->completions, &self->max_completions, sizeof *self->completions);
    self->checkpoint = false;

    arena_block_t *block = self->arena;
    while (block && block->next) {
        arena_block_t *next = block->next;
        free (block);
        block = next;
    }
    if (block)
        block->used = 0;
    self->arena = block;
}

void update_fini (update_t *self)
{
    update_clear (self);
    free (self->arena);
    free (self->entries);
    free (self->messages);
    free (self->work);
    free (self->completions);
    memset (self, 0, sizeof *self);
}

/* Makes room for one more element.  Returns the array, which may have moved. */
static void *s_room (void *array, uint32_t count, uint32_t *max, size_t size)
{
    if (count < *max)
        return array;
    *max = *max ? *max * 2 : 8;
    return mem_realloc (array, *max * size);
}

msg_t *update_message (update_t *self, msg_type_t type, uint64_t route)
{
    self->messages = s_room (self->messages, self->n_messages, &self->max_messages, sizeof *self->messages);
    msg_t *message = &self->messages[self->n_messages++];
    memset (message, 0, sizeof *message);
    message->type = (uint8_t) type;
    message->route = route;
    message->clock = self->clock;
    return message;
}

msg_t *update_pass_on (update_t *self, const msg_t *received, uint64_t route)
{
    msg_t *message = update_message (self, (msg_type_t) received->type, route);
    *message = *received;
    message->route = route;
    message->clock = self->clock;
    message->body = blob_ref (received->body);

    if (received->error)
        message->error =
            memcpy (update_alloc (self, sizeof *received->error), received->error, sizeof *received->error);

    const void **items;
    size_t size = msg_list (message, &items);
    if (size > 0)
        *items = memcpy (update_alloc (self, size), *items, size);
    return message;
}

work_t *update_work (update_t *self, work_op_t op)
{
    self->work = s_room (self->work, self->n_work, &self->max_work, sizeof *self->work);
    work_t *work = &self->work[self->n_work++];
    memset (work, 0, sizeof *work);
    work->op = (uint8_t) op;
    return work;
}

completion_t *update_complete (update_t *self, uint64_t operation, int code)
{
    self->completions =
        s_room (self->completions, self->n_completions, &self->max_completions, sizeof *self->completions);
    completion_t *completion = &self->completions[self->n_completions++];
    memset (completion, 0, sizeof *completion);
    completion->operation = operation;
    completion->code = code;
    completion->error.code = code;
    return completion;
}

entry_t *update_entry (update_t *self, uint64_t number, bool forced, uint8_t kind, const void *bytes,
                       size_t size)
{
    ASSERT (size <= RECORD_MAX);
    ASSERT (self->n_entries == 0 || number > self->entries[self->n_entries - 1].number);

    self->entries = s_room (self->entries, self->n_entries, &self->max_entries, sizeof *self->entries);
    uint8_t *copy = update_alloc (self, size);
    if (size)
        memcpy (copy, bytes, size);

    entry_t *entry = &self->entries[self->n_entries++];
    *entry = (entry_t){.number = number,
                       .slot = number,
                       .forced = forced,
                       .kind = kind,
                       .size = (uint32_t) size,
                       .bytes = copy};
    return entry;
}

int update_refuse (const update_t *self, const msg_t *message, int code, const char *why)
{
    if (self->refused)
        self->refused (self->refused_arg, message, code, why);
    return code;
}
