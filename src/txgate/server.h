/* SPDX-License-Identifier: Apache-2.0 */
/*
 * server.h - txgate's HTTP server: connections, headers and bodies.
 */
#ifndef TXGATE_SERVER_H
#define TXGATE_SERVER_H

#include <sys/socket.h>

#include "txgate/tls.h"

enum { SERVER_HOSTS_MAX = 16 };

typedef struct server_config {
    struct sockaddr_storage address;
    const char *endpoints;                   /* of the coordinator */
    const char *url;                         /* at which programs reach it; NULL: as each request says */
    const char *hosts[SERVER_HOSTS_MAX + 1]; /* further names of this machine; ends with NULL */
    tls_t *tls;                              /* the first certificate; NULL: no TLS */
    bool allows_plain_text;                  /* keys may cross a network without TLS */
    unsigned max_connections;
} server_config_t;

typedef struct MHD_Daemon server_t;

/* Serves in threads of its own, one for each connection.  config must stay valid.  NULL: it cannot listen. */
server_t *server_start (const server_config_t *config);
/* New connections get this certificate, and open ones keep theirs.  Takes the caller's reference. */
void server_replace_tls (tls_t *tls);
/* From now on /readyz fails, and each connection closes after its answer.  Returns true if no request for a
 * transaction is running. */
bool server_drain (void);

/* Waits for the requests that are running. */
void server_stop (server_t **self_p);

#endif
