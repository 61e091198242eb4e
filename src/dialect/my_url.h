/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_url.h - reads the URL of a MariaDB or MySQL database, for txctl setup and txctl dump.
 *
 *   mariadb://[USER[:PASSWORD]@][HOST][:PORT]/DATABASE[?KEY=VALUE[&KEY=VALUE]...]
 */
#ifndef DIALECT_MY_URL_H
#define DIALECT_MY_URL_H

#include <txcoord/txc_rm.h>

enum { MY_URL_KEYS = 16 };

typedef struct my_url {
    char *text; /* has the values; the caller frees it, also after a failure */
    char *values[MY_URL_KEYS];
    uint32_t connect_timeout_ms; /* 0: the URL has none */
} my_url_t;

/* False, with error, if the URL is not valid.  localhost_is_tcp: localhost means 127.0.0.1, as in PyMySQL. */
bool my_url_parse (my_url_t *self, const char *url, bool localhost_is_tcp, txc_rm_error_t *error);

/* Returns the part of the URL that a key of the plugin names, or that "password" names; NULL if there is
 * none. */
const char *my_url_value (const my_url_t *self, const char *key);

/* Undoes the percent-encoding in place.  Returns false if an escape is not valid, or stands for NUL. */
bool my_url_decode (char *text);

#endif
