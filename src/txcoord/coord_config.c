/* SPDX-License-Identifier: Apache-2.0 */
/* coord_config.c - the keys of txcoord.cfg, their checks, and the settings of the replica that follow from
 * them. */
#include "config.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "core/coordinator/state/history.h"
#include "daemon/own_key.h"
#include "net/endpoint.h"
#include "txcoord/coord.h"

enum { MEMBER_ID_MAX = 255 };

/* --- keys -------------------------------------------------------------------------- */

/* The settings of the state machine are in core/coordinator/settings.h.
 * etc/txcoord.cfg and txcoord.cfg(5) explain these keys.  A test checks that all three lists agree. */
const config_key_t coord_keys[] = {
    {"coordinator/listen", KEY_ENDPOINT, KEY_REQUIRED | KEY_REPEATABLE, NULL, 0, 0,
     "the endpoint for agents, applications and txctl, for example ipc:///run/txcoord/socket"},
    {"coordinator/advertise", KEY_ENDPOINT, 0, NULL, 0, 0, NULL},
    {"coordinator/key", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"coordinator/keyring", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"coordinator/watch_keyring", KEY_BOOL, 0, "0", 0, 0, NULL},
    {"coordinator/insecure", KEY_BOOL, 0, "0", 0, 0, NULL},
    {"coordinator/socket_mode", KEY_CHOICE, 0, "0660", 0, 0, "0600|0660|0666"},
    {"coordinator/socket_group", KEY_STRING, 0, NULL, 0, 0, NULL},
    {"coordinator/replica", KEY_INT, 0, "1", 1, 255, NULL},
    {"coordinator/drain_timeout", KEY_DURATION, KEY_RELOADABLE, "10s", 0, HOUR_MS, NULL},
    {"coordinator/max_peers", KEY_INT, 0, "4096", 16, 65536, NULL},
    {"coordinator/retired", KEY_NAME, KEY_REPEATABLE | KEY_RELOADABLE, NULL, 0, 0, NULL},
    /* A running replica has its members in the log, so a new list needs no restart. */
    {"group/member", KEY_STRING, KEY_REPEATABLE | KEY_RELOADABLE, NULL, 0, 0, NULL},
    {"group/join", KEY_BOOL, 0, "0", 0, 0, NULL},
    {"group/init", KEY_BOOL, 0, "0", 0, 0, NULL},
    {"log/directory", KEY_STRING, KEY_REQUIRED, NULL, 0, 0,
     "the directory of the log, if possible on its own disk"},
    {"log/segment_size", KEY_SIZE, 0, "16M", 1 << 20, 1 << 30, NULL},
    {"log/max_segments", KEY_INT, 0, "64", 3, LOG_SEGMENTS_MAX, NULL},
    {"log/checkpoint_size", KEY_SIZE, KEY_RELOADABLE, "64M", 64 << 10, INT64_C (1) << 40, NULL},
    {"report/level", KEY_CHOICE, KEY_RELOADABLE, "info", 0, 0, "error|warning|notice|info|debug"},
    {"report/format", KEY_CHOICE, KEY_RELOADABLE, "text", 0, 0, "text|json"},
    /* clang-format off */
    REPLICA_SETTINGS (CONFIG_KEY)
    {NULL, KEY_STRING, 0, NULL, 0, 0, NULL},
    /* clang-format on */
};

/* --- the group ---------------------------------------------------------------------- */

static bool s_has_wildcard (const char *endpoint)
{
    return strchr (endpoint, '*') || strstr (endpoint, "//0.0.0.0:") || strstr (endpoint, "//[::]:");
}

/* Parses one value of group/member, such as "2 tcp://10.0.0.2:7400". */
static int s_parse_member (const char *text, member_t *member, errinfo_t *error)
{
    char *end;
    unsigned long id = strtoul (text, &end, 10);
    if (text[0] < '1' || text[0] > '9' || id > MEMBER_ID_MAX || *end != ' ')
        return error_set (error, TXC_ECONFIG,
                          "group/member: '%.60s' must be a number from 1 to %d, a blank and an endpoint, for "
                          "example 2 tcp://10.0.0.2:7400",
                          text, MEMBER_ID_MAX);

    end += strspn (end, " ");
    errinfo_t form;
    if (net_check_endpoint (end, false, &form))
        return error_set (error, TXC_ECONFIG, "group/member: %.200s", form.text);

    member->id = (uint32_t) id;
    member->disk = 0;
    copy_text (member->endpoint, sizeof member->endpoint, end);
    return TXC_OK;
}

/* Parses all members.  Returns TXC_ECONFIG with error set if one is malformed, or repeats a number or an
 * endpoint. */
static int s_parse_members (const config_t *config, member_t *members, uint32_t *n, errinfo_t *error)
{
    const char *text;
    for (*n = 0; (text = config_nth (config, "group/member", *n)); ++*n) {
        if (*n == REPLICAS_MAX)
            return error_set (error, TXC_ECONFIG, "group/member: at most %d replicas are allowed",
                              REPLICAS_MAX);
        int rc = s_parse_member (text, &members[*n], error);
        if (rc)
            return rc;
        for (uint32_t i = 0; i < *n; i++)
            if (members[i].id == members[*n].id || strcmp (members[i].endpoint, members[*n].endpoint) == 0)
                return error_set (error, TXC_ECONFIG,
                                  "group/member: '%.160s': this number or endpoint is listed twice", text);
    }
    return TXC_OK;
}

/* Returns the endpoint at which others reach this replica: coordinator/advertise, else its entry in the list
 * of members, else an endpoint that it listens on.  Returns "" if there is none. */
static const char *s_advertised (const config_t *config, const member_t *listed)
{
    const char *advertise = config_string (config, "coordinator/advertise");
    const char *first = config_nth (config, "coordinator/listen", 0);
    if (advertise)
        return advertise;
    if (listed)
        return listed->endpoint;
    return s_has_wildcard (first) ? "" : first;
}

/* Checks the configuration of a replica that joins an existing group. */
static int s_check_join (const config_t *config, const member_t *me, uint32_t n, errinfo_t *error)
{
    if (n == 0 || me)
        return error_set (error, TXC_ECONFIG,
                          "group/join = 1: group/member must list the existing replicas, without this one "
                          "(coordinator/replica = %u)",
                          (uint32_t) config_int (config, "coordinator/replica"));
    if (!s_advertised (config, me)[0])
        return error_set (
            error, TXC_ECONFIG,
            "coordinator/advertise is missing: the endpoint at which the other replicas reach this one");
    return TXC_OK;
}

/* Checks the configuration of a replica that is one of a group's first members. */
static int s_check_list (const config_t *config, const member_t *me, uint32_t n, errinfo_t *error)
{
    if (n > 1 && !config_line (config, "coordinator/replica"))
        return error_set (error, TXC_ECONFIG,
                          "coordinator/replica is missing: the number that this replica has in group/member");
    if (n > 0 && !me)
        return error_set (error, TXC_ECONFIG,
                          "group/member does not list this replica (coordinator/replica = %u)",
                          (uint32_t) config_int (config, "coordinator/replica"));

    if (n > 0 && n % 2 == 0)
        return error_set (
            error, TXC_ECONFIG,
            "group/member: %u replicas tolerate no more failures than %u; list an odd number of replicas", n,
            n - 1);
    return TXC_OK;
}

static int s_check_group (const config_t *config, errinfo_t *error)
{
    member_t members[REPLICAS_MAX];
    uint32_t n;
    int rc = s_parse_members (config, members, &n, error);
    if (rc)
        return rc;

    const member_t *me = member_find (members, n, (uint32_t) config_int (config, "coordinator/replica"));
    const char *advertise = config_string (config, "coordinator/advertise");
    if (advertise && net_check_endpoint (advertise, false, NULL))
        return error_set (error, TXC_ECONFIG,
                          "coordinator/advertise: '%.120s' must be an endpoint without wildcard, at which "
                          "others reach this replica",
                          advertise);
    return config_bool (config, "group/join") ? s_check_join (config, me, n, error)
                                              : s_check_list (config, me, n, error);
}

/* --- the whole configuration ------------------------------------------------------------------------- */

int coord_config_check (const config_t *config, errinfo_t *error)
{
    const char *endpoint;
    for (size_t i = 0; (endpoint = config_nth (config, "coordinator/listen", i)); i++) {
        int rc = net_check_endpoint (endpoint, true, error);
        if (rc)
            return rc;

        /* An endpoint with a wildcard port may be listed twice, because each gets a port of its own. */
        bool must_be_unique = !strstr (endpoint, ":*");
        for (size_t k = 0; must_be_unique && k < i; k++)
            if (strcmp (config_nth (config, "coordinator/listen", k), endpoint) == 0)
                return error_set (error, TXC_ECONFIG, "coordinator/listen: %s is listed twice", endpoint);
    }

    if (endpoint_check_group (config_string (config, "coordinator/socket_group"), error))
        return TXC_ECONFIG;

    /* A checkpoint begins when the log has reached checkpoint_size.  It needs two more segments, or the log
     * runs full. */
    int64_t room = config_int (config, "log/segment_size") * (config_int (config, "log/max_segments") - 2);
    if (config_int (config, "log/checkpoint_size") > room)
        return error_set (
            error, TXC_ECONFIG,
            "log/checkpoint_size must not be larger than log/segment_size * (log/max_segments - 2)");
    return s_check_group (config, error);
}

void coord_config_replica (const config_t *config, replica_config_t *settings)
{
    REPLICA_SETTINGS (CONFIG_READ)
    settings->id = (uint32_t) config_int (config, "coordinator/replica");
    int rc = s_parse_members (config, settings->members, &settings->n_members, NULL);
    ASSERT (rc == TXC_OK);
    copy_text (settings->endpoint, sizeof settings->endpoint,
               s_advertised (config, member_find (settings->members, settings->n_members, settings->id)));

    /* Limit the history to a fifth of the log, which must hold two checkpoints and the entries between them.
     * The checkpoint must also stay below CHECKPOINT_MAX, or other replicas could not receive it. */
    uint64_t fifth =
        (uint64_t) (config_int (config, "log/segment_size") * config_int (config, "log/max_segments")) / 5;
    uint64_t most = CHECKPOINT_MAX / 10 * 9;
    settings->max_history = (fifth < most ? fifth : most) / sizeof (past_t);
}

/* Returns a digest of the two settings from which the length of the leader's lease follows.  Replicas compare
 * it in each message.  If a follower granted a shorter lease than the leader assumes, two leaders could
 * answer at the same time. */
uint64_t coord_config_lease_digest (const replica_config_t *replica)
{
    const uint32_t alike[] = {replica->election_ms, replica->clock_skew};
    return digest64 (0, alike, sizeof alike) | 1; /* never 0 */
}

/* --- the CURVE key --------------------------------------------------------------------------- */

static bool s_uses_tcp (const config_t *config, const replica_config_t *replica)
{
    const char *endpoint;
    for (size_t i = 0; (endpoint = config_nth (config, "coordinator/listen", i)); i++)
        if (strncmp (endpoint, "tcp:", 4) == 0)
            return true;
    for (uint32_t i = 0; i < replica->n_members; i++)
        if (strncmp (replica->members[i].endpoint, "tcp:", 4) == 0)
            return true;
    return false;
}

int coord_config_keys (const config_t *config, const replica_config_t *replica, net_t *net,
                       own_key_mode_t mode, errinfo_t *error)
{
    char name[16];
    if (!s_uses_tcp (config, replica))
        return TXC_OK;

    snprintf (name, sizeof name, "%u", replica->id);
    own_key_t key = {.directory = config_string (config, "log/directory"),
                     .file = config_string (config, "coordinator/key"),
                     .keyring = config_string (config, "coordinator/keyring"),
                     .insecure = config_bool (config, "coordinator/insecure"),
                     .role = ROLE_REPLICA,
                     .name = name,
                     .rms = "",
                     .endpoint = replica->endpoint};
    for (uint32_t i = 0; i < replica->n_members; i++) {
        key.peers[i] = replica->members[i].endpoint;
        key.numbers[i] = replica->members[i].id;
    }
    return own_key_use (&key, mode, net, error);
}

/* --- crash points ------------------------------------------------------------------- */

#define RECORD_NAME(name, value) #name,

/* The names of the log's entries: the types of records, and the other things that an acceptor keeps. */
static const char *const s_entries[] = {RECORD_MAP (RECORD_NAME) "PROMISED", "LEARNED", "CHOSEN", NULL};

static const char *const s_messages[] = {MESSAGES_OF_REPLICA, NULL};

static const char *const s_checkpoint[] = {"CHECKPOINT", NULL};

const crash_set_t coord_crash_points[] = {
    {"append.before", s_entries},
    {"append.after", s_entries},
    {"send.before", s_messages},
    {"send.after", s_messages},
    {"checkpoint.before", s_checkpoint},
    {"checkpoint.after", s_checkpoint},
    {NULL, NULL},
};
