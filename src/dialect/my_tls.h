/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_tls.h - applies the rule of link.h to MariaDB and MySQL.  Any TLS option also means TLS or no
 * connection.
 *
 * The client libraries keep neither rule.  MariaDB's logs in without TLS if the server offers none, even with
 * MYSQL_OPT_SSL_ENFORCE.  Only the verification of the certificate prevents that, so a link to another
 * machine is verified by default.  The library also ignores an option file that it cannot read, and options
 * that it does not know.
 */
#ifndef DIALECT_MY_TLS_H
#define DIALECT_MY_TLS_H

#include <mysql.h>

#include "dialect/link.h"

typedef struct my_tls {
    bool required;
    bool verify; /* the server's certificate must be valid for its host name */
    bool accepts_plain_text, accepts_unverified; /* the operator has chosen this by name */
    bool is_by_rule; /* my_tls_demand has turned the verification on, because the server is on another machine
                      */
    char refusal[160]; /* has the text that my_tls_demand returns, unless that is static */
} my_tls_t;

/* Adds the demands of link.h and of the option files to self, and passes self to the library.  Call it before
 * connecting. host, file and group may be NULL.  Returns NULL, or a text that says why no connection
 * may be made. */
const char *my_tls_demand (my_tls_t *self, MYSQL *my, const char *host, const char *file, const char *group);

/* Returns NULL if the new connection meets these demands, and those of all option files that the library has
 * read.  Otherwise returns a static text, and the caller must close the connection. */
const char *my_tls_check (const my_tls_t *self, MYSQL *my);

/* True if the library verifies the certificate of this connection's server. */
bool my_tls_verifies (MYSQL *my);

/* True if a connection has failed because of the TLS that only the rule of link.h demands. */
bool my_tls_is_missing (const my_tls_t *self, MYSQL *my);

#endif
