/*
 * bench_itch.c - what a message of ITCH costs, from its datagram to its serialized events, with
 * 8,000 symbols and a million open orders. Nine of ten messages are about the newest orders.
 *
 *   itch_ns_per_message  processor time
 *   itch_memory_ratio    the peak of resident memory after ten times the messages, over that before
 */
#include <stdio.h>
#include <sys/resource.h>

#include "base/clock.h"
#include "import/multicast/sequencer.h"
#include "tests/lib/median.h"

#define SYMBOLS   8000u
#define ORDERS    1000000u
#define BUSY      10000u
#define DATAGRAMS 1000u /* of a pass */
#define MESSAGES  20u   /* of a datagram */
#define PASSES    100u  /* before the first look at the memory */

static uint64_t order[ORDERS], number, last_order;

static uint8_t *put(uint8_t *to, uint64_t n, unsigned bytes)
{
    while (bytes-- > 0)
        *to++ = (uint8_t)(n >> 8 * bytes);
    return to;
}

static uint8_t *message_put(uint8_t *to)
{
    static size_t i;
    const uint64_t dice = (uint64_t)random(), price = 1000000 + dice / 100 % 100 * 100;

    if (order[i] != 0)
        i = number < ORDERS ? number : (size_t)random() % (random() % 10 > 0 ? BUSY : ORDERS);
    const uint8_t type = order[i] == 0 ? 'A' : dice % 100 < 80 ? 'D' : dice % 100 < 95 ? 'U' : 'E';

    order[i] = type == 'A' ? ++last_order : order[i];
    to = put(put(put(to, itch_bytes(type), 2), type, 1), 1 + i % SYMBOLS, 2);
    to = put(put(to, 34200 * NS_PER_S + 1000 * number++, 8), order[i], 8);
    if (type == 'A') {
        to = put(put(to, dice % 2 ? 'B' : 'S', 1), 100, 4);
        return put(to + sprintf((char *)to, "S%-7zu", i % SYMBOLS), price, 4);
    }
    order[i] = type == 'U' ? ++last_order : 0;
    return type == 'U'   ? put(put(put(to, order[i], 8), 100, 4), price, 4)
           : type == 'E' ? put(put(to, 100, 4), number, 8)
                         : to;
}

static double pass(struct sequencer *q)
{
    static uint8_t datagram[DATAGRAMS][1000], *end[DATAGRAMS];
    struct sequencer_datagram g;

    for (unsigned i = 0; i < DATAGRAMS; i++) {
        end[i] = put(put(mempcpy(datagram[i], "BENCH     ", 10), number + 1, 8), MESSAGES, 2);
        for (unsigned k = 0; k < MESSAGES; k++)
            end[i] = message_put(end[i]);
    }
    const uint64_t start_ns = clock_read(CLOCK_THREAD_CPUTIME_ID);

    for (unsigned i = 0; i < DATAGRAMS; i++) {
        if (!sequencer_parse(&g, datagram[i], (size_t)(end[i] - datagram[i])) ||
            sequencer_put(q, &g) == NULL)
            abort();
    }
    return (double)(clock_read(CLOCK_THREAD_CPUTIME_ID) - start_ns) / (DATAGRAMS * MESSAGES);
}

static void on_event(void *arg, const uint8_t *event, size_t bytes) {}
static void on_fault(void *arg, const char *sentence) { abort(); }

static void on_messages(void *arg, struct sequencer_session *s, uint64_t first,
                        enum sequencer_fate fate)
{
    if (fate != SEQUENCER_MADE)
        abort();
}

int main(void)
{
    struct sequencer q = { .out = { .day = 20000, .on_event = on_event, .on_fault = on_fault },
                           .on_messages = on_messages };
    struct rusage before, after;
    double ns[9 * PASSES];

    for (unsigned i = 0; i < PASSES; i++)
        pass(&q);
    getrusage(RUSAGE_SELF, &before);
    for (unsigned i = 0; i < 9 * PASSES; i++)
        ns[i] = pass(&q);
    getrusage(RUSAGE_SELF, &after);
    printf("bench itch_ns_per_message %.1f ns\n", median(ns, 9 * PASSES));
    printf("bench itch_memory_ratio %.2f x\n", (double)after.ru_maxrss / (double)before.ru_maxrss);
    sequencer_fini(&q);
    return 0;
}
