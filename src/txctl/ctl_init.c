/* SPDX-License-Identifier: Apache-2.0 */
/* ctl_init.c - txctl init DIRECTORY NAME[@HOST,...]=URL...: writes a first description, and applies it. */
#include "config.h"

#include <string.h>
#include <unistd.h>

#include "base/quote.h"
#include "dialect/link.h"
#include "plugin/url.h"
#include "txctl/apply/description.h"
#include "txctl/ctl.h"
#include "txctl/files.h"

enum { HOSTS_MAX = 64, DAEMONS = PRINCIPAL_HOST + 1 };

typedef struct host {
    const char *name, *address;
    /* The port of each kind of daemon, by principal_kind_t.  NULL means that this daemon does not run on the
     * host, and "" that it has the default port. */
    const char *ports[DAEMONS];
} host_t;

/* The description while it is being written. */
typedef struct draft {
    const ctl_options_t *options;
    region_t region;
    host_t hosts[HOSTS_MAX];
    unsigned n_hosts;
    const char *databases; /* their names */
    const char *server;    /* the URL of the last database, up to its name; NULL: there is none yet */
} draft_t;

/* --- hosts --------------------------------------------------------------------------------------- */

/* Splits HOST, HOST:PORT, an IPv6 address, [ADDRESS] or [ADDRESS]:PORT.  Returns the port, or "". */
static const char *s_split (const char *word, const char **address, region_t *region)
{
    const char *colon = strrchr (word, ':');
    bool has_port = colon && (colon == strchr (word, ':') || colon[-1] == ']');
    int size = (int) (has_port ? (size_t) (colon - word) : strlen (word));

    if (size > 2 && word[0] == '[' && word[size - 1] == ']')
        *address = region_printf (region, "%.*s", size - 2, word + 1);
    else
        *address = region_printf (region, "%.*s", size, word);
    return has_port ? colon + 1 : "";
}

/* Finds or adds the host with this address.  Returns NULL if there are too many hosts. */
static host_t *s_host (draft_t *self, const char *address)
{
    for (unsigned i = 0; i < self->n_hosts; i++)
        if (strcmp (self->hosts[i].address, address) == 0)
            return &self->hosts[i];
    if (self->n_hosts == HOSTS_MAX)
        return NULL;

    host_t *host = &self->hosts[self->n_hosts++];
    host->address = address;
    host->name = name_is_valid (address) ? address : region_printf (&self->region, "host%u", self->n_hosts);
    return host;
}

/* Adds the line "KEY = HOST, HOST..." for a list from the command line, and notes that these hosts run a
 * daemon of this kind. */
static bool s_add_hosts (draft_t *self, writer_t *out, const char *key, const char *list,
                         principal_kind_t kind)
{
    const char *names = "", *address;
    for (const char *word; (word = names_next (&list, &self->region)) != NULL;) {
        const char *port = s_split (word, &address, &self->region);
        host_t *host = s_host (self, address);
        if (!host)
            return ctl_refuse ("init takes at most %d hosts", HOSTS_MAX);

        const char *earlier = host->ports[kind] ? host->ports[kind] : "";
        if (*port && *earlier && strcmp (port, earlier) != 0)
            return ctl_refuse ("%s has two ports for one daemon: a machine runs one of each kind", address);
        host->ports[kind] = *port ? port : earlier;
        names = region_printf (&self->region, "%s%s%s", names, *names ? ", " : "", host->name);
    }

    writer_value (out, key, "%s", names);
    return true;
}

static void s_add_host (writer_t *out, const host_t *host)
{
    static const char *const keys[DAEMONS] = {"replica_port", "agent_port", "gate_port"};
    out = writer_section (out, host->name);
    writer_value (out, "address", "%s", host->address);
    for (unsigned kind = 0; kind < DAEMONS; kind++)
        if (host->ports[kind] && *host->ports[kind])
            writer_value (out, keys[kind], "%s", host->ports[kind]);

    if (host->ports[PRINCIPAL_REPLICA])
        writer_value (out, "replica_key", "1");
    writer_value (out, "agent_key", "1");
    writer_value (out, "monitor_key", "1");
}

static bool s_add_machines (draft_t *self, writer_t *out)
{
    const ctl_options_t *options = self->options;
    if (!options->replicas)
        return ctl_refuse ("name the machines of the coordinator with --replicas HOST,HOST,HOST, or give "
                           "--kubernetes NAMESPACE");
    if (!s_add_hosts (self, out, "replicas", options->replicas, PRINCIPAL_REPLICA))
        return false;
    return !options->gates || s_add_hosts (self, out, "gates", options->gates, PRINCIPAL_HOST);
}

static void s_add_kubernetes (const ctl_options_t *options, writer_t *out)
{
    bool is_trial = options->replicas && strcmp (options->replicas, "1") == 0;
    const char *pods = is_trial ? "1" : "2";
    out = writer_section (out, "kubernetes");
    writer_value (out, "namespace", "%s", options->kubernetes);
    writer_value (out, "replicas", "%s", options->replicas ? options->replicas : "3");
    writer_value (out, "agents", "%s", pods);
    writer_value (out, "gates", "%s", options->gates ? options->gates : pods);
    writer_value (out, "replica_key", "1");
    writer_value (out, "agent_key", "1");
    writer_value (out, "monitor_key", "1");
}

/* --- databases ----------------------------------------------------------------------------------- */

static bool s_has_plain_text (const draft_t *self, const char *name)
{
    return self->options->plain_text && names_have (self->options->plain_text, name);
}

/* Returns the checks that the options --accept and --plain-text name for this database. */
static const char *s_accepted (draft_t *self, const char *database)
{
    const char *list = self->options->accept ? self->options->accept : "", *checks = "";
    size_t size = strlen (database);
    for (const char *word; (word = names_next (&list, &self->region)) != NULL;)
        if (strncmp (word, database, size) == 0 && word[size] == ':')
            checks = names_add (checks, word + size + 1, &self->region);
    if (s_has_plain_text (self, database) && !names_have (checks, LINK_PLAIN_TEXT))
        checks = names_add (checks, LINK_PLAIN_TEXT, &self->region);
    return checks;
}

/* A check without a database is refused, because asynchronous_failover would also weaken each PostgreSQL. */
static bool s_check_accepted (draft_t *self)
{
    const char *list = self->options->accept ? self->options->accept : "";
    for (const char *word; (word = names_next (&list, &self->region)) != NULL;) {
        int size = (int) strcspn (word, ":");
        bool has_database = names_have (self->databases, region_printf (&self->region, "%.*s", size, word));
        if (!has_database || !word[size] || !name_is_valid (word + size + 1))
            return ctl_refuse (
                "write each part of --accept as RM:CHECK, with the name of one of the databases");
    }
    return true;
}

/* Returns the tables that the option --grant names for this database.  RM: holds until the next one. */
static const char *s_granted (draft_t *self, const char *database)
{
    const char *list = self->options->grants ? self->options->grants : "", *tables = "";
    bool is_meant = false;
    for (const char *word; (word = names_next (&list, &self->region)) != NULL;) {
        const char *colon = strchr (word, ':');
        if (colon)
            is_meant =
                strcmp (region_printf (&self->region, "%.*s", (int) (colon - word), word), database) == 0;
        if (is_meant)
            tables = names_add (tables, colon ? colon + 1 : word, &self->region);
    }
    return tables;
}

static bool s_check_grants (draft_t *self)
{
    const char *list = self->options->grants;
    if (!list)
        return true;
    if (self->options->no_grants)
        return ctl_refuse ("give only one of --grant and --no-grants");

    bool is_valid = list[strcspn (list, ":, ")] == ':';
    for (const char *word; is_valid && (word = names_next (&list, &self->region)) != NULL;) {
        int size = (int) strcspn (word, ":");
        if (word[size])
            is_valid = word[size + 1] &&
                       names_have (self->databases, region_printf (&self->region, "%.*s", size, word));
    }
    return is_valid || ctl_refuse ("write --grant as RM:TABLE,..., with the name of one of the databases");
}

static bool s_check_plain_text (draft_t *self)
{
    const char *list = self->options->plain_text ? self->options->plain_text : "";
    if (names_have (list, "gates") && names_have (self->databases, "gates"))
        return ctl_refuse ("--plain-text gates is ambiguous: give the database another name");
    for (const char *name; (name = names_next (&list, &self->region)) != NULL;)
        if (strcmp (name, "gates") != 0 && !names_have (self->databases, name))
            return ctl_refuse ("--plain-text takes the word gates, and the names of the databases");
    return true;
}

/* Adds the section for one argument NAME[@HOST,...]=URL.  No error shows the URL, because it can contain a
 * password. */
static bool s_add_database (draft_t *self, writer_t *out, const char *word)
{
    int name_size = (int) strcspn (word, "@="), head_size = (int) strcspn (word, "=/");
    if (word[head_size] != '=' || !strstr (word + head_size, "://"))
        return ctl_refuse (
            "write each database as NAME=URL, or as NAME@HOST,...=URL with the hosts of its agents");

    const char *name = region_printf (&self->region, "%.*s", name_size, word);
    if (!name_is_valid (name))
        return ctl_refuse ("the name of a database must have 1 to 31 characters of a-z, 0-9, '_' and '-'");
    if (names_have (self->databases, name))
        return ctl_refuse ("two databases have the name %s", name);
    self->databases = names_add (self->databases, name, &self->region);

    /* The first database of a server shows the keys of a section.  Further ones need only a line. */
    const char *url = word + head_size + 1;
    const char *server = region_printf (&self->region, "%.*s", (int) url_server_size (url), url);
    bool follows_neighbour = self->server && strcmp (server, self->server) == 0;
    self->server = server;
    const char *accepted = s_accepted (self, name), *tables = s_granted (self, name);
    if (follows_neighbour && word[name_size] != '@' && !self->options->setup.database.work &&
        !self->options->is_prepared && !*accepted && !*tables) {
        writer_value (out, name, "%s", url);
        return true;
    }

    out = writer_section (out, name);
    writer_value (out, "url", "%s", url);
    if (self->options->setup.database.work)
        writer_value (out, "work", "%s", self->options->setup.database.work);
    if (*tables && !writer_can_hold (tables))
        return ctl_refuse (
            "in --grant, write quotes and control characters as in a URL, such as %%22 for \"");
    if (*tables)
        writer_value (out, "grant_tables", "%s", tables);
    writer_value (out, self->options->is_prepared ? "prepared" : "password", "1");
    if (*accepted)
        writer_each (writer_section (out, "settings"), "accept", accepted);

    if (word[name_size] != '@')
        return true;
    const char *hosts =
        region_printf (&self->region, "%.*s", head_size - name_size - 1, word + name_size + 1);
    return s_add_hosts (self, out, "agents", hosts, PRINCIPAL_AGENT);
}

/* --- the whole ----------------------------------------------------------------------------------- */

static writer_t *s_paragraph (writer_t *out, const char *section)
{
    writer_comment (out, "");
    return writer_section (out, section);
}

static bool s_add_description (draft_t *self, writer_t *out, int n, char **databases)
{
    writer_comment (out,
                    "The description of a cluster. After a change, run txctl apply. txcoord-cluster.cfg(5) "
                    "explains every key.");
    writer_comment (out, "The numbers of keys and passwords are versions: raise one to replace that secret.");
    writer_comment (out, "");
    writer_value (out, "gate_transport", "%s", s_has_plain_text (self, "gates") ? GATE_PLAIN_TEXT : GATE_TLS);
    if (self->options->kubernetes)
        s_add_kubernetes (self->options, out);
    else if (!s_add_machines (self, out))
        return false;

    writer_t *all = s_paragraph (out, "databases");
    for (int i = 0; i < n; i++)
        if (!s_add_database (self, all, databases[i]))
            return false;
    if (!s_check_accepted (self) || !s_check_grants (self) || !s_check_plain_text (self))
        return false;

    writer_t *hosts = self->n_hosts > 0 ? s_paragraph (out, "hosts") : nullptr;
    for (unsigned i = 0; i < self->n_hosts; i++)
        s_add_host (hosts, &self->hosts[i]);

    writer_lines (s_paragraph (out, "applications"),
                  "application\n    databases = *\n    names = /\n    key = 1\n");
    writer_lines (s_paragraph (out, "operators"), "operator\n    names = /\n    key = 1\n");
    writer_lines (s_paragraph (out, "monitors"), "console\n    key = 1\n");
    return true;
}

/* A description that is not valid is removed again, so that the corrected command finds an empty
 * directory. */
static bool s_write (const char *directory, const char *text)
{
    files_t files = {.directory = directory};
    bool has_existed = access (directory, F_OK) == 0;
    if (access (files_path (&files, ".", DESCRIPTION_FILE), F_OK) == 0)
        return ctl_refuse ("%s exists, and init overwrites nothing: change that file, and run txctl apply",
                           files.path);
    if (!files_begin (directory, "init", LAYOUT_PASSWORDS))
        return false;

    files_create (&files, ".", DESCRIPTION_FILE, 0600, text);
    description_t description = {0};
    bool is_valid = !files.failed && description_read (&description, files.path);
    description_fini (&description);

    if (!is_valid)
        unlink (files.path);
    if (!is_valid && !has_existed)
        rmdir (directory);
    return is_valid;
}

ctl_status_t ctl_init (const ctl_options_t *options)
{
    if (strstr (options->words[0], "://"))
        return ctl_fail (CTL_USAGE, "name the directory before the databases");

    draft_t self = {.options = options, .databases = ""};
    writer_t *file = writer_new (nullptr);
    bool is_valid = s_add_description (&self, file, options->n_words - 1, options->words + 1);
    const char *description = text_of_file (file, 0, &self.region);
    is_valid = is_valid && s_write (options->words[0], description);

    region_clear (&self.region);
    if (!is_valid)
        return CTL_USAGE;

    printf (
        "%s/" DESCRIPTION_FILE
        " describes the cluster. Keep this directory safe: it has all secrets, and every change needs it.\n",
        QUOTE (TERMINAL, options->words[0]));
    if (!options->grants && !options->no_grants && !options->is_prepared)
        puts ("The agents may use none of your tables yet. Name them with grant_tables in a database's "
              "section there.");
    ctl_setup_note_jobs();
    return ctl_apply (options);
}
