/*
 * retention.c - in some runs, the present leader is told now and then where the log begins from now
 * on (cluster/raft/begins.c). Knows what the committed log has forgotten since, and checks that the
 * nodes forget the same, at the same entries.
 *
 * An event below the beginning is a new one when it comes again. So it may have several places in
 * the log, one after the other, and an answer may still name an earlier one.
 */
#include "tests/sim/sim.h"

#include <inttypes.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "cluster/disk/base.h"
#include "cluster/disk/packed.h"
#include "query/follow/committed.h"

/* --- the leader is told ----------------------------------------------------------------------- */

/* A node that has rot and has missed a failover would have to be replaced, which the operator here
 * cannot do. tests/unit/cluster/test_failover_rot.c has that case. So would one whose damaged
 * records are pruned, if its segments end elsewhere than the others'. */
bool retention_may_move(const struct sim_node *n)
{
    return sim.rotten == 0 || (sim.node[sim.rotten].epoch >= n->epoch && !sim.sizes_differ);
}

bool retention_may_rot(const struct sim_node *n)
{
    return sim.newest == NULL || n->epoch >= sim.newest->epoch ||
           retention_at(sim.newest, sim.newest->committed) <= 1;
}

static void retention_propose(struct sim_node *n, const sluice_v1_Begins *b)
{
    uint8_t bytes[sluice_v1_Begins_size];
    pb_ostream_t out = pb_ostream_from_buffer(bytes, sizeof bytes);
    struct proposal *p;

    if (!retention_may_move(n) || loss_holds_beginning())
        return;
    sim.asked_beginning = MAX(sim.asked_beginning, b->index);
    if (!pb_encode(&out, sluice_v1_Begins_fields, b))
        violation("a beginning cannot be written: %s", PB_GET_ERROR(&out));
    p = proposal_new(LOG_BEGINS, bytes, out.bytes_written);
    if (propose_entry(n->c, p) < 0) {
        proposal_free(p); /* no room now */
        return;
    }
    n->turn_ns = sim.now_ns;
}

void retention_send(struct sim_node *n)
{
    sluice_v1_Begins b = sluice_v1_Begins_init_zero;
    uint64_t first, end;
    char holders[128];

    if (n->c == NULL || n->c->lead != LEAD_READY)
        return;
    first = n->c->engine->begins.index;
    end = n->c->applied_index;
    if (end <= first)
        return;
    b.index = between(first + 1, chance(80) ? first + 1 + (end - first - 1) / 2 : end);
    machine_enter(n);
    b.index =
        log_holds_allow(n->consumers, twin_is_blind() ? end : b.index, holders, sizeof holders);
    if (b.index <= first || !proofs_note_beginning(n, &b))
        return;
    if (begins_check(n->c, &b) != NULL)
        violation("node %u does not let the log begin at %" PRIu64 ": %s", number_of(n), b.index,
                  begins_check(n->c, &b));
    readers_note_beginning(n, &b);
    retention_propose(n, &b);
}

void retention_fault(struct sim_node *n)
{
    if (n->c->engine->forget.folded && !sim.healing && !plan_runs() && sim.lie.step == LIE_NONE &&
        n->fails_at == 0 && chance(sim.loss_percent))
        loss_fail_write(n, 10);
}

/* --- what the committed log has forgotten ----------------------------------------------------- */

uint64_t retention_at(const struct history *h, uint64_t index)
{
    uint64_t i = index < INDEX_MAX ? index : INDEX_MAX - 1;

    while (i > 0 && !h->entry[i].known)
        i--;
    return h->entry[i].begins;
}

uint64_t retention_behind(const struct history *h, const struct log_record *r, const void *payload)
{
    pb_istream_t in = pb_istream_from_buffer(payload, r->payload_bytes);
    sluice_v1_Begins b = sluice_v1_Begins_init_zero;
    uint64_t before = retention_at(h, r->index - 1);

    if (r->type != LOG_BEGINS)
        return before;
    if (!pb_decode_ex(&in, sluice_v1_Begins_fields, &b, PB_DECODE_NULLTERMINATED))
        violation("the beginning at entry %" PRIu64 " cannot be read", r->index);
    if (b.index <= before)
        return before;
    trace("the log begins at %" PRIu64 " from entry %" PRIu64 " on", (uint64_t)b.index, r->index);
    sim.beginnings++;
    return b.index;
}

void retention_put(struct history *h, uint32_t number, const struct accepted *a)
{
    struct accepted *at = &h->event[number];

    if (at->place.index != 0) {
        if (h->formers % 1024 == 0)
            h->former = realloc(h->former, (h->formers + 1024) * sizeof *h->former);
        if (h->former == NULL)
            violation("no memory");
        h->former[h->formers++] = (struct former){ number, *at };
    }
    *at = *a;
}

struct accepted *retention_find(struct history *h, uint32_t number, struct dedupe_place place)
{
    for (uint32_t i = 0; i < h->formers && h->event[number].place.index > place.index; i++) {
        struct former *f = &h->former[i];

        if (f->number == number && f->was.place.index == place.index &&
            f->was.place.slot == place.slot)
            return &f->was;
    }
    return &h->event[number];
}

bool retention_has_former(const struct history *h, uint32_t number)
{
    for (uint32_t i = 0; i < h->formers; i++) {
        if (h->former[i].number == number)
            return true;
    }
    return false;
}

/* --- the nodes -------------------------------------------------------------------------------- */

uint64_t retention_term(const struct sim_node *n, uint64_t index)
{
    const struct log_origin *base = &n->c->config.log.base;
    const struct history *h = NULL;

    if (index == 0 || index > base->index)
        return 0;
    /* A failover may keep an entry that only its own epoch commits. */
    for (uint64_t epoch = base->term >> CLUSTER_EPOCH_SHIFT; h == NULL && epoch < EPOCHS_MAX;
         epoch++) {
        h = sim.history[epoch];
        if (h != NULL && (!h->entry[base->index].known || h->entry[base->index].term != base->term))
            h = NULL;
    }
    if (h == NULL || !h->entry[index].known)
        violation("node %u has removed its log up to %" PRIu64 " of term %" PRIx64
                  ", which is not committed",
                  number_of(n), base->index, base->term);
    return h->entry[index].term;
}

void retention_check_admitted(const struct sim_node *n, const struct block *b)
{
    for (uint32_t i = 0; i < b->exceptions; i++) {
        const struct block_exception *x = &b->exception[i];

        if (x->first_index != 0 && x->first_index < n->c->engine->begins.index)
            violation("node %u still knows an event of entry %" PRIu64
                      ", though the log begins at %" PRIu64,
                      number_of(n), x->first_index, (uint64_t)n->c->engine->begins.index);
    }
}

/* Counts what it has removed, and the bases of others that it has taken over: those stand for
 * entries that it has not applied. */
static void look_at_base(struct sim_node *n, uint64_t applied)
{
    const uint64_t base = n->c->config.log.base.index;
    const uint64_t epoch = n->c->config.log.base.term >> CLUSTER_EPOCH_SHIFT;

    if (base == n->base)
        return;
    trace("node %u: the log begins behind entry %" PRIu64 "%s", number_of(n), base,
          base > applied ? ", as on another node" : "");
    /* It has them back, to cut them. Its own failover may have come between. */
    if (base < n->base && sim.declared.behind != 0 &&
        (n->c->fenced ? n->epoch < sim.newest->epoch : n->epoch_ns == sim.now_ns)) {
        n->base = base;
        reach(RARE_FREED_CUT);
        return;
    }
    if (base < n->base)
        violation("node %u has entries again that it had removed: the base is at %" PRIu64
                  ", and was at %" PRIu64,
                  number_of(n), base, n->base);
    n->base = base;
    if (n->c->engine->forget.archived_first > 0) {
        archive_check(
            n, loss_cuts(epoch) && loss_cuts(n->epoch) ? sim.history[n->epoch] : sim.newest, base);
        sim.freed++;
        reach(sim.sizes_differ ? RARE_SIZES_DIFFER : RARE_FREED);
    } else if (base >= retention_at(sim.newest, sim.newest->committed) && !sim.fails_over) {
        violation("node %u has given up entry %" PRIu64 ", which retention keeps", number_of(n),
                  base);
    }
    if (base > applied) {
        n->adopted_ns = sim.now_ns;
        sim.adopted++;
        reach(RARE_BASE_ADOPTED);
    }
    sim.pruned++;
}

void retention_check(struct sim_node *n, uint64_t applied)
{
    const struct history *h;
    uint64_t at = n->c->applied_index;

    look_at_base(n, applied);
    if (n->c->fenced || at == 0)
        return;
    h = history_of(n, n->c->state.term);
    if (n->c->engine->begins.index != retention_at(h, at))
        violation("node %u lets the log begin at %" PRIu64 " after entry %" PRIu64
                  "; the log says at %" PRIu64,
                  number_of(n), (uint64_t)n->c->engine->begins.index, at, retention_at(h, at));
}

/* --- a reader while its node takes another's base --------------------------------------------- */

/* A reader closes removed files once a second, so jobs seldom have one open at the right moment.
 * This one reads right before, and goes on right after. It need not come to an entry that was
 * never committed, which the removed files seldom have. */
static struct committed *reader;
static uint64_t reader_index;

static struct committed *open_reader(struct sim_node *n)
{
    struct committed *c;

    if (committed_open(&c, n->c, n->store, n->log_dir) < 0)
        violation("no memory");
    committed_bypass_cache(c);
    return c;
}

static bool reads(struct committed *c, uint64_t index)
{
    return committed_get(c, index, &(struct log_record){ 0 }, &(const void *){ NULL }) == 0;
}

WRAP(forget_write_base);
int __wrap_forget_write_base(struct cluster *c, struct cluster_checkpoint *k)
{
    if (reader == NULL && cluster_commit_index(c) > c->config.log.base.index) {
        reader = open_reader(c->environment.arg);
        (void)reads(reader, reader_index = c->config.log.base.index + 1);
    }
    return __real_forget_write_base(c, k);
}

/* It must get no more than a new one. Both lack the bucket, whose requests would change the run. */
void retention_check_reader(struct sim_node *n)
{
    struct committed *fresh;

    if (reader == NULL)
        return;
    tiers_set_access(&(struct tiers_access){ .ring = packed_access()->ring });
    fresh = open_reader(n);
    if (!loss_has_failed(n) && reads(reader, reader_index + 1) && !reads(fresh, reader_index + 1))
        violation("node %u reads entry %" PRIu64 " from a file that a base has replaced",
                  number_of(n), reader_index + 1);
    committed_close(fresh);
    committed_close(reader);
    reader = NULL;
    archive_enter(n);
}
