/* SPDX-License-Identifier: Apache-2.0 */
/*
 * ticket.h - bytes as text that survives a command line, a URL, a mail.
 *
 * "txct1." and base64 with the alphabet of RFC 4648, section 5, without padding.
 */
#ifndef LIBTXCOORD_TICKET_H
#define LIBTXCOORD_TICKET_H

#include "base/blob.h"

/* The text of a ticket, from malloc; NULL: no memory. */
char *ticket_format (const blob_t *body);

/* Reads it.  NULL if it is not spelled exactly as ticket_format does, or is larger than any ticket. */
blob_t *ticket_parse (const char *text);

#endif
