/* SPDX-License-Identifier: Apache-2.0 */
/* dump_link.h - applies the rule of dialect/link.h to the dump programs, which would fall back to plain text.
 */
#ifndef TXCTL_DUMP_LINK_H
#define TXCTL_DUMP_LINK_H

#include "dialect/my_options.h"
#include "dialect/my_url.h"

typedef enum dump_demand {
    DUMP_AS_GIVEN,
    DUMP_TLS_IN_URL,        /* sslmode=require must follow the URL's own parameters */
    DUMP_TLS_IN_ENVIRONMENT /* PGSSLMODE=require, which does not lower the sslmode of a service */
} dump_demand_t;

/* Returns how pg_dump must be told to insist on TLS.  address: all of the URL that follows "://". */
dump_demand_t dump_link_to_postgresql (const char *address);

/* True if the programs of MariaDB or MySQL must insist on TLS, although no option of the URL asks for it. */
bool dump_link_to_mariadb_needs_tls (const my_url_t *url, const my_options_t *options);

#endif
