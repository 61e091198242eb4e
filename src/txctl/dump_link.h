/* SPDX-License-Identifier: Apache-2.0 */
/* dump_link.h - applies the rule of dialect/link.h to the dump programs, which would fall back to plain text.
 */
#ifndef TXCTL_DUMP_LINK_H
#define TXCTL_DUMP_LINK_H

#include "dialect/my_options.h"
#include "dialect/my_url.h"

typedef struct dump_demands {
    bool tls;     /* sslmode=require */
    bool binding; /* channel_binding=require */
    /* The demands belong into the environment, where they do not lower the options of a service that txctl
     * has not found.  Otherwise they follow the URL's own parameters. */
    bool must_yield;
} dump_demands_t;

/* Returns on what pg_dump must be told to insist.  address: all of the URL that follows "://". */
dump_demands_t dump_link_to_postgresql (const char *address);

/* True if the programs of MariaDB or MySQL must insist on TLS, although no option of the URL asks for it. */
bool dump_link_to_mariadb_needs_tls (const my_url_t *url, const my_options_t *options);

#endif
