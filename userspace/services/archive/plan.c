/*
 * plan.c - the rules for uploading, verifying, recording, freeing and removing packs.
 */
#include "archive/plan.h"

#include <assert.h>

#include "base/clock.h"
#include "base/date.h"

#define TURN_NS          (2 * NS_PER_S)  /* that a verifier has before the next one begins */
#define VERIFY_BYTE_NS   50u             /* and for each byte */
#define CHECKED_NS       (15 * NS_PER_S) /* for so long, a pack that was read counts as intact */
#define SMALL_PACKS_MAX  1000u
#define COPY_BACKOFF_MAX 12u /* a pack that is damaged again waits up to 2^12 s */

/* The objects that count in a chain. */
enum { FINAL_GOOD = 0, WITH_RECENT = 1, WITH_UNVERIFIED = 2 };

static uint64_t max(uint64_t a, uint64_t b) { return a > b ? a : b; }

/* A step that has failed comes after all new ones, so that no pack holds up the others. */
static bool may_try(const struct archive_facts *f, uint64_t retry_ns)
{
    return retry_ns == 0 || (f->retries && f->now_ns >= retry_ns);
}

/* An object that reaches beyond what this node knows to be safe cannot be judged here. */
static bool counts(const struct archive_facts *f, const struct catalog_object *o, unsigned with)
{
    return catalog_is_usable(o) && o->last <= max(f->settled, f->archived) &&
           (o->has[CATALOG_ENTRY] || (with & WITH_UNVERIFIED)) &&
           (!o->is_recent || (with & WITH_RECENT));
}

/* The last object of those that continue the record `end` without a gap; NULL: none does. */
static struct catalog_object *chain(const struct archive_facts *f, uint64_t end, unsigned with)
{
    struct catalog_object *last = NULL;

    CATALOG_EACH (o, f->catalog) {
        if (o->first > end + 1)
            break;
        if (o->last > end && counts(f, o, with)) {
            last = o;
            end = o->last;
        }
    }
    return last;
}

static uint64_t chain_end(const struct archive_facts *f, uint64_t end, unsigned with)
{
    const struct catalog_object *last = chain(f, end, with);

    return last != NULL ? last->last : end;
}

/* Nothing up to there is new to the bucket. */
static uint64_t frontier(const struct archive_facts *f) { return max(f->archived, f->first - 1); }

/* Finds the first one from that record on. From 0, it finds the newest one, because nodes most
 * likely still have its records. */
static void find_gap(const struct archive_facts *f, unsigned with, uint64_t from,
                     uint64_t *ret_first, uint64_t *ret_last)
{
    uint64_t end = max(f->first, from) - 1;

    *ret_first = *ret_last = 0;
    CATALOG_EACH (o, f->catalog) {
        if (o->first > f->archived || !counts(f, o, with))
            continue;
        if (o->first > end + 1) {
            *ret_first = end + 1;
            *ret_last = o->first - 1;
            if (from != 0)
                return;
        }
        end = max(end, o->last);
    }
    if (end < f->archived) {
        *ret_first = end + 1;
        *ret_last = f->archived;
    }
}

struct archive_coverage archive_plan_coverage(const struct archive_facts *f)
{
    const uint64_t end = frontier(f);
    struct archive_coverage c = { .newest = chain(f, end, WITH_RECENT) };

    c.newest = c.newest ?: chain(f, end > 0 ? end - 1 : 0, WITH_RECENT);
    find_gap(f, FINAL_GOOD, 0, &c.gap_first, &c.gap_last);
    return c;
}

/* --- uploads ---------------------------------------------------------------------------------- */

static bool has_too_much(const struct archive_facts *f)
{
    return f->runs_short || (f->local_bytes_max != 0 && f->local_bytes > f->local_bytes_max);
}

/* Each pack that stays is a stub on every node. */
static bool has_many_small_packs(const struct archive_facts *f)
{
    size_t n = 0;

    CATALOG_EACH (o, f->catalog) {
        n += catalog_is_good(o) && !o->is_recent && o->bytes < f->pack_bytes;
    }
    return n >= SMALL_PACKS_MAX;
}

/* Recording a pack adds a record to the log, so an idle cluster must not hurry. */
bool archive_plan_is_due(const struct archive_facts *f, uint64_t bytes, uint64_t events,
                         uint64_t time_s)
{
    return bytes >= f->pack_bytes || time_s + DAY_S <= f->now_s ||
           (events > 0 && (f->runs_short || f->lacks_room ||
                           ((f->local_days == 0 || has_too_much(f)) && !has_many_small_packs(f))));
}

/* A store that keeps damaging packs gets them less and less often. */
static struct archive_action upload_of(const struct archive_facts *f, struct archive_action a)
{
    a.step = ARCHIVE_UPLOAD;
    CATALOG_EACH (o, f->catalog) {
        const unsigned shift = o->copy < COPY_BACKOFF_MAX ? o->copy : COPY_BACKOFF_MAX;

        if (o->first > a.first || o->last < a.first || catalog_is_usable(o))
            continue;
        a.copy = (uint16_t)max(a.copy, o->copy + 1u);
        if (f->now_ns < o->notes.seen_ns + ((1ull << shift) - 1) * NS_PER_S)
            a.step = ARCHIVE_REST;
    }
    return a;
}

/* While whole packs fill in less than the allowed delay, recent ones would only double the work.
 * The times of a log that is ahead do not tell how fast they fill. */
static bool fills_soon(const struct archive_facts *f, uint64_t end)
{
    const struct catalog_object *before = NULL, *last = NULL;

    CATALOG_EACH (o, f->catalog) {
        if (o->last <= end && counts(f, o, WITH_UNVERIFIED)) {
            before = last;
            last = o;
        }
    }
    return before != NULL && last->bytes >= f->pack_bytes &&
           before->time_s + f->delay_s_max > f->now_s && last->time_s < f->now_s + f->delay_s_max &&
           f->settled - end <= last->last - last->first;
}

static struct archive_action upload(const struct archive_facts *f)
{
    const uint64_t final = chain_end(f, frontier(f), WITH_UNVERIFIED);
    const uint64_t all = chain_end(f, final, WITH_UNVERIFIED | WITH_RECENT);
    struct archive_action a = { .first = all + 1, .last = f->settled, .kind = UPLOAD_IF_DUE };
    uint64_t bytes = 0, events = 0, time_s = f->now_s;

    CATALOG_EACH (o, f->catalog) {
        if (o->last > final && o->last <= all && counts(f, o, WITH_UNVERIFIED | WITH_RECENT)) {
            bytes += o->bytes;
            events += o->events;
            time_s = o->time_s < time_s ? o->time_s : time_s;
        }
    }
    if (all > final && archive_plan_is_due(f, bytes, events, time_s)) {
        a.first = final + 1;
        a.kind = UPLOAD_FINAL;
    } else if (all > final) {
        a.kind = UPLOAD_RECENT;
    } else if (f->awaited <= final && fills_soon(f, final)) {
        a.last = 0;
    }
    return f->leads && a.first <= a.last ? upload_of(f, a) : (struct archive_action){ 0 };
}

/* Any node that has the records helps. Only the leader tries to read them through its stubs,
 * unless those name another bucket.
 *
 * A node that is cut off, or no longer a member, may have missed a prune. To that node the removed
 * packs look like a gap, so only the leader fills one in front of the head's first record. */
static struct archive_action heal(const struct archive_facts *f)
{
    /* The name of a pack that has vanished is not used again, because stubs may still have it. */
    struct archive_action a = { .kind = UPLOAD_FINAL, .copy = 1, .heals = true };
    struct archive_facts known = *f;

    known.first = f->leads ? f->first : max(f->first, f->head_first);
    find_gap(&known, WITH_UNVERIFIED, f->heal_from, &a.first, &a.last);
    a.passes = f->heal_from != 0 && a.first != 0;
    if (f->heal_from != 0 && !a.passes)
        find_gap(&known, WITH_UNVERIFIED, 0, &a.first, &a.last);
    if (a.first == 0 || (f->now_ns < f->heal_ns && !a.passes) ||
        (a.last <= f->base && !f->leads && !f->is_moving))
        return (struct archive_action){ 0 };
    a.first = a.last > f->base ? max(a.first, f->base + 1) : a.first;
    return upload_of(f, a);
}

/* --- the other steps -------------------------------------------------------------------------- */

/* Nodes take turns by their ids, so that usually only one of them downloads a pack. After a
 * restore, only one node knows the old records, and their copy frees nothing. */
static bool is_my_turn(const struct archive_facts *f, const struct catalog_object *o)
{
    uint64_t before_me = 0;

    for (unsigned i = 0; o->node != f->node && i < f->members; i++)
        before_me += f->member[i] < f->node && f->member[i] != o->node;
    return (o->node != f->node || f->members == 1 || (f->is_moving && o->last <= f->base)) &&
           f->now_ns >= o->notes.seen_ns + before_me * (TURN_NS + o->bytes * VERIFY_BYTE_NS);
}

/* The uploader's segments may end inside the one that this node still writes. */
static struct archive_action verify(const struct archive_facts *f)
{
    struct archive_facts known = *f;

    known.settled = f->kept > f->settled ? f->kept - 1 : f->settled;
    CATALOG_EACH (o, f->catalog) {
        if (counts(&known, o, WITH_UNVERIFIED | WITH_RECENT) && !o->has[CATALOG_ENTRY] &&
            o->last >= f->first && !(o->is_recent && o->last <= f->archived) &&
            may_try(f, o->notes.verify_ns) && is_my_turn(f, o))
            return (struct archive_action){ ARCHIVE_VERIFY, .object = o };
    }
    return (struct archive_action){ 0 };
}

static struct archive_action record(const struct archive_facts *f)
{
    struct catalog_object *o = f->leads ? chain(f, frontier(f), FINAL_GOOD) : NULL;

    if (o == NULL || f->now_ns < o->notes.retry_ns)
        return (struct archive_action){ 0 };
    return (struct archive_action){ ARCHIVE_RECORD, o, .last = o->last };
}

static bool has_other_size(const struct catalog_object *o)
{
    return o->notes.good_bytes != 0 && o->notes.good_bytes != o->bytes && !o->has[CATALOG_LOST];
}

/* May this node give up its own copy of the pack's records? */
static bool is_checked(const struct archive_facts *f, const struct catalog_object *o)
{
    return o->notes.checked_ns != 0 && f->now_ns < o->notes.checked_ns + CHECKED_NS &&
           !has_other_size(o);
}

static struct archive_action check_of(const struct archive_facts *f, struct catalog_object *o)
{
    return (struct archive_action){ may_try(f, o->notes.retry_ns) ? ARCHIVE_CHECK : ARCHIVE_REST,
                                    .object = o };
}

static struct archive_action check_changed(const struct archive_facts *f)
{
    CATALOG_EACH (o, f->catalog) {
        if (catalog_is_good(o) && has_other_size(o) && may_try(f, o->notes.retry_ns))
            return check_of(f, o);
    }
    return (struct archive_action){ 0 };
}

/* The stub of one damaged copy would replace that of another, whose intact bytes may still be in
 * the cache. So the node keeps its stub while that copy is in the bucket. Otherwise, it first tries
 * to upload the records through that stub. */
static bool waits_for_healing(const struct archive_facts *f, const struct catalog_object *o)
{
    if (catalog_is_good(o) || o->has[CATALOG_LOST] || o->notes.has_stub)
        return false;
    CATALOG_EACH (other, f->catalog) {
        if (other->first != o->first || other->last != o->last || !other->notes.has_stub)
            continue;
        if (!o->has[CATALOG_PACK] ||
            (other->has[CATALOG_PACK] && !other->has[CATALOG_GONE] && !other->has[CATALOG_CUT]))
            return true;
        return heal(f).heals; /* also while upload_of() delays it */
    }
    return false;
}

/* The newest first. A damaged pack without a replacement still has frames that can be read. A
 * fetched one may be the last good copy. A lost one waits for the log's entry (archiver/loss.c). */
static struct archive_action stub(const struct archive_facts *f)
{
    struct archive_action a = { 0 };
    uint64_t end = f->first - 1; /* of the good packs so far */

    CATALOG_EACH (o, f->catalog) {
        if (o->is_recent || !o->has[CATALOG_ENTRY] || o->has[CATALOG_CUT] || o->has[CATALOG_GONE] ||
            o->is_given_up || o->last > f->archived || o->last <= end)
            continue;
        if (catalog_is_good(o))
            end = o->last;
        else if (chain_end(f, max(o->first, f->first) - 1, FINAL_GOOD) >= o->last)
            continue;
        if (!may_try(f, o->notes.retry_ns) || (o->has[CATALOG_LOST] && o->last > f->lost) ||
            waits_for_healing(f, o))
            continue;
        if (!o->notes.has_stub)
            a = (struct archive_action){ ARCHIVE_STUB, .object = o };
        else if (catalog_is_good(o) && o->notes.fetched_until_s != 0 &&
                 (o->notes.fetched_until_s <= f->now_s || f->runs_short || f->lacks_room))
            a = (struct archive_action){ is_checked(f, o) ? ARCHIVE_STUB : ARCHIVE_CHECK,
                                         .object = o };
    }
    return a;
}

/* By size, the packs tell what has to go at least. The rest goes one pack at a time. On a full
 * disk, the records make room for their stub, and readers have to wait for it. */
static struct archive_action free_local(const struct archive_facts *f)
{
    const uint64_t begin = max(f->base, f->first - 1);
    uint64_t end = begin, newer_bytes = 0;

    CATALOG_EACH (o, f->catalog) {
        newer_bytes += o->last > begin && o->notes.has_stub ? o->bytes : 0;
    }
    CATALOG_EACH (o, f->catalog) {
        if (o->last <= end || o->last > f->archived ||
            !(o->notes.has_stub || o->notes.stub_lacks_room) || !counts(f, o, FINAL_GOOD))
            continue;
        if (o->first > end + 1 ||
            !(f->local_days == 0 || o->time_s + (uint64_t)f->local_days * DAY_S <= f->now_s ||
              f->lacks_room || (has_too_much(f) && end == begin) ||
              (f->local_bytes_max != 0 && newer_bytes > f->local_bytes_max)))
            break;
        if (o->last > f->freed && !is_checked(f, o)) {
            if (end <= max(begin, f->freed))
                return check_of(f, o);
            break;
        }
        end = o->last;
        newer_bytes -= o->notes.has_stub ? o->bytes : 0;
    }
    return (struct archive_action){ end > max(begin, f->freed) ? ARCHIVE_FREE : ARCHIVE_REST,
                                    .last = end };
}

/* A month of packs that are due at once must not hold up the uploads, unless the disk needs it. */
static struct archive_action free_at_once(const struct archive_facts *f)
{
    const struct archive_action a = free_local(f);

    return a.step == ARCHIVE_FREE || f->runs_short || f->lacks_room ? a
                                                                    : (struct archive_action){ 0 };
}

bool archive_plan_is_replaced(const struct archive_facts *f, const struct catalog_object *o)
{
    return (o->is_recent || !catalog_is_usable(o)) && !o->has[CATALOG_CUT] &&
           o->last <= f->archived &&
           (o->last <= f->whole ||
            chain_end(f, max(o->first, f->first) - 1, FINAL_GOOD) >= o->last);
}

bool archive_plan_is_needless(const struct archive_facts *f, const struct catalog_object *o)
{
    if (o->last < f->first)
        return o->last <= f->base && o->last < f->first_kept;
    /* A failover may take back a prune that one region lacks. */
    return archive_plan_is_replaced(f, o) &&
           (max(o->first, f->first_kept) >= f->first ||
            chain_end(f, max(o->first, f->first_kept) - 1, FINAL_GOOD) >= o->last);
}

/* Marks are set in the order in which the packs end, so what readers still see has no gap. */
static struct archive_action remove_object(const struct archive_facts *f)
{
    struct catalog_object *next = NULL, *marked = NULL;

    CATALOG_EACH (o, f->catalog) {
        if (!f->leads)
            break;
        if (o->has[CATALOG_GONE] && marked == NULL && may_try(f, o->notes.retry_ns))
            marked = archive_plan_is_needless(f, o) ? o : NULL;
        else if (!o->has[CATALOG_GONE] && (next == NULL || o->last < next->last))
            next = archive_plan_is_needless(f, o) ? o : next;
    }
    next = next != NULL && may_try(f, next->notes.retry_ns) ? next : marked;
    return (struct archive_action){ next != NULL ? ARCHIVE_REMOVE : ARCHIVE_REST, .object = next };
}

/* A failover has taken back a prune, another history has set the mark, or the pack that has
 * replaced this one is damaged. */
static struct archive_action bring_back(const struct archive_facts *f)
{
    CATALOG_EACH (o, f->catalog) {
        if (f->leads && o->has[CATALOG_GONE] && (o->has[CATALOG_PACK] || o->has[CATALOG_LOST]) &&
            o->last >= f->first && may_try(f, o->notes.verify_ns) &&
            !archive_plan_is_replaced(f, o))
            return (struct archive_action){ ARCHIVE_BRING_BACK, .object = o };
    }
    return (struct archive_action){ 0 };
}

/* --- the invariants of docs/design/archive.md ------------------------------------------------- */

/* A2: every record that the node newly frees is in a good final pack, which the node has just read
 * and has a stub of. */
static bool may_free(const struct archive_facts *f, uint64_t last)
{
    uint64_t end = max(max(f->base, f->first - 1), f->freed);

    CATALOG_EACH (o, f->catalog) {
        if (end >= last || o->first > end + 1)
            break;
        if (counts(f, o, FINAL_GOOD) && is_checked(f, o) &&
            (o->notes.has_stub || o->notes.stub_lacks_room))
            end = max(end, o->last);
    }
    return end >= last;
}

/* A4: good final packs other than this one have all its records that the log still keeps. */
static bool may_remove(const struct archive_facts *f, const struct catalog_object *o)
{
    if (o->last < f->first)
        return o->last < f->first_kept;
    return !counts(f, o, FINAL_GOOD) && !o->has[CATALOG_CUT] &&
           chain_end(f, max(o->first, f->first) - 1, FINAL_GOOD) >= o->last;
}

/* These hold for any catalog, so nothing in a bucket can make them fail. */
static void assert_invariants(const struct archive_facts *f, const struct archive_action *a)
{
    if (a->step == ARCHIVE_RECORD) { /* A1 */
        assert(f->leads && a->last <= f->settled);
        assert(a->last <= chain_end(f, frontier(f), FINAL_GOOD));
    } else if (a->step == ARCHIVE_FREE) { /* A2 */
        assert(a->last <= f->archived && may_free(f, a->last));
    } else if (a->step == ARCHIVE_STUB && a->object->notes.has_stub) { /* A3 */
        assert(catalog_is_good(a->object) && is_checked(f, a->object));
    } else if (a->step == ARCHIVE_REMOVE) { /* A4 */
        assert(f->leads && may_remove(f, a->object));
    }
}

struct archive_action archive_plan(const struct archive_facts *facts)
{
    static struct archive_action (*const rules[])(const struct archive_facts *) = {
        free_at_once, record,        verify,     stub, bring_back,
        upload,       check_changed, free_local, heal, remove_object,
    };
    const size_t n = sizeof rules / sizeof *rules;
    struct archive_action a = { .step = ARCHIVE_REST };
    struct archive_facts f = *facts;

    f.whole = chain_end(&f, max(f.first, 1) - 1, FINAL_GOOD);
    for (size_t i = 0; a.step == ARCHIVE_REST && i < 2 * n; i++) {
        f.retries = i >= n;
        a = rules[i % n](&f);
    }
    assert_invariants(&f, &a);
    return a;
}
