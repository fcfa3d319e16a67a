/*
 * shifted.c - see shifted.h.
 */
#include "cli/load/shifted.h"

#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "proto/event.pb.h"

#define ROWS_MAX    5000u /* the samples come from so many first rows */
#define SAMPLES_MIN 3u    /* fewer may have copies by chance */
#define STEP_NS     ((int64_t)(1800 * NS_PER_S))
#define STEPS       40 /* to each side; a whole day would match data that is repeated daily */
#define REACH_NS    (STEPS * STEP_NS)

_Static_assert(2 * STEPS * SHIFTED_SAMPLES_MAX <= KNOWN_ROWS_MAX, "one question has all shifts");

void shifted_add(struct shifted *s, const struct row_fields *row)
{
    if (s->samples == SHIFTED_SAMPLES_MAX || s->rows == ROWS_MAX || row->ns <= REACH_NS ||
        row->ns > INT64_MAX - REACH_NS)
        return;
    s->rows++;
    if (s->samples == 0) {
        s->series.type = row->type;
        memcpy(s->series.source, row->source.at, row->source.n);
        memcpy(s->series.symbol, row->symbol.at, row->symbol.n);
    }
    const bool is_other_symbol = !row_text_is(row->symbol, s->series.symbol);

    /* A closed market repeats its quotes and bars, so their samples must show a symbol changing. */
    if (row->type != s->series.type || !row_text_is(row->source, s->series.source) ||
        (is_other_symbol && row->type != sluice_v1_EventType_TRADE))
        return;
    const struct row_digest d = row_values_digest(row);

    for (unsigned i = 0; i < s->samples; i++) {
        if (s->sample[i].ns == d.ns || s->sample[i].contents == d.contents)
            return;
    }
    s->sample[s->samples++] = d;
    s->has_other_symbols |= is_other_symbol;
}

static struct row_digest sample_shift(struct row_digest sample, int step)
{
    sample.ns += (uint64_t)(step * STEP_NS);
    return sample;
}

/* Returns the record of a copy if all samples have copies at this step, and otherwise 0. */
static uint64_t copies_index(const struct shifted *s, const struct rows_question *q,
                             const struct rows_known *known, int step)
{
    uint64_t index = 0;

    for (unsigned i = 0; i < s->samples; i++) {
        const struct row_digest d = sample_shift(s->sample[i], step);
        const struct row_digest *row = bsearch(&d, q->row, q->n, sizeof d, row_digest_compare);

        assert(row != NULL);
        if (known->verdict[row - q->row].state != ROW_COPIED)
            return 0;
        index = index ?: known->verdict[row - q->row].index;
    }
    return index;
}

void shifted_find(struct shifted *s, struct row_check *c, uint64_t before)
{
    if (s->is_asked || s->samples < SAMPLES_MIN)
        return;
    struct rows_question q = { .kind = ROWS_FIND_VALUES,
                               .symbols = !s->has_other_symbols && s->series.symbol[0] != '\0',
                               .as_of = before };

    s->is_asked = true;
    strcpy(q.symbol[0], s->series.symbol);
    for (int step = -STEPS; step <= STEPS; step++) {
        for (unsigned i = 0; step != 0 && i < s->samples; i++)
            q.row[q.n++] = sample_shift(s->sample[i], step);
    }
    qsort(q.row, q.n, sizeof *q.row, row_digest_compare);
    if (row_check_ask(c, s->series.source, &q) < 0)
        return;
    for (int step = -STEPS; step <= STEPS; step++) {
        const uint64_t index = step != 0 ? copies_index(s, &q, &c->known, step) : 0;

        if (index == 0)
            continue;
        s->shift_ns = s->index == 0 ? step * STEP_NS : 0; /* several shifts show periodic data */
        s->index = index;
    }
}

void shifted_warn(const struct shifted *s, const struct cover *cover)
{
    const struct row_fields copy = {
        .source = { (const uint8_t *)s->series.source, strlen(s->series.source) },
        .symbol = { (const uint8_t *)s->series.symbol, strlen(s->series.symbol) },
        .type = s->series.type,
        .ns = s->sample[0].ns + (uint64_t)s->shift_ns,
    };

    if (s->shift_ns != 0 && cover_find(cover, &copy) == NULL)
        fprintf(stderr,
                "sluice send: warning: the source \"%s\" already has this load's first rows %g h "
                "%s, in record %ju, as after a load with another time zone. Queries count both "
                "loads until you hide the wrong one with `sluice withdraw add`\n",
                s->series.source, (double)llabs(s->shift_ns) / (double)(3600 * NS_PER_S),
                s->shift_ns < 0 ? "earlier" : "later", (uintmax_t)s->index);
}
