/* SPDX-License-Identifier: Apache-2.0 */
/* The commands of operators that show or change the group of replicas. */
#include "config.h"

#include <string.h>

#include "base/mem.h"
#include "daemon/report.h"
#include "os/system.h"
#include "txcoord/coord_answer.h"

/* --- the group ---------------------------------------------------------------------------- */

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
    replica_status_t status;
    replica_status (self->replica, &status);

    region_t region = {0};
    status_leader_t leader;
    answer_members_t answer = {.ok = true,
                               .replica = status.id,
                               .leader = coord_answer_find_leader (&status, &leader) ? &leader : NULL,
                               .members = coord_group_members (self, &status, &region)};

    for (size_t i = 0; i < self->n_peers; i++) {
        const coord_peer_t *peer = &self->peers[i];
        bool asks_to_join = peer->disk && !member_find (status.members, status.n_members, peer->id);
        if (asks_to_join)
            status_member_list_add (&answer.joining,
                                    s_replica (self, &status, peer->id, peer->endpoint, peer->disk, &region),
                                    &region);
    }
    return coord_answer_finish (answer_members_fields(), &answer, &region);
}

/* --- changing the group ------------------------------------------------------------------------- */

enum { REPLICA_NUMBER_MAX = 255 };

static json_t *s_refuse (paxos_refusal_t refusal, int code)
{
    static const char *const texts[] = {
        [PAXOS_CHANGE_IS_RUNNING] = "another change of the group is running: repeat the command",
        [PAXOS_HAS_NOT_ASKED_TO_JOIN] =
            "the replica has not asked to join: start it with group/join = 1, and repeat the command",
        [PAXOS_HAS_NOT_CAUGHT_UP] =
            "the replica has not caught up yet: repeat the command, with a longer --timeout",
        [PAXOS_NO_SUCCESSOR] = "no other replica is running and has caught up",
        [PAXOS_IS_MEMBER] = "the replica is already a member",
        [PAXOS_NUMBER_WAS_USED] = "the replica's number is not higher than every number used before: give it "
                                  "a new number and an empty log",
        [PAXOS_GROUP_IS_FULL] = "the group is full: remove a member first",
        [PAXOS_IS_NO_MEMBER] = "there is no such member: see \"member list\"",
        [PAXOS_IS_LEADER] = "the replica is the leader: run \"leader transfer\" first",
        [PAXOS_IS_LAST_MEMBER] = "the replica is the last member, and cannot be removed"};
    return coord_answer_error (code, texts[refusal] ? texts[refusal] : txc_strerror (code));
}

static json_t *s_done (event_type_t type)
{
    return coord_answer_change ("the replica is %s",
                                type == EVENT_MEMBER_ADD ? "a member now" : "no longer a member");
}

/* A transfer may name no replica, or the number 0, to let the leader choose. */
static bool s_is_valid_number (const json_t *number, event_type_t type)
{
    if (!number)
        return type == EVENT_TRANSFER;
    if (!json_is_integer (number))
        return false;

    json_int_t lowest = type == EVENT_TRANSFER ? 0 : 1;
    return json_integer_value (number) >= lowest && json_integer_value (number) <= REPLICA_NUMBER_MAX;
}

/* Reads the replica's number and endpoint from a request.  Returns NULL, or the text of an error. */
static const char *s_read_member (const json_t *request, event_type_t type, member_t *member)
{
    const json_t *number = json_object_get (request, "replica");
    if (!s_is_valid_number (number, type))
        return "replica must be a number from 1 to 255";
    member->id = (uint32_t) json_integer_value (number);

    const json_t *given = json_object_get (request, "endpoint");
    if (!given)
        return NULL;
    const char *endpoint = json_string_value (given);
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

/* True if the members that stay after this removal could not choose anything, not even a further change. */
static bool s_removes_majority (const coord_t *self, const event_t *event)
{
    replica_status_t status;
    replica_status (self->replica, &status);
    if (event->type != EVENT_MEMBER_REMOVE || status.leader != status.id)
        return false;
    if (event->replica == status.id || !member_find (status.members, status.n_members, event->replica))
        return false; /* The core refuses these requests. */

    uint32_t n_running = 1; /* the leader */
    for (uint32_t i = 0; i < status.n_members; i++) {
        uint32_t id = status.members[i].id;
        const coord_peer_t *peer = coord_peers_find (self, id);
        if (!peer || id == status.id || id == event->replica)
            continue;
        if (net_is_connected (self->net, peer->route) && replica_is_alive (self->replica, id))
            n_running++;
    }

    uint32_t n_remaining = status.n_members - 1;
    return 2 * n_running <= n_remaining;
}

/* Returns a refusal for a request that the core must not get, or NULL. */
static json_t *s_check_request (const coord_t *self, const event_t *event)
{
    if (s_is_elsewhere (self, event))
        return coord_answer_error (TXC_EINVAL,
                                   "the replica announces another endpoint itself: see \"member list\"");
    if (!coord_answer_may_hold (self))
        return coord_answer_busy();
    if (s_removes_majority (self, event))
        return coord_answer_error (TXC_ENOTREADY,
                                   "without this replica, no majority would be running: first start "
                                   "or remove the members that are down (see \"member list\")");
    return NULL;
}

static json_int_t s_request_id (const json_t *request)
{
    return json_integer_value (json_object_get (request, "request_id"));
}

/* Answers a request that the core has refused with this code.  That is a success if the group is already as
 * the request wants it, and the request is a repetition or has "if_needed".  While a change is running, the
 * core refuses for that reason, so such a success never comes before the change is chosen. */
static json_t *s_answer_refused (const coord_t *self, const json_t *request, const event_t *event, int code)
{
    paxos_refusal_t refusal = replica_group_refusal (self->replica, event->type, event->replica);
    bool is_added = refusal == PAXOS_IS_MEMBER;
    bool is_removed = refusal == PAXOS_IS_NO_MEMBER && event->type == EVENT_MEMBER_REMOVE;

    json_int_t id = s_request_id (request);
    bool is_repeat = id != 0 && id == self->last_add.request_id && event->replica == self->last_add.replica;
    if (is_added && is_repeat)
        return s_done (event->type);

    bool is_conditional = json_is_true (json_object_get (request, "if_needed"));
    if (is_conditional && (is_added || is_removed))
        return coord_answer_change ("no change was needed");

    return s_refuse (refusal, code);
}

void coord_group_change (coord_t *self, uint64_t route, const json_t *request, event_type_t type)
{
    member_t member = {0};
    const char *wrong = s_read_member (request, type, &member);
    event_t event = {.type = (uint8_t) type, .member = &member, .replica = member.id};
    json_t *refusal = wrong ? coord_answer_error (TXC_EINVAL, wrong) : s_check_request (self, &event);
    if (refusal) {
        coord_answer (self, route, refusal);
        return;
    }

    /* A transfer to the leader itself needs no work: txctl repeats a transfer whose end it has not seen. */
    bool is_done = type == EVENT_TRANSFER && member.id == self->group.id;
    int rc = is_done ? TXC_OK : coord_step (self, &event);
    if (rc != TXC_OK) {
        coord_answer (self, route, s_answer_refused (self, request, &event, rc));
        return;
    }

    report_line (REPORT_NOTICE, NULL, "operator's request: %s, replica %u",
                 json_string_value (json_object_get (request, "command")), member.id);
    if (type == EVENT_MEMBER_ADD) {
        self->last_add.request_id = s_request_id (request);
        self->last_add.replica = member.id;
    }

    if (type == EVENT_TRANSFER)
        coord_answer_hold_transfer (self, route, member.id);
    else
        coord_answer_hold (self, route, s_done (type));
}
