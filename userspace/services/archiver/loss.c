/*
 * loss.c - an operator gives up a pack of which no copy is left.
 *
 *   1. The bucket gets the pack's tail from this node's stub, and then the mark. From then on, the
 *      pack counts as a good one that is frozen for ever. A failure before that gives up nothing.
 *   2. An entry of the log makes all nodes ask the archive about the events up to the pack's end,
 *      so that no node calls one of the pack's events a duplicate from its own memory. A leader
 *      that finds a mark without the entry adds it.
 *   3. Only then does each node's archiver write a stub by which its readers know the hole.
 *
 * Nodes with different segments upload packs that overlap. A mark makes all packs with its records
 * void, so bad ones are checked and given up together. Records that a good pack has are not given
 * up: each remaining part of the bad pack gets a name, a tail and a mark, as if it had been a pack.
 *
 * No step does harm without the later ones, and all may be repeated. A pack with the same records
 * that another node uploads meanwhile does not count (catalog.c), and is removed.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archiver/archiver_private.h"
#include "base/alloc.h"
#include "base/report.h"
#include "cluster/pack/pack_writer.h"
#include "cluster/read/sealed.h"
#include "cluster/wire/peer_frame.h"

#define ANSWER_NS (5 * NS_PER_S)
#define STUBS_NS  (60 * NS_PER_S) /* for step 3 */
#define POLL_NS   (100 * NS_PER_MS)

/* Records of one bad pack that no good pack has. */
struct hole {
    struct catalog_object object;
    struct pack_range range;
    uint64_t pack_first;
    bool is_part;
    struct buffer outline; /* of a part: a pack with empty frames */
};

struct loss {
    struct archiver *a;
    struct bucket_call *call;
    struct object_reader reader; /* has the tail in memory */
    struct catalog_object object;
    struct locator place;
    struct bucket *bucket; /* that is being searched */
    struct bucket_object version;
    struct catalog all;    /* the packs to give up, in their order; the reader has one of them */
    struct catalog listed; /* the bucket's */
    struct hole *hole;
    size_t holes, holes_room;
    bool is_damaged;
    uint16_t copy;  /* the highest one among the packs with its records */
    uint64_t entry; /* of the log, which tells of the loss */
    int members;
    sluice_v1_Member member[CLUSTER_MEMBERS_MAX];
    sluice_v1_NodeReply reply[CLUSTER_MEMBERS_MAX], stub;
};

static int read_version(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    struct loss *l = arg;

    return bucket_read(l->bucket, l->call, &l->version, buf, bytes, offset);
}

/* The stub has all but the frames, so only they count. One garbled read proves nothing. */
static int read_frames(struct loss *l)
{
    const struct pack *p = l->reader.pack;
    const struct byte_source from = { read_version, l, p->bytes, l->version.name };
    const struct pack_record *records;
    char error[PACK_ERROR_BYTES];
    struct unpacker *u = NULL;
    int e = unpacker_open(&u) < 0 ? FAIL(l->call, -ENOMEM, "there is no memory") : 0;

    for (const struct pack_frame *f = p->frame; e == 0 && f < p->frame + p->frames; f++) {
        if (pack_read_frame(p, &from, f, u, &records, error) < 0)
            e = pack_read_frame(p, &from, f, u, &records, error);
    }
    unpacker_close(u);
    return e;
}

/* Returns 0 if this version of the object cannot be read, now or later. */
static int check_version(void *arg, const struct bucket_object *version)
{
    struct loss *l = arg;
    int e;

    if (version->is_delete_marker || strcmp(version->name, l->place.object.name) != 0)
        return 0;
    l->version = *version;
    e = bucket_stat(l->bucket, l->call, &l->version) ?: read_frames(l);
    l->is_damaged |= e == -EILSEQ;
    if (e == 0 || e == -ENOMEDIUM)
        return FAIL(l->call, -EEXIST, "%s %s: run `sluice archive %s %" PRIu64 "`", version->name,
                    e == 0 ? "can be read" : "is frozen, and not lost", e == 0 ? "verify" : "fetch",
                    l->object.first);
    return e == -EILSEQ || e == -ENOENT || (e == -ENOTSUP && version->version[0] != '\0') ? 0 : e;
}

/* The stub may be that of an earlier object of this name. */
static int check_other_bytes(struct loss *l)
{
    struct object_reader r;
    const int e = object_open(&r, l->bucket, l->call, l->a->access->ring, &l->object)
                      ?: object_verify(&r, UINT64_MAX);

    object_close(&r);
    if (e == 0)
        return FAIL(l->call, -EEXIST, "%s can be read: run `sluice archive verify %" PRIu64 "`",
                    l->place.object.name, l->object.first);
    return e == -EILSEQ || e == -ENOENT ? 0 : e;
}

/* Does that pack have a record to give up, which retention still keeps? */
static bool reaches_hole(const struct loss *l, const struct catalog_object *o)
{
    for (size_t i = 0; i < l->holes; i++) {
        if (o->first <= l->hole[i].range.last && o->last >= l->hole[i].range.first)
            return o->last >= cluster_first_index(l->a->cluster);
    }
    return false;
}

/* A failover marks the packs that it cuts, but the log may go on with their records after all. */
static bool is_wrongly_cut(const struct loss *l, const struct catalog_object *o)
{
    struct bucket_call call = { .stop = l->call->stop };

    if (!o->has[CATALOG_CUT] || !o->has[CATALOG_PACK] || o->has[CATALOG_BAD] || o->is_given_up ||
        catalog_find(&l->all, o) != NULL || !reaches_hole(l, o))
        return false;
    return o->last == l->object.last ? memcmp(o->digest, l->object.digest, sizeof o->digest) == 0
                                     : archiver_compare_old(l->a, &call, o) == 0;
}

/* A directory that is not mounted has lost nothing. A pack that awaits its removal is a copy. */
static int check_bucket(struct loss *l, struct bucket *b)
{
    const struct bucket_listing versions = { l->place.object.name, NULL, true, check_version, l };
    struct bucket_object newest = l->place.object;
    char name[BUCKET_NAME_BYTES];
    struct catalog c = { 0 };
    int e = catalog_read_owner(b, l->call, (uint8_t[16]){ 0 });

    if (e == -ENOENT)
        FAIL(l->call, e, "%s has no archive now: mount it, or put it back", bucket_url(b));
    l->bucket = b;
    newest.version[0] = '\0';
    e = e ?: check_version(l, &newest);
    if (e == 0 && l->place.object.version[0] != '\0')
        e = check_version(l, &l->place.object);
    if (e == 0 && b == l->a->bucket && l->a->features.versions)
        e = bucket_list(b, l->call, &versions);
    e = e ?: check_other_bytes(l) ?: catalog_list_all(&c, b, l->call, 0);
    CATALOG_EACH (o, &c) {
        if (o->first > l->object.last || o->last < l->object.first)
            continue;
        catalog_name(o, CATALOG_PACK, name);
        l->copy = MAX(l->copy, o->copy);
        if (e == 0 && o->has[CATALOG_PACK] && !o->has[CATALOG_BAD] && !o->has[CATALOG_CUT] &&
            !o->is_given_up && catalog_find(&l->all, o) == NULL && reaches_hole(l, o))
            e = FAIL(l->call, -EEXIST,
                     "%.150s/%s has records of that pack, which a restore would bring back%s",
                     bucket_url(b), name,
                     o->is_recent
                         ? ". The leader repairs it if recent packs have them all. If not, "
                           "move those to DIR/packs, where `sluice query --dir DIR` reads "
                           "them"
                         : "");
        if (e == 0 && is_wrongly_cut(l, o)) {
            catalog_name(o, CATALOG_CUT, name);
            e = FAIL(l->call, -EEXIST,
                     "a pack that is marked as cut has these very records: remove %.150s/%s",
                     bucket_url(b), name);
        }
    }
    catalog_fini(&c);
    return e;
}

/* Reads the pack as this node's readers do, through the stub and the cache. Returns 1 if all its
 * bytes are good, 0, or -ENOMEM. */
static int read_cached(struct loss *l, int dir, const struct sealed_segment *s, uint8_t *ret)
{
    const struct pack *p = l->reader.pack;
    const struct byte_source copy = byte_source_memory(ret, p->bytes, l->place.object.name);
    const uint64_t end = p->sections_offset;
    char error[PACK_ERROR_BYTES];
    struct sealed_pack stub;
    int e = sealed_pack_open(dir, s, true, &stub);

    if (e == 0) {
        e = byte_source_read(&stub.source, ret, end, 0)
                ?: byte_source_read(&l->reader.source, ret + end, p->bytes - end, end);
        sealed_pack_close(&stub);
    }
    e = e ?: pack_verify(p, &copy, error);
    return e == -ENOMEM ? e : e == 0;
}

/* The cache may drop the last copy at any time, so that is uploaded here and now. */
static int check_cache(struct loss *l)
{
    struct archiver *a = l->a;
    const uint64_t bytes = l->reader.pack->bytes;
    struct catalog_object o = l->object;
    struct sealed_list list = { 0 };
    uint8_t *pack;
    struct disk *d;
    int e = archiver_open_log(a, l->call, &d);

    if (e < 0)
        return e;
    pack = malloc(bytes);
    e = pack != NULL ? sealed_list_read_brief(&list, disk_real_dir(d)) : -ENOMEM;
    for (size_t i = 0; e == 0 && i < list.n; i++) {
        if (list.at[i].tier == SEALED_COLD && list.at[i].pack.first == o.first &&
            (i == 0 || list.at[i - 1].pack.first != o.first))
            e = read_cached(l, disk_real_dir(d), &list.at[i], pack);
    }
    sealed_list_fini(&list);
    d->ops->fini(d);
    o.node = (uint16_t)a->config->node.id;
    o.copy = (uint16_t)(MAX(l->copy, o.copy) + 1u);
    o.is_recent = false;
    if (e < 0)
        FAIL(l->call, e, "this node cannot look for a copy of its own: %s", strerror(-e));
    if (e > 0) {
        e = catalog_write(a->bucket, l->call, &o, CATALOG_PACK, pack, bytes)
                ?: FAIL(l->call, -EEXIST,
                        "this node still had that pack in its cache, and has uploaded it again");
        atomic_store(&a->access->suspect, o.first);
        atomic_store(&a->is_stale, true);
        job_wake(&a->job);
    }
    free(pack);
    return e;
}

/* Asks a member for its stub of the pack with that record. -ENOENT: it has none. */
static int ask_stub(struct loss *l, int i, uint64_t record, struct locator *ret)
{
    struct cluster *c = l->a->cluster;
    const sluice_v1_NodeRequest request = {
        .which_body = sluice_v1_NodeRequest_stub_tag,
        .body.stub = { .epoch = cluster_epoch(c, 0), .first = record },
    };
    const sluice_v1_StubPiece *piece = &l->stub.stub;
    char text[STUB_LOCATOR_BYTES];
    const int e = cluster_ask_node(c, (uint16_t)l->member[i].node, &request, ANSWER_NS, &l->stub);

    snprintf(text, sizeof text, "%.*s", (int)piece->data.size, (const char *)piece->data.bytes);
    return e ?: locator_read(text, ret);
}

static int check_members(struct loss *l, uint64_t last)
{
    for (int i = 0; i < l->members; i++) {
        const uint32_t node = l->member[i].node;
        const uint64_t first = l->reply[i].status.first_index;
        struct locator place = { 0 };
        const int e = l->reply[i].has_status ? ask_stub(l, i, last, &place) : -EHOSTDOWN;

        if (e < 0 && e != -ENOENT)
            return FAIL(l->call, -EHOSTDOWN,
                        "node %" PRIu32 " does not say whether it has a copy (%s): bring it back, "
                        "or remove it from the cluster",
                        node, strerror(-e));
        if (first <= last || place.fetched_until_s != 0)
            return FAIL(l->call, -EEXIST,
                        "node %" PRIu32 " still has records of that pack, and uploads them again%s",
                        node, first > last ? " when it leads" : "");
    }
    return 0;
}

/* A failover could cut an entry that the other region lacks. */
static bool knows(struct loss *l, int i, uint64_t record)
{
    const sluice_v1_NodeRequest status = { .which_body = sluice_v1_NodeRequest_status_tag };
    struct locator place;

    return cluster_ask_node(l->a->cluster, (uint16_t)l->member[i].node, &status, ANSWER_NS,
                            &l->reply[i]) == 0 &&
           l->reply[i].status.applied_index >= l->entry && ask_stub(l, i, record, &place) == 0 &&
           place.object.thaw == BUCKET_LOST;
}

static int await_members(struct loss *l, uint64_t record)
{
    const uint64_t end_ns = clock_monotonic_ns() + STUBS_NS;

    for (int i = 0; i < l->members; i++) {
        while (!knows(l, i, record)) {
            if (clock_monotonic_ns() > end_ns || *l->call->stop)
                return FAIL(l->call, -ETIMEDOUT,
                            "the loss is accepted, but node %" PRIu32 " does not know yet: repeat "
                            "the command before you send those events again",
                            l->member[i].node);
            (void)nanosleep(&(struct timespec){ .tv_nsec = POLL_NS }, NULL);
        }
    }
    return 0;
}

static int commit_entry(struct archiver *a, struct bucket_call *call, uint64_t last, uint64_t *ret)
{
    sluice_v1_Begins b = { .lost = last, .reason = "a pack is lost" };
    char sentence[LOG_ERROR_BYTES] = "";
    int64_t index;

    snprintf(b.actor, sizeof b.actor, "node %u", a->config->node.id);
    index = cluster_begins(a->cluster, cluster_epoch(a->cluster, 0), &b, sentence);
    if (index < 0)
        return FAIL(call, (int)index,
                    "the pack is given up, but the log cannot record that yet: %s",
                    sentence[0] != '\0' ? sentence : strerror((int)-index));
    (void)cluster_wait(a->cluster, *ret = (uint64_t)index, ANSWER_NS);
    return 0;
}

int archiver_repeat_loss(struct archiver *a)
{
    uint64_t last = 0;

    CATALOG_EACH (o, &a->catalog) {
        last = o->has[CATALOG_LOST] && o->last >= a->facts.first ? o->last : last;
    }
    return a->facts.leads && last > a->facts.lost
               ? commit_entry(a, &a->call, last, &(uint64_t){ 0 })
               : 0;
}

int archiver_write_hole(struct archiver *a, struct bucket_call *call, uint64_t first, uint64_t last)
{
    struct catalog_object o;
    struct object_reader r;
    struct locator place;
    int e = archiver_open_stub(a, call, first, &r, &o, &place);

    /* A repair may have come between, and its pack may have more records. */
    if (e == 0 && (o.first != first || o.last != last))
        e = FAIL(call, -EAGAIN,
                 "this node's stub of record %" PRIu64 " is that of another pack now", last);
    e = e ?: object_keep_tail(&r, a->access->ring, &o, true);
    e = e ?: catalog_write_lost(a->bucket, call, &o, r.object.bytes);
    object_close(&r);
    return e;
}

/* A name that lacks the total makes the shared events too few, and never too many. */
uint64_t archiver_events_after(const struct catalog_object *before, const struct catalog_object *o)
{
    const uint64_t earlier = o->total - o->events;

    if (before == NULL || before->last < o->first || earlier == 0 || before->total < earlier)
        return o->events;
    return o->events - MIN(before->total - earlier, o->events);
}

static int open_pack(struct loss *l, uint64_t index)
{
    object_close(&l->reader);
    return archiver_open_stub(l->a, l->call, index, &l->reader, &l->object, &l->place);
}

/* Is that a recorded pack of the bucket which is intact or frozen? Then *ret gets its range. Any
 * other pack with records of a hole has to pass the checks, so an error gives up nothing. */
static bool is_sound(struct loss *l, const struct catalog_object *name, struct pack_range *ret)
{
    const struct catalog_object *o = catalog_find(&l->listed, name);
    struct object_reader r;
    struct cluster_tiers t;
    int e;

    if (o == NULL || !catalog_is_good(o) || o->is_recent || o->has[CATALOG_LOST] ||
        cluster_tiers(l->a->cluster, &t) < 0 || o->last > t.archived)
        return false;
    e = object_open(&r, l->a->bucket, l->call, l->a->access->ring, o);
    if (e == 0 && r.object.thaw == BUCKET_READABLE)
        e = object_verify(&r, OBJECT_ALL_SUMS);
    if (e == 0)
        *ret = r.pack->range;
    object_close(&r);
    return e == 0;
}

/* The events before a pack, or -1 if its name lacks the total. */
static int64_t events_before(const struct catalog_object *o)
{
    return o->first == 1 || o->total > o->events ? (int64_t)(o->total - o->events) : -1;
}

static int64_t events_through(const struct catalog_object *o)
{
    return events_before(o) >= 0 ? (int64_t)o->total : -1;
}

/* Adds a hole in the open pack. `before` and `through` count the log's events up to its ends. */
static int add_hole(struct loss *l, struct pack_range range, int64_t before, int64_t through)
{
    const bool is_counted = before >= 0 && through >= before;
    const struct pack *p = l->reader.pack;
    char error[PACK_ERROR_BYTES];
    struct pack_writer *w = NULL;
    struct byte_sink sink;
    struct hole *h;
    int e;

    if (!ALLOC_GROW(l->hole, l->holes_room, l->holes + 1))
        return FAIL(l->call, -ENOMEM, "there is no memory");
    h = &l->hole[l->holes++];
    *h = (struct hole){ l->object, range, l->object.first,
                        .is_part = range.first > p->range.first || range.last < p->range.last };
    if (!h->is_part)
        return 0;
    sink = byte_sink_memory(&h->outline);
    range.events = is_counted ? (uint64_t)(through - before) : range.events;
    e = pack_writer_open(&w, &sink, p->hash_key, l->a->access->ring, error);
    e = e ?: pack_writer_outline(w, p, &l->reader.source, &range);
    e = e ?: pack_writer_finish(w, &h->range);
    pack_writer_close(w);
    h->object.first = range.first;
    h->object.last = range.last;
    h->object.time_s = h->range.last_time_ns / NS_PER_S;
    h->object.events = h->range.events;
    h->object.total = is_counted ? (uint64_t)through : h->range.events;
    memcpy(h->object.digest, range.after, sizeof h->object.digest);
    return e < 0 ? FAIL(l->call, e, "%s", error) : 0;
}

/* Adds the parts of the open pack that no sound pack has. */
static int find_holes(struct loss *l)
{
    struct pack_range rest = l->reader.pack->range, good;
    int64_t before = events_before(&l->object);
    int e = 0;

    CATALOG_EACH (o, &l->listed) {
        struct pack_range part = rest;

        if (o->first > rest.last || o->last < rest.first || catalog_find(&l->all, o) != NULL ||
            !is_sound(l, o, &good))
            continue;
        part.last = good.first - 1;
        part.last_time_ns = good.first_time_ns;
        memcpy(part.after, good.before, SHA256_BYTES);
        if (part.first <= part.last)
            e = add_hole(l, part, before, events_before(o));
        if (e < 0 || good.last >= rest.last)
            return e;
        rest.first = good.last + 1;
        rest.first_time_ns = good.last_time_ns;
        memcpy(rest.before, good.after, SHA256_BYTES);
        before = events_through(o);
    }
    return add_hole(l, rest, before, events_through(&l->object));
}

static bool is_bad_neighbour(struct loss *l)
{
    return l->object.last >= cluster_first_index(l->a->cluster) &&
           !is_sound(l, &l->object, &(struct pack_range){ 0 });
}

/* Finds the pack with that record, all bad ones that overlap it or one another, and their holes. */
static int find_packs(struct loss *l, uint64_t record)
{
    struct catalog *c = &l->all;
    uint64_t first, last = 0;
    int e = open_pack(l, record);

    if (e < 0)
        return e;
    if (catalog_list(&l->listed, l->a->bucket, l->call, 0) < 0) /* check_bucket() says why */
        l->listed.n = 0;
    do {
        first = l->object.first;
        e = first > 1 ? open_pack(l, first - 1) : -ENOENT;
    } while (e == 0 && l->object.last >= first && is_bad_neighbour(l));
    e = e == 0 || e == -ENOENT ? open_pack(l, first) : e;
    while (e == 0 && l->object.last > last && (last < record || is_bad_neighbour(l))) {
        if (!ALLOC_GROW(c->at, c->room, c->n + 1))
            return FAIL(l->call, -ENOMEM, "there is no memory");
        last = l->object.last;
        c->at[c->n++] = l->object;
        e = find_holes(l) ?: open_pack(l, last);
    }
    return e;
}

static int sum_up(struct loss *l, sluice_v1_ArchivePack *ret)
{
    if (l->holes == 0)
        return FAIL(l->call, -EEXIST, "other packs have all records of that pack");
    ret->first = l->hole[0].range.first;
    ret->first_ns = l->hole[0].range.first_time_ns;
    for (const struct hole *h = l->hole; h < l->hole + l->holes; h++) {
        ret->last = MAX(ret->last, h->range.last);
        ret->last_ns = MAX(ret->last_ns, h->range.last_time_ns);
        ret->events += archiver_events_after(h > l->hole ? &h[-1].object : NULL, &h->object);
    }
    return 0;
}

static int check_pack(struct loss *l)
{
    struct archiver *a = l->a;
    struct bucket *named;
    int e;

    if (l->place.object.thaw == BUCKET_LOST)
        return 0;
    e = archive_access_bucket(a->access, &l->place, &named, l->call) ?: check_bucket(l, named);
    e = e == 0 && named != a->bucket ? check_bucket(l, a->bucket) : e;
    for (size_t i = 0; e == 0 && i < l->holes; i++)
        e = l->hole[i].pack_first == l->object.first ? check_members(l, l->hole[i].range.last) : 0;
    return e ?: check_cache(l);
}

static int check(struct loss *l, uint64_t record)
{
    struct archiver *a = l->a;
    char why[BUCKET_WHY_BYTES];

    if (bucket_gate(a->bucket) != BUCKET_OPEN)
        return FAIL(l->call, -EROFS, "this node may not write to the bucket: see its status");
    l->members = cluster_members(a->cluster, ANSWER_NS, l->member, l->reply);
    if (l->members <= 0)
        return FAIL(l->call, -EAGAIN, "this node does not know the members of its cluster now");
    CATALOG_EACH (o, &l->all) {
        const int e = open_pack(l, o->first) ?: check_pack(l);

        if (e < 0 && (record < o->first || record > o->last))
            return FAIL(l->call, e, "another pack shares records with that one: %.440s",
                        strcpy(why, l->call->why));
        if (e < 0)
            return e;
    }
    return 0;
}

/* Writes the tail and the mark of a part, unless they exist: nodes may have its stub. */
static int write_part(struct loss *l, struct hole *h)
{
    const struct catalog_object *known = catalog_find(&l->listed, &h->object);
    struct keyring *ring = l->a->access->ring;
    struct object_reader r = { .bucket = l->a->bucket, .call = l->call };
    int e;

    if (known != NULL && known->has[CATALOG_LOST])
        return 0;
    r.object.bytes = h->outline.bytes;
    catalog_name(&h->object, CATALOG_PACK, r.object.name);
    e = object_open_by_tail(&r, ring, &h->object, h->outline.data, h->outline.bytes);
    h->outline.data = NULL; /* the reader has taken it */
    e = e ?: object_keep_tail(&r, ring, &h->object, true);
    e = e ?: catalog_write_lost(r.bucket, l->call, &h->object, r.object.bytes);
    object_close(&r);
    return e;
}

static int give_up(struct loss *l, const sluice_v1_ArchivePack *all)
{
    struct archiver *a = l->a;
    int e = 0;

    for (struct hole *h = l->hole; e == 0 && h < l->hole + l->holes; h++)
        e = h->is_part ? write_part(l, h)
                       : archiver_write_hole(a, l->call, h->range.first, h->range.last);
    if (e == 0)
        report_warn("archive_lost",
                    "the records %" PRIu64 " to %" PRIu64 " are given up, with %" PRIu64 " events",
                    all->first, all->last, all->events);
    /* The entry also makes the other nodes list the bucket at once. */
    e = e ?: commit_entry(a, l->call, all->last, &l->entry);
    atomic_store(&a->is_stale, true);
    job_wake(&a->job);
    for (size_t i = 0; e == 0 && i < l->holes; i++)
        e = await_members(l, l->hole[i].range.last);
    return e;
}

int archiver_accept_loss(struct archiver *a, struct bucket_call *call,
                         const sluice_v1_ArchiveRequest *request, sluice_v1_ArchivePack *ret)
{
    struct loss *l = calloc(1, sizeof *l);
    int e;

    if (l == NULL)
        return FAIL(call, -ENOMEM, "there is no memory");
    l->a = a;
    l->call = call;
    *ret = (sluice_v1_ArchivePack){ 0 };
    e = find_packs(l, request->record) ?: sum_up(l, ret) ?: check(l, request->record);
    ret->state =
        l->is_damaged ? sluice_v1_ArchivePack_State_DAMAGED : sluice_v1_ArchivePack_State_MISSING;
    if (e == 0 && !request->dry_run)
        e = give_up(l, ret);
    for (size_t i = 0; i < l->holes; i++)
        free(l->hole[i].outline.data);
    free(l->hole);
    catalog_fini(&l->listed);
    catalog_fini(&l->all);
    object_close(&l->reader);
    free(l);
    return e;
}
