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
    unsigned hosts, lengths, encodings; /* how many fields Host, Content-Length and Transfer-Encoding */
    bool has_body;
    bool has_bad_character;
    bool has_other_encoding; /* than chunked */

    /* These two serve only s_is_misread. */
    bool has_gap;       /* a field does not begin one CRLF after the line before it */
    uintptr_t line_end; /* the address at which the latest line ends */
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

    if ((uintptr_t) name != self->line_end + CRLF)
        self->has_gap = true;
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

/* True if libmicrohttpd has dropped or moved some bytes of the header.
 *
 * Before version 1.0, it misreads some lines without an error: it appends a folded line to the name of the
 * field, cuts a line at a NUL, and takes a field without a name for the end of the header.  Later versions
 * refuse such lines themselves (MHD_OPTION_STRICT_FOR_CLIENT).
 *
 * The old versions have no documented way to notice this.  Adding up the sizes of the fields would not do,
 * because the blanks after a colon are optional, and an attacker could hide bytes by leaving them out.  But
 * these versions parse the header in place, so the strings that they pass must follow each other without
 * gaps.  The addresses are only compared, and never read.  If an old version placed its strings differently,
 * every request would be refused, and none let through.  Delete this function when the supported
 * distributions have version 1.0. */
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
