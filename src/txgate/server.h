/* SPDX-License-Identifier: Apache-2.0 */
/*
 * server.h - txgate's HTTP server: connections, headers and bodies.
 */
#ifndef TXGATE_SERVER_H
#define TXGATE_SERVER_H

#include <sys/socket.h>

#include "txgate/tls.h"

enum { SERVER_HOSTS_MAX = 16 };

/* The clients that may see the console without a key.  A request that shows signs of a proxy always needs a
 * key. */
typedef enum console_access {
    CONSOLE_DEFAULT, /* as CONSOLE_KEY if there is a keyring, otherwise as CONSOLE_LOCAL */
    CONSOLE_KEY,     /* nobody */
    CONSOLE_LOCAL,   /* this machine */
    CONSOLE_REMOTE   /* every machine */
} console_access_t;

typedef struct server_config {
    struct sockaddr_storage address;
    const char *endpoints;                   /* of the coordinator */
    const char *url;                         /* at which programs reach it; NULL: as each request says */
    const char *hosts[SERVER_HOSTS_MAX + 1]; /* further names of this machine; ends with NULL */
    tls_t *tls;                              /* the first certificate; NULL: no TLS */
    console_access_t console;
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
