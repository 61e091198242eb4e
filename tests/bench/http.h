/* SPDX-License-Identifier: Apache-2.0 */
/*
 * http.h - the benchmark's transfer through txgate, at $TXGATE with $TXGATE_KEY.
 */
#ifndef BENCH_HTTP_H
#define BENCH_HTTP_H

/* Four requests, on a connection that the calling thread keeps.  True: committed. */
bool http_transfer (int amount, unsigned from, unsigned to);

#endif
