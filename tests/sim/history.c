/*
 * history.c - the committed log of each epoch, on which all nodes of the epoch have to agree.
 *
 * A forced failover begins an epoch with the log of one of the surviving nodes. The new log and the
 * older epoch's committed log are equal up to some entry. The older one's entries behind it are
 * lost for the new epoch, and none of them may have been reported as durable in both regions.
 * Events in them that had a receipt have to be in the newest log in the end: the producer has sent
 * them again, or a node of the old region has set them aside, and offers them again.
 */
#include "tests/sim/trades.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

/* The damaged entry is one that the nodes of some epoch have committed there (rot.c). */
static const struct committed_entry *known(uint64_t index)
{
    for (unsigned epoch = EPOCHS_MAX - 1; epoch > 0; epoch--) {
        if (sim.history[epoch] != NULL && sim.history[epoch]->entry[index].known)
            return &sim.history[epoch]->entry[index];
    }
    return NULL;
}

/* The node may be about to apply an entry that its own reader has read. */
static const struct log_record *read_entry(struct sim_node *n, uint64_t index)
{
    static alignas(4096) uint8_t buf[LOG_RECORD_BYTES_MAX];
    static struct log_record record;
    const struct committed_entry *was = known(index);
    struct log_reader *r;
    const void *payload;
    int e;

    if (log_reader_open_on(&r, n->disk) < 0)
        violation("no memory");
    e = log_reader_get(r, index, buf, sizeof buf, &record, &payload);
    log_reader_close(r);
    if (e == -EILSEQ && sim.rotten == number_of(n) && was != NULL) {
        record.term = was->term;
        memcpy(record.payload_sha256, was->sha256, SHA256_BYTES);
    } else if (e < 0) {
        violation("node %u cannot read entry %" PRIu64, number_of(n), index);
    }
    return &record;
}

/* The log that the node's epoch begins with. */
static void read_log(struct sim_node *n, struct history *h)
{
    for (uint64_t i = 1; i <= log_last_index(n->c->log) && i < INDEX_MAX; i++) {
        uint64_t term = retention_term(n, i);

        if (term == 0)
            term = read_entry(n, i)->term;
        if (term >> CLUSTER_EPOCH_SHIFT == h->epoch)
            break;
        h->term[i] = term;
        h->last = i;
    }
}

void history_check_region(uint64_t index, uint64_t term)
{
    const struct history *h = sim.newest;

    if (index > 0 && h->epoch > 1 && term >> CLUSTER_EPOCH_SHIFT < h->epoch &&
        (index > h->last || h->term[index] != term))
        violation("epoch %" PRIu64 " begins behind entry %" PRIu64 ", and without entry %" PRIu64
                  " of term %" PRIx64 ", which both regions had",
                  h->epoch, h->last, index, term);
}

static bool is_same(struct sim_node *n, const struct history *h, uint64_t i)
{
    const struct log_record *r;

    if (retention_term(n, i) != 0)
        return h->entry[i].known && h->entry[i].term == retention_term(n, i);
    r = read_entry(n, i);
    return h->entry[i].known && h->entry[i].term == r->term &&
           memcmp(h->entry[i].sha256, r->payload_sha256, SHA256_BYTES) == 0;
}

/* Copies the entries that both have in common. */
static void inherit(struct history *h, const struct history *parent)
{
    memcpy(h->entry, parent->entry, (h->fork + 1) * sizeof h->entry[0]);
    h->committed = h->fork;
    for (uint32_t i = 0; i < parent->formers; i++) {
        if (parent->former[i].was.place.index <= h->fork)
            retention_put(h, parent->former[i].number, &parent->former[i].was);
    }
    for (uint32_t i = 1; i <= sim.number; i++) {
        if (parent->event[i].place.index != 0 && parent->event[i].place.index <= h->fork)
            retention_put(h, i, &parent->event[i]);
    }
}

/* A survivor that was behind gives up entries that both regions had. They count again if the other
 * region goes on with its own log after all, in a later epoch than the survivor. */
static void follow_cut(const struct sim_node *n, const struct history *h)
{
    struct declared *d = &sim.declared;
    uint64_t kept = h->fork;

    if (!loss_cuts(sim.region_term >> CLUSTER_EPOCH_SHIFT))
        return;
    for (const struct history *p = h; !loss_cuts(p->epoch); p = p->parent)
        kept = p->fork < kept ? p->fork : kept; /* it may have failed over before */
    if (sim.region > kept && number_of(n) == d->survivor) {
        d->had = sim.region;
        d->had_term = sim.region_term;
        sim.region = d->kept = kept;
        sim.region_term = h->term[kept];
    } else if (h == sim.newest && d->had > sim.region && h->term[d->had] == d->had_term) {
        sim.region = d->had;
        sim.region_term = d->had_term;
    }
}

bool history_both_had(const struct sim_node *n, uint64_t index)
{
    const struct declared *d = &sim.declared;
    const struct history *h = sim.history[n->epoch];

    return index <= sim.region || (index <= d->had && h != NULL && h->term[d->had] == d->had_term);
}

static struct history *begin(struct sim_node *n, uint64_t epoch)
{
    struct history *h = calloc(1, sizeof *h);
    uint64_t before;

    if (h == NULL)
        violation("no memory");
    h->epoch = epoch;
    h->region = region_of(number_of(n));
    sim.history[epoch] = h;
    if (sim.newest == NULL || epoch > sim.newest->epoch)
        sim.newest = h;
    if (epoch == 1)
        return h;
    read_log(n, h);
    before = h->term[h->last] >> CLUSTER_EPOCH_SHIFT;
    while (before > 0 && sim.history[before] == NULL)
        before--;
    if (before == 0)
        violation("epoch %" PRIu64 " begins with nothing", epoch);
    h->parent = sim.history[before];
    h->fork = h->last < h->parent->committed ? h->last : h->parent->committed;
    while (h->fork > 0 && !is_same(n, h->parent, h->fork))
        h->fork--;
    trace("epoch %" PRIu64 " begins behind entry %" PRIu64 " of epoch %" PRIu64 ", where %" PRIu64
          " are committed",
          epoch, h->fork, before, h->parent->committed);
    follow_cut(n, h);
    history_check_region(sim.region, sim.region_term);
    inherit(h, h->parent);
    return h;
}

struct history *history_of(struct sim_node *n, uint64_t term)
{
    uint64_t epoch = term >> CLUSTER_EPOCH_SHIFT;

    if (epoch == 0 || epoch >= EPOCHS_MAX)
        violation("node %u is of epoch %" PRIu64, number_of(n), epoch);
    return sim.history[epoch] != NULL ? sim.history[epoch] : begin(n, epoch);
}

uint64_t history_configured(const struct cluster *c)
{
    const struct history *h = sim.history[c->state.term >> CLUSTER_EPOCH_SHIFT];

    return h != NULL ? h->entry[c->engine->configuration_index].term >> CLUSTER_EPOCH_SHIFT : 0;
}

void history_follow(struct sim_node *n)
{
    uint64_t epoch = n->c->state.term >> CLUSTER_EPOCH_SHIFT;

    if (epoch == n->epoch && n->c->fenced == n->fenced)
        return;
    if (epoch < n->epoch)
        violation("node %u goes back to epoch %" PRIu64 " from %" PRIu64, number_of(n), epoch,
                  n->epoch);
    trace("node %u: epoch %" PRIu64 "%s, log to %" PRIu64, number_of(n), epoch,
          n->c->fenced ? ", fenced" : "", log_last_index(n->c->log));
    sim.rejoined += n->epoch != 0 && epoch != n->epoch;
    n->epoch = epoch;
    n->region_known = 0;
    n->fenced = n->c->fenced;
    n->epoch_ns = sim.now_ns;
    if (n->reconciles == RECONCILED)
        n->reconciles = RECONCILE_NOT;
    if (!n->fenced)
        (void)history_of(n, n->c->state.term);
    if (!n->fenced && number_of(n) == sim.declared.survivor && !loss_is_declared())
        loss_offer(epoch);
}

/* --- the end ------------------------------------------------------------------------------------
 */

/* The event is in a file, perhaps on a node that was taken out before it could offer it. An
 * operator with that file may still put the event in. */
static bool found[NUMBERS_MAX + 1], kept[NUMBERS_MAX + 1];

static void read_orphans(const struct sim_node *n, const struct orphan_file *f)
{
    struct orphan_reader *r;
    struct log_record record;
    const void *payload;
    uint64_t events = 0, committed = 0;
    int e = f->error != 0 ? f->error : orphan_reader_open(&r, n->dir, f->name);

    if (e < 0)
        violation("node %u: %s cannot be read: %s", number_of(n), f->name, strerror(-e));
    while ((e = orphan_reader_next(r, &record, &payload)) == 1) {
        struct block_view v;

        if (record.type != LOG_EVENTS)
            continue;
        if (block_view(&v, payload, record.payload_bytes) < 0)
            violation("node %u: %s has no block at %" PRIu64, number_of(n), f->name, record.index);
        for (uint32_t i = 0; i < v.header->events; i++) {
            uint32_t number = client_event_read(v.payload + v.desc[i].offset).number;

            found[number] = true;
            kept[number] = kept[number] || (n->removed && !f->reconciled);
        }
        events += v.header->events;
        committed += record.index <= f->head.committed ? v.header->events : 0;
    }
    orphan_reader_close(r);
    if (e < 0 || events != f->head.events || committed != f->head.events_committed)
        violation("node %u: %s is damaged, or has %" PRIu64 " events, not %" PRIu64 ", %" PRIu64
                  " of them committed, not %" PRIu64,
                  number_of(n), f->name, events, f->head.events, committed,
                  f->head.events_committed);
    sim.orphans += events;
}

/* The last entry that a log and the newest one have in common. */
static uint64_t shared_with_newest(const struct history *h)
{
    const struct history *newest = sim.newest;
    uint64_t last = UINT64_MAX;

    while (h != newest) {
        const struct history **later = h->epoch > newest->epoch ? &h : &newest;

        last = (*later)->fork < last ? (*later)->fork : last;
        *later = (*later)->parent;
    }
    return last;
}

/* Has the newest log the event of that receipt? It may have forgotten it since, but not before the
 * two logs parted. */
static void check_receipt(const struct history *h, uint64_t shared, uint32_t number,
                          const struct accepted *a)
{
    uint64_t is = sim.newest->event[number].place.index;

    /* Only the dead nodes had it, and the operator has given it up. */
    if (loss_cuts(h->epoch) && a->place.index > sim.declared.left &&
        a->place.index <= sim.declared.committed)
        return;
    if (trades_has_twin(sim.newest, number))
        return;
    if (!a->receipted || a->place.index <= shared || kept[number] || is > shared ||
        (is != 0 && is >= retention_at(sim.newest, shared)))
        return;
    violation("event %u had a receipt in epoch %" PRIu64 ", at entry %" PRIu64
              ", and is not in the log%s",
              number, h->epoch, a->place.index,
              found[number] ? ", though it was set aside and offered again"
                            : ", nor was it set aside");
}

/* Readers could not tell two entries of one epoch at one index apart. */
static void check_standbys(const struct history *h)
{
    const struct history *was = h->parent;

    for (uint64_t i = 1; i <= h->last && i <= was->committed; i++) {
        if (h->term[i] >> CLUSTER_EPOCH_SHIFT != was->epoch || !was->entry[i].known ||
            was->entry[i].term == h->term[i])
            continue;
        if (!sim.has_voted[was->epoch][h->region])
            violation("epoch %" PRIu64 " keeps entry %" PRIu64 " of a deposed leader, though its "
                      "region had no vote",
                      h->epoch, i);
    }
}

void history_check_end(void)
{
    const uint64_t begins = retention_at(sim.newest, sim.newest->committed);
    static struct orphan_file file[ORPHANS_MAX];

    for (unsigned i = 1; i <= sim.nodes; i++) {
        int n = orphan_list(sim.node[i].dir, file, ORPHANS_MAX);

        if (n < 0)
            violation("node %u: orphans: %s", i, strerror(-n));
        for (int f = 0; f < n; f++)
            read_orphans(&sim.node[i], &file[f]);
    }
    for (unsigned epoch = 1; epoch < EPOCHS_MAX; epoch++) {
        const struct history *h = sim.history[epoch];
        uint64_t shared = h != NULL ? shared_with_newest(h) : 0;

        if (h != NULL && h->parent != NULL)
            check_standbys(h);
        for (uint32_t i = 1; h != NULL && i <= sim.number; i++)
            check_receipt(h, shared, i, &h->event[i]);
        for (uint32_t i = 0; h != NULL && i < h->formers; i++)
            check_receipt(h, shared, h->former[i].number, &h->former[i].was);
    }
    sim.forgotten = sim.newest->formers;
    for (uint32_t i = 1; i <= sim.number; i++)
        sim.forgotten +=
            sim.newest->event[i].place.index != 0 && sim.newest->event[i].place.index < begins;
}
