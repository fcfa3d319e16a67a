/*
 * amend.c - asks the query engine about the times of a file, and keeps the changes of its records.
 */
#include "table/amend.h"

#include <errno.h>
#include <xxhash.h>

#include "base/text_fault.h"
#include "query/bars/superseded.h"

#define WINDOW_DAYS ((int32_t)(AMENDMENTS_WINDOW_NS / EXPIRY_DAY_NS))

static bool has_bars(const struct data_file *f) { return f->type == sluice_v1_EventType_BAR; }

static bool shares_times(const struct data_files *files, const struct data_file *f)
{
    for (size_t i = data_files_of_day(files, f->day); i < files->n && files->at[i].day == f->day;
         i++) {
        const struct data_file *other = &files->at[i];

        if (other->type == f->type && other->first != f->first &&
            other->time_ns_min <= f->time_ns_max && other->time_ns_max >= f->time_ns_min)
            return true;
    }
    return false;
}

bool amend_may_change(const struct data_files *files, const struct data_file *f)
{
    if (has_bars(f))
        return f->is_split || f->has_ties || shares_times(files, f);
    if (f->type != sluice_v1_EventType_TRADE || f->amendments > 0)
        return f->amendments > 0;
    for (size_t i = data_files_of_day(files, f->day);
         i < files->n && files->at[i].day <= f->day + WINDOW_DAYS; i++) {
        const struct iceberg_file *a = files->at[i].piece[DATA_AMENDMENTS].stored;

        if (a != NULL && a->time_ns_max >= f->time_ns_min)
            return true;
    }
    return false;
}

/* A correction counts by its values. Its place would not do, because a failover reuses places. */
static uint64_t digest_of(const struct changes *all, const struct change *c)
{
    const uint64_t trade[] = { c->index, c->slot };
    const uint64_t digest = XXH3_64bits(trade, sizeof trade);

    if (c->is_cancelled)
        return digest;
    return XXH3_64bits_withSeed(all->values + c->values_at, c->values_bytes + c->extra_bytes,
                                digest);
}

static int ask_engine(const struct amend_context *c, const struct data_file *f, struct changes *ret)
{
    const struct tiers_hole *hole = NULL; /* the table goes on without a lost pack */
    const struct query q = { .type = { f->type },
                             .types = 1,
                             .from_ns = f->time_ns_min,
                             .to_ns = f->time_ns_max + 1,
                             .last = c->last,
                             .first = has_bars(f) ? f->first : 0,
                             .history = c->history,
                             .expiry = c->expiry,
                             .stop = c->site->stop,
                             .hole = &hole };
    struct query_result result = { 0 };
    int e;

    parts_follow(c->site->parts, c->history);
    parts_begin(c->site->parts, c->expiry->first);
    e = has_bars(f) ? superseded_drop(c->site->parts, &q, &result, ret) ?: changes_sort(ret)
                    : amendments_of(c->site->parts, &q, &result, ret);
    assert(e <= 0); /* the query has no limits */
    if (e == 0)
        return 0;
    amendments_fini(ret);
    return text_fail(c->call->why, sizeof c->call->why, e, "%s cannot be applied to the table: %s",
                     has_bars(f) ? "revisions of bars" : "cancels and corrections",
                     e == -EMLINK ? "there are too many of them" : tiers_strerror(e));
}

int amend_find(const struct amend_context *c, const struct data_file *f, struct changes *ret,
               uint64_t *ret_digest)
{
    struct changes found = { 0 };
    const bool asks =
        has_bars(f) ? c->splits_bars : f->rows > f->amendments && amend_may_change(c->files, f);
    const int e = asks ? ask_engine(c, f, &found) : 0;
    uint64_t digest = 0;
    uint32_t kept = 0;

    if (e < 0)
        return e;
    for (uint32_t i = 0; i < found.n; i++) {
        if (found.at[i].index < f->first || found.at[i].index > f->last)
            continue;
        digest += digest_of(&found, &found.at[i]);
        found.at[kept++] = found.at[i];
    }
    found.n = kept;
    for (uint32_t i = 0; has_bars(f) && i < found.voids_n && found.voids[i].index <= f->last; i++) {
        const struct void_row *bar = &found.voids[i];

        digest +=
            digest_of(&found, &(struct change){ bar->index, bar->slot, .is_cancelled = true });
    }
    *ret = found;
    *ret_digest = digest % DATA_DIGEST_END;
    return 0;
}

int amend_is_due(const struct amend_context *c, const struct data_file *f)
{
    struct changes changes;
    uint64_t digest;
    const int e = amend_find(c, f, &changes, &digest);

    if (e < 0)
        return e;
    amendments_fini(&changes);
    return digest != f->digest;
}

/* A trade matters to earlier ones, too: it takes the cancel from an earlier trade with its id. */
void amend_note_days(struct day_ranges *days, const struct data_files *files,
                     const struct data_file *f)
{
    if (f->digest != 0 || amend_may_change(files, f))
        day_ranges_add(days, f->day - (has_bars(f) ? 0 : WINDOW_DAYS), f->day);
}

int amend_check_begin(struct amend_check *k, const struct data_files *files,
                      const struct progress *p)
{
    int e = 0;

    amend_check_fini(k);
    for (size_t i = 0; e == 0 && i < files->n; i++) {
        const struct data_file *f = &files->at[i];

        if (!day_ranges_have(&p->unsettled, f->day))
            continue;
        if (has_bars(f) ? !p->splits_bars || amend_may_change(files, f)
                        : f->is_split && f->rows > f->amendments &&
                              (f->digest != 0 || amend_may_change(files, f)))
            e = data_files_add(&k->files, f);
    }
    return e;
}

void amend_check_fini(struct amend_check *k)
{
    data_files_fini(&k->files);
    data_files_fini(&k->due);
    k->next = 0;
}

int amend_check_step(struct amend_check *k, const struct amend_context *c,
                     struct day_ranges *failed)
{
    const struct data_file *f = &k->files.at[k->next++];
    int e = amend_is_due(c, f);

    if (e > 0 && (e = data_files_add(&k->due, f)) < 0)
        text_fail(c->call->why, sizeof c->call->why, e, "there is no memory for the table's files");
    if (e < 0)
        day_ranges_add(failed, f->day, f->day);
    return e;
}
