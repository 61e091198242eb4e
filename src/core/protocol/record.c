/* SPDX-License-Identifier: Apache-2.0 */
#include "core/protocol/record.h"

#include "core/protocol/work.h"

#define RECORD_CASE(name, value)                                                                             \
    case REC_##name:                                                                                         \
        return #name;

const char *rec_name (rec_type_t type)
{
    switch (type) {
        RECORD_MAP (RECORD_CASE)
    case REC_NONE:
    case REC_TYPES:
        break;
    }
    return "?";
}

#define WORK_CASE(name, value)                                                                               \
    case WORK_##name:                                                                                        \
        return #name;

const char *work_name (work_op_t op)
{
    switch (op) {
        WORK_MAP (WORK_CASE)
    case WORK_NONE:
    case WORK_OPS:
        break;
    }
    return "?";
}
