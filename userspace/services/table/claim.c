/*
 * claim.c - see claim.h.
 *
 * If the record of the table's position is pruned, the writer asks all nodes who wrote the
 * position, and waits for those that are down. With an unreadable pack or an empty table, it waits
 * for nobody, and asks nobody after a failover.
 */
#include "table/claim.h"

#include <inttypes.h>
#include <string.h>

#include "archive/claims.h"
#include "base/text_fault.h"

static uint64_t claim_of(const struct progress *p)
{
    const uint64_t position[] = { p->at.epoch, p->at.index, p->record_ns };

    return claims_hash(position, sizeof position);
}

void claim_position(const struct site *site, const struct progress *stored, struct progress *next)
{
    next->node = claims_add(site->claims, claim_of(stored), claim_of(next)) ? site->node : 0;
}

static int refuse(const struct site *site, struct bucket_call *call, uint64_t table,
                  const char *more)
{
    claims_set_place(site->claims, table);
    return text_fail(call->why, sizeof call->why, -EUCLEAN,
                     "the table was made from another copy of this log, %s", more);
}

/* The node that wrote the position may be gone for good. That must not stop the table after a
 * failover, when all rows have expired, or beside a bad pack, where a rebuild would fail. */
int claim_check(const struct site *site, struct bucket_call *call, const char *uuid, bool is_empty,
                const struct progress *p, const struct progress *moved)
{
    static const char differs[] = "which has other events";
    const uint64_t table = claims_hash(uuid, strlen(uuid)), claim = claim_of(p);
    const bool is_claimed = p->node != 0 && p->at.epoch == moved->writer_epoch;
    int found = p->record_ns != 0 && p->record_ns == moved->record_ns;

    if (progress_is_of_copy(p, moved, site->log))
        return refuse(site, call, table, differs);
    if (!found && is_claimed)
        found = claims_find(site->claims, claim);
    if (found > 0) {
        claims_set_place(site->claims, 0);
        claims_confirm(site->claims, claim);
        return 0;
    }
    if (is_claimed && !is_empty && p->at.index < site->log->first(site->log->arg)) {
        if (found == 0)
            return refuse(site, call, table, "or its last writer was replaced");
        return text_fail(call->why, sizeof call->why, -EAGAIN,
                         "the record at the table's position is gone, and no member that answers "
                         "has written that position: start node %" PRIu64
                         ", or run `sluice table rebuild`",
                         p->node);
    }
    if (site->claims->file.place == table ||
        (is_claimed &&
         claims_is_denied(site->claims, p->node == site->node ? 0 : (uint16_t)p->node, claim)))
        return refuse(site, call, table, differs);
    return 0;
}
