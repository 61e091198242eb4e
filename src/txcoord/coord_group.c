/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of operators that show or change the group of replicas. */
#include "config.h"

#include <string.h>

#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txcoord/coord_answer.h"

/* --- the group ---------------------------------------------------------------------------- */

static const member_t *s_member (const replica_status_t *status, uint32_t id)
{
    for (uint32_t i = 0; i < status->n_members; i++)
        if (status->members[i].id == id)
            return &status->members[i];
    return NULL;
}

static status_member_t s_replica (const coord_t *self, const replica_status_t *status, uint32_t id,
                                  const char *endpoint, uint64_t disk, region_t *region)
{
    const coord_peer_t *peer = coord_peers_find (self, id);
    uint64_t *heard_ms = NULL;
    if (peer && peer->heard_ms) {
        heard_ms = region_alloc (region, 1, sizeof *heard_ms);
        *heard_ms = clock_ms() - peer->heard_ms;
    }
    return (status_member_t){.replica = id,
                             .endpoint = endpoint,
                             .leader = id == status->leader,
                             .self = id == status->id,
                             .disk = disk,
                             .heard_ms = heard_ms,
                             .connected = peer && net_is_connected (self->net, peer->route)};
}

status_member_list_t coord_group_members (const coord_t *self, const replica_status_t *status,
                                          region_t *region)
{
    status_member_t *items = region_alloc (region, status->n_members, sizeof *items);
    for (uint32_t i = 0; i < status->n_members; i++) {
        const member_t *member = &status->members[i];
        items[i] = s_replica (self, status, member->id, member->endpoint, member->disk, region);
    }
    return (status_member_list_t){items, status->n_members};
}

json_t *coord_group_list (const coord_t *self)
{
    region_t region = {0};
    replica_status_t status;
    replica_status (self->replica, &status);
    status_member_list_t members = coord_group_members (self, &status, &region);
    status_member_t *joining = region_alloc (&region, self->n_peers, sizeof *joining);
    size_t n_joining = 0;
    for (size_t i = 0; i < self->n_peers; i++) {
        const coord_peer_t *peer = &self->peers[i];
        if (peer->disk && !s_member (&status, peer->id))
            joining[n_joining++] = s_replica (self, &status, peer->id, peer->endpoint, peer->disk, &region);
    }
    json_t *answer = json_pack ("{s:b, s:i, s:o, s:o, s:o}", "ok", 1, "replica", (int) status.id, "leader",
                                coord_answer_leader (&status), "members",
                                fields_write_list (status_member_fields(), members.items, members.n),
                                "joining", fields_write_list (status_member_fields(), joining, n_joining));
    region_clear (&region);
    return answer;
}

/* --- changing the group ------------------------------------------------------------------------- */

static const char *s_why_not (const event_t *event, int rc)
{
    bool transfer = event->type == EVENT_TRANSFER;
    if (rc == TXC_ENOTREADY && event->type == EVENT_MEMBER_ADD)
        return "the replica has not asked to join, or has not caught up, or another change is running: start "
               "it with group/join = 1 and repeat the command";
    if (rc == TXC_ENOTREADY)
        return transfer ? "no other replica is running and has caught up"
                        : "another change of the group is running: repeat the command";
    if (rc == TXC_EINVAL && event->type == EVENT_MEMBER_ADD)
        return "the replica is already a member, or its number is not higher than every number used before, "
               "or the group is full";
    if (rc == TXC_EINVAL && event->type == EVENT_MEMBER_REMOVE)
        return "there is no such member, or it is the leader (run \"leader transfer\" first), or it is the "
               "last member";
    if (rc == TXC_EINVAL)
        return "there is no such member";
    return txc_strerror (rc);
}

static const char *s_done (const event_t *event)
{
    return event->type == EVENT_MEMBER_ADD ? "the replica is a member now"
                                           : "the replica is no longer a member";
}

/* Reads the replica's number and endpoint from a request.  Returns NULL, or the text of an error. */
static const char *s_take_member (const json_t *request, const event_t *event, member_t *member)
{
    const json_t *id = json_object_get (request, "replica"), *where = json_object_get (request, "endpoint");
    bool optional = event->type == EVENT_TRANSFER;
    if (id ? !json_is_integer (id) || json_integer_value (id) < !optional || json_integer_value (id) > 255
           : !optional)
        return "replica must be a number from 1 to 255";
    member->id = (uint32_t) json_integer_value (id);
    if (!where)
        return NULL;
    const char *endpoint = json_string_value (where);
    if (!endpoint || net_check_endpoint (endpoint, false, NULL))
        return "endpoint must have the form tcp://HOST:PORT or ipc:///PATH";
    copy_text (member->endpoint, sizeof member->endpoint, endpoint);
    return NULL;
}

/* Detects a mistyped endpoint in member-add, by comparing it with the one that the joining replica has
 * announced. */
static bool s_is_elsewhere (const coord_t *self, const event_t *event)
{
    if (event->type != EVENT_MEMBER_ADD || event->member->endpoint[0] == '\0')
        return false;
    const coord_peer_t *peer = coord_peers_find (self, event->member->id);
    bool has_asked_to_join = peer && peer->disk != 0;
    return has_asked_to_join && strcmp (peer->endpoint, event->member->endpoint) != 0;
}

/* True if the request repeats the last member-add that was proposed here, and its replica is a member. */
static bool s_has_added (const coord_t *self, json_int_t request_id, uint32_t replica)
{
    if (request_id == 0 || request_id != self->last_add.request_id || replica != self->last_add.replica)
        return false;
    replica_status_t status;
    replica_status (self->replica, &status);
    return s_member (&status, replica) != NULL;
}

/* True if the group is already as a member-add or member-remove wants it. */
static bool s_is_unneeded (const coord_t *self, const event_t *event)
{
    replica_status_t status;
    replica_status (self->replica, &status);
    return event->type == (s_member (&status, event->replica) ? EVENT_MEMBER_ADD : EVENT_MEMBER_REMOVE);
}

/* True if the members that stay after this removal could not choose anything, not even a further change. */
static bool s_removes_majority (const coord_t *self, const event_t *event)
{
    replica_status_t status;
    replica_status (self->replica, &status);
    if (event->type != EVENT_MEMBER_REMOVE || status.leader != status.id)
        return false;
    if (event->replica == status.id || !s_member (&status, event->replica))
        return false;       /* The core refuses these requests. */
    uint32_t n_running = 1; /* the leader */
    for (uint32_t i = 0; i < status.n_members; i++) {
        uint32_t id = status.members[i].id;
        const coord_peer_t *peer = coord_peers_find (self, id);
        if (peer && id != status.id && id != event->replica)
            n_running += net_is_connected (self->net, peer->route) && replica_is_alive (self->replica, id);
    }
    return 2 * n_running <= status.n_members - 1;
}

void coord_group_change (coord_t *self, uint64_t route, const json_t *request, uint8_t type)
{
    member_t member = {0};
    event_t event = {.type = type, .member = &member};
    const char *wrong = s_take_member (request, &event, &member);
    event.replica = member.id;
    if (!wrong && s_is_elsewhere (self, &event))
        wrong = "the replica announces another endpoint itself: see \"member list\"";
    if (wrong || !coord_answer_may_hold (self)) {
        coord_answer (self, route, wrong ? coord_answer_error (TXC_EINVAL, wrong) : coord_answer_busy());
        return;
    }
    if (s_removes_majority (self, &event)) {
        coord_answer (self, route,
                      coord_answer_error (TXC_ENOTREADY,
                                          "without this replica, no majority would be running: first start "
                                          "or remove the members that are down (see \"member list\")"));
        return;
    }
    /* A transfer to the leader itself needs no work: txctl repeats a transfer whose end it has not seen. */
    bool transfer = type == EVENT_TRANSFER;
    int rc = transfer && event.replica == self->group.id ? TXC_OK : coord_step (self, &event);
    if (type == EVENT_MEMBER_ADD) {
        json_int_t request_id = json_integer_value (json_object_get (request, "request_id"));
        if (rc == TXC_OK) {
            self->last_add.request_id = request_id;
            self->last_add.replica = member.id;
        }
        /* The core returns TXC_EINVAL only while no change is running.  So a repeat never succeeds before
         * the change is chosen. */
        if (rc == TXC_EINVAL && s_has_added (self, request_id, member.id)) {
            coord_answer (self, route, json_pack ("{s:b, s:s}", "ok", 1, "text", s_done (&event)));
            return;
        }
    }
    bool is_conditional = json_is_true (json_object_get (request, "if_needed"));
    if (rc == TXC_EINVAL && is_conditional && s_is_unneeded (self, &event)) {
        coord_answer (self, route, json_pack ("{s:b, s:s}", "ok", 1, "text", "no change was needed"));
        return;
    }
    if (rc) {
        coord_answer (self, route, coord_answer_error (rc, s_why_not (&event, rc)));
        return;
    }
    report_line (REPORT_NOTICE, NULL, "operator's request: %s, replica %u",
                 json_string_value (json_object_get (request, "command")), event.replica);
    if (transfer)
        coord_answer_hold_transfer (self, route, event.replica);
    else
        coord_answer_hold (self, route, json_pack ("{s:b, s:s}", "ok", 1, "text", s_done (&event)));
}
