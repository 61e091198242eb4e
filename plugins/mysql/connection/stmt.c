/* SPDX-License-Identifier: Apache-2.0 */
/*
 * stmt.c - prepared statements, cached by text, and in MySQL by the types of their parameters.
 *
 * The cache is a list that evicts the least recently used statement.  Its length is limited, because each
 * statement costs the server memory, and counts against max_prepared_stmt_count.  A second limit, on the size
 * of the texts, protects the memory of the agent.
 *
 * A second, small cache has the statements of SQL's PREPARE, which have a name.  Only these can be a part of
 * a request with several statements (branch/chain.c).  A name is a small number, and a new text takes the
 * name of the oldest one.
 */
#include "config.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/id.h"
#include "base/list.h"
#include "base/mem.h"

#include "mysql/connection/connection.h"

enum { S_TEXTS_MAX = 256 * 1024 }; /* bytes of all texts; a longer text is the only one in its cache */

enum { S_NAMES = 16 };

typedef struct s_entry {
    list_t node;
    MYSQL_STMT *stmt;
    uint64_t hash;
    size_t size;
    char text[];
} s_entry_t;

struct my_cache {
    list_t entries;
    uint32_t count, capacity;
    size_t size;             /* of all texts */
    buffer_t named[S_NAMES]; /* the text that has each name; empty: none */
    int next_name;
};

static s_entry_t *s_entry (list_t *node)
{
    return CONTAINER (node, s_entry_t, node);
}

static void s_remove (my_cache_t *self, s_entry_t *entry)
{
    ASSERT (self->count > 0);
    list_remove (&entry->node);
    self->count--;
    self->size -= entry->size;
    mysql_stmt_close (entry->stmt);
    free (entry);
}

my_cache_t *my_cache_new (uint32_t capacity)
{
    ASSERT (capacity > 0);
    my_cache_t *self = mem_calloc (1, sizeof *self);
    list_init (&self->entries);
    self->capacity = capacity;
    return self;
}

void my_cache_clear (my_cache_t *self)
{
    LIST_EACH (&self->entries, node)
        s_remove (self, s_entry (node));
    ASSERT (self->count == 0);
    my_cache_forget_names (self);
}

void my_cache_destroy (my_cache_t **self_p)
{
    my_cache_t *self = *self_p;
    if (!self)
        return;
    my_cache_clear (self);
    free (self);
    *self_p = NULL;
}

void my_cache_drop (my_cache_t *self, MYSQL_STMT *stmt)
{
    LIST_EACH (&self->entries, node)
        if (s_entry (node)->stmt == stmt) {
            s_remove (self, s_entry (node));
            return;
        }
    NEVER();
}

static s_entry_t *s_find (my_cache_t *self, uint64_t hash, const char *sql, size_t size)
{
    LIST_EACH (&self->entries, node) {
        s_entry_t *entry = s_entry (node);
        if (entry->hash == hash && entry->size == size && memcmp (entry->text, sql, size) == 0)
            return entry;
    }
    return NULL;
}

/* The head of the list is the node behind the anchor. */
static void s_push (my_cache_t *self, s_entry_t *entry)
{
    entry->node.next = self->entries.next;
    entry->node.prev = &self->entries;
    self->entries.next->prev = &entry->node;
    self->entries.next = &entry->node;
}

/* MySQL keeps the widest type that a parameter has had.  After one DOUBLE, it would compute with floating
 * point for all later integers and decimals, and lose their digits. */
static uint64_t s_hash (const txc_rm_conn_t *conn, const txc_rm_statement_t *statement)
{
    uint64_t hash = digest64 (0, statement->sql, statement->size);
    for (int i = 0; !conn->mariadb && i < statement->n_params; i++) {
        txc_type_t type = my_bound_type (&statement->params[i]);
        hash = digest64 (hash, &type, sizeof type);
    }
    return hash;
}

static MYSQL_STMT *s_cached (txc_rm_conn_t *conn, const txc_rm_statement_t *statement)
{
    my_cache_t *self = conn->cache;
    s_entry_t *entry = s_find (self, s_hash (conn, statement), statement->sql, statement->size);
    if (!entry)
        return NULL;

    list_remove (&entry->node);
    s_push (self, entry);
    return entry->stmt;
}

MYSQL_STMT *my_cache_get (txc_rm_conn_t *conn, const txc_rm_statement_t *statement, int *rc,
                          txc_rm_error_t *error)
{
    my_cache_t *self = conn->cache;
    const char *sql = statement->sql;
    size_t size = statement->size;
    MYSQL_STMT *stmt = s_cached (conn, statement);
    *rc = 0;
    if (stmt)
        return stmt;

    stmt = mysql_stmt_init (conn->my);
    if (!stmt) {
        *rc = my_error (conn, "prepare", error);
        return NULL;
    }
    if (mysql_stmt_prepare (stmt, sql, (unsigned long) size) != 0) {
        *rc = my_take_error (conn, mysql_stmt_errno (stmt), mysql_stmt_sqlstate (stmt),
                             mysql_stmt_error (stmt), "", error);
        mysql_stmt_close (stmt);
        return NULL;
    }

    while (self->count == self->capacity || (self->count > 0 && self->size + size > S_TEXTS_MAX))
        s_remove (self, s_entry (self->entries.prev));

    s_entry_t *entry = mem_alloc (sizeof *entry + size);
    entry->stmt = stmt;
    entry->hash = s_hash (conn, statement);
    entry->size = size;
    memcpy (entry->text, sql, size);
    s_push (self, entry);
    self->count++;
    self->size += size;
    return stmt;
}

int my_cache_name (my_cache_t *self, const char *sql, size_t size, bool *is_new)
{
    ASSERT (size > 0);
    *is_new = false;
    for (int name = 0; name < S_NAMES; name++)
        if (self->named[name].size == size && memcmp (self->named[name].bytes, sql, size) == 0)
            return name;

    *is_new = true;
    int name = self->next_name;
    self->next_name = (name + 1) % S_NAMES;
    self->named[name].size = 0;
    buffer_add (&self->named[name], sql, size);
    return name;
}

void my_cache_forget_names (my_cache_t *self)
{
    for (int name = 0; name < S_NAMES; name++) {
        free (self->named[name].bytes);
        self->named[name] = (buffer_t){0};
    }
    self->next_name = 0;
}
