/*
 * sorter.c - sorts by counting: events are grouped into series as they come, only the series are
 * compared by symbol, and a series is sorted by time only if it came out of order.
 */
#include "table/sorter.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/job/budget.h"
#include "base/protobuf/short_text.h"
#include "query/index/format/fields.h"
#include "table/groups.h"

#define SERIES_BYTES (2 * sizeof(struct series) + 4 * sizeof(uint32_t)) /* both arrays double */
#define RECORD_BYTES_MAX                                                                           \
    (BLOCK_BYTES_MAX + BLOCK_EVENTS_MAX * (sizeof(struct row) + EVENT_OUT_ENRICHMENT_MAX + 8))
#define AHEAD_BYTES                                                                                \
    2048u /* a walk over the rows cannot tell the processor where the next ones are */

static size_t arena_room(const struct sorter *s)
{
    return s->bytes_max + RECORD_BYTES_MAX + COLUMN_SLACK_BYTES;
}

void sorter_empty(struct sorter *s)
{
    const size_t kept = budget_is_tight() ? 0 : roundup(s->arena_bytes, ALLOC_LARGE_BYTES);

    groups_close(s->groups);
    if (s->rows > 0 && s->arena != NULL && kept < arena_room(s))
        (void)madvise(s->arena + kept, arena_room(s) - kept, MADV_DONTNEED);
    free(s->series);
    free(s->slot);
    free(s->order);
    *s = (struct sorter){ .bytes_max = s->bytes_max, .arena = s->arena };
}

void sorter_clear(struct sorter *s)
{
    sorter_empty(s);
    alloc_unmap(s->arena, arena_room(s));
    s->arena = NULL;
}

bool sorter_is_full(const struct sorter *s)
{
    return s->arena_bytes + s->rows * sizeof *s->order + s->series_n * SERIES_BYTES >= s->bytes_max;
}

/* --- filling ---------------------------------------------------------------------------------- */

static int make_room(struct sorter *s)
{
    if (s->arena == NULL) {
        s->arena = alloc_map(arena_room(s), MAP_NORESERVE);
        if (s->arena == NULL)
            return -ENOMEM;
        (void)madvise(s->arena, s->bytes_max, MADV_HUGEPAGE);
    }
    if (s->slots == 0)
        arc4random_buf(s->hash_key, sizeof s->hash_key);
    if (2 * s->series_n >= s->slots) {
        const size_t slots = s->slots > 0 ? 2 * s->slots : 64;
        uint32_t *slot = calloc(slots, sizeof *slot);

        if (slot == NULL)
            return -ENOMEM;
        for (size_t i = 0, at; i < s->series_n; slot[at & (slots - 1)] = (uint32_t)++i) {
            for (at = s->series[i].hash; slot[at & (slots - 1)] != 0; at++) {
            }
        }
        free(s->slot);
        s->slot = slot;
        s->slots = slots;
    }
    return ALLOC_GROW(s->series, s->series_room, s->series_n + 1) ? 0 : -ENOMEM;
}

static int by_name(const void *x, const void *y)
{
    const struct series *a = x, *b = y;
    const uint32_t common = a->symbol_bytes < b->symbol_bytes ? a->symbol_bytes : b->symbol_bytes;

    if (a->day != b->day)
        return a->day < b->day ? -1 : 1;
    if (a->type != b->type)
        return a->type < b->type ? -1 : 1;
    if (a->file != b->file)
        return a->file < b->file ? -1 : 1;
    return memcmp(a->symbol, b->symbol, common) ?: (int)a->symbol_bytes - (int)b->symbol_bytes;
}

static inline bool is_same_series(const struct series *a, const struct series *b)
{
    return a->hash == b->hash && series_share_file(a, b) && a->symbol_bytes == b->symbol_bytes &&
           short_equal(a->symbol, b->symbol, a->symbol_bytes);
}

/* Adds it if it is new. */
static struct series *find_series(struct sorter *s, const struct series *like)
{
    for (size_t at = like->hash;; at++) {
        uint32_t *slot = &s->slot[at & (s->slots - 1)];

        if (*slot == 0) {
            s->series[s->series_n] = *like;
            *slot = (uint32_t)++s->series_n;
        }
        if (is_same_series(&s->series[*slot - 1], like))
            return &s->series[*slot - 1];
    }
}

int sorter_add(struct sorter *s, const struct event_out *event, uint8_t type, uint32_t file)
{
    struct series like = { .day = data_day(event->time_ns),
                           .type = type,
                           .file = file,
                           .first = event->index,
                           .first_ns = event->record_ns },
                  *series;
    struct index_fields fields;
    struct event_names names;
    struct row *r;

    if (make_room(s) < 0)
        return -ENOMEM;
    assert(!sorter_is_sealed(s) &&
           s->arena_bytes + sizeof *r + event_out_bytes(event) <= s->bytes_max + RECORD_BYTES_MAX);
    r = (struct row *)(s->arena + s->arena_bytes);
    *r = (struct row){ event->time_ns, 0, false, (uint16_t)event->event_bytes,
                       (uint16_t)event->enrichment_bytes };
    event_out_write(event, r->bytes);
    (void)event_names_find(&names, r->bytes, r->event_bytes);
    like.symbol = names.symbol != NULL ? names.symbol : r->bytes;
    like.symbol_bytes = names.symbol_bytes;
    like.hash = (uint32_t)hash_content(s->hash_key, like.symbol, like.symbol_bytes) +
                ((uint32_t)like.day * BLOCK_TYPES + type) * 0x9e3779b1u;
    like.hash ^= like.hash >> 16;
    series = find_series(s, &like);
    if (type == sluice_v1_EventType_TRADE) {
        index_fields_of(&fields, event);
        r->amends = fields.amends;
    }
    series->amendments += r->amends;
    series->rows++;
    series->last = event->index;
    series->last_ns = event->record_ns;
    series->row_bytes += row_bytes(r);
    r->series = (uint32_t)(series - s->series) & INT32_MAX;
    s->arena_bytes += row_bytes(r);
    s->rows++;
    return 0;
}

/* --- sorting ---------------------------------------------------------------------------------- */

static int by_time(const void *x, const void *y)
{
    const struct sorted_row *a = x, *b = y;

    if (a->time_ns != b->time_ns)
        return a->time_ns < b->time_ns ? -1 : 1;
    return (a->row > b->row) - (a->row < b->row);
}

static void sort_series(struct sorted_row *row, size_t rows)
{
    for (size_t i = 1; i < rows; i++) {
        if (row[i].time_ns < row[i - 1].time_ns) {
            qsort(row, rows, sizeof *row, by_time);
            return;
        }
    }
}

int sorter_seal(struct sorter *s)
{
    uint32_t end = 0;

    if (s->rows == 0 || sorter_is_sealed(s))
        return 0;
    s->order = alloc_large(s->rows * sizeof *s->order);
    if (s->order == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < s->series_n; i++) {
        s->series[i].end = end;
        end += s->series[i].rows;
    }
    for (size_t at = 0; at < s->arena_bytes;) {
        const struct row *r = (const struct row *)(s->arena + at);

        for (size_t line = 0; line < 192; line += 64)
            __builtin_prefetch(s->arena + at + AHEAD_BYTES + line);
        s->order[s->series[r->series].end++] = (struct sorted_row){ r->time_ns, r };
        at += row_bytes(r);
    }
    for (size_t i = 0; i < s->series_n; i++)
        sort_series(s->order + s->series[i].end - s->series[i].rows, s->series[i].rows);
    qsort(s->series, s->series_n, sizeof *s->series, by_name);
    return 0;
}

/* --- files ------------------------------------------------------------------------------------ */

static uint64_t lower(uint64_t a, uint64_t b) { return a < b ? a : b; }
static uint64_t higher(uint64_t a, uint64_t b) { return a > b ? a : b; }

static int collect(void *arg, const void *data, size_t bytes)
{
    struct sorter_file *f = arg;

    if (!ALLOC_GROW(f->data, f->room, f->described.bytes + bytes + 1))
        return -ENOMEM;
    memcpy(f->data + f->described.bytes, data, bytes);
    f->described.bytes += bytes;
    return 0;
}

static void count_series(struct sorter_file *f, const struct series *series,
                         const struct sorted_row *row)
{
    f->facts.first = lower(f->facts.first, series->first);
    f->facts.last = higher(f->facts.last, series->last);
    f->facts.first_ns = lower(f->facts.first_ns, series->first_ns);
    f->facts.last_ns = higher(f->facts.last_ns, series->last_ns);
    f->facts.memory_bytes += series->row_bytes + series->rows * sizeof *row + SERIES_BYTES;
    f->facts.rows += series->rows;
    f->facts.amendments += series->amendments;
    f->facts.time_ns_min = lower(f->facts.time_ns_min, row[0].time_ns);
    f->facts.time_ns_max = higher(f->facts.time_ns_max, row[series->rows - 1].time_ns);
    for (uint32_t i = 1; series->type == sluice_v1_EventType_BAR && i < series->rows; i++)
        f->facts.has_ties |= row[i].time_ns == row[i - 1].time_ns;
}

void sorter_describe(const struct sorter *s, struct sorter_file *ret)
{
    const struct series *first = &s->series[s->next], *series = first;

    assert(sorter_is_sealed(s));
    *ret = (struct sorter_file){ .facts = { .day = first->day,
                                            .type = first->type,
                                            .first = UINT64_MAX,
                                            .first_ns = UINT64_MAX,
                                            .time_ns_min = UINT64_MAX } };
    for (; series < s->series + s->series_n && series_share_file(series, first); series++)
        count_series(ret, series, s->order + series->end - series->rows);
    ret->series_end = (size_t)(series - s->series);
}

static bool copy_bound(char ret[ICEBERG_SYMBOL_BYTES], const struct parquet_bound *b)
{
    if (b->bytes >= ICEBERG_SYMBOL_BYTES || memchr(b->data, 0, b->bytes) != NULL)
        return false;
    memcpy(ret, b->data, b->bytes);
    return true;
}

/* Iceberg asks for the fewest bytes, but Polars reads a negative number as positive unless it has
 * all 16. Other engines take both forms. */
static struct iceberg_decimal decimal_of(int32_t id, const struct parquet_bound *b)
{
    struct iceberg_decimal d = { .id = (uint8_t)id, .bytes = (uint8_t)b->bytes };

    assert(b->bytes <= sizeof d.data);
    if ((int8_t)b->data[0] < 0) {
        d.bytes = sizeof d.data;
        memset(d.data, 0xff, sizeof d.data);
    }
    memcpy(d.data + d.bytes - b->bytes, b->data, b->bytes);
    return d;
}

/* The bounds are those of the column, which need not have a symbol's bytes as they came. */
static void describe_columns(struct iceberg_file *f, const struct parquet_summary *summary)
{
    for (unsigned i = 0, decimals = 0; i < summary->columns; i++) {
        const struct parquet_column_summary *c = &summary->column[i];

        iceberg_note_nulls(f, (uint64_t)c->id, c->nulls);
        if (!c->is_child && c->has_bounds && c->column->type == COLUMN_DECIMAL) {
            assert(decimals < ICEBERG_DECIMALS_MAX);
            f->decimal_min[decimals] = decimal_of(c->id, &c->lower);
            f->decimal_max[decimals++] = decimal_of(c->id, &c->upper);
        }
        if (c->id != EVENT_COLUMN_SYMBOL)
            continue;
        if (c->has_bounds && copy_bound(f->symbol_min, &c->lower))
            (void)copy_bound(f->symbol_max, &c->upper);
    }
}

size_t sorter_files(const struct sorter *s)
{
    size_t files = 1;

    for (size_t i = 1; i < s->series_n; i++)
        files += !series_share_file(&s->series[i - 1], &s->series[i]);
    return files;
}

int sorter_make_file(struct sorter *s, const struct file_style *style, struct sorter_file *ret)
{
    const char *piece = data_piece_name(s->series[s->next].piece);
    struct sorter_file f;
    struct file_columns columns;
    struct parquet *p = NULL;
    int e;

    sorter_describe(s, &f);
    f.described.rows = f.facts.rows;
    f.described.time_ns_min = f.facts.time_ns_min;
    f.described.time_ns_max = f.facts.time_ns_max;
    e = file_columns_init(&columns, style->shape, style->schemas->of[f.facts.type]);
    e = e ?: parquet_open(&p, &columns.all, (struct column_sink){ collect, &f });
    e = e ?: groups_write_file(s, style, p, &f) ?: parquet_finish(p);
    if (e == 0) {
        assert(parquet_summary(p)->rows == f.facts.rows);
        describe_columns(&f.described, parquet_summary(p));
        data_type_name(f.described.type, f.facts.type, style->names);
        if (piece != NULL)
            strcpy(f.described.type, piece);
        f.checksum = crc32c(0, f.data, f.described.bytes);
        *ret = f;
    } else {
        free(f.data);
    }
    parquet_close(p);
    free(columns.of_schema);
    return e;
}

void sorter_pass(struct sorter *s, const struct sorter_file *made)
{
    s->next = made->series_end;
    if (s->next == s->series_n)
        sorter_empty(s);
}
