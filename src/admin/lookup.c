/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "admin/lookup.h"

#include <string.h>

const char *const lookup_verdict_names[] = {[LOOKUP_KNOWN] = "known",
                                            [LOOKUP_AT_AGENTS] = "at agents",
                                            [LOOKUP_NOT_COMMITTED] = "not committed",
                                            [LOOKUP_CANNOT_TELL] = "cannot tell",
                                            nullptr};

FIELDS_DEFINE (lookup, LOOKUP)

/* Says why the lack of a record is no outcome.  The code is from replica_unrecorded. */
static const char *s_why_unknown (int code)
{
    switch (code) {
    case TXC_ROLLED_BACK:
        return "the log has no record of it. A commit in one phase leaves none, so it may have committed in "
               "one "
               "database, or have been rolled back";
    case TXC_ENOTREADY:
        return "the log has no record of it, but not all databases have confirmed yet that the log is "
               "complete";
    case TXC_PENDING:
        return "its participants decide, and have not reported their decision";
    case TXC_UNKNOWN:
        return "its last resource was asked to commit, and has not answered yet";
    case TXC_ELOGLOSS:
        return "the log has no record of it, but may be an older copy";
    case TXC_EFOREIGN:
        return "it belongs to another cluster";
    case TXC_FORGOTTEN:
        return "the log no longer keeps the outcomes of that time";
    default:
        return "the replica that was asked has just lost the leadership";
    }
}

/* Returns the agent or the database that may have a branch which the report lacks, or NULL. */
static const char *s_unasked (const cluster_branches_t *found)
{
    if (found->silent.n > 0)
        return found->silent.items[0].agent;
    return found->unserved.n > 0 ? found->unserved.items[0].database.rm : nullptr;
}

static lookup_t s_judge_unrecorded (const char *text, int code, const cluster_branches_t *found,
                                    region_t *region)
{
    gtrid_t gtrid;
    if (found->branches.n + found->foreign.n > 0)
        return (lookup_t){.verdict = LOOKUP_AT_AGENTS, .why = ""};

    if (code == TXC_ROLLED_BACK && gtrid_parse (text, strlen (text), &gtrid) && gtrid.recorded)
        return (lookup_t){.verdict = LOOKUP_NOT_COMMITTED,
                          .why = "its commit would be in the log. It was rolled back, or is still open"};

    const char *why = s_why_unknown (code), *unasked = s_unasked (found);
    if (unasked)
        why = region_printf (region, "%s. It may also be running, because %s cannot be asked", why, unasked);
    return (lookup_t){.verdict = LOOKUP_CANNOT_TELL, .why = why};
}

const lookup_t *lookup_transaction (const cluster_t *cluster, const char *gtrid, errinfo_t *error)
{
    const cluster_branches_t *found = nullptr;
    const answer_decision_t *leader =
        cluster_ask (cluster, "outcome", gtrid, answer_decision_fields(), error);

    /* The transaction can commit, and its branches end, while the agents are asked.  So the leader has the
     * last word. */
    if (leader && !leader->transaction) {
        found = cluster_list_branches (cluster, CLUSTER_EVERY, gtrid, 0, error);
        leader = found ? cluster_ask (cluster, "outcome", gtrid, answer_decision_fields(), error) : nullptr;
    }
    if (!leader)
        return nullptr;

    lookup_t *lookup = region_alloc (cluster->region, 1, sizeof *lookup);
    if (leader->transaction) {
        *lookup = (lookup_t){.verdict = LOOKUP_KNOWN, .why = ""};
        answer_transaction_list_add (&lookup->transactions, *leader->transaction, cluster->region);
    } else
        *lookup = s_judge_unrecorded (gtrid, leader->unrecorded, found, cluster->region);
    return lookup;
}
