/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/render.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "net/keyring.h"
#include "txctl/apply/gateways.h"
#include "txctl/files.h"

#define NOTICE  "txctl apply writes this file anew. Make your changes in " DESCRIPTION_FILE "."
#define HEADING "# " NOTICE "\n"

static uint64_t s_digest (const char *text)
{
    return keyring_digest_of (text, strlen (text));
}

void render_put (rendering_t *self, const char *directory, const char *name, const char *text)
{
    if (!json_object_get (self->directories, directory))
        json_object_set_new (self->directories, directory, json_object());
    json_object_set_new (json_object_get (self->directories, directory), name, json_string_nocheck (text));
}

/* --- keys ---------------------------------------------------------------------------------------- */

/* Those who read a keyring decide which lines it has. */
typedef enum reader {
    FOR_DAEMONS,      /* the keys of all principals */
    FOR_APPLICATIONS, /* only the keys of the replicas */
    FOR_TOOLS         /* all keys, and the old ones of daemons that may not have taken the revision yet */
} reader_t;

/* Prints the line of a keyring for one secret key of a principal, or nothing if the key is "". */
static void s_print_line (const rendering_t *self, FILE *out, const layout_principal_t *principal,
                          const char *secret)
{
    static const role_t roles[] = {
        [PRINCIPAL_REPLICA] = ROLE_REPLICA,   [PRINCIPAL_AGENT] = ROLE_AGENT,
        [PRINCIPAL_HOST] = ROLE_MONITOR,      [PRINCIPAL_APPLICATION] = ROLE_CLIENT,
        [PRINCIPAL_OPERATOR] = ROLE_OPERATOR, [PRINCIPAL_MONITOR] = ROLE_MONITOR};
    key_pair_t pair;
    if (!key_of_secret (secret, &pair))
        return;

    fprintf (out, "%s %s ", pair.public_key, role_name (roles[principal->kind]));
    if (principal->kind == PRINCIPAL_REPLICA)
        fprintf (out, "%" PRIu64, principal->number);
    else
        fputs (principal->name, out);

    if (*principal->databases)
        fprintf (out, " rm=%s", principal->databases);
    if (principal->kind <= PRINCIPAL_AGENT)
        fprintf (out, " at=%s", principal_endpoint (principal, self->region));
    if (principal->kind == PRINCIPAL_HOST && principal->port)
        fputs (" gates=1", out);
    fprintf (out, "%s\n", principal->attributes);
}

/* A process tries the lines of an endpoint from the last one to the first, so the key in use comes last. */
static const char *s_lines (const rendering_t *self, reader_t reader)
{
    text_t text;
    FILE *out = text_open (&text);
    PRINCIPALS_EACH (self->layout, principal) {
        bool lists_old_keys = reader == FOR_TOOLS && principal->kind <= PRINCIPAL_AGENT;
        if (reader == FOR_APPLICATIONS && principal->kind != PRINCIPAL_REPLICA)
            continue;
        if (principal->phase == PRINCIPAL_LEAVING && !lists_old_keys)
            continue;

        s_print_line (self, out, principal, principal->spare_key);
        if (principal->keeps_former_key || lists_old_keys)
            s_print_line (self, out, principal, principal->former_key);
        s_print_line (self, out, principal, principal->key);
    }
    return text_keep (&text, self->region);
}

/* The revision changes the keyring's digest, by which a daemon proves that it has the files of this
 * revision. */
static const char *s_keyring (const rendering_t *self, reader_t reader)
{
    return region_printf (self->region,
                          HEADING "# Revision %" PRIu64 " (%016" PRIx64
                                  "). The first key of each owner is its spare one.\n%s",
                          self->layout->revision, self->layout->digest, s_lines (self, reader));
}

const char *render_keyring (layout_t layout, region_t *region)
{
    return s_keyring (&(rendering_t){.layout = &layout, .region = region}, FOR_DAEMONS);
}

static void s_put_key (rendering_t *self, const char *directory, const layout_principal_t *principal)
{
    render_put (self, directory, region_printf (self->region, "%s.key", principal->stem),
                region_printf (self->region, "# The secret key of %s %s. Keep it secret.\n%s\n",
                               principal_kind_names[principal->kind], principal->name, principal->key));
}

/* --- configurations ------------------------------------------------------------------------------ */

/* Begins a section with the description's settings for it. */
static writer_t *s_section (const rendering_t *self, writer_t *file, const char *daemon, const char *name)
{
    writer_t *section = writer_section (file, name);
    description_copy (self->description, region_printf (self->region, "%s/%s", daemon, name), section);
    return section;
}

static void s_add_other_sections (const rendering_t *self, writer_t *file, const char *daemon,
                                  const char *added)
{
    const char *name;
    for (size_t i = 0; (name = config_child (self->description->config, daemon, i)) != NULL; i++)
        if (!names_have (added, name))
            s_section (self, file, daemon, name);
}

/* A daemon can listen only on an address, so with a host name it listens on all addresses. */
static void s_add_access (const rendering_t *self, writer_t *section, const char *daemon,
                          const layout_principal_t *principal)
{
    struct in_addr unused;
    bool is_address =
        strchr (principal->address, ':') || inet_pton (AF_INET, principal->address, &unused) == 1;
    writer_value (section, "listen", "tcp://%s:%" PRIu64,
                  is_address ? principal_url_host (principal, self->region) : "*", principal->port);
    if (self->layout->is_kubernetes) {
        writer_value (section, "listen", "ipc:///run/%s/socket", daemon);
        writer_value (section, "watch_keyring", "1");
    }
    writer_value (section, "advertise", "%s", principal_endpoint (principal, self->region));
    writer_path (section, "key", "%s.key", principal->stem);
    writer_path (section, "keyring", "keyring");
}

/* In a pod, each number has its own directory.  So a new number begins with an empty log, and deletes
 * nothing. */
static void s_add_log_directory (const rendering_t *self, writer_t *log, const layout_principal_t *replica)
{
    const char *described = description_text (self->description, "hosts", replica->name, "log");
    if (self->layout->is_kubernetes)
        writer_value (log, "directory", "/var/lib/txcoord/log-%" PRIu64, replica->number);
    else if (*described)
        writer_value (log, "directory", "%s", described);
    else
        writer_path (log, "directory", "log");
}

static const char *s_replica (const rendering_t *self, const layout_principal_t *replica)
{
    writer_t *file = writer_new (NOTICE), *coordinator = s_section (self, file, "txcoord", "coordinator");
    writer_value (coordinator, "replica", "%" PRIu64, replica->number);
    s_add_access (self, coordinator, "txcoord", replica);
    DATABASES_EACH (self->layout, database)
        if (database->phase == DATABASE_RETIRING || database->phase == DATABASE_REMOVED)
            writer_value (coordinator, "retired", "%s", database->name);

    writer_t *group = s_section (self, file, "txcoord", "group");
    PRINCIPALS_EACH (self->layout, member) {
        bool is_listed = member->phase != PRINCIPAL_LEAVING && (member != replica || !replica->joins);
        if (member->kind == PRINCIPAL_REPLICA && is_listed)
            writer_value (group, "member", "%" PRIu64 " %s", member->number,
                          principal_endpoint (member, self->region));
    }
    writer_value (group, "join", "%d", replica->joins);
    writer_value (group, "init", "%d", self->layout->is_kubernetes);

    s_add_log_directory (self, s_section (self, file, "txcoord", "log"), replica);
    s_add_other_sections (self, file, "txcoord", "coordinator,group,log");
    return text_of_file (file, 0, self->region);
}

static const char *s_agent (const rendering_t *self, const layout_principal_t *agent)
{
    writer_t *file = writer_new (NOTICE), *section = s_section (self, file, "txagent", "agent");
    writer_value (section, "name", "%s", agent->name);
    s_add_access (self, section, "txagent", agent);
    writer_each (section, "coordinator", self->endpoints);

    const char *id = config_string (self->description->config, "cluster");
    if (id || self->layout->is_kubernetes)
        writer_value (section, "cluster", "%s", id ? id : "first");
    s_add_other_sections (self, file, "txagent", "agent");

    writer_t *all = writer_section (file, "rm");
    DATABASES_EACH (self->layout, database)
        if (names_have (agent->databases, database->name))
            writer_lines (all, region_printf (self->region, "%s%s", database->section, database->settings));
    return text_of_file (file, 0, self->region);
}

/* Returns a digest of all that a daemon can take only by a restart.  A replica's number is left out.  It
 * changes only after the replica has lost its log, and the other pods of its StatefulSet must not restart
 * then. */
static const char *s_start_digest (const rendering_t *self, const layout_principal_t *principal)
{
    const char *settings = self->endpoints, *log = "";
    if (principal->kind == PRINCIPAL_AGENT)
        settings = s_agent (self, principal);
    if (principal->kind == PRINCIPAL_HOST)
        settings =
            region_printf (self->region, "%s %s %s", settings, gateways_further_names (self->description),
                           principal->tls ? principal->tls->certificate : GATE_PLAIN_TEXT);
    if (principal->kind == PRINCIPAL_REPLICA) {
        settings = description_settings (self->description, "txcoord", 0);
        log = description_text (self->description, "hosts", principal->name, "log");
    }

    const char *all = region_printf (self->region, "%s %s %s %s", principal->key,
                                     principal_endpoint (principal, self->region), log, settings);
    return region_printf (self->region, "%016" PRIx64, s_digest (all));
}

static void s_update_start_digests (rendering_t *self)
{
    const layout_t before = *self->layout;
    layout_t after = before;
    after.principals.n = 0;
    PRINCIPALS_EACH (&before, old) {
        layout_principal_t principal = *old;
        principal.start_digest = principal_is_daemon (old) ? s_start_digest (self, old) : "";
        if (strcmp (principal.start_digest, old->start_digest) != 0)
            principal.needs_restart = true;
        layout_add_principal (&after, &principal, self->region);
    }
    *self->layout = after;
}

/* --- directories --------------------------------------------------------------------------------- */

/* A Secret has no directories, and the pods of an agent have only one database. */
const char *render_password_directory (const layout_t *layout, const char *database, region_t *region)
{
    return layout->is_kubernetes ? "" : region_printf (region, LAYOUT_PASSWORDS "/%s", database);
}

static void s_put_passwords (rendering_t *self, const char *directory, const char *below,
                             const described_database_t *database)
{
    for (size_t i = 0; i < database->passwords.n; i++) {
        field_pair_t file = database->passwords.items[i];
        const char *path = region_printf (self->region, "%s/%s", below, file.key);
        render_put (self, directory, path + strspn (path, "/"), file.value);
    }
}

/* Gives a directory the principal's key, and a client.cfg that names it. */
static void s_put_client (rendering_t *self, const char *directory, const layout_principal_t *principal)
{
    s_put_key (self, directory, principal);
    writer_t *file = writer_new (NOTICE);
    writer_value (file, "coordinator", "%s", self->endpoints);
    writer_path (file, "keyring", "keyring");
    writer_path (file, "key", "%s.key", principal->stem);
    render_put (self, directory, "client.cfg", text_of_file (file, 0, self->region));
}

/* The pods of a StatefulSet share their directory. */
static void s_put_certificate (rendering_t *self, const layout_principal_t *gateway)
{
    const char *stem =
        self->layout->is_kubernetes ? region_printf (self->region, "%s-tls", gateway->stem) : "txgate";
    render_put (self, gateway->directory, region_printf (self->region, "%s.pem", stem),
                gateway->tls->certificate);
    render_put (self, gateway->directory, region_printf (self->region, "%s.key", stem), gateway->tls->key);
}

static void s_put_daemon (rendering_t *self, const layout_principal_t *principal)
{
    if (principal->kind == PRINCIPAL_HOST) {
        s_put_client (self, principal->directory, principal);
        if (principal->tls)
            s_put_certificate (self, principal);
        return;
    }

    s_put_key (self, principal->directory, principal);
    render_put (self, principal->directory, region_printf (self->region, "%s.cfg", principal->stem),
                principal->kind == PRINCIPAL_REPLICA ? s_replica (self, principal)
                                                     : s_agent (self, principal));

    DATABASES_EACH (self->layout, database)
        if (names_have (principal->databases, database->name))
            s_put_passwords (self, principal->directory,
                             render_password_directory (self->layout, database->name, self->region),
                             database);

    /* Only pods can reach the daemons, so the operator runs txctl in a replica's pod. */
    if (self->layout->is_kubernetes && principal->kind == PRINCIPAL_REPLICA)
        s_put_client (self, principal->directory, layout_principal (self->layout, PRINCIPAL_OPERATOR, NULL));
}

/* Returns a digest of the files of all daemons.  A change of it begins a new revision. */
static uint64_t s_digest_daemons (const rendering_t *self)
{
    text_t text;
    FILE *out = text_open (&text);
    fputs (s_lines (self, FOR_DAEMONS), out);
    json_dumpf (self->directories, out, JSON_SORT_KEYS);
    PRINCIPALS_EACH (self->layout, principal)
        if (principal_is_daemon (principal))
            fputs (principal->start_digest, out);
    return s_digest (text_keep (&text, self->region));
}

/* A program keeps its files until the revocation of its key is verified, unless another principal needs their
 * directory. */
static bool s_keeps_files (const layout_t *layout, const layout_principal_t *leaving)
{
    PRINCIPALS_EACH (layout, other)
        if (other->phase != PRINCIPAL_LEAVING && strcmp (other->directory, leaving->directory) == 0)
            return false;
    return !principal_is_in_cluster (leaving);
}

/* Gives an application the value of $TXGATE.  In Kubernetes, a Service leads to the gateways. */
static void s_put_gateways (rendering_t *self, const layout_principal_t *application)
{
    const layout_t *layout = self->layout;
    if (layout->is_kubernetes || !layout_has_gateway (layout))
        return;

    bool has_tls = layout->gate_transport && strcmp (layout->gate_transport, GATE_TLS) == 0;
    const char *urls = "";
    PRINCIPALS_EACH (layout, gateway)
        if (principal_is_gateway (gateway) && gateway->phase != PRINCIPAL_LEAVING)
            urls = region_printf (self->region, "%s%s%s://%s:%u", urls, *urls ? "," : "",
                                  has_tls ? "https" : "http", principal_url_host (gateway, self->region),
                                  (unsigned) gateway->port);
    render_put (self, application->directory, "gateways", region_printf (self->region, "%s\n", urls));
}

static void s_put_keyrings_and_programs (rendering_t *self)
{
    const char *keyring = s_keyring (self, FOR_DAEMONS), *for_tools = s_keyring (self, FOR_TOOLS);
    self->replica_keys = region_printf (self->region, HEADING "%s", s_lines (self, FOR_APPLICATIONS));
    self->layout->keyring = s_digest (keyring);
    self->layout->replica_keys = s_digest (self->replica_keys);

    render_put (self, ".", "keyring", keyring);
    PRINCIPALS_EACH (self->layout, principal) {
        if (principal->phase == PRINCIPAL_LEAVING && !s_keeps_files (self->layout, principal))
            continue;
        if (principal_is_in_cluster (principal)) {
            render_put (self, principal->directory, "keyring", keyring);
            continue;
        }
        render_put (self, principal->directory, "keyring",
                    principal->kind == PRINCIPAL_APPLICATION ? self->replica_keys : for_tools);
        render_put (self, principal->directory, GATEWAYS_AUTHORITY_FILE,
                    gateways_trusted (self->layout, self->region));
        s_put_client (self, principal->directory, principal);
        if (principal->kind == PRINCIPAL_APPLICATION)
            s_put_gateways (self, principal);
    }
}

static bool s_has_leaving (const layout_t *layout)
{
    PRINCIPALS_EACH (layout, principal)
        if (principal->phase == PRINCIPAL_LEAVING)
            return true;
    return false;
}

/* Chooses the revision for files with this digest.  The history has an entry for each number that was ever
 * used, so that of a change which was taken back is not used again. */
static void s_choose_revision (rendering_t *self, uint64_t digest, const layout_t *running)
{
    layout_t *layout = self->layout;
    if (running && digest == running->digest && !s_has_leaving (layout)) {
        layout->digest = digest;
        layout->revision = running->revision;
        return;
    }
    if (digest == layout->digest)
        return;

    layout->digest = digest;
    layout->is_verified = false;
    layout->revision = 1;
    for (const char *history = layout->history; names_next (&history, self->region);)
        layout->revision++;
}

rendering_t render (description_t *description, layout_t *layout, const layout_t *running)
{
    rendering_t self = {.description = description,
                        .layout = layout,
                        .region = &description->region,
                        .directories = json_object(),
                        .endpoints = layout_endpoints (layout, &description->region)};
    s_update_start_digests (&self);
    PRINCIPALS_EACH (layout, principal)
        if (principal_is_in_cluster (principal) && principal->phase != PRINCIPAL_LEAVING)
            s_put_daemon (&self, principal);

    s_choose_revision (&self, s_digest_daemons (&self), running);

    s_put_keyrings_and_programs (&self);

    const char *entry = region_printf (self.region, "%016" PRIx64, layout->keyring);
    if (!names_have (layout->history, entry))
        layout->history = names_add (layout->history, entry, self.region);

    /* A removed database keeps its accounts, so a later addition needs the same passwords. */
    DATABASES_EACH (layout, database)
        s_put_passwords (&self, LAYOUT_PASSWORDS, database->name, database);
    return self;
}
