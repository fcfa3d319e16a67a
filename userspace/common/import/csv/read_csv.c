/*
 * read_csv.c - see read_csv.h.
 */
#include "import/csv/read_csv.h"

#include <assert.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/decimal.h"
#include "base/utf8.h"
#include "import/csv/csv_pieces.h"
#include "import/event_form_private.h"

/* --- rows ----------------------------------------------------------------------------------- */

static bool cell_is_blank(const struct csv_row *row, unsigned i)
{
    const char *text = row->text + row->cell[i].at;

    return (uint8_t)*text <= ' ' && strspn(text, " \t\r") == row->cell[i].bytes;
}

static bool row_is_blank(const struct csv_row *row)
{
    for (unsigned i = 0; i < row->cells; i++)
        if (!cell_is_blank(row, i))
            return false;
    return true;
}

/* Separators at the end of a line make no cells, nor do they have to be there. */
static bool cells_fit(const struct read_csv *r)
{
    unsigned cells = r->row.cells;

    while (cells > r->header.cells && cell_is_blank(&r->row, cells - 1))
        cells--;
    return cells <= r->header.cells && cells >= r->header.cells_min;
}

static inline int column_take(struct read_csv *r, const struct csv_column *c)
{
    const struct csv_cell *cell = &r->row.cell[c->cell];

    if (c->cell >= r->row.cells || cell->bytes == 0)
        return 0;
    const int joined = r->has_parts ? csv_parts_take(r, c) : 0;

    if (joined != 0)
        return joined < 0 ? joined : 0;
    if (r->is_quick && csv_quick_take(&r->values, r->form, c, r->row.text + cell->at, cell->bytes))
        return 0;
    return csv_value_take(&r->values, r->form, c, r->row.text + cell->at, cell->bytes,
                          cell->quoted);
}

static int type_take(struct read_csv *r)
{
    const char *type = r->options.type;
    sluice_v1_Event *event = &r->form->event;
    sluice_v1_EventType own;

    csv_values_begin(&r->values);
    /* An event with the producer's whole object may be of any type. */
    for (unsigned i = 0; r->header.is_export && i < r->header.columns; i++)
        if (r->header.column[i].words == CSV_IS_WHOLE && column_take(r, &r->header.column[i]) < 0)
            return -EINVAL;
    if (r->header.has_type && column_take(r, &r->header.column[0]) < 0)
        return -EINVAL;
    if (!type)
        return 0;
    own = event->type;
    if (own == 0 && r->type != 0) {
        event->type = r->type;
        return 0;
    }
    int rc = form_set(r->form, &form_event.field[0], event, type, strlen(type));

    if (own == 0) {
        r->type = rc == 0 && r->is_quick ? event->type : 0;
        return rc;
    }
    if (rc < 0 || event->type != own)
        r->values.notices |= CSV_NOTICE_OTHER_TYPE;
    event->type = own;
    return 0;
}

/* For lines within quotes: a row has a type, a time or a price, and all of them can be read. */
static bool is_row(void *context)
{
    struct read_csv *r = context;
    bool any;

    if (!cells_fit(r))
        return false;
    any = r->header.has_type && !cell_is_blank(&r->row, r->header.column[0].cell);
    form_reset(r->form);
    if (type_take(r) < 0 || r->form->event.type == 0)
        return false;
    for (unsigned i = r->header.has_type; i < r->header.columns; i++) {
        const struct csv_column *c = &r->header.column[i];
        const struct form_field *field = csv_column_field(c);

        if (c->words == CSV_DAY && column_take(r, c) < 0)
            return false;
        if (!field || (field->kind != FORM_FIXED64 && field->kind != FORM_SINT64) ||
            c->cell >= r->row.cells || cell_is_blank(&r->row, c->cell))
            continue;
        any = true;
        if (column_take(r, c) < 0)
            return false;
    }
    return any;
}

/* Does the row of an export say that its texts have no guard? */
static bool is_verbatim(const struct read_csv *r)
{
    int cell = r->header.verbatim_cell;

    return cell >= 0 && (unsigned)cell < r->row.cells &&
           strcasestr(r->row.text + r->row.cell[cell].at, "true");
}

/* An export has no cell for a quote without a bid and an ask. For a Custom without contents it has
 * a body of two quotes. */
static int export_finish(struct read_csv *r)
{
    struct form *f = r->form;
    pb_size_t tag = form_detail_of_type((unsigned)f->event.type);

    if (tag == sluice_v1_Event_orderbook_tag && !csv_header_has(&r->header, "bids"))
        return form_fail(f, "is an order book, and the table has no column for its levels");
    if (tag == sluice_v1_Event_quote_tag && f->decimals == 0 && !f->extra.is_whole &&
        csv_header_has(&r->header, "bid_price") && csv_header_has(&r->header, "ask_price")) {
        f->event.which_detail = tag;
        f->printed = true;
    }
    for (unsigned i = 0; tag == sluice_v1_Event_custom_tag && i < r->header.columns; i++) {
        const struct csv_column *c = &r->header.column[i];

        /* The quotes count only where not all cells have them. */
        if (c->words == CSV_BODY_TEXT && c->cell < r->row.cells && r->row.cell[c->cell].quoted &&
            !r->row.cell[r->header.column[0].cell].quoted)
            f->event.which_detail = tag;
    }
    return 0;
}

/* In a table of quotes, a row with neither a price nor a size clears the symbol's quote. */
static void empty_quote_take(struct form *f)
{
    for (unsigned i = 0; i < f->decimals; i++) {
        if (!f->decimal[i].undefined && (f->decimal[i].price || f->decimal[i].digits != 0))
            return;
    }
    f->decimals = 0;
    f->event.which_detail = sluice_v1_Event_quote_tag;
    f->printed = true;
}

static void notices_add(struct read_csv *r)
{
    const sluice_v1_Event *e = &r->form->event;
    const sluice_v1_Quote *q = &e->detail.quote;

    if (r->options.symbol && strcmp(r->options.symbol, e->symbol) != 0)
        r->values.notices |= CSV_NOTICE_OTHER_SYMBOL;
    if (e->type == sluice_v1_EventType_TRADE && !r->size[0] && !e->detail.trade.cancels[0])
        r->values.notices |= CSV_NOTICE_NO_SIZE;
    if (e->type == sluice_v1_EventType_QUOTE &&
        ((q->bid_price != 0 && !r->size[1]) || (q->ask_price != 0 && !r->size[2])))
        r->values.notices |= CSV_NOTICE_NO_QUOTE_SIZE;
    if (e->which_detail != sluice_v1_Event_bar_tag)
        return;
    if (r->volume == NULL)
        r->values.notices |= CSV_NOTICE_NO_VOLUME;
    else if (r->volume->cell >= r->row.cells || cell_is_blank(&r->row, r->volume->cell))
        r->values.notices |= CSV_NOTICE_EMPTY_VOLUME;
}

/* --- bars ----------------------------------------------------------------------------------- */

static double cell_number(const struct read_csv *r, unsigned i)
{
    const struct csv_cell *c = &r->row.cell[i];

    return i < r->row.cells ? number_roughly(r->values.numbers, r->row.text + c->at, c->bytes) : 0;
}

static void volume_cell_choose(struct read_csv *r)
{
    const unsigned own = r->options.volume_column - 1, other = r->options.turnover_column - 1;
    const double low = cell_number(r, r->low_cell), high = cell_number(r, r->high_cell);

    r->is_swapped =
        number_is_swapped(cell_number(r, own), cell_number(r, other), low, high, r->is_swapped);
    r->volume->cell = r->is_swapped ? other : own;
    r->values.notices |= r->is_swapped ? CSV_NOTICE_SWAPPED : 0;
}

/* Beside a volume of -1, an average price of -1 is none either. */
static void vwap_mend(const struct read_csv *r, sluice_v1_Bar *b)
{
    if ((r->values.notices & CSV_NOTICE_EMPTY_VOLUME) != 0 &&
        b->vwap == -(int64_t)decimal_power(b->price_scale) && b->vwap < b->low)
        b->vwap = 0;
}

static int bar_start_set(struct read_csv *r)
{
    struct form *f = r->form;
    const char *time = r->time != NULL && r->time->cell < r->row.cells
                           ? r->row.text + r->row.cell[r->time->cell].at
                           : "";
    const uint64_t length_ns =
        f->event.detail.bar.length_ns ?: form_length_ns(f->length, strlen(f->length), 0);
    int32_t day;
    bool unsaid;

    if (f->event.timestamp_ns == 0 || length_ns == 0) /* later checks refuse it */
        return 0;
    const bool is_date =
        !r->header.has_day &&
        local_day_read(r->values.local.order, time, strlen(time), &day, &unsaid) == strlen(time);

    f->event.timestamp_ns = local_bar_start_ns(r->values.local.zone, f->event.timestamp_ns,
                                               is_date || r->time == NULL, length_ns);
    return f->event.timestamp_ns != 0 ? 0 : form_fail(f, "the bar would begin before 1970");
}

/* --- rows that are left out ----------------------------------------------------------------- */

bool read_csv_is_wanted(const struct read_csv *r)
{
    for (unsigned i = 0; i < r->options.onlys; i++) {
        const struct csv_cell *c = &r->row.cell[r->header.only_cell[i]];
        const bool is_there = r->header.only_cell[i] < r->row.cells;

        if (!table_only_takes(&r->options.only[i], is_there ? r->row.text + c->at : "",
                              is_there ? c->bytes : 0))
            return false;
    }
    return true;
}

/* A row whose cells do not fit may have its values in other columns, so it stays a bad row. */
static bool filter_take(struct read_csv *r)
{
    const bool is_left_out = r->options.onlys > 0 && cells_fit(r) && !read_csv_is_wanted(r) &&
                             csv_header_again(&r->header, &r->row, &r->options) != CSV_OTHER_HEADER;

    r->filtered += is_left_out;
    r->rows += is_left_out;
    return is_left_out;
}

size_t read_csv_total_bytes(const char *text, size_t bytes)
{
    const size_t word = strlen(" Total");

    return bytes > word && memcmp(text + bytes - word, " Total", word) == 0 ? bytes - word : 0;
}

static bool has_total(const struct read_csv *r, unsigned cell)
{
    return r->options.is_planned && cell < r->row.cells &&
           read_csv_total_bytes(r->row.text + r->row.cell[cell].at, r->row.cell[cell].bytes) > 0;
}

/* Programs write 0 or -1 for a price that they do not have. Returns true if the event has no other
 * prices. A quote loses such a side. */
static bool placeholders_take(const struct read_csv *r, sluice_v1_Event *e)
{
    const sluice_v1_Trade *t = &e->detail.trade;
    const sluice_v1_Bar *b = &e->detail.bar;
    sluice_v1_Quote *q = &e->detail.quote;

    if (e->which_detail == sluice_v1_Event_trade_tag)
        return t->price == 0 && t->size == 0 && !t->cancels[0] && !t->corrects[0];
    if (e->which_detail == sluice_v1_Event_bar_tag)
        return b->open == 0 && b->high == 0 && b->low == 0 && b->volume == 0;
    if (e->which_detail != sluice_v1_Event_quote_tag || r->size[1] == NULL || r->size[2] == NULL)
        return false;
    const int64_t none = -(int64_t)decimal_power(q->price_scale);
    const bool lacks_bid = q->bid_price == none && q->bid_size == 0;
    const bool lacks_ask = q->ask_price == none && q->ask_size == 0;

    q->bid_price = lacks_bid ? 0 : q->bid_price;
    q->ask_price = lacks_ask ? 0 : q->ask_price;
    return lacks_bid && lacks_ask;
}

/* An empty size among filled ones is unknown, and not 0. */
static int sizes_check(struct read_csv *r)
{
    const sluice_v1_Event *e = &r->form->event;
    const bool is_quote = e->which_detail == sluice_v1_Event_quote_tag;
    const bool has_price[] = { e->which_detail == sluice_v1_Event_trade_tag &&
                                   e->detail.trade.price != 0 && !e->detail.trade.cancels[0],
                               is_quote && e->detail.quote.bid_price > 0,
                               is_quote && e->detail.quote.ask_price > 0 };

    for (unsigned i = 0; i < 3; i++) {
        const struct csv_column *c = r->size[i];

        if (has_price[i] && r->options.needs_size[i] && c != NULL &&
            (c->cell >= r->row.cells || cell_is_blank(&r->row, c->cell)))
            return csv_row_fail(&r->row, ", column %u (%s): is empty, but other rows have a size",
                                c->cell + 1, c->name);
    }
    return 0;
}

/* The sign of a trade's size gives the side, unless a column does. A purchase with a negative size
 * may take back an earlier one. */
static int sign_take(struct read_csv *r)
{
    sluice_v1_Event *e = &r->form->event;

    if (e->which_detail != sluice_v1_Event_trade_tag || r->size[0] == NULL)
        return 0;
    if (r->side == NULL) {
        e->detail.trade.aggressor = r->values.is_sale ? sluice_v1_Side_SELL : sluice_v1_Side_BUY;
        return 0;
    }
    const char *side =
        r->side->cell < r->row.cells ? r->row.text + r->row.cell[r->side->cell].at : "";

    return !r->values.is_sale || table_side_is_sale(side)
               ? 0
               : csv_row_fail(&r->row, ": the size is negative, but the side \"%.40s\" is no sale",
                              side);
}

/* --- events --------------------------------------------------------------------------------- */

/* Sets what the options say for rows that do not say it. */
static int defaults_take(struct read_csv *r)
{
    const struct table_options *o = &r->options;
    struct form *f = r->form;
    const struct form_message *detail = form_detail(f->event.which_detail);
    const struct form_field *length = detail && o->bar_length ? form_find(detail, "length") : NULL;

    if (o->day_is_time && r->values.local.date != NULL &&
        local_time_of_day(&r->values.local, 0, &f->event.timestamp_ns) < 0)
        return form_fail(f, "%s %s", r->values.local.date,
                         strcmp(r->values.local.date, "1970-01-01") <= 0
                             ? "is before 1970, which no event can be"
                             : "has no midnight in its time zone: --time-zone UTC reads it");
    if (length != NULL && f->event.detail.bar.length_ns == 0 &&
        form_set(f, length, &f->event.detail, o->bar_length, strlen(o->bar_length)) < 0)
        return -EINVAL;
    if (o->bar_time == TABLE_BAR_END && f->event.which_detail == sluice_v1_Event_bar_tag &&
        bar_start_set(r) < 0)
        return -EINVAL;
    if (f->event.symbol[0] || !o->symbol)
        return 0;
    return form_set(f, form_find(&form_event, "symbol"), &f->event, o->symbol, strlen(o->symbol));
}

/* Appends the cells of --add-to-symbol. An empty one adds nothing, since a future has no strike. */
static int symbol_extend(struct read_csv *r)
{
    sluice_v1_Event *event = &r->form->event;

    for (unsigned i = 0; i < r->options.symbol_parts && event->symbol[0] != '\0'; i++) {
        const unsigned cell = r->header.symbol_cell[i];
        const char *text = cell < r->row.cells ? r->row.text + r->row.cell[cell].at : "";
        const size_t used = strlen(event->symbol), room = sizeof event->symbol - used;

        text += strspn(text, " \t");
        size_t bytes = strlen(text);

        while (bytes > 0 && (text[bytes - 1] == ' ' || text[bytes - 1] == '\t'))
            bytes--;
        if (bytes == 0)
            continue;
        if (strlen(TABLE_SYMBOL_SEPARATOR) + bytes >= room || !utf8_valid(text, bytes))
            return form_fail(r->form,
                             "with the column %s, the symbol is no UTF-8 text of up to %zu bytes",
                             r->options.symbol_part[i], sizeof event->symbol - 1);
        *(char *)mempcpy(stpcpy(event->symbol + used, TABLE_SYMBOL_SEPARATOR), text, bytes) = '\0';
    }
    return 0;
}

/* Could 1,234.5 without quotes have pushed an empty last cell beyond the header? */
static bool may_split_a_number(const struct read_csv *r)
{
    const struct csv_row *row = &r->row;

    if (row->cells <= r->header.cells || row->lines.in.separator != ',')
        return false;
    for (unsigned i = 0; i + 1 < row->cells; i++) {
        const char *left = row->text + row->cell[i].at, *right = row->text + row->cell[i + 1].at;
        const size_t sign = left[0] == '-', digits = strspn(left + sign, "0123456789");

        if (digits >= 1 && digits <= 3 && sign + digits == row->cell[i].bytes &&
            strspn(right, "0123456789") == 3 && (row->cell[i + 1].bytes == 3 || right[3] == '.') &&
            !row->cell[i].quoted && !row->cell[i + 1].quoted)
            return true;
    }
    return false;
}

int read_csv_row_take(struct read_csv *r)
{
    struct form *f = r->form;
    unsigned i = r->header.has_type;

    if (!cells_fit(r))
        return csv_row_fail(&r->row, ": %u cells, the header has %u", r->row.cells,
                            r->header.cells);
    if (r->row.cells > r->cells_before && r->cells_before > 0 && may_split_a_number(r))
        return csv_row_fail(
            &r->row,
            ": %u cells, the header has %u; a number with a thousands separator needs quotes",
            r->row.cells, r->header.cells);
    r->cells_before = r->row.cells;
    form_reset(f);
    r->values.guarded = r->header.is_export && !is_verbatim(r);
    /* The type first: it says what the other columns mean. */
    if (type_take(r) < 0)
        return r->header.has_type
                   ? csv_row_fail(&r->row, ", column %u (%s): %s", r->header.column[0].cell + 1,
                                  r->header.column[0].name, f->error)
                   : csv_row_fail(&r->row, ": %s", f->error);
    if (r->options.turnover_column > 0 && r->volume != NULL)
        volume_cell_choose(r);
    for (; i < r->header.columns; i++) {
        const struct csv_column *c = &r->header.column[i];

        if (column_take(r, c) < 0)
            return csv_row_fail(&r->row, ", column %u (%s): %s", c->cell + 1, c->name, f->error);
    }
    if (r->options.has_only_quotes && f->event.type == sluice_v1_EventType_QUOTE &&
        r->row.cells >= r->header.cells)
        empty_quote_take(f);
    if (defaults_take(r) < 0 || (r->header.is_export && export_finish(r) < 0) || form_finish(f) < 0)
        return csv_row_fail(&r->row, ": %s", f->error);
    if (r->options.is_planned && !r->header.has_type && placeholders_take(r, &f->event))
        return 1;
    if (sizes_check(r) < 0 || (r->options.signed_sizes && sign_take(r) < 0))
        return -EINVAL;
    if (f->event.which_detail == sluice_v1_Event_bar_tag)
        vwap_mend(r, &f->event.detail.bar);
    notices_add(r);
    if (symbol_extend(r) < 0)
        return csv_row_fail(&r->row, ": %s", f->error);
    return 0;
}

/* Exchanges end their files with a row that says how many there were: END|20261221|1234. 1: it is
 * that one and right, 0: it is another row. */
static int trailer_check(struct read_csv *r)
{
    const struct csv_row *row = &r->row;
    uint64_t date, count;

    if (row->cells < 3 || row->cells != r->header.cells || row->cell[1].bytes != 8 ||
        strcmp(row->text + row->cell[0].at, "END") != 0 ||
        text_uint64(row->text + row->cell[1].at, 8, &date) < 0 ||
        text_uint64(row->text + row->cell[2].at, row->cell[2].bytes, &count) < 0)
        return 0;
    if (count == r->rows) {
        r->rows = 0; /* another table may follow */
        return 1;
    }
    return csv_row_fail(&r->row,
                        ": the table ends with the word that it has %llu rows, and %llu "
                        "are above",
                        (unsigned long long)count, (unsigned long long)r->rows);
}

/* Returns as read_csv_row_take(). Only this thread counts equal rows, and it makes their ids. */
static int event_take(struct read_csv *r)
{
    const struct csv_result *result = csv_pieces_find(r);
    sluice_v1_Event *e = &r->form->event;
    uint64_t before = 0;

    if (result != NULL && result->digest != 0) {
        row_ids_expect(r->ids, csv_result_next(result)->digest, csv_result_next(result)->ns);
        before = row_ids_count(r->ids, result->digest, result->ns);
    }
    if (result != NULL && before == 0) {
        r->values.notices = result->notices;
        r->written = result->bytes;
        memcpy(r->to, result + 1, result->bytes);
        return 0;
    }
    const int rc = read_csv_row_take(r);

    assert(rc == 0 || result == NULL);
    if (before > 0)
        row_id_set(e, !r->ids->lacks_volume, before, r->ids->text);
    else if (rc == 0 && r->ids != NULL && e->id.size == 0)
        row_id_make(r->ids, e);
    return rc;
}

/* --- the whole ------------------------------------------------------------------------------ */

static int ids_init(struct read_csv *r)
{
    r->ids = calloc(1, sizeof(*r->ids));
    if (r->ids == NULL)
        return -ENOMEM;
    r->ids->lacks_volume = r->options.volume_column > 0;
    return row_ids_init(r->ids);
}

static void columns_find(struct read_csv *r)
{
    for (struct csv_column *c = r->header.column; c < r->header.column + r->header.columns; c++) {
        const char *name = csv_column_field(c) != NULL ? csv_column_field(c)->name : "";

        r->volume = strcmp(name, "volume") == 0 ? c : r->volume;
        r->low_cell = strcmp(name, "low") == 0 ? c->cell : r->low_cell;
        r->high_cell = strcmp(name, "high") == 0 ? c->cell : r->high_cell;
        r->time = c->event != NULL && strcmp(name, "timestamp_ns") == 0 ? c : r->time;
        r->symbol = strcmp(name, "symbol") == 0 ? c : r->symbol;
        r->side = strcmp(name, "aggressor") == 0 ? c : r->side;
        r->size[0] = strcmp(name, "size") == 0 ? c : r->size[0];
        r->size[1] = strcmp(name, "bid_size") == 0 ? c : r->size[1];
        r->size[2] = strcmp(name, "ask_size") == 0 ? c : r->size[2];
    }
    for (unsigned i = 0; i < TABLE_PARTS; i++)
        r->has_parts |= r->options.part_column[i] > 0;
}

int read_csv_init(struct read_csv *r, const struct input *in, const struct table_options *options)
{
    memset(r, 0, sizeof(*r));
    if (options)
        r->options = *options;
    int rc = csv_row_init(&r->row, in, r->error, sizeof(r->error));

    if (rc < 0)
        return rc;
    r->row.unended_last |= r->options.unended_last;
    r->values.options = &r->options;
    r->values.numbers = r->options.numbers;
    r->values.local.order = r->options.date_order;
    rc = local_time_open(&r->values.local, r->options.date, r->options.time_zone, r->error,
                         sizeof(r->error));
    if (rc == 0 && r->options.row_ids)
        rc = ids_init(r);
    if (rc == 0)
        rc = csv_header_read(&r->header, &r->row, &r->options);
    r->row.columns = r->header.cells;
    columns_find(r);
    /* An export has no stray quotes, and a body in it may look like a row. */
    r->values.is_export = r->row.keeps_cr = r->header.is_export;
    r->is_quick = !r->header.is_export;
    r->values.has_scales =
        csv_header_has(&r->header, "price_scale") || csv_header_has(&r->header, "size_scale");
    r->row.is_row = r->header.is_export || in->wide != NULL ? NULL : is_row;
    r->row.context = r;
    return rc;
}

void read_csv_fini(struct read_csv *r)
{
    csv_pieces_close(r->pieces);
    r->pieces = NULL;
    csv_header_fini(&r->header);
    local_time_close(&r->values.local);
    if (r->ids)
        row_ids_fini(r->ids);
    free(r->ids);
    r->ids = NULL;
    csv_row_fini(&r->row);
}

/* A row that is there may be one that --only leaves out, so this reads ahead. */
bool read_csv_ready(struct read_csv *r)
{
    while (!r->is_ahead && csv_row_ready(&r->row)) {
        if (r->options.onlys == 0 || r->form == NULL)
            return true;
        r->ahead_rc = csv_row_read(&r->row);
        r->is_ahead = r->ahead_rc <= 0 || !filter_take(r);
    }
    return r->is_ahead;
}

/* A row that is no event. 1: it is a subtotal or the header again, and says nothing. */
static int bad_row(struct read_csv *r)
{
    if (!r->form->ambiguous && csv_row_first_only(&r->row))
        return csv_row_fail(&r->row, ": a quote without its end, in this line or before the next "
                                     "quote, takes lines behind it into this row");
    for (unsigned i = 0; i < r->row.cells; i++) {
        if (has_total(r, i) && (i == 0 || (r->time != NULL && i == r->time->cell))) {
            r->totals++;
            return 1;
        }
    }
    switch (csv_header_again(&r->header, &r->row, &r->options)) {
    case CSV_SAME_HEADER:
        return 1;
    case CSV_OTHER_HEADER:
        csv_row_fail(&r->row, ": another header; what is behind it is another table. Send each "
                              "table by itself");
        return -EILSEQ;
    default:
        return -EINVAL;
    }
}

int read_csv_next(struct read_csv *r, struct form *f)
{
    int rc;

    r->form = f;
    f->text_ids = true;
    r->written = 0;
    do {
        csv_pieces_feed(r);
        rc = r->is_ahead ? r->ahead_rc : csv_row_read(&r->row);
        r->is_ahead = false;
        r->row_line_number = r->row.line_number;
        if (rc <= 0) {
            form_reset(f); /* lines within quotes were tried with it */
            return rc;
        }
        if (row_is_blank(&r->row))
            continue;
        rc = trailer_check(r);
        if (rc != 0)
            continue;
        const bool is_total = r->symbol != NULL && has_total(r, r->symbol->cell);

        r->totals += is_total;
        rc = is_total || filter_take(r);
        if (rc != 0)
            continue;
        const int taken = event_take(r);

        r->filtered += taken > 0;
        rc = taken < 0 ? bad_row(r) : taken;
        r->rows += rc <= 0 || taken > 0;
    } while (rc > 0);
    return rc < 0 ? rc : 1;
}
