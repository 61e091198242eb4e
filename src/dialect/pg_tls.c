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
    const char *keys[] = {"dbname", "target_session_attrs", NULL},
               *values[] = {conninfo, "do not connect", NULL};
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
    return !(gss && strcmp (gss, "require") == 0);
}

/* With an authority, sslmode=require verifies the certificate, too. */
static bool s_takes_any_certificate (const PQconninfoOption *options)
{
    const char *mode = s_value (options, NULL, "sslmode");
    return link_mode_takes_any_certificate (mode) && !s_value (options, NULL, "sslrootcert");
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

    if (s_is_exposed (options) && !allows_plain_text && !link_environment_allows_plain_text()) {
        tls.needs_tls = link_mode_falls_back (s_value (options, NULL, "sslmode"));
        tls.needs_binding = s_takes_any_certificate (options) && !s_value (options, NULL, "channel_binding");
    }
    PQconninfoFree (options);
    return tls;
}

static bool s_has_failed_with (const PGconn *pg, const char *words)
{
    return PQstatus (pg) == CONNECTION_BAD && strstr (PQerrorMessage (pg), words);
}

/* True if libpq has found no password for any of its hosts. */
static bool s_lacks_password (PGconn *pg)
{
    PQconninfoOption *options = PQconninfo (pg);
    const char *hosts = s_value (options, NULL, "host"), *addresses = s_value (options, NULL, "hostaddr");
    bool has_one_host = options && !(hosts && strchr (hosts, ',')) && !(addresses && strchr (addresses, ','));
    PQconninfoFree (options);
    return has_one_host && !*PQpass (pg);
}

PGconn *pg_tls_dial (const pg_tls_t *tls, pg_dial_fn *dial, const char *const *keys,
                     const char *const *values)
{
    /* libpq takes the last value of a key that is not NULL. */
    enum { GIVEN_MAX = 20 };
    const char *all_keys[GIVEN_MAX + 4] = {}, *all_values[GIVEN_MAX + 4] = {};
    size_t n = 0;
    for (; keys[n] && n < GIVEN_MAX; n++) {
        all_keys[n] = keys[n];
        all_values[n] = values[n];
    }
    memcpy (all_keys + n, (const char *[]){"sslmode", "channel_binding", "password"}, 3 * sizeof *keys);
    const char **sslmode = all_values + n, **binding = sslmode + 1, **password = binding + 1;
    *sslmode = tls->needs_tls ? "require" : NULL;
    *binding = tls->needs_binding ? "require" : NULL;

    PGconn *pg = dial (all_keys, all_values, 1);
    if (!tls->needs_binding || !s_has_failed_with (pg, "channel binding"))
        return pg;

    /* A login by a certificate, by trust or by Kerberos reveals no password, but has no channel binding
     * either. The next server may be another one, so it must not be able to get the real password. */
    if (s_has_failed_with (pg, "authenticated client without channel binding"))
        *password = "none";
    else if (!s_lacks_password (pg))
        return pg;
    *binding = NULL;
    PQfinish (pg);
    return dial (all_keys, all_values, 1);
}

const char *pg_tls_refusal (const PGconn *pg)
{
    if (s_has_failed_with (pg, "server does not support SSL"))
        return "the server offers no TLS, and " LINK_REFUSAL
               ": set ssl = on in the server, or choose plain text with sslmode=disable";
    if (s_has_failed_with (pg, "channel binding") || s_has_failed_with (pg, "SCRAM-SHA-256-PLUS"))
        return "the server wants the password, but has proved nothing, and " LINK_UNPROVED_PG;
    return NULL;
}
