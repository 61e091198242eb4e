/*
 * server.h - txgate's HTTP server: connections, headers and bodies.
 */
#ifndef TXGATE_SERVER_H
#define TXGATE_SERVER_H

#include <stdbool.h>
#include <sys/socket.h>

enum { SERVER_HOSTS_MAX = 16 };

typedef struct server_config {
    struct sockaddr_storage address;
    const char *endpoints;                   /* of the coordinator */
    const char *url;                         /* at which programs reach it; NULL: as each request says */
    const char *hosts[SERVER_HOSTS_MAX + 1]; /* further names of this machine; ends with NULL */
    char *tls_cert, *tls_key;                /* in PEM; NULL: no TLS */
    bool remote_console;                     /* other machines may see the console */
    unsigned max_connections;
} server_config_t;

typedef struct MHD_Daemon server_t;

/* Serves in threads of its own, one for each connection.  config must stay valid.  NULL: it cannot listen, or
 * cannot use the certificate. */
server_t *server_start (const server_config_t *config);
/* Waits for the requests that are running. */
void server_stop (server_t **self_p);

#endif
