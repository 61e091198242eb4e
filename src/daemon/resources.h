/* SPDX-License-Identifier: Apache-2.0 */
/*
 * resources.h - the descriptors and the memory of a daemon that others connect to.
 *
 * ZeroMQ has no limit for the connections that it accepts, nor for the parts of
 * one message.  The system must limit them (doc/operations/security.md).  The daemon only
 * notices that descriptors or memory run short, and logs the connected peers.
 *
 * Threads: only the one that uses the net.
 */
#ifndef DAEMON_RESOURCES_H
#define DAEMON_RESOURCES_H

#include <stdint.h>

#include "net/net.h"

/* Raises the limit of open files well above `need`, and warns if the system does not allow even that many. */
void resources_raise_limit (uint32_t need);

/* Warns if most descriptors are in use, and each time that the process's memory has doubled.  Call it in each
 * turn of the main loop: it looks only once a second. */
void resources_watch (net_t *net, uint64_t now_ms);

#endif
