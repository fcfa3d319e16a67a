/*
 * row_check.c - see row_check.h.
 */
#include "cli/load/row_check.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

int row_check_ask(struct row_check *c, const char *source, const struct rows_question *rows)
{
    sluice_v1_TradesQuestion q = { .index = c->known.barrier };
    struct rows_known *known = &c->known;

    trade_question_source(&q, source);
    q.rows.size = (pb_size_t)rows_question_bytes(rows);
    memcpy(q.rows.bytes, rows, q.rows.size);
    const int e = trade_check_ask(c->via, &q, known, rows_known_bytes(rows));

    known->error[sizeof known->error - 1] = known->admin_socket[sizeof known->admin_socket - 1] =
        '\0';
    c->as_of = c->as_of ?: known->last;
    if (e < 0 || known->error[0] == '\0')
        return e;
    snprintf(c->via->error, sizeof c->via->error, "%s", known->error);
    return -EREMOTEIO;
}

void row_check_reset(struct row_check *c)
{
    digest_map_fini(&c->withdrawn_last);
    *c = (struct row_check){ .via = c->via };
}

/* --- finding rows ----------------------------------------------------------------------------- */

bool row_text_is(struct trade_field f, const char *text)
{
    return strlen(text) == f.n && memcmp(text, f.at, f.n) == 0;
}

/* Names the symbols of the first rows in a zeroed question. Returns how many rows that covers. */
static size_t symbols_list(struct rows_question *q, const struct asked_row *row, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        const struct trade_field symbol = row[i].symbol;
        size_t at = 0;

        while (at < q->symbols && !row_text_is(symbol, q->symbol[at]))
            at++;
        if (at == KNOWN_SYMBOLS_MAX || symbol.n == 0)
            return i;
        if (at == q->symbols)
            memcpy(q->symbol[q->symbols++], symbol.at, symbol.n);
    }
    return n;
}

/* Asks about sorted rows of one source. */
static int rows_ask(struct row_check *c, enum rows_kind kind, const struct asked_row *row, size_t n)
{
    struct rows_question q;
    char own[KNOWN_SOURCE_BYTES] = "";

    memset(&q, 0, sizeof q);
    q.kind = (uint8_t)kind;
    q.n = (uint16_t)n;
    q.durability = (uint32_t)c->via->options->durability;
    q.as_of = c->as_of;
    memcpy(own, row->source.at, row->source.n);
    if (symbols_list(&q, row, n) < n)
        q.symbols = 0;
    for (size_t i = 0; i < n; i++)
        q.row[i] = row[i].digest;
    const int e = row_check_ask(c, own, &q);

    if (e < 0 && e != -EACCES)
        return e;
    *digest_map_add(&c->withdrawn_last, row->source_hash) = e == 0 ? c->known.withdrawn_last : 0;
    c->empty.source = row->source_hash;
    strcpy(c->empty.symbol, q.symbols == 1 ? q.symbol[0] : "");
    c->empty.from_ns = row->digest.ns;
    c->empty.to_ns = e == 0 ? c->known.empty_to_ns : UINT64_MAX;
    for (size_t i = 0; e == 0 && i < n; i++)
        *row[i].verdict = c->known.verdict[i];
    return 0;
}

static bool needs_question(const struct row_check *c, enum rows_kind kind,
                           const struct asked_row *row)
{
    const uint64_t *withdrawn_last = digest_map_find(&c->withdrawn_last, row->source_hash);
    const uint64_t ns = row->digest.ns;

    if (kind == ROWS_FIND_IF_WITHDRAWN && withdrawn_last != NULL && *withdrawn_last == 0)
        return false;
    return row->source_hash != c->empty.source || ns < c->empty.from_ns || ns >= c->empty.to_ns ||
           (c->empty.symbol[0] != '\0' && !row_text_is(row->symbol, c->empty.symbol));
}

static int asked_compare(const void *left, const void *right)
{
    const struct asked_row *a = left, *b = right;

    return (a->source_hash > b->source_hash) - (a->source_hash < b->source_hash)
               ?: row_digest_compare(&a->digest, &b->digest);
}

/* Asks one question for each source. */
static int sources_ask(struct row_check *c, enum rows_kind kind, struct asked_row *row, size_t n)
{
    int e = 0;

    qsort(row, n, sizeof *row, asked_compare);
    for (size_t from = 0, end = 0; e == 0 && from < n; from = end) {
        while (end < n && row[end].source_hash == row[from].source_hash)
            end++;
        e = rows_ask(c, kind, row + from, end - from);
    }
    return e;
}

/* Asks about all rows at once, or with by_symbol in groups whose symbols fit into a question. */
static int groups_ask(struct row_check *c, enum rows_kind kind, struct asked_row *row, size_t n,
                      bool by_symbol)
{
    int e = 0;

    for (size_t group; e == 0 && n > 0; row += group, n -= group) {
        struct rows_question names = { 0 };

        group = by_symbol && row->symbol.n > 0 ? symbols_list(&names, row, n) : n;
        e = sources_ask(c, kind, row, group);
    }
    return e;
}

/* Do the rows come symbol by symbol, each beginning at an earlier time again? A question without
 * symbols would then read all events of the file's times. */
static bool is_sorted_by_symbol(const struct asked_row *row, size_t n)
{
    size_t changes = 0, restarts = 0;

    for (size_t i = 1; i < n; i++) {
        const struct trade_field a = row[i - 1].symbol, b = row[i].symbol;
        const bool differs = a.n != b.n || (a.n > 0 && memcmp(a.at, b.at, a.n) != 0);

        changes += differs;
        restarts += differs && row[i].digest.ns < row[i - 1].digest.ns;
    }
    return 2 * changes <= n && 2 * restarts > changes;
}

int row_check_find_digests(struct row_check *c, struct asked_row *row, size_t n, bool by_symbol)
{
    size_t waiting = 0;

    for (size_t i = 0; i < n; i++) {
        *row[i].verdict = (struct row_verdict){ 0 };
        row[i].source_hash = XXH3_64bits(row[i].source.at, row[i].source.n);
        if (needs_question(c, ROWS_FIND, &row[i]))
            row[waiting++] = row[i];
    }
    return groups_ask(c, ROWS_FIND, row, waiting, by_symbol);
}

int row_check_find_revised(struct row_check *c, struct asked_row *row, size_t n)
{
    for (size_t i = 0; i < n; i++)
        row[i].source_hash = XXH3_64bits(row[i].source.at, row[i].source.n);
    return groups_ask(c, ROWS_FIND_REVISED, row, n, is_sorted_by_symbol(row, n));
}

int row_check_find(struct row_check *c, enum rows_kind kind, const struct row_fields *row, size_t n,
                   struct row_verdict *ret)
{
    struct asked_row asked[KNOWN_ROWS_MAX];
    size_t waiting = 0;
    int e = 0;

    memset(ret, 0, n * sizeof *ret);
    for (size_t i = 0; e == 0 && i < n; i++) {
        struct asked_row *a = &asked[waiting];

        if (row[i].id.n == 0)
            continue;
        a->source_hash = XXH3_64bits(row[i].source.at, row[i].source.n);
        a->source = row[i].source;
        a->symbol = row[i].symbol;
        a->digest.ns = row[i].ns;
        a->verdict = &ret[i];
        if (!needs_question(c, kind, a))
            continue;
        a->digest = row_digest_make(&row[i]);
        waiting = (waiting + 1) % KNOWN_ROWS_MAX;
        if (waiting == 0)
            e = groups_ask(c, kind, asked, KNOWN_ROWS_MAX,
                           is_sorted_by_symbol(asked, KNOWN_ROWS_MAX));
    }
    return e ?: groups_ask(c, kind, asked, waiting, is_sorted_by_symbol(asked, waiting));
}

uint64_t row_check_withdrawn_last(const struct row_check *c, const struct row_fields *row)
{
    const uint64_t *last =
        digest_map_find(&c->withdrawn_last, XXH3_64bits(row->source.at, row->source.n));

    return last != NULL ? *last : 0;
}

/* --- counting --------------------------------------------------------------------------------- */

/* Makes the question that counts all of a source's events during the spans from..end. */
static struct rows_question whole_time_question(const struct cover *cover, size_t from, size_t end,
                                                uint64_t before)
{
    struct rows_question q = {
        .kind = ROWS_COUNT, .n = 1, .as_of = before, .span[0].first_ns = UINT64_MAX
    };

    for (size_t i = from; i < end; i++) {
        q.span[0].first_ns = MIN(q.span[0].first_ns, cover->span[i].first_ns);
        q.span[0].last_ns = MAX(q.span[0].last_ns, cover->span[i].last_ns);
    }
    return q;
}

int row_check_has_only(struct row_check *c, const struct cover *cover, uint64_t events)
{
    uint64_t sum = 0;

    for (size_t from = 0, end; from < cover->spans; from = end) {
        end = cover_source_end(cover, from);
        const struct rows_question q = whole_time_question(cover, from, end, 0);
        const int e = row_check_ask(c, cover_series_of(cover, from)->source, &q);

        if (e < 0)
            return e == -EREMOTEIO ? 0 : e;
        sum += c->known.events[0];
    }
    return sum == events;
}

/* Adds the events, or the surplus, of the spans from..end of one source to *sum. A first question
 * about their whole time spares a new load the questions about each span. */
static int source_count(struct row_check *c, const struct cover *cover, const char *source,
                        size_t from, size_t end, bool wants_surplus, uint64_t before, uint64_t *sum)
{
    struct rows_question q = whole_time_question(cover, from, end, before);
    int e = row_check_ask(c, source, &q);

    /* An unreadable pack may have only other symbols, or lie between the spans. */
    if (e == 0 ? c->known.events[0] == 0 : e != -EREMOTEIO)
        return e;
    q.as_of = 0;
    for (e = 0; e == 0 && from < end;) {
        for (q.n = 0; from < end && q.n < KNOWN_SPANS_MAX; from++) {
            const struct cover_span *span = &cover->span[from];

            if (wants_surplus && span->only_amends) /* its time may have any trades */
                continue;
            q.span[q.n] = (struct rows_span){ .first_ns = span->first_ns,
                                              .last_ns = span->last_ns,
                                              .bar_ns = wants_surplus ? span->bar_ns : 0,
                                              .rows = wants_surplus ? span->rows : 0,
                                              .type = cover->series[span->series].type };
            strcpy(q.span[q.n++].symbol, cover->series[span->series].symbol);
        }
        e = q.n > 0 ? row_check_ask(c, source, &q) : 0;
        for (size_t i = 0; e == 0 && i < q.n; i++) {
            const uint64_t events = c->known.events[i] & KNOWN_COUNT_MASK;

            *sum += events - MIN(events, q.span[i].rows);
        }
    }
    return e;
}

static int sources_count(struct row_check *c, const struct cover *cover, const char *source,
                         bool wants_surplus, uint64_t before, uint64_t *ret)
{
    uint64_t sum = 0;

    for (size_t from = 0, end; from < cover->spans; from = end) {
        end = cover_source_end(cover, from);
        const int e = source_count(c, cover, source ?: cover_series_of(cover, from)->source, from,
                                   end, wants_surplus, before, &sum);

        if (e < 0)
            return e;
    }
    *ret = sum;
    return 0;
}

int row_check_count(struct row_check *c, const struct cover *cover, const char *source,
                    uint64_t *ret)
{
    return sources_count(c, cover, source, false, 0, ret);
}

int row_check_surplus(struct row_check *c, const struct cover *cover, uint64_t before,
                      uint64_t *ret)
{
    return sources_count(c, cover, NULL, true, before, ret);
}

int row_check_is_new(struct row_check *c, const char *source, uint64_t from_ns, uint64_t before)
{
    const struct rows_question q = { .kind = ROWS_COUNT,
                                     .n = 1,
                                     .as_of = before,
                                     .span[0] = { .first_ns = from_ns, .last_ns = INT64_MAX } };

    return row_check_ask(c, source, &q) ?: c->known.events[0] == 0;
}
