/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_tls.h - applies the rule of link.h to PostgreSQL.  Any TLS option also means TLS or no connection.
 *
 * libpq keeps neither rule.  With its default, sslmode=prefer, it goes on in
 * plain text if the server offers no TLS, or has a wrong certificate.  With
 * sslmode=require it accepts any certificate if it cannot find sslrootcert.
 *
 * Without an authority, SCRAM's channel binding lets a server prove itself: by its own knowledge of the
 * password.  Every other login with a password would give that to any server.
 *
 * Any thread may call these functions.
 */
#ifndef DIALECT_PG_TLS_H
#define DIALECT_PG_TLS_H

#include <libpq-fe.h>

#include "dialect/link.h"

typedef struct pg_tls {
    char refusal[160];  /* why no connection may be made, or "" */
    bool needs_tls;     /* although the options would allow plain text */
    bool needs_binding; /* because nothing verifies the certificate */
} pg_tls_t;

/* Judges a connection string together with the environment, but without its service.  Returns NULL, or a
 * static text that says why it must not be used. */
const char *pg_tls_check_conninfo (const char *conninfo);

/* Decides how to connect, by all that libpq will use.  It does not connect. */
pg_tls_t pg_tls_choose (const char *conninfo, bool allows_plain_text);

/* PQconnectdbParams, or a function like it. */
typedef PGconn *(pg_dial_fn) (const char *const *keys, const char *const *values, int expand);

/* Connects with at most 20 parameters, and with those that the decision demands.  Returns as `dial` does. */
PGconn *pg_tls_dial (const pg_tls_t *tls, pg_dial_fn *dial, const char *const *keys,
                     const char *const *values);

/* Returns the parameter `options` of a connection string, its service or PGOPTIONS, which the caller frees;
 * or NULL if it is missing or empty. */
char *pg_session_options (const char *conninfo);

/* Returns a static text with the remedy if a connection has failed because of this rule, and otherwise NULL.
 */
const char *pg_tls_refusal (const PGconn *pg);

#endif
