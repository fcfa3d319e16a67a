/*
 * cover.c - see cover.h. Every row of every load passes through cover_add().
 */
#include "cli/load/cover.h"

#include <assert.h>
#include <sys/param.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/alloc.h"
#include "base/protobuf/event_known.h"
#include "base/protobuf/wire.h"
#include "cli/common/cli.h"

uint64_t cover_series_key(const struct row_fields *f)
{
    return XXH3_64bits_withSeed(f->symbol.at, f->symbol.n, XXH3_64bits(f->source.at, f->source.n)) +
           f->type;
}

bool cover_is_amendment(const struct row_fields *f)
{
    const struct wire trade =
        wire_find(wire_init(f->event.at, f->event.n), sluice_v1_Event_trade_tag);

    return event_trade_amends(trade.at, wire_left(&trade));
}

/* Adds a span, and also its series if *place is 0. */
static void span_begin(struct cover *c, const struct row_fields *f, uint64_t file, uint64_t *place)
{
    if (c->spans == UINT32_MAX || !ALLOC_GROW(c->series, c->series_room, c->series_n + 1) ||
        !ALLOC_GROW(c->span, c->span_room, c->spans + 1))
        exit(cli_error(CLI_REFUSED, "no memory"));
    const bool is_continued = *place != 0 && c->span[*place >> 32].file == file;
    const size_t series = *place != 0 ? (uint32_t)*place - 1 : c->series_n++;
    struct cover_series *s = &c->series[series];
    const bool amends = cover_is_amendment(f);

    *place = (uint64_t)c->spans << 32 | (series + 1);
    *s = (struct cover_series){
        .type = f->type,
        .amended_from_ns = is_continued ? MIN(s->amended_from_ns, f->ns) : f->ns,
        .amended_to_ns = is_continued ? MAX(s->amended_to_ns, f->ns) : f->ns,
    };
    memcpy(s->source, f->source.at, f->source.n);
    memcpy(s->symbol, f->symbol.at, f->symbol.n);
    c->span[c->spans++] = (struct cover_span){
        .first_ns = amends ? f->ns : s->amended_from_ns,
        .last_ns = amends ? f->ns : s->amended_to_ns,
        .bar_ns = row_bar_ns(f),
        .file = file,
        .series = series,
        .only_amends = amends,
    };
}

void cover_add(struct cover *c, const struct row_fields *f, uint64_t file)
{
    uint64_t *place = digest_map_add(&c->places, cover_series_key(f));

    if (*place == 0 || c->span[*place >> 32].file != file || c->span[*place >> 32].only_amends)
        span_begin(c, f, file, place);
    struct cover_span *span = &c->span[*place >> 32];

    span->has_ties |= span->rows > 0 && span->first_ns <= f->ns && f->ns <= span->last_ns;
    span->first_ns = MIN(span->first_ns, f->ns);
    span->last_ns = MAX(span->last_ns, f->ns);
    span->rows++;
}

static int span_compare(const void *left, const void *right, void *all_series)
{
    const struct cover_span *a = left, *b = right;
    const struct cover_series *series = all_series;

    if (a->series == b->series)
        return (a->first_ns > b->first_ns) - (a->first_ns < b->first_ns);
    return strcmp(series[a->series].source, series[b->series].source)
               ?: a->series < b->series ? -1
                                        : 1;
}

void cover_sort(struct cover *c)
{
    const size_t n = c->spans;

    if (n > 0)
        qsort_r(c->span, n, sizeof *c->span, span_compare, c->series);
    c->spans = 0;
    for (size_t i = 0; i < n; i++) {
        const struct cover_span next = c->span[i];
        struct cover_series *s = &c->series[next.series];

        if (s->spans > 0 && next.first_ns <= c->span[c->spans - 1].last_ns) {
            struct cover_span *joined = &c->span[c->spans - 1];

            assert(joined->series == next.series);
            joined->last_ns = MAX(joined->last_ns, next.last_ns);
            joined->rows += next.rows;
            joined->has_ties = true;
            joined->only_amends &= next.only_amends;
        } else {
            s->span = c->spans - s->spans;
            s->spans++;
            c->span[c->spans++] = next;
        }
    }
}

static int time_compare(const void *time, const void *element)
{
    const uint64_t ns = *(const uint64_t *)time;
    const struct cover_span *span = element;

    return (ns > span->last_ns) - (ns < span->first_ns);
}

const struct cover_series *cover_find_series(const struct cover *c, const struct row_fields *f)
{
    const uint64_t *place = digest_map_find(&c->places, cover_series_key(f));

    return place != NULL ? &c->series[(uint32_t)*place - 1] : NULL;
}

bool cover_has_left(const struct cover *c, const struct cover_series *s, struct cover_motion motion,
                    uint64_t ns)
{
    return (motion.is_forward && ns < cover_series_first_ns(c, s)) ||
           (motion.is_backward && ns > cover_series_last_ns(c, s));
}

const struct cover_span *cover_find(const struct cover *c, const struct row_fields *f)
{
    const struct cover_series *s = cover_find_series(c, f);

    if (s == NULL)
        return NULL;
    assert(s->spans > 0);
    return bsearch(&f->ns, c->span + s->span, s->spans, sizeof *c->span, time_compare);
}

size_t cover_source_end(const struct cover *c, size_t span)
{
    const char *source = cover_series_of(c, span)->source;

    while (span < c->spans && strcmp(cover_series_of(c, span)->source, source) == 0)
        span++;
    return span;
}

void cover_fini(struct cover *c)
{
    free(c->series);
    free(c->span);
    digest_map_fini(&c->places);
    *c = (struct cover){ 0 };
}
