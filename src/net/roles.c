#include "config.h"

#include "net/roles.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"
#include "core/common/name_items.h"

enum {
    REPLICA = 1 << ROLE_REPLICA,
    AGENT = 1 << ROLE_AGENT,
    CLIENT = 1 << ROLE_CLIENT,
    OPERATOR = 1 << ROLE_OPERATOR,
    MONITOR = 1 << ROLE_MONITOR,
    ANYBODY = REPLICA | AGENT | CLIENT | OPERATOR | MONITOR
};

/* A condition that a message must meet in addition to the sender's role. */
typedef enum rule {
    ALWAYS,
    OWN_RM,      /* an agent: the message is about a resource manager of its own */
    ASKED_RM,    /* the same; but agents that ask each other name the branch of the one that is asked */
    GRANTED_RM,  /* the line names the resource manager */
    GRANTED_ALL, /* the line names the resource managers of all branches */
    OWN_NAME,    /* an agent: the name, the resource managers and the endpoint match the keyring */
    OWN_NUMBER   /* a replica */
} rule_t;

static const struct {
    uint8_t roles;
    uint8_t rule;
} s_messages[MSG_TYPES] = {
    [MSG_SESSION_OPEN] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_SESSION_OPENED] = {REPLICA, ALWAYS},
    [MSG_SESSION_KEEPALIVE] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_SESSION_ALIVE] = {REPLICA, ALWAYS},
    [MSG_SESSION_CLOSE] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_DIRECTORY] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_DIRECTORY_REPLY] = {REPLICA, ALWAYS},
    [MSG_COMMIT] = {CLIENT | OPERATOR, GRANTED_ALL},
    [MSG_ROLLBACK] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_ROLLBACK_NOTICE] = {CLIENT | OPERATOR, ALWAYS}, /* coord_activity_notice looks at the session */
    [MSG_OUTCOME_QUERY] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_OUTCOME] = {REPLICA, ALWAYS},
    [MSG_DECISION] = {REPLICA, ALWAYS},
    [MSG_CUT_OPEN] = {CLIENT | OPERATOR, GRANTED_ALL},
    [MSG_CUT_READY] = {REPLICA, ALWAYS},
    [MSG_CUT_CLOSE] = {CLIENT | OPERATOR, GRANTED_ALL},
    [MSG_CUT_CLOSED] = {REPLICA, ALWAYS},
    [MSG_NAMES_CHANGE] = {CLIENT | OPERATOR, ALWAYS}, /* role_denies_names looks at the names */
    [MSG_NAMES_READ] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_NAMES_REPLY] = {REPLICA, ALWAYS},
    [MSG_NAMES_RENEW] = {CLIENT | OPERATOR, ALWAYS},
    [MSG_NAMES_RENEWED] = {REPLICA, ALWAYS},
    [MSG_EXEC] = {CLIENT | OPERATOR, GRANTED_RM},
    [MSG_EXEC_REPLY] = {AGENT, OWN_RM},
    [MSG_BRANCH_ROLLBACK] = {CLIENT | OPERATOR, GRANTED_RM},
    [MSG_BRANCH_COMMIT] = {CLIENT | OPERATOR, GRANTED_RM},
    [MSG_BRANCH_ENDED] = {REPLICA | AGENT, OWN_RM},
    [MSG_OWNER_DONE] = {CLIENT | OPERATOR, GRANTED_RM},
    [MSG_AGENT_HELLO] = {AGENT, OWN_NAME},
    [MSG_AGENT_WELCOME] = {REPLICA, ALWAYS},
    [MSG_SWEEP_REQUEST] = {AGENT, OWN_RM},
    [MSG_SWEEP] = {REPLICA, ALWAYS},
    [MSG_NOT_LEADER] = {REPLICA, ALWAYS},
    [MSG_PREPARE] = {REPLICA, ALWAYS},
    [MSG_VOTE] = {AGENT, OWN_RM},
    [MSG_PHASE2_COMMIT] = {REPLICA, ALWAYS},
    [MSG_PHASE2_ROLLBACK] = {REPLICA, ALWAYS},
    [MSG_PHASE2_DONE] = {AGENT, OWN_RM},
    [MSG_INQUIRY] = {AGENT, OWN_RM},
    [MSG_INQUIRY_PENDING] = {REPLICA, ALWAYS},
    [MSG_ENDED] = {REPLICA, ALWAYS},
    [MSG_LOCK_WAITS] = {AGENT, OWN_RM},
    [MSG_DEADLOCK] = {REPLICA, ALWAYS},
    [MSG_TERMINATE] = {REPLICA | AGENT, ASKED_RM},
    [MSG_MEMBER_STATE] = {REPLICA | AGENT, OWN_RM},
    [MSG_PRE_DECIDE] = {REPLICA | AGENT, ASKED_RM},
    [MSG_PRE_DECIDED] = {REPLICA | AGENT, OWN_RM},
    [MSG_DECIDED] = {REPLICA | AGENT, ASKED_RM},
    [MSG_ADMIN] = {ANYBODY, ALWAYS}, /* role_refuses_command looks at the command */
    [MSG_ADMIN_REPLY] = {REPLICA | AGENT, ALWAYS},
    [MSG_PAXOS_PREVOTE] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_PREVOTED] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_PREPARE] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_PROMISE] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_ACCEPT] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_ACCEPTED] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_REJECT] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_HEARTBEAT] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_GRANT] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_FETCH] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_CHOSEN] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_SNAPSHOT_FETCH] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_SNAPSHOT] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_TRANSFER] = {REPLICA, OWN_NUMBER},
    [MSG_PAXOS_JOIN] = {REPLICA, OWN_NUMBER},
};

/* Commands that change nothing. */
static const char *const s_readable[] = {"status",    "member-list", "list",     "show",  "in-doubt",
                                         "agents",    "clients",     "branches", "waits", "lost",
                                         "lock-list", "examine",     "activity"};

/* --- messages ----------------------------------------------------------------------- */

static const char *s_hello (const principal_t *sender, const msg_t *message)
{
    if (strcmp (message->agent_hello.agent, sender->name) != 0)
        return "an agent may register only under its own name";
    for (uint32_t i = 0; i < message->agent_hello.n_entries; i++) {
        const rm_entry_t *entry = &message->agent_hello.entries[i];
        if (!principal_has_rm (sender, entry->rm))
            return "the agent's line in the keyring lacks one of its resource managers (rm=)";
        if (strncmp (entry->endpoint, "tcp:", 4) == 0 && !principal_is_at (sender, entry->endpoint))
            return "the agent's line in the keyring lacks the endpoint that it names to clients (at=)";
    }
    return NULL;
}

/* An invented vote would make an agent look for a branch that never was, and report a hazard.  A cut
 * pauses the commits in its resource managers. */
static const char *s_branches (const principal_t *sender, const branch_ref_t *branches, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++)
        if (!principal_has_rm (sender, branches[i].rm))
            return "its line in the keyring does not grant the resource manager of a branch (rm=)";
    return NULL;
}

static const char *s_replica (const principal_t *sender, const msg_t *message)
{
    char *end;
    bool own = *sender->name >= '1' && strtoul (sender->name, &end, 10) == message->paxos.replica && !*end;
    return own ? NULL : "a replica may speak only under its own number";
}

const char *role_refuses (const principal_t *sender, role_t to, const msg_t *message)
{
    rule_t rule = s_messages[message->type].rule;
    if (!(s_messages[message->type].roles & 1 << sender->role))
        return message->type == MSG_SESSION_OPEN ? "only the keys of clients and operators may open a session"
                                                 : "its role does not allow this message";
    if (sender->role == ROLE_AGENT && (rule == OWN_RM || (rule == ASKED_RM && to == ROLE_REPLICA)))
        return principal_has_rm (sender, message->rm)
                   ? NULL
                   : "an agent may speak only for the resource managers in its line (rm=)";
    switch (rule) {
    case GRANTED_RM:
        return principal_has_rm (sender, message->rm)
                   ? NULL
                   : "its line in the keyring does not grant this resource manager (rm=)";
    case GRANTED_ALL:
        if (message->type == MSG_COMMIT)
            return s_branches (sender, message->commit.branches, message->commit.n_branches);
        return s_branches (sender, message->cut.branches, message->cut.n_branches);
    case OWN_NAME:
        return s_hello (sender, message);
    case OWN_NUMBER:
        return s_replica (sender, message);
    default:
        return NULL;
    }
}

static bool s_allows_item (const principal_t *sender, const name_item_t *item, bool is_change)
{
    /* A key may release a lock even after it has lost the right to this name. */
    if (is_change && item->kind == NAME_UNLOCK && *sender->names)
        return true;
    /* Caching needs a right to some name, because every cache makes a new leader wait. */
    if (is_change && item->kind == NAME_CACHE)
        return *sender->names || *sender->readable;
    return principal_may_use (sender, item->name, item->kind != NAME_CHECK);
}

bool role_denies_names (const principal_t *sender, const msg_t *message)
{
    if (message->type == MSG_NAMES_READ)
        return message->names_read.what != READ_LOCK &&
               !principal_may_use (sender, message->names_read.name, false);
    if (message->type != MSG_NAMES_CHANGE && message->type != MSG_COMMIT)
        return false;
    bool change = message->type == MSG_NAMES_CHANGE; /* a commit compares the name of every item */
    name_items_t items = name_items_of (message->body);
    for (name_item_t item; name_items_next (&items, &item);)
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
        answer->exec_reply.origin = message->exec.origin;
        answer->exec_reply.seq = message->exec.seq;
        answer->exec_reply.incarnation = message->exec.incarnation;
        answer->exec_reply.code = TXC_EPERM;
        return true;
    case MSG_CUT_OPEN:
        answer->type = MSG_CUT_READY;
        answer->cut_reply.attempt = message->cut.attempt;
        answer->cut_reply.code = TXC_EPERM;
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

static bool s_is_readable (const char *command)
{
    for (size_t i = 0; i < sizeof s_readable / sizeof *s_readable; i++)
        if (strcmp (command, s_readable[i]) == 0)
            return true;
    return false;
}

const char *role_refuses_command (const principal_t *sender, const char *command, char audit[TEXT_MAX + 1])
{
    const char *why = NULL;
    bool readable = s_is_readable (command);
    if (sender && sender->role != ROLE_OPERATOR && sender->role != ROLE_MONITOR)
        why = "only the keys of operators and monitors may give commands";
    else if (sender && sender->role == ROLE_MONITOR && !readable)
        why = "only the key of an operator may give this command";
    audit[0] = '\0';
    if (why || !readable)
        snprintf (audit, TEXT_MAX + 1, "%s%s%s %s the command %.40s%s%s",
                  sender ? role_name (sender->role) : "a local user", sender ? " " : "",
                  sender ? sender->name : "", why ? "may not give" : "gives", command, why ? ": " : "",
                  why ? why : "");
    return why;
}
