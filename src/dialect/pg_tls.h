/* SPDX-License-Identifier: Apache-2.0 */
/*
 * pg_tls.h - any TLS option means TLS or no connection, for PostgreSQL.
 *
 * libpq does not keep this rule.  With its default, sslmode=prefer, it goes on in
 * plain text if the server offers no TLS, or has a wrong certificate.  With
 * sslmode=require it accepts any certificate if it cannot find sslrootcert.
 *
 * Both functions return NULL, or a static text that says why the connection must
 * not be used.
 */
#ifndef DIALECT_PG_TLS_H
#define DIALECT_PG_TLS_H

#include <libpq-fe.h>

/* Judges a connection string together with the environment, before any password is sent. */
const char *pg_tls_check_conninfo (const char *conninfo);

/* Judges the options of a connection.  Only these include the service that a connection string names. */
const char *pg_tls_check (PGconn *pg);

#endif
