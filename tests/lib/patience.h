/* SPDX-License-Identifier: Apache-2.0 */
/*
 * patience.h - how long the library waits before it repeats a request, for tests that count requests.
 *
 * On a busy machine an answer may well come later than that, and be asked for twice.  To be linked with
 * -Wl,--wrap=client_new.
 */
#ifndef LIB_PATIENCE_H
#define LIB_PATIENCE_H

#include <stdint.h>

/* Of the sessions of clients that are made from now on; 0: as usual. */
extern uint32_t patience_ms;

#endif
