/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/tls.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"
#include "os/secret.h"

struct tls {
    _Atomic unsigned references;
    char *cert, *key;
    gnutls_certificate_credentials_t credentials;
};

/* Returns the text of a file, which the caller frees; NULL: *error says why. */
static char *s_read (const char *path, bool is_secret, errinfo_t *error)
{
    char *text;
    const char *why =
        is_secret ? secret_read (path, INPUT_4_MIB, &text) : input_read (path, INPUT_4_MIB, &text);
    if (text && *text)
        return text;

    error_set (error, TXC_ECONFIG, "cannot read %s: %s", path, why ? why : "the file is empty");
    free (text);
    return NULL;
}

static gnutls_datum_t s_datum (char *text)
{
    return (gnutls_datum_t){(unsigned char *) text, (unsigned) strlen (text)};
}

static bool s_fill (tls_t *self, const char *cert_file, const char *key_file, errinfo_t *error)
{
    self->cert = s_read (cert_file, false, error);
    self->key = self->cert ? s_read (key_file, true, error) : NULL;
    if (!self->key)
        return false;

    gnutls_datum_t cert = s_datum (self->cert), key = s_datum (self->key);
    int rc = gnutls_certificate_set_x509_key_mem (self->credentials, &cert, &key, GNUTLS_X509_FMT_PEM);
    if (rc < 0)
        error_set (error, TXC_ECONFIG, "cannot use the certificate %s with the key %s: %s", cert_file,
                   key_file, gnutls_strerror (rc));
    return rc >= 0;
}

tls_t *tls_load (const char *cert_file, const char *key_file, errinfo_t *error)
{
    tls_t *self = mem_calloc (1, sizeof *self);
    self->references = 1;
    int rc = gnutls_certificate_allocate_credentials (&self->credentials);
    ASSERT (rc == 0);
    if (!s_fill (self, cert_file, key_file, error))
        tls_unref (&self);
    return self;
}

tls_t *tls_ref (tls_t *self)
{
    self->references++;
    return self;
}

void tls_unref (tls_t **self_p)
{
    tls_t *self = *self_p;
    *self_p = NULL;
    if (!self || --self->references > 0)
        return;

    gnutls_certificate_free_credentials (self->credentials);
    if (self->key)
        explicit_bzero (self->key, strlen (self->key));
    free (self->key);
    free (self->cert);
    free (self);
}

char *tls_cert_pem (const tls_t *self)
{
    return self->cert;
}

char *tls_key_pem (const tls_t *self)
{
    return self->key;
}

void tls_present (const tls_t *self, gnutls_session_t session)
{
    int rc = gnutls_credentials_set (session, GNUTLS_CRD_CERTIFICATE, self->credentials);
    ASSERT (rc == 0);
}
