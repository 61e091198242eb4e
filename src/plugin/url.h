/* SPDX-License-Identifier: Apache-2.0 */
/*
 * url.h - what the tools need to know about the URL of a database.
 *
 *   SCHEME[+DRIVER]://[USER[:PASSWORD]@][HOST][:PORT]/DATABASE[?OPTIONS]
 *
 * The tools do not link the databases' client libraries, so only the plugins decode the parts.  No error may
 * show a URL, because it can contain a password.
 */
#ifndef PLUGIN_URL_H
#define PLUGIN_URL_H

#include <stddef.h>

typedef struct url {
    const char *plugin; /* "pgsql" or "mysql" */
    const char *scheme;
    char driver[32];     /* as in the URLs of SQLAlchemy; usually "" */
    const char *address; /* all that follows "://"; borrowed from the text */
    bool is_local;       /* the host is this machine, or is not named */
    bool has_password;   /* also true if the URL is ambiguous, and may have one */
    /* A stray '@' could make a driver take a part of the password for the host, and print it. */
    bool is_ambiguous;
} url_t;

#define URL_SCHEME_REMEDY    "the URL must begin with postgres://, mariadb:// or mysql://"
#define URL_AMBIGUITY_REMEDY "in a name, a password or a parameter, write @ as %40, / as %2F and ? as %3F"

/* Returns the length of the part of a URL that names its account and its server.  Any thread. */
size_t url_server_size (const char *text);

/* Returns the URL as the client libraries take it, with room for so many further bytes.  The caller frees it.
 * Any thread. */
char *url_without_driver (const url_t *url, size_t room);

/* Returns false if the text does not begin with the scheme of a plugin.  Any thread. */
bool url_split (const char *text, url_t *url);

#endif
