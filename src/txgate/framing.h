/* SPDX-License-Identifier: Apache-2.0 */
/*
 * framing.h - whether every reader of an HTTP request finds its end at the same byte.
 *
 * If a proxy and txgate disagree about the end, an attacker can hide a second request in the first one, and
 * the proxy's rules do not apply to it (RFC 9112, sections 6 and 11.2).
 */
#ifndef TXGATE_FRAMING_H
#define TXGATE_FRAMING_H

#include <microhttpd.h>

/* Returns why the request must be refused, as a constant sentence; NULL if its end is certain.  method and
 * version must be the very pointers that libmicrohttpd has passed to the handler. */
const char *framing_fault (struct MHD_Connection *connection, const char *method, const char *version);

#endif
