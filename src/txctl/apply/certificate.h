/* SPDX-License-Identifier: Apache-2.0 */
/* certificate.h - makes X.509 certificates with GnuTLS.  All texts have the format PEM, and belong to the
 * region. */
#ifndef TXCTL_APPLY_CERTIFICATE_H
#define TXCTL_APPLY_CERTIFICATE_H

#include "txctl/apply/layout.h"

/* Returns a new authority, which can sign only the certificates of servers. */
layout_certificate_t certificate_new_authority (const char *name, unsigned days, region_t *region);

/* Returns a new key and its certificate for a list of host names and IP addresses.  The authority must be
 * valid. */
layout_certificate_t certificate_new_server (const layout_certificate_t *authority, const char *hosts,
                                             unsigned days, region_t *region);

/* Returns for how many more days the certificate is valid.  0: it has expired, or it or its key cannot be
 * read. */
unsigned certificate_days_left (const layout_certificate_t *self);

#endif
