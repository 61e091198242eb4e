/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tls.h - txgate's certificate, which can be replaced while connections use the
 * old one.
 */
#ifndef TXGATE_TLS_H
#define TXGATE_TLS_H

#include <gnutls/gnutls.h>

#include "core/protocol/message.h"

typedef struct tls tls_t;

/* Reads a certificate chain and its key, both in PEM.  The caller owns one reference.  NULL: a file cannot be
 * read or is not valid, or the key belongs to another certificate; *error says why. */
tls_t *tls_load (const char *cert_file, const char *key_file, errinfo_t *error);

/* Adds a reference, and returns self.  Any thread. */
tls_t *tls_ref (tls_t *self);
/* Gives a reference up, and sets *self_p to NULL.  *self_p can be NULL.  Any thread. */
void tls_unref (tls_t **self_p);

/* Return the texts of the files, which belong to self. */
char *tls_cert_pem (const tls_t *self);
char *tls_key_pem (const tls_t *self);

/* Makes a session present this certificate.  The session must not have begun its handshake, and the caller
 * must keep a reference until the session has ended. */
void tls_present (const tls_t *self, gnutls_session_t session);

#endif
