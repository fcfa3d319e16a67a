/*
 * asof_own.c - finds the quotes that came in one record with their keys.
 *
 * A group is the records and quotes of one symbol, source, time and sequence number. A record takes
 * the group's last quote before it in the log. If there is none, the trade was stored from a file
 * without quotes, and takes the first one after it. Each quote is offered only to the two records
 * around it, and those pass it on at the end. So a large group costs no more than many small ones.
 */
#include "query/market/asof.h"

#include <stdlib.h>

#include "base/compare.h"

static int by_group(const struct asof_record *a, const struct asof_record *b)
{
    const int order = COMPARE(a->time_ns, b->time_ns) ?: COMPARE(a->symbol, b->symbol);

    return order ?: COMPARE(a->source, b->source) ?: COMPARE(a->sequence, b->sequence);
}

static int by_group_and_place(const void *left, const void *right)
{
    const struct asof_record *a = left, *b = right;

    return by_group(a, b) ?: COMPARE(a->place, b->place);
}

/* Does the record prefer a quote of its group at this place to the one that it has? */
static bool prefers(const struct asof *a, const struct asof_record *r, uint64_t place)
{
    const uint64_t kept = a->batch.at[r->quote].place;

    if (r->quote == 0)
        return true;
    return kept < r->place ? kept < place && place < r->place : place < kept;
}

void asof_own_begin(struct asof *a)
{
    if (a->records > 0)
        qsort(a->record, a->records, sizeof *a->record, by_group_and_place);
    for (uint32_t i = 0; i < a->records; i++)
        a->record[i].quote = 0;
}

/* A record overwrites its quote, so the memory does not grow with the quotes of one time. */
static int keep(struct asof *a, struct asof_record *r, const struct asof_quote *quote,
                const struct event_out *event)
{
    if (r->quote == 0)
        return asof_offer(&a->batch, &r->quote, quote, event);
    a->batch.at[r->quote] = *quote;
    return event != NULL ? event_copy_set(&a->batch.event[r->quote], event) : 0;
}

int asof_own_offer(struct asof *a, uint32_t symbol, struct asof_quote quote,
                   const struct event_out *event)
{
    const struct asof_record wanted = { .time_ns = quote.value[ASOF_TIME],
                                        .sequence = quote.value[sluice_v1_Quote_sequence_tag],
                                        .place = quote.place,
                                        .symbol = symbol,
                                        .source = quote.source };
    uint32_t next = 0;
    int e = 0;

    for (uint32_t end = a->records; next < end;) {
        const uint32_t middle = (next + end) / 2;

        if (by_group_and_place(&a->record[middle], &wanted) < 0)
            next = middle + 1;
        else
            end = middle;
    }
    for (uint32_t i = next - (next > 0); e == 0 && i <= next && i < a->records; i++) {
        struct asof_record *r = &a->record[i];

        if (by_group(r, &wanted) == 0 && prefers(a, r, quote.place))
            e = keep(a, r, &quote, event);
    }
    return e;
}

static void pass_on(const struct asof *a, const struct asof_record *from, struct asof_record *to)
{
    if (from->quote != 0 && by_group(from, to) == 0 &&
        prefers(a, to, a->batch.at[from->quote].place))
        to->quote = from->quote;
}

void asof_own_end(struct asof *a)
{
    struct asof_record *r = a->record;

    for (uint32_t i = 1; i < a->records; i++)
        pass_on(a, &r[i - 1], &r[i]);
    for (uint32_t i = a->records; i > 1; i--)
        pass_on(a, &r[i - 1], &r[i - 2]);
    for (uint32_t i = 0; i < a->records; i++) {
        struct asof_key *key = &a->key[r[i].key];

        key->own = asof_fits_currency(&a->batch.at[r[i].quote], key->currency) ? r[i].quote : 0;
    }
}
