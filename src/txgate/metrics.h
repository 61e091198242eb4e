/* SPDX-License-Identifier: Apache-2.0 */
/*
 * metrics.h - the state of the whole cluster, in Prometheus' text format.
 */
#ifndef TXGATE_METRICS_H
#define TXGATE_METRICS_H

#include <stddef.h>

/* Asks all replicas and agents, and returns the metrics.  endpoints are those of the coordinator, separated
 * by commas.  If no coordinator answers, the text says only that.  The caller frees it. */
char *metrics_text (const char *endpoints);

/* Returns why no leader serves, or an empty text if one does.  The caller frees the text. */
char *metrics_readiness (const char *endpoints);

#endif
