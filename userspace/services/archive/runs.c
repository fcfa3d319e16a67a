/*
 * runs.c - see runs.h.
 *
 * An original and its copy may start at the same time. Each writes its own object before it reads
 * the other one's, so either the copy is refused, or the original revokes the move.
 */
#include "archive/runs.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/report.h"
#include "base/text_fault.h"

static const uint64_t revoked = 0;

static struct bucket_object run_object(const struct run *r)
{
    struct bucket_object o = { .bytes = sizeof(uint64_t) };

    snprintf(o.name, sizeof o.name, "_runs/%016" PRIx64 "-%" PRIu32, r->place, r->node);
    return o;
}

static struct bucket_object move_object(const struct run *r, uint64_t from)
{
    struct bucket_object o = run_object(r);
    const size_t at = strlen(o.name);

    snprintf(o.name + at, sizeof o.name - at, "-%016" PRIx64 ".moved", from);
    return o;
}

static int find(struct run *r, struct bucket_object o)
{
    return bucket_stat(r->bucket, &r->call, &o);
}

static int create(struct run *r, struct bucket_object o, uint64_t number)
{
    const int e = bucket_create(r->bucket, &r->call, &o, &number);

    return e == -EEXIST ? 0 : e;
}

static int replace(struct run *r, struct bucket_object o, uint64_t number)
{
    return bucket_replace(r->bucket, &r->call, &o, &number);
}

/* Returns 0 if the object has this number, and -EXDEV if it has anything else. */
static int compare(struct run *r, struct bucket_object o, uint64_t number)
{
    uint64_t found = 0;
    const int e = bucket_read(r->bucket, &r->call, &o, &found, sizeof found, 0);

    return e == -EILSEQ || (e == 0 && found != number) ? -EXDEV : e;
}

static int file_failed(struct run *r, int e)
{
    return text_fail(r->call.why, BUCKET_WHY_BYTES, e, "cannot use %s/%s-home: %s", r->data_dir,
                     home_kind_name(r->kind), strerror(-e));
}

static int record(struct run *r, enum home_event event)
{
    const int e = home_record(r->data_dir, r->kind, event, event == HOME_RUN_NOTED ? r->id : 0);

    return e < 0 ? file_failed(r, e) : 0;
}

/* Saves that the move is refused or revoked. Returns RUNS_CHANGED or an error. */
static int give_way(struct run *r, enum home_event event)
{
    const int e = record(r, event);

    if (e < 0)
        return e;
    report_warn("data_copied",
                "this data directory was copied, and the original or another copy may have "
                "started since, so the node leaves the %s alone",
                home_kind_name(r->kind));
    return RUNS_CHANGED;
}

/* Accepts or refuses a pending directory, whose files were stopped in the run `from`. */
static int decide_move(struct run *r, uint64_t from, uint64_t identity)
{
    const char *kind = home_kind_name(r->kind);
    int e = find(r, r->marker); /* a bucket that is not mounted refuses nothing */

    if (e < 0)
        return e;
    e = compare(r, run_object(r), from) ?: create(r, move_object(r, from), identity);
    e = e ?: compare(r, move_object(r, from), identity) ?: compare(r, run_object(r), from);
    if (e == -EXDEV || e == -ENOENT)
        return give_way(r, HOME_MOVE_REFUSED);
    e = e ?: record(r, HOME_MOVE_ACCEPTED);
    if (e < 0)
        return e;
    report_warn("data_moved",
                "%s has copied files whose original has not started again, so the node takes its "
                "place, and its prunes will delete from the %s. If this is only a copy, stop the "
                "node, and give it its own %s.url",
                r->data_dir, kind, kind);
    return RUNS_CHANGED;
}

/* Bars a directory whose move is revoked. Returns RUNS_CHANGED then, or else 0 or an error. */
static int watch_move(struct run *r, uint64_t from)
{
    const int e = compare(r, move_object(r, from), revoked);

    if (e < 0)
        return e == -EXDEV || e == -ENOENT ? 0 : e;
    return give_way(r, HOME_MOVE_REVOKED);
}

static int revoke_move(struct run *r, uint64_t from)
{
    const int e = find(r, move_object(r, from));

    if (e < 0)
        return e == -ENOENT ? 0 : e;
    return replace(r, move_object(r, from), revoked);
}

/* Returns 0, RUNS_WAITS or an error. The directory keeps its last id until the bucket has all
 * changes, so the next start repeats a revocation that has failed. */
static int note_run(struct run *r, const struct home_run *last)
{
    int e = last->id != 0 ? find(r, run_object(r)) : -ENOENT;

    if (e == -ENOENT && r->may_begin)
        e = find(r, r->marker);
    if (e == -ENOENT)
        return RUNS_WAITS;
    e = e ?: replace(r, run_object(r), r->id);
    if (e == 0 && last->id != 0 && last->id != last->moved_from)
        e = revoke_move(r, last->id);
    return e ?: record(r, HOME_RUN_NOTED);
}

int runs_step(struct run *r)
{
    const int verdict = home_judge(r->data_dir, r->kind, r->place, r->call.why);
    struct home_run last;
    uint64_t identity;
    int e;

    assert(r->id != 0);
    if (verdict != HOME_PASSED && verdict != HOME_PENDING)
        return verdict < 0 ? verdict : RUNS_DONE;
    e = home_read_run(r->data_dir, r->kind, &last, &identity);
    if (e < 0)
        return file_failed(r, e);
    assert(identity != revoked);
    r->call.skips_gate = true; /* a copy may have fenced the original that has to revoke it */
    if (verdict == HOME_PENDING)
        return decide_move(r, last.id, identity);
    if (last.moved_from != 0)
        e = watch_move(r, last.moved_from);
    if (e == 0 && last.id != r->id)
        e = note_run(r, &last);
    return e ?: last.moved_from != 0 ? RUNS_WATCHES : RUNS_DONE;
}
