#include "core/protocol/record.h"

#include "core/protocol/journal.h"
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

#define JOURNAL_CASE(name, value)                                                                            \
    case JOURNAL_##name:                                                                                     \
        return #name;

const char *journal_name (journal_kind_t kind)
{
    switch (kind) {
        JOURNAL_MAP (JOURNAL_CASE)
    case JOURNAL_NONE:
    case JOURNAL_KINDS:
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
