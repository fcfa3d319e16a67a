/*
 * stripe_load.c - reads and checks the pieces of a stripe, and decodes their columns.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/columns/numbers.h"
#include "cluster/columns/stripe_reader.h"
#include "proto/event.pb.h"

#define SLAB_BYTES (112u << 10) /* so that malloc() does not map each one anew */
#define LINE_BYTES 64u          /* a wide store is slow if it spans two lines of the cache */
/* All that is decompressed comes from the payloads, or is smaller than their descriptors. Joined
 * parts count once more. */
#define TEXT_BYTES_MAX (3 * STRIPE_PAYLOAD_MAX)

static_assert(LINE_BYTES % (NUMBERS_GROUP * sizeof(uint64_t)) == 0, "values fill whole groups");
static_assert(STRIPE_WITH_TIMES == EVENT_TOP_BIT(sluice_v1_Event_timestamp_ns_tag));

/* Memory that is given out in pieces, and taken back all at once. */
struct slab {
    struct slab *next;
    size_t used, room;
    alignas(LINE_BYTES) uint8_t data[];
};

static const uint64_t zero[1 + STRIPE_SLACK_BYTES / sizeof(uint64_t)];
static const struct stripe_vector absent = { zero, .text = (const uint8_t *)zero };

#define ROWS_4(i)   (i), (i) + 1, (i) + 2, (i) + 3
#define ROWS_16(i)  ROWS_4(i), ROWS_4((i) + 4), ROWS_4((i) + 8), ROWS_4((i) + 12)
#define ROWS_64(i)  ROWS_16(i), ROWS_16((i) + 16), ROWS_16((i) + 32), ROWS_16((i) + 48)
#define ROWS_256(i) ROWS_64(i), ROWS_64((i) + 64), ROWS_64((i) + 128), ROWS_64((i) + 192)

struct stripe_selection stripe_all_rows(uint32_t rows)
{
    static const uint16_t all[] = { ROWS_256(0), ROWS_256(256), ROWS_256(512), ROWS_256(768) };

    static_assert(sizeof all / sizeof *all == STRIPE_CHUNK_ROWS);
    assert(rows <= STRIPE_CHUNK_ROWS);
    return (struct stripe_selection){ all, rows };
}

int stripe_reader_open(struct stripe_reader **ret)
{
    struct stripe_reader *r = calloc(1, sizeof *r);

    if (r == NULL)
        return -ENOMEM;
    *ret = r;
    return 0;
}

static void free_slabs(struct stripe_reader *r, struct slab **from)
{
    for (struct slab *s; (s = *from) != NULL; free(s)) {
        *from = s->next;
        r->slabs_bytes -= s->room;
    }
}

void stripe_reader_close(struct stripe_reader *r)
{
    if (r == NULL)
        return;
    free_slabs(r, &r->slabs);
    assert(r->slabs_bytes == 0);
    buffer_fini(&r->light);
    buffer_fini(&r->heavy);
    ZSTD_freeDCtx(r->zstd);
    free(r);
}

size_t stripe_reader_bytes(const struct stripe_reader *r)
{
    return sizeof *r + r->slabs_bytes + r->light.room + r->heavy.room + ZSTD_sizeof_DCtx(r->zstd);
}

/* A slab that is too small is replaced, so that unused ones do not pile up. */
static void *take_memory(struct stripe_reader *r, size_t bytes)
{
    struct slab *s = r->slab;

    bytes = roundup(bytes, LINE_BYTES);
    if (s == NULL || s->used + bytes > s->room) {
        struct slab **next = s != NULL ? &s->next : &r->slabs, *old = *next;

        if (old == NULL || old->room < bytes) {
            if ((s = aligned_alloc(LINE_BYTES, sizeof *s + MAX(bytes, SLAB_BYTES))) == NULL)
                return NULL;
            *s = (struct slab){ old != NULL ? old->next : NULL, 0, MAX(bytes, SLAB_BYTES) };
            r->slabs_bytes += s->room - (old != NULL ? old->room : 0);
            free(old);
            *next = s;
        }
        s = r->slab = *next;
        s->used = 0;
    }
    s->used += bytes;
    assert(s->used <= s->room);
    return s->data + s->used - bytes;
}

static void *take_zeros(struct stripe_reader *r, size_t bytes)
{
    void *p = take_memory(r, bytes);

    return p != NULL ? memset(p, 0, bytes) : NULL;
}

int stripe_reader_begin(struct stripe_reader *r, const struct stripe *s)
{
    r->stripe = s;
    r->slab = NULL;
    r->light_of = NULL;
    r->receive_delta = NULL;
    r->rest = NULL;
    r->row = NULL;
    r->text_bytes = 0;
    r->vector = take_zeros(r, s->chunks * sizeof *r->vector);
    return r->vector != NULL ? 0 : -ENOMEM;
}

static int read_piece(const struct byte_source *from, struct stripe_piece p, struct buffer *to)
{
    int e = 0;

    to->bytes = 0;
    to->failed = false;
    if (buffer_room(to, p.bytes + NUMBERS_SLACK_BYTES) == NULL)
        return -ENOMEM;
    if (p.bytes > 0)
        e = byte_source_read(from, to->data, p.bytes, p.offset);
    if (e == 0 && crc32c(0, to->data, p.bytes) != p.crc)
        e = -EILSEQ;
    memset(to->data + p.bytes, 0, NUMBERS_SLACK_BYTES);
    to->bytes = e == 0 ? p.bytes : 0;
    return e;
}

static int decompress(struct stripe_reader *r, const void *stored, size_t bytes, size_t plain_bytes,
                      const uint8_t **ret)
{
    uint8_t *plain;

    if (plain_bytes > TEXT_BYTES_MAX - r->text_bytes)
        return -EILSEQ;
    r->text_bytes += plain_bytes;
    r->zstd = r->zstd ?: ZSTD_createDCtx();
    plain = take_memory(r, plain_bytes + STRIPE_SLACK_BYTES);
    if (plain == NULL || r->zstd == NULL)
        return -ENOMEM;
    if (ZSTD_decompressDCtx(r->zstd, plain, plain_bytes, stored, bytes) != plain_bytes)
        return -EILSEQ;
    memset(plain + plain_bytes, 0, STRIPE_SLACK_BYTES);
    *ret = plain;
    return 0;
}

/* --- a chunk ---------------------------------------------------------------------------------- */

struct loading {
    struct stripe_reader *reader;
    const struct byte_source *from;
    const struct stripe_chunk *chunk;
    struct stripe_selection selected; /* of the current column */
    bool has_heavy;
    unsigned parts;
};

/* Decodes numbers from lowest to highest into *ret, and lets the vector have them. */
static int load_numbers(struct loading *l, struct stripe_cursor *c, uint64_t lowest,
                        uint64_t highest, uint64_t **ret, struct stripe_vector *ret_vector)
{
    const struct numbers head = numbers_begin(c);
    const uint32_t n = head.unit != 0 ? l->chunk->rows : 1;

    if (c->is_bad || head.lowest < lowest || head.highest > highest)
        return -EILSEQ;
    if ((*ret = take_memory(l->reader, n * sizeof **ret)) == NULL)
        return -ENOMEM;
    *ret_vector = (struct stripe_vector){ *ret, .text = absent.text, .highest = head.highest,
                                          .mask = head.unit != 0 ? STRIPE_CHUNK_ROWS - 1 : 0 };
    **ret = head.lowest;
    if (head.unit != 0)
        numbers_unpack(c, &head, n, l->selected, *ret);
    return c->is_bad ? -EILSEQ : 0;
}

static int load_words(struct loading *l, struct stripe_cursor *c, unsigned words,
                      struct stripe_vector *ret)
{
    const uint8_t *const begin = c->left.at;
    uint64_t word[STRIPE_WORDS_MAX], *value;
    uint8_t *text;
    int e;

    for (unsigned i = 0; i < words; i++) {
        const size_t bytes = stripe_take(c, UINT16_MAX);

        word[i] = bytes > 0 ? stripe_text_value((size_t)(c->left.at - begin), bytes) : 0;
        (void)stripe_take_bytes(c, bytes);
    }
    const size_t bytes = (size_t)(c->left.at - begin) + STRIPE_SLACK_BYTES;

    if ((e = load_numbers(l, c, 0, words - 1, &value, ret)) < 0)
        return e;
    if ((text = take_memory(l->reader, bytes)) == NULL)
        return -ENOMEM;
    const struct stripe_selection loaded = ret->mask != 0 ? l->selected : stripe_all_rows(1);

    for (const uint16_t *row = loaded.row; row < loaded.row + loaded.n; row++)
        value[*row] = word[value[*row]];
    ret->text = memcpy(text, begin, bytes);
    ret->highest = bytes - STRIPE_SLACK_BYTES;
    return 0;
}

static int load_texts(struct loading *l, struct stripe_cursor *c, struct stripe_vector *ret)
{
    struct stripe_reader *r = l->reader;
    const size_t offset = stripe_take(c, l->chunk->heavy.bytes);
    const size_t bytes = stripe_take(c, l->chunk->heavy.bytes - offset);
    uint64_t *length, *value;
    size_t plain_bytes = 0;
    int e = load_numbers(l, c, 0, UINT16_MAX, &length, ret);
    const uint32_t mask = ret->mask;

    if (e == 0 && !l->has_heavy)
        e = read_piece(l->from, l->chunk->heavy, &r->heavy);
    if (e < 0)
        return e;
    l->has_heavy = true;
    value = mask != 0 ? length : take_memory(r, l->chunk->rows * sizeof *value);
    if (value == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < l->chunk->rows; i++) {
        const uint64_t n = length[i & mask];

        value[i] = n > 0 ? stripe_text_value(plain_bytes, n) : 0;
        plain_bytes += n;
    }
    ret->mask = STRIPE_CHUNK_ROWS - 1;
    ret->value = value;
    ret->highest = plain_bytes;
    return decompress(r, r->heavy.data + offset, bytes, plain_bytes, &ret->text);
}

static int load_field(struct loading *l, const struct stripe_column *k, unsigned levels,
                      struct stripe_cursor *c, struct stripe_vector *ret);

static int load_parts(struct loading *l, unsigned levels, struct stripe_cursor *c,
                      struct stripe_vector *ret)
{
    struct stripe_part part[STRIPE_PART_NUMBERS], *kept;
    uint32_t n = 0, field = 0;
    int e = load_numbers(l, c, 0, UINT64_MAX, &(uint64_t *){ NULL }, ret);

    for (; e == 0 && wire_left(&c->left) > 0; field = part[n++].column.field) {
        const uint32_t tag = (uint32_t)stripe_take(c, STRIPE_PART_NUMBERS * 8 - 1);
        const size_t bytes = stripe_take(c, UINT32_MAX);
        const uint8_t *body = stripe_take_bytes(c, bytes);

        if (body == NULL || tag >> 3 <= field || (tag & 7) == STRIPE_REPEATED ||
            l->parts++ == STRIPE_PARTS_MAX)
            return -EILSEQ;
        assert(n < STRIPE_PART_NUMBERS && levels > 0);
        part[n].column = (struct stripe_column){ .field = tag >> 3, .kind = tag & 7 };
        e = load_field(l, &part[n].column, levels - 1,
                       &(struct stripe_cursor){ .left = wire_init(body, bytes) }, &part[n].vector);
    }
    if (e < 0 || n == 0)
        return e ?: -EILSEQ;
    if ((kept = take_memory(l->reader, n * sizeof *part)) == NULL)
        return -ENOMEM;
    ret->part = memcpy(kept, part, n * sizeof *part);
    ret->parts = n;
    return 0;
}

/* Takes all that is left of c, for a column or a part. */
static int load_field(struct loading *l, const struct stripe_column *k, unsigned levels,
                      struct stripe_cursor *c, struct stripe_vector *ret)
{
    int e;

    if (stripe_has_texts(k)) {
        const unsigned n =
            (unsigned)stripe_take(c, levels > 0 ? STRIPE_IN_PARTS : STRIPE_WORDS_MAX);

        if (n == STRIPE_IN_PARTS || n == 0) /* an offset depends on all rows, and so does a join */
            l->selected = stripe_all_rows(l->chunk->rows);
        e = n == STRIPE_IN_PARTS ? load_parts(l, levels, c, ret)
            : n > 0              ? load_words(l, c, n, ret)
                                 : load_texts(l, c, ret);
    } else {
        e = load_numbers(l, c, 0, k->kind == WIRE_FIXED32 ? UINT32_MAX : UINT64_MAX,
                         &(uint64_t *){ NULL }, ret);
    }
    return e == 0 && wire_left(&c->left) > 0 ? -EILSEQ : e;
}

static int load_column(struct loading *l, unsigned column, struct stripe_cursor *c,
                       struct stripe_vector *ret)
{
    const struct stripe *s = l->reader->stripe;
    const uint64_t highest = column == STRIPE_TIME     ? l->chunk->time_max
                             : column == STRIPE_PLACE  ? s->events - 1
                             : column == STRIPE_LAYOUT ? s->layouts - 1
                                                       : UINT8_MAX;
    const struct stripe_column *k = &s->column[column];
    struct stripe_vector v = absent;
    int e;

    assert(column != STRIPE_ABSENT && s->events > 0);
    e = column >= STRIPE_WHOLE ? load_field(l, k, stripe_part_levels(k), c, &v)
                               : load_numbers(l, c, column == STRIPE_TIME ? l->chunk->time_min : 0,
                                              highest, &(uint64_t *){ NULL }, &v);
    if (e == 0 && wire_left(&c->left) > 0)
        e = -EILSEQ;
    if (e == 0)
        *ret = v;
    return e;
}

static bool is_wanted(const struct stripe *s, unsigned column, uint64_t fields)
{
    if (column == STRIPE_WHOLE)
        return (fields & EVENT_ALL_FIELDS) == EVENT_ALL_FIELDS;
    if (column == STRIPE_PLACE)
        return (fields & (STRIPE_WITH_PLACES | EVENT_ENRICHMENT)) != 0;
    if (column == STRIPE_TIME)
        return (fields & STRIPE_WITH_TIMES) != 0;
    return column < STRIPE_FIELDS || (s->column[column].bit & fields) != 0;
}

static int load_columns(struct loading *l, struct stripe_vector *vector, uint64_t fields)
{
    const struct stripe_selection selected = l->selected;
    struct stripe_reader *r = l->reader;
    const struct stripe *s = r->stripe;
    int e = r->light_of != l->chunk ? read_piece(l->from, l->chunk->light, &r->light) : 0;
    struct stripe_cursor c = { .left = wire_init(r->light.data, r->light.bytes) };

    r->light_of = e == 0 ? l->chunk : NULL;
    while (e == 0 && wire_left(&c.left) > 0) {
        const unsigned column = (unsigned)stripe_take(&c, s->columns - 1);
        const size_t bytes = stripe_take(&c, UINT32_MAX);
        const uint8_t *body = stripe_take_bytes(&c, bytes);

        l->selected = selected;
        if (body == NULL || column == STRIPE_ABSENT)
            e = -EILSEQ;
        else if (vector[column].value == NULL && is_wanted(s, column, fields))
            e = load_column(l, column, &(struct stripe_cursor){ .left = wire_init(body, bytes) },
                            &vector[column]);
    }
    if (e == 0 && vector[STRIPE_TIME].value == NULL && is_wanted(s, STRIPE_TIME, fields) &&
        l->chunk->time_min > 0)
        e = -EILSEQ;
    for (unsigned column = 0; e == 0 && column < s->columns; column++)
        if (vector[column].value == NULL && is_wanted(s, column, fields))
            vector[column] = absent;
    return e;
}

/* Returns false unless the bytes have a time for exactly so many events. */
static bool expand_arrivals(struct wire w, uint32_t events, uint32_t *restrict ret)
{
    uint32_t now = 0, place = 0;

    for (uint64_t step, n; wire_left(&w) > 0;) {
        if (!wire_varint(&w, &step) || !wire_varint(&w, &n) || step > UINT32_MAX ||
            n > events - place)
            return false;
        now += (uint32_t)step;
        for (const uint32_t end = place + (uint32_t)n; place < end; place++)
            ret[place] = now;
    }
    return place == events;
}

static int load_arrivals(struct stripe_reader *r, const struct byte_source *from)
{
    const uint32_t events = r->stripe->events;
    uint32_t *delta = take_memory(r, events * sizeof *delta);
    int e = delta != NULL ? read_piece(from, r->stripe->arrivals, &r->heavy) : -ENOMEM;
    struct wire plain = wire_init(NULL, 0);

    if (e == 0 && r->heavy.bytes > 0) {
        const size_t bytes = ZSTD_getFrameContentSize(r->heavy.data, r->heavy.bytes);

        if ((e = decompress(r, r->heavy.data, r->heavy.bytes, bytes, &plain.at)) == 0)
            plain.end = plain.at + bytes;
    }
    if (e == 0 && !expand_arrivals(plain, events, delta))
        e = -EILSEQ;
    r->receive_delta = e == 0 ? delta : NULL;
    return e;
}

int stripe_load_rows(struct stripe_reader *r, const struct byte_source *from, uint32_t chunk,
                     uint64_t fields, struct stripe_selection selected)
{
    const struct stripe *s = r->stripe;
    struct stripe_vector **vector = &r->vector[chunk];
    unsigned column = 0;
    int e = 0;

    assert(chunk < s->chunks && selected.n > 0);
    if (*vector == NULL && (*vector = take_zeros(r, s->columns * sizeof **vector)) == NULL)
        return -ENOMEM;
    while (column < s->columns &&
           ((*vector)[column].value != NULL || !is_wanted(s, column, fields)))
        column++;
    if (column < s->columns)
        e = load_columns(&(struct loading){ r, from, &s->chunk[chunk], .selected = selected },
                         *vector, fields);
    if (e == 0 && (fields & EVENT_ENRICHMENT) != 0 && r->receive_delta == NULL)
        e = load_arrivals(r, from);
    return e;
}

int stripe_load(struct stripe_reader *r, const struct byte_source *from, uint32_t chunk,
                uint64_t fields)
{
    assert(chunk < r->stripe->chunks);
    return stripe_load_rows(r, from, chunk, fields | STRIPE_WITH_TIMES,
                            stripe_all_rows(r->stripe->chunk[chunk].rows));
}

const struct stripe_vector *stripe_vectors(const struct stripe_reader *r, uint32_t chunk)
{
    assert(chunk < r->stripe->chunks && r->vector[chunk] != NULL);
    return r->vector[chunk];
}

int stripe_join(struct stripe_reader *r, uint32_t chunk, unsigned column)
{
    struct stripe_vector *v = &r->vector[chunk][column];
    const uint32_t rows = r->stripe->chunk[chunk].rows;
    uint64_t *value = take_memory(r, rows * sizeof *value);
    struct buffer *all = &r->heavy;
    uint8_t *text;

    assert(v->parts > 0);
    all->bytes = 0;
    all->failed = false;
    for (uint32_t i = 0; i < rows; i++) {
        uint8_t *const at = buffer_room(all, STRIPE_EVENT_BYTES);

        if (value == NULL || at == NULL)
            return -ENOMEM;
        const uint8_t *const end = stripe_put_parts(at, at + UINT16_MAX, v, i);

        if (end == NULL || all->bytes + (size_t)(end - at) > TEXT_BYTES_MAX - r->text_bytes)
            return -EILSEQ;
        value[i] = end > at ? stripe_text_value(all->bytes, (size_t)(end - at)) : 0;
        buffer_end_at(all, end);
    }
    r->text_bytes += all->bytes;
    if ((text = take_memory(r, all->bytes + STRIPE_SLACK_BYTES)) == NULL)
        return -ENOMEM;
    memset(mempcpy(text, all->data, all->bytes), 0, STRIPE_SLACK_BYTES);
    *v = (struct stripe_vector){ value, .text = text, .highest = all->bytes,
                                 .mask = STRIPE_CHUNK_ROWS - 1 };
    return 0;
}

uint32_t stripe_receive_delta(const struct stripe_reader *r, uint32_t place)
{
    assert(place < r->stripe->events && r->receive_delta != NULL);
    return r->receive_delta[place];
}

/* --- everything ------------------------------------------------------------------------------- */

/* The chunks have as many rows as there are places. So all places have a row if none has two. */
static int find_rows(const struct stripe_reader *r, struct stripe_row *ret)
{
    const struct stripe *s = r->stripe;

    memset(ret, 0xff, s->events * sizeof *ret);
    for (uint16_t chunk = 0; chunk < s->chunks; chunk++) {
        const struct stripe_vector *place = &r->vector[chunk][STRIPE_PLACE];
        const struct stripe_run *run = s->chunk[chunk].run;

        for (uint16_t row = 0; row < s->chunk[chunk].rows; row++) {
            struct stripe_row *at = &ret[stripe_value(place, row)];

            run += row == run->first + run->rows;
            if (at->chunk != UINT16_MAX)
                return -EILSEQ;
            *at = (struct stripe_row){ chunk, row, run->symbol };
        }
    }
    return 0;
}

int stripe_load_all(struct stripe_reader *r, const struct byte_source *from)
{
    const struct stripe *s = r->stripe;
    const struct stripe_record *last = &s->record[s->records - 1];
    struct stripe_row *row;
    int e = 0;

    if (r->row != NULL)
        return 0;
    for (uint32_t chunk = 0; e == 0 && chunk < s->chunks; chunk++)
        e = stripe_load(r, from, chunk, UINT32_MAX);
    e = e ?: read_piece(from, s->rest, &r->heavy);
    e = e
            ?: decompress(r, r->heavy.data, r->heavy.bytes, last->rest_at + last->rest_bytes,
                          &r->rest);
    if (e < 0)
        return e;
    row = take_memory(r, s->events * sizeof *row);
    e = row != NULL ? find_rows(r, row) : -ENOMEM;
    r->row = e == 0 ? row : NULL;
    return e;
}
