/*
 * book_saver.c - see book_saver.h.
 *
 * A book is skipped if it would need more than one frame of the archive for 256 new updates, or
 * more than 1,024 frames.
 */
#include "query/market/book_saver.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/job/budget.h"
#include "proto/event.pb.h"
#include "query/market/market.h"

#define EVENTS_DUE   8192
#define EVENTS_BACK  (16u << 20) /* a saver that begins counts about so far back at most */
#define SYMBOLS_MAX  200000u
#define FRAME_EVENTS 256u /* so many new events of a book pay for one download */
#define FRAMES_MAX   1024u
#define RETRY_TIMES  16u /* a book that they could not pay for waits for so many times as many */
#define COUNT_MAX    (INT32_MAX / 2)

static void begin(struct book_saver *s, const struct part_list *list, const struct query *q)
{
    struct buffer body = { 0 };
    size_t from = list->n;

    s->history = query_history(q);
    s->counted = book_memo_load(s->parts, q);
    /* Without retention, so that states of pruned events are noticed and leave the file. */
    s->index_min = book_memo_write(s->parts, query_history(q), NULL, &body);
    s->bytes = body.bytes;
    buffer_fini(&body);
    if (s->counted == 0) /* it may have events that the log has not */
        (void)saved_remove(parts_dir(s->parts), BOOKS_NAME);
    for (uint64_t events = 0; from > 0 && events < EVENTS_BACK;)
        events += list->at[--from]->events;
    s->counted = MAX(s->counted, list->at[from]->first - 1);
}

static int count(struct book_saver *s, struct query q)
{
    struct query_count *counts = NULL;
    struct query_result result;
    size_t n = 0;

    q.first = s->counted + 1;
    q.type[q.types++] = sluice_v1_EventType_ORDERBOOK;
    if (s->symbols.n > SYMBOLS_MAX)
        names_fini(&s->symbols);
    const int e =
        q.first <= q.last ? query_counts(s->parts, &q, GROUP_SYMBOL, &counts, &n, &result) : 0;

    if (e == -ECANCELED || budget_is_shortage(e))
        return e;
    for (size_t i = 0; i < n; i++) {
        const char *symbol = counts[i].name.text;
        const int64_t number = names_get(&s->symbols, 0, symbol, strlen(symbol));
        uint32_t *uses = number >= 0 ? &s->symbols.at[number].uses : NULL;

        if (uses != NULL)
            *uses = (uint32_t)MIN((int32_t)*uses + (int64_t)counts[i].events, COUNT_MAX);
    }
    free(counts);
    s->counted = q.last;
    return 0;
}

static int ignore(void *arg, const struct event_out *event) { return 0; }

/* A book whose states do not last, as when its oldest changes expire, has to wait until its new
 * events have paid for the work. One that cannot be rebuilt fails when a user asks, too. */
static int ask(struct book_saver *s, struct query q, struct name *symbol)
{
    static const sluice_v1_QueryRequest request = { .market = sluice_v1_QueryRequest_Market_BOOK,
                                                    .book_depth = 1 };
    struct query_result result = { 0 };
    struct market *market = NULL;
    uint64_t work;
    int e;

    memcpy(q.symbol[q.symbols++].text, symbol->text, symbol->bytes);
    q.match = s->on_event;
    q.match_arg = s->arg;
    if (s->frames != NULL)
        *s->frames = MIN(symbol->uses / FRAME_EVENTS, FRAMES_MAX);
    e = market_give(&market, s->parts, &q, &request, &(struct query_reader){ .each = ignore },
                    &result);
    market_free(market);
    if (e == BUDGET_SHORT)
        return e;
    /* -ECANCELED: it needs too much of the archive, or the job ends. */
    work = e == -ECANCELED ? (uint64_t)symbol->uses * RETRY_TIMES : result.events_read / 4;
    s->events += symbol->uses;
    symbol->uses = -(uint32_t)MIN(work - MIN(work, symbol->uses), COUNT_MAX);
    return e == -ECANCELED ? e : 0;
}

static int save(struct book_saver *s, const struct part_list *list, const struct query *q)
{
    struct saved_head head = { .last = q->last };
    struct buffer body = { 0 };
    const int dir = parts_dir(s->parts);
    const uint64_t index_min = book_memo_write(s->parts, query_history(q), q->expiry, &body);
    int e = saved_anchor(dir, BOOKS_NAME, list, head.last, query_withdrawn(q), head.anchor) < 0
                ? -EAGAIN
                : 0;

    if (e == 0)
        e = body.bytes > 0 ? saved_write(dir, BOOKS_NAME, &head, &body)
                           : saved_remove(dir, BOOKS_NAME);
    if (e == 0) {
        s->events = 0;
        s->bytes = body.bytes;
        s->index_min = index_min;
    }
    buffer_fini(&body);
    return e;
}

int book_saver_run(struct book_saver *s, const struct query *all)
{
    struct query q = *all;
    struct part_list list;
    bool is_late = false;
    int e;

    if (saved_parts(s->parts, &q, &list) < 0)
        return -EAGAIN;
    if (list.n == 0) {
        parts_put(&list);
        return saved_remove(parts_dir(s->parts), BOOKS_NAME);
    }
    q.last = list.at[list.n - 1]->next - 1;
    q.deadline_ns = 0;
    if (s->counted == 0 || s->history != query_history(&q))
        begin(s, &list, &q);
    e = count(s, q);
    for (uint32_t i = 0; e == 0 && !is_late && i < s->symbols.n; i++) {
        if ((int32_t)s->symbols.at[i].uses < EVENTS_DUE)
            continue;
        e = ask(s, q, &s->symbols.at[i]);
        is_late = all->deadline_ns > 0 && clock_monotonic_ns() > all->deadline_ns;
    }
    if (e == 0 && ((s->events > 0 && s->events * SAVED_BYTES_FOR_EVENT >= s->bytes) ||
                   s->index_min < q.expiry->first))
        e = save(s, &list, &q);
    parts_put(&list);
    return e ?: is_late;
}
