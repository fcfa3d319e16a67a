/*
 * readback.c - runs the rounds of each node's readback, as libuv's pool does in a daemon. The reads
 * and the completion are separate steps, so the log can change before and after the reads.
 */
#include "tests/sim/readback.h"

#include <inttypes.h>
#include <string.h>

static struct sim_round {
    struct readback *readback; /* NULL: no round runs */
    bool has_read;
    uint64_t due_ns;
} rounds[NODES + 1];

static uint64_t next_step_ns(void)
{
    return sim.now_ns + between(20000, !sim.healing && chance(5) ? 200 * NS_PER_MS : NS_PER_MS);
}

int rounds_open(struct sim_node *n)
{
    rounds[number_of(n)].readback = NULL;
    return readback_open(n->c);
}

void rounds_step(struct sim_node *n)
{
    struct sim_round *r = &rounds[number_of(n)];

    if (r->readback == NULL || sim.now_ns < r->due_ns)
        return;
    if (r->has_read) {
        readback_done(r->readback);
        r->readback = NULL;
        return;
    }
    readback_read(r->readback);
    r->has_read = true;
    r->due_ns = next_step_ns();
}

uint64_t rounds_start(struct sim_node *n)
{
    struct sim_round *r = &rounds[number_of(n)];
    struct readback *started = readback_turn(n->c, node_now_ns(n->c));

    if (started != NULL)
        *r = (struct sim_round){ .readback = started, .due_ns = next_step_ns() };
    return r->readback != NULL ? r->due_ns : UINT64_MAX;
}

/* An entry from the readback must be the one in the log now, unless rot.c has changed the log. */
WRAP(readback_get);
int __wrap_readback_get(struct cluster *c, uint64_t index, struct peer_entry *ret)
{
    const int e = __real_readback_get(c, index, ret);
    struct peer_entry stored;

    if (e == 0 && sim.rotten != c->config.node && entry_get(c, index, &stored) == 0 &&
        (memcmp(stored.record, ret->record, sizeof *ret->record) != 0 ||
         stored.payload_crc != ret->payload_crc ||
         memcmp(stored.payload, ret->payload, ret->record->payload_bytes) != 0))
        violation("node %u has a wrong entry %" PRIu64 " in its readback", c->config.node, index);
    return e;
}
