/*
 * quick_json.c - see quick_json.h.
 *
 * The members of an event are collected by their number (enum member), wherever they stand, and
 * then written in the order of their fields. The usual spellings of values are read here, and the
 * others by quick_json_rare.c.
 */
#include "import/json/quick_json_private.h"

#include <errno.h>
#include <stdlib.h>

#include "base/decimal.h"
#include "base/json/json_text.h"
#include "base/text.h"
#include "base/utf8.h"
#include "import/event_form_private.h"
#include "import/undefined.h"

#define ENRICHMENT_BYTES_MAX 1024u

int quick_json_open(struct quick_json **ret)
{
    struct quick_json *q = calloc(1, sizeof *q);

    if (q == NULL || (q->spare = calloc(1, sizeof *q->spare)) == NULL) {
        free(q);
        return -ENOMEM;
    }
    quick_names_init(&q->names);
    *ret = q;
    return 0;
}

void quick_json_close(struct quick_json *q)
{
    if (q == NULL)
        return;
    json_tree_fini(&q->extra);
    json_tree_fini(&q->other_tree);
    free(q->spare);
    free(q);
}

void quick_json_source_set(struct quick_json *q, const char *source)
{
    q->source = (struct text){ source, (uint32_t)strlen(source) };
}

/* --- texts ---------------------------------------------------------------------------------- */

static inline char peek(const struct quick_json *q) { return q->at < q->end ? *q->at : '\0'; }

static inline void blanks_skip(struct quick_json *q)
{
    const char *at = q->at;

    while (at < q->end && *at <= ' ' && (*at == ' ' || *at == '\n' || *at == '\r' || *at == '\t'))
        at++;
    q->at = at;
}

static inline bool take(struct quick_json *q, char c)
{
    if (q->at == q->end || *q->at != c)
        return false;
    q->at++;
    return true;
}

static inline bool word_take(struct quick_json *q, const char *word)
{
    const size_t n = strlen(word);

    if ((size_t)(q->end - q->at) < n || memcmp(q->at, word, n) != 0)
        return false;
    q->at += n;
    return true;
}

/* The rest of a string that is not plain ASCII. With escapes, its text is made in q->unescaped. */
static bool any_text_read(struct quick_json *q, struct text *ret)
{
    char *const begin = q->unescaped + q->unescaped_bytes, *to = begin;
    const char *from = q->at, *at;

    for (;; from = at) {
        uint32_t c;

        at = json_text_skip(from, q->end, false);
        if (at == q->end || (*at != '"' && *at != '\\'))
            return false;
        if (*at == '"' && to == begin) {
            *ret = (struct text){ from, (uint32_t)(at - from) };
            break;
        }
        if (at - from + 4 > q->unescaped + sizeof q->unescaped - to)
            return false;
        to = mempcpy(to, from, (size_t)(at - from));
        if (*at == '"') {
            *ret = (struct text){ begin, (uint32_t)(to - begin) };
            q->unescaped_bytes += ret->bytes;
            break;
        }
        if (json_escape_read(&at, q->end, &c) != NULL || c == 0)
            return false;
        to = utf8_put(to, c);
    }
    q->at = at + 1;
    return utf8_valid(ret->at, ret->bytes);
}

static inline bool text_read(struct quick_json *q, struct text *ret)
{
    const char *at;

    if (!take(q, '"'))
        return false;
    at = json_plain_skip(q->at, q->end);
    if (at == q->end || *at != '"')
        return any_text_read(q, ret);
    *ret = (struct text){ q->at, (uint32_t)(at - q->at) };
    q->at = at + 1;
    return true;
}

static bool is_digit(char c) { return c >= '0' && c <= '9'; }

static bool is_of_number(char c)
{
    return is_digit(c) || c == '.' || c == '-' || c == '+' || c == 'e' || c == 'E';
}

/* A string, or what json_tree_read_loose() takes as a number. */
static bool scalar_read(struct quick_json *q, struct text *ret)
{
    const char *const from = q->at;

    if (peek(q) == '"')
        return text_read(q, ret);
    if (!word_take(q, "NaN") && !word_take(q, "Infinity") && !word_take(q, "-Infinity")) {
        if (peek(q) != '-' && !is_digit(peek(q)))
            return false;
        while (is_of_number(peek(q)))
            q->at++;
    }
    *ret = (struct text){ from, (uint32_t)(q->at - from) };
    return true;
}

/* --- numbers -------------------------------------------------------------------------------- */

/* Appends digits to *value, which may wrap. Returns how many there were. */
static inline size_t digits_read(struct quick_json *q, uint64_t *value)
{
    const char *const from = q->at, *at = from;
    uint64_t v = *value;

    for (; at < q->end && is_digit(*at); at++)
        v = 10 * v + (uint64_t)(*at - '0');
    *value = v;
    q->at = at;
    return (size_t)(at - from);
}

static inline bool number_end(struct quick_json *q, bool quoted)
{
    return quoted ? take(q, '"') : peek(q) == ',' || !is_of_number(peek(q));
}

/* The part after the e. */
static bool exponent_read(struct quick_json *q, struct decimal *d)
{
    const bool down = take(q, '-');
    uint64_t exponent = 0;
    int scale;

    if (!down)
        take(q, '+');
    if (digits_read(q, &exponent) - 1 > 2)
        return false;
    scale = d->scale + (down ? (int)exponent : -(int)exponent);
    d->point = true;
    d->scale = (uint8_t)(scale > 0 ? scale : 0);
    return abs(scale) <= (int)DECIMAL_SCALE_MAX &&
           (scale >= 0 ||
            !__builtin_mul_overflow(d->digits, decimal_power((unsigned)-scale), &d->digits));
}

/* At most 18 digits, with or without quotes around them. */
static inline bool plain_decimal_read(struct quick_json *q, struct decimal *d)
{
    const bool quoted = take(q, '"'), negative = take(q, '-');
    uint64_t digits = 0;
    const size_t whole = digits_read(q, &digits);
    const bool point = take(q, '.');
    const size_t decimals = point ? digits_read(q, &digits) : 0;

    *d = (struct decimal){ digits, (uint8_t)decimals, negative, point };
    return whole > 0 && whole + decimals <= 18 && !undefined_may_be(digits) &&
           (!(take(q, 'e') || take(q, 'E')) || exponent_read(q, d)) && number_end(q, quoted);
}

static bool decimal_read(struct quick_json *q, unsigned m, struct decimal *ret)
{
    const char *const from = q->at;
    struct text text;

    if (plain_decimal_read(q, ret) && (!ret->negative || (BIT(m) & PRICES) != 0) &&
        (!q->form->round.on || ret->scale <= q->form->round.decimals))
        return true;
    q->at = from;
    return scalar_read(q, &text) && quick_rare_decimal(q, m, text, ret);
}

static bool plain_whole_read(struct quick_json *q, uint64_t *ret)
{
    const bool quoted = take(q, '"');

    *ret = 0;
    return digits_read(q, ret) - 1 < 19 && number_end(q, quoted);
}

/* A time between 1971 and 2262: a number of the form's unit, or RFC 3339. */
static bool plain_time_read(struct quick_json *q, uint64_t *ret)
{
    const enum form_time_unit unit = q->form->time_unit;
    struct text text;
    bool read;

    if (q->end - q->at > 5 && *q->at == '"' && q->at[5] == '-') {
        read = text_read(q, &text) && text_time(text.at, text.bytes, ret) == 0;
    } else {
        q->unless_printed |= unit != FORM_TIME_NS;
        read = plain_whole_read(q, ret) &&
               (unit == FORM_TIME_NS || form_time_ns(unit, *ret, 0, ret) == 0);
    }
    return read && form_time_is_usual(*ret);
}

static bool plain_side_read(struct quick_json *q, uint64_t *ret)
{
    *ret = word_take(q, "\"buy\"") || word_take(q, "\"BUY\"")     ? sluice_v1_Side_BUY
           : word_take(q, "\"sell\"") || word_take(q, "\"SELL\"") ? sluice_v1_Side_SELL
                                                                  : 0;
    return *ret != 0;
}

/* A whole number, a time or a side. */
static bool number_read(struct quick_json *q, unsigned m, uint64_t *ret)
{
    const char *const from = q->at;
    struct text text;

    if (quick_kind[m] == WHOLE  ? plain_whole_read(q, ret)
        : quick_kind[m] == TIME ? plain_time_read(q, ret)
                                : plain_side_read(q, ret))
        return true;
    q->at = from;
    return scalar_read(q, &text) && quick_rare_number(q, m, text, ret);
}

static bool switch_read(struct quick_json *q, bool *ret)
{
    *ret = word_take(q, "true");
    return *ret || word_take(q, "false");
}

/* A whole number is the text of its digits. The encoded fields are measured when they are
 * decoded. */
static bool field_text_read(struct quick_json *q, unsigned m)
{
    const bool is_encoded = m == ID || m == TRACEPARENT || m == BODY;
    struct text *t = &q->text[m];
    uint64_t value;

    if (peek(q) == '"')
        return text_read(q, t) && (is_encoded || t->bytes <= quick_text_bytes_max[m]);
    q->id_is_number |= m == ID;
    return (!is_encoded || m == ID) && scalar_read(q, t) && t->bytes <= 20 &&
           t->bytes <= quick_text_bytes_max[m] && text_uint64(t->at, t->bytes, &value) == 0;
}

/* --- objects -------------------------------------------------------------------------------- */

/* Reads the opening bracket, and the closing one if nothing is between them. */
static inline bool entries_begin(struct quick_json *q, char begin, char end, bool *ret_more)
{
    if (!take(q, begin))
        return false;
    blanks_skip(q);
    *ret_more = !take(q, end);
    return true;
}

/* Reads what follows a value. */
static inline bool value_end(struct quick_json *q, char end, bool *ret_more)
{
    blanks_skip(q);
    *ret_more = take(q, ',');
    if (!*ret_more)
        return take(q, end);
    blanks_skip(q);
    return true;
}

static inline bool name_read(struct quick_json *q, struct text *ret)
{
    if (!text_read(q, ret))
        return false;
    blanks_skip(q);
    if (!take(q, ':'))
        return false;
    blanks_skip(q);
    return true;
}

static inline unsigned member_of(const struct quick_json *q, struct text name, unsigned places)
{
    /* The name is in the text or in q->unescaped. Only the end of the text can be near. */
    const char *end = q->end - q->at >= 8 ? name.at + 8 : name.at + name.bytes;
    const uint64_t head = quick_name_head(name.at, name.bytes, end);
    const struct quick_name *n =
        &q->names.name[q->names.slot[quick_name_slot(&q->names, head, name.bytes)]];

    if ((n->places & places) == 0 || n->bytes != name.bytes || n->head != head ||
        (name.bytes > sizeof head && memcmp(n->text, name.at, name.bytes) != 0))
        return NO_MEMBER;
    return n->member;
}

static bool level_read(struct quick_json *q, struct level *l)
{
    uint64_t seen = 0, orders = 0;
    bool more, has_price = false;

    *l = (struct level){ 0 };
    if (!entries_begin(q, '{', '}', &more))
        return false;
    while (more) {
        struct text name;
        const unsigned m = name_read(q, &name) ? member_of(q, name, LEVEL) : NO_MEMBER;

        if (m == NO_MEMBER || (seen & BIT(m)) != 0)
            return false;
        seen |= BIT(m);
        if (!word_take(q, "null")) {
            has_price |= m == PRICE;
            if (!(m == ORDERS ? number_read(q, m, &orders)
                              : decimal_read(q, m, m == PRICE ? &l->price : &l->size)))
                return false;
        }
        if (!value_end(q, '}', &more))
            return false;
    }
    q->only_if_printed |= !has_price;
    l->orders = (uint32_t)orders;
    return orders <= UINT32_MAX;
}

static bool levels_read(struct quick_json *q, unsigned side)
{
    bool more;

    if (!entries_begin(q, '[', ']', &more))
        return false;
    while (more) {
        if (q->levels[side] == LEVELS_MAX || !level_read(q, &q->level[side][q->levels[side]++]) ||
            !value_end(q, ']', &more))
            return false;
    }
    return true;
}

/* One whose value is null is kept without a value, so that its name is not taken again. */
static bool attributes_read(struct quick_json *q)
{
    uint64_t names = 0;
    bool more;

    if (!entries_begin(q, '{', '}', &more))
        return false;
    for (; more; q->attributes++) {
        struct text *a = q->attribute[q->attributes];
        uint64_t bit;

        if (q->attributes == ATTRIBUTES_MAX || !name_read(q, &a[0]))
            return false;
        a[1] = (struct text){ 0 };
        if (!(word_take(q, "null") || text_read(q, &a[1])) || !value_end(q, '}', &more) ||
            a[0].bytes > ROOM(sluice_v1_Event_AttributesEntry, key) ||
            a[1].bytes > ROOM(sluice_v1_Event_AttributesEntry, value))
            return false;
        bit = json_name_bit(a[0].at, a[0].bytes);
        for (uint32_t i = 0; (names & bit) != 0 && i < q->attributes; i++) {
            if (q->attribute[i][0].bytes == a[0].bytes &&
                memcmp(q->attribute[i][0].at, a[0].at, a[0].bytes) == 0)
                return false;
        }
        names |= bit;
    }
    return true;
}

/* Any object that json_check() takes. */
static bool object_read(struct quick_json *q, struct json_tree *t, size_t bytes_max,
                        struct text *ret)
{
    const size_t left = (size_t)(q->end - q->at);
    struct text_fault fault;

    if (peek(q) != '{' ||
        json_tree_read_first(t, q->at, left < bytes_max ? left : bytes_max, &fault) < 0)
        return false;
    *ret = (struct text){ q->at, t->node[1].end };
    q->at += ret->bytes;
    return t->depth <= JSON_CHECK_DEPTH_MAX;
}

static inline bool value_read(struct quick_json *q, unsigned m)
{
    bool on;

    switch ((enum kind)quick_kind[m]) {
    case TEXT:
        return field_text_read(q, m);
    case DECIMAL:
        return decimal_read(q, m, &q->decimal[m]);
    case WHOLE:
    case TIME:
    case SIDE:
        return number_read(q, m, &q->number[m]);
    case SWITCH:
        if (!switch_read(q, &on))
            return false;
        q->number[m] = on;
        return true;
    case LEVELS:
        return levels_read(q, m == ASKS);
    }
    return false;
}

/* Notes the member, unless the event has it already. With null for a value, it is not there. */
static inline bool member_note(struct quick_json *q, unsigned m, bool *ret_is_null)
{
    if (m == NO_MEMBER || ((q->seen | q->nulls) & BIT(m)) != 0)
        return false;
    *ret_is_null = word_take(q, "null");
    *(*ret_is_null ? &q->nulls : &q->seen) |= BIT(m);
    return true;
}

/* The members of a detail, in an object of its own. */
static bool detail_read(struct quick_json *q, pb_size_t tag)
{
    bool more, is_null;

    if (q->detail != 0 || !entries_begin(q, '{', '}', &more))
        return false;
    q->detail = tag;
    while (more) {
        struct text name;
        const unsigned m = name_read(q, &name) ? member_of(q, name, NESTED) : NO_MEMBER;

        if (!member_note(q, m, &is_null) || !(is_null || value_read(q, m)) ||
            !value_end(q, '}', &more))
            return false;
    }
    return true;
}

static bool top_value_read(struct quick_json *q, unsigned m)
{
    struct text skipped;
    bool on;

    switch (m) {
    case TYPE:
        return scalar_read(q, &q->text[TYPE]);
    case ATTRIBUTES:
        return attributes_read(q);
    case EXTRA:
        return object_read(q, &q->extra, JSON_CHECK_BYTES_MAX, &q->text[EXTRA]);
    case TRADE:
    case QUOTE:
    case ORDERBOOK:
        return detail_read(q, (pb_size_t)(sluice_v1_Event_trade_tag + m - TRADE));
    case CUSTOM:
        return detail_read(q, sluice_v1_Event_custom_tag);
    case BAR:
        return detail_read(q, sluice_v1_Event_bar_tag);
    case BODY_BASE64:
        return text_read(q, &q->body_base64);
    case ENRICHMENT: /* an escape might put a NUL into a name */
        q->printed = true;
        return object_read(q, &q->other_tree, ENRICHMENT_BYTES_MAX, &skipped) &&
               memchr(skipped.at, '\\', skipped.bytes) == NULL;
    case EXTRA_IS_WHOLE:
        return switch_read(q, &q->is_whole);
    case ENVELOPE:
        return object_read(q, &q->other_tree, JSON_CHECK_BYTES_MAX, &q->envelope);
    case TIMESTAMP_ASSIGNED:
        return switch_read(q, &q->timestamp_assigned);
    default:
        if (m < MEMBERS)
            return value_read(q, m);
        q->printed |= m == INGESTION_ID && peek(q) == '"';
        return switch_read(q, &on) || scalar_read(q, &skipped);
    }
}

/* Any name may have null for a value, once. */
static bool unknown_read(struct quick_json *q, struct text name)
{
    const uint64_t bit = json_name_bit(name.at, name.bytes), before = q->unknown;

    q->unknown |= bit;
    return (before & bit) == 0 && word_take(q, "null");
}

static bool event_read(struct quick_json *q)
{
    bool more, is_null;

    if (!entries_begin(q, '{', '}', &more))
        return false;
    while (more) {
        struct text name;
        unsigned m;

        if (!name_read(q, &name))
            return false;
        m = member_of(q, name, TOP | FLAT);
        q->at_top |= BIT(m);
        q->time_is_in_ns |= m == TIMESTAMP && name.bytes > strlen("timestamp");
        if (!(m == NO_MEMBER ? unknown_read(q, name)
                             : member_note(q, m, &is_null) && (is_null || top_value_read(q, m))) ||
            !value_end(q, '}', &more))
            return false;
    }
    return true;
}

size_t quick_json_read(struct quick_json *q, const struct form *form, const char *text,
                       size_t bytes, const char *id, size_t id_bytes, uint8_t *to, size_t cap,
                       size_t *ret_end)
{
    q->form = form;
    q->at = text;
    q->end = text + bytes;
    q->seen = q->nulls = q->undefined = q->at_top = q->unknown = 0;
    q->type = 0;
    q->detail = 0;
    q->printed = q->unless_printed = q->only_if_printed = q->time_is_in_ns = false;
    q->id_is_number = q->is_whole = q->timestamp_assigned = false;
    q->levels[0] = q->levels[1] = q->attributes = q->unescaped_bytes = 0;
    if (!event_read(q))
        return 0;
    *ret_end = (size_t)(q->at - text);
    return cap < 2 * *ret_end + 256 ? 0 : quick_json_put(q, id, id_bytes, to, cap);
}

struct quick_event quick_json_event(const struct quick_json *q)
{
    return (struct quick_event){
        .id = q->id,
        .id_bytes = q->id_bytes,
        .source = q->text[SOURCE].at,
        .source_bytes = q->text[SOURCE].bytes,
        .timestamp = (q->seen & BIT(TIMESTAMP)) != 0 && q->number[TIMESTAMP] != 0,
        .scaled = q->scaled,
        .uuid = q->uuid,
    };
}
