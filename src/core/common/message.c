#include "core/common/message.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/mem.h"

#define MESSAGE_CASE(name, value)                                                                            \
    case MSG_##name:                                                                                         \
        return #name;

const char *msg_name (msg_type_t type)
{
    switch (type) {
        MESSAGE_MAP (MESSAGE_CASE)
    case MSG_NONE:
    case MSG_TYPES:
        break;
    }
    return "?";
}

void branch_ref_learn_read_only (branch_ref_t *branch, const branch_ref_t *known, uint32_t n_known)
{
    for (uint32_t i = 0; i < n_known; i++) {
        const branch_ref_t *listed = &known[i];
        if (listed->token == branch->token && strcmp (listed->rm, branch->rm) == 0)
            branch->read_only |= listed->read_only && !branch->marked;
    }
}

const char *vote_name (vote_t vote)
{
    static const char *const names[] = {"none", "yes", "read-only", "no", "no (not final)"};
    return (unsigned) vote < sizeof names / sizeof *names ? names[vote] : "?";
}

const char *heur_name (heur_t heur)
{
    static const char *const names[] = {"none", "XA_HEURCOM", "XA_HEURRB", "XA_HEURMIX", "XA_HEURHAZ"};
    return (unsigned) heur < sizeof names / sizeof *names ? names[heur] : "?";
}

int error_set (errinfo_t *self, int code, const char *format, ...)
{
    if (!self)
        return code;
    memset (self, 0, sizeof *self);
    self->code = code;
    va_list args;
    va_start (args, format);
    vsnprintf (self->text, sizeof self->text, format, args);
    va_end (args);
    return code;
}

uint64_t msg_names_session (const msg_t *self)
{
    return self->type == MSG_NAMES_CHANGE ? self->names_change.session
           : self->type == MSG_NAMES_READ ? self->names_read.session
                                          : self->names_renew.session;
}

uint64_t msg_names_cluster (const msg_t *self)
{
    return self->type == MSG_NAMES_CHANGE ? self->names_change.cluster
           : self->type == MSG_NAMES_READ ? self->names_read.cluster
                                          : self->names_renew.cluster;
}

/* --- copies ------------------------------------------------------------------ */

/* The list that a message borrows.  No message has two. */
typedef struct s_list {
    const void **items;
    uint32_t *count;
    size_t item_size;
} s_list_t;

#define LIST(part, name)                                                                                     \
    ((s_list_t){(const void **) &self->part.name, &self->part.n_##name, sizeof *self->part.name})

static s_list_t s_list (msg_t *self)
{
    switch (self->type) {
    case MSG_SESSION_OPENED:
        return LIST (session_opened, members);
    case MSG_SESSION_ALIVE:
        return LIST (session_alive, members);
    case MSG_DIRECTORY_REPLY:
        return LIST (directory_reply, entries);
    case MSG_COMMIT:
        return LIST (commit, branches);
    case MSG_ROLLBACK:
        return LIST (rollback, branches);
    case MSG_AGENT_HELLO:
        return LIST (agent_hello, entries);
    case MSG_AGENT_WELCOME:
        return LIST (agent_welcome, members);
    case MSG_NOT_LEADER:
        return LIST (not_leader, members);
    case MSG_PREPARE:
        return LIST (prepare, branches);
    case MSG_TERMINATE:
    case MSG_MEMBER_STATE:
    case MSG_PRE_DECIDE:
    case MSG_PRE_DECIDED:
    case MSG_DECIDED:
        return LIST (member, branches);
    case MSG_CUT_OPEN:
    case MSG_CUT_CLOSE:
        return LIST (cut, branches);
    case MSG_LOCK_WAITS:
        return LIST (lock_waits, waits);
    case MSG_PAXOS_JOIN:
        return LIST (paxos.join, members);
    default:
        return (s_list_t){.items = NULL};
    }
}

msg_t *msg_copy (const msg_t *self)
{
    msg_t *copy = mem_alloc (sizeof *copy);
    *copy = *self;
    copy->body = blob_ref (self->body);
    if (self->error) {
        errinfo_t *error = mem_alloc (sizeof *error);
        *error = *self->error;
        copy->error = error;
    }
    s_list_t list = s_list (copy);
    if (list.items)
        *list.items = *list.count ? memcpy (mem_alloc (*list.count * list.item_size), *list.items,
                                            *list.count * list.item_size)
                                  : NULL;
    return copy;
}

void msg_destroy (msg_t **self_p)
{
    msg_t *self = *self_p;
    *self_p = NULL;
    if (!self)
        return;
    s_list_t list = s_list (self);
    if (list.items)
        free ((void *) (uintptr_t) *list.items);
    free ((void *) (uintptr_t) self->error);
    blob_destroy (&self->body);
    free (self);
}

void msg_strip (msg_t *self)
{
    s_list_t list = s_list (self);
    if (list.items) {
        *list.items = NULL;
        *list.count = 0;
    }
    self->error = NULL;
    self->body = NULL;
}
