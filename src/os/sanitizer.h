/* SPDX-License-Identifier: Apache-2.0 */
/*
 * sanitizer.h - calls that tell a sanitizer what it cannot see by itself.
 *
 * WITH_ASAN (call) and WITH_TSAN (call) make the call only in a build with that sanitizer.
 */
#ifndef OS_SANITIZER_H
#define OS_SANITIZER_H

/* gcc and clang announce sanitizers differently. */
#ifndef __has_feature
#define __has_feature(feature) 0
#endif
#if defined __SANITIZE_ADDRESS__ || __has_feature(address_sanitizer)
#include <sanitizer/asan_interface.h>
#define WITH_ASAN(call) call
#else
#define WITH_ASAN(call)
#endif
#if defined __SANITIZE_THREAD__ || __has_feature(thread_sanitizer)
#include <sanitizer/tsan_interface.h>
#define WITH_TSAN(call) call
#else
#define WITH_TSAN(call)
#endif

#endif
