/* SPDX-License-Identifier: Apache-2.0 */
/*
 * check.h - assertions that stay on in release builds.
 *
 * ASSERT     a condition that the code relies on; a failure is a bug here.
 * INVARIANT  a protocol invariant (doc/internals/architecture.md); a failure means that
 *            going on could break a transaction's atomicity, so the process stops.
 * NEVER      a place that cannot be reached.
 *
 * Conditions have no side effects.  A failure that a peer, a file or a user can cause is never asserted, but
 * returned as an error code.
 */
#ifndef BASE_CHECK_H
#define BASE_CHECK_H

#include <stddef.h>
#include <stdint.h>

[[noreturn]] void assert_failed (const char *kind, const char *what, const char *file, int line);

/* Tests that expect a failed assertion install a handler, which runs instead of abort () and must not
 * return. */
typedef void (assert_handler_t) (const char *message);
void assert_set_handler (assert_handler_t *handler);

#define ASSERT(condition)                                                                                    \
    ((condition) ? (void) 0 : assert_failed ("assertion", #condition, __FILE__, __LINE__))
#define INVARIANT(condition)                                                                                 \
    ((condition) ? (void) 0 : assert_failed ("invariant", #condition, __FILE__, __LINE__))
#define NEVER() assert_failed ("never", "unreachable", __FILE__, __LINE__)

/* Every long-lived object begins with a magic number that names its type. */
#define MAGIC_SET(object, number)   ((object)->magic = (number))
#define MAGIC_CHECK(object, number) ASSERT ((object) != NULL && (object)->magic == (number))
#define MAGIC_CLEAR(object, number) (ASSERT ((object)->magic == (number)), (object)->magic = 0)

#endif
