/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_tls.h - applies the rule of link.h to PostgreSQL.  Any TLS option also means TLS or no connection.
 *
 * libpq keeps neither rule.  With its default, sslmode=prefer, it goes on in
 * plain text if the server offers no TLS, or has a wrong certificate.  With
 * sslmode=require it accepts any certificate if it cannot find sslrootcert.
 *
 * Any thread may call these functions.
 */
#ifndef DIALECT_PG_TLS_H
#define DIALECT_PG_TLS_H

#include <libpq-fe.h>

#include "dialect/link.h"

typedef struct pg_tls {
    char refusal[160]; /* why no connection may be made, or "" */
    const char
        *sslmode; /* must follow the connection string among libpq's parameters; NULL: none is needed */
} pg_tls_t;

/* Judges a connection string together with the environment, but without its service.  Returns NULL, or a
 * static text that says why it must not be used. */
const char *pg_tls_check_conninfo (const char *conninfo);

/* Decides how to connect, by all that libpq will use.  It does not connect. */
pg_tls_t pg_tls_choose (const char *conninfo, bool allows_plain_text);

/* Returns the parameter `options` of a connection string, its service or PGOPTIONS, which the caller frees;
 * or NULL if it is missing or empty. */
char *pg_session_options (const char *conninfo);

/* True if a connection has failed because it demands TLS, which its server does not offer. */
bool pg_tls_is_missing (const PGconn *pg);

#define PG_TLS_MISSING                                                                                       \
    "the server offers no TLS, and " LINK_REFUSAL ": set ssl = on in the server, or choose plain text with " \
    "sslmode=disable"

#endif
