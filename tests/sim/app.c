/*
 * app.c - the store (store) on each node, as in the daemon, but without its thread: this
 * file does its work, a step now and then, and late when the disk is slow. Most tables are small,
 * so that a run has many files, merges and waits for room.
 */
#include "tests/sim/groups.h"
#include "tests/sim/spills.h"
#include "tests/sim/trades.h"
#include "tests/sim/withdrawals.h"
#include "tests/sim/bucket.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#define TABLE_KEYS   60
#define RUN_KEYS     600
#define FILTER_BYTES (400 << 10)
#define CHECKED_STEP 8u

static int app_ready(void *arg, size_t events)
{
    struct sim_node *n = arg;

    return n->app.ready(n->app.arg, events);
}

/* Some blocks have to be looked up even if the store does not need it, and some of them more than
 * once. */
static int app_admit(void *arg, struct block *b, uint64_t index)
{
    struct sim_node *n = arg;
    int left;

    if (!chance(b->late ? 60 : 2)) {
        left = n->app.admit(n->app.arg, b, index);
        if (left >= 0)
            retention_check_admitted(n, b);
        if (left >= 0 && withdrawals_are_in(sim.seed))
            withdrawals_check_admitted(n, b);
        if (left == -EINPROGRESS && !b->late)
            sim.node[((const struct block_header *)block_payload(b))->node].lookups_in_row++;
        return left;
    }
    if (n->lookups == CLUSTER_LOOKUPS_MAX)
        violation("node %u: more look-ups than the app may have", number_of(n));
    n->lookup[n->lookups++] = (struct lookup){ .block = b };
    b->next = b; /* the app has this block */
    sim.lookups++;
    return -EINPROGRESS;
}

static struct block *app_looked_up(void *arg)
{
    struct sim_node *n = arg;

    for (unsigned i = 0; i < n->lookups; i++) {
        struct block *b = n->lookup[i].block;

        if (!n->lookup[i].done)
            continue;
        n->lookup[i] = n->lookup[--n->lookups];
        return b;
    }
    return n->app.looked_up(n->app.arg);
}

static uint64_t app_late_before_ns(void *arg)
{
    struct sim_node *n = arg;

    return n->app.late_before_ns(n->app.arg);
}

static void app_withdraw(void *arg, const struct block *b)
{
    struct sim_node *n = arg;

    sim.withdrawn++;
    n->app.withdraw(n->app.arg, b);
}

static void app_cut(void *arg, uint64_t from)
{
    struct sim_node *n = arg;

    n->app.cut(n->app.arg, from);
}

/* An entry that no node knew to be committed. Its events are in the log from now on. */
static void note_events(struct history *h, const struct log_record *r, const void *payload)
{
    uint64_t begins = retention_at(h, r->index - 1);
    struct block_view v;

    if (r->type != LOG_EVENTS)
        return;
    if (block_view(&v, payload, r->payload_bytes) < 0)
        violation("entry %" PRIu64 " is not a block", r->index);
    for (uint32_t i = 0; i < v.header->events; i++) {
        struct sim_event e = client_event_read(v.payload + v.desc[i].offset);
        const struct accepted *a = &h->event[e.number];

        h->entry[r->index].events++;
        h->entry[r->index].quotes |= (uint32_t)(v.desc[i].type == TYPE_QUOTE) << i;
        /* An event of a pack whose loss is accepted is new when it is sent again. */
        if (a->place.index != 0 && a->place.index >= begins && !accept_covers(a->place.index))
            violation("event %u is in the log at %" PRIu64 " slot %u and at %" PRIu64
                      " slot %u, and the log begins at %" PRIu64,
                      e.number, a->place.index, a->place.slot, r->index, i, begins);
        if (trades_has_twin(h, e.number))
            violation("the trade of event %u is stored a second time, at %" PRIu64, e.number,
                      r->index);
        spills_check_stored(h, &v, i);
        retention_put(
            h, e.number,
            &(struct accepted){ .place = { r->index, (uint16_t)i }, .version = e.version });
    }
}

static int app_apply(void *arg, const struct log_record *r, const void *payload,
                     enum cluster_apply how)
{
    struct sim_node *n = arg;
    struct history *h = history_of(n, n->c->state.term);
    struct committed_entry *e = &h->entry[r->index % INDEX_MAX];
    int rc;

    if (r->index >= INDEX_MAX)
        violation("more entries than the simulator holds");
    if (n->applied != 0 && r->index != n->applied + 1)
        violation("node %u applies %" PRIu64 " after %" PRIu64, number_of(n), r->index, n->applied);
    if (n->full_ns != 0 && how != APPLY_START)
        return -ENOSPC;
    rc = n->app.apply(n->app.arg, r, payload, how);
    sim.waits += rc == -EAGAIN;
    if (rc < 0)
        return rc;
    n->applied = r->index;
    if (!e->known) {
        *e =
            (struct committed_entry){ .term = r->term, .in_term = n->c->state.term, .known = true };
        memcpy(e->sha256, r->payload_sha256, sizeof e->sha256);
        e->time_ns = r->time_ns;
        clock_check(r);
        e->begins = retention_behind(h, r, payload);
        if (r->index > h->committed)
            h->committed = r->index;
        note_events(h, r, payload);
        e->chain = h->entry[r->index - 1].chain * 0x9e3779b97f4a7c15ull + r->term + r->time_ns +
                   crc32c(0, e->sha256, sizeof e->sha256);
        withdrawals_note(h, r, payload);
        if (sim.has_groups)
            group_entries_note(n, h, r, payload);
        twin_note(h, r->index);
        proofs_note(e, r, payload);
        trails_note(e, r, payload);
    } else if (e->term != r->term || memcmp(e->sha256, r->payload_sha256, sizeof e->sha256) != 0) {
        violation("node %u applies another entry %" PRIu64 " (term %" PRIx64 ", not %" PRIx64 ")",
                  number_of(n), r->index, r->term, e->term);
    }
    if (r->type == LOG_POSITIONS && r->index > n->c->origin.index) /* a checkpoint is ahead */
        positions_check(n, h, r->index);
    if (r->index > n->c->origin.index)
        withdrawals_check_applied(n, e);
    rule_checks_applied(n, r, payload);
    return 0;
}

static int app_open(void *arg, const uint8_t id[16], uint64_t last_index, uint64_t *ret_covered)
{
    struct sim_node *n = arg;
    int e = n->app.open(n->app.arg, id, last_index, ret_covered);

    trace("node %u: the dedupe index covers %" PRIu64, number_of(n), e == 0 ? *ret_covered : 0);
    return e;
}

static void app_based(void *arg, uint64_t index)
{
    struct sim_node *n = arg;

    n->app.based(n->app.arg, index);
}

static void app_packed(void *arg, uint64_t index)
{
    struct sim_node *n = arg;

    n->app.packed(n->app.arg, index);
}

static void app_opened(void *arg)
{
    struct sim_node *n = arg;

    n->app.opened(n->app.arg);
}

static void app_close(void *arg)
{
    struct sim_node *n = arg;

    n->applied = 0;
    n->lookups = 0;
    n->app.close(n->app.arg);
    n->rules_at = rule_checks_at(n->store, 0, 0, "after a rollback");
}

static void app_failed(void *arg, const char *sentence)
{
    violation("node %u failed: %s", number_of(arg), sentence);
}

static void app_save(void *arg, struct cluster_checkpoint *k)
{
    struct sim_node *n = arg;

    n->app.save(n->app.arg, k);
}

static int app_load(void *arg, const struct cluster_checkpoint *k)
{
    struct sim_node *n = arg;
    int e = n->app.load(n->app.arg, k);

    if (e == 0)
        n->rules_at = rule_checks_at(n->store, k->message.index, k->message.term,
                                     "from a checkpoint or a base");
    return e;
}

static int app_fold(void *arg, struct cluster_checkpoint *k, const struct log_record *r,
                    const void *payload)
{
    struct sim_node *n = arg;

    return n->app.fold(n->app.arg, k, r, payload);
}

static void on_settings(void *arg, const struct settings *s) { (void)arg, (void)s; }

void app_start(struct sim_node *n, struct cluster_app *ret)
{
    const struct store_config config = {
        .dir = n->dedupe_dir,
        .dedupe_memory_bytes_max = DEDUPE_MEMORY_BYTES_MIN,
        .dedupe_table_keys_max = sim.remembers ? 0 : TABLE_KEYS,
        .dedupe_run_keys_max = RUN_KEYS,
        .dedupe_filter_bytes_max = FILTER_BYTES,
        .dedupe_merges_at_once = true,
        .on_settings = on_settings,
        .log_dir = sim.packs ? n->log_dir : NULL,
        .failed = app_failed,
        .arg = n,
    };

    snprintf(n->dedupe_dir, sizeof n->dedupe_dir, "%s/dedupe", n->dir);
    if (chance(15)) {
        remove_dir(n->dedupe_dir);
        sim.rebuilds++;
    }
    if (store_init(&n->store, &config) < 0)
        violation("no memory");
    store_app(n->store, &n->app);
    n->rules_at = rule_checks_at(n->store, 0, 0, "at its start");
    n->store_ns = sim.now_ns;
    *ret = (struct cluster_app){ .arg = n,
                                 .ready = app_ready,
                                 .admit = app_admit,
                                 .looked_up = app_looked_up,
                                 .late_before_ns = app_late_before_ns,
                                 .withdraw = app_withdraw,
                                 .cut = app_cut,
                                 .apply = app_apply,
                                 .open = app_open,
                                 .based = app_based,
                                 .packed = app_packed,
                                 .opened = app_opened,
                                 .close = app_close,
                                 .failed = app_failed,
                                 .save = app_save,
                                 .load = app_load,
                                 .fold = app_fold };
}

void app_stop(struct sim_node *n)
{
    store_fini(n->store);
    n->store = NULL;
    n->lookups = 0;
}

void app_work(struct sim_node *n)
{
    int e = n->opened ? store_do_work(n->store) : 0;
    int found = n->opened && !chance(30) ? store_look_up(n->store) : 0;

    for (unsigned i = 0; i < n->lookups; i++) {
        if (n->lookup[i].done || chance(70))
            continue;
        n->lookup[i].done = true;
        n->turn_ns = sim.now_ns;
    }
    if (found == DEDUPE_ANSWERED)
        n->turn_ns = sim.now_ns;
    if (e < 0 || found < 0)
        violation("node %u: the dedupe index fails: %s", number_of(n),
                  strerror(-(e < 0 ? e : found)));
    sim.store_works += e > 0;
    n->store_ns =
        sim.now_ns + between(50000, e == 0 && found == 0 ? 20 * NS_PER_MS : 2 * NS_PER_MS);
    if (sim.now_ns < n->slow_ns)
        n->store_ns += between(0, NS_PER_S);
}

/* Checks that a node's knowledge of an event agrees with the log. */
static void check_event(struct sim_node *n, uint32_t number)
{
    const struct accepted *a = &sim.newest->event[number];
    struct dedupe_place is = a->place, p;
    struct store_find f;
    int found;

    if (trades_is_copy(number)) /* a trade has another source and id than those looked up here */
        return;
    if (is.index < retention_at(sim.newest, sim.newest->committed))
        is = (struct dedupe_place){ 0 }; /* it is forgotten */

    store_find_recent(n->store, withdrawals_source(number), 3, &number, sizeof number, &f);
    found = store_find(n->store, &f);
    if (found == -EINPROGRESS)
        found = store_find_archived(n->store, &f);
    p = f.place;

    if (found < 0)
        violation("node %u: event %u cannot be looked up: %s", number_of(n), number,
                  strerror(-found));
    if (found == 0 && is.index != 0)
        violation("node %u does not know event %u of entry %" PRIu64, number_of(n), number,
                  is.index);
    if (p.index != is.index || p.slot != is.slot)
        violation("node %u has event %u at %" PRIu64 " slot %u, not at %" PRIu64 " slot %u",
                  number_of(n), number, p.index, p.slot, is.index, is.slot);
}

void app_check_end(struct sim_node *n, struct sim_node *other)
{
    size_t history, others;

    machine_enter(n);
    /* Checks a part of them on each node, because every one is searched in files. */
    for (uint32_t number = (uint32_t)between(1, CHECKED_STEP); number <= sim.number;
         number += CHECKED_STEP)
        check_event(n, number);
    (void)rule_checks_at(n->store, n->c->applied_index, log_last_term(n->c->log), "in the end");
    (void)store_history(n->store, &history);
    (void)store_history(other->store, &others);
    if (history != others || memcmp(store_settings(n->store), store_settings(other->store),
                                    sizeof(struct settings)) != 0)
        violation("nodes %u and %u differ in their settings", number_of(n), number_of(other));
}
