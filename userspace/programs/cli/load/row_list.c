/*
 * row_list.c - see row_list.h.
 */
#include "cli/load/row_list.h"

#include <assert.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "cli/common/cli.h"

/* A question without symbols reads all events of its times. If more rows than this share one time,
 * as the daily bars of a market do, shorter questions that name their symbols cost less. */
#define TIES_MAX (2 * KNOWN_ROWS_MAX)

struct listed_row {
    struct row_digest digest;
    uint32_t position; /* in the files */
    uint32_t series;   /* its place in row_list.names, counted from 1 */
    struct row_verdict verdict;
};

static struct listed_row listed_make(const struct row_list *l, const struct row_fields *f)
{
    const uint64_t *series = digest_map_find(&l->names.places, cover_series_key(f));

    return (struct listed_row){ .digest = row_digest_make(f),
                                .position = (uint32_t)l->n,
                                .series = series != NULL ? (uint32_t)*series : 0 };
}

void row_list_add(struct row_list *l, const struct row_fields *f)
{
    if (!ALLOC_GROW(l->row, l->room, l->n + 1))
        exit(cli_error(CLI_REFUSED, "no memory"));
    cover_add(&l->names, f, 1);
    l->row[l->n++] = listed_make(l, f);
}

static int number_compare(uint64_t a, uint64_t b) { return (a > b) - (a < b); }

static int time_compare(const void *left, const void *right)
{
    const struct listed_row *a = left, *b = right;
    const int order =
        number_compare(a->digest.ns, b->digest.ns) ?: number_compare(a->series, b->series);

    return order ?: memcmp(&a->digest, &b->digest, sizeof a->digest);
}

static int series_compare(const void *left, const void *right)
{
    const struct listed_row *a = left, *b = right;

    return number_compare(a->series, b->series) ?: time_compare(a, b);
}

/* The stored events probably have the files' order. If the order of time jumps about in the files,
 * the node would read another record for each event. A symbol's index has its events together. */
void row_list_sort(struct row_list *l)
{
    size_t jumps = 0;

    if (l->n > 0)
        qsort(l->row, l->n, sizeof *l->row, time_compare);
    for (size_t i = 1; i < l->n; i++)
        jumps += llabs((int64_t)l->row[i].position - l->row[i - 1].position) > KNOWN_ROWS_MAX;
    l->is_by_series = jumps > l->n / 2;
    if (l->is_by_series)
        qsort(l->row, l->n, sizeof *l->row, series_compare);
}

static struct trade_field field_of(const char *text)
{
    return (struct trade_field){ .at = (const uint8_t *)text, .n = (uint32_t)strlen(text) };
}

int row_list_ask(struct row_list *l, struct row_check *c, size_t *at)
{
    assert(*at < l->n);
    struct listed_row *row = &l->row[*at];
    const size_t left = l->n - *at, n = MIN(left, KNOWN_ROWS_MAX);
    const bool has_ties = left > TIES_MAX && row[TIES_MAX].digest.ns == row->digest.ns;
    struct asked_row asked[KNOWN_ROWS_MAX];

    for (size_t i = 0; i < n; i++) {
        const struct cover_series *series = &l->names.series[row[i].series - 1];

        asked[i] = (struct asked_row){ .digest = row[i].digest,
                                       .source = field_of(series->source),
                                       .symbol = field_of(series->symbol),
                                       .verdict = &row[i].verdict };
    }
    *at += n;
    return row_check_find_digests(c, asked, n, l->is_by_series || has_ties);
}

int row_list_find(const struct row_list *l, struct row_check *c, const struct row_fields *row,
                  size_t n, struct row_verdict *ret)
{
    for (size_t i = 0; i < n; i++) {
        const struct listed_row *found = NULL;

        if (row[i].id.n > 0 && l->n > 0) {
            const struct listed_row key = listed_make(l, &row[i]);

            found = bsearch(&key, l->row, l->n, sizeof key,
                            l->is_by_series ? series_compare : time_compare);
        }
        if (found == NULL)
            return row_check_find(c, ROWS_FIND, row, n, ret);
        ret[i] = found->verdict;
    }
    return 0;
}

void row_list_fini(struct row_list *l)
{
    cover_fini(&l->names);
    free(l->row);
}
