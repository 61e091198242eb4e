/* SPDX-License-Identifier: Apache-2.0 */
#include "status/values.h"

#include <jansson.h>

#include "base/mem.h"

readable_t readable_of (const char *granted, const json_t *request)
{
    return (readable_t){granted, json_string_value (json_object_get (request, READABLE_KEY))};
}

static bool s_has (const char *list, const char *rm)
{
    return !list || (*rm && words_have (list, ",", rm));
}

bool readable_has (readable_t self, const char *rm)
{
    return s_has (self.granted, rm) && s_has (self.wanted, rm);
}
