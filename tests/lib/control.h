/*
 * control.h - lets a cmocka program kill, start or change its database server.
 *
 * The server belongs to the Python test that has started the program.  That test defines the requests, and
 * carries them out (run_cmocka_with_server in programs.py).
 */
#ifndef TESTS_LIB_CONTROL_H
#define TESTS_LIB_CONTROL_H

#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Waits until the request was carried out.  Returns false if nobody answers. */
static inline bool control_request (const char *request)
{
    const char *descriptor = getenv ("TXC_TEST_CONTROL");
    int fd = descriptor ? atoi (descriptor) : -1;
    char answer;
    return write (fd, request, strlen (request)) > 0 && read (fd, &answer, 1) == 1;
}

#endif
