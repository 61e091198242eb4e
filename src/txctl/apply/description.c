/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/description.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "base/accept.h"
#include "dialect/link.h"
#include "net/net.h"
#include "plugin/url.h"
#include "txctl/ctl.h"
#include "txctl/files.h"

enum { REPLICA_PORT = 7400, AGENT_PORT = 7410, GATEWAY_PORT = 7480 };
enum { SET_NAME_MAX = 52 /* the labels of the pods of a StatefulSet with a longer name would be too long */ };

/* clang-format off */
#define TEXT(path, fallback) {path, KEY_STRING, 0, fallback, 0, 0, NULL}
#define NUMBER(path, fallback, least, most) {path, KEY_INT, 0, fallback, least, most, NULL}
#define VERSION_OF(path) NUMBER (path, "1", 1, INT32_MAX)
#define SETTINGS(path) {path, KEY_FREE, KEY_REPEATABLE, NULL, 0, 0, NULL}
#define CLIENT_KEYS(section)                                                                            \
    VERSION_OF (section "/?/key"), TEXT (section "/?/databases", NULL), TEXT (section "/?/names", NULL), \
    TEXT (section "/?/read", NULL), TEXT (section "/?/quota", NULL), TEXT (section "/?/branches", NULL), \
    TEXT (section "/?/connections", NULL), TEXT (section "/?/timeout", NULL)

static const config_key_t s_keys[] = {
    TEXT ("replicas", NULL),
    TEXT ("gates", NULL),
    TEXT ("cluster", NULL),
    {"gate_transport", KEY_CHOICE, 0, GATE_TLS, 0, 0, GATE_TLS "|" GATE_PLAIN_TEXT},
    TEXT ("gate_names", NULL),
    VERSION_OF ("gate_authority"),
    {"grant_tables", KEY_BOOL, 0, "0", 0, 0, "to name tables, write this key into the section of their database"},
    {"hosts/?/address", KEY_STRING, KEY_REQUIRED, NULL, 0, 0, "the host's name in DNS, or its IP address"},
    NUMBER ("hosts/?/replica_port", "7400", 1, 65535),
    NUMBER ("hosts/?/agent_port", "7410", 1, 65535),
    NUMBER ("hosts/?/gate_port", "7480", 1, 65535),
    TEXT ("hosts/?/log", NULL),
    VERSION_OF ("hosts/?/replica_key"),
    VERSION_OF ("hosts/?/agent_key"),
    VERSION_OF ("hosts/?/monitor_key"),
    TEXT ("kubernetes/namespace", "txcoord"),
    TEXT ("kubernetes/name", "txcoord"),
    TEXT ("kubernetes/domain", "cluster.local"),
    TEXT ("kubernetes/helm", "contrib/helm --values values.yaml"),
    NUMBER ("kubernetes/replicas", "3", 1, 5),
    NUMBER ("kubernetes/agents", "2", 1, 5),
    NUMBER ("kubernetes/gates", "2", 0, 32),
    VERSION_OF ("kubernetes/replica_key"),
    VERSION_OF ("kubernetes/agent_key"),
    VERSION_OF ("kubernetes/monitor_key"),
    TEXT ("databases/?", NULL), /* the short form of a section that has only a url */
    TEXT ("databases/?/url", NULL),
    TEXT ("databases/?/agents", NULL),
    TEXT ("databases/?/work", "txagent"),
    TEXT ("databases/?/grant_tables", NULL),
    {"databases/?/prepared", KEY_BOOL, 0, "0", 0, 0, NULL},
    VERSION_OF ("databases/?/password"),
    SETTINGS ("databases/?/settings/?"),
    SETTINGS ("databases/?/settings/accounts/?/?"),
    CLIENT_KEYS ("applications"),
    CLIENT_KEYS ("operators"),
    VERSION_OF ("monitors/?/key"),
    SETTINGS ("txcoord/?/?"),
    SETTINGS ("txagent/?/?"),
    {0}};
/* clang-format on */

/* --- values -------------------------------------------------------------------------------------- */

static const char *s_text (const description_t *self, const char *path)
{
    const char *text = config_string (self->config, path);
    return text ? text : "";
}

const char *description_text (description_t *self, const char *section, const char *name, const char *key)
{
    return s_text (self, region_printf (&self->region, "%s/%s/%s", section, name, key));
}

static uint64_t s_number (description_t *self, const char *section, const char *name, const char *key)
{
    return (uint64_t) config_int (self->config,
                                  region_printf (&self->region, "%s/%s/%s", section, name, key));
}

static bool s_has (description_t *self, const char *section, const char *name)
{
    return config_line (self->config, region_printf (&self->region, "%s/%s", section, name)) > 0;
}

const char *description_accepted (description_t *self, const char *database)
{
    const char *path = region_printf (&self->region, "databases/%s/settings/accept", database), *list = "",
               *name;
    for (size_t i = 0; (name = config_nth (self->config, path, i)) != NULL; i++)
        list = names_add (list, name, &self->region);
    return list;
}

void description_copy (description_t *self, const char *path, writer_t *section)
{
    const char *name, *value, *seen = "";
    for (size_t i = 0; (name = config_child (self->config, path, i)) != NULL; i++) {
        if (names_have (seen, name))
            continue;
        seen = names_add (seen, name, &self->region);
        const char *below = region_printf (&self->region, "%s/%s", path, name);
        if (config_is_section (self->config, below)) {
            description_copy (self, below, writer_section (section, name));
            continue;
        }
        for (size_t k = 0; (value = config_nth (self->config, below, k)) != NULL; k++)
            writer_value (section, name, "%s", value);
    }
}

const char *description_settings (description_t *self, const char *path, int depth)
{
    writer_t *file = writer_new (nullptr);
    description_copy (self, path, file);
    return text_of_file (file, depth, &self->region);
}

static void s_print_lines (description_t *self, FILE *out, const char *path)
{
    const char *name, *value, *seen = "";
    if (!config_is_section (self->config, path)) {
        for (size_t i = 0; (value = config_nth (self->config, path, i)) != NULL; i++)
            fprintf (out, "%s = %s\n", path, value);
        return;
    }

    for (size_t i = 0; (name = config_child (self->config, path, i)) != NULL; i++) {
        if (!names_have (seen, name))
            s_print_lines (self, out, region_printf (&self->region, "%s/%s", path, name));
        seen = names_add (seen, name, &self->region);
    }
    if (!*seen)
        fprintf (out, "%s\n", path);
}

const char *description_lines (description_t *self)
{
    text_t text;
    FILE *out = text_open (&text);
    const char *seen = "";
    for (const config_key_t *key = s_keys; key->path; key++) {
        const char *top = region_printf (&self->region, "%.*s", (int) strcspn (key->path, "/"), key->path);
        if (!names_have (seen, top) && config_line (self->config, top) > 0)
            s_print_lines (self, out, top);
        seen = names_add (seen, top, &self->region);
    }
    return text_keep (&text, &self->region);
}

/* Returns a principal with these names, whose other texts are empty. */
static layout_principal_t s_principal (principal_kind_t kind, const char *name, const char *directory,
                                       const char *stem)
{
    return (layout_principal_t){.kind = kind,
                                .name = name,
                                .directory = directory,
                                .stem = stem,
                                .address = "",
                                .databases = "",
                                .attributes = "",
                                .start_digest = "",
                                .key = "",
                                .spare_key = "",
                                .former_key = ""};
}

/* --- machines ------------------------------------------------------------------------------------ */

static bool s_check_hosts (description_t *self, const char *list, const char *key)
{
    for (const char *name; (name = names_next (&list, &self->region)) != NULL;) {
        if (!name_is_valid (name) || !s_has (self, "hosts", name))
            return ctl_refuse ("%s names %s, which is not in the section hosts", key, name);
        if (names_have (list, name))
            return ctl_refuse ("%s names %s twice", key, name);
    }
    return true;
}

static void s_add_on_host (description_t *self, principal_kind_t kind, const char *host)
{
    static const struct {
        const char *stem, *port, *version;
    } keys[] = {[PRINCIPAL_REPLICA] = {"txcoord", "replica_port", "replica_key"},
                [PRINCIPAL_AGENT] = {"txagent", "agent_port", "agent_key"},
                [PRINCIPAL_HOST] = {"monitor", "gate_port", "monitor_key"}};
    layout_principal_t principal = s_principal (kind, host, host, keys[kind].stem);
    principal.address = description_text (self, "hosts", host, "address");
    if (kind != PRINCIPAL_HOST || names_have (s_text (self, "gates"), host))
        principal.port = s_number (self, "hosts", host, keys[kind].port);
    principal.version = s_number (self, "hosts", host, keys[kind].version);
    layout_add_principal (&self->wanted, &principal, &self->region);
}

/* An address is checked as part of an endpoint.  It also becomes a word in commands and in units of systemd,
 * and a name in certificates. */
static bool s_check_address (description_t *self, const char *address)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.:";
    layout_principal_t probe = {.address = address, .port = 65535};
    bool is_word = *address != '-' && !address[strspn (address, letters)];
    if (is_word && net_check_endpoint (principal_endpoint (&probe, &self->region), false, NULL) == TXC_OK)
        return true;
    return ctl_refuse (
        "\"%s\" cannot be a host: write its name or its IP address, without brackets or a port", address);
}

static bool s_check_gate_names (description_t *self)
{
    enum { NAMES_MAX = 8 }; /* txgate takes 16 names, of which the chart needs five */
    const char *list = s_text (self, "gate_names"), *name;
    for (unsigned n = 0; (name = names_next (&list, &self->region)) != NULL; n++) {
        if (n == NAMES_MAX)
            return ctl_refuse ("gate_names can have at most %d names", NAMES_MAX);
        if (!s_check_address (self, name))
            return false;
    }
    return true;
}

static bool s_read_host (description_t *self, const char *host)
{
    if (!s_check_address (self, description_text (self, "hosts", host, "address")))
        return false;

    const char *log = description_text (self, "hosts", host, "log");
    if (*log && (*log != '/' || strpbrk (log, " \t\"'\\#$%")))
        return ctl_refuse ("hosts/%s/log must be an absolute path, without blanks, quotes, \\, #, $ and %%",
                           host);

    if (names_have (s_text (self, "replicas"), host))
        s_add_on_host (self, PRINCIPAL_REPLICA, host);
    DATABASES_EACH (&self->wanted, database)
        if (names_have (database->agents, host) && !layout_principal (&self->wanted, PRINCIPAL_AGENT, host))
            s_add_on_host (self, PRINCIPAL_AGENT, host);
    s_add_on_host (self, PRINCIPAL_HOST, host);
    return true;
}

static bool s_read_machines (description_t *self)
{
    bool is_valid = s_check_hosts (self, s_text (self, "replicas"), "replicas") &&
                    s_check_hosts (self, s_text (self, "gates"), "gates");
    const char *host;
    for (size_t i = 0; is_valid && (host = config_child (self->config, "hosts", i)) != NULL; i++)
        is_valid = s_read_host (self, host);
    return is_valid;
}

/* --- Kubernetes ---------------------------------------------------------------------------------- */

static bool s_check_label (const char *name)
{
    size_t size = strlen (name);
    bool has_valid_ends = isalpha ((unsigned char) name[0]) && name[size - 1] != '-';
    if (!has_valid_ends || size > SET_NAME_MAX ||
        name[strspn (name, "abcdefghijklmnopqrstuvwxyz0123456789-")])
        return ctl_refuse ("Kubernetes cannot use the name %s: it must have at most %d characters of a-z, "
                           "0-9 and '-', begin with a letter, and not end with '-'",
                           name, SET_NAME_MAX);
    return true;
}

/* Adds the pods of one StatefulSet.  The principals are named PREFIX-0, PREFIX-1, and so on. */
static bool s_add_pods (description_t *self, principal_kind_t kind, const char *suffix, const char *prefix)
{
    static const struct {
        uint64_t port;
        const char *count, *version;
    } keys[] = {[PRINCIPAL_REPLICA] = {REPLICA_PORT, "kubernetes/replicas", "kubernetes/replica_key"},
                [PRINCIPAL_AGENT] = {AGENT_PORT, "kubernetes/agents", "kubernetes/agent_key"},
                [PRINCIPAL_HOST] = {GATEWAY_PORT, "kubernetes/gates", "kubernetes/monitor_key"}};
    region_t *region = &self->region;

    char *set = region_alloc (region, 1, TEXT_MAX);
    snprintf (set, TEXT_MAX, "%s%s", s_text (self, "kubernetes/name"), suffix);
    /* The name of a database can have '_', which Kubernetes does not allow. */
    for (char *at = set + strlen (set) - strlen (suffix); (at = strchr (at, '_')) != NULL;)
        *at = '-';
    if (!s_check_label (set))
        return false;

    for (int i = 0; i < config_int (self->config, keys[kind].count); i++) {
        layout_principal_t pod = s_principal (kind, region_printf (region, "%s-%d", prefix, i), set,
                                              region_printf (region, "%s-%d", set, i));
        pod.address =
            region_printf (region, "%s.%s.%s.svc.%s", pod.stem, set, s_text (self, "kubernetes/namespace"),
                           s_text (self, "kubernetes/domain"));
        pod.port = keys[kind].port;
        pod.version = (uint64_t) config_int (self->config, keys[kind].version);

        errinfo_t error;
        if (net_check_endpoint (principal_endpoint (&pod, region), false, &error))
            return ctl_refuse ("%s: choose shorter names, and check kubernetes/domain", error.text);
        if (kind == PRINCIPAL_AGENT && !name_is_valid (pod.name))
            return ctl_refuse ("in Kubernetes, the name of a database can have at most 29 characters");
        layout_add_principal (&self->wanted, &pod, region);
    }
    return true;
}

static bool s_read_pods (description_t *self)
{
    if (config_line (self->config, "hosts") || *s_text (self, "replicas") || *s_text (self, "gates"))
        return ctl_refuse (
            "the section kubernetes takes the place of hosts, replicas and gates: remove these");
    if (!s_check_label (s_text (self, "kubernetes/namespace")))
        return false;
    if (!s_add_pods (self, PRINCIPAL_REPLICA, "", s_text (self, "kubernetes/name")))
        return false;

    DATABASES_EACH (&self->wanted, database)
        if (!s_add_pods (self, PRINCIPAL_AGENT, region_printf (&self->region, "-agent-%s", database->name),
                         database->name))
            return false;
    return s_add_pods (self, PRINCIPAL_HOST, "-gate", "gate");
}

/* --- databases ----------------------------------------------------------------------------------- */

static bool s_has_several_machines (description_t *self)
{
    const char *list = s_text (self, "replicas");
    if (!strpbrk (list, ", "))
        return false;
    for (const char *host; (host = names_next (&list, &self->region)) != NULL;)
        if (strncmp (description_text (self, "hosts", host, "address"), "127.", strlen ("127.")) != 0)
            return true;
    return false;
}

/* No error shows the URL, because it can contain a password. */
static bool s_check_url (description_t *self, const described_database_t *database)
{
    url_t url;
    if (!*database->url && *description_text (self, "databases", database->name, "settings/plugin"))
        return true;
    if (!url_split (database->url, &url))
        return ctl_refuse ("%s: " URL_SCHEME_REMEDY, database->name);
    if (url.has_password)
        return ctl_refuse ("%s: leave the password out of the URL. txctl asks for it, unless $PGPASSWORD, "
                           "~/.pgpass or $MYSQL_PWD has it",
                           database->name);

    bool is_elsewhere = self->wanted.is_kubernetes || s_has_several_machines (self);
    if (url.is_local && is_elsewhere && !*database->agents)
        return ctl_refuse ("%s: agents on other machines cannot use this URL: write the server's address "
                           "into it, or name the hosts of its agents with NAME@HOST,...=URL, "
                           "or with the key agents in " DESCRIPTION_FILE,
                           database->name);
    return true;
}

static bool s_choose_agents (description_t *self, described_database_t *database)
{
    region_t *region = &self->region;
    const char *key = region_printf (region, "databases/%s/agents", database->name);
    if (!self->wanted.is_kubernetes) {
        bool names_hosts = database->agents[strspn (database->agents, ", \t")] != '\0';
        if (!names_hosts)
            database->agents = s_text (self, "replicas");
        return s_check_hosts (self, database->agents, names_hosts ? key : "replicas");
    }
    if (*database->agents)
        return ctl_refuse ("%s is only for machines: kubernetes/agents has the number of pods", key);

    for (int i = 0; i < config_int (self->config, "kubernetes/agents"); i++)
        database->agents =
            names_add (database->agents, region_printf (region, "%s-%d", database->name, i), region);
    return true;
}

/* The value is 0, 1 for all tables, or a list of names. */
static bool s_read_grants_of (description_t *self, described_database_t *database)
{
    const char *value = description_text (self, "databases", database->name, "grant_tables");
    if (!*value)
        value = s_text (self, "grant_tables");
    database->grants_tables = strcmp (value, "1") == 0;
    if (database->grants_tables || strcmp (value, "0") == 0)
        return true;

    database->tables = value;
    if (!*database->url || description_is_prepared (self, database->name))
        return ctl_refuse (
            "txctl does not set %s up, so it cannot grant its tables: remove grant_tables, and let the "
            "administrator grant them",
            database->name);
    return true;
}

/* The agent would refuse to start.  Its check on this machine does not cover the plugins that are missing
 * here. */
static bool s_check_service (description_t *self, const char *name)
{
    bool is_exposed = link_is_exposed_url (description_text (self, "databases", name, "settings/url"));
    if (!is_exposed || accept_has (description_accepted (self, name), LINK_PLAIN_TEXT))
        return true;
    return ctl_refuse ("the url of %s begins with http://, and " LINK_REFUSAL
                       ". Write https://, or add the line "
                       "\"accept = " LINK_PLAIN_TEXT "\" to its settings",
                       name);
}

static const char *s_url (description_t *self, const char *database)
{
    const char *path = region_printf (&self->region, "databases/%s", database);
    return *s_text (self, path) ? s_text (self, path) : description_text (self, "databases", database, "url");
}

static bool s_read_database (description_t *self, const char *name)
{
    described_database_t database = {
        .name = name,
        .url = s_url (self, name),
        .work = description_text (self, "databases", name, "work"),
        .agents = description_text (self, "databases", name, "agents"),
        .verified_agents = "",
        .section = "",
        .settings =
            description_settings (self, region_printf (&self->region, "databases/%s/settings", name), 2),
        .version = s_number (self, "databases", name, "password")};

    if (self->wanted.databases.n == RMS_MAX)
        return ctl_refuse ("a description can have at most %d databases", RMS_MAX);
    if (!s_check_url (self, &database) || !s_choose_agents (self, &database))
        return false;
    if (!s_read_grants_of (self, &database) || !s_check_service (self, name))
        return false;
    if (!*database.url && database.version != 1)
        return ctl_refuse (
            "%s has no url, so txctl cannot change its passwords: replace their files yourself", name);

    if (!*database.url)
        database.section = region_printf (&self->region, "    %s\n", name);
    layout_add_database (&self->wanted, &database, &self->region);
    return true;
}

bool description_is_prepared (description_t *self, const char *database)
{
    return config_bool (self->config, region_printf (&self->region, "databases/%s/prepared", database));
}

/* --- applications, operators and monitors -------------------------------------------------------- */

/* Reads what an application or an operator may use: its databases, and the attributes of its key. */
static bool s_read_grants (description_t *self, const char *section, layout_principal_t *principal)
{
    static const char *const attributes[] = {"names", "read", "quota", "connections", "branches", "timeout"};
    region_t *region = &self->region;
    const char *list = description_text (self, section, principal->name, "databases");

    DATABASES_EACH (&self->wanted, database)
        if (names_have (list, "*") || names_have (list, database->name))
            principal->databases = names_add (principal->databases, database->name, region);
    for (const char *name; (name = names_next (&list, region)) != NULL;)
        if (strcmp (name, "*") != 0 && !layout_database (&self->wanted, name))
            return ctl_refuse ("%s/%s/databases names %s, which is not in the section databases", section,
                               principal->name, name);

    for (size_t i = 0; i < sizeof attributes / sizeof *attributes; i++) {
        const char *values = "";
        list = description_text (self, section, principal->name, attributes[i]);
        for (const char *value; (value = names_next (&list, region)) != NULL;)
            values = names_add (values, value, region);
        if (*values)
            principal->attributes =
                region_printf (region, "%s %s=%s", principal->attributes, attributes[i], values);
    }

    /* The keyring's own parser checks the attributes, in a line with a dummy key. */
    const char *wrong =
        keyring_check (region_printf (region, "%0*d client x%s", KEY_TEXT, 0, principal->attributes));
    return !wrong || ctl_refuse ("%s/%s: %s", section, principal->name, wrong);
}

/* Reads one of the sections applications, operators and monitors. */
static bool s_read_programs (description_t *self, principal_kind_t kind)
{
    const char *section = region_printf (&self->region, "%ss", principal_kind_names[kind]), *name;
    for (size_t i = 0; (name = config_child (self->config, section, i)) != NULL; i++) {
        layout_principal_t principal = s_principal (kind, name, name, name);
        principal.version = s_number (self, section, name, "key");
        if (kind != PRINCIPAL_MONITOR && !s_read_grants (self, section, &principal))
            return false;
        layout_add_principal (&self->wanted, &principal, &self->region);
    }
    return true;
}

/* --- the whole ----------------------------------------------------------------------------------- */

static bool s_check_pair (description_t *self, const layout_principal_t *one, const layout_principal_t *other)
{
    bool may_share = principal_is_in_cluster (one) && principal_is_in_cluster (other);
    if (!may_share && strcmp (one->directory, other->directory) == 0)
        return ctl_refuse ("the name %s is used twice: each host and each key needs its own", one->directory);
    if (one->port && one->port == other->port && strcmp (one->address, other->address) == 0)
        return ctl_refuse ("two daemons would listen on %s", principal_endpoint (one, &self->region));
    return true;
}

static bool s_check_principals (description_t *self)
{
    unsigned n_replicas = 0;
    PRINCIPALS_EACH (&self->wanted, principal) {
        if (principal->kind == PRINCIPAL_REPLICA)
            n_replicas++;
        if (names_have (LAYOUT_PASSWORDS ",keyring", principal->directory))
            return ctl_refuse ("txctl needs the name %s for itself: choose another one",
                               principal->directory);
        for (const layout_principal_t *other = self->wanted.principals.items; other < principal; other++)
            if (!s_check_pair (self, principal, other))
                return false;
    }

    if (n_replicas % 2 == 0 || n_replicas > 5)
        return ctl_refuse ("a cluster needs 1, 3 or 5 replicas");
    return layout_principal (&self->wanted, PRINCIPAL_OPERATOR, NULL) ||
           ctl_refuse ("the section operators needs at least one name");
}

bool description_read (description_t *self, const char *file)
{
    errinfo_t error;
    *self = (description_t){.config = config_load (file, s_keys, &error), .wanted = layout_empty()};
    if (!self->config)
        return ctl_refuse ("%s", error.text);

    self->wanted.is_kubernetes = config_line (self->config, "kubernetes") > 0;
    self->wanted.gate_transport = s_text (self, "gate_transport");
    self->wanted.description = description_lines (self);
    const char *name, *id = s_text (self, "cluster");
    if (*id && (strlen (id) != 16 || id[strspn (id, "0123456789abcdef")]))
        return ctl_refuse ("cluster must have 16 hexadecimal digits, as txctl status --verbose prints them");

    for (size_t i = 0; (name = config_child (self->config, "databases", i)) != NULL; i++)
        if (!s_read_database (self, name))
            return false;

    bool is_valid = self->wanted.is_kubernetes ? s_read_pods (self) : s_read_machines (self);
    for (principal_kind_t kind = PRINCIPAL_APPLICATION; is_valid && kind <= PRINCIPAL_MONITOR; kind++)
        is_valid = s_read_programs (self, kind);
    return is_valid && s_check_gate_names (self) && s_check_principals (self);
}

void description_fini (description_t *self)
{
    config_destroy (&self->config);
    region_clear (&self->region);
}
