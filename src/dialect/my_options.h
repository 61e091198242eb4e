/* SPDX-License-Identifier: Apache-2.0 */
/*
 * my_options.h - finds out what the option files of MariaDB and MySQL say about a link.
 *
 * The client libraries read these files only while they connect, which is too late to demand TLS.
 */
#ifndef DIALECT_MY_OPTIONS_H
#define DIALECT_MY_OPTIONS_H

typedef struct my_options {
    bool asks_for_tls, asks_to_verify;
    bool chooses_plain_text; /* skip-ssl, ssl = 0, or ssl-mode = DISABLED */
    bool chooses_unverified; /* ssl-verify-server-cert = 0, or ssl-mode = REQUIRED */
    bool names_remote_host;
    bool has_init_command;
    char fault[160]; /* names a file that the library would misread, and says why; or "" */
    unsigned n_files;
} my_options_t;

/* Reads a file and those that it includes, or the standard files if file is NULL.  Besides the groups of all
 * clients, it reads `groups`, which has commas between its names, and may be NULL.  False: the named file
 * cannot be read, or there is a fault.  Any thread. */
bool my_options_read (my_options_t *self, const char *file, const char *groups);

#endif
