/* SPDX-License-Identifier: Apache-2.0 */
/* gateways.h - plans the TLS of a cluster's gateways: the authority, and a certificate for each gateway. */
#ifndef TXCTL_APPLY_GATEWAYS_H
#define TXCTL_APPLY_GATEWAYS_H

#include "txctl/apply/description.h"

/* The authority's certificate, in the directory of each program. */
#define GATEWAYS_AUTHORITY_FILE "ca.pem"

/* TLS would cut off the clients of gateways that version 0.6 has installed, and txgate no longer serves plain
 * text by itself.  So the description must choose.  False: stderr has the question. */
bool gateways_check_choice (description_t *description, const layout_t *present, const char *directory);

/* Gives the next layout its authority and its certificates.  Those of the present layout or of the verified
 * one stay as long as they fit, and do not expire soon.  `verified` may be NULL. */
void gateways_plan (description_t *description, const layout_t *present, const layout_t *verified,
                    layout_t *next);

/* Returns the text of GATEWAYS_AUTHORITY_FILE for a planned layout. */
const char *gateways_trusted (const layout_t *layout, region_t *region);

/* Returns the names of the description under which clients reach the gateways, besides their own addresses.
 */
const char *gateways_further_names (description_t *description);

#endif
