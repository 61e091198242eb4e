/* SPDX-License-Identifier: Apache-2.0 */
/*
 * guest.h - keeps pthread_cancel from ending a thread inside one of the libraries.
 *
 * The thread would leave a lock taken, and pointers to its stack.  A request for cancellation stays pending,
 * and takes effect at the program's next cancellation point.
 */
#ifndef OS_GUEST_H
#define OS_GUEST_H

#include <pthread.h>

/* Returns the argument for guest_leave. */
static inline int guest_enter (void)
{
    int state;
    pthread_setcancelstate (PTHREAD_CANCEL_DISABLE, &state);
    return state;
}

static inline void guest_leave (int state)
{
    pthread_setcancelstate (state, &state);
}

#endif
