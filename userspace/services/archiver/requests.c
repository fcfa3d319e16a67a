/*
 * requests.c - answers operators about the archive: its status, its packs, and the commands that
 * verify or fetch one of them.
 */
#include <inttypes.h>
#include <poll.h>
#include <string.h>
#include <sys/param.h>

#include "archiver/archiver_private.h"
#include "archiver/holdings/holdings.h"
#include "base/date.h"
#include "cluster/disk/stub.h"

#define VERIFY_NS_MAX (600 * NS_PER_S)

#define START_NS_MAX  (10 * NS_PER_S)
#define START_POLL_MS 20

#define VERIFY_OBJECTS 200 /* in one request */

#define STATE(name) sluice_v1_ArchivePack_State_##name

#define KIND(name) sluice_v1_ArchiveRequest_Kind_##name

#define COPY(to, from) snprintf(to, sizeof to, "%s", from)

/* With the lock. The list may not have the packs yet that were recorded after it was begun. */
static struct archive_facts listed_facts(const struct archiver *a)
{
    struct archive_facts f = a->facts;

    f.archived = MIN(f.archived, a->listed_archived);
    return f;
}

/* With the lock. The first archived record after `end` that has no stub of this bucket here; 0:
 * there is none. */
static uint64_t first_without_stub(const struct archiver *a, uint64_t end)
{
    end = MAX(end, a->facts.first - 1);

    CATALOG_EACH (o, &a->catalog) {
        if (o->notes.has_stub && o->first <= end + 1)
            end = MAX(end, o->last);
    }
    return a->is_listed && end < a->facts.base ? end + 1 : 0;
}

/* With the lock, for a fenced node. Has the bucket's owner marked or removed a pack whose records
 * have left this disk? A follower cannot tell, because it may have missed a prune. */
static bool is_contested(const struct archiver *a)
{
    uint64_t end = a->facts.first - 1;

    if (!a->is_listed || a->listed_own_head || !a->facts.leads || a->facts.is_moving)
        return false;
    CATALOG_EACH (o, &a->catalog) {
        if (o->notes.has_stub && !o->has[CATALOG_GONE] && o->first <= end + 1)
            end = MAX(end, o->last);
    }
    return end < MIN(a->facts.base, a->stubs_end);
}

/* Packs that overlap are one hole. */
static void add_holes(const struct archiver *a, sluice_v1_ArchiveStatus *ret)
{
    const struct catalog_object *before = NULL;
    sluice_v1_ArchiveHole *h = NULL;

    CATALOG_EACH (o, &a->catalog) {
        const uint64_t events = archiver_events_after(before, o);

        if (!o->has[CATALOG_LOST] || o->last < a->facts.first)
            continue;
        if (before == NULL || before->last < o->first)
            h = ret->holes_count < pb_arraysize(sluice_v1_ArchiveStatus, holes)
                    ? memset(&ret->holes[ret->holes_count++], 0, sizeof *h)
                    : NULL;
        if (h != NULL)
            *h = (sluice_v1_ArchiveHole){ h->first ?: o->first, MAX(h->last, o->last),
                                          h->events + events };
        ret->lost_events += events;
        before = o;
    }
}

/* Chooses the most important note. Pruned events may remain behind a delete marker, which the sweep
 * finds, or in a pack that the catalog still lists. */
static void add_note(const struct archiver *a, sluice_v1_ArchiveStatus *ret)
{
    const bool has_hidden = a->sweep.text[0] != '\0' && a->sweep.is_locked;
    bool has_locked = false;

    CATALOG_EACH (o, &a->catalog)
        has_locked |= o->notes.is_locked && o->has[CATALOG_PACK] && o->last < a->facts.first;
    ret->keeps_pruned = has_hidden || has_locked;
    if (a->move_note[0] != '\0')
        COPY(ret->note, a->move_note);
    else if (has_hidden)
        COPY(ret->note, a->sweep.text);
    else if (has_locked)
        COPY(ret->note, "pruned events remain in packs until their lock ends");
    else
        COPY(ret->note, a->note);
}

uint32_t archiver_chain_checker(const struct archiver *a)
{
    return a->chain.checker ?: a->chain.named;
}

void archiver_status(struct archiver *a, uint64_t events, sluice_v1_ArchiveStatus *ret)
{
    struct archive_coverage c = { 0 };
    struct archive_facts f;
    uint64_t unreadable;
    bool is_stuck = false;

    COPY(ret->url, bucket_url(a->bucket));
    ret->uploaded_bytes = a->uploaded_bytes;
    ret->failures = a->failures;
    pthread_mutex_lock(&a->job.thread.lock);
    ret->is_listed = a->is_listed;
    f = listed_facts(a);
    f.settled = MAX(f.settled, f.kept); /* the pack may end inside a segment of this node */
    ret->is_fenced = bucket_is_fenced(a->bucket);
    ret->is_contested = ret->is_fenced && is_contested(a);
    if (a->is_listed && !ret->is_fenced)
        c = archive_plan_coverage(&f);
    add_holes(a, ret);
    CATALOG_EACH (o, &a->catalog) {
        ret->bucket_bytes += o->bytes;
        ret->pack_bytes += o->notes.has_stub && o->notes.fetched_until_s != 0 ? o->bytes : 0;
        ret->bucket_packs += o->has[CATALOG_PACK];
        if (catalog_is_usable(o) && !o->has[CATALOG_ENTRY] && o->last > a->facts.archived) {
            ret->unverified_packs++;
            is_stuck |= o->notes.seen_ns + VERIFY_NS_MAX < job_now_ns(&a->job);
        }
    }
    if (c.newest != NULL) {
        ret->safe_index = c.newest->last;
        ret->safe_ns = c.newest->time_s * NS_PER_S;
        events = events > c.newest->total ? events - c.newest->total : 0;
    }
    ret->unsafe_events = a->is_listed ? events : 0;
    ret->has_versions = a->features.versions;
    ret->has_encryption = a->features.encryption;
    ret->has_lock = a->features.lock;
    ret->has_classes = a->has_classes;
    ret->missing_index = c.gap_first;
    add_note(a, ret);
    COPY(ret->problem, a->problem);
    unreadable = first_without_stub(a, a->stubs_end);
    if (c.gap_first != 0)
        snprintf(ret->problem, sizeof ret->problem,
                 "the bucket has no good pack of the records %" PRIu64 " to %" PRIu64 ": %.400s",
                 c.gap_first, c.gap_last,
                 a->problem[0] != '\0' ? a->problem
                 : f.is_moving ? "the move from the earlier bucket is incomplete, so keep that"
                               : "a node that still has them uploads them again");
    else if (unreadable != 0 && !bucket_is_fenced(a->bucket))
        snprintf(ret->problem, sizeof ret->problem,
                 "this node cannot read or recognise the archived events from record %" PRIu64
                 " on: %.400s",
                 unreadable, a->problem[0] != '\0' ? a->problem : "it is fetching their stubs");
    else if (a->move_problem[0] != '\0' && a->problem[0] == '\0')
        COPY(ret->problem, a->move_problem);
    else if (f.is_moving && first_without_stub(a, 0) != 0 && a->problem[0] == '\0')
        COPY(ret->problem, "the move from the earlier bucket is incomplete, so keep that: this "
                           "node's stubs still name it");
    else if (a->cold.problem[0] != '\0' && a->problem[0] == '\0')
        COPY(ret->problem, a->cold.problem);
    else if (a->rehearsal.problem[0] != '\0' && a->problem[0] == '\0')
        COPY(ret->problem, a->rehearsal.problem);
    else if (is_stuck && a->problem[0] == '\0')
        COPY(ret->problem, "a pack has waited for ten minutes for another node to verify it: do "
                           "all nodes have the same archive.url and keys?");
    else if (!a->sweep.is_locked && a->problem[0] == '\0')
        COPY(ret->problem, a->sweep.text);
    pthread_mutex_unlock(&a->job.thread.lock);
}

static void describe(const struct archiver *a, const struct catalog_object *o,
                     sluice_v1_ArchivePack *ret)
{
    *ret = (sluice_v1_ArchivePack){
        .first = o->first,
        .last = o->last,
        .last_ns = o->time_s * NS_PER_S,
        .events = o->events,
        .bytes = o->bytes,
        .is_recent = o->is_recent,
        .is_local = o->first > a->facts.base && !o->has[CATALOG_CUT],
        .fetched_until_ns = o->notes.has_stub ? o->notes.fetched_until_s * NS_PER_S : 0,
        .state = o->has[CATALOG_LOST]    ? STATE(LOST)
                 : !o->has[CATALOG_PACK] ? STATE(MISSING)
                 : o->has[CATALOG_CUT]   ? STATE(CUT)
                 : o->has[CATALOG_BAD]   ? STATE(DAMAGED)
                 : catalog_is_good(o)    ? STATE(VERIFIED)
                                         : STATE(UPLOADED),
    };
    catalog_name(o, CATALOG_PACK, ret->name);
    COPY(ret->storage_class, o->storage_class);
}

/* The packs that stubs name in another bucket, after a restore or a move. */
struct elsewhere {
    struct archiver *a;
    struct disk *disk;
    uint64_t from; /* those that begin before this record are left out */
    size_t n, room, next;
    struct far_pack {
        struct catalog_object object;
        struct locator locator;
    } * at;
};

static int add_far(void *arg, const struct pack_name *name)
{
    struct elsewhere *w = arg;
    struct far_pack *p = &w->at[w->n];
    char text[STUB_LOCATOR_BYTES];

    if (name->first < w->from || stub_locator(w->disk, name, text) < 0 ||
        locator_read(text, &p->locator) < 0 ||
        strcmp(p->locator.url, bucket_url(w->a->bucket)) == 0)
        return 0;
    (void)catalog_name_read(p->locator.object.name, &p->object);
    p->object.has[CATALOG_ENTRY] = true;
    p->object.bytes = p->locator.object.bytes;
    p->object.notes.has_stub = true;
    p->object.notes.fetched_until_s = p->locator.fetched_until_s;
    return ++w->n == w->room;
}

static int elsewhere_read(struct elsewhere *w, struct bucket_call *call)
{
    int e;

    w->at = calloc(w->room, sizeof *w->at);
    e = w->at != NULL ? archiver_open_log(w->a, call, &w->disk)
                      : FAIL(call, -ENOMEM, "there is no memory");
    if (e < 0)
        return e;
    e = stub_list(w->disk, add_far, w);
    w->disk->ops->fini(w->disk);
    return e < 0 ? FAIL(call, e, "cannot list the stubs: %s", strerror(-e)) : 0;
}

/* Makes a gap the next pack that is elsewhere, or ends it before that pack. */
static void narrow(struct elsewhere *w, struct catalog_object *gap)
{
    while (w->next < w->n && w->at[w->next].object.last < gap->first)
        w->next++;
    if (w->next < w->n && w->at[w->next].object.first <= gap->first)
        *gap = w->at[w->next].object;
    else if (w->next < w->n)
        gap->last = MIN(gap->last, w->at[w->next].object.first - 1);
}

static bool is_no_part(const struct catalog_object *o)
{
    return o->has[CATALOG_CUT] || o->has[CATALOG_GONE];
}

/* With the lock. Packs that only wait for their removal are left out. Archived records that have
 * no file at all are listed as missing: as their pack elsewhere, or as one of node 0. */
static void list(struct archiver *a, const struct catalog_object *after, struct elsewhere *w,
                 sluice_v1_ArchiveResponse *ret)
{
    size_t i = after == NULL ? 0
                             : catalog_position(&a->catalog, after) +
                                   (catalog_find(&a->catalog, after) != NULL);
    const struct archive_facts f = listed_facts(a);
    const bool follows_gap =
        after != NULL && (after->node == 0 || (w->n > 0 && w->at[0].object.first == after->first));
    uint64_t end = MAX(f.first - 1, follows_gap ? after->last : 0);

    for (size_t earlier = 0; earlier < i; earlier++)
        end = MAX(end, is_no_part(&a->catalog.at[earlier]) ? 0 : a->catalog.at[earlier].last);
    while (ret->packs_count < pb_arraysize(sluice_v1_ArchiveResponse, packs)) {
        const struct catalog_object *o = i < a->catalog.n ? &a->catalog.at[i++] : NULL;
        struct catalog_object gap = { end + 1,
                                      o != NULL ? MIN(o->first - 1, f.archived) : f.archived,
                                      .time_s = o != NULL ? o->time_s : f.now_s };

        if (gap.first <= gap.last) {
            narrow(w, &gap);
            describe(a, &gap, &ret->packs[ret->packs_count++]);
            end = gap.last;
            i -= o != NULL;
        } else if (o == NULL) {
            break;
        } else {
            end = MAX(end, is_no_part(o) ? 0 : o->last);
            if (!o->has[CATALOG_GONE] && !archive_plan_is_replaced(&f, o))
                describe(a, o, &ret->packs[ret->packs_count++]);
        }
    }
}

/* A pack that an operator has put back loses its mark. */
static int verify(struct archiver *a, struct bucket_call *call, const struct catalog_object *o,
                  sluice_v1_ArchivePack *ret)
{
    int e = archiver_check(a, call, o, UINT64_MAX);

    if (e == 0 && archiver_compare(a, call, o) == -EXDEV)
        return -EILSEQ;
    if (e == 0 && o->has[CATALOG_BAD])
        e = catalog_remove(a->bucket, call, o, CATALOG_BAD, a->features.versions);
    if (e == 0)
        cache_forget(a->access->cache, NULL);
    ret->state = STATE(VERIFIED);
    return e;
}

static int fetch(struct archiver *a, struct bucket *b, struct bucket_call *call,
                 const struct catalog_object *o, uint32_t days, sluice_v1_ArchivePack *ret)
{
    const uint64_t until_s = clock_unix_ns() / NS_PER_S + (uint64_t)days * DAY_S;
    struct cluster_status c;
    struct bucket_object object;
    int e = ret->is_local || o->is_recent ? 0 : catalog_locate(b, call, o, &object);

    if (e < 0 || ret->is_local || o->is_recent)
        return e;
    if (object.thaw != BUCKET_READABLE) {
        ret->state = STATE(THAWING);
        return object.thaw == BUCKET_FROZEN ? bucket_thaw(b, call, &object, days) : 0;
    }
    if (b != a->bucket) {
        cache_forget(a->access->cache, NULL);
        atomic_store(&a->cold.has_thawed, true);
    }
    cluster_status(a->cluster, &c);
    if (c.disk_free_bytes < object.bytes + archiver_room_wanted(a, c.log_bytes))
        return FAIL(call, -ENOSPC, "the disk has no room for %s beside the log", object.name);
    e = archiver_write_stub(a, b, call, o, until_s);
    ret->fetched_until_ns = e == 0 ? until_s * NS_PER_S : 0;
    return e;
}

/* far: where the pack is, if this bucket lacks it; may be NULL. */
static int act(struct archiver *a, struct bucket_call *call,
               const sluice_v1_ArchiveRequest *request, const struct catalog_object *o,
               const struct locator *far, sluice_v1_ArchivePack *ret)
{
    const bool verifies = request->kind == KIND(VERIFY);
    struct bucket *b = a->bucket;
    int e = far != NULL ? archive_access_bucket(a->access, far, &b, call) : 0;

    if (o->node == 0 || (far != NULL && verifies))
        e = FAIL(call, -ENOENT, "%s has no pack of them", bucket_url(a->bucket));
    else if (e == 0)
        e = verifies ? verify(a, call, o, ret) : fetch(a, b, call, o, request->days ?: 1, ret);
    if (e < 0 || o->has[CATALOG_BAD] || request->kind == KIND(FETCH)) {
        atomic_store(&a->is_stale, true);
        job_wake(&a->job);
    }
    if (e != -EILSEQ && e != -ENOENT && e != -ENOMEDIUM)
        return e;
    ret->state = e == -EILSEQ ? STATE(DAMAGED) : e == -ENOENT ? STATE(MISSING) : STATE(FROZEN);
    return 1;
}

/* The leader may have removed the pack on purpose since it was listed. */
static bool is_needless(struct archiver *a, const struct catalog_object *o)
{
    bool is;

    pthread_mutex_lock(&a->job.thread.lock);
    is = o->last < a->facts.first || archive_plan_is_replaced(&a->facts, o);
    pthread_mutex_unlock(&a->job.thread.lock);
    return is;
}

/* Checks the next objects of that kind after a name, up to the first bad one. The answer has the
 * last one that was checked, with their number as its events. */
static int verify_objects(struct archiver *a, const struct holding *k, const char *after,
                          sluice_v1_ArchiveResponse *ret, char why[BUCKET_WHY_BYTES])
{
    struct bucket_call call = { .stop = &a->job.thread.stop, .why = "there is no memory" };
    struct holdings h = { a->bucket, a->access->ring, .call = &call };
    struct bucket_object *page = calloc(VERIFY_OBJECTS, sizeof *page);
    const int n = page != NULL ? holding_list(&h, k, after, page, VERIFY_OBJECTS) : -ENOMEM;
    sluice_v1_ArchivePack *p = &ret->packs[0];
    int e = n < 0 ? n : 0;

    for (int i = 0; e == 0 && i < n; i++) {
        e = holding_check(&h, k, &page[i]);
        COPY(p->name, page[i].name);
        p->events++;
        ret->packs_count = 1;
    }
    free(page);
    free(h.keys);
    if (e < 0 && (n < 0 || !holding_fails_alone(e)))
        return text_fail(why, BUCKET_WHY_BYTES, e, "%s", call.why);
    p->state = e == 0            ? STATE(VERIFIED)
               : e == -ENOENT    ? STATE(MISSING)
               : e == -ENOMEDIUM ? STATE(FROZEN)
                                 : STATE(DAMAGED);
    COPY(ret->problem, e < 0 ? call.why : "");
    return 0;
}

/* A lost pack is no pack to ask about, but a restore needs its files in the catalog. */
static int verify_holes(struct archiver *a, char why[BUCKET_WHY_BYTES])
{
    struct bucket_call call = { .stop = &a->job.thread.stop };
    struct catalog c;
    int e = catalog_list(&c, a->bucket, &call, 0);

    CATALOG_EACH (o, &c) {
        if (e == 0 && o->has[CATALOG_LOST])
            e = archiver_mend_tail(a, &call, o);
    }
    catalog_fini(&c);
    return e < 0 ? text_fail(why, BUCKET_WHY_BYTES, e, "%s", call.why) : 0;
}

/* A check of the whole bucket asks for each kind until an answer is empty. */
static bool ends_verify(const struct holding *k, const sluice_v1_ArchiveResponse *answer)
{
    for (k++; k->name != NULL; k++) {
        if (k->form == HOLDING_OBJECTS)
            return false;
    }
    return answer->packs_count == 0;
}

static bool is_moving(struct archiver *a)
{
    bool is;

    pthread_mutex_lock(&a->job.thread.lock);
    is = a->facts.is_moving;
    pthread_mutex_unlock(&a->job.thread.lock);
    return is;
}

static bool is_starting(struct archiver *a)
{
    bool is;

    pthread_mutex_lock(&a->job.thread.lock);
    is = a->problem[0] == '\0' && (!a->is_listed || bucket_gate(a->bucket) == BUCKET_UNDECIDED);
    pthread_mutex_unlock(&a->job.thread.lock);
    return is && !job_stops(&a->job);
}

void archiver_await_start(struct archiver *a)
{
    while (clock_monotonic_ns() < a->started_ns + START_NS_MAX && is_starting(a))
        (void)poll(NULL, 0, START_POLL_MS);
}

int archiver_answer(struct archiver *a, const sluice_v1_ArchiveRequest *request,
                    sluice_v1_ArchiveResponse *ret, char why[BUCKET_WHY_BYTES])
{
    const bool lists = request->kind == KIND(LIST);
    struct bucket_call call = { .stop = &a->job.thread.stop };
    const struct catalog_object *found;
    struct catalog_object o;
    const bool is_named = catalog_name_read(request->name, &o) == CATALOG_PACK;
    struct elsewhere w = { a, .from = is_named ? o.first : 0,
                           .room = lists ? pb_arraysize(sluice_v1_ArchiveResponse, packs) + 1 : 1 };
    const struct holding *kind = holding_of(request->name);
    const struct locator *far = NULL;
    int e;

    memset(ret, 0, sizeof *ret);
    if (request->kind == KIND(VERIFY) && kind != NULL && kind->form == HOLDING_OBJECTS)
        return verify_objects(a, kind, request->name, ret, why)
                   ?: ends_verify(kind, ret) ? verify_holes(a, why)
                                             : 0;
    if (request->kind == KIND(ACCEPT_LOSS)) {
        e = archiver_accept_loss(a, &call, request, &ret->packs[ret->packs_count++]);
        return e < 0 ? text_fail(why, BUCKET_WHY_BYTES, e, "%s", call.why) : 0;
    }
    e = is_moving(a) ? elsewhere_read(&w, &call) : 0;
    if (is_named && w.n > 0 && strcmp(w.at[0].locator.object.name, request->name) == 0)
        far = &w.at[0].locator;
    pthread_mutex_lock(&a->job.thread.lock);
    found = is_named ? catalog_find(&a->catalog, &o) : NULL;
    far = found == NULL ? far : NULL;
    found = far != NULL ? &w.at[0].object : found;
    if (e < 0 || !a->is_listed) {
        e = e
                ?: FAIL(&call, -EAGAIN, "%s",
                        a->problem[0] != '\0' ? a->problem
                                              : "this node has not listed the bucket yet");
    } else if (request->kind > KIND(FETCH) || request->days > 36500) {
        e = FAIL(&call, -EINVAL, "this node does not know that request");
    } else if (lists) {
        list(a, is_named ? &o : NULL, &w, ret);
    } else if (found != NULL || (is_named && o.node == 0)) { /* or else it was removed meanwhile */
        o = found != NULL ? *found : o;
        describe(a, &o, &ret->packs[ret->packs_count++]);
    }
    pthread_mutex_unlock(&a->job.thread.lock);
    if (!lists && ret->packs_count > 0 && !o.has[CATALOG_CUT] && !o.has[CATALOG_LOST])
        e = act(a, &call, request, &o, far, &ret->packs[0]);
    free(w.at);
    if (e > 0 && ret->packs[0].state == STATE(MISSING) && is_needless(a, &o))
        ret->packs_count = 0;
    else if (e > 0)
        COPY(ret->problem, call.why);
    return e < 0 ? text_fail(why, BUCKET_WHY_BYTES, e, "%s", call.why) : 0;
}
