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
#include <xxhash.h>

#include "base/text.h"
#include "import/event_form_private.h"

#define SLOTS (2 * ROW_IDS_KEPT)

struct row_seen {
    uint64_t digest; /* 0: free */
    uint64_t n;
};

int row_ids_init(struct row_ids *r)
{
    r->now = calloc(SLOTS, sizeof(*r->now));
    r->before = calloc(SLOTS, sizeof(*r->before));
    r->n = 0;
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

static void put(struct text *t, const void *data, size_t bytes)
{
    assert(bytes <= (size_t)(t->end - t->at));
    memcpy(t->at, data, bytes);
    t->at += bytes;
}

static void put_number(struct text *t, uint64_t n)
{
    n = htole64(n);
    put(t, &n, sizeof(n));
}

static void put_text(struct text *t, const void *data, size_t bytes)
{
    put_number(t, bytes);
    put(t, data, bytes);
}

static void put_scaled(struct text *t, uint64_t n, bool negative, uint32_t scale)
{
    for (; scale > 0 && n % 10 == 0; scale--)
        n /= 10;
    put_number(t, negative ? 0 - n : n);
    put_number(t, scale);
}

static void put_field(struct text *t, const struct form_field *f, const uint8_t *at,
                      uint32_t price_scale, uint32_t size_scale)
{
    const pb_bytes_array_t *data = (const void *)at;
    uint64_t n;

    if (f->kind == FORM_STRING || f->kind == FORM_BYTES) {
        size_t bytes = f->kind == FORM_STRING ? strlen((const char *)at) : data->size;

        if (bytes == 0)
            return;
        put(t, f->name, strlen(f->name) + 1);
        put_text(t, f->kind == FORM_STRING ? at : data->bytes, bytes);
        return;
    }
    n = form_integer(f, at);
    if (n == 0)
        return;
    put(t, f->name, strlen(f->name) + 1);
    if (f->kind == FORM_SINT64)
        put_scaled(t, (int64_t)n < 0 ? 0 - n : n, (int64_t)n < 0, price_scale);
    else if (form_is_size(f))
        put_scaled(t, n, false, size_scale);
    else
        put_number(t, n);
}

/* A detail has the scale of its prices before that of its sizes. */
static void scales_find(const struct form_message *m, const uint8_t *message, uint32_t ret[2])
{
    for (size_t i = 0, n = 0; i < m->fields && n < 2; i++) {
        if (form_is_scale(&m->field[i]))
            ret[n++] = (uint32_t)form_integer(&m->field[i], message + m->field[i].offset);
    }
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
    uint32_t scales[2] = { 0 };

    scales_find(m, detail, scales);
    const uint32_t price_scale = scales[0], size_scale = scales[1];

    put(t, m->name, strlen(m->name) + 1);
    /* Scales are said with the numbers. */
    for (size_t i = 0; i < m->fields; i++)
        if (m->field[i].kind != FORM_MESSAGE && !form_is_scale(&m->field[i]) &&
            (has_volume || strcmp(m->field[i].name, "volume") != 0))
            put_field(t, &m->field[i], detail + m->field[i].offset, price_scale, size_scale);
    if (e->which_detail == sluice_v1_Event_orderbook_tag) {
        put_levels(t, "bids", book->bids, book->bids_count, price_scale, size_scale);
        put_levels(t, "asks", book->asks, book->asks_count, price_scale, size_scale);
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
    struct text t = { ret, ret + ROW_ID_TEXT_BYTES };

    /* The type, the time and the symbol. */
    for (const struct form_field *f = form_event.field; f < form_event.field + form_event.fields;
         f++)
        if (f->kind != FORM_BYTES && f->offset != offsetof(sluice_v1_Event, source))
            put_field(&t, f, (const uint8_t *)e + f->offset, 0, 0);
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

/* How many equal rows there were before this one. */
static uint64_t seen_count(struct row_ids *r, uint64_t digest)
{
    struct row_seen *s = seen_find(r->now, digest);

    if (!s->digest && r->n == ROW_IDS_KEPT) {
        struct row_seen *old = r->before;

        r->before = r->now;
        r->now = old;
        r->n = 0;
        memset(r->now, 0, SLOTS * sizeof(*r->now));
        s = seen_find(r->now, digest);
    }
    if (!s->digest) {
        *s = (struct row_seen){ digest, seen_find(r->before, digest)->n };
        r->n++;
    }
    return s->n++;
}

/* --- the id --------------------------------------------------------------------------------- */

void row_id_put(const char *text, size_t bytes, uint64_t before, sluice_v1_Event *event)
{
    XXH128_hash_t digest = XXH3_128bits_withSeed(text, bytes, before);
    /* RFC 9562, version 8: digits of one's own, beside version and variant. */
    const uint64_t halves[] = { htobe64((digest.high64 & ~UINT64_C(0xf000)) | 0x8000),
                                htobe64(digest.low64 << 2 >> 2 | UINT64_C(1) << 63) };
    static const uint8_t groups[] = { 4, 2, 2, 2, 6 };
    const uint8_t *from = (const uint8_t *)halves;
    char *id = (char *)event->id.bytes;

    for (size_t i = 0; i < sizeof groups; from += groups[i++]) {
        id += text_hex_put(id, from, groups[i]);
        *id++ = '-';
    }
    event->id.size = ROW_ID_BYTES;
}

void row_id_make(struct row_ids *r, sluice_v1_Event *event)
{
    const size_t bytes = row_id_say(event, !r->lacks_volume, r->text);
    const uint64_t digest = XXH3_64bits(r->text, bytes) ?: 1;

    /* Most rows have no equal one before them, so their id is made while the tables are loaded. */
    __builtin_prefetch(&r->now[digest % SLOTS]);
    __builtin_prefetch(&r->before[digest % SLOTS]);
    row_id_put(r->text, bytes, 0, event);
    const uint64_t before = seen_count(r, digest);

    if (before > 0)
        row_id_put(r->text, bytes, before, event);
}
