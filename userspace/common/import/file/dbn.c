/*
 * dbn.c - turns the records of a DBN file into rows of CSV.
 *
 * Versions 1 to 3 differ only in the metadata, as far as these records go. All is little-endian.
 * The source is https://databento.com/docs/standards-and-conventions/databento-binary-encoding.
 *
 *   "DBN", version:1, bytes:4, then so many bytes of metadata:
 *       dataset:16 schema:2 ... (100 bytes in all), 0:4, three lists of symbols,
 *       count:4, and for each: symbol, count:4, and for each: first day:4, end day:4, symbol
 *   records: length/4:1 rtype:1 publisher:2 instrument:4 ts_event:8, and then the columns below
 */
#include "import/file/dbn.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/text.h"
#include "base/text_fault.h"
#include "base/date.h"

#define PRELUDE_BYTES    8u
#define FIXED_BYTES      100u
#define RECORD_BYTES_MIN 16u
#define LEVELS_AT        48u
#define LEVEL_BYTES      32u
#define SYMBOL_BYTES_MAX 255u
#define READ_BYTES       65536u
#define ROW_BYTES        4096u /* 73 numbers, and a symbol of nothing but quotes */
#define SCHEMA_MIXED     0xffffu
#define STYPE_INSTRUMENT 0u

#define SCHEMAS_READ                                                                               \
    ", and Sluice reads files of trades, mbo, mbp-1, mbp-10, cmbp-1, tbbo, tcbbo, bbo, cbbo or "   \
    "ohlcv"

#define COUNT(a)     (sizeof(a) / sizeof *(a))
#define fail(d, ...) text_fail((d)->error, (d)->error_bytes_max, -EILSEQ, __VA_ARGS__)

struct column {
    const char *name;
    uint8_t at, bytes;
    enum { NUMBER, PRICE, LETTER } kind;
};

static const struct column head_columns[] = {
    { "ts_event", 8, 8, NUMBER },
    { "rtype", 1, 1, NUMBER },
    { "publisher_id", 2, 2, NUMBER },
    { "instrument_id", 4, 4, NUMBER },
};
static const struct column tick_columns[] = {
    { "action", 28, 1, LETTER },   { "side", 29, 1, LETTER }, { "depth", 31, 1, NUMBER },
    { "price", 16, 8, PRICE },     { "size", 24, 4, NUMBER }, { "flags", 30, 1, NUMBER },
    { "sequence", 44, 4, NUMBER },
};
static const struct column consolidated_tick_columns[] = {
    { "action", 28, 1, LETTER }, { "side", 29, 1, LETTER },  { "price", 16, 8, PRICE },
    { "size", 24, 4, NUMBER },   { "flags", 30, 1, NUMBER },
};
static const struct column sample_columns[] = {
    { "ts_recv", 32, 8, NUMBER },
    { "flags", 30, 1, NUMBER },
    { "sequence", 44, 4, NUMBER },
};
static const struct column consolidated_sample_columns[] = {
    { "ts_recv", 32, 8, NUMBER },
    { "flags", 30, 1, NUMBER },
};
static const struct column order_columns[] = {
    { "ts_recv", 40, 8, NUMBER }, { "action", 38, 1, LETTER },   { "side", 39, 1, LETTER },
    { "price", 24, 8, PRICE },    { "size", 32, 4, NUMBER },     { "order_id", 16, 8, NUMBER },
    { "flags", 36, 1, NUMBER },   { "sequence", 52, 4, NUMBER },
};
static const struct column consolidated_level_columns[] = {
    { "bid_px", 0, 8, PRICE },   { "ask_px", 8, 8, PRICE },   { "bid_sz", 16, 4, NUMBER },
    { "ask_sz", 20, 4, NUMBER }, { "bid_pb", 24, 2, NUMBER }, { "ask_pb", 28, 2, NUMBER },
};
static const struct column level_columns[] = {
    { "bid_px", 0, 8, PRICE },   { "ask_px", 8, 8, PRICE },   { "bid_sz", 16, 4, NUMBER },
    { "ask_sz", 20, 4, NUMBER }, { "bid_ct", 24, 4, NUMBER }, { "ask_ct", 28, 4, NUMBER },
};
static const struct column bar_columns[] = {
    { "open", 16, 8, PRICE },  { "high", 24, 8, PRICE },    { "low", 32, 8, PRICE },
    { "close", 40, 8, PRICE }, { "volume", 48, 8, NUMBER },
};

/* The layout of a record after its head. */
struct shape {
    const struct column *column;
    size_t columns;
    uint8_t bytes;  /* before its levels */
    uint8_t day_at; /* the time whose day chooses the symbol: ts_recv, if it has that */
    const struct column *level_column;
    size_t level_columns;
};

#define ALL(columns) columns, COUNT(columns)

static const struct shape bar = { ALL(bar_columns), 56, .day_at = 8 };
static const struct shape order = { ALL(order_columns), 56, .day_at = 40 };
static const struct shape tick = { ALL(tick_columns), LEVELS_AT, 32, ALL(level_columns) };
static const struct shape sample = { ALL(sample_columns), LEVELS_AT, 32, ALL(level_columns) };
static const struct shape consolidated_tick = { ALL(consolidated_tick_columns), LEVELS_AT, 32,
                                                ALL(consolidated_level_columns) };
static const struct shape consolidated_sample = { ALL(consolidated_sample_columns), LEVELS_AT, 32,
                                                  ALL(consolidated_level_columns) };

/* By their numbers in the metadata. */
static const struct schema {
    const char *name;
    const struct shape *shape; /* NULL: it is not read */
    uint8_t rtype, levels;
} schemas[] = {
    [0] = { "mbo", &order, 160, 0 },
    [1] = { "mbp-1", &tick, 1, 1 },
    [2] = { "mbp-10", &tick, 10, 10 },
    [3] = { "tbbo", &tick, 1, 1 },
    [4] = { "trades", &tick, 0, 0 },
    [5] = { "ohlcv-1s", &bar, 32, 0 },
    [6] = { "ohlcv-1m", &bar, 33, 0 },
    [7] = { "ohlcv-1h", &bar, 34, 0 },
    [8] = { "ohlcv-1d", &bar, 35, 0 },
    [9] = { .name = "definition" },
    [10] = { .name = "statistics" },
    [11] = { .name = "status" },
    [12] = { .name = "imbalance" },
    [13] = { "ohlcv-eod", &bar, 36, 0 },
    [14] = { "cmbp-1", &consolidated_tick, 177, 1 },
    [15] = { "cbbo-1s", &consolidated_sample, 192, 1 },
    [16] = { "cbbo-1m", &consolidated_sample, 193, 1 },
    [17] = { "tcbbo", &consolidated_tick, 194, 1 },
    [18] = { "bbo-1s", &sample, 195, 1 },
    [19] = { "bbo-1m", &sample, 196, 1 },
};

/* An instrument's id stands for a symbol only on certain days, which are written as 20261221. */
struct interval {
    uint32_t instrument, first_day, end_day;
    const char *symbol; /* in the metadata */
};

struct dbn {
    struct input in;
    char *error;
    size_t error_bytes_max;

    uint8_t *raw; /* bytes of the input */
    size_t raw_at, raw_end, raw_bytes_max;
    uint8_t *metadata;
    const struct schema *schema; /* NULL until the metadata is read */
    size_t symbol_bytes, intervals;
    struct interval *interval; /* sorted */
    uint64_t records;
    bool is_broken;
    char row[ROW_BYTES];
    size_t row_at, row_end;
};

static uint64_t number_at(const uint8_t *at, size_t bytes)
{
    uint64_t n = 0;

    while (bytes-- > 0)
        n = n << 8 | at[bytes];
    return n;
}

/* Returns 1, 0 if the input ends before, or an error. The buffer grows only with what comes. */
static int raw_need(struct dbn *d, size_t bytes)
{
    while (d->raw_end - d->raw_at < bytes) {
        ssize_t n;

        if (d->raw_at > 0)
            memmove(d->raw, d->raw + d->raw_at, d->raw_end - d->raw_at);
        d->raw_end -= d->raw_at;
        d->raw_at = 0;
        if (d->raw_end == d->raw_bytes_max) {
            uint8_t *more = realloc(d->raw, 2 * d->raw_bytes_max);

            if (more == NULL)
                return fail(d, "cannot be read: %s", strerror(ENOMEM));
            d->raw = more;
            d->raw_bytes_max *= 2;
        }
        n = d->in.read(d->in.arg, d->raw + d->raw_end, d->raw_bytes_max - d->raw_end);
        if (n <= 0)
            return (int)n;
        d->raw_end += (size_t)n;
    }
    return 1;
}

/* --- symbols -------------------------------------------------------------------------------- */

struct cursor {
    const uint8_t *at, *end;
    bool is_short;
};

static const uint8_t *cursor_take(struct cursor *c, uint64_t bytes)
{
    c->is_short |= bytes > (size_t)(c->end - c->at);
    return c->is_short ? NULL : (c->at += bytes) - bytes;
}

static uint64_t cursor_count(struct cursor *c)
{
    const uint8_t *at = cursor_take(c, 4);

    return at != NULL ? number_at(at, 4) : 0;
}

static int interval_compare(const void *left, const void *right)
{
    const struct interval *a = left, *b = right;

    return a->instrument != b->instrument ? (a->instrument > b->instrument ? 1 : -1)
           : a->first_day != b->first_day ? (a->first_day > b->first_day ? 1 : -1)
                                          : (a->symbol > b->symbol) - (a->symbol < b->symbol);
}

/* A file maps the symbols that were asked for to ids, or if ids were asked for, the other way. */
static int symbols_read(struct dbn *d, struct cursor c, bool ids_were_asked)
{
    const size_t interval_bytes = 8 + d->symbol_bytes;

    d->interval = malloc(((size_t)(c.end - c.at) / interval_bytes + 1) * sizeof *d->interval);
    if (d->interval == NULL)
        return fail(d, "cannot be read: %s", strerror(ENOMEM));
    cursor_take(&c, cursor_count(&c));
    for (unsigned list = 0; list < 3; list++)
        cursor_take(&c, cursor_count(&c) * d->symbol_bytes);
    for (uint64_t symbols = cursor_count(&c); symbols > 0 && !c.is_short; symbols--) {
        const char *asked = (const char *)cursor_take(&c, d->symbol_bytes);
        const uint8_t *at;

        for (uint64_t n = cursor_count(&c); n > 0 && (at = cursor_take(&c, interval_bytes)); n--) {
            const char *found = (const char *)at + 8, *id = ids_were_asked ? asked : found;
            uint64_t number;

            if (text_uint64(id, strnlen(id, d->symbol_bytes), &number) == 0 && number <= UINT32_MAX)
                d->interval[d->intervals++] =
                    (struct interval){ (uint32_t)number, (uint32_t)number_at(at, 4),
                                       (uint32_t)number_at(at + 4, 4),
                                       ids_were_asked ? found : asked };
        }
    }
    qsort(d->interval, d->intervals, sizeof *d->interval, interval_compare);
    return c.is_short ? fail(d, "is a damaged DBN file: its symbols go beyond its metadata") : 0;
}

static char *symbol_put(const struct dbn *d, char *to, uint32_t instrument, uint64_t ns)
{
    const struct interval *found;
    size_t low = 0, high = d->intervals;
    int32_t year, month, day;
    uint32_t today;

    date_from_days((int32_t)(ns / NS_PER_S / DAY_S), &year, &month, &day);
    today = (uint32_t)(year * 10000 + month * 100 + day);
    while (low < high) {
        const struct interval *i = &d->interval[(low + high) / 2];

        if (i->instrument < instrument || (i->instrument == instrument && i->first_day <= today))
            low = (low + high) / 2 + 1;
        else
            high = (low + high) / 2;
    }
    found = low > 0 ? &d->interval[low - 1] : NULL;
    if (found == NULL || found->instrument != instrument || found->end_day <= today)
        return to;
    *to++ = '"';
    for (size_t i = 0; i < d->symbol_bytes && found->symbol[i] != '\0'; i++) {
        if ((*to++ = found->symbol[i]) == '"')
            *to++ = '"';
    }
    *to++ = '"';
    return to;
}

/* --- rows ----------------------------------------------------------------------------------- */

static char *cell_put(char *to, const struct column *c, const uint8_t *record)
{
    const uint64_t n = number_at(record + c->at, c->bytes);

    if (c->kind == LETTER) {
        *to++ = n >= 'A' && n <= 'Z' ? (char)n : '?';
    } else if (c->kind == PRICE && n > INT64_MAX) {
        *to++ = '-';
        to = text_uint64_put(to, ~n + 1);
    } else if (c->kind != PRICE || n != INT64_MAX) { /* that is "no price" */
        to = text_uint64_put(to, n);
    }
    return to;
}

/* Without a record, it writes the names. level: of level_columns, or -1. */
static char *cells_put(char *to, const struct column *c, size_t columns, const uint8_t *record,
                       int level)
{
    for (; columns-- > 0; c++) {
        if (record != NULL)
            to =
                cell_put(to, c, record + (level < 0 ? 0 : LEVELS_AT + LEVEL_BYTES * (size_t)level));
        else if (level < 0)
            to = stpcpy(to, c->name);
        else
            to = text_uint64_put(stpcpy(stpcpy(to, c->name), "_0"), (uint64_t)level);
        *to++ = ',';
    }
    return to;
}

static void row_make(struct dbn *d, const uint8_t *record)
{
    const struct shape *s = d->schema->shape;
    char *to = cells_put(d->row, head_columns, COUNT(head_columns), record, -1);

    to = cells_put(to, s->column, s->columns, record, -1);
    for (int level = 0; level < d->schema->levels; level++)
        to = cells_put(to, s->level_column, s->level_columns, record, level);
    to = record == NULL ? stpcpy(to, "symbol")
                        : symbol_put(d, to, (uint32_t)number_at(record + 4, 4),
                                     number_at(record + s->day_at, 8));
    *to++ = '\n';
    d->row_at = 0;
    d->row_end = (size_t)(to - d->row);
}

/* Makes the header. */
static int metadata_read(struct dbn *d)
{
    const unsigned version = d->raw[3];
    const size_t bytes = number_at(d->raw + 4, 4);
    const uint8_t *m;
    uint64_t id;
    int rc;

    if (version > 3)
        return fail(d,
                    "is DBN of version %u, and Sluice reads 1 to 3; `dbn --csv --map-symbols` "
                    "makes CSV of it",
                    version);
    if (bytes < FIXED_BYTES || bytes > DBN_METADATA_BYTES_MAX)
        return fail(d, "is a DBN file with %zu bytes of metadata, and Sluice reads %u to %u", bytes,
                    FIXED_BYTES, DBN_METADATA_BYTES_MAX);
    if ((rc = raw_need(d, PRELUDE_BYTES + bytes)) <= 0)
        return rc < 0 ? rc : fail(d, "is a truncated DBN file: it ends within its metadata");
    m = d->raw + PRELUDE_BYTES;
    id = number_at(m + 16, 2);
    if (id == SCHEMA_MIXED)
        return fail(d, "is DBN with several schemas" SCHEMAS_READ);
    if (id >= COUNT(schemas))
        return fail(d, "is DBN of the unknown schema %ju" SCHEMAS_READ, (uintmax_t)id);
    if (schemas[id].shape == NULL)
        return fail(d, "is DBN of the schema %s" SCHEMAS_READ, schemas[id].name);
    d->symbol_bytes = version == 1 ? 22 : number_at(m + 45, 2);
    if (d->symbol_bytes == 0 || d->symbol_bytes > SYMBOL_BYTES_MAX)
        return fail(d, "is a damaged DBN file: its symbols have %zu bytes", d->symbol_bytes);
    if ((d->metadata = malloc(bytes)) == NULL)
        return fail(d, "cannot be read: %s", strerror(ENOMEM));
    m = memcpy(d->metadata, m, bytes);
    rc = symbols_read(d, (struct cursor){ m + FIXED_BYTES, m + bytes, false },
                      m[version == 1 ? 50 : 42] == STYPE_INSTRUMENT);
    if (rc < 0)
        return rc;
    d->raw_at = PRELUDE_BYTES + bytes;
    d->schema = &schemas[id];
    row_make(d, NULL);
    return 1;
}

static int record_read(struct dbn *d)
{
    const struct schema *s = d->schema;
    const size_t bytes_min = s->shape->bytes + LEVEL_BYTES * s->levels;
    uint8_t *record;
    size_t bytes;
    int rc = raw_need(d, 1);

    if (rc <= 0)
        return rc;
    bytes = 4 * (size_t)d->raw[d->raw_at];
    d->records++;
    if ((rc = raw_need(d, bytes)) <= 0)
        return rc < 0 ? rc
                      : fail(d, "is a truncated DBN file: it ends within record %ju",
                             (uintmax_t)d->records);
    record = d->raw + d->raw_at;
    /* The oldest files have one rtype for bars of all lengths. */
    if (bytes >= RECORD_BYTES_MIN && s->shape == &bar && record[1] == 17)
        record[1] = s->rtype;
    if (bytes < bytes_min || record[1] != s->rtype)
        return fail(d, "is a damaged DBN file: record %ju is not of the file's schema, %s",
                    (uintmax_t)d->records, s->name);
    row_make(d, record);
    d->raw_at += bytes;
    return 1;
}

/* --- the whole ------------------------------------------------------------------------------ */

bool dbn_begins(const uint8_t *head, size_t bytes)
{
    return bytes >= PRELUDE_BYTES && memcmp(head, "DBN", 3) == 0 && head[3] > 0 && head[3] < '\t';
}

struct dbn *dbn_open(const struct input *in, const uint8_t *head, size_t bytes, char *error,
                     size_t error_bytes_max)
{
    struct dbn *d = malloc(sizeof *d);
    uint8_t *raw = malloc(bytes + READ_BYTES);

    if (d == NULL || raw == NULL) {
        free(d);
        free(raw);
        return NULL;
    }
    memcpy(raw, head, bytes);
    *d = (struct dbn){ *in, error, error_bytes_max, .raw_end = bytes };
    d->raw = raw;
    d->raw_bytes_max = bytes + READ_BYTES;
    return d;
}

void dbn_close(struct dbn *d)
{
    if (d == NULL)
        return;
    free(d->raw);
    free(d->metadata);
    free(d->interval);
    free(d);
}

bool dbn_is_ready(const struct dbn *d)
{
    const size_t left = d->raw_end - d->raw_at;

    return d->row_at < d->row_end ||
           (d->schema != NULL && left > 0 && left >= 4 * (size_t)d->raw[d->raw_at]);
}

ssize_t dbn_read(struct dbn *d, void *to, size_t bytes_max)
{
    size_t given = 0;

    while (given < bytes_max && (given == 0 || dbn_is_ready(d))) {
        const int rc = d->row_at < d->row_end ? 1
                       : d->is_broken         ? -EILSEQ
                       : d->schema == NULL    ? metadata_read(d)
                                              : record_read(d);
        size_t n = d->row_end - d->row_at;

        d->is_broken = rc < 0;
        if (rc <= 0)
            return given > 0 ? (ssize_t)given : rc;
        n = n < bytes_max - given ? n : bytes_max - given;
        memcpy((char *)to + given, d->row + d->row_at, n);
        d->row_at += n;
        given += n;
    }
    return (ssize_t)given;
}
