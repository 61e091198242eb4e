/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/plan.h"

#include <inttypes.h>
#include <string.h>

#include "base/check.h"
#include "net/keyring.h"
#include "plugin/url.h"
#include "txctl/ctl.h"

enum { NUMBER_MAX = 255 }; /* the highest number of a replica */

typedef struct planner {
    const layout_t *present, *wanted;
    layout_t *next;
    region_t *region;
} planner_t;

/* Returns a copy of the layout that has no principals and no databases yet. */
static layout_t s_without_lists (const layout_t *layout)
{
    layout_t copy = *layout;
    copy.principals.n = copy.databases.n = 0;
    return copy;
}

layout_t plan_verified (const layout_t *present, region_t *region)
{
    layout_t next = s_without_lists (present);
    next.is_verified = true;
    next.verified_replica_keys = present->replica_keys;
    PRINCIPALS_EACH (present, old) {
        layout_principal_t principal = *old;
        principal.phase = PRINCIPAL_PRESENT;
        principal.is_spare_known = true;
        principal.former_key = "";
        principal.keeps_former_key = principal.loses_database = principal.needs_restart = false;
        if (old->phase != PRINCIPAL_LEAVING)
            layout_add_principal (&next, &principal, region);
    }

    DATABASES_EACH (present, old) {
        described_database_t database = *old;
        database.verified_agents = database.agents;
        if (database.phase == DATABASE_SERVED)
            database.has_new_passwords = false;
        if (database.phase == DATABASE_RETIRING)
            database.phase = DATABASE_REMOVED;
        layout_add_database (&next, &database, region);
    }
    return next;
}

/* --- databases ----------------------------------------------------------------------------------- */

/* Gives each password file a new password in its first line, and keeps the present one in its second. */
static void s_draw_passwords (described_database_t *database, region_t *region)
{
    field_pair_t *files = region_alloc (region, database->passwords.n, sizeof *files);
    for (size_t i = 0; i < database->passwords.n; i++) {
        char password[SETUP_PASSWORD_SIZE];
        setup_draw_password (password);
        field_pair_t old = database->passwords.items[i];
        files[i].key = old.key;
        files[i].value =
            region_printf (region, "%s\n%.*s\n", password, (int) strcspn (old.value, "\n"), old.value);
    }
    database->passwords.items = files;
    database->has_new_passwords = database->passwords.n > 0;
}

/* True if at least one name of the list is also in `other`. */
static bool s_overlaps (const char *list, const char *other, region_t *region)
{
    for (const char *name; (name = names_next (&list, region)) != NULL;)
        if (names_have (other, name))
            return true;
    return false;
}

/* True if all names of the list are also in `other`. */
static bool s_is_subset (const char *list, const char *other, region_t *region)
{
    for (const char *name; (name = names_next (&list, region)) != NULL;)
        if (!names_have (other, name))
            return false;
    return true;
}

/* Returns the part of a URL that names the database within its server. */
static const char *s_url_path (const char *text, region_t *region)
{
    url_t url;
    if (!url_split (text, &url))
        return "";
    const char *path = url.address + strcspn (url.address, "/?");
    return region_printf (region, "%.*s", (int) strcspn (path, "?"), path);
}

/* The agents would refuse another database, so the installation would end in an outage. */
static bool s_check_same_database (const planner_t *self, const described_database_t *old, const char *url)
{
    bool can_compare = *old->verified_agents && *old->url && *url;
    if (!can_compare || strcmp (s_url_path (old->url, self->region), s_url_path (url, self->region)) == 0)
        return true;
    return ctl_refuse ("the URL of %s names another database than %s. Correct it; or remove %s, and add it "
                       "again in a later change",
                       old->name, old->url, old->name);
}

/* A renamed section would give two names to one database and its accounts. */
static bool s_check_new_database (const planner_t *self, const described_database_t *wanted)
{
    DATABASES_EACH (self->present, old) {
        bool is_same = *old->url && strcmp (old->url, wanted->url) == 0;
        if (is_same && old->phase != DATABASE_REMOVED && strcmp (old->work, wanted->work) == 0)
            return ctl_refuse ("%s has the URL of %s. A database keeps its name: call it %s", wanted->name,
                               old->name, old->name);
    }
    return true;
}

/* A lower number usually comes from an old copy of the description. */
static bool s_check_version (const char *secret, const char *name, uint64_t present, uint64_t wanted)
{
    return wanted >= present ||
           ctl_refuse ("the %s of %s has the number %" PRIu64 " already: write this number to keep it, or a "
                       "higher one to replace it",
                       secret, name, present);
}

/* Plans a database that is both present and wanted. */
static bool s_plan_database (planner_t *self, described_database_t database)
{
    const described_database_t *old = layout_database (self->present, database.name);
    database.passwords = old->passwords;
    database.has_new_passwords = old->has_new_passwords;
    if (old->phase == DATABASE_REMOVED) {
        layout_add_database (self->next, &database, self->region);
        return true;
    }

    if (*old->verified_agents && !s_overlaps (old->verified_agents, database.agents, self->region))
        return ctl_refuse ("%s would lose all its agents at once: first add the new host, and remove the old "
                           "one in a later change",
                           database.name);
    if (!s_check_same_database (self, old, database.url))
        return false;
    if (*database.url && !s_check_version ("password", old->name, old->version, database.version))
        return false;

    bool needs_setup = strcmp (old->url, database.url) != 0 || strcmp (old->work, database.work) != 0;
    if (!needs_setup)
        database.section = old->section;
    database.verified_agents = old->verified_agents;

    if (old->has_new_passwords || needs_setup)
        database.version = old->version; /* A further change of the passwords waits. */
    else if (database.version != old->version)
        s_draw_passwords (&database, self->region);

    layout_add_database (self->next, &database, self->region);
    return true;
}

static bool s_plan_databases (planner_t *self)
{
    /* The old order stays, so that the agents' files do not change when a database retires. */
    DATABASES_EACH (self->present, old) {
        const described_database_t *wanted = layout_database (self->wanted, old->name);
        described_database_t leaving = *old;
        if (leaving.phase == DATABASE_SERVED)
            leaving.phase = DATABASE_RETIRING;
        if (!wanted)
            layout_add_database (self->next, &leaving, self->region);
        else if (!s_plan_database (self, *wanted))
            return false;
    }

    DATABASES_EACH (self->wanted, wanted) {
        if (layout_database (self->present, wanted->name))
            continue;
        if (!s_check_new_database (self, wanted))
            return false;
        layout_add_database (self->next, wanted, self->region);
    }
    return true;
}

static const char *s_databases_of_agent (const planner_t *self, const char *agent)
{
    const char *names = "";
    DATABASES_EACH (self->next, database)
        if (database->phase != DATABASE_REMOVED && names_have (database->agents, agent))
            names = names_add (names, database->name, self->region);
    return names;
}

/* --- keys ---------------------------------------------------------------------------------------- */

static const char *s_draw_key (region_t *region)
{
    key_pair_t pair;
    bool is_drawn = key_draw (&pair);
    ASSERT (is_drawn);
    return region_text (region, pair.secret_key);
}

/* True if the principal gets its spare key now.  One rollout restarts all pods of a StatefulSet, so their
 * keys change only when all their spare keys are known. */
static bool s_gets_new_key (const planner_t *self, const layout_principal_t *old)
{
    const layout_principal_t *wanted = layout_principal (self->wanted, old->kind, old->name);
    if (!wanted || wanted->version == old->version)
        return false;

    PRINCIPALS_EACH (self->present, other) {
        bool is_alike = other->kind == old->kind && strcmp (other->directory, old->directory) == 0;
        if (is_alike && !other->is_spare_known)
            return false;
    }
    return true;
}

/* A former key can leave the keyring at once if its principal gets the new files before the other daemons do.
 * Programs always do.  Only one machine can be the first, and Helm gives all pods their files together. */
static bool s_can_be_first (const planner_t *self, const layout_principal_t *principal)
{
    if (!principal_is_in_cluster (principal))
        return true;
    if (self->wanted->is_kubernetes)
        return false;

    PRINCIPALS_EACH (self->present, other) {
        bool changes_key = *other->former_key || s_gets_new_key (self, other);
        if (changes_key && strcmp (other->directory, principal->directory) != 0)
            return false;
    }
    return true;
}

/* --- principals -------------------------------------------------------------------------------------- */

static bool s_check_numbers (const layout_t *layout)
{
    return layout->last_number <= NUMBER_MAX || ctl_refuse ("the group has used all %d numbers", NUMBER_MAX);
}

/* No revision was verified yet, so the cluster may never have run. */
static bool s_is_untried (const layout_t *layout)
{
    return layout->verified_replica_keys == 0;
}

/* Plans a principal that is wanted, but not present. */
static void s_plan_new (planner_t *self, layout_principal_t principal)
{
    principal.key = s_draw_key (self->region);
    principal.spare_key = s_draw_key (self->region);
    if (principal.kind == PRINCIPAL_AGENT)
        principal.databases = s_databases_of_agent (self, principal.name);
    if (principal.kind == PRINCIPAL_REPLICA) {
        principal.number = ++self->next->last_number;
        principal.joins = self->present->revision > 0;
    }
    layout_add_principal (self->next, &principal, self->region);
}

/* Plans a principal that is present, and stays. */
static bool s_plan_staying (planner_t *self, const layout_principal_t *old, const layout_principal_t *wanted)
{
    bool has_moved = strcmp (old->address, wanted->address) != 0 || old->port != wanted->port;
    if (has_moved && old->kind != PRINCIPAL_HOST)
        return ctl_refuse (
            "the %s %s cannot move from %s. On machines, add a new host, and remove the old one",
            principal_kind_names[old->kind], old->name, principal_endpoint (old, self->region));
    if (!s_check_version (region_printf (self->region, "%s key", principal_kind_names[old->kind]), old->name,
                          old->version, wanted->version))
        return false;

    layout_principal_t principal = *old;
    principal.address = wanted->address;
    principal.port = wanted->port;
    principal.attributes = wanted->attributes;
    principal.databases =
        principal.kind == PRINCIPAL_AGENT ? s_databases_of_agent (self, principal.name) : wanted->databases;
    if (!s_is_subset (old->databases, principal.databases, self->region))
        principal.loses_database = true;

    if (s_gets_new_key (self, old)) {
        principal.version = wanted->version;
        principal.former_key = old->key;
        principal.keeps_former_key = !s_can_be_first (self, old);
        principal.key = old->spare_key;
        principal.spare_key = s_draw_key (self->region);
        principal.is_spare_known = false;
    }

    layout_add_principal (self->next, &principal, self->region);
    return true;
}

/* Plans a principal that is present.  An agent that is no longer wanted stays as long as one of its databases
 * is retiring. */
static bool s_plan_old (planner_t *self, const layout_principal_t *old)
{
    bool has_left = old->phase == PRINCIPAL_LEAVING;
    const layout_principal_t *wanted =
        has_left ? NULL : layout_principal (self->wanted, old->kind, old->name);
    if (wanted)
        return s_plan_staying (self, old, wanted);

    bool has_retiring = !has_left && old->kind == PRINCIPAL_AGENT && *s_databases_of_agent (self, old->name);
    if (!has_retiring) {
        layout_principal_t principal = *old;
        principal.phase = PRINCIPAL_LEAVING;
        layout_add_principal (self->next, &principal, self->region);
        return true;
    }

    if (!self->wanted->is_kubernetes && !layout_principal (self->wanted, PRINCIPAL_HOST, old->name))
        return ctl_refuse ("keep the host %s until the removal of its database is finished", old->name);
    return s_plan_staying (self, old, old);
}

/* The operator may remove any replica whose addition is not verified, because its address may be mistyped.
 * If it has joined nevertheless, the leader checks that a majority still runs without it. */
static bool s_keeps_majority (const planner_t *self)
{
    unsigned n_replicas = 0, n_staying = 0;
    bool loses_one = false;
    PRINCIPALS_EACH (self->present, old) {
        if (old->kind != PRINCIPAL_REPLICA || old->phase == PRINCIPAL_LEAVING)
            continue;
        n_replicas++;
        bool is_member = old->phase == PRINCIPAL_PRESENT || !old->joins;
        if (is_member && layout_principal (self->wanted, PRINCIPAL_REPLICA, old->name))
            n_staying++;
        if (is_member && !layout_principal (self->wanted, PRINCIPAL_REPLICA, old->name))
            loses_one = true;
    }
    return !loses_one || 2 * n_staying > n_replicas;
}

/* True if the description has other replicas than the present layout. */
static bool s_changes_founders (const planner_t *self)
{
    return strcmp (layout_endpoints (self->present, self->region),
                   layout_endpoints (self->wanted, self->region)) != 0;
}

bool plan_next (const layout_t *present, const layout_t *wanted, layout_t *next, region_t *region)
{
    planner_t self = {present, wanted, next, region};
    if (present->revision > 0 && s_is_untried (present) && s_changes_founders (&self))
        return ctl_refuse ("the replicas cannot change before a revision is verified. If no daemon has run "
                           "yet, start again: remove everything but cluster.cfg and " LAYOUT_PASSWORDS
                           " from the directory");
    if (!s_keeps_majority (&self))
        return ctl_refuse (
            "a change must keep a majority of the replicas, under their names: exchange one at a time");

    *next = s_without_lists (present);
    next->is_kubernetes = wanted->is_kubernetes;
    if (!s_plan_databases (&self))
        return false;

    PRINCIPALS_EACH (present, old)
        if (!s_plan_old (&self, old))
            return false;
    PRINCIPALS_EACH (wanted, principal)
        if (!layout_principal (present, principal->kind, principal->name))
            s_plan_new (&self, *principal);
    return s_check_numbers (next);
}

bool plan_renumber (layout_t *self, const char *name, bool is_member, region_t *region)
{
    const layout_t present = *self;
    const layout_principal_t *lost = layout_principal (&present, PRINCIPAL_REPLICA, name);
    layout_principal_t successor = *lost, predecessor = *lost;

    successor.phase = PRINCIPAL_NEW;
    successor.number = ++self->last_number;
    successor.joins = true;

    predecessor.phase = PRINCIPAL_LEAVING;
    predecessor.key = predecessor.spare_key = predecessor.former_key = ""; /* The successor has its keys. */

    self->principals.n = 0;
    PRINCIPALS_EACH (&present, principal)
        layout_add_principal (self, principal == lost ? &successor : principal, region);

    if (is_member)
        layout_add_principal (self, &predecessor, region);
    return s_check_numbers (self);
}
