/* SPDX-License-Identifier: Apache-2.0 */
#include "config.h"

#include "libtxcoord/notices.h"

#include <stdlib.h>
#include <string.h>

#include "base/check.h"
#include "base/mem.h"

enum { KEPT = 32, KEPT_MS = 60000 };

typedef struct notice {
    uint64_t until_ms; /* 0: the entry is empty */
    gtrid_t gtrid;
    msg_rollback_notice_t fields;
    errinfo_t reason;
} notice_t;

struct notices {
    char leader[ENDPOINT_MAX + 1]; /* the replica to which the notices have gone */
    notice_t ring[KEPT];
    uint32_t next;
};

void notices_follow (notices_t *self, link_t *link, const char *leader, uint64_t now_ms)
{
    if (!self || strcmp (self->leader, leader) == 0)
        return;

    copy_text (self->leader, sizeof self->leader, leader);
    for (uint32_t i = 0; i < KEPT; i++) {
        notice_t *kept = &self->ring[(self->next + i) % KEPT];
        if (kept->until_ms <= now_ms)
            continue;

        msg_t notice = {.type = MSG_ROLLBACK_NOTICE,
                        .route = ROUTE_LEADER,
                        .gtrid = kept->gtrid,
                        .error = &kept->reason,
                        .rollback_notice = kept->fields};
        link_send (link, leader, &notice);
    }
}

void notices_send (notices_t **self_p, link_t *link, const char *leader, const msg_t *notice, uint64_t now_ms)
{
    ASSERT (notice->type == MSG_ROLLBACK_NOTICE && notice->route == ROUTE_LEADER && notice->error);
    if (!*self_p)
        *self_p = calloc (1, sizeof **self_p);

    notices_t *self = *self_p;
    notices_follow (self, link, leader, now_ms);
    link_send (link, leader, notice);
    if (!self)
        return;

    self->ring[self->next] =
        (notice_t){now_ms + KEPT_MS, notice->gtrid, notice->rollback_notice, *notice->error};
    self->next = (self->next + 1) % KEPT;
}
