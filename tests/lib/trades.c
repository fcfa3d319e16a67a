/*
 * trades.c - see trades.h.
 */
#include "tests/lib/trades.h"

#include <stdio.h>

void trades_init(struct trades *t, uint64_t events)
{
    double sum = 0;

    *t = (struct trades){ .events = events, .luck = { 1 } };
    for (unsigned i = 0; i < TRADES_SYMBOLS; i++) {
        snprintf(t->symbol[i], sizeof t->symbol[i], "%c%c%c", 'A' + i % 26, 'A' + i / 26,
                 'A' + i % 7);
        t->share[i] = sum += 1 / (i + 0.75);
        t->price[i] = 1000000 + 10000 * (int64_t)i;
    }
    for (unsigned i = 0; i < TRADES_SYMBOLS; i++)
        t->share[i] /= sum;
}

static unsigned any_symbol(const struct trades *t, struct sample_random *luck)
{
    double at = (double)(sample_random(luck) >> 11) * 0x1p-53;
    unsigned i = 0;

    while (i + 1 < TRADES_SYMBOLS && t->share[i] < at)
        i++;
    return i;
}

const char *trades_symbol(const struct trades *t, struct sample_random *luck)
{
    return t->symbol[any_symbol(t, luck)];
}

void trades_id(uint64_t number, char ret[TRADES_ID_BYTES])
{
    struct sample_random luck = { number };
    uint64_t a = sample_random(&luck), b = sample_random(&luck);

    snprintf(ret, TRADES_ID_BYTES, "%08x-%04x-4%03x-%04x-%012llx", (unsigned)(a >> 32),
             (unsigned)(a >> 16 & 0xffff), (unsigned)(a & 0xfff),
             (unsigned)(0x8000 | (b >> 48 & 0x3fff)), (unsigned long long)(b & 0xffffffffffff));
}

void trades_next(struct trades *t, struct sample_trade *ret)
{
    uint64_t step_ns = TRADES_TIME_NS / t->events;
    unsigned s = any_symbol(t, &t->luck);

    t->price[s] += 100 * ((int64_t)sample_below(&t->luck, 5) - 2);
    ret->symbol = t->symbol[s];
    snprintf(ret->source, sizeof ret->source, "md.us-equities.ny4.feed-handler-%02u", 1 + s % 8);
    trades_id(t->next, ret->id);
    ret->time_ns = TRADES_FROM_NS + step_ns * t->next++ + sample_below(&t->luck, step_ns);
    ret->price = t->price[s];
    ret->size = 100 * (1 + (uint32_t)sample_below(&t->luck, 9));
}
