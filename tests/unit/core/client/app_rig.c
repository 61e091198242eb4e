/* SPDX-License-Identifier: Apache-2.0 */
#include "../../test.h"

#include "app_rig.h"
#include "base/mem.h"
#include "core/protocol/numbers.h"

const char *const app_rms[RMS] = {"bank_pg", "bank_my"};

void app_step (app_t *self, client_event_t event, uint64_t *tx)
{
    update_t update;
    update_init (&update);
    event.now_ms = self->now_ms;
    assert_int_equal (client_step (self->session, &event, tx, &update), TXC_OK);
    for (uint32_t i = 0; i < update.n_messages; i++) {
        assert_true (self->n_sent < SENT_MAX);
        self->sent[self->n_sent++] = msg_copy (&update.messages[i]);
    }
    for (uint32_t i = 0; i < update.n_completions; i++) {
        completion_t *completion = &update.completions[i];
        assert_int_equal (self->codes[completion->operation], TXC_PENDING);
        self->codes[completion->operation] = completion->code;
        self->errors[completion->operation] = completion->error;
        blob_destroy (&completion->body);
    }
    update_fini (&update);
}

unsigned app_start (app_t *self, client_event_t event)
{
    unsigned operation = ++self->n_operations;
    assert_true (operation < OPERATIONS_MAX);
    self->codes[operation] = TXC_PENDING;
    self->sets[operation] = event.set;
    event.operation = operation;
    event.tx = self->tx;
    app_step (self, event, event.op == OP_BEGIN ? &self->tx : NULL);
    return operation;
}

int app_do (app_t *self, client_event_t event)
{
    unsigned operation = app_start (self, event);
    return self->codes[operation];
}

void app_hear (app_t *self, msg_t message)
{
    app_step (self, (client_event_t){.op = OP_MESSAGE, .message = &message}, NULL);
}

void app_pass (app_t *self, uint64_t ms)
{
    uint64_t until_ms = self->now_ms + ms;
    for (uint64_t next; (next = client_next_ms (self->session)) <= until_ms;) {
        self->now_ms = next > self->now_ms ? next : self->now_ms;
        app_step (self, (client_event_t){.op = OP_TICK}, NULL);
    }
    self->now_ms = until_ms;
}

void app_forget_sent (app_t *self)
{
    while (self->n_sent > 0)
        msg_destroy (&self->sent[--self->n_sent]);
}

unsigned app_count (const app_t *self, msg_type_t type)
{
    unsigned count = 0;
    for (unsigned i = 0; i < self->n_sent; i++)
        count += self->sent[i]->type == type;
    return count;
}

const msg_t *app_last (const app_t *self, msg_type_t type)
{
    for (unsigned i = self->n_sent; i > 0; i--)
        if (self->sent[i - 1]->type == type)
            return self->sent[i - 1];
    fail_msg ("no %s was sent", msg_name (type));
    abort();
}

void app_send_directory (app_t *self)
{
    blob_t *keys = numbers_pack ((const uint64_t[2 *RMS]){0}, 2 * RMS);
    app_hear (self, (msg_t){.type = MSG_DIRECTORY_REPLY,
                            .body = keys,
                            .epoch = self->epoch,
                            .directory_reply = {.version = ++self->version,
                                                .n_entries = RMS,
                                                .entries = self->entries,
                                                .session = SESSION}});
    blob_destroy (&keys);
}

void app_begin (app_t *self, client_event_t event)
{
    event.op = OP_BEGIN;
    event.timeout_ms = TIMEOUT_MS;
    assert_int_equal (app_do (self, event), TXC_OK);
}

int app_setup (void **state)
{
    return app_setup_with (state, (client_config_t){0});
}

int app_setup_with (void **state, client_config_t config)
{
    app_t *self = *state = mem_calloc (1, sizeof *self);
    config.nonce = 5;
    config.seed = 6;
    self->session = client_new (&config);
    self->now_ms = 1000;
    self->epoch = (epoch_t){3, 1};
    self->entries[PG] = (rm_entry_t){
        .rm = "bank_pg", .endpoint = "ipc:///pg", .up = true, .markers = true, .lock = 11, .database = 21};
    self->entries[MY] = (rm_entry_t){
        .rm = "bank_my", .endpoint = "ipc:///my", .up = true, .markers = true, .lock = 12, .database = 22};
    self->entries[PG].ends_sessions = self->entries[MY].ends_sessions = true;
    app_start (self, (client_event_t){.op = OP_OPEN});
    app_hear (self, (msg_t){.type = MSG_SESSION_OPENED,
                            .session_opened = {
                                .nonce = 5, .session = SESSION, .cluster = CLUSTER, .lease_ms = LEASE_MS}});
    app_send_directory (self);
    app_begin (self, (client_event_t){0});
    app_forget_sent (self);
    return 0;
}

int app_teardown (void **state)
{
    app_t *self = *state;
    app_forget_sent (self);
    client_destroy (&self->session);
    for (unsigned i = 0; i < OPERATIONS_MAX; i++)
        statement_set_destroy (&self->sets[i]);
    free (self);
    return 0;
}

int app_end (app_t *self, op_t op)
{
    self->end = app_start (self, (client_event_t){.op = (uint8_t) op});
    return self->codes[self->end];
}

int app_told (const app_t *self)
{
    return self->codes[self->end];
}
