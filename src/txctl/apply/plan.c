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
    const layout_t *verified; /* empty if no revision was verified */
    bool is_untouched;        /* see installed_t */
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
    next.former_authority = NULL;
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

static bool s_revokes_key_of_program (const layout_t *layout)
{
    PRINCIPALS_EACH (layout, principal)
        if (principal->phase == PRINCIPAL_LEAVING && !principal_is_in_cluster (principal))
            return true;
    return false;
}

bool plan_takes_back (const layout_t *present, installed_t installed, const layout_t *wanted)
{
    const char *before = installed.verified ? installed.verified->description : NULL;
    if (present->is_verified || !before || !present->description)
        return false;
    if (strcmp (wanted->description, before) == 0)
        return strcmp (present->description, before) != 0;

    /* The correction of a misspelled name can be misspelled, too.  The revoked key must outlive that. */
    if (s_revokes_key_of_program (present) && strcmp (wanted->description, present->description) != 0)
        return true;

    /* A line that the revision has removed or changed is back. */
    for (size_t size; *before; before += size + 1) {
        size = strcspn (before, "\n");
        if (lines_have (wanted->description, before, size) &&
            !lines_have (present->description, before, size))
            return true;
    }
    return false;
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

/* Exchanges the two lines of each password file.  Agents may have the new passwords already, and a failed
 * verification may have set some of them.  So the way back is a change of the passwords, too. */
static void s_swap_passwords (described_database_t *database, region_t *region)
{
    field_pair_t *files = region_alloc (region, database->passwords.n, sizeof *files);
    for (size_t i = 0; i < database->passwords.n; i++) {
        field_pair_t old = database->passwords.items[i];
        int first_size = (int) strcspn (old.value, "\n");
        const char *second = old.value + first_size + strspn (old.value + first_size, "\n");
        files[i].key = old.key;
        files[i].value = region_printf (region, "%s%.*s\n", second, first_size, old.value);
    }
    database->passwords.items = files;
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

/* True if txctl setup does the same for both. */
static bool s_has_same_setup (const described_database_t *one, const described_database_t *other)
{
    return strcmp (one->url, other->url) == 0 && strcmp (one->work, other->work) == 0;
}

/* True if a setup of version 0.6 has written the section, and has left the URL's options out. */
static bool s_lacks_options (const described_database_t *database)
{
    const char *options = strstr (database->url, "options=");
    bool has_value = options && !strchr ("&", options[strlen ("options=")]);
    return has_value && !strstr (database->section, " options=");
}

/* Plans a database with a new name.  Its accounts may exist under a former name, whose passwords it then
 * needs. While agents have that name, a second one for the same database and accounts is refused. */
static bool s_plan_new_database (planner_t *self, described_database_t database)
{
    DATABASES_EACH (self->next, old) {
        if (!*old->url || !layout_database (self->present, old->name) || !s_has_same_setup (old, &database))
            continue;
        if (database_has_agents (old))
            return ctl_refuse ("%s has the URL of %s. A database keeps its name: call it %s", database.name,
                               old->name, old->name);
        database.passwords = old->passwords;
        database.has_new_passwords = old->has_new_passwords;
    }

    layout_add_database (self->next, &database, self->region);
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

/* Returns the database of this name if agents have it in the last verified revision, or NULL. */
static const described_database_t *s_verified_database (const planner_t *self, const char *name)
{
    const described_database_t *database = layout_database (self->verified, name);
    return database && database_has_agents (database) ? database : NULL;
}

/* Plans the passwords of a database that agents have.  `verified` may be NULL. */
static bool s_plan_passwords (const planner_t *self, const described_database_t *old,
                              const described_database_t *verified, described_database_t *database)
{
    bool is_taken_back = verified && old->has_new_passwords && database->version == verified->version;
    if (is_taken_back && self->is_untouched) {
        database->passwords = verified->passwords;
        database->has_new_passwords = verified->has_new_passwords && verified->phase != DATABASE_SERVED;
        return true;
    }
    if (is_taken_back && old->version != verified->version) {
        s_swap_passwords (database, self->region);
        return true;
    }

    /* A number that no verified revision has had can still be corrected. */
    if (*database->url && verified &&
        !s_check_version ("password", old->name, verified->version, database->version))
        return false;
    if (database->version <= old->version)
        return true;

    bool must_wait = old->has_new_passwords || !*database->section;
    if (must_wait)
        database->version = old->version;
    else
        s_draw_passwords (database, self->region);
    return true;
}

/* A table is granted once, when its name is added, so that a later REVOKE of the administrator stays. */
static const char *s_granted_tables (const described_database_t *old, const described_database_t *wanted,
                                     region_t *region)
{
    if (!old->granted_tables || !wanted->tables || strcmp (old->work, wanted->work) != 0)
        return NULL;

    const char *list = old->granted_tables, *granted = "";
    for (const char *name; (name = names_next (&list, region)) != NULL;)
        if (names_have (wanted->tables, name))
            granted = names_add (granted, name, region);
    return granted;
}

/* Plans a database that is both present and wanted. */
static bool s_plan_database (planner_t *self, described_database_t database)
{
    const described_database_t *old = layout_database (self->present, database.name);
    const described_database_t *verified = s_verified_database (self, database.name);
    database.passwords = old->passwords;
    database.has_new_passwords = old->has_new_passwords;
    if (!database_has_agents (old) && !verified) {
        layout_add_database (self->next, &database, self->region);
        return true;
    }

    if (*old->verified_agents && !s_overlaps (old->verified_agents, database.agents, self->region))
        return ctl_refuse ("%s would lose all its agents at once: first add the new host, and remove the old "
                           "one in a later change",
                           database.name);
    if (!s_check_same_database (self, old, database.url))
        return false;

    /* Without a section, the setup runs. */
    if (s_has_same_setup (old, &database))
        database.section = old->section;
    else if (verified && s_has_same_setup (verified, &database))
        database.section = verified->section;
    if (s_lacks_options (&database))
        database.section = "";
    database.verified_agents = old->verified_agents;
    database.granted_tables = s_granted_tables (old, &database, self->region);

    if (!s_plan_passwords (self, old, verified, &database))
        return false;
    layout_add_database (self->next, &database, self->region);
    return true;
}

/* Returns the next phase of a database that is not wanted. */
static database_phase_t s_phase_of_unwanted (const planner_t *self, const described_database_t *old)
{
    const described_database_t *verified = layout_database (self->verified, old->name);
    if (self->is_untouched && !verified)
        return DATABASE_UNUSED;
    if (self->is_untouched && verified->phase == DATABASE_RETIRING)
        return DATABASE_REMOVED;
    if (self->is_untouched && !database_has_agents (verified))
        return verified->phase;

    /* An agent may have the database, and so it may have branches there. */
    return old->phase == DATABASE_SERVED ? DATABASE_RETIRING : old->phase;
}

static bool s_plan_databases (planner_t *self)
{
    /* The old order stays, so that the agents' files do not change when a database retires. */
    DATABASES_EACH (self->present, old) {
        const described_database_t *wanted = layout_database (self->wanted, old->name);
        described_database_t leaving = *old;
        leaving.phase = s_phase_of_unwanted (self, old);
        if (!wanted)
            layout_add_database (self->next, &leaving, self->region);
        else if (!s_plan_database (self, *wanted))
            return false;
    }

    DATABASES_EACH (self->wanted, wanted)
        if (!layout_database (self->present, wanted->name) && !s_plan_new_database (self, *wanted))
            return false;
    return true;
}

static const char *s_databases_of_agent (const planner_t *self, const char *agent)
{
    const char *names = "";
    DATABASES_EACH (self->next, database)
        if (database_has_agents (database) && names_have (database->agents, agent))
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

/* After a change was taken back, somebody may still have its key, which is the spare one again.  A later
 * replacement may be meant to lock a thief out, so it must not hand out that key once more. */
static bool s_is_spare_exposed (const layout_principal_t *principal)
{
    return principal->undone_key && strcmp (principal->undone_key, principal->spare_key) == 0;
}

/* True if the principal gets its spare key now.  One rollout restarts all pods of a StatefulSet, so their
 * keys change only when all their spare keys are known. */
static bool s_gets_new_key (const planner_t *self, const layout_principal_t *old)
{
    const layout_principal_t *wanted = layout_principal (self->wanted, old->kind, old->name);
    if (!wanted || wanted->version <= old->version)
        return false;

    PRINCIPALS_EACH (self->present, other) {
        bool is_alike = other->kind == old->kind && strcmp (other->directory, old->directory) == 0;
        if (is_alike && (!other->is_spare_known || s_is_spare_exposed (other)))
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

/* Gives the principal a key back that it had before.  Its present key becomes the spare one again, which
 * every keyring since the last verified revision has. */
static void s_take_key_back (layout_principal_t *principal, const char *former_key)
{
    principal->spare_key = principal->undone_key = principal->key;
    principal->key = former_key;
    principal->former_key = "";
    principal->keeps_former_key = false;
    principal->is_spare_known = true;
    principal->phase = PRINCIPAL_RETURNING;
}

/* Plans the key of a principal that stays.  `verified` is the principal in the last verified revision, or
 * NULL. */
static bool s_plan_key (const planner_t *self, const layout_principal_t *verified, uint64_t version,
                        layout_principal_t *principal)
{
    if (s_gets_new_key (self, principal)) {
        principal->keeps_former_key = !s_can_be_first (self, principal);
        principal->former_key = principal->key;
        principal->key = principal->spare_key;
        principal->spare_key = s_draw_key (self->region);
        principal->is_spare_known = false;
        principal->version = version;
        return true;
    }
    if (version > principal->version && s_is_spare_exposed (principal)) {
        principal->spare_key = s_draw_key (self->region);
        principal->undone_key = NULL;
        principal->is_spare_known = false;
    }
    if (version >= principal->version)
        return true;

    /* The number has gone down.  One that no verified revision has had can simply be corrected. */
    principal->version = version;
    if (!verified || version > verified->version)
        return true;

    if (version == verified->version) {
        s_take_key_back (principal, verified->key);
        return true;
    }

    /* A replacement in two revisions can still be taken back during the second one. */
    if (verified->keeps_former_key && strcmp (verified->key, principal->key) == 0) {
        s_take_key_back (principal, verified->former_key);
        return true;
    }

    const char *secret = region_printf (self->region, "%s key", principal_kind_names[principal->kind]);
    return s_check_version (secret, principal->name, verified->version, version);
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

/* Returns this principal as the last verified revision has it, or NULL.  Another one of the same name does
 * not count. */
static const layout_principal_t *s_verified_principal (const planner_t *self,
                                                       const layout_principal_t *principal)
{
    const layout_principal_t *verified = layout_principal (self->verified, principal->kind, principal->name);
    if (!verified || verified->number != principal->number)
        return NULL;

    /* A replacement makes the spare key the present one, and its undoing exchanges the two. */
    bool shares_key = strcmp (verified->key, principal->key) == 0 ||
                      strcmp (verified->spare_key, principal->key) == 0 ||
                      strcmp (verified->key, principal->spare_key) == 0;
    return shares_key ? verified : NULL;
}

/* True if the description gives a replica or an agent another endpoint. */
static bool s_has_moved (const layout_principal_t *old, const layout_principal_t *wanted)
{
    return old->kind != PRINCIPAL_HOST &&
           (strcmp (old->address, wanted->address) != 0 || old->port != wanted->port);
}

/* Plans a principal that is present, and stays.  A leaving one comes back with its key. */
static bool s_plan_staying (planner_t *self, const layout_principal_t *old, const layout_principal_t *wanted)
{
    if (s_has_moved (old, wanted))
        return ctl_refuse (
            "the %s %s cannot move from %s. On machines, add a new host, and remove the old one",
            principal_kind_names[old->kind], old->name, principal_endpoint (old, self->region));

    const layout_principal_t *verified = s_verified_principal (self, old);
    layout_principal_t principal = *old;
    if (old->phase == PRINCIPAL_LEAVING)
        principal.phase = verified ? PRINCIPAL_RETURNING : PRINCIPAL_NEW;
    principal.address = wanted->address;
    principal.port = wanted->port;
    principal.attributes = wanted->attributes;
    principal.databases =
        principal.kind == PRINCIPAL_AGENT ? s_databases_of_agent (self, principal.name) : wanted->databases;
    if (!s_is_subset (old->databases, principal.databases, self->region))
        principal.loses_database = true;
    if (!s_plan_key (self, verified, wanted->version, &principal))
        return false;

    /* No daemon has had the revisions in between, so they leave no reason for a restart or for a special
     * order. */
    if (self->is_untouched && verified) {
        principal.start_digest = verified->start_digest;
        principal.needs_restart = false;
        principal.loses_database = !s_is_subset (verified->databases, principal.databases, self->region);
        if (strcmp (verified->key, principal.key) == 0)
            principal.phase = PRINCIPAL_PRESENT;
    }

    layout_add_principal (self->next, &principal, self->region);
    return true;
}

/* Returns what the description wants of a present principal, or NULL if this one must leave. */
static const layout_principal_t *s_wanted_of (const planner_t *self, const layout_principal_t *old)
{
    const layout_principal_t *wanted = layout_principal (self->wanted, old->kind, old->name);
    if (!wanted)
        return NULL;

    /* The address of a new daemon may be mistyped.  The correction is then another principal. */
    bool is_new_daemon = old->phase == PRINCIPAL_NEW && (old->kind == PRINCIPAL_AGENT || old->joins);
    if (s_has_moved (old, wanted) && (is_new_daemon || old->phase == PRINCIPAL_LEAVING))
        return NULL;
    if (old->phase != PRINCIPAL_LEAVING)
        return wanted;

    /* A replica's successor has taken its keys.  And a name can only come back once. */
    bool has_successor = !*old->key || layout_principal (self->present, old->kind, old->name) ||
                         layout_principal (self->next, old->kind, old->name);
    return has_successor ? NULL : wanted;
}

/* True if it is certain that no daemon has ever accepted this principal, and that its process does not run.
 * The daemons can tell that only for their own machines.  Helm changes all pods together. */
static bool s_was_never_installed (const planner_t *self, const layout_principal_t *old)
{
    if (!self->is_untouched || !*old->key || s_verified_principal (self, old))
        return false;
    if (!principal_is_in_cluster (old) || self->verified->is_kubernetes)
        return true;
    return layout_principal (self->verified, PRINCIPAL_REPLICA, old->directory) ||
           layout_principal (self->verified, PRINCIPAL_AGENT, old->directory);
}

/* Plans a principal that is present.  An agent that is no longer wanted stays as long as one of its databases
 * is retiring. */
static bool s_plan_old (planner_t *self, const layout_principal_t *old)
{
    const layout_principal_t *wanted = s_wanted_of (self, old);
    if (wanted)
        return s_plan_staying (self, old, wanted);
    if (s_was_never_installed (self, old))
        return true;

    bool is_described = layout_principal (self->wanted, old->kind, old->name) != NULL;
    bool has_retiring = old->phase != PRINCIPAL_LEAVING && !is_described && old->kind == PRINCIPAL_AGENT &&
                        *s_databases_of_agent (self, old->name);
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
        bool is_member = old->phase != PRINCIPAL_NEW || !old->joins;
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

bool plan_next (const layout_t *present, installed_t installed, const layout_t *wanted, layout_t *next,
                region_t *region)
{
    const layout_t empty = layout_empty();
    planner_t self = {.present = present,
                      .wanted = wanted,
                      .verified = installed.verified ? installed.verified : &empty,
                      .is_untouched = installed.is_untouched,
                      .next = next,
                      .region = region};
    if (present->revision > 0 && s_is_untried (present) && s_changes_founders (&self))
        return ctl_refuse ("the replicas cannot change before a revision is verified. If no daemon has run "
                           "yet, start again: remove everything but cluster.cfg and " LAYOUT_PASSWORDS
                           " from the directory");
    if (!s_keeps_majority (&self))
        return ctl_refuse (
            "a change must keep a majority of the replicas, under their names: exchange one at a time");

    *next = s_without_lists (present);
    next->is_kubernetes = wanted->is_kubernetes;
    next->description = wanted->description;
    if (!s_plan_databases (&self))
        return false;

    PRINCIPALS_EACH (present, old)
        if (!s_plan_old (&self, old))
            return false;
    PRINCIPALS_EACH (wanted, principal)
        if (!layout_principal (next, principal->kind, principal->name))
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
