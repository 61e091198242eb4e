/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txctl/apply/certificate.h"

#include <arpa/inet.h>
#include <gnutls/crypto.h>
#include <gnutls/x509.h>
#include <string.h>
#include <time.h>

#include "base/check.h"

enum { DAY_S = 24 * 60 * 60, ID_SIZE = 20 };

typedef struct pair {
    gnutls_x509_crt_t certificate;
    gnutls_x509_privkey_t key;
} pair_t;

/* With valid arguments, GnuTLS fails only without memory or without random numbers. */
static void s_must (int rc)
{
    ASSERT (rc >= 0);
}

static pair_t s_pair_new (void)
{
    pair_t pair;
    s_must (gnutls_x509_crt_init (&pair.certificate));
    s_must (gnutls_x509_privkey_init (&pair.key));
    return pair;
}

static void s_pair_destroy (pair_t pair)
{
    gnutls_x509_crt_deinit (pair.certificate);
    gnutls_x509_privkey_deinit (pair.key);
}

static gnutls_datum_t s_datum (const char *text)
{
    return (gnutls_datum_t){(unsigned char *) text, (unsigned) strlen (text)};
}

static bool s_import (pair_t pair, const layout_certificate_t *texts)
{
    gnutls_datum_t certificate = s_datum (texts->certificate), key = s_datum (texts->key);
    return gnutls_x509_crt_import (pair.certificate, &certificate, GNUTLS_X509_FMT_PEM) >= 0 &&
           gnutls_x509_privkey_import (pair.key, &key, GNUTLS_X509_FMT_PEM) >= 0;
}

static const char *s_keep (gnutls_datum_t pem, region_t *region)
{
    const char *text = region_printf (region, "%.*s", (int) pem.size, (const char *) pem.data);
    explicit_bzero (pem.data, pem.size);
    gnutls_free (pem.data);
    return text;
}

/* Returns a new key with an unsigned certificate.  That is valid since yesterday, because a clock can be
 * late. */
static pair_t s_begin (const char *name, unsigned days, unsigned usage)
{
    pair_t pair = s_pair_new();
    gnutls_x509_crt_t certificate = pair.certificate;
    s_must (gnutls_x509_privkey_generate (pair.key, GNUTLS_PK_ECDSA,
                                          GNUTLS_CURVE_TO_BITS (GNUTLS_ECC_CURVE_SECP256R1), 0));
    s_must (gnutls_x509_crt_set_key (certificate, pair.key));
    s_must (gnutls_x509_crt_set_version (certificate, 3));
    s_must (gnutls_x509_crt_set_dn_by_oid (certificate, GNUTLS_OID_X520_COMMON_NAME, 0, name,
                                           (unsigned) strlen (name)));
    s_must (gnutls_x509_crt_set_activation_time (certificate, time (NULL) - DAY_S));
    s_must (gnutls_x509_crt_set_expiration_time (certificate, time (NULL) + (time_t) days * DAY_S));
    s_must (gnutls_x509_crt_set_key_usage (certificate, usage));

    /* A serial number must be positive, and must not begin with a zero. */
    unsigned char serial[16], id[ID_SIZE];
    size_t size = sizeof id;
    s_must (gnutls_rnd (GNUTLS_RND_RANDOM, serial, sizeof serial));
    serial[0] = (serial[0] & 0x3f) | 0x40;
    s_must (gnutls_x509_crt_set_serial (certificate, serial, sizeof serial));
    s_must (gnutls_x509_crt_get_key_id (certificate, 0, id, &size));
    s_must (gnutls_x509_crt_set_subject_key_id (certificate, id, size));
    return pair;
}

/* Signs the certificate, and destroys the pair. */
static layout_certificate_t s_finish (pair_t pair, pair_t issuer, region_t *region)
{
    unsigned char id[ID_SIZE];
    size_t size = sizeof id;
    s_must (gnutls_x509_crt_get_key_id (issuer.certificate, 0, id, &size));
    s_must (gnutls_x509_crt_set_authority_key_id (pair.certificate, id, size));
    s_must (gnutls_x509_crt_sign2 (pair.certificate, issuer.certificate, issuer.key, GNUTLS_DIG_SHA256, 0));

    gnutls_datum_t certificate, key;
    s_must (gnutls_x509_crt_export2 (pair.certificate, GNUTLS_X509_FMT_PEM, &certificate));
    s_must (gnutls_x509_privkey_export2_pkcs8 (pair.key, GNUTLS_X509_FMT_PEM, NULL, GNUTLS_PKCS_PLAIN, &key));
    s_pair_destroy (pair);
    return (layout_certificate_t){.certificate = s_keep (certificate, region), .key = s_keep (key, region)};
}

layout_certificate_t certificate_new_authority (const char *name, unsigned days, region_t *region)
{
    pair_t pair = s_begin (name, days, GNUTLS_KEY_KEY_CERT_SIGN | GNUTLS_KEY_CRL_SIGN);
    s_must (gnutls_x509_crt_set_basic_constraints (pair.certificate, true, 0));
    s_must (gnutls_x509_crt_set_key_purpose_oid (pair.certificate, GNUTLS_KP_TLS_WWW_SERVER, false));
    return s_finish (pair, pair, region);
}

static void s_add_host (gnutls_x509_crt_t certificate, const char *host)
{
    unsigned char address[sizeof (struct in6_addr)];
    unsigned size = 0;
    if (inet_pton (AF_INET, host, address) == 1)
        size = sizeof (struct in_addr);
    else if (inet_pton (AF_INET6, host, address) == 1)
        size = sizeof (struct in6_addr);

    if (size > 0)
        s_must (gnutls_x509_crt_set_subject_alt_name (certificate, GNUTLS_SAN_IPADDRESS, address, size,
                                                      GNUTLS_FSAN_APPEND));
    else
        s_must (gnutls_x509_crt_set_subject_alt_name (certificate, GNUTLS_SAN_DNSNAME, host,
                                                      (unsigned) strlen (host), GNUTLS_FSAN_APPEND));
}

layout_certificate_t certificate_new_server (const layout_certificate_t *authority, const char *hosts,
                                             unsigned days, region_t *region)
{
    pair_t issuer = s_pair_new(), pair = s_begin ("txgate", days, GNUTLS_KEY_DIGITAL_SIGNATURE);
    bool is_valid = s_import (issuer, authority);
    ASSERT (is_valid);

    s_must (gnutls_x509_crt_set_basic_constraints (pair.certificate, false, -1));
    s_must (gnutls_x509_crt_set_key_purpose_oid (pair.certificate, GNUTLS_KP_TLS_WWW_SERVER, false));
    for (const char *host; (host = names_next (&hosts, region)) != NULL;)
        s_add_host (pair.certificate, host);

    layout_certificate_t server = s_finish (pair, issuer, region);
    s_pair_destroy (issuer);
    return server;
}

unsigned certificate_days_left (const layout_certificate_t *self)
{
    pair_t pair = s_pair_new();
    time_t end = s_import (pair, self) ? gnutls_x509_crt_get_expiration_time (pair.certificate) : 0,
           now = time (NULL);
    s_pair_destroy (pair);
    return end > now ? (unsigned) ((end - now) / DAY_S) : 0;
}
