/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/layout.h"

#include <string.h>

#include "base/mem.h"

#define SEPARATORS ", \t"

const char *const principal_kind_names[] = {"replica",  "agent",   "host", "application",
                                            "operator", "monitor", NULL};
const char *const principal_programs[] = {
    [PRINCIPAL_REPLICA] = "txcoord", [PRINCIPAL_AGENT] = "txagent", [PRINCIPAL_HOST] = "txgate"};
const char *const principal_phase_names[] = {"new", "present", "leaving", "returning", NULL};
const char *const database_phase_names[] = {"served", "retiring", "removed", "unused", NULL};

FIELDS_DEFINE (layout_certificate, CERTIFICATE)
FIELDS_DEFINE (layout_principal, PRINCIPAL)
FIELDS_DEFINE (described_database, DATABASE)
FIELDS_DEFINE (layout, LAYOUT)

bool lines_have (const char *text, const char *line, size_t size)
{
    for (; *text; text = strchr (text, '\n') + 1)
        if (strncmp (text, line, size) == 0 && text[size] == '\n')
            return true;
    return false;
}

layout_t layout_empty (void)
{
    static layout_principal_t no_principal;
    static described_database_t no_database;
    return (layout_t){
        .history = "", .paths = "", .principals = {&no_principal, 0}, .databases = {&no_database, 0}};
}

/* Layouts share their lists, so an element is never changed.  Each list is built once, from an empty one. */
static void *s_with (const void *items, size_t n, const void *item, size_t size, region_t *region)
{
    char *longer = region_extend (region, (void *) items, n, size);
    memcpy (longer + n * size, item, size);
    return longer;
}

void layout_add_principal (layout_t *self, const layout_principal_t *principal, region_t *region)
{
    self->principals.items =
        s_with (self->principals.items, self->principals.n, principal, sizeof *principal, region);
    self->principals.n++;
}

void layout_add_database (layout_t *self, const described_database_t *database, region_t *region)
{
    self->databases.items =
        s_with (self->databases.items, self->databases.n, database, sizeof *database, region);
    self->databases.n++;
}

const layout_principal_t *layout_principal (const layout_t *self, principal_kind_t kind, const char *name)
{
    PRINCIPALS_EACH (self, principal) {
        bool has_name = !name || strcmp (principal->name, name) == 0;
        if (principal->kind == kind && principal->phase != PRINCIPAL_LEAVING && has_name)
            return principal;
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

const layout_principal_t *layout_operator (const layout_t *self)
{
    PRINCIPALS_EACH (self, principal)
        if (principal->kind == PRINCIPAL_OPERATOR && principal->phase == PRINCIPAL_PRESENT)
            return principal;
    return layout_principal (self, PRINCIPAL_OPERATOR, NULL);
}

bool database_has_agents (const described_database_t *self)
{
    return self->phase == DATABASE_SERVED || self->phase == DATABASE_RETIRING;
}

const char *layout_endpoints (const layout_t *self, region_t *region)
{
    const char *list = "";
    PRINCIPALS_EACH (self, principal)
        if (principal->kind == PRINCIPAL_REPLICA && principal->phase != PRINCIPAL_LEAVING)
            list = names_add (list, principal_endpoint (principal, region), region);
    return list;
}

bool principal_is_in_cluster (const layout_principal_t *self)
{
    return self->kind <= PRINCIPAL_HOST;
}

bool principal_is_daemon (const layout_principal_t *self)
{
    return self->port != 0 && self->phase != PRINCIPAL_LEAVING;
}

bool principal_is_gateway (const layout_principal_t *self)
{
    return self->kind == PRINCIPAL_HOST && principal_is_daemon (self);
}

bool layout_has_gateway (const layout_t *self)
{
    PRINCIPALS_EACH (self, principal)
        if (principal_is_gateway (principal))
            return true;
    return false;
}

const char *database_tables_to_grant (const described_database_t *self, region_t *region)
{
    const char *list = self->tables && self->phase == DATABASE_SERVED ? self->tables : "", *missing = "";
    for (const char *name; (name = names_next (&list, region)) != NULL;)
        if (!self->granted_tables || !names_have (self->granted_tables, name))
            missing = names_add (missing, name, region);
    return *missing ? missing : NULL;
}

const char *principal_url_host (const layout_principal_t *self, region_t *region)
{
    return strchr (self->address, ':') ? region_printf (region, "[%s]", self->address) : self->address;
}

const char *principal_endpoint (const layout_principal_t *self, region_t *region)
{
    return region_printf (region, "tcp://%s:%u", principal_url_host (self, region), (unsigned) self->port);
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
    return words_have (list, SEPARATORS, name);
}

const char *names_add (const char *list, const char *name, region_t *region)
{
    return region_printf (region, "%s%s%s", list, *list ? "," : "", name);
}
