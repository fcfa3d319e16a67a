/*
 * rows_vectors.c - writes vectors of events as the lines that rows.c makes of events.
 *
 * It first finds the vectors of each column, and makes room for all rows. The loop over the rows
 * then has no call and no check for room, except for a text that needs quotes or escapes, and for
 * a cell without a vector, which rows.c writes from the restored fields.
 */
#include <errno.h>
#include <stdlib.h>

#include "base/digits.h"
#include "event/event_member.h"
#include "event/rows_cell.h"
#include "proto/event.pb.h"

#define INLINE       __attribute__((always_inline)) static inline
#define SECOND_BYTES (sizeof "2026-12-21T14:30:00." - 1)

/* Where a column's values are. */
struct cell {
    enum kind kind;
    const uint64_t *number; /* NULL: no row has a value */
    const uint8_t *const *text;
    uint32_t rest;   /* without a vector: the fields of which a row needs one to have a value */
    bool is_markout; /* the same: its value is in the markouts of the row */
    const uint64_t *scale;
    const uint64_t *pair;             /* if not NULL, a 0 is no value where this is 0, too */
    const uint64_t *quote_time;       /* if not NULL, a row has no value where this is 0 */
    const char *const *words;         /* of a side, or the one name of the type */
    const struct schema_field *field; /* these two: with KIND_FIELD */
    struct body_cell *value;
    /* The text of the last time, up to its decimals. */
    uint64_t second;
    char second_text[TEXT_TIME_BYTES_MAX];
};

static void find_cell(struct cell *c, const struct event_vectors *events, unsigned at)
{
    static const char *const types[] = { "trade", "quote" };
    static const uint64_t none[EVENT_VECTOR_ROWS];
    const struct event_vectors *in = at >= ROWS_OF_QUOTE ? events->quote : events;
    const struct member *m = event_member_at(at % ROWS_OF_QUOTE);
    const bool is_trade = in != NULL && in->type == sluice_v1_EventType_TRADE;
    const bool is_own = in != NULL && in->type >= SETTINGS_CUSTOM_MIN;
    const unsigned number = m->top ?: is_own ? m->custom : is_trade ? m->trade : m->quote;
    const uint32_t detail = is_trade ? sluice_v1_Event_trade_tag : sluice_v1_Event_quote_tag;

    assert(m->enrichment == 0);
    *c = (struct cell){ .kind = m->kind, .second = UINT64_MAX };
    if (in == events && events->rest != NULL)
        c->rest = event_member_fields(at) & EVENT_REST_FIELDS;
    if (in == NULL || number == 0 ||
        ((m->top != 0 || !is_own) && !event_member_has_vector(m, is_trade)))
        return;
    if (m->kind == KIND_TYPE) {
        c->number = none;
        c->words = is_own ? &in->own_name : &types[!is_trade];
    } else {
        c->number = (m->top != 0 ? in->top : in->detail)[number].number;
        c->text = (m->top != 0 ? in->top : in->detail)[number].text;
        c->words = event_member_words(at % ROWS_OF_QUOTE);
        assert(c->number != NULL);
    }
    if (m->kind == KIND_PRICE || m->kind == KIND_SIZE)
        c->scale = in->detail[event_scale_field(detail, m->kind == KIND_PRICE)].number;
    c->pair = m->other != 0 ? in->detail[m->other].number : NULL;
    c->quote_time = in != events ? in->top[sluice_v1_Event_timestamp_ns_tag].number : NULL;
}

/* Checks the values of a schema's field. A row without a value gets a cell without data. */
static int find_values(struct cell *c, const struct event_vectors *events,
                       const struct schema_field *f, bool *has_misfits)
{
    *c = (struct cell){ .kind = KIND_FIELD, .field = f };
    if (f->schema->type != events->type)
        return 0;
    struct body_cell *const value = c->value = malloc(events->rows * sizeof *value);
    const bool is_number = schema_is_number(f);
    bool is_misfit[EVENT_VECTOR_ROWS] = { false };

    if (value == NULL)
        return -ENOMEM;
    events->body(events, f, 0, events->rows, value, is_misfit);
    for (uint32_t i = 0; i < events->rows; i++) {
        if (is_number ? !body_number_fits(f, value[i].number)
                      : !body_check_field(&(struct body_check){ 0 }, f, value[i])) {
            value[i] = (struct body_cell){ 0 };
            is_misfit[i] = true;
        }
    }
    *has_misfits |= memchr(is_misfit, 1, events->rows) != NULL;
    return 0;
}

static size_t room_for(const struct cell *c, uint32_t rows)
{
    size_t text_bytes = 0;

    /* That is also enough for base64. */
    if (c->value != NULL && schema_is_text(c->field))
        for (uint32_t i = 0; i < rows; i++)
            text_bytes += c->value[i].number;

    if (c->number != NULL && (c->kind == KIND_TEXT || c->kind == KIND_ID))
        for (uint32_t i = 0; i < rows; i++)
            text_bytes += c->quote_time == NULL || c->quote_time[i] != 0 ? c->number[i] : 0;
    return rows * ROWS_VALUE_BYTES + ROWS_ESCAPE_BYTES * text_bytes;
}

INLINE bool has_value(const struct cell *c, uint32_t i)
{
    if (c->number == NULL)
        return c->value != NULL && c->value[i].data != NULL;
    if (c->quote_time != NULL && c->quote_time[i] == 0)
        return false;
    if (c->number[i] != 0)
        return c->kind != KIND_SIDE || c->number[i] < _sluice_v1_Side_ARRAYSIZE;
    return c->kind == KIND_TYPE || (c->scale != NULL && (c->pair == NULL || c->pair[i] != 0));
}

/* Copies a text that needs no quotes, guard or escapes in any format, and that is readable as an
 * id. Returns NULL for another text. */
INLINE char *put_plain(char *to, const uint8_t *text, size_t bytes)
{
    if (text[0] < '0' || text[0] == '=' || text[0] == '@')
        return NULL;
    for (size_t at = 0; at < bytes; at += 16) {
        const mask16 c = (mask16)bytes16_load(text + at);
        const unsigned plain = bytes16_first((c < ' ') | (c == '"') | (c == ',') | (c == ':') |
                                             (c == '\\') | (c == 0x7f));

        if (plain < 16 && at + plain < bytes)
            return NULL;
        memcpy(to + at, &c, sizeof c);
    }
    return to + bytes;
}

/* Returns NULL for an id that is too long. */
static char *put_any_text(char *to, const struct rows *r, const struct cell *c, uint32_t i)
{
    char made[EVENT_ID_TEXT_MAX];

    if (c->kind == KIND_TEXT)
        return rows_put_text(to, r, (const char *)c->text[i], c->number[i]);
    const struct value id = event_id_value(made, c->text[i], c->number[i]);

    return id.kind == VALUE_TEXT ? rows_put_text(to, r, id.text, id.bytes) : NULL;
}

INLINE char *put_time(char *to, struct cell *c, uint64_t ns)
{
    const uint32_t decimals = (uint32_t)(ns % NS_PER_S);

    if (ns / NS_PER_S != c->second) {
        c->second = ns / NS_PER_S;
        text_time_put(c->second_text, ns);
    }
    to = mempcpy(to, c->second_text, SECOND_BYTES);
    *to++ = (char)('0' + decimals / DIGITS_EIGHT);
    to = digits_put_eight(to, decimals % DIGITS_EIGHT);
    *to++ = 'Z';
    return to;
}

/* Puts the quotes of JSON around a text that was written at to + is_json. */
INLINE char *quoted(char *to, char *end, bool is_json)
{
    if (is_json)
        *to = *end++ = '"';
    return end;
}

__attribute__((noinline)) static char *put_any_field(char *to, const struct rows *r,
                                                     struct body_node n)
{
    char made[BODY_MADE_BYTES];

    return rows_put_value(to, r, body_value(n, r->columns.times == TIME_FORM_MS, made));
}

INLINE char *put_field(char *to, const struct rows *r, const struct schema_field *f,
                       struct body_cell cell, bool is_json)
{
    char *end;

    if (schema_is_number(f)) {
        const struct value v = body_number_value(f, cell.number, to);

        if (v.kind == VALUE_NUMBER)
            return to + v.bytes;
    } else if (f->kind == SCHEMA_STRING && cell.number > 0 &&
               (end = put_plain(to + is_json, cell.data, cell.number)) != NULL) {
        return quoted(to, end, is_json);
    }
    return put_any_field(to, r, (struct body_node){ f, cell, .is_entry = false });
}

INLINE char *put_value(char *to, const struct rows *r, struct cell *c, uint32_t i, bool is_json)
{
    if (c->kind == KIND_FIELD)
        return put_field(to, r, c->field, c->value[i], is_json);
    const uint64_t n = c->number[i];
    char *end;

    if (c->kind == KIND_PRICE) {
        *to = '-';
        return digits_put_scaled(to + n % 2, n / 2 + n % 2, (unsigned)c->scale[i]); /* zigzag */
    }
    if (c->kind == KIND_SIZE)
        return digits_put_scaled(to, n, (unsigned)c->scale[i]);
    if (c->kind == KIND_TIME)
        return r->columns.times == TIME_FORM_MS ? digits_put_parts(to, n / NS_PER_MS, 0)
                                                : quoted(to, put_time(to + is_json, c, n), is_json);
    if (c->kind == KIND_TEXT || c->kind == KIND_ID) {
        end = put_plain(to + is_json, c->text[i], n);
        return end != NULL ? quoted(to, end, is_json) : put_any_text(to, r, c, i);
    }
    if (c->kind == KIND_COUNT)
        return digits_put_scaled(to, n, 0);
    assert(c->kind == KIND_TYPE || c->kind == KIND_SIDE);
    return quoted(to, stpcpy(to + is_json, c->words[c->kind == KIND_SIDE ? n - 1 : 0]), is_json);
}

/* The rows that are being written. */
struct writing {
    const struct event_vectors *events;
    size_t room; /* for all their cells that have vectors */
    int error;
};

/* The buffer may move. Returns NULL after an error. */
__attribute__((noinline)) static char *put_restored(char *to, struct rows *r, struct writing *w,
                                                    uint32_t i, unsigned column)
{
    const uint32_t fields = event_member_fields(r->columns.at[column]);
    const uint8_t *event;
    const int bytes = w->events->restore(w->events, i, fields, &event);
    struct event_view view;

    r->out->bytes = (size_t)(to - r->out->at);
    w->error = bytes < 0 ? bytes
                         : event_view_init(&view, event, (size_t)bytes, NULL, 0, NULL)
                               ?: rows_add_member(r, &view, column);
    if (w->error == 0 && (to = buffer_room(r->out, w->room)) == NULL)
        w->error = -ENOMEM;
    return w->error == 0 ? to : NULL;
}

/* Each cell ends with a comma, and the row's end replaces the last one. */
INLINE char *put_row(char *to, struct rows *r, struct writing *w, struct cell *cell, uint32_t i,
                     bool is_json)
{
    const unsigned columns = r->columns.n;
    const uint32_t rest = w->events->rest != NULL ? w->events->rest[i] : 0;

    if (is_json) {
        to = rows_put_separator(to, r);
        *to++ = '{';
    }
    const ptrdiff_t begin = to - r->out->at;

    for (unsigned k = 0; to != NULL && k < columns; k++) {
        if (has_value(&cell[k], i)) {
            to = put_value(is_json ? rows_put_key(to, &r->key[k]) : to, r, &cell[k], i, is_json);
            if (to != NULL)
                *to++ = ',';
        } else if ((cell[k].rest & rest) != 0) {
            to = put_restored(to, r, w, i, k);
        } else if (cell[k].is_markout) {
            const char *const before = to;

            to = rows_put_markout(to, r, &w->events->markouts[i * r->columns.offsets], k);
            *to = ',';
            to += !is_json || to > before;
        } else if (!is_json) {
            *to++ = ',';
        }
    }
    if (to == NULL)
        return NULL;
    to -= to > r->out->at + begin;
    if (is_json)
        *to++ = '}';
    else if (to == r->out->at + begin) /* programs skip an empty line */
        to = stpcpy(to, "\"\"");
    *to++ = '\n';
    return to;
}

static int put_rows(struct rows *r, struct cell *cell, const struct event_vectors *events)
{
    const bool is_json = rows_are_json(r);
    const uint32_t rows = events->rows;
    struct writing w = { .events = events };
    char *to;

    for (unsigned k = 0; k < r->columns.n; k++)
        w.room += room_for(&cell[k], rows) + (size_t)rows * r->key[k].bytes;
    to = buffer_room(r->out, w.room);
    if (to == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < rows; i++) {
        const size_t begin = r->out->bytes;

        to = is_json ? put_row(to, r, &w, cell, i, true) : put_row(to, r, &w, cell, i, false);
        r->out->bytes = to != NULL ? (size_t)(to - r->out->at) : begin;
        if (to == NULL)
            return w.error ?: -EBADMSG;
    }
    return 0;
}

int rows_vectors(struct rows *r, const struct event_vectors *events)
{
    struct cell cell[ROWS_COLUMNS_MAX];
    unsigned found = 0;
    int e = 0;

    assert(!r->is_whole && events->rows <= EVENT_VECTOR_ROWS);
    for (; e == 0 && found < r->columns.n; found++) {
        if (r->columns.markout[found].value != MARKOUT_NONE)
            cell[found] = (struct cell){ .is_markout = true };
        else if (r->columns.field[found] != NULL)
            e = find_values(&cell[found], events, r->columns.field[found], &r->has_misfits);
        else
            find_cell(&cell[found], events, r->columns.at[found]);
    }
    e = e ?: put_rows(r, cell, events);
    while (found > 0)
        free(cell[--found].value);
    return e;
}
