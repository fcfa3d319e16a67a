/*
 * archive.c - in some runs with packs, each node has the daemon's archiver, cache and filters of
 * archived keys, on the store of bucket.c. Checked:
 *
 *   - a pack is uploaded only when both regions have its entries
 *   - a pack is recorded only when it is verified. An intact one of the log is neither marked as
 *     damaged nor removed, since an earlier leader may have recorded it
 *   - a pack is removed only archive.remove_after_s after its mark
 *   - entries that retention has taken from the bucket are not uploaded again
 *   - whenever a node frees entries, and in the end, the bucket has each entry from the log's
 *     beginning up to there in a verified pack that was stored intact, and they are the committed
 *     ones
 *   - after the faults, every member's archiver catches up or lists a problem
 *   - in the end, a member lists and verifies all that the bucket holds, and fetches a pack
 *
 * In some runs the packs are encrypted, and the operator adds keys. In some, archive.url changes:
 * each node gets the new one with its next start, and one of them may lose its stubs then.
 *
 * The readers of readers.c get their events through the stubs.
 */
#include "tests/sim/sim.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "archive/locator.h"
#include "archiver/archiver_private.h"
#include "archiver/holdings/holdings.h"
#include "cluster/disk/packed.h"
#include "cluster/disk/stub.h"
#include "store/dedupe/fingerprints.h"
#include "tests/sim/bucket.h"
#include "tests/sim/stripes.h"

#define LISTED_NS (6 * NS_PER_S) /* a node takes steps for so long with one list of the bucket */

/* Number 0 is the operator's own machine. */
static struct tiers_access tiers[NODES + 1];
static char keys_file[96];
static enum place_number place;

/* The newest pack that has got its mark because retention has passed it. */
static struct {
    uint64_t last, marked_ns;
    enum place_number place;
} pruned;

/* --- the nodes -------------------------------------------------------------------------------- */

/* The sections for queries are left out. */
static int describe(void *arg, int dir, const struct sealed_segment *s, struct pack_writer *w)
{
    return fingerprints_write(w, dir, s);
}

void archive_enter(const struct sim_node *n) { tiers_set_access(&tiers[number_of(n)]); }

static bool has_access(void)
{
    return sim.archives || sim.signs || sim.has_trail || sim.has_table ||
           sim.retains != RETAINS_NOT;
}

static void write_keys(void)
{
    const int fd = open(keys_file, O_WRONLY | O_CREAT | O_TRUNC, 0600);

    for (unsigned k = 1; k <= sim.keys; k++) {
        if (dprintf(fd, "key-%u %064x\n", k, k) < 0)
            violation("cannot write %s", keys_file);
    }
    close(fd);
}

static void open_at(struct sim_node *n, enum place_number at)
{
    const unsigned i = number_of(n);
    struct config *c = &n->config;
    char why[BUCKET_WHY_BYTES] = "no memory";

    if (config_init_defaults(c) < 0)
        violation("%s", why);
    c->node.id = i ?: 1;
    c->log.segment_bytes = n->segment_bytes;
    c->log.disk_free_bytes_min = 0;
    c->log.scrub_pause_s = sim.scrub_pause_s;
    n->place = at;
    if (sim.archives) {
        c->archive = sim.archive;
        snprintf(c->archive.bucket.url, sizeof c->archive.bucket.url, "s3://simulated/%d", at);
    }
    c->archive.cache_bytes_max = CACHE_BYTES_MIN;
    snprintf(c->data.dir, sizeof c->data.dir, "%s", n->dir);
    snprintf(c->encryption.keys_file, sizeof c->encryption.keys_file, "%s", keys_file);
    if (archive_access_open(&n->access, c, why) < 0)
        violation("node %u: %s", i, why);
    tiers[i] = *packed_access();
    tiers[i].describe = describe;
    tiers[i].stripe = stripes_offer;
    archive_enter(n);
}

void archive_open(struct sim_node *n)
{
    if (sim.keys > 0 && keys_file[0] == '\0') {
        snprintf(keys_file, sizeof keys_file, "%s/keys", sim.node[0].dir);
        write_keys();
    }
    if (has_access())
        open_at(n, place);
}

void archive_start(struct sim_node *n)
{
    if (!sim.archives)
        return;
    archiver_prepare_move(&n->config, n->log_dir);
    if (archiver_start(&n->archiver, n->access, n->c, &n->app, n->log_dir) < 0 ||
        archiver_start_move(n->archiver) < 0)
        violation("no memory");
}

void archive_stop(struct sim_node *n)
{
    archiver_close(n->archiver);
    n->archiver = NULL;
}

void archive_close(struct sim_node *n)
{
    if (!has_access())
        return;
    archive_access_close(n->access);
    config_fini(&n->config);
    n->access = NULL;
    tiers[number_of(n)] = (struct tiers_access){ 0 };
}

void archive_reopen(enum place_number at)
{
    struct sim_node *n = &sim.node[0];

    machine_enter(n);
    n->is_dying = true;
    archive_close(n);
    n->is_dying = false;
    open_at(n, at);
}

enum place_number archive_place(void) { return place; }

static struct sim_node *stubless; /* it is to lose its stubs */

/* The first node to verify a copied pack is to be one that does not know its records, as after a
 * restore into several nodes. It needs some time to start. */
uint64_t archive_delays_answer(const struct stored *s)
{
    static bool has_happened;
    struct sim_node *n = &sim.node[1];
    struct catalog_object o;

    if (!sim.loses_stubs || has_happened || sim.healing || s->place != PLACE_MOVED ||
        catalog_name_read(s->object.name, &o) != CATALOG_PACK)
        return 0;
    while (n <= &sim.node[sim.nodes] &&
           (n == sim.current || operator_role(sim.current->c, number_of(n)) < 0))
        n++;
    if (n > &sim.node[sim.nodes] || n->gone || o.last >= n->base)
        return 0;
    has_happened = true;
    stubless = n;
    sim.chaos_ns = sim.now_ns;
    return 3 * NS_PER_S;
}

static int remove_stub(void *disk, const struct pack_name *name) { return stub_remove(disk, name); }

/* No fault follows, since a restart would hide a node that is stuck. */
static void lose_stubs(struct sim_node *n)
{
    if (n->c != NULL)
        machine_crash(n);
    trace("node %u loses its stubs", number_of(n));
    (void)stub_list(n->disk, remove_stub, n->disk);
    n->up_ns = n->adopted_ns = sim.now_ns;
    sim.chaos_ns = sim.operator.next_ns = FAULTS_NS;
}

void archive_operate(void)
{
    if (stubless != NULL && !stubless->gone)
        lose_stubs(stubless);
    stubless = NULL;
    if (sim.keys > 0 && twin_side() == 0 && chance(5)) {
        trace("the operator adds key %u", ++sim.keys);
        write_keys();
    }
    if (sim.move_ns == 0 || sim.now_ns < sim.move_ns || place == PLACE_MOVED)
        return;
    trace("archive.url changes");
    place = PLACE_MOVED;
    if (sim.freed > 0)
        reach(RARE_MOVED);
    if (chance(50) || sim.loses_stubs)
        archive_heal();
    if (sim.loses_stubs) /* the nodes start, and begin to copy */
        sim.chaos_ns = sim.now_ns + 6 * NS_PER_S;
}

void archive_heal(void)
{
    for (struct sim_node *n = &sim.node[1]; n <= &sim.node[sim.nodes]; n++) {
        if (n->c != NULL && n->place != place)
            machine_crash(n);
    }
}

void archive_draw(void)
{
    sim.archive = (struct config_archive){
        .local_days = chance(40),
        .delay_s_max = chance(70) ? (uint32_t)between(1, 6) : 0,
        .remove_after_s = (uint32_t)draw(8),
        .pack_bytes = 20u << 10 << draw(3),
    };
    sim.archive.local_bytes_max = sim.archive.local_days > 0 ? 2u << 20 : 0;
    sim.scrub_pause_s = chance(50) ? (uint32_t)between(2, 6) : 3600;
    sim.has_versions = chance(50);
    sim.keys = chance(35);
    sim.bucket_faults = (unsigned)draw(1u << BUCKET_FAULTS);
    if ((sim.bucket_faults >> BUCKET_FREEZES_PACKS & 1) != 0)
        sim.archive.bucket.cold = (struct config_storage_class){ "GLACIER", 30 };
}

/* --- what the bucket has ---------------------------------------------------------------------- */

static bool is_good(const struct stored *s, const struct history *h, struct catalog_object *ret)
{
    return s->was_verified && !s->is_damaged &&
           catalog_name_read(s->object.name, ret) == CATALOG_PACK && !ret->is_recent &&
           h->entry[ret->last].term == s->last_term && twin_has(s->side, ret->last);
}

uint64_t archive_beginning(void)
{
    return MAX(retention_at(sim.newest, sim.newest->committed), MAX(twin_beginning(), 1));
}

/* How far good packs continue the record `end`. With `without`, only other ones of its bucket
 * count, and none that was lost up to known_ns. */
static uint64_t good_end(const struct history *h, uint64_t end, const struct stored *without,
                         uint64_t known_ns)
{
    struct catalog_object o;

    STORED_EACH(s)
    {
        if (without != NULL && (s == without || s->place != without->place ||
                                (s->harm == HARM_LOST && s->harm_ns <= known_ns)))
            continue;
        if (is_good(s, h, &o) && o.first <= end + 1)
            end = MAX(end, o.last);
    }
    return end;
}

static bool is_replaced_in(const struct history *h, const struct stored *s, uint64_t known_ns)
{
    struct catalog_object o;

    return is_good(s, h, &o) &&
           good_end(h, MAX(o.first, archive_beginning()) - 1, s, known_ns) >= o.last;
}

bool archive_is_replaced(const struct stored *s, uint64_t known_ns)
{
    return is_replaced_in(sim.newest, s, known_ns);
}

/* A leader that was given up cannot know that the failover has cut the replacement. If the new
 * epoch needs the records, archive_check() still demands them. */
static bool seems_replaced(const struct stored *s)
{
    const uint64_t known_ns = sim.now_ns - MIN(sim.now_ns, LISTED_NS), epoch = sim.current->epoch;

    return archive_is_replaced(s, known_ns) || (sim.current != sim.node && loss_cuts(epoch) &&
                                                is_replaced_in(sim.history[epoch], s, known_ns));
}

struct stub_search {
    struct disk *disk;
    const struct stored *pack;
};

static int names_pack(void *arg, const struct pack_name *name)
{
    const struct stub_search *search = arg;
    char text[STUB_LOCATOR_BYTES];
    struct locator l;

    if (stub_locator(search->disk, name, text) < 0 || locator_read(text, &l) < 0)
        return 0;
    return bucket_place_of(l.url) == search->pack->place &&
           strcmp(l.object.name, search->pack->object.name) == 0;
}

static bool has_members_stub(const struct stored *s)
{
    struct member m[CLUSTER_MEMBERS_MAX];
    const int members = newest_members(m);

    for (int i = 0; i < members; i++) {
        const struct sim_node *n = &sim.node[m[i].node];

        if (!n->gone && stub_list(n->disk, names_pack, &(struct stub_search){ n->disk, s }) > 0)
            return true;
    }
    return false;
}

bool archive_move_needs(const struct stored *s)
{
    struct catalog_object o, copy;
    uint64_t end;

    if (s->place == place || !is_good(s, sim.newest, &o) || !has_members_stub(s))
        return false;
    end = MAX(o.first, archive_beginning()) - 1;
    STORED_EACH(other)
    {
        if (other != s && other->harm != HARM_LOST && is_good(other, sim.newest, &copy) &&
            copy.first <= end + 1 && (other->place == place || has_members_stub(other)))
            end = MAX(end, copy.last);
    }
    return end < o.last;
}

void archive_check(const struct sim_node *n, const struct history *h, uint64_t last)
{
    const uint64_t end = good_end(h, archive_beginning() - 1, NULL, 0);

    if (end < last)
        violation("node %u counts on the bucket up to entry %" PRIu64
                  ", which has a good copy only up to %" PRIu64,
                  number_of(n), last, end);
}

static void note_pruned(const struct stored *mark, const struct catalog_object *o)
{
    if (o->last >= archive_beginning() || o->last <= pruned.last)
        return;
    pruned.last = o->last;
    pruned.marked_ns = sim.now_ns;
    pruned.place = mark->place;
}

/* An upload that was planned before the mark may still arrive, and faults may delay it. */
static void check_not_pruned(const struct stored *s, const struct catalog_object *o)
{
    if (s->place == pruned.place && o->last <= pruned.last && o->last < archive_beginning() &&
        sim.now_ns > MAX(pruned.marked_ns, FAULTS_NS) + 2 * LISTED_NS)
        violation("node %u uploads %s, whose entries retention has taken from the bucket",
                  number_of(sim.current), s->object.name);
}

static void check_upload(struct stored *s, const struct catalog_object *o)
{
    const struct byte_source source = byte_source_memory(s->data, s->object.bytes, "an upload");
    char error[PACK_ERROR_BYTES];
    struct pack *p;

    check_not_pruned(s, o);
    if (sim.current->c->engine->region.two && !history_both_had(sim.current, o->last) &&
        !loss_cuts(sim.current->epoch))
        violation("node %u uploads entry %" PRIu64 ", and both regions have the log to %" PRIu64,
                  number_of(sim.current), o->last, sim.region);
    if (pack_open(&p, &source, packed_access()->ring, error) < 0)
        violation("node %u uploads %s: %s", number_of(sim.current), s->object.name, error);
    s->last_term = p->range.last_term;
    if ((sim.keys > 0) != (p->key_id[0] != '\0'))
        violation("node %u uploads %s without encryption", number_of(sim.current), s->object.name);
    if (sim.keys > 0 && strcmp(p->key_id, "key-1") != 0)
        reach(RARE_KEY_ROTATED);
    pack_close(p);
    if (o->is_recent)
        reach(RARE_RECENT_PACK);
    if (o->last <= sim.current->c->engine->begins.archived)
        reach(RARE_PACK_REPLACED);
}

static void check_needless(struct stored *s)
{
    struct catalog_object o;

    if (s->harm == HARM_LOST && accept_has_begun()) /* a hole stands for it */
        return;
    twin_on_remove(s);
    if (is_good(s, sim.newest, &o) && o.last >= archive_beginning() &&
        !(s->was_harmed && seems_replaced(s)))
        violation("node %u removes the good pack up to entry %" PRIu64, number_of(sim.current),
                  o.last);
    s->was_verified = false;
}

void archive_on_write(struct stored *new)
{
    char name[BUCKET_NAME_BYTES];
    struct catalog_object o;
    const int file = catalog_name_read(new->object.name, &o);

    if (file == CATALOG_PACK)
        check_upload(new, &o);
    if (file == CATALOG_GONE)
        note_pruned(new, &o);
    if (file == CATALOG_CUT)
        reach(RARE_UPLOADED_CUT);
    if (file != CATALOG_ENTRY && file != CATALOG_BAD && file != CATALOG_GONE)
        return;
    catalog_name(&o, CATALOG_PACK, name);
    STORED_EACH(s)
    {
        if (s->place != new->place || strcmp(s->object.name, name) != 0)
            continue;
        s->was_verified |= file == CATALOG_ENTRY;
        if (file == CATALOG_BAD && !s->is_damaged && !s->was_harmed)
            violation("node %u marks the intact %s as damaged", number_of(sim.current), name);
        if (file == CATALOG_BAD)
            reach(RARE_PACK_MARKED_BAD);
        if (file == CATALOG_GONE) { /* readers ignore it from now on */
            check_needless(s);
            s->gone_ns = s->gone_ns ?: sim.now_ns;
        }
        return;
    }
}

/* If its entry is still there, readers use the pack again. */
static void bring_back(const struct stored *mark, const struct catalog_object *o)
{
    char pack[BUCKET_NAME_BYTES], entry[BUCKET_NAME_BYTES];
    bool has_entry = false;

    catalog_name(o, CATALOG_PACK, pack);
    catalog_name(o, CATALOG_ENTRY, entry);
    STORED_EACH(s) { has_entry |= s->place == mark->place && strcmp(s->object.name, entry) == 0; }
    STORED_EACH(s)
    {
        if (has_entry && s->place == mark->place && strcmp(s->object.name, pack) == 0) {
            s->was_verified = true;
            s->gone_ns = 0;
        }
    }
}

/* The mark has whole seconds, and so has what a node hears of the other clocks. */
void archive_on_remove(struct stored *s)
{
    struct catalog_object o;

    check_needless(s);
    if (catalog_name_read(s->object.name, &o) == CATALOG_GONE)
        bring_back(s, &o);
    if (catalog_name_read(s->object.name, &o) == CATALOG_PACK && sim.has_one_wrong_clock &&
        sim.current != sim.node && !s->object.is_delete_marker &&
        (s->gone_ns == 0 ||
         sim.now_ns + 3 * NS_PER_S < s->gone_ns + sim.archive.remove_after_s * NS_PER_S))
        violation("node %u removes %s before its delay has passed", number_of(sim.current),
                  s->object.name);
}

WRAP(cluster_begins);
int64_t __wrap_cluster_begins(struct cluster *c, uint64_t epoch, const sluice_v1_Begins *b,
                              char sentence[LOG_ERROR_BYTES])
{
    bool is_verified = b->archived <= c->engine->begins.archived;
    struct catalog_object o;

    if (sim.current == sim.node)
        return __real_cluster_begins(c, epoch, b, sentence);
    retainer_check(sim.current, epoch, b);
    STORED_EACH(s)
    {
        is_verified |= s->was_verified && catalog_name_read(s->object.name, &o) == CATALOG_PACK &&
                       o.last == b->archived;
    }
    if (!is_verified && consensus_leads(c) && sim.current->epoch == sim.newest->epoch &&
        b->archived >= archive_beginning())
        violation("node %u records the pack up to entry %" PRIu64 ", which nobody has verified",
                  number_of(sim.current), (uint64_t)b->archived);
    return retention_may_move(sim.current) && (b->index == 0 || !loss_holds_beginning())
               ? __real_cluster_begins(c, epoch, b, sentence)
               : -EAGAIN;
}

/* --- the end ---------------------------------------------------------------------------------- */

const sluice_v1_ArchiveStatus *archive_status(struct sim_node *n)
{
    static sluice_v1_ArchiveStatus s;

    machine_enter(n);
    s = (sluice_v1_ArchiveStatus)sluice_v1_ArchiveStatus_init_zero;
    archiver_status(n->archiver, n->c->engine->events, &s);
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
    bool may = sim.has_hole || twin_is_behind() ||
               (sim.archives && sent_ns <= MAX(FAULTS_NS + NS_PER_S, stubless_ns));

    for (unsigned i = 1; sim.archives && !may && i <= sim.nodes; i++) {
        const sluice_v1_ArchiveStatus *s =
            sim.node[i].c != NULL && sim.node[i].led ? archive_status(&sim.node[i]) : NULL;

        may = s != NULL && (s->problem[0] != '\0' || !s->is_listed);
    }
    machine_enter(before);
    return may;
}

const char *archive_lag(struct sim_node *n, const char **ret_problem)
{
    const sluice_v1_ArchiveStatus *s = sim.archives ? archive_status(n) : NULL;
    uint64_t last = sim.newest->committed;
    struct cluster_tiers t;

    if (s == NULL)
        return NULL;
    archived_tell((the_leader() ?: n)->c, &t); /* only its segments say what is due */
    while (last > 0 && sim.newest->entry[last].events == 0)
        last--;
    last = sim.archive.delay_s_max > 0 ? last : MIN(last, t.settled);
    if (s->problem[0] != '\0')
        return *ret_problem = s->problem;
    if (n != sim.node && cluster_first_index(n->c) > archive_beginning())
        return "it hides entries that retention keeps";
    if (bucket_lacks_owner())
        return "the bucket lacks " CATALOG_OWNER;
    if (!s->is_listed)
        return "the archiver has not listed the bucket";
    return s->safe_index < last && last >= t.first ? "the bucket lacks events" : NULL;
}

/* --- an operator's requests ------------------------------------------------------------------- */

#define KIND(name)  sluice_v1_ArchiveRequest_Kind_##name
#define STATE(name) sluice_v1_ArchivePack_State_##name

static void ask(struct sim_node *n, unsigned kind, const char *name, sluice_v1_ArchiveResponse *ret)
{
    sluice_v1_ArchiveRequest request = { .kind = kind };
    char why[BUCKET_WHY_BYTES];

    snprintf(request.name, sizeof request.name, "%s", name);
    if (archiver_answer(n->archiver, &request, ret, why) < 0)
        violation("node %u refuses a request about %s: %s", number_of(n), name, why);
}

/* A node may not have read a recent pack since it was lost, or an upload since it was damaged. */
void archive_check_end(struct sim_node *n)
{
    static sluice_v1_ArchiveResponse list, answer;
    uint64_t archived, end;

    while (pthread_mutex_trylock(&n->archiver->stub_lock) != 0) /* the operator is no fiber */
        sim_step();
    pthread_mutex_unlock(&n->archiver->stub_lock);
    /* The node may not have listed the pack that was recorded last. */
    archived = MIN(n->c->engine->begins.archived, archive_status(n)->safe_index);
    end = archive_beginning() - 1;
    ask(n, KIND(LIST), "", &list);
    for (const sluice_v1_ArchivePack *p = list.packs; p < list.packs + list.packs_count; p++) {
        if (p->state != STATE(VERIFIED) || p->is_recent || p->last <= end)
            continue;
        ask(n, KIND(VERIFY), p->name, &answer);
        if (answer.packs_count == 1 && answer.packs[0].state == STATE(VERIFIED) &&
            p->first <= end + 1)
            end = p->last;
        if (p->last == end && chance(20)) {
            ask(n, KIND(FETCH), p->name, &answer);
            accept_note_fetch(p->first, p->last);
        }
    }
    if (end < archived && list.packs_count < pb_arraysize(sluice_v1_ArchiveResponse, packs))
        violation("node %u verifies the archive only up to entry %" PRIu64, number_of(n), end);
    HOLDINGS_EACH (k) {
        if (k->form != HOLDING_OBJECTS)
            continue;
        ask(n, KIND(VERIFY), k->folder, &answer);
        if (answer.problem[0] != '\0')
            violation("node %u verifies the bucket: %s", number_of(n), answer.problem);
    }
}
