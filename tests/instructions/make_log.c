/*
 * make_log.c - writes the sealed segment that count.c indexes and packs: `make_log DIR`.
 *
 * It is a program of its own, because the log is written with a real io_uring.
 */
#include "tests/lib/archive_rig.h"
#include "tests/lib/trades.h"

#define EVENTS 200000u

int main(int argc, char **argv)
{
    static struct trades trades;
    static struct event_log l;
    uint8_t event[512];
    struct sample_trade t;

    if (argc != 2)
        return 2;
    trades_init(&trades, 50 * EVENTS); /* as dense as a day of ten million */
    event_log_open(&l, argv[1], 64u << 20);
    for (unsigned i = 0; i < EVENTS; i++) {
        trades_next(&trades, &t);
        archive_rig_add(&l, event,
                        event_log_encode(event, &(struct event_log_event){
                                                    1, t.source, t.id, t.symbol, t.time_ns, t.price,
                                                    t.size, TRADES_SCALE, 0 }));
    }
    event_log_seal(&l);
    event_log_add(&l, &(struct event_log_event){ 1, "next", "1", "A", t.time_ns, 1, 1, 0, 0 });
    event_log_close(&l);
    return 0;
}
