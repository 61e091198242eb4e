/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/steps.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/quote.h"
#include "txctl/apply/gateways.h"
#include "txctl/files.h"

typedef struct steps {
    const config_t *config;
    const layout_t *layout;
    const layout_t *verified; /* the last verified one, or NULL */
    region_t *region;
    const char *directory; /* as a word of a shell */
    const char *kubectl;
    const char *txctl; /* with the operator's key */
} steps_t;

static bool s_is_joining (const layout_principal_t *principal)
{
    return principal->kind == PRINCIPAL_REPLICA && principal->phase == PRINCIPAL_NEW && principal->joins;
}

static bool s_is_leaving_replica (const layout_principal_t *principal)
{
    return principal->kind == PRINCIPAL_REPLICA && principal->phase == PRINCIPAL_LEAVING;
}

/* Returns a replica that is a member before and after the change. */
static const layout_principal_t *s_steady_replica (const layout_t *layout)
{
    PRINCIPALS_EACH (layout, principal) {
        bool is_steady = principal->phase != PRINCIPAL_LEAVING && !s_is_joining (principal);
        if (principal->kind == PRINCIPAL_REPLICA && is_steady)
            return principal;
    }
    return layout_principal (layout, PRINCIPAL_REPLICA, NULL);
}

/* --- what has changed ---------------------------------------------------------------------------- */

/* True if the line is a setting of a plugin whose value can contain a password. */
static bool s_may_be_secret (const char *line)
{
    static const char *const signs[] = {"password =", "password=", "/conninfo =", "/open_info =", "@"};
    for (size_t i = 0; i < sizeof signs / sizeof *signs; i++)
        if (strstr (line, "/settings/") && strcasestr (line, signs[i]))
            return true;
    return false;
}

static const char *s_for_terminal (const char *text, region_t *region)
{
    size_t size = QUOTED_SIZE (strlen (text));
    return quote_write (QUOTE_TERMINAL, text, region_alloc (region, 1, size), size);
}

/* Prints those of the lines that `others` lacks. */
static void s_print_missing (FILE *out, char sign, const char *lines, const char *others, region_t *region)
{
    for (size_t size; *lines; lines += size + 1) {
        size = strcspn (lines, "\n");
        if (lines_have (others, lines, size))
            continue;

        const char *line = region_printf (region, "%.*s", (int) size, lines);
        if (s_may_be_secret (line))
            fprintf (out, "  %c %.*s = ...\n", sign, (int) strcspn (line, " "), line);
        else
            fprintf (out, "  %c %s\n", sign, s_for_terminal (line, region));
    }
}

void steps_print_difference (description_t *description, const layout_t *verified)
{
    if (!verified || !verified->description)
        return;

    text_t text;
    FILE *out = text_open (&text);
    s_print_missing (out, '-', verified->description, description->wanted.description, &description->region);
    s_print_missing (out, '+', description->wanted.description, verified->description, &description->region);
    const char *difference = text_keep (&text, &description->region);
    if (*difference)
        printf (DESCRIPTION_FILE " differs from revision %" PRIu64 ", the last verified one:\n%s",
                verified->revision, difference);
}

static void s_print_key_change (const layout_principal_t *principal, const layout_t *wanted)
{
    const char *kind = principal_kind_names[principal->kind];
    const layout_principal_t *described = layout_principal (wanted, principal->kind, principal->name);
    if (principal->phase == PRINCIPAL_LEAVING) {
        if (*principal->key)
            printf ("- The key of the %s %s is revoked.\n", kind, principal->name);
        return;
    }

    if (principal->phase == PRINCIPAL_RETURNING)
        printf ("- The %s %s has its old key back. To replace the key, raise its number.\n", kind,
                principal->name);
    if (principal->phase == PRINCIPAL_RETURNING && principal->kind == PRINCIPAL_REPLICA)
        printf ("- If replica %" PRIu64
                " was removed from the group already, it cannot return under this number. Then stop it,\n"
                "  move its log away, and run txctl replace for %s instead of these steps.\n",
                principal->number, principal->name);

    if (*principal->former_key)
        printf ("- The %s %s gets a new key.%s\n", kind, principal->name,
                principal->keeps_former_key
                    ? " The old one works until this revision is verified, and the next one is installed."
                    : "");

    if (described && described->version != principal->version)
        printf ("- The %s %s gets its key number %" PRIu64
                " in a further revision, because this one must first tell all daemons the new key.\n",
                kind, principal->name, described->version);
}

static void s_print_secrets_and_databases (const layout_t *layout, const layout_t *wanted)
{
    PRINCIPALS_EACH (layout, principal)
        s_print_key_change (principal, wanted);
    DATABASES_EACH (layout, database) {
        if (database->has_new_passwords && database->phase == DATABASE_SERVED)
            printf ("- The passwords of the agents of %s change. The last step sets them in the database, "
                    "and needs its administrator's password.\n",
                    database->name);
        if (database->phase == DATABASE_RETIRING)
            printf (
                "- Applications can no longer use %s. Its agents stay until the next revision, to end the "
                "branches that it may have.\n"
                "  Keep the database until then, and afterwards clean it with txctl setup --remove. If it is "
                "gone already,\n"
                "  see \"Remove a database\" in doc/operations/cluster.md.\n",
                database->name);
    }
}

/* --- programs ------------------------------------------------------------------------------------ */

static void s_print_programs_before (const steps_t *self)
{
    bool replaces_replica_key = false;
    PRINCIPALS_EACH (self->layout, principal) {
        if (!*principal->former_key || principal->phase == PRINCIPAL_LEAVING)
            continue;
        if (principal->kind == PRINCIPAL_REPLICA)
            replaces_replica_key = true;
        if (!principal_is_in_cluster (principal))
            printf ("    # Give %s/%s to all who use this key, and restart their programs.\n",
                    self->directory, principal->directory);
    }

    PRINCIPALS_EACH (self->layout, principal)
        if (principal->kind == PRINCIPAL_REPLICA && principal->phase == PRINCIPAL_RETURNING)
            printf ("    # An application that has got a keyring since the last verified revision needs its "
                    "new one first, for %s.\n",
                    principal->name);

    if (replaces_replica_key)
        puts ("    # If a replica's key was replaced before, all applications must have got the keyring of "
              "that change.");
}

/* True if `other` has each replica of `layout` with the same keys.  A replica's endpoint cannot change. */
static bool s_replicas_are_in (const layout_t *layout, const layout_t *other)
{
    PRINCIPALS_EACH (layout, replica) {
        if (replica->kind != PRINCIPAL_REPLICA || replica->phase == PRINCIPAL_LEAVING)
            continue;
        const layout_principal_t *same = layout_principal (other, PRINCIPAL_REPLICA, replica->name);
        if (!same || strcmp (same->key, replica->key) != 0 ||
            strcmp (same->spare_key, replica->spare_key) != 0 ||
            same->keeps_former_key != replica->keeps_former_key)
            return false;
    }
    return true;
}

/* An application knows a replica by its key and its endpoint, so the new number of a replaced one does not
 * concern it. */
static bool s_applications_need_keyring (const steps_t *self)
{
    bool has_same_replicas = self->verified && s_replicas_are_in (self->layout, self->verified) &&
                             s_replicas_are_in (self->verified, self->layout);
    return self->layout->replica_keys != self->layout->verified_replica_keys && !has_same_replicas;
}

static void s_print_programs_after (const steps_t *self)
{
    bool has_new_keyring = s_applications_need_keyring (self);
    PRINCIPALS_EACH (self->layout, principal) {
        if (principal_is_in_cluster (principal))
            continue;
        if (principal->phase == PRINCIPAL_NEW)
            printf ("    # Give %s/%s to its %s.\n", self->directory, principal->directory,
                    principal_kind_names[principal->kind]);
        else if (principal->phase == PRINCIPAL_RETURNING)
            printf ("    # If they have got another key, give %s/%s to all who use it, and restart their "
                    "programs.\n",
                    self->directory, principal->directory);
        else if (principal->kind == PRINCIPAL_APPLICATION && principal->phase == PRINCIPAL_PRESENT &&
                 has_new_keyring)
            printf ("    # Update the keyring and the endpoints of the application from %s/%s. It needs no "
                    "restart.\n",
                    self->directory, principal->directory);
    }
}

/* --- the clients of the gateways ----------------------------------------------------------------- */

static bool s_uses_tls (const layout_t *layout)
{
    return layout_has_gateway (layout) && layout->gate_transport &&
           strcmp (layout->gate_transport, GATE_TLS) == 0;
}

static bool s_changes_scheme (const steps_t *self)
{
    return self->verified && layout_has_gateway (self->verified) && layout_has_gateway (self->layout) &&
           s_uses_tls (self->verified) != s_uses_tls (self->layout);
}

static void s_print_authority (const steps_t *self)
{
    if (!s_uses_tls (self->layout) || (!s_changes_scheme (self) && !self->layout->former_authority))
        return;
    PRINCIPALS_EACH (self->layout, principal)
        if (!principal_is_in_cluster (principal) && principal->phase == PRINCIPAL_PRESENT)
            printf ("    # Give the new " GATEWAYS_AUTHORITY_FILE
                    " of %s/%s to all who use a gateway, and restart their programs.\n",
                    self->directory, principal->directory);
}

static void s_print_gateway_changes (const steps_t *self)
{
    if (s_changes_scheme (self) && s_uses_tls (self->layout))
        puts ("- The gateways get TLS. Each one refuses http:// from its restart on: change its URL in the "
              "programs and in\n"
              "  Prometheus to https:// then. Afterwards, replace the keys that have crossed the network in "
              "plain text.");
    else if (s_changes_scheme (self))
        puts ("- The gateways lose their TLS. Their clients need http://, and TXCOORD_PLAIN_TEXT=1.");
    if (self->layout->former_authority)
        puts ("- The gateways' authority is replaced. " GATEWAYS_AUTHORITY_FILE
              " has both until this revision is verified.\n"
              "  Hand it out once more after that, so that nobody trusts the old one.");
}

/* --- members ------------------------------------------------------------------------------------- */

static void s_print_removals (const steps_t *self)
{
    bool is_first = true;
    PRINCIPALS_EACH (self->layout, principal) {
        if (!s_is_leaving_replica (principal))
            continue;
        if (is_first) /* The leader cannot be removed. */
            printf ("    %s leader transfer %" PRIu64 "\n", self->txctl,
                    s_steady_replica (self->layout)->number);
        is_first = false;
        printf ("    %s member remove %" PRIu64 " --if-needed --yes\n", self->txctl, principal->number);
    }
}

/* The group takes only a number that is higher than all earlier ones. */
static void s_print_additions (const steps_t *self)
{
    for (uint64_t number = 1; number <= self->layout->last_number; number++)
        PRINCIPALS_EACH (self->layout, principal)
            if (s_is_joining (principal) && principal->number == number)
                printf ("    %s member add %" PRIu64 " --if-needed --timeout 10m\n", self->txctl, number);
}

/* --- machines ------------------------------------------------------------------------------------ */

/* The machines are installed in the order of these turns.  A daemon must give up a key or a database before
 * the other machines refuse it.  A daemon that is new, or has its old key back, is of use only when they
 * accept it. */
typedef enum turn { TURN_NEW_KEY, TURN_LOSS, TURN_OTHER, TURN_NEW_DAEMON, TURNS } turn_t;

static turn_t s_turn (const layout_t *layout, const layout_principal_t *host)
{
    turn_t turn = TURN_OTHER;
    bool returns = false;
    PRINCIPALS_EACH (layout, principal) {
        if (strcmp (principal->directory, host->directory) != 0)
            continue;
        if (*principal->former_key && !principal->keeps_former_key)
            return TURN_NEW_KEY;
        if (principal->phase == PRINCIPAL_LEAVING || principal->loses_database)
            turn = TURN_LOSS;
        else if (principal->phase == PRINCIPAL_NEW && turn == TURN_OTHER)
            turn = TURN_NEW_DAEMON;
        else if (principal->phase == PRINCIPAL_RETURNING && principal->kind != PRINCIPAL_HOST)
            returns = true;
    }
    return returns ? TURN_NEW_DAEMON : turn;
}

static void s_print_changed_daemons (const steps_t *self, principal_kind_t kind, bool will_run)
{
    const char *hosts = "";
    PRINCIPALS_EACH (self->layout, principal) {
        bool has_changed = principal->needs_restart ||
                           (principal->phase == PRINCIPAL_NEW && principal_is_daemon (principal));
        if (principal->kind == kind && has_changed && principal_is_daemon (principal) == will_run)
            hosts = region_printf (self->region, "%s%s%s", hosts, *hosts ? ", " : "", principal->directory);
    }

    if (*hosts)
        printf ("- %s must be %s on %s.\n", principal_programs[kind],
                will_run ? "started or restarted" : "stopped", hosts);
}

/* Prints the daemons that the install scripts will stop and start.  An operator without systemd cannot run
 * these scripts. */
static void s_print_daemon_changes (const steps_t *self)
{
    for (principal_kind_t kind = PRINCIPAL_REPLICA; kind <= PRINCIPAL_HOST; kind++) {
        s_print_changed_daemons (self, kind, false);
        s_print_changed_daemons (self, kind, true);
    }
}

static void s_print_stop (const steps_t *self, const layout_principal_t *host)
{
    const char *units = "";
    PRINCIPALS_EACH (self->layout, principal) {
        bool has_run = principal->port != 0 && principal->phase == PRINCIPAL_LEAVING;
        if (has_run && strcmp (principal->directory, host->directory) == 0)
            units = region_printf (self->region, "%s %s", units, principal_programs[principal->kind]);
    }

    if (*units)
        printf ("    ssh root@%s systemctl disable --now%s    # unless the machine is gone\n", host->address,
                units);
}

static void s_print_machines (const steps_t *self)
{
    for (turn_t turn = 0; turn < TURNS; turn++)
        PRINCIPALS_EACH (self->layout, host) {
            if (host->kind != PRINCIPAL_HOST || s_turn (self->layout, host) != turn)
                continue;
            const layout_principal_t *replica =
                layout_principal (self->layout, PRINCIPAL_REPLICA, host->name);
            if (host->phase == PRINCIPAL_LEAVING)
                s_print_stop (self, host);
            else
                printf ("    ssh root@%s sh%s <%s/%s/install\n", host->address,
                        replica && replica->phase == PRINCIPAL_NEW ? " -s init" : "", self->directory,
                        host->directory);
        }
}

/* --- Kubernetes ---------------------------------------------------------------------------------- */

/* layout_principal skips leaving principals, so it finds only a new replica that has the same pod. */
static bool s_has_successor (const layout_t *layout, const layout_principal_t *leaving)
{
    return layout_principal (layout, PRINCIPAL_REPLICA, leaving->name) != NULL;
}

static void s_print_helm (const steps_t *self)
{
    bool has_joining = false; /* Such a pod is not ready before it is a member. */
    PRINCIPALS_EACH (self->layout, principal)
        if (s_is_joining (principal))
            has_joining = true;

    printf ("    helm upgrade --install %s %s --namespace %s --create-namespace \\\n"
            "        --values %s/values.json --values %s/secrets.json%s\n",
            config_string (self->config, "kubernetes/name"), config_string (self->config, "kubernetes/helm"),
            config_string (self->config, "kubernetes/namespace"), self->directory, self->directory,
            has_joining ? "" : " --wait --timeout 10m");

    PRINCIPALS_EACH (self->layout, principal)
        if (s_is_leaving_replica (principal) && s_has_successor (self->layout, principal))
            printf ("    %s delete pod %s\n", self->kubectl, principal->stem);
}

/* The volume of a replica that has left is deleted only after the verification. */
static void s_print_verification_in_pod (const steps_t *self)
{
    uint64_t digest = self->layout->keyring;
    printf ("    %s verify %016" PRIx64 " --timeout 10m &&\n", self->txctl, digest);
    PRINCIPALS_EACH (self->layout, principal)
        if (s_is_leaving_replica (principal) && !s_has_successor (self->layout, principal))
            printf ("        %s delete pvc data-%s --ignore-not-found &&\n", self->kubectl, principal->stem);
    printf ("        txctl apply %s --verified %016" PRIx64 "\n", self->directory, digest);
}

void steps_print_changes (description_t *description, const layout_t *layout, const layout_t *verified)
{
    s_print_gateway_changes (&(steps_t){.layout = layout, .verified = verified});
    s_print_secrets_and_databases (layout, &description->wanted);
    if (layout->revision > 1 && !layout->is_kubernetes)
        s_print_daemon_changes (&(steps_t){.layout = layout, .region = &description->region});
}

void steps_print (description_t *description, const layout_t *layout, const layout_t *verified,
                  const char *directory)
{
    region_t *region = &description->region;
    char *word =
        quote_new (QUOTE_SHELL, *directory == '-' ? region_printf (region, "./%s", directory) : directory);
    steps_t self = {.config = description->config,
                    .layout = layout,
                    .verified = verified,
                    .region = region,
                    .directory = word};
    self.kubectl =
        region_printf (region, "kubectl --namespace %s", config_string (self.config, "kubernetes/namespace"));
    if (layout->is_kubernetes)
        self.txctl =
            region_printf (region, "%s exec %s -- txctl", self.kubectl, s_steady_replica (layout)->stem);
    else
        self.txctl = region_printf (region, "TXCOORD_CONFIG=%s/%s/client.cfg txctl", word,
                                    layout_operator (layout)->directory);

    steps_print_changes (description, layout, verified);
    if (!layout->is_kubernetes)
        puts ("The steps need systemd. Otherwise see \"Without systemd\" in doc/operations/cluster.md.");
    printf ("To install revision %" PRIu64 ", take these steps in their order. Stop if one fails.\n\n",
            layout->revision);

    s_print_authority (&self);
    s_print_programs_before (&self);
    s_print_removals (&self);
    if (layout->is_kubernetes)
        s_print_helm (&self);
    else
        s_print_machines (&self);
    s_print_programs_after (&self);
    s_print_additions (&self);

    if (layout->is_kubernetes)
        s_print_verification_in_pod (&self);
    else
        printf ("    txctl apply %s\n", word);
    free (word);
}
