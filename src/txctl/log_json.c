/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/log_json.h"

#include <inttypes.h>
#include <time.h>

#include "base/check.h"
#include "core/protocol/hlc.h"
#include "core/protocol/kv_items.h"
#include "wire/codec.h"

/* --- members of a line.  A value of zero was not set, and is left out ------------------ */

static void s_set_hex (json_t *line, const char *key, uint64_t number)
{
    if (number != 0)
        json_object_set_new (line, key, json_sprintf ("%016" PRIx64, number));
}

static void s_set_number (json_t *line, const char *key, uint64_t number)
{
    if (number != 0)
        json_object_set_new (line, key, json_integer ((json_int_t) number));
}

static void s_set_text (json_t *line, const char *key, const char *text)
{
    if (*text)
        json_object_set_new (line, key, json_string (text));
}

static void s_set_flag (json_t *line, const char *key, bool flag)
{
    if (flag)
        json_object_set_new (line, key, json_true());
}

static void s_set_epoch (json_t *line, const char *key, epoch_t epoch)
{
    if (epoch.round != 0 || epoch.replica != 0)
        json_object_set_new (line, key, json_sprintf ("%" PRIu64 ".%" PRIu32, epoch.round, epoch.replica));
}

static void s_set_gtrid (json_t *line, const gtrid_t *gtrid)
{
    char text[GTRID_MAX + 1];
    if (!gtrid_is_none (gtrid))
        json_object_set_new (line, "gtrid", json_string (gtrid_format (gtrid, text)));
}

/* Prints a hybrid timestamp: the time in milliseconds, and the counter within this millisecond. */
static void s_set_stamp (json_t *line, uint64_t stamp)
{
    char text[32];
    time_t seconds = (time_t) (hlc_ms (stamp) / 1000);
    struct tm utc;
    if (stamp != 0 && gmtime_r (&seconds, &utc) &&
        strftime (text, sizeof text, "%Y-%m-%dT%H:%M:%S", &utc) > 0)
        json_object_set_new (
            line, "stamp",
            json_sprintf ("%s.%03" PRIu64 "Z+%05" PRIu64, text, hlc_ms (stamp) % 1000, stamp & UINT16_MAX));
}

static void s_set_time (json_t *line, uint64_t wall_ms)
{
    char text[32];
    time_t seconds = (time_t) (wall_ms / 1000);
    struct tm utc;
    if (wall_ms != 0 && gmtime_r (&seconds, &utc) &&
        strftime (text, sizeof text, "%Y-%m-%dT%H:%M:%SZ", &utc) > 0)
        json_object_set_new (line, "time", json_string (text));
}

static void s_set_branches (json_t *line, const branch_ref_t *branches, uint32_t n)
{
    if (n == 0)
        return;

    json_t *list = json_array();
    for (uint32_t i = 0; i < n; i++) {
        json_t *branch = json_object();
        s_set_text (branch, "rm", branches[i].rm);
        s_set_hex (branch, "token", branches[i].token);
        s_set_flag (branch, "marked", branches[i].marked);
        s_set_flag (branch, "read_only", branches[i].read_only);
        json_array_append_new (list, branch);
    }
    json_object_set_new (line, "branches", list);
}

static void s_set_members (json_t *line, const member_t *members, uint32_t n)
{
    if (n == 0)
        return;

    json_t *list = json_array();
    for (uint32_t i = 0; i < n; i++) {
        json_t *member = json_object();
        s_set_number (member, "replica", members[i].id);
        s_set_text (member, "endpoint", members[i].endpoint);
        s_set_hex (member, "disk", members[i].disk);
        json_array_append_new (list, member);
    }
    json_object_set_new (line, "members", list);
}

/* The data of an entry is left out: it may be secret. */
static json_t *s_item (const kv_item_t *item)
{
    static const struct {
        const char *kind, *number; /* number: the JSON key for the item's number */
    } kinds[] = {[KV_ITEM_ENTRY] = {"put", "expected"},
                 [KV_ITEM_EPHEMERAL] = {"put-ephemeral", "expected"},
                 [KV_ITEM_DELETE] = {"delete", "expected"},
                 [KV_ITEM_CHECK] = {"check", "expected"},
                 [KV_ITEM_GUARD] = {"guard", "sequencer"},
                 [KV_ITEM_LOCK] = {"lock", "wait"},
                 [KV_ITEM_LOCK_SHARED] = {"lock-shared", "wait"},
                 [KV_ITEM_UNLOCK] = {"unlock", "request"},
                 [KV_ITEM_CACHE] = {"cache", NULL},
                 [KV_ITEM_BREAK] = {"break", NULL}};
    ASSERT (item->kind >= KV_ITEM_ENTRY && item->kind < sizeof kinds / sizeof *kinds);

    json_t *one = json_pack ("{s:s}", "kind", kinds[item->kind].kind);
    s_set_text (one, "name", item->kind == KV_ITEM_CACHE ? "" : item->name);
    if (kinds[item->kind].number && item->number != VERSION_ANY)
        json_object_set_new (one, kinds[item->kind].number, json_integer ((json_int_t) item->number));
    s_set_number (one, "bytes", item->size);
    return one;
}

static void s_set_items (json_t *line, const rec_t *record)
{
    if (record->n_items == 0)
        return;

    json_t *list = json_array();
    kv_items_t items = {record->items, record->n_items};
    for (kv_item_t item; kv_items_next (&items, &item);)
        json_array_append_new (list, s_item (&item));
    json_object_set_new (line, "items", list);
}

/* Sets the fields that only records of this type have. */
static void s_set_specific (json_t *line, const rec_t *record)
{
    switch (record->type) {
    case REC_FORMAT:
        s_set_hex (line, "cluster", record->format.cluster);
        s_set_number (line, "version", record->format.version);
        break;
    case REC_MEMBERS:
        s_set_hex (line, "disk", record->disk.number);
        s_set_number (line, "replica", record->disk.replica);
        break;
    case REC_SESSION_OPEN:
        s_set_hex (line, "owner", record->session_open.principal);
        break;
    case REC_LOW_WATER:
        s_set_number (line, "low", record->low_water.low);
        s_set_number (line, "unsure", record->low_water.unsure);
        break;
    case REC_END:
        s_set_number (line, "marked", record->end.marked);
        break;
    case REC_HEURISTIC:
        s_set_text (line, "heur", heur_name (record->heuristic.heur));
        s_set_number (line, "unseen", record->heuristic.unseen);
        s_set_text (line, "text", record->heuristic.text);
        break;
    case REC_ELECTED:
    case REC_PRE_DECIDED:
        s_set_number (line, "number", record->participant.number);
        s_set_text (line, "vote", record->participant.vote ? vote_name (record->participant.vote) : "");
        break;
    case REC_SWEPT:
        s_set_number (line, "swept_slot", record->swept.slot);
        break;
    case REC_AGENT:
        s_set_text (line, "agent", record->agent.name);
        s_set_hex (line, "database", record->agent.database);
        if (record->agent.consent)
            json_object_set_new (line, "consent", json_true());
        break;
    case REC_LOSS:
        s_set_number (line, "since_ms", record->loss.since_ms);
        break;
    case REC_WITNESS:
        s_set_hex (line, "run", record->witness.nonce);
        break;
    case REC_COPY:
        s_set_text (line, "rival", record->copy.name);
        s_set_hex (line, "lock", record->copy.lock);
        break;
    case REC_ACKNOWLEDGE:
        s_set_number (line, "number", record->acknowledge.slot);
        break;
    case REC_KV:
        s_set_number (line, "request", record->kv.number);
        s_set_number (line, "low", record->kv.low);
        s_set_number (line, "lease_ms", record->kv.lease_ms);
        break;
    default:
        break;
    }
}

static void s_set_record (json_t *line, const rec_t *record)
{
    s_set_text (line, "type", rec_name (record->type));
    s_set_epoch (line, "origin", record->epoch);
    s_set_stamp (line, record->clock);
    s_set_time (line, record->time_ms);
    s_set_gtrid (line, &record->gtrid);
    s_set_number (line, "session", record->session);
    s_set_text (line, "rm", record->rm);
    s_set_hex (line, "token", record->token);
    s_set_specific (line, record);
    s_set_branches (line, record->branches, record->n_branches);
    s_set_members (line, record->members, record->n_members);
    s_set_items (line, record);
}

/* --- entries -------------------------------------------------------------------------------- */

json_t *tool_dump_record (const void *bytes, size_t size)
{
    static rec_t record; /* too large for a stack; the tools have one thread */
    entry_t entry;
    bool whole = entry_unpack (bytes, size, &entry);

    rec_clear (&record);
    if (!whole || (entry.size && !record_codec.decode (entry.bytes, entry.size, &record)))
        return NULL;

    json_t *line = json_object();
    s_set_number (line, "slot", entry.slot);
    s_set_epoch (line, "epoch", entry.epoch);
    s_set_text (line, "form", entry_form_name (entry.form));
    if (!entry.size)
        return line;

    s_set_record (line, &record);
    /* Only a replay tells whether a Commit with conditions was applied as an Abort. */
    if (record.type == REC_COMMIT && record.n_items > 0)
        s_set_text (line, "type", "COMMIT_IF");
    return line;
}

json_t *tool_dump_value (uint64_t slot, const rec_t *record)
{
    json_t *line = json_object();
    s_set_number (line, "slot", slot);
    s_set_record (line, record);
    return line;
}
