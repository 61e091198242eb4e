/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_info.h - what the client library knows about a connection, without a round trip to the server.
 *
 * MariaDB's library documents mariadb_get_infov for this.  MySQL's library has no such function, and offers
 * these facts only as fields of its public struct MYSQL.  No other file reads a field of that struct.
 */
#ifndef DIALECT_MY_INFO_H
#define DIALECT_MY_INFO_H

#include <mysql.h>

typedef struct my_info {
    int socket;                 /* -1: the connection is closed */
    unsigned int status;        /* the SERVER_STATUS_ flags of the last answer */
    unsigned long capabilities; /* the CLIENT_ flags, also those from an option file */
    const char *user;           /* belongs to the connection */
    const char *database;       /* belongs to the connection; NULL: none is selected */
} my_info_t;

static inline my_info_t my_info (MYSQL *my)
{
#ifdef MARIADB_PACKAGE_VERSION
    my_info_t info = {.socket = (int) mysql_get_socket (my)};
    mariadb_get_infov (my, MARIADB_CONNECTION_SERVER_STATUS, &info.status);
    mariadb_get_infov (my, MARIADB_CONNECTION_CLIENT_CAPABILITIES, &info.capabilities);
    mariadb_get_infov (my, MARIADB_CONNECTION_USER, &info.user);
    mariadb_get_infov (my, MARIADB_CONNECTION_SCHEMA, &info.database);
    return info;
#else
    return (my_info_t){.socket = my->net.vio ? (int) my->net.fd : -1,
                       .status = my->server_status,
                       .capabilities = my->client_flag,
                       .user = my->user,
                       .database = my->db};
#endif
}

/* Where a connection has led, after the option files and the environment.  The texts belong to it. */
typedef struct my_server {
    const char *socket; /* NULL: the connection uses TCP */
    const char *host;
    unsigned int port;
} my_server_t;

static inline my_server_t my_server (const MYSQL *my)
{
    return (my_server_t){.socket = my->unix_socket, .host = my->host, .port = my->port};
}

/* True if the program has not read all rows of its last statement.  Neither library has a function for
 * this. */
static inline bool my_has_unread_rows (const MYSQL *my)
{
    return my->status != MYSQL_STATUS_READY;
}

#endif
