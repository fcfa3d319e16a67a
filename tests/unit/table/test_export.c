/*
 * test_export.c - an export writes the same bytes from whole events, from events that have only the
 * fields it has asked for, and from vectors. The events are random, with a seed.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <errno.h>
#include <inttypes.h>

#include "base/digits.h"
#include "base/job/pool.h"
#include "base/protobuf/wire.h"
#include "event/event_view.h"
#include "proto/event.pb.h"
#include "table/columns/event_columns.h"
#include "table/export/export.h"
#include "tests/lib/sample.h"

#define ROWS      EVENT_VECTOR_ROWS
#define ROUNDS    400u
#define EVERY_BIT UINT32_MAX
#define COUNT(a)  (sizeof(a) / sizeof *(a))

/* A letter for each field number: text, id, fixed64, varint, scale, side, or none. */
static const char of_top[EVENT_NUMBERS + 1] = "--tift----------";
static const char of_trade[EVENT_NUMBERS + 1] = "-vsvsttvtatf----";
static const char of_quote[EVENT_NUMBERS + 1] = "-vvvvsstttvtf---";

struct field {
    uint64_t number[ROWS];
    const uint8_t *text[ROWS];
};

/* Fields without a vector, as they follow the detail. */
static const struct rest {
    uint32_t fields;
    const char *bytes;
} rests[] = {
    { 0, "" },
    { EVENT_TOP_BIT(10), "\x52\x06\x0a\x01k\x12\x01v" },
    { EVENT_TOP_BIT(10), "\x52\x06\x0a\x01k\x12\x01,\x52\x03\x0a\x01=\x52\x06\x0a\x01k\x12\x01\"" },
    { EVENT_TOP_BIT(11), "\x5a\x19ghijklmnopqrstuvwxyzghijk" },
    { EVENT_TOP_BIT(12), "\x62\x0c\x0a\x08{\"a\": 1}\x28\x01" },
    { EVENT_TOP_BIT(12), "\x60\x07" }, /* a number there is the producer's own */
    { EVENT_TOP_BIT(0), "\xa0\x06\x07" },
};

struct made {
    const struct rest *rest[ROWS];
    uint8_t type;
    uint32_t rows;
    struct field top[EVENT_NUMBERS], detail[EVENT_NUMBERS];
};

struct round {
    struct sample_random random;
    unsigned odd_one_in; /* so rare is a value that needs the slow way; 0: there is none */
    bool has_misfits;    /* values that a column of Parquet or Arrow cannot hold */
    struct made events, quotes;
};

/* Each has 16 readable bytes after it, which must not show. */
static const char plain_text[][64] = {
    "", "A", "XNAS", "BRK.B", "0123456789abcdef", "6ba7b810-9dad-11d1-80b4-00c04fd430c8"
};
static const char odd_text[][64] = { "@ FT",
                                     "=1+1",
                                     "'-x",
                                     "a,b",
                                     "say \"x\"",
                                     "a\\b",
                                     "a\nb",
                                     "hex:1",
                                     "\xc3\xa9",
                                     "\xc2\x85",
                                     "a\x7f",
                                     " x",
                                     "0123456789abcdefg\xe2\x82\xac",
                                     "\xc3" };

static uint64_t below(struct round *r, uint64_t n) { return sample_below(&r->random, n); }

static void make_text(struct round *r, struct field *f, uint32_t row, bool is_odd)
{
    const char *text = is_odd ? odd_text[below(r, COUNT(odd_text) - !r->has_misfits)]
                              : plain_text[below(r, COUNT(plain_text))];

    f->text[row] = (const uint8_t *)text;
    f->number[row] = strlen(text);
    if (!is_odd && f->number[row] > 1) /* the bytes after it are not zeros then */
        f->number[row] -= below(r, 2);
}

static void make_value(struct round *r, struct field *f, uint32_t row, char kind)
{
    const bool is_odd = r->odd_one_in > 0 && below(r, r->odd_one_in) == 0;
    const uint64_t any = sample_random(&r->random) >> (below(r, 63) + !r->has_misfits);

    if (kind == 't' || kind == 'i')
        make_text(r, f, row, is_odd);
    else if (kind == 'f')
        f->number[row] = is_odd ? any : SAMPLE_TIME_NS + row * 1000000ull + below(r, 1000);
    else if (kind == 's')
        f->number[row] = below(r, is_odd ? DECIMAL_SCALE_MAX + 1 : 5);
    else if (kind == 'a')
        f->number[row] = below(r, is_odd ? 9 : 3);
    else if (kind == 'v')
        f->number[row] = is_odd ? any : below(r, 3) == 0 ? 0 : below(r, 400000);
}

static const char *kinds_of(const struct made *m)
{
    return m->type == sluice_v1_EventType_TRADE ? of_trade : of_quote;
}

static void make(struct round *r, struct made *m, uint8_t type, uint32_t rows)
{
    m->type = type;
    m->rows = rows;
    for (uint32_t row = 0; row < rows; row++)
        m->rest[row] =
            &rests[r->odd_one_in > 0 && below(r, r->odd_one_in) == 0 ? below(r, COUNT(rests)) : 0];
    for (unsigned n = 0; n < EVENT_NUMBERS; n++) {
        for (uint32_t row = 0; row < rows; row++) {
            make_value(r, &m->top[n], row, of_top[n]);
            make_value(r, &m->detail[n], row, kinds_of(m)[n]);
        }
    }
}

static uint8_t *put_fields(uint8_t *to, const struct field *f, const char *kinds, uint32_t row,
                           uint32_t set)
{
    for (unsigned n = 1; n < EVENT_NUMBERS; n++) {
        const uint64_t value = f[n].number[row];

        if (kinds[n] == '-' || (set >> n & 1) == 0 || value == 0)
            continue;
        if (kinds[n] == 't' || kinds[n] == 'i')
            to = mempcpy(wire_put_varint(wire_put_varint(to, n << 3 | WIRE_LENGTH), value),
                         f[n].text[row], value);
        else
            to = kinds[n] == 'f' ? wire_put_fixed64(to, n, value) : wire_put_number(to, n, value);
    }
    return to;
}

static struct event_out encode(uint8_t to[1024], const struct made *m, uint32_t row, uint32_t set)
{
    uint8_t detail[512], *end = wire_put_number(to, sluice_v1_Event_type_tag, m->type);
    const size_t bytes =
        (size_t)(put_fields(detail, m->detail, kinds_of(m), row, set >> EVENT_NUMBERS) - detail);
    const unsigned tag = m->type == sluice_v1_EventType_TRADE ? sluice_v1_Event_trade_tag
                                                              : sluice_v1_Event_quote_tag;

    end = wire_put_varint(put_fields(end, m->top, of_top, row, set), tag << 3 | WIRE_LENGTH);
    end = mempcpy(wire_put_varint(end, bytes), detail, bytes);
    if ((m->rest[row]->fields & set) != 0)
        end = mempcpy(end, m->rest[row]->bytes, strlen(m->rest[row]->bytes));
    return (struct event_out){ .event = to, .event_bytes = (uint32_t)(end - to) };
}

/* The log's record, header and descriptor of a row, and its score (negative for none). */
struct logged {
    struct log_record record;
    struct block_header header;
    struct block_desc desc;
    int score;
};

static struct logged logged_of(uint32_t row)
{
    return (struct logged){
        { .index = 1 + row / 7 * 99ull, .term = 1, .time_ns = SAMPLE_TIME_NS + row },
        { .node = (uint16_t)(row % 3),
          .region = (uint8_t)(row % 2),
          .events = ROWS,
          .receive_time_ns = SAMPLE_TIME_NS },
        { .receive_delta_ns = row,
          .session_flags = (uint8_t)(row % 6 | DESC_ARRIVAL | (row % 4 ? 0 : DESC_ID_ASSIGNED)) },
        (int)(row % 102) - 1
    };
}

static void enrich(struct event_out *event, uint32_t row)
{
    struct logged l = logged_of(row);

    l.desc.bytes = (uint16_t)event->event_bytes;
    event_out_make(event, &l.record, &l.header, &l.desc, row, event->event);
    if (l.score >= 0)
        event_out_add_risk(event, (unsigned)l.score);
}

static int restore(const struct event_vectors *v, uint32_t row, uint32_t fields,
                   const uint8_t **ret)
{
    static uint8_t bytes[1024];

    *ret = bytes;
    return (int)encode(bytes, v->restore_arg, row, fields).event_bytes;
}

static int add_events(struct export *x, const struct round *r, bool has_quotes, uint32_t set)
{
    int e = 0;

    for (uint32_t row = 0; e == 0 && row < r->events.rows; row++) {
        uint8_t bytes[2][1024];
        struct event_out event = encode(bytes[0], &r->events, row, set), quote;

        if ((set & EVENT_ENRICHMENT) != 0)
            enrich(&event, row);
        if (has_quotes && r->quotes.top[sluice_v1_Event_timestamp_ns_tag].number[row] != 0) {
            quote = encode(bytes[1], &r->quotes, row, set);
            event.quote = &quote;
        }
        e = export_event(x, &event, NULL);
    }
    return e;
}

static struct event_vector vector_of(const struct field *f, char kind)
{
    return (struct event_vector){ f->number, kind == 't' || kind == 'i' ? f->text : NULL };
}

/* Only the fields of the set have vectors. */
static struct event_vectors vectors_of(const struct made *m, uint32_t set)
{
    struct event_vectors v = { .rows = m->rows, .type = m->type };

    for (unsigned n = 1; n < EVENT_NUMBERS; n++) {
        if (of_top[n] != '-' && (set & EVENT_TOP_BIT(n)) != 0)
            v.top[n] = vector_of(&m->top[n], of_top[n]);
        if (kinds_of(m)[n] != '-' && (set & EVENT_DETAIL_BIT(n)) != 0)
            v.detail[n] = vector_of(&m->detail[n], kinds_of(m)[n]);
    }
    return v;
}

static uint32_t fields_of(const struct export *x) { return export_fields(x) ?: EVERY_BIT; }

static int add_vectors(struct export *x, struct round *r, bool has_quotes)
{
    static struct enrichment_rows enrichment;
    uint32_t rest[ROWS];
    struct event_vectors events = vectors_of(&r->events, fields_of(x));
    const struct event_vectors quotes = vectors_of(&r->quotes, fields_of(x));

    for (uint32_t row = 0; row < events.rows; row++) {
        const struct logged l = logged_of(row);

        event_out_make_rows(&enrichment, row, &l.record, &l.header,
                            &(struct enrichment_own){ l.desc.receive_delta_ns, (uint16_t)row,
                                                      l.desc.session_flags, (int8_t)l.score },
                            1);
        rest[row] = r->events.rest[row]->fields & fields_of(x);
    }
    events.rest = r->odd_one_in > 0 ? rest : NULL;
    if ((fields_of(x) & EVENT_ENRICHMENT) != 0)
        event_out_lend_rows(&enrichment, &events);
    events.restore = restore;
    events.restore_arg = &r->events;
    events.quote = has_quotes ? &quotes : NULL;
    return export_vectors(x, &events);
}

enum way { WHOLE, NAMED_FIELDS, VECTORS, WAYS };

struct writer {
    sluice_v1_QueryRequest request;
    struct buffer out;
    struct export *export;
    int result;
};

static bool open_writer(struct writer *w, const struct export_options *o, bool has_quotes)
{
    char error[EXPORT_ERROR_BYTES];

    *w = (struct writer){ .request.market =
                              has_quotes ? sluice_v1_QueryRequest_Market_WITH_QUOTE : 0 };
    return export_open(&w->export, o, &w->request, &w->out, error) == 0;
}

static void close_writer(struct writer *w)
{
    export_close(w->export);
    buffer_fini(&w->out);
}

static bool takes_vectors(struct export_options o, const char *columns, bool has_quotes)
{
    static struct writer w;
    bool takes;

    o.columns = columns;
    takes = open_writer(&w, &o, has_quotes) && export_takes_vectors(w.export);
    close_writer(&w);
    return takes;
}

/* Chooses among all columns of the format that vectors can fill. */
static void choose_columns(char ret[EXPORT_COLUMNS_BYTES], struct round *r,
                           const struct export_options *o, bool has_quotes)
{
    const bool is_text = o->format == EXPORT_TEXT;
    const unsigned all = is_text ? event_members() + 1 : EVENT_COLUMNS_END - EVENT_COLUMN_TIME;
    const unsigned first = (unsigned)below(r, all), one_in = 1 + (unsigned)below(r, 30);
    char *end = ret;

    for (unsigned k = 0; k < all; k++) {
        const unsigned i = (first + k) % all;
        const char *name = !is_text              ? event_column(EVENT_COLUMN_TIME + i)->name
                           : i < event_members() ? event_member_name(i)
                                                 : "quoteTime";

        if ((end == ret || below(r, one_in) == 0) && takes_vectors(*o, name, has_quotes))
            end += sprintf(end, "%s%s", end > ret ? "," : "", name);
    }
}

static void add_batch(struct round *r, struct writer w[WAYS], bool has_quotes, uint32_t rows)
{
    const bool mixes = below(r, 4) == 0;

    make(r, &r->events,
         has_quotes || below(r, 2) ? sluice_v1_EventType_TRADE : sluice_v1_EventType_QUOTE, rows);
    make(r, &r->quotes, sluice_v1_EventType_QUOTE, has_quotes ? rows : 0);
    for (uint32_t row = 0; row < r->quotes.rows; row++)
        r->quotes.top[sluice_v1_Event_timestamp_ns_tag].number[row] *= below(r, 5) > 0;
    for (enum way way = 0; way < WAYS; way++) {
        struct export *x = w[way].export;

        w[way].result = way == VECTORS && !mixes
                            ? add_vectors(x, r, has_quotes)
                            : add_events(x, r, has_quotes, way == WHOLE ? EVERY_BIT : fields_of(x));
    }
}

/* Returns the result of the exports, and adds up the rounded events. */
static int compare(struct round *r, struct export_options o, unsigned batches, uint64_t *rounded)
{
    static struct writer w[WAYS];
    const bool has_quotes = below(r, 3) == 0;
    char columns[EXPORT_COLUMNS_BYTES];

    choose_columns(columns, r, &o, has_quotes);
    o.columns = columns;
    for (enum way way = 0; way < WAYS; way++) {
        assert_true(open_writer(&w[way], &o, has_quotes));
        assert_int_equal(export_begin(w[way].export), 0);
    }
    for (unsigned i = 0; i < batches && w[WHOLE].result == 0; i++)
        add_batch(r, w, has_quotes, batches > 3 ? ROWS - i : 1 + (uint32_t)below(r, 300));
    for (enum way way = 0; way < WAYS; way++) {
        assert_int_equal(w[way].result, w[WHOLE].result);
        if (w[way].result == 0) {
            assert_int_equal(export_end(w[way].export, true), 0);
            assert_int_equal(export_rounded(w[way].export), export_rounded(w[WHOLE].export));
        }
        if (w[way].out.bytes != w[WHOLE].out.bytes ||
            (w[way].out.bytes > 0 && memcmp(w[way].out.data, w[WHOLE].out.data, w[way].out.bytes)))
            fail_msg("way %u differs for %s", way, columns);
    }
    *rounded += export_rounded(w[WHOLE].export);
    for (enum way way = 0; way < WAYS; way++)
        close_writer(&w[way]);
    return w[WHOLE].result;
}

static struct round *begin_round(uint64_t seed)
{
    static const unsigned one_in[] = { 0, 2, 300 };
    static struct round r;

    r.random.state = seed;
    r.odd_one_in = one_in[below(&r, COUNT(one_in))];
    r.has_misfits = below(&r, 4) == 0;
    return &r;
}

static void vectors_give_the_same_text_as_events(void **state)
{
    uint64_t rounded = 0;

    for (uint64_t seed = 0; seed < ROUNDS; seed++) {
        struct round *r = begin_round(seed);
        const enum rows_format text = (enum rows_format)below(r, ROWS_CSV_VERBATIM + 1);
        const struct export_options o = { .text = text,
                                          .times = (enum time_form)below(r, TIME_FORM_MS + 1),
                                          .is_array = text == ROWS_JSON && below(r, 2) == 0 };

        assert_int_equal(compare(r, o, 3, &rounded), 0);
    }
}

static void vectors_give_the_same_arrow_and_parquet_as_events(void **state)
{
    uint64_t rounded = 0;
    unsigned refused = 0;

    for (uint64_t seed = 0; seed < ROUNDS; seed++) {
        struct round *r = begin_round(seed);
        const struct export_options o = { .format = seed % 2 ? EXPORT_ARROW : EXPORT_PARQUET,
                                          .has_decimals = below(r, 4) > 0,
                                          .decimals = (unsigned)below(r, DECIMAL_SCALE_MAX + 1) };

        refused += compare(r, o, 3, &rounded) == -ERANGE;
    }
    assert_true(rounded > 0 && refused > 0 && refused < ROUNDS / 2);
}

static void record_batches_and_row_groups_end_at_the_same_rows(void **state)
{
    uint64_t rounded = 0;

    for (enum export_format format = EXPORT_PARQUET; format <= EXPORT_ARROW; format++) {
        struct round *r = begin_round(format);

        r->has_misfits = false;
        assert_int_equal(
            compare(r, (struct export_options){ format, .has_decimals = true }, 70, &rounded), 0);
    }
}

/* Returns a Parquet file with several row groups, or with `is_cut` what an error leaves of it. */
static struct buffer write_groups(bool is_cut)
{
    const struct export_options o = { EXPORT_PARQUET, .columns = "time,symbol,price" };
    struct round *r = begin_round(0);
    static struct writer w;

    r->odd_one_in = 0;
    assert_true(open_writer(&w, &o, false));
    make(r, &r->events, sluice_v1_EventType_TRADE, ROWS);
    for (unsigned i = 0; i < 300; i++) {
        r->events.detail[sluice_v1_Trade_price_tag].number[i] = i;
        assert_int_equal(add_vectors(w.export, r, false), 0);
    }
    if (!is_cut)
        assert_int_equal(export_end(w.export, true), 0);
    export_close(w.export);
    return w.out;
}

static void the_pool_changes_no_byte_of_parquet(void **state)
{
    struct buffer alone = write_groups(false), helped, cut;

    pool_start(3);
    helped = write_groups(false);
    cut = write_groups(true);
    pool_stop();
    assert_int_equal(helped.bytes, alone.bytes);
    assert_memory_equal(helped.data, alone.data, alone.bytes);
    assert_true(cut.bytes > 4 && memcmp(cut.data + cut.bytes - 4, "PAR1", 4) != 0);
    buffer_fini(&alone);
    buffer_fini(&helped);
    buffer_fini(&cut);
}

static void only_text_needs_events_for_the_enrichment(void **state)
{
    static const struct {
        enum export_format format;
        const char *columns;
        uint32_t needs, lacks;
    } cases[] = {
        { EXPORT_ARROW, "price,raw", EVENT_ALL_FIELDS, EVENT_ENRICHMENT },
        { EXPORT_PARQUET, "symbol,receive_time", EVENT_ENRICHMENT, EVENT_DETAIL_BIT(1) },
        { EXPORT_TEXT, "latencyMs", EVENT_ENRICHMENT | EVENT_TOP_BIT(4), EVENT_TOP_BIT(5) },
        { EXPORT_ARROW, NULL, 0, EVERY_BIT },
        { EXPORT_TEXT, NULL, 0, EVERY_BIT },
    };
    static struct writer w;

    for (size_t i = 0; i < COUNT(cases); i++) {
        const struct export_options o = { cases[i].format, .columns = cases[i].columns };

        assert_true(open_writer(&w, &o, false));
        assert_int_equal(export_fields(w.export) & (cases[i].needs | cases[i].lacks),
                         cases[i].needs);
        assert_int_equal(export_takes_vectors(w.export), cases[i].format != EXPORT_TEXT);
        close_writer(&w);
    }
    for (enum export_format format = EXPORT_TEXT; format <= EXPORT_ARROW; format++)
        assert_true(takes_vectors((struct export_options){ .format = format },
                                  "time,type,id,symbol,price,size,bid_price,aggressor", true));
}

static void digits_are_those_of_printf(void **state)
{
    struct sample_random random = { 1 };

    for (unsigned i = 0; i < 200000; i++) {
        const unsigned scale = i % (DECIMAL_SCALE_MAX + 1);
        const uint64_t any = sample_random(&random) >> sample_below(&random, 64);
        const uint64_t n = any - any % decimal_power((unsigned)sample_below(&random, 4) * 3);
        char made[DIGITS_NUMBER_MAX + DIGITS_SLACK_BYTES + 1], expected[64];
        int end = sprintf(expected, "%" PRIu64 ".%0*" PRIu64, n / decimal_power(scale), (int)scale,
                          n % decimal_power(scale));

        while (expected[end - 1] == '0')
            end--;
        expected[end - (expected[end - 1] == '.')] = '\0';
        *digits_put_scaled(made, n, scale) = '\0';
        assert_string_equal(made, expected);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(vectors_give_the_same_text_as_events),
        cmocka_unit_test(vectors_give_the_same_arrow_and_parquet_as_events),
        cmocka_unit_test(record_batches_and_row_groups_end_at_the_same_rows),
        cmocka_unit_test(the_pool_changes_no_byte_of_parquet),
        cmocka_unit_test(only_text_needs_events_for_the_enrichment),
        cmocka_unit_test(digits_are_those_of_printf),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
