/* SPDX-License-Identifier: Apache-2.0 */
#include "dialect/pg_tls.h"

#include <string.h>
#include <unistd.h>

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

const char *pg_tls_check (PGconn *pg)
{
    PQconninfoOption *options = PQconninfo (pg);
    const char *why = options ? s_judge (options, NULL) : "out of memory";
    PQconninfoFree (options);
    return why;
}
