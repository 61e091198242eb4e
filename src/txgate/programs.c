/* SPDX-License-Identifier: Apache-2.0 */
/*
 * programs.c - the requests with which a program shows that it lives.
 *
 * The connections of ordinary requests come and go, so their end proves nothing.  A program therefore keeps
 * one request waiting here.  The system closes its connection when the process ends.  A program that hangs
 * keeps that connection, so it also lists its open transactions every few seconds.
 */
#include "config.h"

#include <poll.h>
#include <string.h>

#include "base/id.h"
#include "os/system.h"
#include "txgate/transaction.h"

enum {
    NAME_MAX_SIZE = 64,
    KEEPALIVE_MAX = 1000, /* ids in one request */
    WAIT_MS = 25000,      /* Proxies usually give up after 30 or 60 s without an answer. */
    LOOK_MS = 200         /* for the stop of txgate */
};

answer_t program_read_name (const char *name, uint64_t *program)
{
    size_t size = strspn (name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_");
    if (size == 0 || size > NAME_MAX_SIZE || name[size])
        return api_problem (400, TXC_EINVAL, RETRY_NO,
                            "the name of a program must have 1 to %d letters, digits, - and _",
                            NAME_MAX_SIZE);
    *program = digest64 (0, name, size) | 1;
    return (answer_t){};
}

answer_t program_wait (const api_request_t *request, const char *name)
{
    uint64_t program;
    answer_t problem = program_read_name (name, &program);
    if (problem.status)
        return problem;

    struct pollfd connection = {.fd = request->caller->socket, .events = POLLRDHUP};
    for (uint64_t until_ms = clock_ms() + WAIT_MS; clock_ms() < until_ms;) {
        if (transactions_have_ended())
            return api_problem (503, TXC_ENOTREADY, RETRY_REQUEST, "this txgate is stopping");
        if (poll (&connection, 1, LOOK_MS) > 0) {
            transactions_lose_program (request->caller->principal.id, program);
            break;
        }
    }
    return (answer_t){.status = 204};
}

answer_t program_keep_alive (const api_request_t *request, json_t *body)
{
    json_t *ids;
    json_error_t error;
    if (json_unpack_ex (body, &error, JSON_STRICT, "{so}", "transactions", &ids))
        return api_invalid (&error);

    bool is_valid = json_is_array (ids) && json_array_size (ids) <= KEEPALIVE_MAX;
    for (size_t i = 0; is_valid && i < json_array_size (ids); i++)
        is_valid = json_is_string (json_array_get (ids, i));
    if (!is_valid)
        return api_problem (400, TXC_EINVAL, RETRY_NO, "transactions must be a list of at most %d ids",
                            KEEPALIVE_MAX);

    json_t *ended = json_array();
    for (size_t i = 0; i < json_array_size (ids); i++) {
        json_t *id = json_array_get (ids, i);
        if (!transactions_keep_alive (
                &(operation_t){.caller = request->caller, .gtrid = json_string_value (id)}))
            json_array_append (ended, id);
    }
    return (answer_t){200, json_pack ("{so}", "ended", ended)};
}
