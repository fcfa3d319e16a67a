/*
 * claim.c - see claim.h.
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

/* The writer may be gone for good after a failover, or when all rows have expired. A record in a
 * bad pack must not make the table wait for another node. */
static bool needs_claim(const struct site *site, bool is_empty, const struct progress *p,
                        uint64_t epoch)
{
    return p->node != 0 && p->at.epoch == epoch && !is_empty &&
           (p->at.index < site->log->first(site->log->arg) || p->node == site->node);
}

int claim_check(const struct site *site, struct bucket_call *call, const char *uuid, bool is_empty,
                const struct progress *p, const struct progress *moved)
{
    const uint64_t table = claims_hash(uuid, strlen(uuid));
    const bool is_proved = p->record_ns != 0 && p->record_ns == moved->record_ns;
    const bool asks = !is_proved && needs_claim(site, is_empty, p, moved->writer_epoch);
    const int is_ours = progress_is_of_copy(p, moved, site->log) ? 0
                        : asks ? claims_find(site->claims, claim_of(p))
                               : is_proved || site->claims->file.place != table;

    if (is_ours < 0)
        return text_fail(call->why, sizeof call->why, -EAGAIN,
                         "the record at the table's position is gone, and no member that answers "
                         "has written that position: start node %" PRIu64
                         ", or run `sluice table rebuild`",
                         p->node);
    claims_set_place(site->claims, is_ours ? 0 : table);
    if (!is_ours)
        return text_fail(
            call->why, sizeof call->why, -EUCLEAN,
            "the table was made from another copy of this log, which has other events");
    if (is_proved || asks)
        claims_confirm(site->claims, claim_of(p));
    return 0;
}
