/* SPDX-License-Identifier: Apache-2.0 */
#include "core/client/tables/savepoints.h"

typedef struct savepoint {
    uint64_t scope, name;
    uint32_t n_calls;
} savepoint_t;

bool savepoints_apply (buffer_t *list, const savepoint_statement_t *statement, uint32_t *n_calls)
{
    if (statement->verb == SAVEPOINT_SET) {
        if (!buffer_reserve (list, sizeof (savepoint_t)))
            return false;
        buffer_add (list, &(savepoint_t){statement->scope, statement->name, *n_calls}, sizeof (savepoint_t));
        return true;
    }

    savepoint_t *all = ARRAY_OF (savepoint_t, *list);
    uint32_t count = ARRAY_COUNT (savepoint_t, *list), kept = count;
    while (kept > 0 && (all[kept - 1].scope != statement->scope || all[kept - 1].name != statement->name))
        kept--;
    *n_calls = kept > 0 ? all[kept - 1].n_calls : 0;

    /* Both verbs remove the later savepoints of the scope.  A rollback keeps the named one. */
    if (kept > 0 && statement->verb == SAVEPOINT_RELEASE)
        kept--;
    for (uint32_t i = kept; i < count; i++)
        if (all[i].scope != statement->scope)
            all[kept++] = all[i];
    list->size = kept * sizeof *all;
    return true;
}
