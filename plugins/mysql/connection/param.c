/* SPDX-License-Identifier: Apache-2.0 */
/* param.c - binds each parameter with its proper type.
 *
 * The server infers no types.  It would compute with a text parameter in floating point, and compare it as
 * text. */
#include "config.h"

#include <ctype.h>
#include <errno.h>
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "base/utf8.h"
#include "mysql/connection/connection.h"

/* The limits of the server's types.  The server would silently change a value beyond them. */
enum { S_DIGITS_MAX = 65, S_SCALE_MAX = 38, S_HOURS_MAX = 838 };

enum { S_SHOWN_MAX = 60 /* characters of a wrong value in an error */ };

/* The result for a wrong parameter.  It is positive like a server's error number, because the connection
 * stays usable. */
enum { S_WRONG = 1 };

/* --- numbers ------------------------------------------------------------------------ */

static void s_bind (MYSQL_BIND *bind, enum enum_field_types type, const void *value, size_t size)
{
    bind->buffer_type = type;
    bind->buffer = (void *) (uintptr_t) value; /* only read */
    bind->buffer_length = size;
    bind->length = &bind->buffer_length;
}

static bool s_decimal (const txc_rm_param_t *param, MYSQL_BIND *bind)
{
    const char *at = param->value + (*param->value == '-' || *param->value == '+');
    size_t whole = strspn (at, "0123456789"), zeros = strspn (at, "0"), scale = 0;
    at += whole;
    if (*at == '.')
        scale = strspn (++at, "0123456789");
    at += scale;

    bool is_number = whole + scale > 0 && at == param->value + param->size;
    if (whole - (zeros < whole ? zeros : whole) + scale > S_DIGITS_MAX || scale > S_SCALE_MAX)
        is_number = false;
    s_bind (bind, MYSQL_TYPE_NEWDECIMAL, param->value, param->size);
    return is_number;
}

/* Binds an integer.  A value that does not fit into 64 bits is bound as a DECIMAL. */
static bool s_integer (const txc_rm_param_t *param, MYSQL_BIND *bind, my_value_t *value)
{
    const char *digits = param->value + (*param->value == '-' || *param->value == '+');
    size_t n = strspn (digits, "0123456789");
    if (n == 0 || digits + n != param->value + param->size)
        return false;

    errno = 0;
    value->integer = strtoll (param->value, NULL, 10);
    s_bind (bind, MYSQL_TYPE_LONGLONG, &value->integer, sizeof value->integer);
    if (errno != ERANGE)
        return true;

    errno = 0;
    value->integer = (long long) strtoull (param->value, NULL, 10);
    bind->is_unsigned = errno != ERANGE && *param->value != '-';
    return bind->is_unsigned || s_decimal (param, bind);
}

txc_type_t my_bound_type (const txc_rm_param_t *param)
{
    MYSQL_BIND bind = {0};
    my_value_t value;
    if (param->type == TXC_INTEGER && param->value)
        s_integer (param, &bind, &value);
    return bind.buffer_type == MYSQL_TYPE_NEWDECIMAL ? TXC_DECIMAL : param->type;
}

static bool s_double (const txc_rm_param_t *param, MYSQL_BIND *bind, my_value_t *value)
{
    char *end;
    value->real = strtod (param->value, &end);
    s_bind (bind, MYSQL_TYPE_DOUBLE, &value->real, sizeof value->real);
    return param->size > 0 && end == param->value + param->size && isfinite (value->real);
}

static bool s_boolean (const txc_rm_param_t *param, MYSQL_BIND *bind, my_value_t *value)
{
    value->boolean = *param->value == '1' || *param->value == 't';
    s_bind (bind, MYSQL_TYPE_TINY, &value->boolean, sizeof value->boolean);
    return param->size == 1 && strspn (param->value, "01ft") == 1;
}

/* --- dates and times --------------------------------------------------------------------- */

/* Reads a number of min to max digits, followed by the character `behind` unless that is 0.  Advances *at
 * past both. */
static bool s_part (const char **at, size_t min, size_t max, char behind, unsigned int *number)
{
    size_t n = strspn (*at, "0123456789");
    if (n < min || n > max || (behind && (*at)[n] != behind))
        return false;

    *number = (unsigned int) strtoul (*at, NULL, 10);
    *at += n + (behind != '\0');
    return true;
}

static struct tm s_calendar (const MYSQL_TIME *time)
{
    return (struct tm){.tm_year = (int) time->year - 1900,
                       .tm_mon = (int) time->month - 1,
                       .tm_mday = (int) time->day,
                       .tm_hour = (int) time->hour,
                       .tm_min = (int) time->minute,
                       .tm_sec = (int) time->second};
}

static bool s_date (const char **at, MYSQL_TIME *time)
{
    if (!s_part (at, 4, 4, '-', &time->year) || !s_part (at, 2, 2, '-', &time->month) ||
        !s_part (at, 2, 2, '\0', &time->day))
        return false;

    struct tm there = s_calendar (time);
    timegm (&there); /* normalizes an invalid day, so the comparison below fails */
    return there.tm_mday == (int) time->day && there.tm_mon == (int) time->month - 1;
}

/* Reads a time such as 23:59, 23:59:59 or 23:59:59.999999.  `hours` is the most digits that the hour may
 * have. */
static bool s_clock (const char **at, size_t hours, MYSQL_TIME *time)
{
    if (!s_part (at, 1, hours, ':', &time->hour) || !s_part (at, 2, 2, '\0', &time->minute))
        return false;
    if (**at == ':') {
        ++*at;
        if (!s_part (at, 2, 2, '\0', &time->second))
            return false;
    }

    if (**at == '.') {
        unsigned int unit = 100000;
        for (++*at; isdigit ((unsigned char) **at); ++*at, unit /= 10)
            time->second_part += unit * (unsigned int) (**at - '0');
    }

    return time->minute < 60 && time->second < 60;
}

/* Reads an offset from UTC, such as Z, +01, +01:00 or -03:30:12.  At the end of the text, *has becomes
 * false. */
static bool s_zone (const char **at, bool *has, int *seconds)
{
    MYSQL_TIME offset = {0};
    *has = **at != '\0';
    *seconds = 0;
    if (!*has)
        return true;

    char sign = *(*at)++;
    if (sign == 'Z')
        return true;

    if (strspn (*at, "0123456789") == 2 && (*at)[2] == '\0')
        s_part (at, 2, 2, '\0', &offset.hour);
    else if (!s_clock (at, 2, &offset))
        return false;

    *seconds = (int) (offset.hour * 3600 + offset.minute * 60 + offset.second) * (sign == '-' ? -1 : 1);
    return sign == '+' || sign == '-';
}

/* Converts a time with an offset from UTC to the session's time zone, in which the server interprets all
 * times. */
static int s_localize (txc_rm_conn_t *conn, int offset, MYSQL_TIME *time, txc_rm_error_t *error)
{
    struct tm utc = s_calendar (time);
    long long moment = (long long) timegm (&utc) - offset;
    char sql[160], local[32] = "";

    /* When clocks are set back, an hour occurs twice, and the server picks one.  The query returns NULL if
     * that is the wrong one. */
    snprintf (sql, sizeof sql,
              "SELECT IF(UNIX_TIMESTAMP(FROM_UNIXTIME(%lld)) = %lld, FROM_UNIXTIME(%lld), NULL)", moment,
              moment, moment);
    int rc = my_value (conn, sql, local, sizeof local, error);
    if (rc != 0)
        return rc;

    const char *at = local;
    unsigned long fraction = time->second_part;
    *time = (MYSQL_TIME){.time_type = MYSQL_TIMESTAMP_DATETIME};
    if (s_date (&at, time) && *at++ == ' ' && s_clock (&at, 2, time)) {
        time->second_part = fraction;
        return 0;
    }

    my_fail (error, TXC_RM_ERROR, TXC_EINVAL,
             "the server cannot represent this time in its time zone (only 1970 to 2038, and not every time "
             "when clocks are set back): pass it without an offset from UTC");
    return S_WRONG;
}

static bool s_moment (const txc_rm_param_t *param, MYSQL_BIND *bind, my_value_t *value, bool *zoned,
                      int *offset)
{
    MYSQL_TIME *time = &value->time;
    const char *at = param->value;
    *time = (MYSQL_TIME){0};

    bool good;
    if (param->type == TXC_TIME) {
        time->time_type = MYSQL_TIMESTAMP_TIME;
        time->neg = *at == '-';
        at += time->neg;
        good = s_clock (&at, 3, time) && time->hour <= S_HOURS_MAX;
        time->neg = time->neg && (time->hour || time->minute || time->second || time->second_part);
        time->day = time->hour / 24; /* the protocol has a byte for hours */
        time->hour %= 24;
        s_bind (bind, MYSQL_TYPE_TIME, time, sizeof *time);
    } else {
        bool clock = param->type == TXC_DATETIME;
        time->time_type = clock ? MYSQL_TIMESTAMP_DATETIME : MYSQL_TIMESTAMP_DATE;
        good = s_date (&at, time);
        if (good && clock && (*at == ' ' || *at == 'T')) { /* a date alone is its midnight */
            at++;
            good = s_clock (&at, 2, time) && time->hour < 24 && s_zone (&at, zoned, offset);
        }
        s_bind (bind, clock ? MYSQL_TYPE_DATETIME : MYSQL_TYPE_DATE, time, sizeof *time);
    }

    return good && at == param->value + param->size;
}

/* --- binding any parameter ----------------------------------------------------------------- */

static const char *const s_names[] = {
    [TXC_INTEGER] = "a whole number of at most 65 digits",
    [TXC_DECIMAL] = "a number of at most 65 digits, 38 of them after the decimal point",
    [TXC_DOUBLE] = "a finite number",
    [TXC_BOOLEAN] = "0 or 1, f or t",
    [TXC_DATE] = "a date, for example 2026-12-31",
    [TXC_TIME] = "a time, for example 23:59:59, or a duration of at most 838:59:59",
    [TXC_DATETIME] = "a date and time, for example 2026-12-31 23:59:59",
};

int my_bind_param (txc_rm_conn_t *conn, int i, const txc_rm_param_t *param, MYSQL_BIND *bind,
                   my_value_t *value, txc_rm_error_t *error)
{
    bool good = true, zoned = false;
    int offset = 0;
    if (!param->value) {
        bind->buffer_type = MYSQL_TYPE_NULL;
        return 0;
    }

    switch (param->type) {
    case TXC_INTEGER:
        good = s_integer (param, bind, value);
        break;
    case TXC_DECIMAL:
        good = s_decimal (param, bind);
        break;
    case TXC_DOUBLE:
        good = s_double (param, bind, value);
        break;
    case TXC_BOOLEAN:
        good = s_boolean (param, bind, value);
        break;
    case TXC_DATE:
    case TXC_TIME:
    case TXC_DATETIME:
        good = s_moment (param, bind, value, &zoned, &offset);
        break;
    case TXC_BYTES:
        s_bind (bind, MYSQL_TYPE_BLOB, param->value, param->size);
        break;
    case TXC_ARRAY:
        my_fail (
            error, TXC_RM_ERROR, TXC_EINVAL,
            "parameter %d is an array or a list, which this database does not have: write one ? for each "
            "element, as in IN (?, ?), or pass it as JSON",
            i + 1);
        return S_WRONG;
    default: /* JSON is text here.  As MYSQL_TYPE_STRING, a text would be a CHAR, and lose trailing spaces. */
        s_bind (bind, MYSQL_TYPE_VAR_STRING, param->value, param->size);
    }

    if (good)
        return zoned ? s_localize (conn, offset, &value->time, error) : 0;

    my_fail (error, TXC_RM_ERROR, TXC_EINVAL, "parameter %d must be %s, not \"%.*s%s\"", i + 1,
             s_names[param->type], S_SHOWN_MAX, param->value, param->size > S_SHOWN_MAX ? "..." : "");
    return S_WRONG;
}

/* --- as literals ------------------------------------------------------------------------------ */

/* As for a bound value, the server keeps either six digits of the second or none. */
static void s_print_moment (buffer_t *sql, txc_type_t type, const MYSQL_TIME *time)
{
    if (type == TXC_TIME)
        my_append (sql, "TIME'%s%u", time->neg ? "-" : "", 24 * time->day + time->hour);
    else
        my_append (sql, "%s'%04u-%02u-%02u", type == TXC_DATE ? "DATE" : "TIMESTAMP", time->year, time->month,
                   time->day);

    if (type == TXC_DATETIME)
        my_append (sql, " %02u", time->hour);
    if (type != TXC_DATE)
        my_append (sql, ":%02u:%02u", time->minute, time->second);
    if (time->second_part != 0)
        my_append (sql, ".%06lu", time->second_part);
    my_append_text (sql, "'");
}

/* A literal without a decimal point would be an integer.  The text has only a sign, digits and a point. */
static void s_print_decimal (buffer_t *sql, const txc_rm_param_t *param)
{
    my_append_text (sql, param->value);
    if (!strchr (param->value, '.'))
        my_append_text (sql, ".");
}

bool my_print_param (buffer_t *sql, const txc_rm_param_t *param)
{
    MYSQL_BIND bind = {0};
    my_value_t value;
    bool zoned = false;
    int offset;
    if (!param->value) {
        my_append_text (sql, "NULL");
        return true;
    }

    /* The sql_mode EMPTY_STRING_IS_NULL treats an empty parameter and an empty literal differently. */
    if (param->size == 0)
        return false;

    switch (param->type) {
    case TXC_INTEGER: /* the literals of the largest numbers have other types */
        if (!s_integer (param, &bind, &value) || bind.buffer_type != MYSQL_TYPE_LONGLONG ||
            bind.is_unsigned || value.integer == INT64_MIN)
            return false;
        my_append (sql, "%lld", value.integer);
        return true;
    case TXC_DECIMAL:
        if (!s_decimal (param, &bind) || param->size > S_DIGITS_MAX)
            return false;
        s_print_decimal (sql, param);
        return true;
    case TXC_DOUBLE: /* 17 digits tell any two doubles apart, and the exponent makes the literal a double */
        if (!s_double (param, &bind, &value))
            return false;
        my_append (sql, "%.16e", value.real);
        return true;
    case TXC_BOOLEAN:
        if (!s_boolean (param, &bind, &value))
            return false;
        my_append_text (sql, value.boolean ? "1" : "0");
        return true;
    case TXC_DATE:
    case TXC_TIME:
    case TXC_DATETIME:
        if (!s_moment (param, &bind, &value, &zoned, &offset) || zoned)
            return false;
        s_print_moment (sql, param->type, &value.time);
        return true;
    case TXC_BYTES:
        my_append_text (sql, "_binary ");
        my_append_hex (sql, param->value, param->size);
        return true;
    case TXC_ARRAY:
        return false;
    default:
        /* The server refuses a literal that is not UTF-8, but takes such a parameter. */
        if (!utf8_is_valid (param->value, param->size))
            return false;
        my_append_text (sql, "_utf8mb4 ");
        my_append_hex (sql, param->value, param->size);
        return true;
    }
}
