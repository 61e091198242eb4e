/* SPDX-License-Identifier: Apache-2.0 */
/*
 * metrics.h - the state of the whole cluster, in Prometheus' text format.
 */
#ifndef TXGATE_METRICS_H
#define TXGATE_METRICS_H

#include <stddef.h>

/* Asks all replicas and agents.  endpoints: of the coordinator, a list with commas.  The text is the
 * caller's; with no coordinator it says only that. */
char *metrics_text (const char *endpoints, size_t *size);

/* Returns why no leader serves, or an empty text if one does.  The caller frees the text. */
char *metrics_readiness (const char *endpoints, size_t *size);

#endif
