/*
 * plan.c - see plan.h.
 */
#include "store/retention/plan.h"

#include <assert.h>

const char *plan_reason_name(enum plan_reason reason)
{
    static const char *const names[] = {
        [PLAN_NOTHING] = "",
        [PLAN_DAYS] = "retention.days",
        [PLAN_BYTES] = "retention.bytes",
        [PLAN_DISK] = "retention.disk_percent",
        [PLAN_REPEATED] = "a failover had taken this prune back",
    };

    assert(reason < sizeof names / sizeof *names);
    return names[reason];
}

/* Until when the segment stays; UINT64_MAX: for ever. One without events stays as if it had some of
 * each type. */
static uint64_t kept_until_ns(const struct settings *s, const struct plan_segment *segment)
{
    uint64_t longest = 0;
    bool any = segment->events > 0;

    if (segment->unknown)
        return UINT64_MAX;
    for (uint32_t t = 0; t < SETTINGS_TYPES; t++) {
        uint64_t days = settings_days(s, t);

        if (any && (segment->types[t / 64] >> t % 64 & 1) == 0)
            continue;
        if (days == 0)
            return UINT64_MAX;
        longest = days > longest ? days : longest;
    }
    return segment->last_ns + longest * EXPIRY_DAY_NS;
}

/* The bytes of some segments, and of their indexes. */
struct size {
    uint64_t segments, indexes;
};

/* The segments below the log's beginning, whose files are about to be removed, and the others. */
struct sizes {
    struct size leaving, live;
};

static uint64_t free_bytes_min(const struct plan_disk *d, uint64_t percent)
{
    return d->bytes / 100 * (100 - percent);
}

bool plan_needs_index_bytes(const struct plan_facts *f)
{
    for (const struct plan_disk *d = f->disk; d < f->disk + f->disks; d++)
        if (d->free_bytes < free_bytes_min(d, f->settings->retention_disk_percent))
            return true;
    return false;
}

/* How many bytes have to go until this disk is no fuller than allowed. A member may still have
 * segments below the log's beginning. It only tells the size of its segments, so their indexes are
 * taken to be as large, in proportion, as the ones here. */
static uint64_t disk_excess(const struct plan_disk *d, uint64_t percent, const struct sizes *z)
{
    const struct size *like = z->leaving.segments > 0 ? &z->leaving : &z->live;
    uint64_t leaving = d->log_bytes > z->live.segments ? d->log_bytes - z->live.segments : 0;
    uint64_t free_min = free_bytes_min(d, percent);

    if (d->log_bytes == 0)
        return 0;
    if (like->segments > 0)
        leaving += (uint64_t)((double)leaving * (double)like->indexes / (double)like->segments);
    return d->free_bytes + leaving < free_min ? free_min - d->free_bytes - leaving : 0;
}

/* The bytes that have to go for want of room. */
struct excess {
    uint64_t log;  /* of segments, for retention.bytes */
    uint64_t disk; /* of segments and their indexes, for retention.disk_percent */
};

static struct excess excess(const struct plan_facts *f, const struct sizes *z)
{
    const struct settings *s = f->settings;
    struct excess x = { 0, 0 };

    if (s->retention_bytes > 0 && z->live.segments > s->retention_bytes + f->unused_bytes)
        x.log = z->live.segments - s->retention_bytes - f->unused_bytes;
    for (unsigned i = 0; s->retention_disk_percent > 0 && i < f->disks; i++) {
        uint64_t bytes = disk_excess(&f->disk[i], s->retention_disk_percent, z);

        x.disk = bytes > x.disk ? bytes : x.disk;
    }
    return x;
}

/* Which limit wants more to go than that? */
static enum plan_reason room_wanted(const struct excess *x, const struct size *gone)
{
    if (gone->segments < x->log)
        return PLAN_BYTES;
    return gone->segments + gone->indexes < x->disk ? PLAN_DISK : PLAN_NOTHING;
}

static void note_leaving(struct sizes *z, const struct plan_segment *s)
{
    z->leaving.segments += s->bytes;
    z->leaving.indexes += s->index_bytes;
    z->live.segments -= s->bytes < z->live.segments ? s->bytes : z->live.segments;
    z->live.indexes -= s->index_bytes < z->live.indexes ? s->index_bytes : z->live.indexes;
}

static bool any_expires(const struct settings *s)
{
    for (uint32_t t = 1; t < SETTINGS_TYPES; t++)
        if (settings_days(s, t) > 0)
            return true;
    return false;
}

/* A log that a wrong clock has put ahead is only as old as the cluster's time says. */
static uint64_t last_ns(const struct plan_facts *f)
{
    return f->record_ns < f->unix_ns ? f->record_ns : f->unix_ns;
}

/* A log's time is first found right long before its settings let an event expire. If it was not,
 * it has leapt. */
static uint64_t first_clock_ns(const struct plan_facts *f)
{
    for (uint32_t t = 1; f->begun_ns > 0 && t < SETTINGS_TYPES; t++) {
        const uint64_t days = settings_days(f->settings, t);

        if (days > 0 && last_ns(f) > f->begun_ns + days * EXPIRY_DAY_NS)
            return f->begun_ns;
    }
    return last_ns(f) > f->begun_ns ? last_ns(f) : f->begun_ns;
}

/* Returns the moment from which ages are counted. */
static uint64_t judge_clock(struct plan *p, const struct plan_facts *f)
{
    const uint64_t clock_ns = f->clock_ns > 0 ? f->clock_ns : first_clock_ns(f);

    p->expires = any_expires(f->settings);
    p->trusted_ns = clock_ns;
    p->clock_leaps = last_ns(f) > clock_ns + EXPIRY_DAY_NS && p->expires;
    return expiry_time_ns(last_ns(f), clock_ns);
}

/* oldest_ns: when the log took its first record; 0: not known. As long as the log is younger than a
 * step, nothing has to be said about its time. A leap before the first step is never found right,
 * although it is only reported once it would let an event expire. */
static void step_clock(struct plan *p, const struct plan_facts *f, uint64_t oldest_ns)
{
    const uint64_t before_ns = f->clock_ns ?: oldest_ns ?: f->begun_ns;

    if (f->clock_ns == 0 && f->begun_ns > 0 && last_ns(f) > f->begun_ns + EXPIRY_DAY_NS)
        return;
    if (before_ns > 0 && p->trusted_ns != 0 && last_ns(f) <= p->trusted_ns + EXPIRY_DAY_NS &&
        last_ns(f) >= before_ns + PLAN_CLOCK_STEP_NS)
        p->clock_ns = last_ns(f);
}

int plan_make(struct plan *ret, const struct plan_facts *f)
{
    struct excess over = { 0, 0 };
    struct size gone = { 0, 0 };
    struct sizes z = { .live = { f->log_bytes, f->index_bytes } };
    uint64_t time_ns, oldest_ns = 0;
    struct plan p = { .first = f->first, .unheld_first = f->first, .room_first = f->first };
    struct plan_segment s;
    bool begun = false;
    int e;

    assert(f->disks <= PLAN_DISKS_MAX);
    time_ns = judge_clock(&p, f);
    for (size_t i = 0; (e = f->segment(f->arg, i, &s)) == 1; i++) {
        if (s.next <= f->first) {
            note_leaving(&z, &s);
            continue;
        }
        if (!begun) {
            over = excess(f, &z);
            oldest_ns = s.first_ns;
            begun = true;
        }
        p.next_ns = kept_until_ns(f->settings, &s);
        if (f->letters != 0 && f->letters < s.next && p.next_ns < s.last_ns + PLAN_LETTERS_NS)
            p.next_ns = s.last_ns + PLAN_LETTERS_NS;
        if (s.is_away || (p.next_ns >= time_ns && room_wanted(&over, &gone) == PLAN_NOTHING)) {
            p.held_ns = s.first_ns;
            p.has_next = p.next_ns != UINT64_MAX;
            p.next = s;
            break;
        }
        p.reason = p.next_ns < time_ns ? PLAN_DAYS : room_wanted(&over, &gone);
        p.first = s.next;
        if (f->hold == 0 || s.next <= f->hold)
            p.unheld_first = s.next;
        if (room_wanted(&over, &gone) != PLAN_NOTHING)
            p.room_first = s.next;
        gone.segments += s.bytes;
        gone.indexes += s.index_bytes;
    }
    if (e < 0)
        return e;
    step_clock(&p, f, oldest_ns);
    *ret = p;
    return 0;
}
