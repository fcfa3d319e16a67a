/*
 * stripe_writer.c - collects shredded events, sorts them by type and symbol, and writes their
 * chunks and the directory.
 */
#include "cluster/columns/stripe_writer.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>
#include <zstd.h>

#include "base/alloc.h"
#include "base/protobuf/short_text.h"
#include "cluster/columns/numbers.h"
#include "cluster/columns/shred.h"
#include "cluster/log/block_lean.h"

#define LEVEL           1     /* zstd's */
#define WORDS_BYTES_MAX 2048u /* of a dictionary */
#define AHEAD           24u   /* rows; a symbol's events are far from each other in memory */
/* An id is most like the one before it. A table of only 2^6 earlier places makes zstd keep to that
 * one, which is quicker and takes fewer bytes than a match further back. */
#define NEAR_HASH_LOG  6
#define NEAR_BYTES_MAX 24u /* of such texts, on average */

/* The events of one type and symbol. */
struct key {
    uint64_t prefix; /* the symbol's first bytes, as a number that sorts like them */
    uint32_t hash, name_at;
    uint16_t events, symbol, next_row;
    uint8_t name_bytes, type;
};

struct row {
    uint64_t time_ns;
    uint32_t first_cell;
    uint16_t key, layout;
};

/* The parts of the directory that are collected apart. */
enum {
    RECORDS,
    SYMBOL_LENGTHS,
    SYMBOL_TEXTS,
    FIELDS,
    CHUNKS,
    RUN_SYMBOLS,
    RUN_ROWS,
    PIECES,
    LISTS
};

struct stripe_writer {
    struct log_record last; /* the record that was added last */
    uint32_t records, events, payload_bytes, symbols, chunks, runs;
    uint32_t delta_before, delta, delta_events; /* the arrivals that are being counted */
    struct key *key;
    uint16_t *slot; /* a hash table of keys + 1 */
    uint32_t keys, keys_room, slots;
    struct buffer list[LISTS], names, arrivals, rest, heavy, scratch;
    struct buffer body[1 + STRIPE_PART_LEVELS]; /* of a column, and of the parts in it */
    uint32_t parts;                             /* of the chunk */
    ZSTD_CCtx *zstd;
    /* Of these, only the beginning is touched. */
    struct shredder shredder;
    struct row row[STRIPE_EVENTS_MAX];
    uint8_t flags[STRIPE_EVENTS_MAX];
    uint16_t place[STRIPE_EVENTS_MAX + AHEAD]; /* of each sorted row */
    uint16_t sorted_key[STRIPE_EVENTS_MAX];
    uint64_t value[STRIPE_COLUMNS_MAX][STRIPE_CHUNK_ROWS + 8]; /* of a chunk; each in other sets */
    struct shred_parts split[STRIPE_PART_LEVELS];
};

static void reset(struct stripe_writer *w)
{
    w->last = (struct log_record){ 0 };
    w->records = w->events = w->payload_bytes = w->symbols = w->chunks = w->runs = w->keys = 0;
    w->delta_before = w->delta = w->delta_events = 0;
    w->names.bytes = w->arrivals.bytes = w->rest.bytes = 0;
    for (unsigned i = 0; i < LISTS; i++)
        w->list[i].bytes = 0;
    if (w->slots > 0)
        memset(w->slot, 0, w->slots * sizeof *w->slot);
    shredder_reset(&w->shredder);
}

int stripe_writer_open(struct stripe_writer **ret)
{
    struct stripe_writer *w = alloc_sparse(sizeof *w);

    if (w == NULL || (w->zstd = ZSTD_createCCtx()) == NULL) {
        alloc_sparse_free(w, sizeof *w);
        return -ENOMEM;
    }
    reset(w);
    *ret = w;
    return 0;
}

void stripe_writer_close(struct stripe_writer *w)
{
    if (w == NULL)
        return;
    for (unsigned i = 0; i < LISTS; i++)
        buffer_fini(&w->list[i]);
    for (unsigned i = 0; i <= STRIPE_PART_LEVELS; i++)
        buffer_fini(&w->body[i]);
    buffer_fini(&w->names);
    buffer_fini(&w->arrivals);
    buffer_fini(&w->rest);
    buffer_fini(&w->heavy);
    buffer_fini(&w->scratch);
    shredder_fini(&w->shredder);
    ZSTD_freeCCtx(w->zstd);
    free(w->key);
    free(w->slot);
    alloc_sparse_free(w, sizeof *w);
}

bool stripe_writer_is_full(const struct stripe_writer *w)
{
    return stripe_is_full(w->records, w->events, w->payload_bytes);
}

#define PUT(b, ...)                                                                                \
    put_varints(b, (const uint64_t[]){ __VA_ARGS__ },                                              \
                sizeof((const uint64_t[]){ __VA_ARGS__ }) / sizeof(uint64_t))

static void put_varints(struct buffer *b, const uint64_t *value, size_t n)
{
    for (size_t i = 0; i < n; i++)
        buffer_put_varint(b, value[i]);
}

/* --- taking records --------------------------------------------------------------------------- */

static int grow_slots(struct stripe_writer *w)
{
    const uint32_t slots = MAX(4 * w->slots, 1024);
    uint16_t *slot = calloc(slots, sizeof *slot);

    if (slot == NULL)
        return -ENOMEM;
    for (uint32_t k = 0; k < w->keys; k++) {
        uint32_t at = w->key[k].hash;

        while (slot[at &= slots - 1] != 0)
            at++;
        slot[at] = (uint16_t)(k + 1);
    }
    free(w->slot);
    w->slot = slot;
    w->slots = slots;
    return 0;
}

/* Returns the key's number, or -ENOMEM. */
static int find_key(struct stripe_writer *w, uint8_t type, struct wire symbol)
{
    const size_t bytes = wire_left(&symbol);
    const uint32_t hash = hash_symbol(symbol.at, bytes) + type * 0x9e3779b1u;
    uint64_t prefix = 0;
    uint32_t at = hash;

    if (2 * w->keys >= w->slots && grow_slots(w) < 0)
        return -ENOMEM;
    for (; w->slot[at &= w->slots - 1] != 0; at++) {
        const struct key *k = &w->key[w->slot[at] - 1];

        if (k->hash == hash && k->type == type && k->name_bytes == bytes &&
            short_equal(w->names.data + k->name_at, symbol.at, bytes))
            return w->slot[at] - 1;
    }
    if (!ALLOC_GROW(w->key, w->keys_room, w->keys + 1) || buffer_room(&w->names, bytes) == NULL)
        return -ENOMEM;
    memcpy(&prefix, symbol.at, MIN(bytes, sizeof prefix));
    w->key[w->keys] = (struct key){ __builtin_bswap64(prefix), hash, (uint32_t)w->names.bytes,
                                    .name_bytes = (uint8_t)bytes, .type = type };
    buffer_put(&w->names, symbol.at, bytes);
    w->slot[at] = (uint16_t)++w->keys;
    return (int)w->keys - 1;
}

static void end_arrivals(struct stripe_writer *w)
{
    if (w->delta_events > 0)
        PUT(&w->arrivals, (uint32_t)(w->delta - w->delta_before), w->delta_events);
    w->delta_before = w->delta;
    w->delta_events = 0;
}

static int add_event(struct stripe_writer *w, const struct block_desc *d, const uint8_t *event)
{
    struct shredded s;
    const int key = shredder_add(&w->shredder, d, event, &s) ?: find_key(w, d->type, s.symbol);

    if (key < 0)
        return key;
    w->key[key].events++;
    w->row[w->events] = (struct row){ d->timestamp_ns, s.first_cell, (uint16_t)key, s.layout };
    w->flags[w->events++] = d->session_flags;
    if (d->receive_delta_ns != w->delta)
        end_arrivals(w);
    w->delta = d->receive_delta_ns;
    w->delta_events++;
    return 0;
}

int stripe_writer_add(struct stripe_writer *w, const struct log_record *r, const void *payload,
                      const uint8_t *hash_key)
{
    static const struct block_header no_block;
    struct block_view v;
    const bool is_block = r->type == LOG_EVENTS && block_view(&v, payload, r->payload_bytes) == 0;
    const bool is_whole = !is_block || (hash_key != NULL && !block_is_described(hash_key, &v));
    const struct block_header *h = is_block ? v.header : &no_block;
    const size_t rest_bytes = is_whole ? r->payload_bytes : h->ranges * sizeof(struct block_range);
    const uint64_t waited = is_block ? r->time_ns - h->receive_time_ns : 0;
    int e = 0;

    assert(w->records == 0 || r->index == w->last.index + 1);
    assert(w->records < STRIPE_RECORDS_MAX && w->events + h->events <= STRIPE_EVENTS_MAX &&
           w->payload_bytes + r->payload_bytes <= STRIPE_PAYLOAD_MAX);
    PUT(&w->list[RECORDS], r->term - w->last.term, r->type, r->time_ns - w->last.time_ns,
        r->payload_bytes, h->events, is_whole, h->node, h->region, waited << 1 ^ -(waited >> 63),
        rest_bytes);
    if (rest_bytes > 0)
        buffer_put(&w->rest, is_whole ? payload : block_ranges(h), rest_bytes);
    for (uint32_t i = 0; e == 0 && i < h->events; i++)
        e = add_event(w, &v.desc[i], v.payload + v.desc[i].offset);
    w->last = *r;
    w->records++;
    w->payload_bytes += r->payload_bytes;
    return e;
}

/* --- sorting ---------------------------------------------------------------------------------- */

static int compare_symbols(const struct stripe_writer *w, const struct key *a, const struct key *b)
{
    if (a->prefix != b->prefix)
        return a->prefix < b->prefix ? -1 : 1;
    return memcmp(w->names.data + a->name_at, w->names.data + b->name_at,
                  MIN(a->name_bytes, b->name_bytes))
               ?: a->name_bytes - b->name_bytes;
}

static int by_symbol(const void *a, const void *b, void *writer)
{
    const struct stripe_writer *w = writer;

    return compare_symbols(w, &w->key[*(const uint16_t *)a], &w->key[*(const uint16_t *)b]);
}

/* Lists the symbols, and fills w->place. ret_end: the row after the last one of each type. */
static void sort_rows(struct stripe_writer *w, uint32_t ret_end[BLOCK_TYPES])
{
    uint32_t events[BLOCK_TYPES] = { 0 };

    for (uint32_t k = 0; k < w->keys; k++) {
        w->sorted_key[k] = (uint16_t)k;
        events[w->key[k].type] += w->key[k].events;
    }
    qsort_r(w->sorted_key, w->keys, sizeof *w->sorted_key, by_symbol, w);
    for (uint32_t type = 0, row = 0; type < BLOCK_TYPES; row += events[type++])
        ret_end[type] = row;
    for (uint32_t i = 0; i < w->keys; i++) {
        struct key *k = &w->key[w->sorted_key[i]];

        if (i == 0 || compare_symbols(w, &w->key[w->sorted_key[i - 1]], k) != 0) {
            PUT(&w->list[SYMBOL_LENGTHS], k->name_bytes);
            buffer_put(&w->list[SYMBOL_TEXTS], w->names.data + k->name_at, k->name_bytes);
            w->symbols++;
        }
        k->symbol = (uint16_t)(w->symbols - 1);
        k->next_row = (uint16_t)ret_end[k->type];
        ret_end[k->type] += k->events;
    }
    for (uint32_t place = 0; place < w->events; place++)
        w->place[w->key[w->row[place].key].next_row++] = (uint16_t)place;
    assert(ret_end[BLOCK_TYPES - 1] == w->events);
}

/* --- chunks ----------------------------------------------------------------------------------- */

/* hash_log 0 is zstd's own choice. */
static void put_compressed(struct stripe_writer *w, struct buffer *to, const struct buffer *plain,
                           int hash_log)
{
    size_t bytes = ZSTD_compressBound(plain->bytes);
    void *room = buffer_room(to, bytes);

    (void)ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_compressionLevel, LEVEL);
    (void)ZSTD_CCtx_setParameter(w->zstd, ZSTD_c_hashLog, hash_log);
    if (room != NULL && !plain->failed)
        bytes = ZSTD_compress2(w->zstd, room, bytes, plain->data, plain->bytes);
    to->failed |= plain->failed || ZSTD_isError(bytes);
    to->bytes += to->failed ? 0 : bytes;
}

/* Enters the bytes from `from` on as a piece. */
static void put_piece(struct buffer *list, const struct buffer *b, size_t from)
{
    PUT(list, b->bytes - from, b->bytes > from ? crc32c(0, b->data + from, b->bytes - from) : 0);
}

/* Unless it is inlined, gcc drops the call as one without effect. */
__attribute__((always_inline)) static inline void
prefetch_text(const uint8_t *texts, const uint64_t *value, uint32_t i, uint32_t n)
{
    __builtin_prefetch(texts + (value[MIN(i + AHEAD, n - 1)] >> 32));
}

/* Its first, middle and last bytes tell most texts apart. Others are only compared more often. */
static inline uint32_t hash_word(const uint8_t *text, uint32_t bytes)
{
    uint32_t head = 0, middle = 0, tail = 0;

    if (bytes >= sizeof head) {
        memcpy(&head, text, sizeof head);
        memcpy(&tail, text + bytes - sizeof tail, sizeof tail);
        memcpy(&middle, text + (bytes - sizeof middle) / 2, sizeof middle);
    } else if (bytes > 0) {
        head = text[0] | text[bytes / 2] << 8 | text[bytes - 1] << 16;
    }
    return (uint32_t)((((uint64_t)tail << 32 | head) + middle * 0x85ebca6bull + bytes) *
                          0x9e3779b97f4a7c15u >>
                      56);
}

/* Finds the distinct texts, and which one each row has. Returns their number, or 0 if there are too
 * many. */
static unsigned find_words(const uint8_t *texts, const uint64_t *value, uint32_t n,
                           uint64_t word[STRIPE_WORDS_MAX], uint64_t *ret_code)
{
    uint8_t slot[4 * STRIPE_WORDS_MAX] = { 0 }; /* words + 1 */
    unsigned words = 0, words_bytes = 0;

    for (uint32_t i = 0; i < n; i++) {
        const uint8_t *text = texts + (value[i] >> 32);
        const uint32_t bytes = (uint32_t)value[i];
        uint32_t at;

        prefetch_text(texts, value, i, n);
        if (i > 0 && value[i] == value[i - 1]) {
            ret_code[i] = ret_code[i - 1];
            continue;
        }
        for (at = hash_word(text, bytes); slot[at %= sizeof slot] != 0; at++) {
            const uint64_t known = word[slot[at] - 1];

            if ((uint32_t)known == bytes && short_equal(texts + (known >> 32), text, bytes))
                break;
        }
        if (slot[at] == 0) {
            if (words == STRIPE_WORDS_MAX || (words_bytes += bytes) > WORDS_BYTES_MAX)
                return 0;
            word[words++] = value[i];
            slot[at] = (uint8_t)words;
        }
        ret_code[i] = slot[at] - 1u;
    }
    return words;
}

static void put_numbers(struct buffer *to, const uint64_t *value, uint32_t n)
{
    uint8_t *room = buffer_room(to, NUMBERS_BYTES_MAX);

    if (room != NULL)
        buffer_end_at(to, numbers_pack(room, value, n));
}

static void put_heavy(struct stripe_writer *w, struct buffer *to, const uint64_t *value, uint32_t n)
{
    const uint8_t *texts = w->shredder.texts.data;
    const size_t offset = w->heavy.bytes;
    uint64_t length[STRIPE_CHUNK_ROWS];
    size_t bytes = 0;
    uint8_t *plain;

    for (uint32_t i = 0; i < n; i++)
        bytes += length[i] = (uint32_t)value[i];
    w->scratch.bytes = 0;
    plain = buffer_room(&w->scratch, bytes);
    for (uint32_t i = 0; plain != NULL && i < n; w->scratch.bytes += length[i++]) {
        prefetch_text(texts, value, i, n);
        short_copy(plain + w->scratch.bytes, texts + (value[i] >> 32), length[i]);
    }
    put_compressed(w, &w->heavy, &w->scratch,
                   bytes <= (size_t)n * NEAR_BYTES_MAX ? NEAR_HASH_LOG : 0);
    PUT(to, 0, offset, w->heavy.bytes - offset);
    put_numbers(to, length, n);
}

static void put_values(struct stripe_writer *w, struct buffer *to, unsigned name, unsigned kind,
                       const uint64_t *value, uint32_t n, unsigned levels);

/* Returns false if it has put nothing. */
static bool put_parts(struct stripe_writer *w, struct buffer *to, const uint64_t *value, uint32_t n,
                      unsigned levels)
{
    struct shred_parts *p = &w->split[levels - 1];

    assert(levels > 0 && levels <= STRIPE_PART_LEVELS && w->parts <= STRIPE_PARTS_MAX);
    if (!shredder_split(&w->shredder, value, n, p) ||
        w->parts + (unsigned)__builtin_popcountll(p->fields) > STRIPE_PARTS_MAX)
        return false;
    w->parts += (unsigned)__builtin_popcountll(p->fields);
    PUT(to, STRIPE_IN_PARTS);
    put_numbers(to, p->has, n);
    for (unsigned field = 1; field < STRIPE_PART_NUMBERS; field++)
        if ((p->fields >> field & 1) != 0)
            put_values(w, to, field << 3 | p->kind[field], p->kind[field], p->value[field], n,
                       levels - 1);
    return true;
}

/* A dictionary comes first, because all of a few short strings may seem to be messages. */
static void put_texts(struct stripe_writer *w, struct buffer *to, const uint64_t *value, uint32_t n,
                      unsigned levels)
{
    const uint8_t *texts = w->shredder.texts.data;
    uint64_t word[STRIPE_WORDS_MAX], code[STRIPE_CHUNK_ROWS];
    const unsigned words = find_words(texts, value, n, word, code);

    if (words == 0) {
        if (levels == 0 || !put_parts(w, to, value, n, levels))
            put_heavy(w, to, value, n);
        return;
    }
    PUT(to, words);
    for (unsigned i = 0; i < words; i++) {
        PUT(to, (uint32_t)word[i]);
        buffer_put(to, texts + (word[i] >> 32), (uint32_t)word[i]);
    }
    put_numbers(to, code, n);
}

/* Puts a column or a part, whose texts may have so many levels of parts. */
static void put_values(struct stripe_writer *w, struct buffer *to, unsigned name, unsigned kind,
                       const uint64_t *value, uint32_t n, unsigned levels)
{
    struct buffer *body = &w->body[levels];

    body->bytes = 0;
    if (stripe_has_texts(&(struct stripe_column){ .kind = (uint8_t)kind }))
        put_texts(w, body, value, n, levels);
    else
        put_numbers(body, value, n);
    PUT(to, name, body->bytes);
    to->failed |= body->failed;
    if (!body->failed)
        buffer_put(to, body->data, body->bytes);
}

static void put_column(struct stripe_writer *w, struct buffer *to, unsigned column, uint32_t n)
{
    const struct stripe_column *c = &w->shredder.column[column];
    const uint64_t *value = w->value[column];
    uint32_t first = 0;

    while (first < n && value[first] == 0)
        first++;
    if (first < n)
        put_values(w, to, column, c->kind, value, n, stripe_part_levels(c));
}

/* Fills w->value with the rows at these places, and marks the columns that they have. */
static void gather_rows(struct stripe_writer *w, const uint16_t *place, uint32_t n, bool *ret_has)
{
    const uint64_t *cells = (const uint64_t *)w->shredder.cells.data;
    bool has_layout[STRIPE_LAYOUTS_MAX] = { false };

    for (uint32_t i = 0; i < n; i++) {
        const struct row *row = &w->row[place[i]];
        const struct shred_layout *l = &w->shredder.layout[row->layout];
        const uint64_t *soon = &cells[w->row[place[MIN(i + AHEAD / 2, n - 1)]].first_cell];

        __builtin_prefetch(&w->row[place[i + AHEAD]]);
        __builtin_prefetch(soon);
        __builtin_prefetch(soon + 8);
        for (unsigned k = 0; !has_layout[row->layout] && k < l->cells; k++) {
            if (!ret_has[l->column[k]])
                memset(w->value[l->column[k]], 0, n * sizeof **w->value);
            ret_has[l->column[k]] = true;
        }
        has_layout[row->layout] = true;
        w->value[STRIPE_TIME][i] = row->time_ns;
        w->value[STRIPE_PLACE][i] = place[i];
        w->value[STRIPE_LAYOUT][i] = row->layout;
        w->value[STRIPE_FLAGS][i] = w->flags[place[i]];
        for (unsigned k = 0; k < l->cells; k++)
            w->value[l->column[k]][i] = cells[row->first_cell + k];
    }
    ret_has[STRIPE_TIME] = ret_has[STRIPE_PLACE] = true;
    ret_has[STRIPE_LAYOUT] = ret_has[STRIPE_FLAGS] = true;
}

/* Returns the number of runs in the rows from `first` to `end`. */
static uint32_t put_runs(struct stripe_writer *w, uint32_t first, uint32_t end)
{
    uint32_t runs = 0;

    for (uint32_t row = first, before = 0; row < end; runs++) {
        const struct key *k = &w->key[w->row[w->place[row]].key];
        const uint32_t rows = MIN(k->next_row, end) - row;

        assert(k->next_row > row && k->symbol >= before);
        PUT(&w->list[RUN_SYMBOLS], k->symbol - before);
        PUT(&w->list[RUN_ROWS], rows);
        before = k->symbol;
        row += rows;
    }
    w->runs += runs;
    return runs;
}

static void put_chunk(struct stripe_writer *w, struct buffer *to, unsigned type, uint32_t first,
                      uint32_t n)
{
    const size_t offset = to->bytes;
    uint64_t time_min = UINT64_MAX, time_max = 0;
    bool has[STRIPE_COLUMNS_MAX] = { false };

    gather_rows(w, w->place + first, n, has);
    for (uint32_t i = 0; i < n; i++) {
        time_min = MIN(time_min, w->value[STRIPE_TIME][i]);
        time_max = MAX(time_max, w->value[STRIPE_TIME][i]);
    }
    w->heavy.bytes = w->parts = 0;
    for (unsigned column = 0; column < w->shredder.columns; column++)
        if (has[column])
            put_column(w, to, column, n);
    PUT(&w->list[CHUNKS], type, put_runs(w, first, first + n), time_min, time_max - time_min);
    put_piece(&w->list[CHUNKS], to, offset);
    put_piece(&w->list[CHUNKS], &w->heavy, 0);
    if (w->heavy.bytes > 0)
        buffer_put(to, w->heavy.data, w->heavy.bytes);
    to->failed |= w->heavy.failed;
    w->chunks++;
}

/* --- the end ---------------------------------------------------------------------------------- */

static void put_fields(struct buffer *to, const struct shredder *s)
{
    for (uint32_t i = STRIPE_FIELDS; i < s->columns; i++)
        PUT(to, s->column[i].detail, s->column[i].field, s->column[i].kind);
    for (uint32_t i = 1; i < s->layouts; i++) {
        PUT(to, s->layout[i].detail, s->layout[i].steps);
        buffer_put(to, s->layout[i].step, s->layout[i].steps);
    }
}

static void put_last_piece(struct stripe_writer *w, struct buffer *to, const struct buffer *plain)
{
    const size_t offset = to->bytes;

    if (plain->bytes > 0 || plain->failed)
        put_compressed(w, to, plain, 0);
    put_piece(&w->list[PIECES], to, offset);
}

static void put_directory(struct stripe_writer *w, struct buffer *to)
{
    const size_t offset = to->bytes;
    uint32_t crc = 0;

    w->scratch.bytes = 0;
    PUT(&w->scratch, STRIPE_VERSION, w->last.index + 1 - w->records, w->records, w->symbols,
        w->shredder.columns, w->shredder.layouts, w->chunks, w->runs);
    for (unsigned i = 0; i < LISTS; i++) {
        if (w->list[i].bytes > 0)
            buffer_put(&w->scratch, w->list[i].data, w->list[i].bytes);
        w->scratch.failed |= w->list[i].failed;
    }
    assert(w->scratch.bytes <= STRIPE_DIRECTORY_MAX && w->chunks <= STRIPE_CHUNKS_MAX);
    buffer_put(to, &crc, sizeof crc);
    put_compressed(w, to, &w->scratch, 0);
    if (to->failed)
        return;
    crc = crc32c(0, to->data + offset + sizeof crc, to->bytes - offset - sizeof crc);
    memcpy(to->data + offset, &crc, sizeof crc);
}

int stripe_writer_end(struct stripe_writer *w, struct buffer *to, struct stripe_extent *ret)
{
    const size_t offset = to->bytes;
    uint32_t end[BLOCK_TYPES];

    assert(w->records > 0);
    sort_rows(w, end);
    for (uint32_t type = 0, row = 0; type < BLOCK_TYPES; row = end[type++])
        for (; row < end[type]; row += STRIPE_CHUNK_ROWS)
            put_chunk(w, to, type, row, MIN(end[type] - row, STRIPE_CHUNK_ROWS));
    put_fields(&w->list[FIELDS], &w->shredder);
    end_arrivals(w);
    put_last_piece(w, to, &w->arrivals);
    put_last_piece(w, to, &w->rest);
    const size_t directory = to->bytes;

    put_directory(w, to);
    if (to->failed)
        return -ENOMEM;
    *ret =
        (struct stripe_extent){ (uint32_t)(to->bytes - offset), (uint32_t)(to->bytes - directory) };
    reset(w);
    return 0;
}
