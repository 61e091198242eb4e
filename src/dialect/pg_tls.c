/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "dialect/pg_tls.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "os/input.h"

/* Returns the value of a keyword, or NULL if it has none or has libpq's default.  `given` comes before
 * `defaults`, and each of them may be NULL. */
static const char *s_value (const PQconninfoOption *given, const PQconninfoOption *defaults,
                            const char *keyword)
{
    const PQconninfoOption *lists[] = {given, defaults};
    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        for (const PQconninfoOption *at = lists[i]; at && at->keyword; at++)
            if (at->val && strcmp (at->keyword, keyword) == 0)
                return at->compiled && strcmp (at->val, at->compiled) == 0 ? NULL : at->val;
    return NULL;
}

static const char *s_judge (const PQconninfoOption *given, const PQconninfoOption *defaults)
{
    static const char *const keywords[] = {"sslrootcert",
                                           "sslcert",
                                           "sslkey",
                                           "sslpassword",
                                           "sslcrl",
                                           "sslcrldir",
                                           "ssl_min_protocol_version",
                                           "ssl_max_protocol_version"};
    const char *mode = s_value (given, defaults, "sslmode"), *root = s_value (given, defaults, "sslrootcert");
    bool is_required = mode && strcmp (mode, "require") == 0;
    bool verifies = mode && strncmp (mode, "verify-", strlen ("verify-")) == 0;

    if (is_required && root && access (root, R_OK) != 0)
        return "sslrootcert cannot be read, so any TLS certificate would be accepted: correct it, and set "
               "sslmode=verify-full";

    for (size_t i = 0; !is_required && !verifies && i < sizeof keywords / sizeof *keywords; i++)
        if (s_value (given, defaults, keywords[i]))
            return "conninfo, its service or a variable PGSSL... has an option for TLS, but sslmode allows "
                   "plain text: set sslmode=verify-full";
    return NULL;
}

const char *pg_tls_check_conninfo (const char *conninfo)
{
    PQconninfoOption *given = PQconninfoParse (conninfo, NULL), *defaults = PQconndefaults();
    const char *why = given && !s_value (given, NULL, "service") ? s_judge (given, defaults) : NULL;
    PQconninfoFree (given);
    PQconninfoFree (defaults);
    return why;
}

/* libpq tells the options of a service only for a connection.  The wrong value ends this one after libpq has
 * read them, and before it looks for a host. */
static PQconninfoOption *s_effective_options (const char *conninfo)
{
    const char *keys[] = {"dbname", "channel_binding", NULL}, *values[] = {conninfo, "do not connect", NULL};
    PGconn *unconnected = PQconnectStartParams (keys, values, 1);
    PQconninfoOption *options = PQconninfo (unconnected);
    PQfinish (unconnected);
    return options;
}

char *pg_session_options (const char *conninfo)
{
    PQconninfoOption *options = s_effective_options (conninfo);
    const char *value = s_value (options, NULL, "options");
    char *copy = value ? strdup (value) : NULL;
    PQconninfoFree (options);
    return copy;
}

static bool s_is_exposed (const PQconninfoOption *options)
{
    /* An address takes the place of its host, but a list can lack some addresses. */
    const char *addresses = s_value (options, NULL, "hostaddr");
    bool has_one_address = addresses && *addresses && !strchr (addresses, ',');
    if (link_are_local (addresses) && (has_one_address || link_are_local (s_value (options, NULL, "host"))))
        return false;

    const char *gss = s_value (options, NULL, "gssencmode");
    return link_mode_falls_back (s_value (options, NULL, "sslmode")) &&
           !(gss && strcmp (gss, "require") == 0);
}

pg_tls_t pg_tls_choose (const char *conninfo, bool allows_plain_text)
{
    PQconninfoOption *options = s_effective_options (conninfo);
    if (!options)
        return (pg_tls_t){.refusal = "out of memory"};

    pg_tls_t tls = {0};
    const char *refusal = s_judge (options, NULL);
    snprintf (tls.refusal, sizeof tls.refusal, "%s", refusal ? refusal : "");

    /* A key may be in DER, which is no text. */
    static const char *const files[] = {"sslrootcert", "sslcert"};
    for (size_t i = 0; i < sizeof files / sizeof *files; i++) {
        const char *why = input_check_pem (s_value (options, NULL, files[i]));
        if (why)
            snprintf (tls.refusal, sizeof tls.refusal, "%s: %s", files[i], why);
    }

    if (s_is_exposed (options) && !allows_plain_text && !link_environment_allows_plain_text())
        tls.sslmode = "require";
    PQconninfoFree (options);
    return tls;
}

bool pg_tls_is_missing (const PGconn *pg)
{
    return PQstatus (pg) == CONNECTION_BAD && strstr (PQerrorMessage (pg), "server does not support SSL");
}
