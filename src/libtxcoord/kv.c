/* SPDX-License-Identifier: Apache-2.0 */
/* kv.c - the functions of txc_kv.h. */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include <txcoord/txc_kv.h>

#include "base/check.h"
#include "base/mem.h"
#include "libtxcoord/client.h"
#include "libtxcoord/transaction.h"

_Static_assert(TXC_NAME_MAX == KV_NAME_MAX && TXC_ENTRY_MAX == KV_DATA_MAX && TXC_ANY_VERSION == VERSION_ANY,
               "the bounds of core");
_Static_assert(TXC_LOCK_HELD == (int) LOCK_HELD && TXC_LOCK_UNCERTAIN == (int) LOCK_UNCERTAIN &&
                   TXC_LOCK_LOST == (int) LOCK_LOST,
               "the states of core");

enum { LOCK_MAGIC = 0x7c010cc5 };

struct txc_lock {
    unsigned magic;
    engine_t *engine;
    uint64_t handle; /* the core's */
    uint64_t sequencer;
};

/* Fills in an item from a program's arguments.  others: those of the program's flags that the calling
 * function does not take. */
static int s_item (kv_item_t *item, const char *name, const void *data, size_t size, unsigned others,
                   errinfo_t *error)
{
    if (!kv_name_is_valid (name))
        return error_set (error, TXC_EINVAL,
                          "a name must begin with '/', and have at most %d printable ASCII characters, "
                          "without spaces and commas",
                          KV_NAME_MAX);
    if (size > KV_DATA_MAX)
        return error_set (error, TXC_ELIMIT, "%s: an entry can have %d bytes, and this one has %zu", name,
                          KV_DATA_MAX, size);
    if (!data && size > 0)
        return error_set (error, TXC_EINVAL, "%s: the data is missing", name);
    if (others)
        return error_set (error, TXC_EINVAL, "%s: this function does not take the flags %#x", name, others);

    copy_text (item->name, sizeof item->name, name);
    item->data = data;
    item->size = size;
    return TXC_OK;
}

static int s_fail (const errinfo_t *error)
{
    client_set_last_error (error);
    return error->code;
}

/* Runs an operation.  result: the program's argument for it. */
static int s_run (txc_client_t *client, client_event_t *event, const void *result, engine_answer_t *answer,
                  engine_t **engine_p)
{
    errinfo_t error;
    event->caller = (uintptr_t) pthread_self();
    if (!client || !result)
        error_set (&error, TXC_EINVAL, "%s is missing",
                   client ? "the argument for the result" : "the client");
    else if (client_run (client, event, answer, engine_p, &error) == TXC_OK)
        return TXC_OK;
    return s_fail (&error);
}

/* --- entries --------------------------------------------------------------------------- */

/* Returns one block of memory: `head` bytes for the caller, the entries of the answer, and then their names
 * and data.  Frees the answer's body.  NULL: there is no memory, which is then the last error. */
static void *s_unpack (engine_answer_t *answer, size_t head, size_t *count)
{
    kv_item_t item;
    *count = 0;
    for (kv_items_t items = kv_items_of (answer->body); kv_items_next (&items, &item);)
        ++*count;

    /* An item's head is larger than the two NUL bytes that take its place. */
    char *block = calloc (1, head + *count * sizeof (txc_entry_t) + blob_size (answer->body) + 1);
    if (!block) {
        blob_destroy (&answer->body);
        s_fail (&(errinfo_t){.code = TXC_ENOMEM});
        return NULL;
    }

    txc_entry_t *entry = (txc_entry_t *) (void *) (block + head);
    char *text = (char *) (entry + *count);
    for (kv_items_t items = kv_items_of (answer->body); kv_items_next (&items, &item);) {
        char *data = stpcpy (text, item.name) + 1;
        *entry++ = (txc_entry_t){.name = text,
                                 .data = memcpy (data, item.data, item.size),
                                 .size = item.size,
                                 .version = item.number,
                                 .position = answer->number,
                                 .ephemeral = item.kind == KV_ITEM_EPHEMERAL,
                                 .deleted = item.kind == KV_ITEM_DELETE};
        text = data + item.size + 1;
    }

    blob_destroy (&answer->body);
    return block;
}

int txc_entry_get (txc_client_t *client, const char *name, unsigned flags, txc_entry_t **entry)
{
    kv_item_t item = {0};
    errinfo_t error;
    if (entry)
        *entry = NULL;
    if (s_item (&item, name, NULL, 0, flags & ~TXC_CACHED, &error) != TXC_OK)
        return s_fail (&error);

    client_event_t event = {.op = OP_ENTRY_GET, .item = &item, .flags = flags ? FLAG_CACHED : 0};
    engine_answer_t answer;
    int rc = s_run (client, &event, entry, &answer, NULL);
    if (rc != TXC_OK)
        return rc;

    size_t count;
    *entry = s_unpack (&answer, 0, &count);
    if (!*entry)
        return TXC_ENOMEM;
    if (count == 1)
        return TXC_OK;

    txc_entry_destroy (entry);
    error_set (&error, TXC_EPROTO, "%s: the coordinator's answer is not one entry", name);
    return s_fail (&error);
}

void txc_entry_destroy (txc_entry_t **self_p)
{
    if (!self_p)
        return;
    free (*self_p);
    *self_p = NULL;
}

int txc_entry_put (txc_client_t *client, const char *name, const void *data, size_t size, uint64_t expected,
                   unsigned flags, uint64_t *version)
{
    kv_item_t item = {.kind = flags ? KV_ITEM_EPHEMERAL : KV_ITEM_ENTRY, .number = expected};
    client_event_t event = {.op = OP_KV_CHANGE, .item = &item};
    engine_answer_t answer = {};
    errinfo_t error;
    int rc = s_item (&item, name, data, size, flags & ~TXC_EPHEMERAL, &error);
    if (rc == TXC_OK)
        /* s_run only checks that the caller's pointer for the result is not NULL. This call has none, so any
         * address will do. */
        rc = s_run (client, &event, &answer, &answer, NULL);
    else
        client_set_last_error (&error);

    if (rc == TXC_OK)
        blob_destroy (&answer.body);
    if (version)
        *version = rc == TXC_OK ? answer.number : 0;
    return rc;
}

int txc_entry_delete (txc_client_t *client, const char *name, uint64_t expected)
{
    kv_item_t item = {.kind = KV_ITEM_DELETE, .number = expected};
    client_event_t event = {.op = OP_KV_CHANGE, .item = &item};
    errinfo_t error;
    if (s_item (&item, name, NULL, 0, 0, &error) != TXC_OK)
        return s_fail (&error);
    return s_run (client, &event, &item, NULL, NULL);
}

static int s_by_name (const void *one, const void *other)
{
    return strcmp (((const txc_entry_t *) one)->name, ((const txc_entry_t *) other)->name);
}

int txc_entry_watch (txc_client_t *client, const char *prefix, uint64_t after, uint32_t wait_ms,
                     txc_entries_t **entries)
{
    kv_item_t item = {.number = after};
    errinfo_t error;
    if (entries)
        *entries = NULL;
    if (s_item (&item, prefix, NULL, 0, 0, &error) != TXC_OK)
        return s_fail (&error);

    client_event_t event = {
        .op = after ? OP_ENTRY_WATCH : OP_ENTRY_LIST, .item = &item, .timeout_ms = wait_ms};
    engine_answer_t answer;
    int rc = s_run (client, &event, entries, &answer, NULL);
    if (rc != TXC_OK)
        return rc;

    size_t count;
    *entries = s_unpack (&answer, sizeof **entries, &count);
    if (!*entries)
        return TXC_ENOMEM;

    txc_entry_t *items = (txc_entry_t *) (*entries + 1);
    if (!after)
        qsort (items, count, sizeof *items, s_by_name);
    **entries = (txc_entries_t){items, count, answer.number};
    return TXC_OK;
}

int txc_entry_list (txc_client_t *client, const char *prefix, txc_entries_t **entries)
{
    return txc_entry_watch (client, prefix, 0, 0, entries);
}

void txc_entries_destroy (txc_entries_t **self_p)
{
    if (!self_p)
        return;
    free (*self_p);
    *self_p = NULL;
}

/* --- locks --------------------------------------------------------------------------- */

int txc_lock_acquire (txc_client_t *client, const char *name, unsigned flags, uint32_t wait_ms,
                      txc_lock_t **lock)
{
    kv_item_t item = {.kind = flags ? KV_ITEM_LOCK_SHARED : KV_ITEM_LOCK, .number = wait_ms > 0};
    errinfo_t error;
    if (lock)
        *lock = NULL;
    if (s_item (&item, name, NULL, 0, flags & ~TXC_SHARED, &error) != TXC_OK)
        return s_fail (&error);

    client_event_t event = {.op = OP_KV_CHANGE, .item = &item, .timeout_ms = wait_ms};
    engine_answer_t answer;
    engine_t *engine;
    txc_lock_t *self = calloc (1, sizeof *self);
    if (!self)
        return s_fail (&(errinfo_t){.code = TXC_ENOMEM});

    int rc = s_run (client, &event, lock, &answer, &engine);
    if (rc != TXC_OK) {
        free (self);
        return rc;
    }

    ASSERT (!answer.body);
    *lock = self;
    MAGIC_SET (self, LOCK_MAGIC);
    self->engine = engine;
    self->handle = answer.number;
    self->sequencer = client_sequencer (loop_lock (&engine->loop), self->handle);
    loop_unlock (&engine->loop);
    return TXC_OK;
}

int txc_lock_release (txc_lock_t **self_p)
{
    if (!self_p || !*self_p)
        return TXC_OK;
    txc_lock_t *self = *self_p;
    *self_p = NULL;
    MAGIC_CLEAR (self, LOCK_MAGIC);

    client_event_t event = {.op = OP_LOCK_RELEASE, .lock = self->handle};
    errinfo_t error;
    int rc = engine_is_inherited (self->engine) ? TXC_OK : engine_run (self->engine, &event, NULL, &error);
    engine_unref (&self->engine);
    free (self);
    return rc == TXC_OK ? rc : s_fail (&error);
}

uint64_t txc_lock_sequencer (const txc_lock_t *self)
{
    if (!self)
        return 0;
    MAGIC_CHECK (self, LOCK_MAGIC);
    return self->sequencer;
}

static bool s_is_usable (const txc_lock_t *self)
{
    if (self)
        MAGIC_CHECK (self, LOCK_MAGIC);
    return self && !engine_is_inherited (self->engine);
}

txc_lock_state_t txc_lock_state (txc_lock_t *self)
{
    if (!s_is_usable (self))
        return TXC_LOCK_LOST;
    const client_t *core = loop_lock (&self->engine->loop);
    lock_state_t state = client_lock_state (core, self->handle, shell_now_ms());
    loop_unlock (&self->engine->loop);
    return (txc_lock_state_t) state;
}

txc_lock_state_t txc_lock_await (txc_lock_t *self, txc_lock_state_t seen, uint32_t wait_ms)
{
    if (!s_is_usable (self))
        return TXC_LOCK_LOST;

    client_event_t event = {.op = OP_LOCK_AWAIT,
                            .lock = self->handle,
                            .seen = (uint8_t) seen,
                            .timeout_ms = wait_ms,
                            .caller = (uintptr_t) pthread_self()};

    errinfo_t error;
    if (seen != TXC_LOCK_LOST) /* A lost lock never changes its state again. */
        engine_run (self->engine, &event, NULL, &error);

    /* The state is read again, because this thread may have waited for the processor since its wake-up. */
    return txc_lock_state (self);
}

/* --- ending a wait ------------------------------------------------------------------- */

void txc_client_interrupt (txc_client_t *client, pthread_t thread)
{
    engine_t *engine = client && thread ? client_engine (client) : NULL;
    if (!engine)
        return;
    client_event_t event = {.op = OP_INTERRUPT, .caller = (uintptr_t) thread};
    errinfo_t error;
    engine_run (engine, &event, NULL, &error);
    engine_unref (&engine);
}

/* --- in a transaction ------------------------------------------------------------------ */

static int s_add (txc_tx_t *tx, kv_item_t item, const char *name, unsigned others)
{
    int rc = tx_enter (tx);
    if (rc != TXC_OK)
        return rc;
    if (s_item (&item, name, item.data, item.size, others, &tx->error) != TXC_OK)
        return tx_set_rollback_only (tx);

    client_event_t event = {.op = OP_TX_ITEM, .item = &item};
    return tx_run (tx, &event, NULL);
}

int txc_tx_guard (txc_tx_t *tx, const char *lock, uint64_t sequencer)
{
    return s_add (tx, (kv_item_t){.kind = KV_ITEM_GUARD, .number = sequencer}, lock, 0);
}

int txc_tx_check_entry (txc_tx_t *tx, const char *name, uint64_t expected)
{
    return s_add (tx, (kv_item_t){.kind = KV_ITEM_CHECK, .number = expected}, name, 0);
}

int txc_tx_put_entry (txc_tx_t *tx, const char *name, const void *data, size_t size, uint64_t expected,
                      unsigned flags)
{
    kv_item_t item = {
        .kind = flags ? KV_ITEM_EPHEMERAL : KV_ITEM_ENTRY, .number = expected, .data = data, .size = size};
    return s_add (tx, item, name, flags & ~TXC_EPHEMERAL);
}

int txc_tx_delete_entry (txc_tx_t *tx, const char *name, uint64_t expected)
{
    return s_add (tx, (kv_item_t){.kind = KV_ITEM_DELETE, .number = expected}, name, 0);
}
