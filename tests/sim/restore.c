/*
 * restore.c - what a run with a bucket ends with, after all other checks.
 *
 * The operator restores the bucket alone, in the steps of `sluice restore --verify`. Checked:
 *
 *   - the restored log is the committed one, from its beginning up to the last entry that is
 *     archived, or that a member calls safe
 *   - without any one of its packs, the bucket gives the same log, or says that it cannot
 *
 * Then one of two things happens. A node starts on the restored log, as number 0:
 *
 *   - it knows each event of that log, at its place
 *   - with the old archive.url, it lists a problem and changes nothing
 *   - with a new one, it catches up, and that bucket alone then gives the log and the trail
 *   - it refuses the old cluster's table until it is asked to rebuild it. That table, or a new one,
 *     then has the events of the restored log
 *
 * Or a pack is lost for good, and the cluster goes on:
 *
 *   - later events still reach the bucket
 *   - every member lists a problem, unless the pack is replaced and a restore is complete
 *   - once the operator has accepted the loss (accept.c), a restore goes past the hole
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archive/access.h"
#include "restore/from_bucket.h"
#include "cluster/copy/copy.h"
#include "cluster/node/node_call.h"
#include "cluster/snapshot/checkpoint.h"
#include "tests/lib/test_disk.h"
#include "tests/sim/bucket.h"

#define LOSS_NS (150 * NS_PER_S) /* an idle node lists the bucket once a minute */

static struct sim_node *const own = &sim.node[0];
static uint64_t restored_last;

uint64_t restore_last(void) { return restored_last; }

/* --- the chain -------------------------------------------------------------------------------- */

static struct pack_chain chain_of(void)
{
    machine_enter(own);
    return (struct pack_chain){ .bucket = own->access->bucket, .ring = own->access->ring };
}

static bool says_complete(const struct pack_chain *c)
{
    return c->n > 0 && !c->is_broken && c->lost == 0;
}

static void read_chain(struct pack_chain *c, uint64_t last, bool may_refuse)
{
    if (pack_chain_read(c, 0, NULL) < 0)
        violation("a restore from the bucket fails: %s", c->call.why);
    if (says_complete(c)
            ? c->at[0].range.first > archive_beginning() || c->at[c->n - 1].range.last < last
            : !may_refuse)
        violation("a restore needs the entries %" PRIu64 " to %" PRIu64 ", and gets %" PRIu64
                  " to %" PRIu64 ", lost from %" PRIu64 ": %s",
                  archive_beginning(), last, c->n > 0 ? c->at[0].range.first : 0,
                  c->n > 0 ? c->at[c->n - 1].range.last : 0, c->lost,
                  says_complete(c) ? "it does not say so" : c->problem);
}

static void hide(const struct catalog_object *o, enum catalog_file last_file, unsigned harm)
{
    char name[BUCKET_NAME_BYTES];

    for (enum catalog_file file = 0; file <= last_file; file++) {
        catalog_name(o, file, name);
        STORED_EACH(s)
        {
            if (strcmp(s->object.name, name) == 0) {
                s->harm = harm;
                s->harm_ns = sim.now_ns;
                s->was_harmed = true;
            }
        }
    }
}

/* Nothing tells of a newest pack that is gone with its entry. */
static void check_without(const struct pack_chain *whole, size_t link, uint64_t last)
{
    struct pack_chain c = chain_of();

    hide(&whole->at[link].object,
         whole->at[link].range.last < last && chance(70) ? CATALOG_TAIL : CATALOG_PACK, HARM_LOST);
    read_chain(&c, last, true);
    hide(&whole->at[link].object, CATALOG_TAIL, HARM_NONE);
    pack_chain_fini(&c);
}

/* --- the directory ---------------------------------------------------------------------------- */

static void on_bad_object(void *arg, int error, const char *why)
{
    violation("a restore from the bucket finds a bad object: %s", why);
}

/* As bucket_log_write(), and copy() of cli/restore/restore.c. */
static void restore(struct bucket_log *b, struct disk *to, const char *dir)
{
    struct pack_chain *c = &b->chain;
    struct log_copy copy = { test_disk_make(draw(UINT64_MAX)), to, c->at[c->n - 1].range.last,
                             .unfinished = true, .to_base = checkpoint_to_base };
    char error[LOG_ERROR_BYTES] = "";
    uint8_t id[COPY_LOG_ID_BYTES];
    json_t *counts = json_object();
    struct log_copied copied;
    struct from_bucket_result stubs;
    uint64_t genesis;
    bool has_objects;

    restored_last = copy.last;
    b->last = c->n - 1;
    b->first = pack_chain_first_local(c, b->last);
    if (pack_chain_write_log(c, copy.from, b->first, b->last) < 0)
        violation("a restore from the bucket fails: %s", c->call.why);
    tiers_set_reach(copy.from, TIERS_WHOLE);
    if (log_copy_id(copy.from, id, &genesis) < 0 ||
        from_bucket_stubs(b, to, UINT64_MAX, &stubs) != 0 || log_copy(&copy, &copied, error) < 0 ||
        from_bucket_place(b, dir, (struct holding_point){ copied.index, copied.time_ns / NS_PER_S },
                          &has_objects) != 0 ||
        log_copy_finish(to, id, copied.term) < 0 ||
        from_bucket_check(b, NULL, counts, on_bad_object, NULL) != 0)
        violation("a restore from the bucket fails: %s%s", error, c->call.why);
    json_decref(counts);
    test_disk_free(copy.from);
    tiers_set_reach(to, TIERS_ALL);
    if (backup_check_log(to, sim.newest, copy.last, "the restored log") > archive_beginning())
        violation("the restored log begins after entry %" PRIu64, archive_beginning());
    tiers_set_reach(to, TIERS_LOCAL);
}

/* --- a node on it ----------------------------------------------------------------------------- */

static void on_settings(void *arg, const struct settings *s) {}

static void on_failed(void *arg, const char *sentence)
{
    violation("the node on a restored log has failed: %s", sentence);
}

void restore_turn(void)
{
    struct cluster *c = own->c;
    int e;

    do {
        void (*work)(struct cluster *) = own->work;

        own->work = NULL;
        if (work != NULL) {
            work(c);
            own->work_done(c, 0);
        }
        e = node_turn(c) ?: store_do_work(own->store);
    } while (e > 0);
    if (e < 0)
        on_failed(NULL, c->error);
    machine_tell_jobs(own);
}

static void node_start(enum place_number place)
{
    const struct store_config store = { .dir = own->dedupe_dir,
                                        .dedupe_memory_bytes_max = DEDUPE_MEMORY_BYTES_MIN,
                                        .on_settings = on_settings,
                                        .log_dir = own->log_dir,
                                        .failed = on_failed };
    const struct cluster_config config = {
        .dir = own->dir,
        .node = 1,
        .region = 1,
        .segment_age_ns_max = sim.segment_age_ns,
        .log = { .segment_bytes = own->segment_bytes, .writes_max = 8, .mark_idle_ms = 10 },
        .disk = own->disk,
    };
    const struct node_environment environment = {
        machine_monotonic_ns, machine_unix_ns, sim_random, NULL, NULL, own
    };

    archive_reopen(place);
    snprintf(own->dedupe_dir, sizeof own->dedupe_dir, "%s/dedupe", own->dir);
    if (store_init(&own->store, &store) < 0)
        violation("no memory");
    store_app(own->store, &own->app);
    own->c = node_new(&config, &own->app, &environment);
    own->c->background = machine_background;
    if (node_open(own->c) < 0)
        on_failed(NULL, own->c->error);
    archive_start(own);
}

static void node_stop(void)
{
    fibers_kill(own);
    tables_stop(own);
    archive_stop(own);
    node_calls_end(own->c);
    node_free(own->c);
    own->c = NULL;
    store_fini(own->store);
}

/* The other nodes stand still meanwhile. */
static void node_step(void)
{
    restore_turn();
    sim.now_ns = MAX(sim.now_ns + 1, MIN(own->fiber_ns, sim.now_ns + 20 * NS_PER_MS));
    fibers_step(own);
}

/* Returns the node's problem, or NULL if it has none. */
static const char *node_run(uint64_t ns, uint64_t safe)
{
    const uint64_t until_ns = sim.now_ns + ns;
    const sluice_v1_ArchiveStatus *s;

    do {
        node_step();
        s = archive_status(own);
    } while (sim.now_ns < until_ns && (s->problem[0] != '\0' || s->safe_index < safe));
    return s->problem[0] != '\0' ? s->problem : s->safe_index < safe ? "" : NULL;
}

static void check_same_prefix(void)
{
    const char *problem;

    node_start(archive_place());
    problem = node_run(5 * NS_PER_S, UINT64_MAX);
    if (problem[0] == '\0')
        violation("a restored node has the old cluster's archive.url, and lists no problem");
    trace("the restored node says: %s", problem);
    reach(RARE_RESTORED_SAME_PREFIX);
}

static void check_table(void)
{
    static struct consumers consumers;
    const uint64_t until_ns = sim.now_ns + HEAL_NS;
    const char *why, *problem = NULL;

    own->consumers = &consumers;
    tables_start(own);
    while (sim.table_is_apart && problem == NULL) {
        node_step();
        if (tables_lag(own, &problem) == NULL || sim.now_ns > until_ns)
            violation("a restored node has the old cluster's table.url, and lists no problem");
    }
    if (problem != NULL)
        tables_ask_rebuild(own);
    while ((why = tables_lag(own, &problem)) != NULL) {
        if (sim.now_ns > until_ns)
            violation("a restored node does not write its table: %s", why);
        node_step();
    }
    tables_check_end(own);
    reach(RARE_TABLE_RESTORED);
}

/* The log has one more segment of its own after the restore, which need not be due. */
static void check_new_prefix(const struct pack_chain *old)
{
    const size_t local = pack_chain_first_local(old, old->n - 1);
    const uint64_t last = sim.archive.delay_s_max > 0 ? old->at[old->n - 1].range.last
                                                      : old->at[local].range.first - 1;
    const char *problem;

    node_start(PLACE_RESTORED);
    problem = node_run(HEAL_NS, last);
    if (problem != NULL)
        violation("a restored node does not fill its new bucket: %s", problem);
    reach(RARE_RESTORED_NEW_PREFIX);
    if (last >= archive_beginning()) {
        struct pack_chain c = chain_of();

        read_chain(&c, last, false);
        pack_chain_fini(&c);
    }
    if (sim.newest->entry[old->at[old->n - 1].range.last].time_ns / EXPIRY_DAY_NS >
        sim.bootstrap.time_ns / EXPIRY_DAY_NS)
        trails_check_bucket(own->access);
    if (sim.has_table)
        check_table();
}

/* --- a pack that is lost for good ------------------------------------------------------------- */

static const char *lacks(struct sim_node *n, uint64_t last, bool is_complete)
{
    const sluice_v1_ArchiveStatus *s = archive_status(n);

    if (s->problem[0] == '\0' && !is_complete)
        return "lists no problem";
    return n->led && s->safe_index < last ? "uploads no later events" : NULL;
}

/* Finds a pack that no member could upload again, or returns NULL. It prefers one that overlaps
 * a neighbour. */
static const struct pack_chain_link *only_copy(const struct pack_chain *c)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const struct pack_chain_link *found = NULL;
    uint64_t local = UINT64_MAX;

    for (int i = newest_members(m); i-- > 0;) {
        const uint64_t first = log_first_index(sim.node[m[i].node].c->log);

        local = first < local ? first : local;
    }
    for (size_t i = c->n; i-- > 0;) {
        const struct pack_chain_link *l = &c->at[i];

        if (l->range.last >= local || l->range.last < archive_beginning())
            continue;
        if ((i > 0 && l[-1].range.last >= l->range.first) ||
            (i + 1 < c->n && l[1].range.first <= l->range.last))
            return l;
        found = found ?: l;
    }
    return found;
}

/* Restarts the members, since one that has the pack in its cache would upload it again. */
static void empty_caches(const struct member *m, int members)
{
    const uint64_t until_ns = sim.now_ns + HEAL_NS, committed = sim.newest->committed;

    for (int i = 0; i < members; i++) {
        machine_crash(&sim.node[m[i].node]);
        sim.node[m[i].node].up_ns = sim.now_ns;
    }
    for (int i = 0; i < members; i++) {
        const struct sim_node *n = &sim.node[m[i].node];

        while (n->c == NULL || n->c->applied_index < committed || the_leader() == NULL) {
            if (sim.now_ns > until_ns)
                violation("node %u does not come back after a restart", m[i].node);
            sim_step();
        }
    }
}

static void lose_pack(const struct pack_chain_link *link, bool is_newest, uint64_t last)
{
    const uint64_t until_ns = sim.now_ns + LOSS_NS, quiet_ns = sim.now_ns + NS_PER_S;
    const uint64_t later = sim.archive.delay_s_max > 0 ? sim.newest->committed + 1 : 0;
    const uint64_t lost_last = link->range.last;
    const char *why = NULL;
    struct member m[CLUSTER_MEMBERS_MAX];
    bool is_settled;
    int i;

    trace("the pack of the entries %" PRIu64 " to %" PRIu64 " is lost for good", link->range.first,
          link->range.last);
    hide(&link->object, !is_newest && chance(50) ? CATALOG_TAIL : CATALOG_PACK, HARM_LOST);
    sim.has_hole = true;
    sim.client_ns = sim.now_ns;
    do {
        struct pack_chain c;

        for (const uint64_t look_ns = sim.now_ns + NS_PER_S; sim.now_ns < look_ns;) {
            sim_step();
            sim.client_ns = sim.now_ns < quiet_ns ? sim.client_ns : UINT64_MAX;
        }
        c = chain_of();
        read_chain(&c, last, true);
        for (i = newest_members(m), why = NULL; why == NULL && i-- > 0;)
            why = lacks(&sim.node[m[i].node], later, says_complete(&c));
        if (why == NULL && !says_complete(&c))
            reach(RARE_LOST_FOR_GOOD);
        pack_chain_fini(&c);
    } while (why != NULL && sim.now_ns < until_ns);
    if (why != NULL && lost_last >= archive_beginning()) /* or retention has passed it */
        violation("a pack is lost for good, and node %u %s", m[i].node, why);
    if (why != NULL)
        return;
    is_settled = accept_loss(link->range.first, lost_last);
    if (is_settled) {
        struct pack_chain c = chain_of();

        read_chain(&c, last, last < archive_beginning());
        pack_chain_fini(&c);
    }
}

/* --- the end of a run ------------------------------------------------------------------------- */

void restore_check(const struct member *m, int members)
{
    static struct bucket_log b;
    struct pack_chain *c = &b.chain;
    const bool wants_table = sim.has_table && draw_aside(3) > 0; /* few runs have both */
    const struct pack_chain_link *link;
    uint64_t last = 0, archived = 0;

    for (int i = 0; i < members; i++) {
        archived = MAX(archived, sim.node[m[i].node].c->engine->begins.archived);
        last = MAX(last, MAX(archived, archive_status(&sim.node[m[i].node])->safe_index));
    }
    archive_reopen(archive_place());
    trails_check_bucket(own->access);
    if (last < archive_beginning())
        return;
    *c = chain_of();
    read_chain(c, last, false);
    restore(&b, own->disk, own->dir);
    reach(c->at[0].range.first > 1 ? RARE_RESTORE_AFTER_PRUNE : RARE_RESTORE);
    for (size_t i = 0; i < c->n; i++) { /* the first one, and one in the place of a cut one */
        if (i == 0 || (c->at[i].range.first <= sim.declared.kept + 1 &&
                       c->at[i].range.last > sim.declared.kept))
            check_without(c, i, last);
    }
    link = &c->at[draw(c->n)];
    check_without(c, (size_t)(link - c->at), last);
    if (only_copy(c) != NULL)
        link = only_copy(c);
    if (!wants_table && chance(only_copy(c) != NULL ? 90 : 50) && link->range.last <= archived &&
        link->range.last >= archive_beginning() && !link->object.is_recent) {
        if (only_copy(c) != NULL && sim.seed % 5 != 0) /* otherwise a cache may replace it */
            empty_caches(m, members);
        lose_pack(link, link->range.last >= last, last);
    } else {
        if (!wants_table && chance(55))
            check_same_prefix();
        else
            check_new_prefix(c);
        backup_check_events(own->store, sim.newest, cluster_first_index(own->c),
                            c->at[c->n - 1].range.last);
        node_stop();
    }
    pack_chain_fini(c);
}
