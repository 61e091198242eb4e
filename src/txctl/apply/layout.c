/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/layout.h"

#include <string.h>

#define SEPARATORS ", "

const char *const owner_kind_names[] = {"replica",  "agent",   "host", "application",
                                        "operator", "monitor", NULL};
const char *const owner_programs[] = {
    [OWNER_REPLICA] = "txcoord", [OWNER_AGENT] = "txagent", [OWNER_HOST] = "txgate"};
const char *const owner_phase_names[] = {"new", "present", "leaving", NULL};
const char *const database_phase_names[] = {"served", "retiring", "removed", NULL};

FIELDS_DEFINE (owner, OWNER)
FIELDS_DEFINE (described_database, DATABASE)
FIELDS_DEFINE (layout, LAYOUT)

layout_t layout_empty (void)
{
    static const owner_t no_owner;
    static const described_database_t no_database;
    return (layout_t){.history = "", .paths = "", .owners = {&no_owner, 0}, .databases = {&no_database, 0}};
}

/* Layouts share their lists, so a list is never changed in place. */
static const void *s_with (const void *items, size_t n, const void *item, size_t size, region_t *region)
{
    char *longer = region_alloc (region, n + 1, size);
    memcpy (longer, items, n * size);
    memcpy (longer + n * size, item, size);
    return longer;
}

void layout_add_owner (layout_t *self, const owner_t *owner, region_t *region)
{
    self->owners.items = s_with (self->owners.items, self->owners.n, owner, sizeof *owner, region);
    self->owners.n++;
}

void layout_add_database (layout_t *self, const described_database_t *database, region_t *region)
{
    self->databases.items =
        s_with (self->databases.items, self->databases.n, database, sizeof *database, region);
    self->databases.n++;
}

const owner_t *layout_owner (const layout_t *self, owner_kind_t kind, const char *name)
{
    OWNERS_EACH (self, owner) {
        bool has_name = !name || strcmp (owner->name, name) == 0;
        if (owner->kind == kind && owner->phase != OWNER_LEAVING && has_name)
            return owner;
    }
    return NULL;
}

const described_database_t *layout_database (const layout_t *self, const char *name)
{
    DATABASES_EACH (self, database)
        if (strcmp (database->name, name) == 0)
            return database;
    return NULL;
}

const char *layout_endpoints (const layout_t *self, region_t *region)
{
    const char *list = "";
    OWNERS_EACH (self, owner)
        if (owner->kind == OWNER_REPLICA && owner->phase != OWNER_LEAVING)
            list = names_add (list, owner_endpoint (owner, region), region);
    return list;
}

bool owner_is_in_cluster (const owner_t *self)
{
    return self->kind <= OWNER_HOST;
}

bool owner_is_daemon (const owner_t *self)
{
    return self->port != 0 && self->phase != OWNER_LEAVING;
}

const char *owner_url_host (const owner_t *self, region_t *region)
{
    return strchr (self->address, ':') ? region_printf (region, "[%s]", self->address) : self->address;
}

const char *owner_endpoint (const owner_t *self, region_t *region)
{
    return region_printf (region, "tcp://%s:%u", owner_url_host (self, region), (unsigned) self->port);
}

const char *names_next (const char **list, region_t *region)
{
    const char *name = *list + strspn (*list, SEPARATORS);
    size_t size = strcspn (name, SEPARATORS);
    *list = name + size;
    return size > 0 ? region_printf (region, "%.*s", (int) size, name) : NULL;
}

bool names_have (const char *list, const char *name)
{
    for (size_t size; *list; list += size + strspn (list + size, SEPARATORS)) {
        size = strcspn (list, SEPARATORS);
        if (size == strlen (name) && strncmp (list, name, size) == 0)
            return true;
    }
    return false;
}

const char *names_add (const char *list, const char *name, region_t *region)
{
    return region_printf (region, "%s%s%s", list, *list ? "," : "", name);
}
