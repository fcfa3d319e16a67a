/*
 * archive.c - in some runs with packs, each node has the daemon's archiver, cache and filters of
 * archived keys, on the store of bucket.c. Checked:
 *
 *   - a pack is uploaded only when both regions have its entries
 *   - a pack is recorded only when it is verified. An intact one of the log is neither marked as
 *     damaged nor removed, since an earlier leader may have recorded it
 *   - whenever a node frees entries, and in the end, the bucket has each entry from the log's
 *     beginning up to there in a verified pack that was stored intact, and they are the committed
 *     ones
 *   - after the faults, every member's archiver catches up or lists a problem
 *   - in the end, a restore from the bucket alone has the committed log up to its last archived
 *     entry, and up to each entry that a member calls safe
 *
 * The readers of readers.c get their events through the stubs.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archive/archiver.h"
#include "archive/pack_chain.h"
#include "cluster/log/packed.h"
#include "store/dedupe/fingerprints.h"
#include "tests/lib/test_disk.h"
#include "tests/sim/bucket.h"

/* Number 0 is the operator's own machine. */
static struct {
    struct tiers_access tiers;
    struct archiver *archiver;
} nodes[NODES + 1];

/* --- the nodes -------------------------------------------------------------------------------- */

/* The sections for queries are left out. */
static int describe(void *arg, int dir, const struct sealed_segment *s, struct pack_writer *w)
{
    return fingerprints_write(w, dir, s);
}

void archive_enter(const struct sim_node *n) { tiers_set_access(&nodes[number_of(n)].tiers); }

void archive_open(struct sim_node *n)
{
    const unsigned i = number_of(n);
    struct config *c = &n->config;
    char why[BUCKET_WHY_BYTES] = "no memory";

    if (!sim.archives && !sim.signs && !sim.has_trail)
        return;
    if (config_init_defaults(c) < 0)
        violation("%s", why);
    c->node.id = i;
    c->log.segment_bytes = n->segment_bytes;
    c->log.disk_free_bytes_min = 0;
    c->log.scrub_pause_s = sim.scrub_pause_s;
    if (sim.archives)
        c->archive = sim.archive;
    c->archive.cache_bytes_max = CACHE_BYTES_MIN;
    snprintf(c->data.dir, sizeof c->data.dir, "%s", n->dir);
    if (archive_access_open(&n->access, c, why) < 0)
        violation("node %u: %s", i, why);
    nodes[i].tiers = *packed_access();
    nodes[i].tiers.describe = describe;
    archive_enter(n);
}

void archive_start(struct sim_node *n)
{
    const unsigned i = number_of(n);

    if (sim.archives &&
        archiver_start(&nodes[i].archiver, n->access, n->c, &n->app, n->log_dir) < 0)
        violation("no memory");
}

void archive_stop(struct sim_node *n)
{
    archiver_close(nodes[number_of(n)].archiver);
    nodes[number_of(n)].archiver = NULL;
}

void archive_close(struct sim_node *n)
{
    const unsigned i = number_of(n);

    if (!sim.archives && !sim.signs && !sim.has_trail)
        return;
    archive_access_close(n->access);
    config_fini(&n->config);
    n->access = NULL;
    nodes[i].tiers = (struct tiers_access){ 0 };
}

void archive_draw(void)
{
    sim.archive = (struct config_archive){
        .bucket.url = "s3://simulated/archive",
        .local_days = chance(40),
        .delay_s_max = chance(70) ? (uint32_t)between(1, 6) : 0,
        .remove_after_s = (uint32_t)draw(6),
        .pack_bytes = 20u << 10 << draw(3),
    };
    sim.archive.local_bytes_max = sim.archive.local_days > 0 ? 2u << 20 : 0;
    sim.scrub_pause_s = chance(50) ? (uint32_t)between(2, 6) : 3600;
    sim.has_versions = chance(50);
    sim.bucket_faults = (unsigned)draw(1u << BUCKET_FAULTS);
    if ((sim.bucket_faults >> BUCKET_FREEZES_PACKS & 1) != 0)
        sim.archive.bucket.cold = (struct config_storage_class){ "GLACIER", 30 };
}

/* --- what the bucket has ---------------------------------------------------------------------- */

static bool is_good(const struct stored *s, const struct history *h, struct catalog_object *ret)
{
    return s->was_verified && !s->is_damaged &&
           catalog_name_read(s->object.name, ret) == CATALOG_PACK && !ret->is_recent &&
           h->entry[ret->last].term == s->last_term;
}

static uint64_t beginning(void) { return MAX(retention_at(sim.newest, sim.newest->committed), 1); }

/* How far good packs continue the record `end`. With `without`, only unharmed other ones count. */
static uint64_t good_end(const struct history *h, uint64_t end, const struct stored *without)
{
    struct catalog_object o;

    STORED_EACH(s)
    {
        if ((without == NULL || (s != without && s->harm != HARM_LOST)) && is_good(s, h, &o) &&
            o.first <= end + 1)
            end = MAX(end, o.last);
    }
    return end;
}

bool archive_is_replaced(const struct stored *s)
{
    struct catalog_object o;

    return is_good(s, sim.newest, &o) &&
           good_end(sim.newest, MAX(o.first, beginning()) - 1, s) >= o.last;
}

void archive_check(const struct sim_node *n, const struct history *h, uint64_t last)
{
    const uint64_t end = good_end(h, beginning() - 1, NULL);

    if (end < last)
        violation("node %u counts on the bucket up to entry %" PRIu64
                  ", which has a good copy only up to %" PRIu64,
                  number_of(n), last, end);
}

static void check_upload(struct stored *s, const struct catalog_object *o)
{
    const struct byte_source source = byte_source_memory(s->data, s->object.bytes, "an upload");
    char error[PACK_ERROR_BYTES];
    struct pack *p;

    if (sim.current->c->engine->region.two && o->last > sim.region)
        violation("node %u uploads entry %" PRIu64 ", and both regions have the log to %" PRIu64,
                  number_of(sim.current), o->last, sim.region);
    if (pack_open(&p, &source, packed_access()->ring, error) < 0)
        violation("node %u uploads %s: %s", number_of(sim.current), s->object.name, error);
    s->last_term = p->range.last_term;
    pack_close(p);
    if (o->is_recent)
        reach(RARE_RECENT_PACK);
    if (o->last <= sim.current->c->engine->begins.archived)
        reach(RARE_PACK_REPLACED);
}

void archive_on_write(struct stored *new)
{
    char name[BUCKET_NAME_BYTES];
    struct catalog_object o;
    const int file = catalog_name_read(new->object.name, &o);

    if (file == CATALOG_PACK)
        check_upload(new, &o);
    if (file != CATALOG_ENTRY && file != CATALOG_BAD && file != CATALOG_GONE)
        return;
    catalog_name(&o, CATALOG_PACK, name);
    STORED_EACH(s)
    {
        if (strcmp(s->object.name, name) != 0)
            continue;
        s->was_verified |= file == CATALOG_ENTRY;
        if (file == CATALOG_BAD && !s->is_damaged && !s->was_harmed)
            violation("node %u marks the intact %s as damaged", number_of(sim.current), name);
        if (file == CATALOG_BAD)
            reach(RARE_PACK_MARKED_BAD);
        if (file == CATALOG_GONE) /* readers ignore it from now on */
            archive_on_remove(s);
        return;
    }
}

void archive_on_remove(struct stored *s)
{
    struct catalog_object o;

    if (is_good(s, sim.newest, &o) && o.last >= beginning() &&
        !(s->was_harmed && archive_is_replaced(s)))
        violation("node %u removes the good pack up to entry %" PRIu64, number_of(sim.current),
                  o.last);
    s->was_verified = false;
}

WRAP(cluster_begins);
int64_t __wrap_cluster_begins(struct cluster *c, uint64_t epoch, const sluice_v1_Begins *b,
                              char sentence[LOG_ERROR_BYTES])
{
    bool is_verified = b->archived <= c->engine->begins.archived;
    struct catalog_object o;

    STORED_EACH(s)
    {
        is_verified |= s->was_verified && catalog_name_read(s->object.name, &o) == CATALOG_PACK &&
                       o.last == b->archived;
    }
    if (!is_verified && consensus_leads(c) && sim.current->epoch == sim.newest->epoch &&
        b->archived >= beginning())
        violation("node %u records the pack up to entry %" PRIu64 ", which nobody has verified",
                  number_of(sim.current), (uint64_t)b->archived);
    return retention_may_move(sim.current) ? __real_cluster_begins(c, epoch, b, sentence) : -EAGAIN;
}

/* --- the end ---------------------------------------------------------------------------------- */

static sluice_v1_ArchiveStatus *status_of(struct sim_node *n)
{
    static sluice_v1_ArchiveStatus s;

    machine_enter(n);
    s = (sluice_v1_ArchiveStatus)sluice_v1_ArchiveStatus_init_zero;
    archiver_status(nodes[number_of(n)].archiver, n->c->engine->events, &s);
    return &s;
}

static uint64_t stubless_ns; /* when a look-up last failed, since its node had no stub yet */

WRAP(tiers_strerror);
const char *__wrap_tiers_strerror(int e)
{
    if (e == -EREMOTEIO && strstr(tiers_error(), "has not read its catalog yet") != NULL)
        stubless_ns = sim.now_ns;
    return __real_tiers_strerror(e);
}

/* The cache remembers a failure for a second. A leader that cannot get its stubs says so. */
bool archive_may_refuse(uint64_t sent_ns)
{
    struct sim_node *before = sim.current;
    bool may = sim.archives && sent_ns <= MAX(FAULTS_NS + NS_PER_S, stubless_ns);

    for (unsigned i = 1; sim.archives && !may && i <= sim.nodes; i++) {
        const sluice_v1_ArchiveStatus *s =
            sim.node[i].c != NULL && sim.node[i].led ? status_of(&sim.node[i]) : NULL;

        may = s != NULL && (s->problem[0] != '\0' || !s->is_listed);
    }
    machine_enter(before);
    return may;
}

const char *archive_lag(struct sim_node *n, const char **ret_problem)
{
    const sluice_v1_ArchiveStatus *s = sim.archives ? status_of(n) : NULL;
    uint64_t last = sim.newest->committed;
    struct cluster_tiers t, own;

    if (s == NULL)
        return NULL;
    archived_tell(n->c, &own);
    archived_tell((the_leader() ?: n)->c, &t); /* only its segments say what is due */
    while (last > 0 && sim.newest->entry[last].events == 0)
        last--;
    last = sim.archive.delay_s_max > 0 ? last : MIN(last, t.settled);
    if (s->problem[0] != '\0')
        return *ret_problem = s->problem;
    if (!s->is_listed)
        return "the archiver has not listed the bucket";
    /* A follower with segments of another size may not have sealed the newest pack's last record.
     * It does not count that pack yet, so only the others are asked. */
    if (own.settled < t.settled && sim.sizes_differ)
        return NULL;
    return s->safe_index < last && last >= t.first ? "the bucket lacks events" : NULL;
}

void archive_check_restore(const struct member *m, int members)
{
    struct pack_chain c = { .bucket = sim.node[0].access->bucket,
                            .ring = sim.node[0].access->ring };
    struct disk *d = test_disk_make(draw(UINT64_MAX));
    uint64_t last = 0;
    int e;

    for (int i = 0; i < members; i++) {
        last = MAX(last, sim.node[m[i].node].c->engine->begins.archived);
        last = MAX(last, status_of(&sim.node[m[i].node])->safe_index);
    }
    machine_enter(&sim.node[0]);
    e = last >= beginning() ? pack_chain_read(&c, 0, d) : 1;
    if (e == 0 && (c.n == 0 || c.is_broken || c.lost > 0 || c.at[0].range.first > beginning() ||
                   c.at[c.n - 1].range.last < last))
        violation("a restore needs the entries %" PRIu64 " to %" PRIu64 ", and gets %" PRIu64
                  " to %" PRIu64 ", lost from %" PRIu64 ": %s",
                  beginning(), last, c.n > 0 ? c.at[0].range.first : 0,
                  c.n > 0 ? c.at[c.n - 1].range.last : 0, c.lost, c.problem);
    e = e ?: pack_chain_write_log(&c, d, pack_chain_first_local(&c, c.n - 1), c.n - 1);
    if (e == 0 && pack_chain_first_local(&c, c.n - 1) > 0)
        e = tiers_set_first(d, c.at[0].range.first);
    if (e < 0)
        violation("a restore from the bucket fails: %s", c.call.why);
    if (e == 0) {
        tiers_set_reach(d, TIERS_ALL);
        if (backup_check_log(d, sim.newest, c.at[c.n - 1].range.last, "the restored log") >
            beginning())
            violation("the restored log begins after entry %" PRIu64, beginning());
        reach(c.at[0].range.first > 1 ? RARE_RESTORE_AFTER_PRUNE : RARE_RESTORE);
    }
    pack_chain_fini(&c);
    test_disk_free(d);
}
