/*
 * event_log.c - see event_log.h.
 */
#include "tests/lib/event_log.h"

#include <assert.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/clock.h"
#include "cluster/log/record.h"
#include "proto/event.pb.h"
#include "query/index/format/pack.h"

static void must(int r, const char *what)
{
    if (r >= 0)
        return;
    fprintf(stderr, "event_log: %s: %s\n", what, strerror(-r));
    abort();
}

static int on_replay(void *arg, const struct log_record *record, const void *payload)
{
    ((struct event_log *)arg)->time_ns = record->time_ns;
    return 0;
}

void event_log_open(struct event_log *l, const char *dir, uint64_t segment_bytes)
{
    const struct log_config config = { .segment_bytes = segment_bytes,
                                       .writes_max = 4,
                                       .mark_idle_ms = 10 };
    const struct log_origin origin = { .index = 0 };
    char error[LOG_ERROR_BYTES];

    *l = (struct event_log){ .time_ns = 1700000000 * NS_PER_S };
    (void)mkdir(dir, 0700);
    must(disk_real_open(&l->disk, dir, 6), dir);
    must(log_open(&l->log, l->disk, &config, &origin, on_replay, l, error), error);
    l->buf = aligned_alloc(LOG_ALIGN, BLOCK_BUFFER_BYTES);
    assert(l->buf != NULL);
    l->bytes = sizeof(struct block_header);
}

void event_log_close(struct event_log *l)
{
    event_log_flush(l);
    log_close(l->log);
    l->disk->ops->fini(l->disk);
    free(l->buf);
}

uint64_t event_log_index(const struct event_log *l) { return log_last_index(l->log) + 1; }

static void on_done(struct log_write *w) { *(bool *)w->owner = true; }

static void append(struct event_log *l, uint32_t type, uint32_t payload_bytes)
{
    bool done = false;
    struct log_write w = { .buf = l->buf, .done = on_done, .owner = &done };
    int r;

    while ((r = log_reserve(l->log, payload_bytes)) == -EAGAIN)
        must(log_do_work(l->log, clock_monotonic_ns()), "log_do_work");
    must(r, "log_reserve");
    w.record = (struct log_record){ .index = log_last_index(l->log) + 1,
                                    .term = (uint64_t)EVENT_LOG_EPOCH << 20 | 1,
                                    .time_ns = l->time_ns,
                                    .type = type,
                                    .payload_bytes = payload_bytes };
    log_write_seal(&w);
    must(log_append(l->log, &w), "log_append");
    while (!done)
        must(log_wait(l->log, clock_monotonic_ns()), "log_wait");
    l->time_ns += NS_PER_MS;
}

void event_log_flush(struct event_log *l)
{
    uint32_t offset = (l->bytes + 7) & ~7u, desc_bytes = l->events * sizeof l->desc[0];
    uint8_t *payload = l->buf + LOG_HEADER_BYTES;
    struct block_header h = { .magic = BLOCK_MAGIC,
                              .version = BLOCK_VERSION,
                              .node = 1,
                              .events = l->events,
                              .desc_offset = offset,
                              .receive_time_ns = l->time_ns,
                              .region = 1 };

    if (l->events == 0)
        return;
    memcpy(payload, &h, sizeof h);
    memset(payload + l->bytes, 0, offset - l->bytes);
    memcpy(payload + offset, l->desc, desc_bytes);
    append(l, LOG_EVENTS, offset + desc_bytes);
    l->bytes = sizeof h;
    l->events = 0;
}

void event_log_seal(struct event_log *l)
{
    event_log_flush(l);
    append(l, LOG_SEAL, 0);
}

void event_log_add_bytes(struct event_log *l, const uint8_t *event, size_t bytes, unsigned type,
                         uint64_t time_ns, const char *symbol)
{
    if (l->events == BLOCK_EVENTS_MAX ||
        l->bytes + bytes + 8 + (l->events + 1) * sizeof l->desc[0] > BLOCK_PAYLOAD_MAX)
        event_log_flush(l);
    memcpy(l->buf + LOG_HEADER_BYTES + l->bytes, event, bytes);
    l->desc[l->events] = (struct block_desc){ .timestamp_ns = time_ns,
                                              .receive_delta_ns = l->events,
                                              .offset = l->bytes,
                                              .bytes = (uint16_t)bytes,
                                              .type = (uint8_t)type,
                                              .session_flags = DESC_NATIVE,
                                              .symbol_hash = hash_symbol(symbol, strlen(symbol)) };
    l->desc[l->events].key.lo = l->events + 1;
    l->bytes += (uint32_t)bytes;
    l->events++;
}

static uint8_t *put_text(uint8_t *p, unsigned tag, const char *text)
{
    size_t bytes = strlen(text);

    if (bytes == 0)
        return p;
    p = wire_put_varint(p, tag << 3 | 2);
    p = wire_put_varint(p, bytes);
    memcpy(p, text, bytes);
    return p + bytes;
}

static uint8_t *put_number(uint8_t *p, unsigned tag, uint64_t v)
{
    return v == 0 ? p : wire_put_varint(wire_put_varint(p, tag << 3), v);
}

size_t event_log_encode(uint8_t *buf, const struct event_log_event *e)
{
    uint8_t detail[64], *d = detail, *p = buf;
    bool trade = e->type == sluice_v1_EventType_TRADE;

    if (trade) {
        d = put_number(d, sluice_v1_Trade_price_tag, (uint64_t)pack_sign_wide(e->price));
        d = put_number(d, sluice_v1_Trade_price_scale_tag, e->price_scale);
        d = put_number(d, sluice_v1_Trade_size_tag, e->size);
        d = put_number(d, sluice_v1_Trade_size_scale_tag, e->size_scale);
    } else {
        d = put_number(d, sluice_v1_Quote_bid_price_tag, (uint64_t)pack_sign_wide(e->price));
        d = put_number(d, sluice_v1_Quote_bid_size_tag, e->size);
        d = put_number(d, sluice_v1_Quote_price_scale_tag, e->price_scale);
    }
    p = put_number(p, sluice_v1_Event_type_tag, e->type);
    p = put_text(p, sluice_v1_Event_source_tag, e->source);
    p = put_text(p, sluice_v1_Event_id_tag, e->id);
    p = wire_put_varint(p, sluice_v1_Event_timestamp_ns_tag << 3 | 1);
    memcpy(p, &e->time_ns, sizeof e->time_ns);
    p = put_text(p + sizeof e->time_ns, sluice_v1_Event_symbol_tag, e->symbol);
    p = wire_put_varint(
        p, (unsigned)(trade ? sluice_v1_Event_trade_tag : sluice_v1_Event_quote_tag) << 3 | 2);
    p = wire_put_varint(p, (uint64_t)(d - detail));
    memcpy(p, detail, (size_t)(d - detail));
    return (size_t)(p - buf) + (size_t)(d - detail);
}

void event_log_add(struct event_log *l, const struct event_log_event *e)
{
    uint8_t event[512];
    size_t bytes;

    assert(strlen(e->source) + strlen(e->id) + strlen(e->symbol) < 300);
    bytes = event_log_encode(event, e);
    event_log_add_bytes(l, event, bytes, e->type, e->time_ns, e->symbol);
}
