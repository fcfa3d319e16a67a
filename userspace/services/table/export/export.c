/*
 * export.c - passes the rows of an answer to the writer of text, or collects them in batches for
 * the writers of Parquet and Arrow.
 */
#include "table/export/export.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/job/budget.h"
#include "base/protobuf/wire.h"
#include "base/text_fault.h"
#include "event/bar_columns.h"
#include "proto/event.pb.h"
#include "table/arrow/arrow.h"
#include "table/columns/column_value.h"
#include "table/columns/event_batch.h"
#include "table/columns/schema_columns.h"
#include "table/export/export_books.h"
#include "table/export/export_columns.h"
#include "table/export/export_markouts.h"
#include "table/parquet/parquet_queue.h"

/* A node has one batch for each reader, so they are smaller than the row groups of a table. */
#define GROUP_ROWS        (64u << 10)
#define GROUP_BYTES       (16u << 20)
#define QUEUED_BYTES      (GROUP_BYTES / (PARQUET_QUEUE_SLOTS + 1))
#define RECORD_ROWS       (32u << 10)
#define RECORD_BYTES      (4u << 20)
#define GROUP_PEAK_BYTES  (36u << 20) /* measured, with the two slices of a response */
#define RECORD_PEAK_BYTES (28u << 20)
#define VECTOR_BYTES      2048u /* for each vector of a schema's field, without its values */
/* The size of a batch is looked at after so many values, at the latest. */
#define VALUES_UNSEEN (EVENT_BATCH_VECTOR_ROWS * 1024u)

struct export
{
    struct export_options options;
    const sluice_v1_QueryRequest *request;
    struct buffer *out;
    struct export_columns columns;
    const struct rows_columns *chosen; /* of `columns` */
    struct rows text;
    struct column column[COLUMNS_MAX];
    struct column *of_field[COLUMNS_MAX]; /* NULL, unless the column is of a schema's field */
    uint32_t field_vectors;               /* in all of those */
    uint32_t rows_unseen; /* the size of the batch is looked at after so many: a power of two */
    const struct bar_column *of_bar[BAR_COLUMNS_MAX]; /* all that the request has */
    struct column_divisor of_prices;                  /* from 10^-18 to the decimals of the batch */
    struct column_batch *batch;                       /* that of `events`, or `own` */
    struct event_batch *events;
    struct column_batch own;
    struct parquet *parquet;
    struct parquet_queue *queue; /* NULL: this thread encodes the row groups */
    struct column_notes notes;
    char note_text[8][24]; /* their values */
    uint64_t rounded;
    char error[EXPORT_ERROR_BYTES];
};

#define IS_SAME(ours, theirs) ((int)(ours) == (int)sluice_v1_QueryOutput_##theirs)
static_assert(IS_SAME(ROWS_JSON, Format_JSON) && IS_SAME(ROWS_CSV, Format_CSV) &&
                  IS_SAME(ROWS_CSV_VERBATIM, Format_CSV_VERBATIM) &&
                  IS_SAME(ROWS_ENVELOPE, Format_ENVELOPE) &&
                  IS_SAME(ROWS_ORIGINAL, Format_ORIGINAL) &&
                  IS_SAME(TIME_FORM_RFC3339, Times_RFC3339) && IS_SAME(TIME_FORM_MS, Times_MS),
              "a request has the same numbers");

int export_options_read(struct export_options *ret, const sluice_v1_QueryOutput *output)
{
    const unsigned format = output->format;

    if (format > _sluice_v1_QueryOutput_Format_MAX || output->decimals > DECIMAL_SCALE_MAX ||
        (unsigned)output->times > _sluice_v1_QueryOutput_Times_MAX)
        return -EINVAL;
    *ret = (struct export_options){
        .format = format == sluice_v1_QueryOutput_Format_PARQUET ? EXPORT_PARQUET
                  : format == sluice_v1_QueryOutput_Format_ARROW ? EXPORT_ARROW
                                                                 : EXPORT_TEXT,
        .text = format <= ROWS_ORIGINAL ? (enum rows_format)format : ROWS_JSON,
        .columns = output->columns[0] != '\0' ? output->columns : NULL,
        .has_decimals = output->rounds,
        .decimals = output->decimals,
        .times = (enum time_form)output->times,
        .is_aligned = output->is_aligned,
    };
    return 0;
}

void export_options_write(sluice_v1_QueryOutput *ret, const struct export_options *options)
{
    static_assert(sizeof ret->columns == EXPORT_COLUMNS_BYTES, "accepted columns fit");
    *ret = (sluice_v1_QueryOutput){
        .format = options->format == EXPORT_PARQUET ? sluice_v1_QueryOutput_Format_PARQUET
                  : options->format == EXPORT_ARROW ? sluice_v1_QueryOutput_Format_ARROW
                                                    : (sluice_v1_QueryOutput_Format)options->text,
        .rounds = options->has_decimals,
        .decimals = options->decimals,
        .times = (sluice_v1_QueryOutput_Times)options->times,
        .is_aligned = options->is_aligned,
    };
    snprintf(ret->columns, sizeof ret->columns, "%s", options->columns ?: "");
}

static int write_out(void *arg, const void *data, size_t bytes)
{
    struct buffer *out = arg;

    buffer_put(out, data, bytes);
    return out->failed ? -ENOMEM : 0;
}

static struct column_sink sink_of(const struct export *x)
{
    return (struct column_sink){ write_out, x->out };
}

static struct column describe(const struct export *x, unsigned at, const struct schema_field *group)
{
    static const enum column_type of_bar[] = {
        [BAR_TIME] = COLUMN_TIME,      [BAR_TEXT] = COLUMN_TEXT,  [BAR_PRICE] = COLUMN_DECIMAL,
        [BAR_VOLUME] = COLUMN_DECIMAL, [BAR_COUNT] = COLUMN_LONG, [BAR_STATE] = COLUMN_TEXT
    };
    const sluice_v1_QueryRequest *r = x->request;
    struct column c = { .id = (int32_t)at + 1 };

    if (r->what == sluice_v1_QueryRequest_What_BARS) {
        c.type = of_bar[x->of_bar[at]->kind];
    } else if (export_has_books(r)) {
        c.type = book_columns[at].type;
    } else if (group != NULL) { /* a time and bytes stay the text that names the group */
        c.type = schema_kind_wire(group->kind) == WIRE_LENGTH
                     ? COLUMN_TEXT
                     : schema_column_type(group, COLUMN_FOR_ARROW);
    } else if (rows_are_counts(r)) {
        c.type = at == ROWS_COUNT_EVENTS ? COLUMN_LONG
                 : r->what == sluice_v1_QueryRequest_What_BY_MINUTE || rows_coverage_is_time(at)
                     ? COLUMN_TIME
                     : COLUMN_TEXT;
    } else {
        c = *event_column(at);
    }
    return c;
}

/* name is NULL for the field's own. */
static int add_field(struct export *x, struct column_schema *to, const struct schema_field *f,
                     const char *name)
{
    struct column *c =
        schema_column_make(f, to->nanoseconds ? COLUMN_FOR_ARROW : COLUMN_FOR_PARQUET);

    assert(to->columns < COLUMNS_MAX);
    if (c == NULL)
        return -ENOMEM;
    c->name = name ?: c->name;
    to->column[to->columns] = x->of_field[to->columns] = c;
    to->columns++;
    x->field_vectors += column_vectors(c);
    return 0;
}

/* The usual columns are followed by the messages of the answer's types, and `schema_error`. */
static int describe_all(struct export *x, struct column_schema *to)
{
    const struct rows_columns *chosen = x->chosen;
    int e = 0;

    for (unsigned i = 0; e == 0 && i < chosen->n; i++) {
        if (chosen->field[i] != NULL && !rows_are_counts(x->request)) {
            e = add_field(x, to, chosen->field[i], chosen->name[i]);
            continue;
        }
        x->column[i] = chosen->markout[i].value != MARKOUT_NONE
                           ? export_markouts_column(chosen, i)
                           : describe(x, chosen->at[i], chosen->field[i]);
        x->column[i].name = chosen->name[i];
        to->column[to->columns++] = &x->column[i];
    }
    for (unsigned type = 0; e == 0 && type < SETTINGS_TYPES; type++)
        if (chosen->whole.of[type] != NULL)
            e = add_field(x, to, chosen->whole.of[type]->field, NULL);
    if (to->columns > chosen->n)
        to->column[to->columns++] = event_column(EVENT_COLUMN_SCHEMA_ERROR);
    return e;
}

static int open_batch(struct export *x)
{
    const sluice_v1_QueryRequest *r = x->request;
    const struct export_options *o = &x->options;
    struct column_schema schema = { .decimals = o->has_decimals ? o->decimals : COLUMN_DECIMALS,
                                    .nanoseconds = o->format == EXPORT_ARROW };
    int e;

    (void)bar_columns(r, x->of_bar);
    x->of_prices = column_divisor_of(DECIMAL_SCALE_MAX - schema.decimals);
    if ((e = describe_all(x, &schema)) < 0)
        return e;
    x->rows_unseen = EVENT_BATCH_VECTOR_ROWS;
    while (schema.nanoseconds && x->rows_unseen * x->field_vectors > VALUES_UNSEEN)
        x->rows_unseen /= 2; /* in Arrow, even a null message takes room for its fields */
    if (r->what == sluice_v1_QueryRequest_What_BARS || rows_are_counts(r) || export_has_books(r))
        e = column_batch_init(x->batch = &x->own, &schema);
    else if ((e = event_batch_open(&x->events, &schema, false)) == 0)
        x->batch = event_batch_rows(x->events);
    if (x->events != NULL)
        event_batch_set_reading(x->events, &x->columns.reading);
    if (x->events != NULL && o->columns != NULL)
        event_batch_set_named(x->events);
    return e == 0 && o->format == EXPORT_PARQUET ? parquet_open(&x->parquet, &schema, sink_of(x))
                                                 : e;
}

int export_open(struct export **ret, const struct export_options *options,
                sluice_v1_QueryRequest *request, struct buffer *out, char error[EXPORT_ERROR_BYTES])
{
    struct export *x;
    int e;

    assert(options->decimals <= DECIMAL_SCALE_MAX);
    if (options->has_decimals && options->format == EXPORT_TEXT)
        return text_refuse(
            error, EXPORT_ERROR_BYTES,
            "decimals are for Parquet and Arrow; the other formats have all of them");
    if (options->times != TIME_FORM_SHORT && options->format != EXPORT_TEXT)
        return text_refuse(error, EXPORT_ERROR_BYTES,
                           "times is for JSON and CSV; Parquet and Arrow have a type for times");
    snprintf(error, EXPORT_ERROR_BYTES, "no memory for the answer");
    x = calloc(1, sizeof *x);
    if (x == NULL)
        return -ENOMEM;
    x->options = *options;
    x->request = request;
    x->out = out;
    e = export_columns_find(&x->columns, options, request, error);
    x->columns.chosen.times = options->times;
    x->chosen = &x->columns.chosen;
    if (e == 0 && options->format != EXPORT_TEXT)
        e = open_batch(x);
    else if (e == 0)
        rows_init(&x->text, out, options->text, x->chosen, options->is_array);
    if (e < 0)
        export_close(x);
    else
        *ret = x;
    return e;
}

void export_close(struct export *x)
{
    if (x == NULL)
        return;
    parquet_queue_close(x->queue);
    parquet_close(x->parquet);
    event_batch_close(x->events);
    column_batch_fini(&x->own);
    for (unsigned i = 0; i < COLUMNS_MAX; i++)
        free(x->of_field[i]);
    free(x);
}

const char *export_error(const struct export *x) { return x->error; }

uint64_t export_rounded(const struct export *x) { return x->rounded; }

bool export_has_misfits(const struct export *x)
{
    return x->events != NULL ? event_batch_misfits(x->events) > 0 : x->text.has_misfits;
}

/* Counts and bars have no fields. A book or a latest event is made of several events. */
static bool has_stored_events(const sluice_v1_QueryRequest *r)
{
    return r->what == sluice_v1_QueryRequest_What_EVENTS &&
           (r->market == sluice_v1_QueryRequest_Market_NO_MARKET ||
            r->market == sluice_v1_QueryRequest_Market_WITH_QUOTE);
}

uint32_t export_fields(const struct export *x)
{
    if (!has_stored_events(x->request))
        return 0;
    /* The timestamp tells which trades have a quote. */
    const uint32_t set =
        (x->events != NULL ? event_batch_fields(x->events) : rows_fields(&x->text)) |
        EVENT_TOP_BIT(sluice_v1_Event_timestamp_ns_tag);

    return set == (EVENT_ALL_FIELDS | EVENT_ENRICHMENT) ? 0 : set;
}

/* Do the columns need more of such bodies than vectors have, as text does for a list? */
static bool needs_events(const struct export *x, const struct schema *s)
{
    return s != NULL && ((export_fields(x) ?: UINT32_MAX) & EVENT_BODY) != 0 &&
           (x->events == NULL || !event_batch_takes_bodies(x->events, s));
}

uint32_t export_vector_fields(const struct export *x)
{
    const sluice_v1_QueryRequest *r = x->request;
    const uint32_t fields = export_fields(x) ?: UINT32_MAX;
    const bool can_write = x->events != NULL || (fields & EVENT_ENRICHMENT) == 0;
    const bool is_in_vain = r->types_count == 1 && needs_events(x, schemas_of_type(r->types[0]));

    return has_stored_events(r) && can_write && !is_in_vain ? fields : 0;
}

/* --- batches ---------------------------------------------------------------------------------- */

/* A node with little memory makes smaller batches. */
static uint32_t scaled(uint32_t size) { return budget_is_tight() ? size / 4 : size; }

uint64_t export_memory_bytes(const struct export *x)
{
    if (x->options.format == EXPORT_TEXT)
        return 0;
    return scaled(x->parquet != NULL ? GROUP_PEAK_BYTES : RECORD_PEAK_BYTES) +
           (uint64_t)x->field_vectors * VECTOR_BYTES;
}

int export_begin(struct export *x)
{
    if (x->options.format == EXPORT_TEXT)
        return x->options.is_aligned && export_has_books(x->request)
                   ? export_books_text(&x->text, NULL, true)
                   : rows_head(&x->text);
    return x->options.format == EXPORT_ARROW ? arrow_begin(sink_of(x), &x->batch->schema) : 0;
}

/* Several row groups of a few columns fit into the memory of one, and are encoded in parallel. */
static int write_group(struct export *x)
{
    int e = 0;

    if (x->queue == NULL && parquet_summary(x->parquet)->groups == 0 && !budget_is_tight() &&
        column_batch_bytes(x->batch) < QUEUED_BYTES)
        e = parquet_queue_open(&x->queue, x->parquet, &x->batch->schema);
    if (e < 0)
        return e;
    return x->queue != NULL ? parquet_queue_add(x->queue, x->batch)
                            : parquet_write(x->parquet, x->batch);
}

static int write_if_full(struct export *x)
{
    const bool is_arrow = x->parquet == NULL;
    const uint32_t bytes_max = is_arrow           ? RECORD_BYTES
                               : x->queue != NULL ? QUEUED_BYTES
                                                  : GROUP_BYTES;
    const bool has_grown = x->field_vectors > 0 && event_batch_has_grown(x->events);

    if ((x->batch->rows & (x->rows_unseen - 1)) != 0 && !has_grown)
        return 0;
    if (x->events != NULL)
        event_batch_set_measured(x->events);
    if (x->batch->rows < scaled(is_arrow ? RECORD_ROWS : GROUP_ROWS) &&
        column_batch_bytes(x->batch) < scaled(bytes_max))
        return 0;
    return is_arrow ? arrow_write(sink_of(x), x->batch) : write_group(x);
}

static void add_note(struct export *x, const char *key, uint64_t value)
{
    struct column_notes *notes = &x->notes;

    if (value == 0)
        return;
    assert(notes->n < sizeof notes->at / sizeof *notes->at);
    static_assert(sizeof notes->at / sizeof *notes->at == 8, "each has a text");
    snprintf(x->note_text[notes->n], sizeof *x->note_text, "%" PRIu64, value);
    notes->at[notes->n].key = key;
    notes->at[notes->n].value = x->note_text[notes->n];
    notes->n++;
}

void export_note_end(struct export *x, const sluice_v1_QueryEnd *end)
{
    add_note(x, "sluice.gaps", end->gaps);
    add_note(x, "sluice.withdrawal", end->withdrawal);
    add_note(x, "sluice.withdrawn", end->withdrawn);
    add_note(x, "sluice.other_quotes", end->has_other_quotes);
    add_note(x, "sluice.stale", end->is_stale);
    add_note(x, "sluice.misfits", end->has_misfits || export_has_misfits(x));
}

int export_mark(struct export *x, const char *json)
{
    const struct column_notes mark = { 1, { { "sluice.mark", json } } };

    assert(x->options.format != EXPORT_PARQUET);
    if (x->options.format == EXPORT_ARROW)
        return arrow_write_noted(sink_of(x), x->batch, &mark);
    return write_out(x->out, json, strlen(json)) ?: write_out(x->out, "\n", 1);
}

int export_end(struct export *x, bool is_complete)
{
    const int e = x->queue != NULL ? parquet_queue_flush(x->queue) : 0;

    if (x->options.format == EXPORT_TEXT || (x->parquet != NULL && !is_complete))
        return e;
    if (!is_complete)
        return arrow_write(sink_of(x), x->batch); /* the rows before the error can be used */
    if (x->parquet == NULL)
        return arrow_write_noted(sink_of(x), x->batch, &x->notes) ?: arrow_finish(sink_of(x));
    parquet_set_notes(x->parquet, &x->notes);
    return e ?: parquet_write(x->parquet, x->batch) ?: parquet_finish(x->parquet);
}

/* --- rows ------------------------------------------------------------------------------------- */

static int refuse_rounding(struct export *x)
{
    return text_fail(x->error, sizeof x->error, -ERANGE,
                     "a price or size has more than %u decimals: set `decimals` to %u to get it "
                     "exactly, or to fewer to have it rounded",
                     COLUMN_DECIMALS, DECIMAL_SCALE_MAX);
}

/* `added` is the result of adding n events to the batch. They still lack their markouts. */
static int end_rows(struct export *x, int added, const struct markout *markouts, uint32_t n)
{
    const int of_markouts = added >= 0 && x->chosen->offsets > 0
                                ? export_markouts_put(x->batch, x->chosen, markouts, n)
                                : 0;

    if (added < 0)
        return added;
    added = MAX(added, of_markouts);
    if (added > 0 && !x->options.has_decimals)
        return refuse_rounding(x);
    if (event_batch_lost_value(x->events))
        return text_fail(x->error, sizeof x->error, -ERANGE,
                         "an event has a value that its column cannot hold, such as a sequence "
                         "number of 2^63 or more, or nanoseconds in a list of times: add `raw` to "
                         "`columns`, or use CSV or JSON");
    x->rounded += (unsigned)added;
    return write_if_full(x);
}

int export_event(struct export *x, const struct event_out *event,
                 const char *(*type_name)(unsigned type))
{
    const struct event_out *quote = event->quote;

    x->text.markouts = event->markouts;
    if (x->options.format == EXPORT_TEXT)
        return rows_event(&x->text, event->event, event->event_bytes, event->enrichment,
                          event->enrichment_bytes, quote != NULL ? quote->event : NULL,
                          quote != NULL ? quote->event_bytes : 0, type_name);
    return end_rows(x, event_batch_add(x->events, event, quote, type_name), event->markouts, 1);
}

/* How many rows from `from` on can be added at once? A body that is not ordinary ends them. */
static uint32_t count_usual(const struct export *x, const struct event_vectors *events,
                            uint32_t from)
{
    const uint32_t n = MIN(events->rows - from, x->rows_unseen - x->batch->rows % x->rows_unseen);

    for (uint32_t i = 0; events->schema != NULL && events->rest != NULL && i < n; i++)
        if ((events->rest[from + i] & EVENT_BODY) != 0)
            return i;
    return n;
}

int export_vectors(struct export *x, const struct event_vectors *events)
{
    const bool as_events = needs_events(x, events->schema);
    struct event_out event;
    struct event_vectors named;
    int e = 0;

    if (events->own_name != NULL) { /* the scan follows the schemas that are in force */
        named = *events;
        named.own_name = event_reading_name(&x->columns.reading, events->type, events->own_name);
        events = &named;
    }
    if (x->options.format == EXPORT_TEXT && !as_events)
        return rows_vectors(&x->text, events);
    for (uint32_t from = 0, n; e == 0 && from < events->rows; from += MAX(n, 1)) {
        const struct markout *markouts =
            events->markouts != NULL ? events->markouts + from * x->chosen->offsets : NULL;

        n = as_events ? 0 : count_usual(x, events, from);
        if (n > 0) {
            e = end_rows(x, event_batch_add_vectors(x->events, events, from, n), markouts, n);
        } else if ((e = events->event(events, from, &event)) == 0) {
            event.markouts = markouts;
            e = export_event(x, &event, NULL);
        }
    }
    return e;
}

/* A group by a field has its value as the text of JSON. */
static void put_group_value(struct column_vector *v, uint32_t row, const char *text)
{
    const float single = strtof(text, NULL);
    const double real = strtod(text, NULL);
    int64_t bits = text[0] == '-' ? strtoll(text, NULL, 10) : (int64_t)strtoull(text, NULL, 10);

    if (v->column->type == COLUMN_FLOAT)
        memcpy(&bits, &single, sizeof single);
    if (v->column->type == COLUMN_DOUBLE)
        memcpy(&bits, &real, sizeof real);
    if (v->column->type == COLUMN_TEXT)
        column_put_text(v, row, text, strlen(text));
    else if (v->column->type == COLUMN_BOOL)
        column_put_bool(v, row, text[0] == 't');
    else if (column_width(v->column->type) == 4)
        column_put_int(v, row, (int32_t)bits);
    else
        column_put_long(v, row, bits);
}

int export_count(struct export *x, const sluice_v1_QueryCount *count,
                 const char *(*type_name)(unsigned type))
{
    struct column_batch *b = x->batch;
    char made[ROWS_GROUP_BYTES];
    const char *group;

    if (x->options.format == EXPORT_TEXT)
        return rows_count(&x->text, x->request->what, count, type_name);
    for (struct column_vector *v = b->vector; v < b->vector + b->schema.columns; v++) {
        const unsigned at = x->chosen->at[v - b->vector];

        if (x->chosen->field[v - b->vector] != NULL) {
            if (!count->has_no_value)
                put_group_value(v, b->rows, count->name);
        } else if (v->column->type == COLUMN_LONG) {
            column_put_long(v, b->rows, (int64_t)count->events);
        } else if (v->column->type == COLUMN_TIME) {
            const uint64_t ns = at == ROWS_COUNT_GROUP ? count->minute * 60 * NS_PER_S
                                                       : rows_coverage_ns(count, at);

            if (ns != UINT64_MAX)
                (void)column_put_time(b, v, ns);
        } else {
            group = at == ROWS_COUNT_GROUP
                        ? rows_group(made, x->request->what, count, TIME_FORM_SHORT, type_name)
                        : rows_coverage_text(made, count, at, TIME_FORM_SHORT, type_name);
            if (group[0] != '\0')
                (void)column_put_any_text(v, b->rows, group, strlen(group));
        }
    }
    b->rows++;
    return write_if_full(x);
}

/* Writes the prices behind the vector's values. Returns the number of the first bar that is
 * refused, or n. */
static uint32_t write_prices(struct export *x, struct column_vector *v, const struct bar_column *c,
                             const struct bar_out *bar, uint32_t n)
{
    const bool may_round = c->is_quotient || x->options.has_decimals;
    const struct column_divisor by = x->of_prices;
    const struct bar_column column = *c;
    __int128 *to = (__int128 *)v->values + v->length;

    for (uint32_t i = 0; i < n; i++) {
        const __int128 *price = bar_column_price(&column, &bar[i]);
        bool rounded = false;

        to[i] = price != NULL ? column_divided(*price, &by, &rounded) : 0;
        if (rounded && !may_round) {
            (void)refuse_rounding(x);
            return i;
        }
    }
    return n;
}

/* The same for the volumes. */
static uint32_t write_volumes(struct export *x, struct column_vector *v, const struct bar_out *bar,
                              uint32_t n)
{
    const unsigned decimals = x->batch->schema.decimals;
    __int128 *to = (__int128 *)v->values + v->length;
    char text[DECIMAL_TEXT_BYTES];

    for (uint32_t i = 0; i < n; i++) {
        bool rounded = false;

        if (column_sum(&bar[i].volume, decimals, &to[i], &rounded) < 0) {
            (void)text_fail(x->error, sizeof x->error, -ERANGE,
                            "a bar's volume is %s, and has more than %u digits with %u decimals: "
                            "set `decimals` to fewer",
                            decimal_sum_text(text, &bar[i].volume), COLUMN_PRECISION, decimals);
            return i;
        }
        if (rounded && !x->options.has_decimals) {
            (void)refuse_rounding(x);
            return i;
        }
    }
    return n;
}

/* Adds n bars to a vector. Its decimals are written already. */
static void put_bar_column(const struct column_batch *b, struct column_vector *v,
                           const struct bar_column *c, const struct bar_out *bar, uint32_t n)
{
    const uint32_t row = b->rows;
    int64_t *number = (int64_t *)v->values + row;
    const char *valid_symbol = NULL;

    for (uint32_t i = 0; c->kind == BAR_PRICE && i < n; i++)
        if (bar_column_price(c, &bar[i]) == NULL)
            column_set_null(v, row + i);
    for (uint32_t i = 0; c->kind == BAR_VOLUME && i < n; i++)
        if (!bar[i].has_volume)
            column_set_null(v, row + i);
    for (uint32_t i = 0; c->kind == BAR_COUNT && i < n; i++)
        number[i] = (int64_t)bar[i].trades;
    for (uint32_t i = 0; c->kind == BAR_TIME && i < n; i++) {
        number[i] = (int64_t)(b->schema.nanoseconds ? bar[i].time_ns : bar[i].time_ns / 1000);
        if (number[i] < 0) { /* nanoseconds end in 2262 */
            number[i] = 0;
            column_set_null(v, row + i);
        }
    }
    for (uint32_t i = 0; c->kind == BAR_TEXT && i < n; i++) {
        if (bar[i].symbol == valid_symbol)
            column_put_text(v, row + i, bar[i].symbol, bar[i].symbol_bytes);
        else if (column_put_any_text(v, row + i, bar[i].symbol, bar[i].symbol_bytes))
            valid_symbol = bar[i].symbol;
    }
    for (uint32_t i = 0; c->kind == BAR_STATE && i < n; i++) {
        const char *name = bar_state_name(bar[i].state);

        column_put_text(v, row + i, name, strlen(name));
    }
    if (c->kind != BAR_TEXT && c->kind != BAR_STATE)
        v->length += n;
}

/* Adds the bars in front of the first one that is refused. */
static int put_bars(struct export *x, const struct bar_out *bar, uint32_t n)
{
    struct column_batch *b = x->batch;
    uint32_t good = n;

    for (unsigned i = 0; i < b->schema.columns; i++) {
        const struct bar_column *c = x->of_bar[x->chosen->at[i]];

        if (!column_make_room(&b->vector[i], b->rows, n))
            return -ENOMEM;
        if (c->kind == BAR_PRICE)
            good = write_prices(x, &b->vector[i], c, bar, good);
        else if (c->kind == BAR_VOLUME)
            good = write_volumes(x, &b->vector[i], bar, good);
    }
    for (unsigned i = 0; i < b->schema.columns; i++)
        put_bar_column(b, &b->vector[i], x->of_bar[x->chosen->at[i]], bar, good);
    b->rows += good;
    return good < n ? -ERANGE : write_if_full(x);
}

int export_bars(struct export *x, const struct bar_out *bar, uint32_t n)
{
    int e = 0;

    for (uint32_t from = 0, step = 1; e == 0 && from < n; from += step) {
        if (x->options.format == EXPORT_TEXT) {
            e = rows_bar(&x->text, x->request, &bar[from]);
        } else {
            step = MIN(n - from, x->rows_unseen - x->batch->rows % x->rows_unseen);
            e = put_bars(x, &bar[from], step);
        }
    }
    return e;
}

int export_book(struct export *x, const struct book_out *book)
{
    int e = 0;

    if (x->options.format == EXPORT_TEXT)
        return export_books_text(&x->text, book, x->options.is_aligned);
    for (uint32_t from = 0, to; e == 0 && from < export_books_rows(book); from = to) {
        to = MIN(export_books_rows(book), from + x->rows_unseen - x->batch->rows % x->rows_unseen);
        const bool has_rounded =
            export_books_put(x->batch, x->chosen, &x->of_prices, book, from, to);

        x->rounded += has_rounded;
        e = has_rounded && !x->options.has_decimals ? refuse_rounding(x) : write_if_full(x);
    }
    return e;
}
