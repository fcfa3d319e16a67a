/*
 * row_id.c - see row_id.h.
 *
 * The digest is XXH3's of 128 bits over one entry for each field that is not 0 or empty, in the
 * order of event.proto: its name, a NUL, and its value, which is text with its length before it or
 * a number of 64 bits, little endian. A price or size has its shortest scale behind it. Attributes
 * follow in the order of their keys. The seed is the number of equal rows before this one.
 */
#include "import/csv/row_id.h"

#include <assert.h>
#include <endian.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#define XXH_INLINE_ALL
#include <xxhash.h>

#include "base/alloc.h"
#include "import/event_form_private.h"

#define SLOTS      (2 * ROW_IDS_KEPT)
#define TIES_MAX   64u /* rows of one time that are searched in the queue */
#define ROWS_AHEAD 16u /* whose slots are prefetched */

int row_ids_init(struct row_ids *r)
{
    r->now = calloc(SLOTS, sizeof(*r->now));
    r->before = calloc(SLOTS, sizeof(*r->before));
    r->n = r->rotations = r->queued = r->entered = r->newest_ns = r->newest_from = 0;
    return r->now && r->before ? 0 : -ENOMEM;
}

void row_ids_fini(struct row_ids *r)
{
    free(r->now);
    free(r->before);
    r->now = r->before = NULL;
}

/* --- what an event says --------------------------------------------------------------------- */

struct text {
    char *at, *end;
};

static inline void put(struct text *t, const void *data, size_t bytes)
{
    assert(bytes <= (size_t)(t->end - t->at));
    memcpy(t->at, data, bytes);
    t->at += bytes;
}

static inline void put_number(struct text *t, uint64_t n)
{
    n = htole64(n);
    put(t, &n, sizeof(n));
}

static inline void put_text(struct text *t, const void *data, size_t bytes)
{
    put_number(t, bytes);
    put(t, data, bytes);
}

static inline void put_scaled(struct text *t, uint64_t n, bool negative, uint32_t scale)
{
    for (; scale > 0 && n % 10 == 0; scale--)
        n /= 10;
    put_number(t, negative ? 0 - n : n);
    put_number(t, scale);
}

FORM_INLINE void put_field(struct text *t, const struct form_field *f, const uint8_t *at,
                           uint32_t price_scale, uint32_t size_scale)
{
    const pb_bytes_array_t *data = (const void *)at;

    if (f->kind == FORM_STRING || f->kind == FORM_BYTES) {
        if (f->kind == FORM_STRING ? *at == '\0' : data->size == 0)
            return;
        put(t, f->name, strlen(f->name) + 1);
        put_text(t, f->kind == FORM_STRING ? at : data->bytes,
                 f->kind == FORM_STRING ? strlen((const char *)at) : data->size);
        return;
    }
    const uint64_t n = form_integer(f, at);

    if (n == 0)
        return;
    put(t, f->name, strlen(f->name) + 1);
    if (f->kind == FORM_SINT64)
        put_scaled(t, (int64_t)n < 0 ? 0 - n : n, (int64_t)n < 0, price_scale);
    else if (form_field_is_size(f))
        put_scaled(t, n, false, size_scale);
    else
        put_number(t, n);
}

/* Scales are said with the numbers. */
FORM_INLINE void put_fields(struct text *t, const uint8_t *detail, const struct form_field *field,
                            size_t fields, uint32_t price_scale, uint32_t size_scale,
                            bool has_volume)
{
#pragma GCC unroll 16
    for (size_t i = 0; i < fields; i++)
        if (field[i].kind != FORM_MESSAGE && !form_is_scale(&field[i]) &&
            (has_volume || strcmp(field[i].name, "volume") != 0))
            put_field(t, &field[i], detail + field[i].offset, price_scale, size_scale);
}

static void put_levels(struct text *t, const char *name, const sluice_v1_Level *level, size_t n,
                       uint32_t price_scale, uint32_t size_scale)
{
    for (size_t i = 0; i < n; i++) {
        put(t, name, strlen(name) + 1);
        for (size_t j = 0; j < form_level.fields; j++)
            put_field(t, &form_level.field[j],
                      (const uint8_t *)&level[i] + form_level.field[j].offset, price_scale,
                      size_scale);
    }
}

static void put_detail(struct text *t, const sluice_v1_Event *e, bool has_volume)
{
    const struct form_message *m = form_detail(e->which_detail);
    const uint8_t *detail = (const uint8_t *)&e->detail;
    const sluice_v1_OrderBook *book = &e->detail.orderbook;

    if (!m)
        return;
    put(t, m->name, strlen(m->name) + 1);
    switch (e->which_detail) {
    case sluice_v1_Event_trade_tag:
        put_fields(t, detail, FORM_FIELDS_OF(form_trade_fields), e->detail.trade.price_scale,
                   e->detail.trade.size_scale, true);
        break;
    case sluice_v1_Event_quote_tag:
        put_fields(t, detail, FORM_FIELDS_OF(form_quote_fields), e->detail.quote.price_scale,
                   e->detail.quote.size_scale, true);
        break;
    case sluice_v1_Event_bar_tag:
        put_fields(t, detail, m->field, m->fields, e->detail.bar.price_scale,
                   e->detail.bar.size_scale, has_volume);
        break;
    default: /* a book has its prices and sizes in its levels, and a custom detail has none */
        put_fields(t, detail, m->field, m->fields, 0, 0, true);
    }
    if (e->which_detail == sluice_v1_Event_orderbook_tag) {
        put_levels(t, "bids", book->bids, book->bids_count, book->price_scale, book->size_scale);
        put_levels(t, "asks", book->asks, book->asks_count, book->price_scale, book->size_scale);
    }
}

static void put_attributes(struct text *t, const sluice_v1_Event *e)
{
    const char *last = "";

    for (pb_size_t i = 0; i < e->attributes_count; i++) {
        const sluice_v1_Event_AttributesEntry *next = NULL;

        for (pb_size_t j = 0; j < e->attributes_count; j++)
            if (strcmp(e->attributes[j].key, last) > 0 &&
                (!next || strcmp(e->attributes[j].key, next->key) < 0))
                next = &e->attributes[j];
        if (!next)
            break;
        put_text(t, next->key, strlen(next->key));
        put_text(t, next->value, strlen(next->value));
        last = next->key;
    }
}

size_t row_id_say(const sluice_v1_Event *e, bool has_volume, char ret[ROW_ID_TEXT_BYTES])
{
    static const struct form_field head[] = {
        // clang-format off
        FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, UENUM, type, 1)
        FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, FIXED64, timestamp_ns, 4)
        FORM_ROW(sluice_v1_Event, STATIC, SINGULAR, STRING, symbol, 5)
        // clang-format on
    };
    struct text t = { ret, ret + ROW_ID_TEXT_BYTES };

    put_fields(&t, (const uint8_t *)e, FORM_FIELDS_OF(head), 0, 0, true);
    put_detail(&t, e, has_volume);
    put_attributes(&t, e);
    return (size_t)(t.at - ret);
}

/* --- equal rows ----------------------------------------------------------------------------- */

static struct row_seen *seen_find(struct row_seen *table, uint64_t digest)
{
    size_t i = digest % SLOTS;

    while (table[i].digest && table[i].digest != digest)
        i = (i + 1) % SLOTS;
    return &table[i];
}

/* Returns the row's slot in the newer table. Its count is 0 if the row was not there. */
static struct row_seen *seen_add(struct row_ids *r, uint64_t digest)
{
    struct row_seen *s = seen_find(r->now, digest);

    if (!s->digest && r->n == ROW_IDS_KEPT) {
        /* A long table gets large pages, because a miss of the TLB costs as much as the digest. */
        struct row_seen *large = r->rotations++ < 2 ? alloc_large(SLOTS * sizeof *large) : NULL;
        struct row_seen *old = r->before;

        r->before = r->now;
        r->now = large ?: old;
        if (large != NULL)
            free(old);
        r->n = 0;
        memset(r->now, 0, SLOTS * sizeof(*r->now));
        s = seen_find(r->now, digest);
    }
    r->n += s->digest == 0;
    s->digest = digest;
    return s;
}

static void queue_shorten(struct row_ids *r, uint64_t rows_max)
{
    while (r->queued - r->entered > rows_max) {
        const struct row_seen *row = &r->queue[r->entered++ % ROW_IDS_QUEUED];

        __builtin_prefetch(
            &r->now[r->queue[(r->entered + ROWS_AHEAD) % ROW_IDS_QUEUED].digest % SLOTS]);
        seen_add(r, row->digest)->n = row->n;
    }
}

void row_ids_expect(const struct row_ids *r, uint64_t digest, uint64_t ns)
{
    if (ns > r->newest_ns || (ns == r->newest_ns && r->newest_from >= r->entered))
        return;
    __builtin_prefetch(&r->now[digest % SLOTS]);
    __builtin_prefetch(&r->before[digest % SLOTS]);
}

/* Equal rows have one time, so in a table in the order of time they are all in the queue. A full
 * queue goes into the table at once, so that its cache misses overlap. */
uint64_t row_ids_count(struct row_ids *r, uint64_t digest, uint64_t ns)
{
    uint64_t before = 0;

    if (ns > r->newest_ns) {
        r->newest_ns = ns;
        r->newest_from = r->queued;
    }
    if (ns < r->newest_ns || r->newest_from < r->entered || r->queued - r->newest_from > TIES_MAX) {
        queue_shorten(r, 0);
        r->entered = ++r->queued;
        struct row_seen *s = seen_add(r, digest);

        s->n = s->n ?: seen_find(r->before, digest)->n;
        return s->n++;
    }
    for (uint64_t i = r->newest_from; i < r->queued; i++)
        before += r->queue[i % ROW_IDS_QUEUED].digest == digest;
    if (r->queued - r->entered == ROW_IDS_QUEUED)
        queue_shorten(r, TIES_MAX);
    r->queue[r->queued++ % ROW_IDS_QUEUED] = (struct row_seen){ digest, before + 1 };
    return before;
}

/* --- the id --------------------------------------------------------------------------------- */

/* The eight hexadecimal digits of 32 bits, as they lie in memory. */
static inline uint64_t hex_of(uint64_t n)
{
    const uint64_t ones = 0x0101010101010101;

    n = (n | n << 16) & 0x0000ffff0000ffff;
    n = (n | n << 8) & 0x00ff00ff00ff00ff;
    n = (n | n << 4) & 15 * ones; /* each byte has one digit */
    return htobe64(n + '0' * ones + ((n + 6 * ones) >> 4 & ones) * ('a' - '0' - 10));
}

uint64_t row_id_put(const char *text, size_t bytes, uint64_t before, sluice_v1_Event *event)
{
    XXH128_hash_t digest = XXH3_128bits_withSeed(text, bytes, before);
    /* RFC 9562, version 8: digits of one's own, beside version and variant. */
    const uint64_t high = (digest.high64 & ~UINT64_C(0xf000)) | 0x8000;
    const uint64_t low = digest.low64 << 2 >> 2 | UINT64_C(1) << 63;
    const uint64_t hex[] = { hex_of(high >> 32), hex_of((uint32_t)high), hex_of(low >> 32),
                             hex_of((uint32_t)low) };
    const char *from = (const char *)hex;
    char *id = (char *)event->id.bytes;

    /* No copy spans two of the numbers, because such a load would wait for both stores. */
    id[8] = id[13] = id[18] = id[23] = '-';
    memcpy(id, from, 8);
    memcpy(id + 9, from + 8, 4);
    memcpy(id + 14, from + 12, 4);
    memcpy(id + 19, from + 16, 4);
    memcpy(id + 24, from + 20, 4);
    memcpy(id + 28, from + 24, 8);
    event->id.size = ROW_ID_BYTES;
    return digest.low64 ?: 1;
}

uint64_t row_id_set(sluice_v1_Event *e, bool has_volume, uint64_t before,
                    char text[ROW_ID_TEXT_BYTES])
{
    return row_id_put(text, row_id_say(e, has_volume, text), before, e);
}

void row_id_make(struct row_ids *r, sluice_v1_Event *event)
{
    const uint64_t digest = row_id_set(event, !r->lacks_volume, 0, r->text);

    row_ids_expect(r, digest, event->timestamp_ns); /* so that both tables are loaded at once */
    const uint64_t before = row_ids_count(r, digest, event->timestamp_ns);

    if (before > 0)
        row_id_set(event, !r->lacks_volume, before, r->text);
}
