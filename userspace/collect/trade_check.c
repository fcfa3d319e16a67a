/*
 * trade_check.c - see trade_check.h.
 */
#include "collect/trade_check.h"

#include <errno.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "client/format.h"

struct asking {
    struct trade_check *check;
    struct trades_known known;
    size_t bytes;
    int status;
    sem_t ended;
};

static void on_answer(void *arg, const struct sluice_event *answer, size_t n, const char *position)
{
    struct asking *a = arg;

    if (n == 1 && answer->bytes <= sizeof a->known)
        memcpy(&a->known, answer->data, a->bytes = answer->bytes);
}

static void on_end(void *arg, int status, const char *position)
{
    ((struct asking *)arg)->status = status;
    sem_post(&((struct asking *)arg)->ended);
}

static void on_state(void *arg, int connected, const char *sentence)
{
    struct trade_check *c = ((struct asking *)arg)->check;

    if (!connected)
        snprintf(c->error, sizeof c->error, "%s", sentence);
}

static int answer_wait(struct trade_check *c, struct asking *a)
{
    const struct sluice_subscription how = { .on_events = on_answer, .on_reading = on_end };
    struct sluice_options options = *c->options;
    struct sluice_client *client = NULL;
    int e;

    options.on_state = on_state;
    options.arg = a;
    strcpy(c->error, "no answer");
    sem_init(&a->ended, 0, 0);
    e = sluice_ask_trades(&client, &options, &how, &c->question);
    for (uint64_t ms = 100; e == 0; ms += 100) {
        const uint64_t ns = clock_monotonic_ns() + 100 * NS_PER_MS;
        const struct timespec until = { (time_t)(ns / NS_PER_S), (long)(ns % NS_PER_S) };

        if (sem_clockwait(&a->ended, CLOCK_MONOTONIC, &until) == 0)
            break;
        e = c->gives_up(c->arg, ms) ? -ETIMEDOUT : 0;
    }
    sluice_close(client);
    sem_destroy(&a->ended);
    return e < 0 ? e : a->status;
}

static int by_time(const void *a, const void *b)
{
    const struct trade_digest *x = a, *y = b;

    return (x->ms > y->ms) - (x->ms < y->ms);
}

static int ask(struct trade_check *c, struct trade_digest *trade, size_t n,
               struct trade_verdict *ret)
{
    struct asking a = { .check = c };
    int e;

    qsort(trade, n, sizeof *trade, by_time);
    c->question.trades.size = (pb_size_t)(n * sizeof *trade);
    memcpy(c->question.trades.bytes, trade, c->question.trades.size);
    e = answer_wait(c, &a);
    if (e == 0 && a.bytes != sizeof a.known.next_ms + n * sizeof *ret)
        e = -EBADMSG;
    if (e == -EINVAL)
        strcpy(c->error, "the node is of an earlier release, or takes no readers");
    if (e < 0 && e != -ETIMEDOUT)
        c->question.sources_count = 0;
    for (size_t i = 0; e == 0 && i < n; i++)
        ret[trade[i].place] = a.known.verdict[i];
    c->empty_from_ms = trade[n - 1].ms + 2;
    c->empty_to_ms = a.known.next_ms;
    c->asked_ns = clock_monotonic_ns();
    return e;
}

void trade_check_source(struct trade_check *c, const char *source)
{
    sluice_v1_TradesQuestion *q = &c->question;

    snprintf(q->sources[q->sources_count++], sizeof *q->sources, "%s", source);
}

/* Questions name the symbol as long as the input has had only one. */
static void symbol_note(struct trade_check *c, struct trade_field symbol)
{
    sluice_v1_TradesQuestion *q = &c->question;
    const int n = (int)symbol.n, stem = n - (int)strlen(KNOWN_PERPETUAL);

    if (q->symbols_count == 0) {
        snprintf(q->symbols[0], sizeof *q->symbols, "%.*s", n, symbol.at);
        const bool is_perpetual = stem > 0 && strcmp(q->symbols[0] + stem, KNOWN_PERPETUAL) == 0;

        snprintf(q->symbols[1], sizeof *q->symbols, "%.*s%s", is_perpetual ? stem : n, symbol.at,
                 is_perpetual ? "" : KNOWN_PERPETUAL);
        q->symbols_count = 2;
    } else if (strlen(q->symbols[0]) != symbol.n || memcmp(q->symbols[0], symbol.at, symbol.n)) {
        c->has_many_symbols = true;
        c->empty_to_ms = q->symbols_count = 0;
    }
}

static uint32_t rank_take(struct trade_check *c, const struct trade_digest *d)
{
    if (c->row[0].ms != d->ms)
        c->rows = 0;
    for (size_t i = 0; i < c->rows; i++) {
        if (c->row[i].value == d->value && c->row[i].side == d->side)
            return ++c->row[i].rank;
    }
    if (c->rows < sizeof c->row / sizeof *c->row)
        c->row[c->rows++] = *d;
    return 0;
}

int trade_check(struct trade_check *c, const void *const *event, const size_t *bytes, size_t n,
                struct trade_verdict *ret)
{
    const uint64_t now_ms = clock_unix_ns() / NS_PER_MS;
    const uint64_t ms_max = c->age_ms_min > 0 ? now_ms - c->age_ms_min : 2 * now_ms;
    struct trade_digest trade[KNOWN_TRADES_MAX] = { 0 };
    struct trade_fields f;
    size_t asked = 0;
    int e = 0;

    memset(ret, 0, n * sizeof *ret);
    if (clock_monotonic_ns() - c->asked_ns > NS_PER_S)
        c->empty_to_ms = 0;
    for (size_t i = 0; i < n && e == 0 && c->question.sources_count > 0; i++) {
        if (!trade_fields_read(&f, event[i], bytes[i]))
            continue;
        const uint64_t ms = f.event[sluice_v1_Event_timestamp_ns_tag].n / NS_PER_MS;
        struct trade_digest *d = &trade[asked];

        if (!c->has_many_symbols)
            symbol_note(c, f.event[sluice_v1_Event_symbol_tag]);
        if (ms > ms_max || (ms > c->empty_from_ms && ms + 1 < c->empty_to_ms))
            continue;
        *d = trade_digest_make(&f);
        d->place = (uint16_t)i;
        d->numbering = c->has_rows ? d->numbering : NUMBERING_OTHER;
        d->rank = d->numbering == NUMBERING_ROW ? rank_take(c, d) : 0;
        if (++asked == KNOWN_TRADES_MAX) {
            e = ask(c, trade, asked, ret);
            asked = 0;
        }
    }
    return asked > 0 ? ask(c, trade, asked, ret) : e;
}
