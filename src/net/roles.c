/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "net/roles.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/protocol/kv_items.h"

/* A condition that a message must meet in addition to the sender's role. */
typedef enum rule {
    ALWAYS,
    OWN_RM,       /* an agent: the message is about a resource manager of its own */
    ASKED_RM,     /* the same; but agents that ask each other name the branch of the one that is asked */
    GRANTED_RM,   /* the line names the resource manager */
    GRANTED_ALL,  /* the line names the resource managers of all branches */
    GRANTED_PART, /* only the branches in resource managers of the line count (role_limit) */
    OWN_NAME,     /* an agent: the name and the endpoint match the keyring; see role_limit_hello */
    OWN_NUMBER    /* a replica */
} rule_t;

/* Some messages are checked further: commands by role_refuses_command, entries and locks by
 * role_denies_names, and the session of a notice by coord_activity_notice. */
#define RULE(name, value, senders, receivers, rule) [value] = (rule),
static const uint8_t s_rules[MSG_TYPES] = {MESSAGE_MAP (RULE)};

/* The processes as which each role may act. */
static const uint8_t s_processes[] = {
    [ROLE_REPLICA] = PROCESS_TOOL | PROCESS_REPLICA,
    [ROLE_AGENT] = PROCESS_TOOL | PROCESS_AGENT,
    [ROLE_CLIENT] = PROCESS_TOOL | PROCESS_CLIENT,
    [ROLE_OPERATOR] = PROCESS_TOOL | PROCESS_CLIENT,
    [ROLE_MONITOR] = PROCESS_TOOL,
};

/* --- messages ----------------------------------------------------------------------- */

static const char *s_check_hello (const principal_t *sender, const msg_t *message)
{
    if (strcmp (message->agent_hello.agent, sender->name) != 0)
        return "an agent may register only under its own name";

    uint32_t n_granted = 0;
    for (uint32_t i = 0; i < message->agent_hello.n_entries; i++) {
        const rm_entry_t *entry = &message->agent_hello.entries[i];
        if (principal_has_rm (sender, entry->rm))
            n_granted++;
        if (strncmp (entry->endpoint, "tcp:", 4) == 0 && !principal_is_at (sender, entry->endpoint))
            return "the agent's line in the keyring lacks the endpoint that it names to clients (at=)";
    }

    if (n_granted == 0 && message->agent_hello.n_entries > 0)
        return "the agent's line in the keyring lacks its resource managers (rm=)";
    return NULL;
}

/* True if the sender may name this branch.  A branch that a called service has added need not be granted to
 * the caller: the service's voucher stands for it.  The leader checks vouchers, but only in these two
 * requests. */
static bool s_may_name (const principal_t *sender, const msg_t *message, const branch_ref_t *branch)
{
    bool is_end = message->type == MSG_COMMIT || message->type == MSG_ROLLBACK;
    if (is_end && message->gtrid.mode == MODE_2PC && branch->voucher)
        return true;
    return principal_has_rm (sender, branch->rm);
}

/* Checks that the sender may name all these branches.  Otherwise an invented vote would make an agent look
 * for a branch that never was, and report a hazard; and a snapshot could pause the commits in any resource
 * manager. */
static const char *s_check_branches (const principal_t *sender, const msg_t *message,
                                     const branch_ref_t *branches, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (!s_may_name (sender, message, &branches[i]))
            return "its line in the keyring does not grant the resource manager of a branch (rm=)";
    return NULL;
}

static const char *s_check_replica (const principal_t *sender, const msg_t *message)
{
    char *end;
    bool own = *sender->name >= '1' && strtoul (sender->name, &end, 10) == message->paxos.replica && !*end;
    return own ? NULL : "a replica may speak only under its own number";
}

/* For example, a called service first sends JOIN without a resource manager, to have its ticket checked. */
static bool s_may_lack_rm (msg_type_t type)
{
    return type == MSG_JOIN || type == MSG_OUTCOME_QUERY || type == MSG_OUTCOME_NOTICE;
}

const char *role_refuses (const principal_t *sender, role_t to, const msg_t *message)
{
    rule_t rule = s_rules[message->type];
    if (!(msg_senders (message->type) & s_processes[sender->role]))
        return message->type == MSG_SESSION_OPEN ? "only the keys of clients and operators may open a session"
                                                 : "its role does not allow this message";

    bool needs_own_rm = rule == OWN_RM || (rule == ASKED_RM && to == ROLE_REPLICA);
    if (sender->role == ROLE_AGENT && needs_own_rm) {
        if (!principal_has_rm (sender, message->rm))
            return "an agent may speak only for the resource managers in its line (rm=)";
        return NULL;
    }

    switch (rule) {
    case GRANTED_RM:
        if (!message->rm[0] && s_may_lack_rm ((msg_type_t) message->type))
            return NULL;
        return principal_has_rm (sender, message->rm)
                   ? NULL
                   : "its line in the keyring does not grant this resource manager (rm=)";
    case GRANTED_ALL:
        if (message->type == MSG_COMMIT)
            return s_check_branches (sender, message, message->commit.branches, message->commit.n_branches);
        return s_check_branches (sender, message, message->snapshot.branches, message->snapshot.n_branches);
    case OWN_NAME:
        return s_check_hello (sender, message);
    case OWN_NUMBER:
        return s_check_replica (sender, message);
    default:
        return NULL;
    }
}

void role_limit (const principal_t *sender, msg_t *message, branch_ref_t room[BRANCHES_MAX])
{
    if (s_rules[message->type] != GRANTED_PART)
        return;

    msg_rollback_t *rollback = &message->rollback;
    uint32_t n = 0;
    for (uint32_t i = 0; i < rollback->n_branches; i++)
        if (s_may_name (sender, message, &rollback->branches[i]))
            room[n++] = rollback->branches[i];
    rollback->branches = room;
    rollback->n_branches = n;
}

const char *role_limit_hello (const principal_t *sender, msg_t *message, rm_entry_t room[RMS_MAX])
{
    msg_agent_hello_t *hello = &message->agent_hello;
    const char *ignored = NULL;
    uint32_t n = 0;
    for (uint32_t i = 0; i < hello->n_entries && n < RMS_MAX; i++)
        if (principal_has_rm (sender, hello->entries[i].rm))
            room[n++] = hello->entries[i];
        else
            ignored = hello->entries[i].rm;

    hello->entries = room;
    hello->n_entries = n;
    return ignored;
}

static bool s_allows_item (const principal_t *sender, const kv_item_t *item, bool is_change)
{
    /* A key may release a lock even after it has lost the right to this name. */
    if (is_change && item->kind == KV_ITEM_UNLOCK && *sender->names)
        return true;

    /* A new leader holds changes back until all caches of the key-value store have answered or expired.  A
     * key that may use no name must not be able to cause this delay. */
    if (is_change && item->kind == KV_ITEM_CACHE)
        return *sender->names || *sender->readable;

    return principal_may_use (sender, item->name, item->kind != KV_ITEM_CHECK);
}

bool role_denies_names (const principal_t *sender, const msg_t *message)
{
    if (message->type == MSG_KV_READ)
        return message->kv_read.what != READ_LOCK &&
               !principal_may_use (sender, message->kv_read.name, false);
    if (message->type != MSG_KV_CHANGE && message->type != MSG_COMMIT)
        return false;

    /* Only KV_CHANGE has items that need no right to their name.  In a COMMIT, every name is checked. */
    bool change = message->type == MSG_KV_CHANGE;
    kv_items_t items = kv_items_of (message->body);
    for (kv_item_t item; kv_items_next (&items, &item);)
        if (!s_allows_item (sender, &item, change))
            return true;
    return false;
}

bool role_answer (const principal_t *sender, const msg_t *message, const char *why, errinfo_t *error,
                  msg_t *answer)
{
    error_set (error, TXC_EPERM, "%s %s: %s", role_name (sender->role), sender->name, why);
    copy_text (error->rm, sizeof error->rm, message->rm);
    *answer = (msg_t){.gtrid = message->gtrid, .token = message->token, .error = error};
    copy_text (answer->rm, sizeof answer->rm, message->rm);
    switch (message->type) {
    case MSG_SESSION_OPEN:
        answer->type = MSG_SESSION_OPENED;
        answer->session_opened.nonce = message->session_open.nonce;
        answer->session_opened.code = TXC_EPERM;
        return true;
    case MSG_EXEC:
        answer->type = MSG_EXEC_REPLY;
        answer->exec_reply.seq = message->exec.seq;
        answer->exec_reply.incarnation = message->exec.incarnation;
        answer->exec_reply.code = TXC_EPERM;
        return true;
    case MSG_JOIN:
        answer->type = MSG_JOIN_REPLY;
        answer->join_reply.part = message->join.part;
        answer->join_reply.code = TXC_EPERM;
        return true;
    case MSG_SNAPSHOT_OPEN:
        answer->type = MSG_SNAPSHOT_READY;
        answer->snapshot_reply.attempt = message->snapshot.attempt;
        answer->snapshot_reply.code = TXC_EPERM;
        return true;
    case MSG_BRANCH_ROLLBACK: /* after a refused statement: there is no branch */
        answer->type = MSG_BRANCH_ENDED;
        answer->branch_ended.code = TXC_ENOTA;
        return true;
    default:
        return false;
    }
}

/* --- commands ------------------------------------------------------------------------- */

const char *role_refuses_command (const principal_t *sender, const char *command, bool only_reads,
                                  char audit[TEXT_MAX + 1])
{
    const char *why = NULL;
    if (sender && sender->role != ROLE_OPERATOR && sender->role != ROLE_MONITOR)
        why = "only the keys of operators and monitors may give commands ($TXCOORD_KEY counts before "
              "client.cfg)";
    else if (sender && sender->role == ROLE_MONITOR && !only_reads)
        why = "only the key of an operator may give this command";

    audit[0] = '\0';
    if (why || !only_reads)
        snprintf (audit, TEXT_MAX + 1, "%s%s%s %s the command %.40s%s%s",
                  sender ? role_name (sender->role) : "a local user", sender ? " " : "",
                  sender ? sender->name : "", why ? "may not give" : "gives", command, why ? ": " : "",
                  why ? why : "");
    return why;
}
