/* SPDX-License-Identifier: Apache-2.0 */
/* The other replicas of the group, and the connections to them.
 *
 * Each replica connects to every other one.  It sends through these outgoing connections, and receives on its
 * listening socket; each message carries the sender's number.  There is no outgoing connection to a replica
 * that only asks to join, so replies to it use the route of its request. */
#include "config.h"

#include <inttypes.h>
#include <string.h>

#include "base/mem.h"
#include "daemon/report.h"
#include "txcoord/coord.h"

/* --- the table ---------------------------------------------------------------------------- */

static coord_peer_t *s_find (coord_t *self, uint32_t id)
{
    for (size_t i = 0; i < self->n_peers; i++)
        if (self->peers[i].id == id)
            return &self->peers[i];
    return NULL;
}

const coord_peer_t *coord_peers_find (const coord_t *self, uint32_t id)
{
    return s_find ((coord_t *) (uintptr_t) self, id);
}

/* Returns the entry to reuse in a full table: the unwanted peer that has been silent longest.  There always
 * is one, because the table has more entries than a group has members. */
static coord_peer_t *s_reuse (coord_t *self)
{
    coord_peer_t *oldest = NULL;
    for (size_t i = 0; i < self->n_peers; i++) {
        coord_peer_t *peer = &self->peers[i];
        if (!peer->wanted && (!oldest || peer->heard_ms < oldest->heard_ms))
            oldest = peer;
    }
    return oldest;
}

static coord_peer_t *s_add (coord_t *self, uint32_t id)
{
    coord_peer_t *peer = s_find (self, id);
    if (peer)
        return peer;
    peer = self->n_peers < COORD_PEERS_MAX ? &self->peers[self->n_peers++] : s_reuse (self);
    *peer = (coord_peer_t){.id = id};
    return peer;
}

/* --- connections ----------------------------------------------------------------------------- */

static void s_disconnect (coord_t *self, coord_peer_t *peer)
{
    if (peer->route)
        net_disconnect (self->net, peer->route);
    peer->route = 0;
}

/* Makes sure that there is a connection to this endpoint. */
static void s_connect (coord_t *self, uint32_t id, const char *endpoint)
{
    if (id == self->group.id)
        return;
    coord_peer_t *peer = s_add (self, id);
    peer->wanted = true;
    if (peer->route && strcmp (peer->endpoint, endpoint) == 0)
        return;

    s_disconnect (self, peer);
    copy_text (peer->endpoint, sizeof peer->endpoint, endpoint);
    if (!endpoint[0])
        return;

    errinfo_t error;
    peer->route = net_connect_fresh (self->net, endpoint, &error);
    if (peer->route)
        report_line (REPORT_INFO, NULL, "replica %u has the endpoint %s", id, endpoint);
    else
        report_line (REPORT_ERROR, NULL, "cannot connect to replica %u: %s", id, error.text);
}

static bool s_are_connections_current (const coord_t *self, const replica_status_t *status)
{
    return self->are_peers_current && self->cluster == status->cluster && self->disk == status->disk &&
           self->n_members == status->n_members &&
           memcmp (self->members, status->members, status->n_members * sizeof *status->members) == 0;
}

/* Only a former member was removed.  A joining replica is missing from the list, too, until it is added. */
static void s_report_removal (const coord_t *self, const replica_status_t *status)
{
    bool was_member = member_find (self->members, self->n_members, status->id) ||
                      member_find (self->group.members, self->group.n_members, status->id);
    if (was_member && status->n_members > 0 && !member_find (status->members, status->n_members, status->id))
        report_line (REPORT_ERROR, NULL,
                     "replica %u was removed from the group, and never votes again: stop it. To rejoin, this "
                     "machine needs an empty log and a new number (txctl replace)",
                     status->id);
}

static void s_report_lost_disk (const replica_status_t *status)
{
    if (!status->voter && member_find (status->members, status->n_members, status->id))
        report_line (
            REPORT_ERROR, NULL,
            "replica %u has lost what it had confirmed to the group, and never votes again: its log is "
            "an older copy, or a new one. Stop it, and give it a new number (txctl replace)",
            status->id);
}

void coord_peers_update (coord_t *self, const replica_status_t *status)
{
    if (s_are_connections_current (self, status))
        return;

    s_report_removal (self, status);
    s_report_lost_disk (status);
    self->are_peers_current = true;
    self->cluster = status->cluster;
    self->disk = status->disk;
    self->n_members = status->n_members;
    memcpy (self->members, status->members, sizeof self->members);

    for (size_t i = 0; i < self->n_peers; i++)
        self->peers[i].wanted = false;

    /* The members in the log take precedence, because the configuration may be out of date.  Only a replica
     * that is not a member also needs the configured endpoints, to find the group. */
    for (uint32_t i = 0; !status->voter && i < self->group.n_members; i++)
        s_connect (self, self->group.members[i].id, self->group.members[i].endpoint);

    for (uint32_t i = 0; i < self->n_members; i++)
        s_connect (self, self->members[i].id, self->members[i].endpoint);
    for (size_t i = 0; i < self->n_peers; i++)
        if (!self->peers[i].wanted)
            s_disconnect (self, &self->peers[i]);
}

/* --- messages ---------------------------------------------------------------------------------- */

/* Returns false for a message from another group, or from a replica with different lease settings.  The first
 * would mix the logs of two groups after a mistake in an endpoint.  The second would make leases unsafe. */
static bool s_is_from_own_group (const coord_t *self, const msg_t *message)
{
    static report_limit_t other_group, other_disk, other_settings;
    if (message->paxos.cluster && self->cluster && message->paxos.cluster != self->cluster) {
        report_limited (
            &other_group, REPORT_ERROR, NULL,
            "replica %u of another group (%016" PRIx64
            ") sends messages to this one: one of the two groups has a wrong endpoint in its configuration",
            message->paxos.replica, message->paxos.cluster);
        return false;
    }

    /* A new log knows no cluster yet, so the test above cannot protect it.  But if the sender's group has
     * recorded another log under this replica's number, this one was wiped. */
    if (!self->cluster && message->paxos.your_disk && message->paxos.your_disk != self->disk) {
        report_limited (&other_disk, REPORT_ERROR, NULL,
                        "replica %u belongs to group %016" PRIx64
                        ", and this replica's log was formatted for another group: stop replica %u if its "
                        "group is given up; "
                        "otherwise this replica has lost its log, and needs a new number (txctl replace)",
                        message->paxos.replica, message->paxos.cluster, message->paxos.replica);
        return false;
    }
    if (message->paxos.settings != self->settings) {
        report_limited (&other_settings, REPORT_ERROR, NULL,
                        "messages of replica %u are ignored: its group/election or group/clock_skew differs "
                        "from this replica's",
                        message->paxos.replica);
        return false;
    }
    return true;
}

/* A replica of 0.6 names no run.  It cannot answer a roll call, so a group with it could lose a decision.
 * The heartbeat that answers a request to join has no number, and names no run in any version. */
static bool s_is_outdated (const msg_t *message)
{
    static report_limit_t limit;
    bool is_beat = message->type == MSG_PAXOS_HEARTBEAT || message->type == MSG_PAXOS_GRANT;
    if (!is_beat || message->paxos.heartbeat.number == 0 || message->paxos.heartbeat.run != 0)
        return false;

    report_limited (&limit, REPORT_ERROR, NULL,
                    "replica %u is refused, because it is older than txcoord 0.7: upgrade all replicas to "
                    "0.7 first",
                    message->paxos.replica);
    return true;
}

bool coord_peers_heard (coord_t *self, const msg_t *message)
{
    if (message->paxos.replica == 0 || message->paxos.replica == self->group.id ||
        !s_is_from_own_group (self, message) || s_is_outdated (message))
        return false;

    coord_peer_t *peer = s_add (self, message->paxos.replica);
    peer->answers = message->route;
    peer->heard_ms = self->now_ms;
    if (message->type == MSG_PAXOS_JOIN && message->paxos.join.n_members == 1 && !peer->route) {
        peer->disk = message->paxos.join.members[0].disk;
        copy_text (peer->endpoint, sizeof peer->endpoint, message->paxos.join.members[0].endpoint);
    }
    return true;
}

static uint64_t s_disk_of (const coord_t *self, uint32_t id)
{
    for (uint32_t i = 0; i < self->n_members; i++)
        if (self->members[i].id == id)
            return self->members[i].disk;
    return 0;
}

void coord_peers_send (coord_t *self, const msg_t *message)
{
    const coord_peer_t *peer = s_find (self, (uint32_t) message->route);
    msg_t sent = *message;
    if (paxos_is_message (message->type)) {
        sent.paxos.cluster = self->cluster;
        sent.paxos.settings = self->settings;
        sent.paxos.your_disk = s_disk_of (self, (uint32_t) message->route);
    }

    /* The outgoing connection to a machine that has just returned can be dead for some more seconds.  This
     * replica would then seem to be down, so it answers a roll call on the connection of the question. */
    bool answers_roll_call = message->type == MSG_PAXOS_PREVOTED && !message->epoch.round;
    uint64_t route = 0;
    if (peer)
        route = peer->route && !answers_roll_call ? peer->route : peer->answers;

    /* Relayed messages and copies of notices share this link with the log, and must not hold it up. */
    enum { RELAY_BACKLOG_MAX = 4 << 20, COPY_BACKLOG_MAX = 256 << 10 };
    if (message->relay.step != RELAY_NONE && net_unsent (self->net, route) > RELAY_BACKLOG_MAX)
        return;
    if (message->type == MSG_ROLLBACK_COPY && net_unsent (self->net, route) > COPY_BACKLOG_MAX)
        return;
    net_send (self->net, route, &sent);
}
