/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/bundle.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/quote.h"
#include "os/embed.h"
#include "txctl/apply/gateways.h"
#include "txctl/files.h"

EMBED_FILE (bundle_install_script, "src/txctl/apply/install.sh");

/* Returns the description's further names of the gateways, as txgate's option --host needs them. */
static const char *s_further_hosts (const rendering_t *self)
{
    const char *list = gateways_further_names (self->description), *hosts = "";
    for (const char *name; (name = names_next (&list, self->region)) != NULL;)
        hosts = names_add (hosts, principal_url_host (&(layout_principal_t){.address = name}, self->region),
                           self->region);
    return hosts;
}

static void s_print_variable (FILE *out, const char *name, const char *value)
{
    char *word = quote_new (QUOTE_SHELL, value);
    fprintf (out, "%s=%s\n", name, word);
    free (word);
}

/* Adds a machine's script: install.sh, followed by the variables and the function `unpack` that it explains.
 */
static void s_add_script (rendering_t *self, const layout_principal_t *host)
{
    region_t *region = self->region;
    const char *options = region_printf (region, "--listen=*:%" PRIu64 " --host=%s", host->port,
                                         principal_url_host (host, region));
    for (const char *list = s_further_hosts (self), *name; (name = names_next (&list, region)) != NULL;)
        options = region_printf (region, "%s --host=%s", options, name);

    text_t text;
    FILE *out = text_open (&text);
    fprintf (out, "%s\n", bundle_install_script);
    s_print_variable (out, "host", region_printf (region, "%s of %016" PRIx64, host->name, self->layout->id));
    fprintf (out, "revision=%" PRIu64 "\nhistory=%s\n", self->layout->revision, self->layout->history);
    s_print_variable (out, "gate_options", options);
    fputs ("\nunpack () {\n", out);
    PRINCIPALS_EACH (self->layout, principal)
        if (principal_is_daemon (principal) && strcmp (principal->directory, host->directory) == 0)
            fprintf (out, "put .%s.start %s\n", principal_programs[principal->kind], principal->start_digest);

    const char *name;
    json_t *content;
    json_object_foreach (json_object_get (self->directories, host->directory), name, content)
    {
        char *path = quote_new (QUOTE_SHELL, name),
             *word = quote_new (QUOTE_SHELL, json_string_value (content));
        fprintf (out, "put %s %s\n", path, word);
        free (path);
        free (word);
    }
    fputs ("}\n\nmain \"$@\" </dev/null\n", out);
    render_put (self, host->directory, "install", text_keep (&text, self->region));
}

static void s_put_json (rendering_t *self, const char *name, json_t *json)
{
    text_t text;
    FILE *out = text_open (&text);
    json_dumpf (json, out, JSON_INDENT (2));
    fputs ("\n", out);
    render_put (self, ".", name, text_keep (&text, self->region));
    json_decref (json);
}

/* The checksum of a StatefulSet is that of its first pod, so a further pod restarts none of the others. */
static void s_add_values (rendering_t *self)
{
    json_t *sets = json_object(), *secrets = json_object();
    PRINCIPALS_EACH (self->layout, pod) {
        if (!principal_is_daemon (pod))
            continue;
        if (!json_object_get (sets, pod->directory)) {
            json_object_set_new (sets, pod->directory,
                                 json_pack ("{s:s, s:i, s:s}", "daemon", principal_programs[pod->kind],
                                            "count", 0, "checksum", pod->start_digest));
            json_object_set (secrets, pod->directory, json_object_get (self->directories, pod->directory));
        }
        json_t *count = json_object_get (json_object_get (sets, pod->directory), "count");
        json_integer_set (count, json_integer_value (count) + 1);
    }

    const config_t *config = self->description->config;
    s_put_json (self, "values.json",
                json_pack ("{s:{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:o}}", "cluster", "name",
                           config_string (config, "kubernetes/name"), "namespace",
                           config_string (config, "kubernetes/namespace"), "domain",
                           config_string (config, "kubernetes/domain"), "endpoints", self->endpoints,
                           "keyring", self->replica_keys, "gateTransport", self->layout->gate_transport,
                           "gateNames", s_further_hosts (self), "authority",
                           gateways_trusted (self->layout, self->region), "sets", sets));
    s_put_json (self, "secrets.json", json_pack ("{s:o}", "secrets", secrets));
}

void bundle_add (rendering_t *files)
{
    if (files->layout->is_kubernetes) {
        s_add_values (files);
        return;
    }
    PRINCIPALS_EACH (files->layout, principal)
        if (principal->kind == PRINCIPAL_HOST && principal->phase != PRINCIPAL_LEAVING)
            s_add_script (files, principal);
}
