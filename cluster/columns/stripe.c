/*
 * stripe.c - reads a stripe's directory, and checks all that its readers rely on.
 */
#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>
#include <zstd.h>

#include "base/protobuf/event_bounds.h"
#include "cluster/columns/stripe_format.h"
#include "proto/event.pb.h"

static_assert(EVENT_SYMBOL_BYTES_MAX <= UINT8_MAX, "stripe_symbol.bytes");

struct opening {
    uint8_t *directory;
    struct stripe_cursor c;
    struct stripe *stripe;
    uint8_t *steps; /* where those of the next layout go */
    uint32_t runs;
    uint32_t offset, end; /* of the next piece, and of all */
};

static void take_records(struct opening *o)
{
    struct stripe *s = o->stripe;
    struct stripe_cursor *c = &o->c;
    uint32_t payload_bytes = 0, rest_at = 0;
    uint64_t term = 0, time_ns = 0;

    for (struct stripe_record *r = s->record; r < s->record + s->records; r++) {
        r->term = term += stripe_take(c, UINT64_MAX);
        r->type = (uint32_t)stripe_take(c, UINT32_MAX);
        r->time_ns = time_ns += stripe_take(c, UINT64_MAX);
        r->payload_bytes =
            (uint32_t)stripe_take(c, MIN(LOG_RECORD_BYTES_MAX, STRIPE_PAYLOAD_MAX - payload_bytes));
        r->events = (uint16_t)stripe_take(c, MIN(BLOCK_EVENTS_MAX, STRIPE_EVENTS_MAX - s->events));
        r->is_whole = stripe_take(c, 1);
        r->node = (uint16_t)stripe_take(c, UINT16_MAX);
        r->region = (uint8_t)stripe_take(c, UINT8_MAX);
        r->receive_time_ns = time_ns - (uint64_t)wire_unzigzag(stripe_take(c, UINT64_MAX));
        r->rest_bytes = (uint32_t)stripe_take(c, r->payload_bytes);
        r->rest_at = rest_at;
        r->first_place = (uint16_t)s->events;
        c->is_bad |= r->is_whole
                         ? r->rest_bytes != r->payload_bytes
                         : r->events == 0 || r->rest_bytes % sizeof(struct block_range) != 0;
        payload_bytes += r->payload_bytes;
        rest_at += r->rest_bytes;
        s->events += r->events;
    }
    assert(s->events <= STRIPE_EVENTS_MAX && rest_at <= STRIPE_PAYLOAD_MAX);
}

/* Only the symbols' texts and the layouts' steps are kept of the directory's bytes. */
static int take_symbols(struct opening *o)
{
    struct stripe *s = o->stripe;
    struct stripe_cursor c = o->c; /* a copy stays in registers */
    struct stripe_symbol *const first = s->symbol, *const end = first + s->symbols;
    size_t bytes = 0;

    for (struct stripe_symbol *symbol = first; symbol < end; symbol++)
        bytes += symbol->bytes = (uint8_t)stripe_take(&c, EVENT_SYMBOL_BYTES_MAX);
    const uint8_t *const texts = stripe_take_bytes(&c, bytes);
    const size_t room = bytes + s->layouts * STRIPE_STEPS_MAX + STRIPE_SLACK_BYTES;

    o->c = c;
    if (texts == NULL)
        return -EILSEQ;
    if ((s->texts = malloc(room)) == NULL)
        return -ENOMEM;
    s->memory_bytes += room;
    o->steps = mempcpy(s->texts, texts, bytes);
    memset(o->steps, 0, STRIPE_SLACK_BYTES);
    bytes = 0;
    for (struct stripe_symbol *symbol = first; symbol < end; bytes += symbol++->bytes)
        symbol->text = s->texts + bytes;
    return 0;
}

static void take_columns(struct opening *o)
{
    struct stripe *s = o->stripe;

    s->column[STRIPE_WHOLE].kind = WIRE_LENGTH;
    for (struct stripe_column *k = s->column + STRIPE_FIELDS; k < s->column + s->columns; k++) {
        k->detail = (uint8_t)stripe_take(&o->c, EVENT_NUMBERS - 1);
        k->field = (uint32_t)stripe_take(&o->c, UINT32_MAX >> 3);
        k->kind = (uint8_t)stripe_take(&o->c, STRIPE_REPEATED);
        k->bit = k->detail == STRIPE_IN_BODY ? EVENT_BODY_BIT(k->field)
                 : k->detail != 0            ? EVENT_DETAIL_BIT(k->field)
                                             : EVENT_TOP_BIT(k->field);
        /* No stored event has an enrichment, so such a field is one like those of a producer. */
        k->bit = k->bit == EVENT_ENRICHMENT ? EVENT_TOP_BIT(0) : k->bit;
    }
}

static void take_layout(struct opening *o, struct stripe_layout *l)
{
    const struct stripe *s = o->stripe;
    int depth = 0;

    l->detail = (uint8_t)stripe_take(&o->c, EVENT_NUMBERS - 1);
    l->steps = (uint8_t)stripe_take(&o->c, STRIPE_STEPS_MAX);
    const uint8_t *steps = stripe_take_bytes(&o->c, l->steps);

    l->step = o->steps;
    if (steps != NULL)
        o->steps = mempcpy(o->steps, steps, l->steps);
    for (unsigned i = 0; !o->c.is_bad && i < l->steps; i++) {
        const unsigned step = l->step[i];

        if (step == STEP_OPEN_DETAIL || step == STEP_OPEN_BODY || step == STEP_CLOSE) {
            o->c.is_bad = step == STEP_CLOSE ? depth == 0 : depth != (step == STEP_OPEN_BODY);
            depth += step == STEP_CLOSE ? -1 : 1;
            l->fields |= EVENT_TOP_BIT(l->detail);
        } else if (step < STEPS) {
            l->fields |= step == STEP_TYPE   ? EVENT_TOP_BIT(sluice_v1_Event_type_tag)
                         : step == STEP_TIME ? EVENT_TOP_BIT(sluice_v1_Event_timestamp_ns_tag)
                                             : EVENT_TOP_BIT(sluice_v1_Event_symbol_tag);
        } else if (step >= STRIPE_FIELDS && step < s->columns) {
            l->fields |= s->column[step].bit;
        } else {
            o->c.is_bad = true;
        }
    }
    o->c.is_bad |= depth != 0;
}

static struct stripe_piece take_piece(struct opening *o)
{
    struct stripe_piece p = { o->offset, (uint32_t)stripe_take(&o->c, o->end - o->offset), 0 };

    p.crc = (uint32_t)stripe_take(&o->c, UINT32_MAX);
    o->offset += p.bytes;
    assert(o->offset <= o->end);
    return p;
}

static void take_chunks(struct opening *o)
{
    struct stripe *s = o->stripe;
    struct stripe_cursor *c = &o->c;
    uint32_t runs = 0;

    for (struct stripe_chunk *k = s->chunk; k < s->chunk + s->chunks; runs += k++->runs) {
        k->type = (uint8_t)stripe_take(c, BLOCK_TYPES - 1);
        k->runs = (uint16_t)stripe_take(c, MIN(STRIPE_CHUNK_ROWS, o->runs - runs));
        k->run = s->runs + runs;
        k->time_min = stripe_take(c, UINT64_MAX);
        k->time_max = k->time_min + stripe_take(c, UINT64_MAX - k->time_min);
        k->light = take_piece(o);
        k->heavy = take_piece(o);
        c->is_bad |= k->runs == 0 || s->symbols == 0;
    }
}

static void take_runs(struct opening *o)
{
    struct stripe *s = o->stripe;
    struct stripe_cursor c = o->c; /* a copy stays in registers */
    struct stripe_run *run = s->runs;
    const uint32_t last_symbol = s->symbols - 1;
    uint32_t events = 0;

    for (const struct stripe_chunk *k = s->chunk; k < s->chunk + s->chunks; k++) {
        assert(run == k->run && run + k->runs <= s->runs + o->runs);
        for (uint32_t left = k->runs, symbol = 0; left > 0; left--) {
            symbol += (uint32_t)stripe_take(&c, last_symbol - symbol);
            run++->symbol = (uint16_t)symbol;
        }
    }
    run = s->runs;
    for (struct stripe_chunk *k = s->chunk; k < s->chunk + s->chunks; events += k++->rows) {
        uint16_t rows = 0;

        for (uint32_t left = k->runs; left > 0; left--, rows += run++->rows) {
            run->first = rows;
            run->rows = (uint16_t)stripe_take(&c, STRIPE_CHUNK_ROWS - rows);
            c.is_bad |= run->rows == 0;
        }
        k->rows = rows;
    }
    c.is_bad |= events != s->events;
    o->c = c;
}

/* Gives all lists one block of zeros. */
static int make_lists(struct opening *o)
{
    struct stripe *s = o->stripe;
    const size_t bytes = s->records * sizeof *s->record + s->symbols * sizeof *s->symbol +
                         s->chunks * sizeof *s->chunk + s->layouts * sizeof *s->layout +
                         s->columns * sizeof *s->column + o->runs * sizeof *s->runs;

    s->record = calloc(1, bytes);
    if (s->record == NULL)
        return -ENOMEM;
    s->chunk = (void *)(s->record + s->records);
    s->layout = (void *)(s->chunk + s->chunks);
    s->column = (void *)(s->layout + s->layouts);
    s->runs = (void *)(s->column + s->columns);
    s->symbol = (void *)(s->runs + o->runs);
    s->memory_bytes = sizeof *s + bytes;
    return 0;
}

static int take_directory(struct opening *o)
{
    struct stripe *s = o->stripe;
    struct stripe_cursor *c = &o->c;

    c->is_bad = stripe_take(c, STRIPE_VERSION) == 0;
    s->first = stripe_take(c, UINT64_MAX - STRIPE_RECORDS_MAX);
    s->records = (uint32_t)stripe_take(c, STRIPE_RECORDS_MAX);
    s->symbols = (uint32_t)stripe_take(c, STRIPE_EVENTS_MAX);
    s->columns = (uint32_t)stripe_take(c, STRIPE_COLUMNS_MAX);
    s->layouts = (uint32_t)stripe_take(c, STRIPE_LAYOUTS_MAX);
    s->chunks = (uint32_t)stripe_take(c, STRIPE_CHUNKS_MAX);
    o->runs = (uint32_t)stripe_take(c, STRIPE_EVENTS_MAX);
    if (c->is_bad || s->records == 0 || s->columns < STRIPE_FIELDS || s->layouts == 0)
        return -EILSEQ;
    if (make_lists(o) < 0)
        return -ENOMEM;
    take_records(o);
    const int e = take_symbols(o);

    if (e < 0)
        return e;
    take_columns(o);
    s->layout[STRIPE_KEPT_WHOLE].fields = EVENT_ALL_FIELDS;
    for (uint32_t i = 1; i < s->layouts; i++)
        take_layout(o, &s->layout[i]);
    take_chunks(o);
    take_runs(o);
    s->arrivals = take_piece(o);
    s->rest = take_piece(o);
    return c->is_bad || wire_left(&c->left) > 0 || o->offset != o->end ? -EILSEQ : 0;
}

static int unpack_directory(struct opening *o, const uint8_t *stored, size_t bytes)
{
    uint32_t crc;

    memcpy(&crc, stored, sizeof crc);
    stored += sizeof crc;
    bytes -= sizeof crc;
    const unsigned long long plain_bytes = ZSTD_getFrameContentSize(stored, bytes);

    if (crc != crc32c(0, stored, bytes) || plain_bytes > STRIPE_DIRECTORY_MAX)
        return -EILSEQ;
    o->directory = malloc(plain_bytes + 1);
    if (o->directory == NULL)
        return -ENOMEM;
    o->c.left = wire_init(o->directory, plain_bytes);
    return ZSTD_decompress(o->directory, plain_bytes, stored, bytes) == plain_bytes ? 0 : -EILSEQ;
}

int stripe_open(struct stripe **ret, const struct byte_source *from, struct stripe_extent x)
{
    struct opening o = { .end = x.bytes - x.directory_bytes };
    uint8_t *stored;
    int e;

    if (x.directory_bytes <= sizeof(uint32_t) || x.bytes > STRIPE_BYTES_MAX ||
        x.directory_bytes > x.bytes)
        return -EILSEQ;
    o.stripe = calloc(1, sizeof *o.stripe);
    stored = malloc(x.directory_bytes);
    e = o.stripe != NULL && stored != NULL ? 0 : -ENOMEM;
    e = e ?: byte_source_read(from, stored, x.directory_bytes, o.end);
    e = e ?: unpack_directory(&o, stored, x.directory_bytes) ?: take_directory(&o);
    free(stored);
    free(o.directory);
    if (e < 0)
        stripe_close(o.stripe);
    else
        *ret = o.stripe;
    return e;
}

void stripe_close(struct stripe *s)
{
    if (s == NULL)
        return;
    free(s->record);
    free(s->texts);
    free(s);
}

uint32_t stripe_find_symbol(const struct stripe *s, const void *text, size_t bytes)
{
    uint32_t low = 0, high = s->symbols;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        if (stripe_compare_symbol(&s->symbol[middle], text, bytes) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

unsigned stripe_find_column(const struct stripe *s, unsigned detail, uint32_t field, unsigned kind)
{
    for (unsigned i = STRIPE_FIELDS; i < s->columns; i++)
        if (s->column[i].detail == detail && s->column[i].field == field &&
            s->column[i].kind == kind)
            return i;
    return STRIPE_ABSENT;
}

const struct stripe_record *stripe_record_at(const struct stripe *s, uint32_t place)
{
    const struct stripe_record *r = s->record;

    assert(place < s->events);
    for (uint32_t n = s->records; n > 1; n -= n / 2)
        r += r[n / 2].first_place <= place ? n / 2 : 0;
    assert(place - r->first_place < r->events);
    return r;
}
