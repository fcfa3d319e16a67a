/*
 * plan.c - the rules for compaction and retention, for one day and type at a time.
 */
#include "table/plan.h"

#include <errno.h>

#define LATE_SHARE 4u /* a compacted file is merged with later ones that add a quarter to it */

struct choice {
    const struct data_file *from, *end;
    uint64_t memory_bytes;
    uint8_t level;
};

bool table_plan_is_whole(const struct data_file *f, const struct expiry *x)
{
    return expiry_sees(x, f->first, f->first_ns, f->type);
}

bool table_plan_is_gone(const struct data_file *f, const struct expiry *x)
{
    return !expiry_sees(x, f->last, f->last_ns, f->type);
}

static bool is_outdated(const struct table_facts *t, const struct data_file *f)
{
    const uint64_t since_ns = t->expiry->since_ns[f->type];

    if (f->is_misnamed || data_file_needs_split(f))
        return true;
    if (f->first_ns < since_ns)
        return f->first_ns + TABLE_EXPIRED_NS < since_ns;
    return f->first < t->expiry->first && t->may_trim;
}

/* Is the file worth writing again, to be joined with so many later rows? */
static bool joins(const struct data_file *f, uint8_t level, uint64_t later_rows)
{
    if (f->level < level)
        return true;
    /* A few late events may lie months apart in the log, which would all be read again. */
    if (f->level == DATA_COMPACTED && f->last - f->first > TABLE_SMALL * later_rows)
        return false;
    if (level == DATA_MERGED)
        return f->rows <= later_rows;
    return f->rows <= LATE_SHARE * later_rows ||
           (f->rows <= TABLE_SMALL && f->last - f->first <= TABLE_SMALL);
}

/* Stale neighbours are written as one file, so that a day needs few jobs. */
static struct choice choose_stale(const struct table_facts *t, const struct data_file *from,
                                  const struct data_file *end)
{
    struct choice c = { from, from + 1, from->memory_bytes, from->level };

    while (c.end < end && c.end->is_stale && c.end->level == c.level &&
           !holes_meet(t->holes, c.end[-1].last, c.end->first) &&
           c.memory_bytes + c.end->memory_bytes <= t->memory_bytes)
        c.memory_bytes += c.end++->memory_bytes;
    return c;
}

static struct choice choose(const struct table_facts *t, const struct data_file *from,
                            const struct data_file *end)
{
    const bool is_finished =
        from->day < data_day(t->now_ns) && end[-1].last_ns + t->compact_after_ns <= t->now_ns;
    const uint8_t level = is_finished ? DATA_COMPACTED : DATA_MERGED;

    while (from < end && from->first <= t->unreadable)
        from++;
    for (const struct data_file *f = from; f < end; f++) {
        if (f->is_stale)
            return choose_stale(t, f, end);
        if (is_outdated(t, f))
            return (struct choice){ f, f + 1, f->memory_bytes, f->level };
    }
    while (from < end) {
        struct choice c = { end - 1, end, end[-1].memory_bytes, level };

        for (uint64_t rows = c.from->rows;
             c.from > from && joins(c.from - 1, level, rows) &&
             !holes_meet(t->holes, c.from[-1].last, c.from->first) &&
             c.memory_bytes + c.from[-1].memory_bytes <= t->memory_bytes;
             rows += c.from->rows)
            c.memory_bytes += (--c.from)->memory_bytes;
        if (c.end - c.from >= (is_finished ? 2 : TABLE_MERGE_FILES))
            return c;
        end = c.from;
    }
    return (struct choice){ 0 };
}

/* A file with rows of a lost pack is written again alone, and the one that ends first comes first.
 * So no frozen pack of another file stops that. Returns as table_plan(). */
static int choose_lost(const struct table_facts *t, struct data_files *ret)
{
    const struct data_file *chosen = NULL;

    for (const struct data_file *f = t->files->at; f < t->files->at + t->files->n; f++) {
        if (f->first > t->unreadable && holes_meet(t->holes, f->first, f->last) &&
            (chosen == NULL || f->last < chosen->last))
            chosen = f;
    }
    return chosen == NULL ? 0 : data_files_add(ret, chosen) < 0 ? -ENOMEM : 1;
}

static bool meets_new(const struct withdrawn *list, uint32_t followed, uint64_t first,
                      uint64_t last)
{
    for (uint32_t i = followed; i < withdrawn_count(list); i++) {
        if (withdrawal_meets(&list->at[i], first, last))
            return true;
    }
    return false;
}

bool table_plan_holds_appends(const struct progress *p, const struct withdrawn *list)
{
    const int followed = progress_withdrawals(p, list);

    return followed >= 0 && meets_new(list, (uint32_t)followed, p->at.index + 1, UINT64_MAX);
}

/* A scan joins the chosen files of a day and type. So it needs those in between, too, or the range
 * of the new file would overlap with theirs. */
int table_plan_withdrawn(const struct table_facts *t, uint32_t followed, struct data_files *ret)
{
    const struct data_file *chosen = NULL; /* the last one so far */
    int e = 0;

    for (size_t i = 0; e == 0 && i < t->files->n; i++) {
        const struct data_file *f = &t->files->at[i], *from = f;

        if (!meets_new(t->expiry->withdrawn, followed, f->first, f->last))
            continue;
        if (chosen != NULL && data_same_partition(chosen, f))
            from = chosen + 1;
        for (; e == 0 && from <= f; from++)
            e = data_files_add(ret, from);
        chosen = f;
    }
    if (e < 0)
        data_files_fini(ret);
    return e;
}

int table_plan(const struct table_facts *t, struct data_files *ret)
{
    uint64_t memory_bytes = 0;
    int is_partial = t->files->n > 0 ? choose_lost(t, ret) : 0;

    if (is_partial != 0)
        return is_partial;
    for (size_t i = 0, end = 0; i < t->files->n; i = end) {
        const struct data_file *at = t->files->at;
        struct choice c;

        while (end < t->files->n && data_same_partition(&at[i], &at[end]))
            end++;
        c = choose(t, at + i, at + end);
        if (c.from != NULL && ret->n > 0 && memory_bytes + c.memory_bytes > t->memory_bytes) {
            is_partial = 1;
            continue;
        }
        memory_bytes += c.memory_bytes;
        for (const struct data_file *f = c.from; f != c.end; f++) {
            if (data_files_add(ret, f) < 0)
                return -ENOMEM;
            ret->at[ret->n - 1].level = c.level;
        }
    }
    return is_partial;
}
