/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/steps.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "cli/output.h"

typedef struct steps {
    const config_t *config;
    const layout_t *layout;
    region_t *region;
    const char *directory; /* as a word of a shell */
    const char *kubectl;
    const char *txctl; /* with the operator's key */
} steps_t;

static bool s_is_joining (const owner_t *owner)
{
    return owner->kind == OWNER_REPLICA && owner->phase == OWNER_NEW && owner->joins;
}

static bool s_is_leaving_replica (const owner_t *owner)
{
    return owner->kind == OWNER_REPLICA && owner->phase == OWNER_LEAVING;
}

/* Returns a replica that is a member before and after the change. */
static const owner_t *s_steady_replica (const layout_t *layout)
{
    OWNERS_EACH (layout, owner) {
        bool is_steady = owner->phase != OWNER_LEAVING && !s_is_joining (owner);
        if (owner->kind == OWNER_REPLICA && is_steady)
            return owner;
    }
    return layout_owner (layout, OWNER_REPLICA, NULL);
}

/* --- what has changed ---------------------------------------------------------------------------- */

static void s_print_key_change (const owner_t *owner, const layout_t *wanted)
{
    const char *kind = owner_kind_names[owner->kind];
    const owner_t *described = layout_owner (wanted, owner->kind, owner->name);
    if (owner->phase == OWNER_LEAVING) {
        if (*owner->key)
            printf ("- The key of the %s %s is revoked.\n", kind, owner->name);
        return;
    }
    if (*owner->former_key)
        printf ("- The %s %s gets a new key.%s\n", kind, owner->name,
                owner->keeps_former_key
                    ? " The old one works until this revision is verified, and a second one is installed."
                    : "");
    if (described && described->version != owner->version)
        printf ("- The %s %s cannot get the key number %" PRIu64 " before this revision is verified.\n", kind,
                owner->name, described->version);
}

static void s_print_changes (const layout_t *layout, const layout_t *wanted)
{
    OWNERS_EACH (layout, owner)
        s_print_key_change (owner, wanted);
    DATABASES_EACH (layout, database) {
        if (database->has_new_passwords && database->phase == DATABASE_SERVED)
            printf ("- The agents of %s get new passwords. The last step sets them in the database.\n",
                    database->name);
        if (database->phase == DATABASE_RETIRING)
            printf ("- Applications can no longer use %s. Its agents stay until the next revision.\n",
                    database->name);
    }
}

/* --- programs ------------------------------------------------------------------------------------ */

static void s_print_programs_before (const steps_t *self)
{
    bool replaces_replica_key = false;
    OWNERS_EACH (self->layout, owner) {
        if (!*owner->former_key || owner->phase == OWNER_LEAVING)
            continue;
        replaces_replica_key |= owner->kind == OWNER_REPLICA;
        if (!owner_is_in_cluster (owner))
            printf ("    # Give %s/%s to all who use this key, and restart their programs.\n",
                    self->directory, owner->directory);
    }
    if (replaces_replica_key)
        puts ("    # If a replica's key was replaced before, all applications must have got the keyring of "
              "that change.");
}

static void s_print_programs_after (const steps_t *self)
{
    bool has_new_keyring = self->layout->replica_keys != self->layout->verified_replica_keys;
    OWNERS_EACH (self->layout, owner) {
        if (owner_is_in_cluster (owner))
            continue;
        if (owner->phase == OWNER_NEW)
            printf ("    # Give %s/%s to its %s.\n", self->directory, owner->directory,
                    owner_kind_names[owner->kind]);
        else if (owner->kind == OWNER_APPLICATION && owner->phase == OWNER_PRESENT && has_new_keyring)
            printf ("    # Update the keyring and the endpoints of the application from %s/%s. It needs no "
                    "restart.\n",
                    self->directory, owner->directory);
    }
}

/* --- members ------------------------------------------------------------------------------------- */

static void s_print_removals (const steps_t *self)
{
    bool is_first = true;
    OWNERS_EACH (self->layout, owner) {
        if (!s_is_leaving_replica (owner))
            continue;
        if (is_first) /* The leader cannot be removed. */
            printf ("    %s leader transfer %" PRIu64 "\n", self->txctl,
                    s_steady_replica (self->layout)->number);
        is_first = false;
        printf ("    %s member remove %" PRIu64 " --if-needed --yes\n", self->txctl, owner->number);
    }
}

/* The group takes only a number that is higher than all earlier ones. */
static void s_print_additions (const steps_t *self)
{
    for (uint64_t number = 1; number <= self->layout->last_number; number++)
        OWNERS_EACH (self->layout, owner)
            if (s_is_joining (owner) && owner->number == number)
                printf ("    %s member add %" PRIu64 " --if-needed --timeout 10m\n", self->txctl, number);
}

/* --- machines ------------------------------------------------------------------------------------ */

/* A daemon must give up a key or a database before the other machines refuse it.  A new daemon is of use only
 * when they accept it. */
typedef enum turn { TURN_NEW_KEY, TURN_LOSS, TURN_OTHER, TURN_NEW_DAEMON, TURNS } turn_t;

static turn_t s_turn (const layout_t *layout, const owner_t *host)
{
    turn_t turn = TURN_OTHER;
    OWNERS_EACH (layout, owner) {
        if (strcmp (owner->directory, host->directory) != 0)
            continue;
        if (*owner->former_key && !owner->keeps_former_key)
            return TURN_NEW_KEY;
        if (owner->phase == OWNER_LEAVING || owner->loses_database)
            turn = TURN_LOSS;
        else if (owner->phase == OWNER_NEW && turn == TURN_OTHER)
            turn = TURN_NEW_DAEMON;
    }
    return turn;
}

static void s_print_changed_daemons (const steps_t *self, owner_kind_t kind, bool will_run)
{
    const char *hosts = "";
    OWNERS_EACH (self->layout, owner) {
        bool has_changed = owner->needs_restart || (owner->phase == OWNER_NEW && owner_is_daemon (owner));
        if (owner->kind == kind && has_changed && owner_is_daemon (owner) == will_run)
            hosts = region_printf (self->region, "%s%s%s", hosts, *hosts ? ", " : "", owner->directory);
    }
    if (*hosts)
        printf ("- %s must be %s on %s.\n", owner_programs[kind],
                will_run ? "started or restarted" : "stopped", hosts);
}

/* Prints the daemons that the install scripts will stop and start.  An operator without systemd cannot run
 * these scripts. */
static void s_print_daemon_changes (const steps_t *self)
{
    for (owner_kind_t kind = OWNER_REPLICA; kind <= OWNER_HOST; kind++) {
        s_print_changed_daemons (self, kind, false);
        s_print_changed_daemons (self, kind, true);
    }
}

static void s_print_stop (const steps_t *self, const owner_t *host)
{
    const char *units = "";
    OWNERS_EACH (self->layout, owner) {
        bool has_run = owner->port && owner->phase == OWNER_LEAVING;
        if (has_run && strcmp (owner->directory, host->directory) == 0)
            units = region_printf (self->region, "%s %s", units, owner_programs[owner->kind]);
    }
    if (*units)
        printf ("    ssh root@%s systemctl disable --now%s    # unless the machine is gone\n", host->address,
                units);
}

static void s_print_machines (const steps_t *self)
{
    for (turn_t turn = 0; turn < TURNS; turn++)
        OWNERS_EACH (self->layout, host) {
            if (host->kind != OWNER_HOST || s_turn (self->layout, host) != turn)
                continue;
            const owner_t *replica = layout_owner (self->layout, OWNER_REPLICA, host->name);
            if (host->phase == OWNER_LEAVING)
                s_print_stop (self, host);
            else
                printf ("    ssh root@%s sh%s <%s/%s/install\n", host->address,
                        replica && replica->phase == OWNER_NEW ? " -s init" : "", self->directory,
                        host->directory);
        }
}

/* --- Kubernetes ---------------------------------------------------------------------------------- */

static void s_print_helm (const steps_t *self)
{
    bool has_joining = false; /* Such a pod is not ready before it is a member. */
    OWNERS_EACH (self->layout, owner)
        has_joining |= s_is_joining (owner);
    printf ("    helm upgrade --install %s %s --namespace %s --create-namespace \\\n"
            "        --values %s/values.json --values %s/secrets.json%s\n",
            config_string (self->config, "kubernetes/name"), config_string (self->config, "kubernetes/helm"),
            config_string (self->config, "kubernetes/namespace"), self->directory, self->directory,
            has_joining ? "" : " --wait --timeout 10m");
    OWNERS_EACH (self->layout, owner) {
        if (!s_is_leaving_replica (owner))
            continue;
        bool has_successor = layout_owner (self->layout, OWNER_REPLICA, owner->name) != NULL;
        printf ("    %s delete %s%s\n", self->kubectl, has_successor ? "pod " : "pvc data-", owner->stem);
    }
}

void steps_print (description_t *description, const layout_t *layout, const char *directory)
{
    region_t *region = &description->region;
    char *word = tool_shell_word (directory);
    steps_t self = {.config = description->config, .layout = layout, .region = region, .directory = word};
    self.kubectl =
        region_printf (region, "kubectl --namespace %s", config_string (self.config, "kubernetes/namespace"));
    if (layout->is_kubernetes)
        self.txctl =
            region_printf (region, "%s exec %s -- txctl", self.kubectl, s_steady_replica (layout)->stem);
    else
        self.txctl = region_printf (region, "TXCOORD_CONFIG=%s/%s/client.cfg txctl", word,
                                    layout_owner (layout, OWNER_OPERATOR, NULL)->directory);

    s_print_changes (layout, &description->wanted);
    if (layout->revision > 1 && !layout->is_kubernetes)
        s_print_daemon_changes (&self);
    if (!layout->is_kubernetes)
        puts ("The steps need systemd. Otherwise see \"Without systemd\" in doc/operations/cluster.md.");
    printf ("To install revision %" PRIu64 ", take these steps in their order. Stop if one fails.\n\n",
            layout->revision);
    s_print_programs_before (&self);
    s_print_removals (&self);
    if (layout->is_kubernetes)
        s_print_helm (&self);
    else
        s_print_machines (&self);
    s_print_programs_after (&self);
    s_print_additions (&self);
    if (layout->is_kubernetes)
        printf ("    %s verify %016" PRIx64 " --timeout 10m &&\n        txctl apply %s --verified %016" PRIx64
                "\n",
                self.txctl, layout->keyring, word, layout->keyring);
    else
        printf ("    txctl apply %s\n", word);
    free (word);
}
