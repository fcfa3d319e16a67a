/*
 * upload.c - packs segments in memory, adds the state before them, and writes them to the bucket.
 *
 * The state lets a restore begin with any pack. It is folded from the records, like the log's base
 * (forget.c), beginning with the nearest state that is known.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "archiver/archiver_private.h"
#include "base/job/budget.h"
#include "cluster/disk/base.h"
#include "cluster/read/pack_segments.h"
#include "cluster/read/sealed.h"
#include "cluster/disk/tiers.h"
#include "cluster/snapshot/checkpoint.h"

struct upload {
    struct archiver *a;
    struct disk *disk;
    struct sealed_list segments;
    uint64_t first, last; /* that it has packed, also after a failure */
    bool joins;           /* it takes the segments from the bucket's other packs */
    bool accepts_offers;  /* it may take stripes from the segments' indexes */
    struct buffer pack;
    struct catalog_object object;
};

static bool has_record(const struct sealed_segment *s, uint64_t index)
{
    return s->first <= index && index < s->next;
}

/* --- the state -------------------------------------------------------------------------------- */

/* After a failure, the state is that of an empty log. */
static int state_take(struct cluster_checkpoint *k, const void *bytes, size_t n, uint64_t index)
{
    if (bytes != NULL && checkpoint_decode(bytes, n, k) == 0 && k->message.index == index)
        return 0;
    memset(k, 0, sizeof *k);
    return -EILSEQ;
}

static void state_from_base(struct upload *u)
{
    struct log_base base;

    if (base_read(u->disk, &base) < 0)
        return;
    if (base.at.index < u->first && base.at.index > u->a->state->message.index)
        (void)state_take(u->a->state, base.state, base.bytes, base.at.index);
    free(base.state);
}

/* From the last pack in the bucket that is nearer than the state which we have. */
static void state_from_bucket(struct upload *u)
{
    struct archiver *a = u->a;
    int e = -ENOENT;

    for (size_t i = a->catalog.n, tries = 0; e < 0 && tries < 3 && i-- > 0;) {
        const struct catalog_object *o = &a->catalog.at[i];
        struct object_reader r;
        void *bytes = NULL;
        size_t n = 0;

        if (o->first > u->first || o->first - 1 <= a->state->message.index || !catalog_is_good(o))
            continue;
        tries++;
        e = object_open(&r, a->bucket, &a->call, a->access->ring, o)
                ?: object_read_base(&r, &bytes, &n);
        e = e ?: state_take(a->state, bytes, n, o->first - 1);
        object_close(&r);
        free(bytes);
    }
}

/* From the stubs of another bucket, from which the log is being copied. */
static void state_from_stubs(struct upload *u)
{
    for (size_t i = u->segments.n; i-- > 0;) {
        const struct sealed_segment *s = &u->segments.at[i];
        const struct pack_section *section;
        char error[PACK_ERROR_BYTES];
        struct sealed_pack p;
        void *bytes = NULL;

        if (s->first > u->first || s->first - 1 <= u->a->state->message.index ||
            s->tier != SEALED_COLD || sealed_pack_open(disk_real_dir(u->disk), s, true, &p) < 0)
            continue;
        section = pack_section_of(p.pack, s->first, CATALOG_BASE_SECTION);
        if (section != NULL && pack_read_section(p.pack, &p.source, section, &bytes, error) == 0)
            (void)state_take(u->a->state, bytes, section->extent.plain_bytes, s->first - 1);
        sealed_pack_close(&p);
        free(bytes);
    }
}

/* The state may be from a pack that another node has begun inside this segment. */
static int state_fold(struct upload *u, const struct sealed_segment *s)
{
    struct cluster_checkpoint *k = u->a->state;
    const uint64_t folded = k->message.index;
    struct log_record record = { 0 };
    struct sealed_walk w;
    const void *payload;
    uint64_t offset;
    int e = sealed_walk_open(&w, disk_real_dir(u->disk), s, false);

    while (e == 0 && (e = sealed_walk_next(&w, &record, &payload, &offset)) == 1)
        e = job_stops(&u->a->job)    ? -ECANCELED
            : record.index <= folded ? 0
                                     : checkpoint_fold(&u->a->app, k, &record, payload);
    k->message.index = record.index;
    k->message.term = record.term;
    k->message.record_time_ns = record.time_ns;
    memcpy(k->message.digest, w.digest, SHA256_BYTES);
    sealed_walk_close(&w);
    if (e < 0)
        memset(k, 0, sizeof *k);
    return e;
}

/* Folds the segments before `end`. */
static int state_advance(struct upload *u, uint64_t end)
{
    const sluice_v1_Checkpoint *m = &u->a->state->message;
    int e = 0;

    for (size_t i = 0; e == 0 && i < u->segments.n && m->index + 1 < end; i++) {
        if (has_record(&u->segments.at[i], m->index + 1))
            e = sealed_list_expand(&u->segments, disk_real_dir(u->disk), i);
        if (e == 0 && has_record(&u->segments.at[i], m->index + 1))
            e = state_fold(u, &u->segments.at[i]);
    }
    return e < 0 ? e : m->index + 1 == end ? 0 : -ENODATA;
}

/* A failover may have cut the records from which the state was folded. */
static bool state_is_of_log(const struct upload *u)
{
    const sluice_v1_Checkpoint *m = &u->a->state->message;
    uint8_t digest[SHA256_BYTES];

    return m->index == 0 || (log_digest_before(u->disk, m->index + 1, digest) == 0 &&
                             memcmp(digest, m->digest, sizeof digest) == 0);
}

static int state_find(struct upload *u)
{
    struct cluster_checkpoint *k = u->a->state;

    if (k->message.index >= u->first || !state_is_of_log(u))
        memset(k, 0, sizeof *k);
    state_from_base(u);
    state_from_bucket(u);
    state_from_stubs(u);
    return state_advance(u, u->first);
}

static int state_add(struct upload *u, struct pack_writer *w)
{
    struct cluster_checkpoint *k = u->a->state;
    uint8_t *bytes = malloc(CHECKPOINT_BYTES_MAX);
    size_t n;
    int e = bytes != NULL ? checkpoint_encode(k, bytes, &n) : -ENOMEM;

    for (size_t i = 0; i < BLOCK_TYPES; i++)
        u->object.total += k->message.events_by_type[i];
    e = e ?: pack_writer_section(w, u->first, CATALOG_BASE_SECTION, bytes, n);
    free(bytes);
    return e;
}

/* --- the pack --------------------------------------------------------------------------------- */

static bool goes_on(void *arg, uint64_t bytes)
{
    job_progress(arg);
    return !job_stops(arg);
}

/* Of the bucket's packs with that record, the one that ends last. It may await its removal. */
static const struct catalog_object *source_of(const struct catalog *c, uint64_t index)
{
    const struct catalog_object *best = NULL;

    CATALOG_EACH (o, c) {
        if (o->first <= index && index <= o->last && o->has[CATALOG_PACK] && !o->has[CATALOG_BAD] &&
            !o->has[CATALOG_CUT] && !o->has[CATALOG_LOST] && (best == NULL || o->last > best->last))
            best = o;
    }
    return best;
}

static bool has_sources(const struct catalog *c, uint64_t first, uint64_t last)
{
    for (const struct catalog_object *o; first <= last && (o = source_of(c, first)) != NULL;)
        first = o->last + 1;
    return first > last;
}

static int join_sources(struct upload *u, struct pack_writer *w, uint64_t last,
                        char error[PACK_ERROR_BYTES])
{
    struct archiver *a = u->a;
    int e = 0;

    for (u->last = u->first - 1; e == 0 && u->last < last;) {
        const struct catalog_object *o = source_of(&a->catalog, u->last + 1);
        struct bucket_call call = { .stop = a->call.stop };
        struct object_reader r;

        e = object_open(&r, a->bucket, &call, a->access->ring, o) ?: object_verify(&r, UINT64_MAX);
        if (e == -EILSEQ)
            atomic_store(&a->access->suspect, o->first);
        while (e == 0 && u->last < MIN(last, o->last)) {
            const struct pack_segment *s = pack_segment_of(r.pack, u->last + 1);

            e = s->range.first == u->last + 1 && s->range.last <= last
                    ? pack_writer_copy(w, r.pack, &r.source, s)
                    : FAIL(&call, -ERANGE, "%s has other segments", r.object.name);
            u->last = s->range.last;
        }
        if (e < 0 && call.why[0] != '\0')
            snprintf(error, PACK_ERROR_BYTES, "%s", call.why);
        object_close(&r);
        job_progress(&a->job);
    }
    return e < 0 ? -EIO : 0;
}

/* A replacement may lack the state: a restore to a later point does not need it. */
static int pack_make(struct upload *u, const struct archive_action *action,
                     char error[PACK_ERROR_BYTES])
{
    struct archiver *a = u->a;
    const struct byte_sink sink = byte_sink_memory(&u->pack);
    const int state = state_find(u);
    struct pack_writer *w = NULL;
    struct pack_range range;
    int e = state == -ENODATA || action->heals ? 0 : state;

    e = e ?: pack_writer_open(&w, &sink, cluster_hash_key(a->cluster), a->access->ring, error);
    if (e == 0)
        pack_writer_use_stripes(w, PACK_STRIPE_EVENTS_MIN);
    if (e == 0 && u->accepts_offers)
        pack_writer_accept_offers(w);
    /* A replacement should not end a little before the damaged pack does. */
    if (e == 0)
        e = u->joins ? join_sources(u, w, action->last, error)
                     : pack_segments(w, u->disk, u->first, action->last,
                                     a->facts.pack_bytes * (action->heals ? 2 : 1), goes_on,
                                     &a->job, &u->last);
    if (e == 0 && u->last < u->first)
        e = -ENOENT;
    if (e == 0 && state == 0 && u->first > 1)
        e = state_add(u, w);
    e = e ?: pack_writer_finish(w, &range);
    pack_writer_close(w);
    if (e < 0)
        return e;
    u->object.first = range.first;
    u->object.last = range.last;
    u->object.time_s = range.last_time_ns / NS_PER_S;
    u->object.events = range.events;
    u->object.total += range.events;
    memcpy(u->object.digest, range.after, sizeof u->object.digest);
    u->object.is_recent =
        action->kind == UPLOAD_RECENT ||
        (action->kind == UPLOAD_IF_DUE &&
         !archive_plan_is_due(&a->facts, u->pack.bytes, range.events, u->object.time_s));
    return 0;
}

/* The recent packs that a bad pack has replaced may still be there. A part of its records is not
 * uploaded, because the loss of the rest could then not be accepted. Returns `failure` if so. */
static int pack_again(struct upload *u, struct archive_action action, uint64_t last, int failure,
                      char error[PACK_ERROR_BYTES])
{
    struct bucket_call call = { .stop = u->a->call.stop };
    int e;

    action.last = MIN(action.last, last);
    if (tiers_hole_at(action.first) != NULL || !has_sources(&u->a->catalog, u->first, action.last))
        return failure;
    u->joins = true;
    u->pack.bytes = 0;
    e = pack_make(u, &action, error);
    if (e == 0 && archiver_compare(u->a, &call, &u->object) == -EXDEV)
        e = text_fail(error, PACK_ERROR_BYTES, -EIO, "%s", call.why);
    return e;
}

/* A replacement takes no stripe from an index, which may be what was wrong with the bad pack. */
static int pack_first(struct upload *u, const struct archive_action *action,
                      char error[PACK_ERROR_BYTES])
{
    int e;

    u->accepts_offers = !action->heals;
    e = pack_make(u, action, error);
    if (e != -EILSEQ || !u->accepts_offers)
        return e;
    u->accepts_offers = false;
    u->pack.bytes = u->object.total = 0;
    error[0] = '\0';
    return pack_make(u, action, error);
}

/* A gap is filled through stubs, and one of their packs may be frozen, missing or damaged. Then the
 * new pack ends in front of that one. */
static int pack_readable(struct upload *u, struct archive_action action,
                         char error[PACK_ERROR_BYTES])
{
    int e = pack_first(u, &action, error);
    const uint64_t failed = u->last + 1;

    if (!action.heals || (e != -EILSEQ && (e != -EREMOTEIO || !tiers_error_is_of_pack())))
        return e;
    for (const struct sealed_segment *s = u->segments.at; s < u->segments.at + u->segments.n; s++) {
        if (s->tier != SEALED_COLD || failed < s->first || failed >= s->next)
            continue;
        if (s->pack.first > u->first) {
            action.last = s->pack.first - 1;
            u->pack.bytes = 0;
            return pack_make(u, &action, error);
        }
        const uint64_t last = s->pack.last; /* pack_again() may move the list */

        e = pack_again(u, action, last, e, error);
        u->a->loop.unreadable = e < 0 ? last : 0;
        break;
    }
    return e;
}

/* A node may still read records whose loss was accepted since its last list. The log tells of a
 * loss before a stub does. Returns 1 if the pack has such records, and their hole was written in
 * its place. */
static int keep_hole(struct upload *u)
{
    struct archiver *a = u->a;
    const struct catalog_object *hole;
    struct cluster_tiers t;
    struct catalog c;
    int e;

    if (cluster_tiers(a->cluster, &t) == 0 && t.lost < u->object.first)
        return 0;
    e = catalog_list(&c, a->bucket, &a->call, 0);
    hole = catalog_hole_in(&c, u->object.first, u->object.last);
    if (hole != NULL) {
        atomic_store(&a->is_stale, true);
        e = archiver_write_hole(a, &a->call, hole->first, hole->last) ?: 1;
    }
    catalog_fini(&c);
    return e;
}

int archiver_upload(struct archiver *a, const struct archive_action *action)
{
    struct upload u = { a, .first = action->first,
                        .object = { .node = a->facts.node, .copy = action->copy } };
    struct archive_action whole = *action;
    char error[PACK_ERROR_BYTES] = "";
    struct reservation memory;
    const struct tiers_hole *hole;
    /* The other nodes may have got their keys since this one started. */
    int e = a->access->ring == NULL ? catalog_check_keyless(a->bucket, &a->call) : 0;

    e = e ?: archiver_open_log(a, &a->call, &u.disk);
    if (e < 0)
        return e;
    a->state = a->state != NULL ? a->state : calloc(1, sizeof *a->state);
    e = a->state != NULL ? sealed_list_read_brief(&u.segments, disk_real_dir(u.disk)) : -ENOMEM;
    e = e ?: sealed_list_expand_at(&u.segments, disk_real_dir(u.disk), action->first);
    /* Retention may have moved the log's beginning into a segment, and a gap between the packs of
     * other nodes may begin and end inside one. */
    for (const struct sealed_segment *s = u.segments.at; s < u.segments.at + u.segments.n; s++) {
        if (!has_record(s, action->first))
            continue;
        u.first = s->first;
        if (action->heals && s->tier != SEALED_COLD && s->next - 1 <= a->facts.settled)
            whole.last = MAX(whole.last, s->next - 1);
    }
    /* A pack ends with the segment that fills it, and a replacement may be twice as large. */
    budget_take(&memory, BUDGET_ARCHIVE, a->facts.pack_bytes / 2 * (action->heals ? 5 : 3),
                a->call.stop);
    e = e ?: pack_readable(&u, whole, error);
    budget_shrink(&memory, u.pack.bytes); /* the upload may take long */
    if (a->loop.unreadable != 0 && (hole = tiers_hole_at(action->first)) != NULL)
        e = archiver_write_hole(a, &a->call, hole->first, hole->last) ?: 1;
    else if (e < 0)
        FAIL(&a->call, e, "cannot pack the records from %" PRIu64 " on for the bucket: %s", u.first,
             error[0] != '\0' && e != -EREMOTEIO ? error
             : e == -EILSEQ                      ? "they are damaged"
                                                 : tiers_strerror(e));
    else if (action->heals)
        e = keep_hole(&u);
    e = e ?: catalog_write(a->bucket, &a->call, &u.object, CATALOG_PACK, u.pack.data, u.pack.bytes);
    if (e == 0)
        a->uploaded_bytes += u.pack.bytes;
    free(u.pack.data);
    budget_release(&memory);
    /* Now, while the segments are here. */
    if (e == 0 && !action->heals)
        (void)state_advance(&u, u.object.last + 1);
    sealed_list_fini(&u.segments);
    u.disk->ops->fini(u.disk);
    return e < 0 ? e : 0;
}
