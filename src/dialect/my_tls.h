/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_tls.h - any TLS option means TLS or no connection, for MariaDB and MySQL.
 *
 * The client libraries do not keep this rule.  MariaDB's goes on in plain text if
 * the server offers no TLS, even with MYSQL_OPT_SSL_ENFORCE.  It also ignores an
 * option file that it cannot read, and options that it does not know.
 */
#ifndef DIALECT_MY_TLS_H
#define DIALECT_MY_TLS_H

#include <mysql.h>

typedef struct my_tls {
    bool required;
    bool verify; /* the server's certificate must be valid for its host name */
} my_tls_t;

/* Adds the demands of an option file to self, and passes self to the library.  Call it before connecting.
 * host, file and group may be NULL.  Returns NULL, or a static text that says why no connection may be
 * made. */
const char *my_tls_demand (my_tls_t *self, MYSQL *my, const char *host, const char *file, const char *group);

/* Returns NULL if the new connection meets these demands, and those of all option files that the library has
 * read.  Otherwise returns a static text, and the caller must close the connection. */
const char *my_tls_check (const my_tls_t *self, MYSQL *my);

#endif
