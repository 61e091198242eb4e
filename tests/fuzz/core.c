/* SPDX-License-Identifier: Apache-2.0 */
/*
 * Feeds messages of libFuzzer's to a coordinator and an agent that work on a transaction: neither may die of
 * them.
 *
 * An input is a byte and a frame (src/wire).  The byte decides what of the messages is made true, since no
 * fuzzer guesses a gtrid, a token or an epoch.  Messages between replicas are left out: replicas trust each
 * other. Build and run it with tests/fuzz/run.
 */
#include "base/check.h"
#include "base/id.h"
#include "core/protocol/markers.h"
#include "core/paxos/paxos.h"
#include "wire/frame.h"
#include "../unit/core/core_world.h"
#include "sample.h"

static world_t s_world;

typedef struct s_liar {
    uint64_t random;
    uint64_t tx;
    uint64_t token;
    uint64_t lock;
    epoch_t epoch;
} liar_t;

/* True in one of n cases; the same for the same input. */
static bool s_one_in (liar_t *self, uint64_t n)
{
    return random_next (&self->random) % n == 0;
}

/* Small numbers and few names, so that the messages have to do with each other. */
static void s_use_names (liar_t *self, msg_t *lie)
{
    gtrid_t gtrid = world_gtrid (&s_world, self->tx);
    uint64_t number = random_next (&self->random) % 8, known = s_world.last[MSG_KV_REPLY].kv_reply.position;
    const char *name = s_one_in (self, 2) ? "/a" : "/b";
    buffer_t items = {0};
    kv_items_add (&items, 1 + random_next (&self->random) % KV_ITEM_BREAK, name,
                  s_one_in (self, 2) ? known : number - 1, "x", 1);
    if (lie->type == MSG_KV_CHANGE)
        *lie = (msg_t){.type = lie->type,
                       .kv_change = {.session = gtrid.session,
                                     .cluster = gtrid.cluster,
                                     .number = lie->kv_change.number % 8,
                                     .low = number / 4,
                                     .sent_ms = 1}};
    if (lie->type == MSG_KV_READ) {
        lie->kv_read.session = gtrid.session;
        lie->kv_read.cluster = gtrid.cluster;
        lie->kv_read.number = number;
        lie->kv_read.after = known;
        strcpy (lie->kv_read.name, name);
    }
    if (lie->type == MSG_KV_RENEW) {
        lie->kv_renew.session = gtrid.session;
        lie->kv_renew.cluster = gtrid.cluster;
    }
    lie->body = kv_items_finish (&items);
}

/* The leader ignores what an agent says under another lock, and lists of markers that are not valid. */
static void s_use_markers (liar_t *self, msg_t *lie)
{
    marker_kind_t kind = (marker_kind_t) (1 + random_next (&self->random) % (MARKER_KINDS - 1));
    marker_t marker = marker_of (&lie->gtrid, lie->token, kind);
    lie->body = markers_pack (&marker, 1);
    if (lie->type == MSG_SWEEP) {
        lie->sweep.lock = self->lock;
        lie->sweep.from = s_world.last[MSG_SWEEP_REQUEST].sweep_request.cursor;
        return;
    }
    lie->sweep_request.lock = self->lock;
    if (s_one_in (self, 2))
        lie->sweep_request.cursor = s_world.last[MSG_SWEEP].sweep.to;
}

static void s_visit (void *arg, const msg_t *message)
{
    liar_t *self = arg;
    if (paxos_is_message (message->type) || message->type == MSG_ADMIN || message->type == MSG_ADMIN_REPLY)
        return;
    msg_t lie = *message;
    if (!s_one_in (self, 4)) {
        gtrid_t gtrid = world_gtrid (&s_world, self->tx);
        lie.gtrid.cluster = gtrid.cluster;
        lie.gtrid.session = gtrid.session;
        if (!s_one_in (self, 4))
            lie.gtrid.n = gtrid.n;
    }
    if (!s_one_in (self, 4))
        lie.epoch = self->epoch;
    if (!s_one_in (self, 4))
        strcpy (lie.rm, s_one_in (self, 2) ? "bank_pg" : "bank_my");
    if (s_one_in (self, 2))
        lie.token = self->token;
    if (lie.type == MSG_VOTE && !s_one_in (self, 4))
        lie.vote.lock = self->lock;
    if (lie.type == MSG_PHASE2_DONE && !s_one_in (self, 4))
        lie.phase2_done.lock = self->lock;
    bool has_names = (lie.type >= MSG_KV_CHANGE && lie.type <= MSG_KV_RENEWED) || lie.type == MSG_COMMIT;
    bool has_markers = lie.type == MSG_SWEEP_REQUEST || lie.type == MSG_SWEEP;
    if (has_names && !s_one_in (self, 4))
        s_use_names (self, &lie);
    if (has_markers && !s_one_in (self, 4))
        s_use_markers (self, &lie);
    s_world.trace[0] = '\0';
    world_forge (&s_world, s_one_in (self, 2) ? 'L' : 'A', lie);
    if (lie.body != message->body)
        blob_destroy (&lie.body);
    if (s_one_in (self, 8))
        world_pass (&s_world, s_one_in (self, 4) ? 20000 : 300);
    if (s_one_in (self, 8))
        world_do (&s_world, (client_event_t){.op = OP_COMMIT, .tx = self->tx});
}

int LLVMFuzzerTestOneInput (const uint8_t *bytes, size_t size)
{
    if (size == 0)
        return 0;
    world_open (&s_world);
    replica_status_t status;
    replica_status (s_world.replica, &status);
    liar_t liar = {.random = bytes[0] + 1u, .tx = world_transfer (&s_world), .epoch = status.epoch};
    liar.token = s_world.last[MSG_EXEC_REPLY].token;
    liar.lock = s_world.last[MSG_SWEEP_REQUEST].sweep_request.lock;
    frame_read (bytes + 1, size - 1, s_visit, &liar);
    s_world.trace[0] = '\0';
    world_pass (&s_world, 3000);
    world_close (&s_world);
    return 0;
}
