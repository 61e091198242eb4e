/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "txgate/framing.h"

#include <stdbool.h>
#include <stdint.h>
#include <string.h>
#include <strings.h>

enum { CRLF = 2 };

/* A summary of the header fields of a request. */
typedef struct fields {
    unsigned hosts, lengths, encodings;
    bool has_body;
    bool has_bad_character;
    bool has_other_encoding; /* than chunked */
    bool has_gap;            /* a field does not begin one CRLF after the line before it */
    uintptr_t line_end;      /* the address at which the latest line ends in libmicrohttpd's buffer */
} fields_t;

/* RFC 9110, section 5.6.2. */
static bool s_is_token (const char *text)
{
    static const char allowed[] =
        "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789!#$%&'*+-.^_`|~";
    return text[0] && !text[strspn (text, allowed)];
}

static bool s_has_control_character (const char *text)
{
    for (; *text; text++)
        if ((unsigned char) *text < ' ' && *text != '\t')
            return true;
    return false;
}

static enum MHD_Result s_add_field (void *arg, enum MHD_ValueKind kind, const char *name, const char *value)
{
    fields_t *self = arg;
    (void) kind;
    if (!s_is_token (name) || s_has_control_character (value))
        self->has_bad_character = true;
    self->has_gap |= (uintptr_t) name != self->line_end + CRLF;
    self->line_end = (uintptr_t) value + strlen (value);
    if (strcasecmp (name, MHD_HTTP_HEADER_HOST) == 0)
        self->hosts++;
    else if (strcasecmp (name, MHD_HTTP_HEADER_CONTENT_LENGTH) == 0) {
        self->lengths++; /* libmicrohttpd has refused a first one that is not a number */
        if (value[strspn (value, "0")] != '\0')
            self->has_body = true;
    } else if (strcasecmp (name, MHD_HTTP_HEADER_TRANSFER_ENCODING) == 0) {
        self->encodings++;
        self->has_body = true;
        if (strcasecmp (value, "chunked") != 0)
            self->has_other_encoding = true;
    }
    return MHD_YES;
}

/* Before version 1.0, libmicrohttpd misreads some lines without an error.  It appends a folded line to the
 * name of the field, cuts a line at a NUL, and takes a field without a name for the end of the header.  These
 * versions parse the header in place, so such a line leaves bytes that belong to no field.  Later versions
 * refuse such lines themselves (MHD_OPTION_STRICT_FOR_CLIENT). */
static bool s_is_misread (struct MHD_Connection *connection, const char *method, const fields_t *fields)
{
    if (MHD_get_version()[0] != '0')
        return false;
    size_t size = MHD_get_connection_info (connection, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)->header_size;
    return fields->has_gap || fields->line_end + CRLF + CRLF != (uintptr_t) method + size;
}

const char *framing_fault (struct MHD_Connection *connection, const char *method, const char *version)
{
    fields_t fields = {.line_end = (uintptr_t) version + strlen (version)};
    MHD_get_connection_values (connection, MHD_HEADER_KIND, s_add_field, &fields);
    if (fields.has_bad_character || !s_is_token (method) || s_is_misread (connection, method, &fields))
        return "write each header as one line \"Name: value\" that ends with CR LF";
    if (fields.hosts > 1)
        return "send only one Host";
    if (fields.lengths + fields.encodings > 1)
        return "send one Content-Length or one Transfer-Encoding, not more";
    if (fields.has_other_encoding)
        return "the only Transfer-Encoding is chunked";
    if (fields.encodings && strcmp (version, MHD_HTTP_VERSION_1_0) == 0)
        return "HTTP/1.0 has no Transfer-Encoding: send Content-Length";
    if (fields.has_body &&
        (strcmp (method, MHD_HTTP_METHOD_GET) == 0 || strcmp (method, MHD_HTTP_METHOD_HEAD) == 0))
        return "send GET and HEAD without a body";
    return NULL;
}
