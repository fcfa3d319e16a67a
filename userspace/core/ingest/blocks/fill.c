/*
 * fill.c - see fill.h.
 *
 * Thread:  the worker's.
 */
#include <assert.h>
#include <string.h>

#include "ingest/blocks/fill.h"
#include "ingest/core/core.h"
#include "ingest/transport/connection.h"

uint16_t fill_request(struct worker *w, struct block *b, const struct block_request *request)
{
    assert(b && b->requests < BLOCK_REQUESTS_MAX);
    if (b->late && request->transport == TRANSPORT_TCP)
        w->tcp->connection[request->connection].late++;
    b->request[b->requests] = *request;
    b->request[b->requests].first = (uint16_t)b->events;
    b->request[b->requests].events = 0;
    return (uint16_t)b->requests++;
}

void fill_seal(const struct worker *w, struct block *b)
{
    /* Clears the verdicts of the block's last use, because block_seal() would leave out events by
     * them. */
    memset(b->verdict, VERDICT_COMMITTED, b->events);
    block_seal(b, (uint16_t)w->config->node.id, (uint8_t)w->config->node.region);
}

void fill_refuse(const struct worker *w, struct block *b)
{
    fill_seal(w, b);
    memset(b->verdict, VERDICT_REFUSED, b->events);
    b->refuse_reason = sluice_v1_Reason_NOT_LEADER;
    b->accepted = 0;
}

void fill_submit(struct worker *w, struct block *b)
{
    if (b->receive_time_ns > w->block_time_ns_max)
        w->block_time_ns_max = b->receive_time_ns;
    fill_seal(w, b);
    if (!cluster_link_submit(w->link, b))
        assert(!"the ring holds all blocks");
    worker_wake_cluster(w);
}
