/*
 * mapper_event.c - makes an event of the fields that were read: checks its detail, keeps the rest
 * of the record, and gives it an id.
 */
#include <errno.h>
#include <pb_decode.h>
#include <xxhash.h>

#include "base/decimal.h"
#include "base/json/json_check.h"
#include "import/csv/csv_value.h"
#include "import/csv/row_id.h"
#include "import/event_form_private.h"
#include "import/mapping/mapper_private.h"

#define DIGEST_ID_BYTES 24u    /* hexadecimal digits */
#define BOOK_BYTES_MAX  60000u /* that a node takes; the levels alone have fewer */

/* --- the detail ------------------------------------------------------------------------------- */

static int quote_check(struct mapper *x, const struct quick_json *q)
{
    for (unsigned price = BID_PRICE; price <= ASK_PRICE; price += ASK_PRICE - BID_PRICE) {
        if ((q->seen & (BIT(price) | BIT(price + 1))) == BIT(price + 1) &&
            q->decimal[price + 1].digits != 0)
            return mapper_refuse(x, "", "the quote has a size for its %s, and no price",
                                 price == BID_PRICE ? "bid" : "ask");
    }
    return (q->seen & PRICES) != 0 ? 0 : mapper_refuse(x, "", "the quote has no price");
}

/* Has the record a member or column for this field, with or without a value? */
static bool has_place(struct mapper *x, const struct mapping_field *f)
{
    for (const struct mapping_path *p = f->from.at; p != f->from.end; p++) {
        const struct json_node *n = mapper_follow(x, x->scope.record, p);

        if (n != NULL && n != &x->cell[0])
            return true;
    }
    return false;
}

/* Sets both prices of a quote to 0 if its record has both and leaves them empty, which clears the
 * symbol's quote. In a table of no known vendor, such a row may rather be of another type. */
static void empty_quote_take(struct mapper *x, const struct mapping_case *k, struct quick_json *q)
{
    unsigned empty_sides = 0;

    if (x->mapping->stores_invalid || (x->is_table && x->mapping->recognise == NULL))
        return;
    for (uint32_t i = 1; i < k->fields; i++) {
        const struct mapping_field *f = k->field[i];
        const unsigned size = f->member + 1u;

        empty_sides += (f->member == BID_PRICE || f->member == ASK_PRICE) && f->unchanged == 0 &&
                       has_place(x, f) &&
                       ((q->seen & BIT(size)) == 0 || q->decimal[size].digits == 0);
    }
    if (empty_sides < 2)
        return;
    q->decimal[BID_PRICE] = q->decimal[ASK_PRICE] = (struct decimal){ 0 };
    q->seen |= BIT(BID_PRICE) | BIT(ASK_PRICE);
}

static int bar_start_set(struct mapper *x, struct draft *d)
{
    struct quick_json *q = &d->event;
    const uint64_t length_ns = (q->seen & BIT(LENGTH)) != 0
                                   ? form_length_ns(q->text[LENGTH].at, q->text[LENGTH].bytes, 0)
                               : (q->seen & BIT(LENGTH_NS)) != 0 ? q->number[LENGTH_NS]
                                                                 : 0;

    if (length_ns == 0 || d->has_arrival_time)
        return 0;
    q->number[TIMESTAMP] =
        local_bar_start_ns(d->zone, q->number[TIMESTAMP], d->has_only_date, length_ns);
    return q->number[TIMESTAMP] != 0 ? 0 : mapper_refuse(x, "", "the bar would begin before 1970");
}

int mapper_detail_finish(struct mapper *x, struct draft *d)
{
    struct quick_json *q = &d->event;
    const char *fault;

    if (q->detail == sluice_v1_Event_custom_tag && (q->seen & (BIT(SCHEMA) | BIT(BODY))) == 0)
        q->detail = 0;
    if (q->detail == 0 || q->detail == sluice_v1_Event_custom_tag)
        return 0;
    if (q->detail == sluice_v1_Event_trade_tag && (q->seen & (BIT(PRICE) | BIT(CANCELS))) == 0)
        return mapper_refuse(x, "", "the trade has no price");
    if ((q->seen & BIT(CANCELS)) != 0 && (q->seen & BIT(CORRECTS)) != 0)
        return mapper_refuse(x, "", "a trade either cancels or corrects another one");
    if (q->detail == sluice_v1_Event_quote_tag && quote_check(x, q) < 0)
        return -EINVAL;
    if (q->detail == sluice_v1_Event_orderbook_tag && (q->seen & (BIT(BIDS) | BIT(ASKS))) == 0)
        return mapper_refuse(x, "", "the order book has neither bids nor asks");
    if ((d->may_not_fit && x->mapping->rounds &&
         !(mapper_decimals_fit(d, true) && mapper_decimals_fit(d, false))) ||
        !quick_json_scale(q))
        return mapper_refuse(
            x, "", "a price or size is too large for the decimals of the numbers beside it%s",
            mapper_round_advice(x));
    if (q->detail == sluice_v1_Event_bar_tag && mapper_has_bar_ends(x) && bar_start_set(x, d) < 0)
        return -EINVAL;
    fault = q->detail == sluice_v1_Event_bar_tag ? quick_json_bar(q) : NULL;
    return fault != NULL ? mapper_refuse(x, "", "%s", fault) : 0;
}

/* --- the rest --------------------------------------------------------------------------------- */

static bool is_rest(const struct mapper *x, const struct json_node *n)
{
    const struct mapping_paths ignored = x->mapping->ignored;

    for (uint32_t i = 0; i < x->used; i++) {
        if (x->use[i] == n)
            return false;
    }
    for (const struct mapping_path *p = ignored.at; p != ignored.end; p++) {
        if (mapper_has_name(n, p->step))
            return false;
    }
    return true;
}

static bool is_named_by_a_path(const struct mapping *m, const struct json_node *n)
{
    for (const struct mapping_path *p = m->path; p < &m->path[m->paths]; p++) {
        if (p->step < p->end && (mapper_has_name(n, p->step) || strcmp(n->name, p->text) == 0))
            return true;
    }
    return false;
}

static const struct json_node *member_after(const struct mapper *x, const struct json_node *n)
{
    if (!x->is_table)
        return json_node_at(&x->tree, n != NULL ? n->next : x->scope.record->first);
    n = n != NULL ? n + 1 : &x->cell[1];
    return n <= &x->cell[x->columns] ? n : NULL;
}

static int unknown_refuse(struct mapper *x)
{
    for (const struct json_node *n = NULL; (n = member_after(x, n)) != NULL;) {
        if ((!x->is_table || mapper_has_value(n)) && is_rest(x, n) &&
            !is_named_by_a_path(x->mapping, n))
            return mapper_refuse(x, n->name, "is a member that the mapping does not know");
    }
    return 0;
}

/* Writes the members that are kept to x->rest, if there are any. Returns their end, or NULL. */
static char *kept_put(struct mapper *x)
{
    char *at = x->rest;

    if (x->is_table) {
        at = mapper_row_put(x, x->rest, is_rest);
        return at == x->rest + strlen("{}") ? x->rest : at;
    }
    JSON_EACH (n, &x->tree, x->scope.record) {
        if (!is_rest(x, n))
            continue;
        if (n->end - n->at + 2 > (size_t)(x->rest + sizeof x->rest - at))
            return x->rest + sizeof x->rest; /* which is too long for an event */
        *at = at == x->rest ? '{' : ',';
        at = mempcpy(at + 1, x->text + n->at, n->end - n->at);
    }
    if (at > x->rest)
        *at++ = '}';
    return at;
}

/* A member begins with its name, and its value with the brace before its own first member. */
static struct json_slice whole_of(const struct mapper *x)
{
    const struct json_node *n = x->scope.record;
    const char *at;

    if (x->is_table)
        return (struct json_slice){ x->plain, x->plain + x->row.end };
    for (at = x->text + (n->first != 0 ? x->tree.node[n->first].at : n->end - 1); *at != '{';)
        at--;
    return (struct json_slice){ at, x->text + n->end };
}

static int rest_take(struct mapper *x, struct event_extra *extra)
{
    const enum mapping_rest rest = x->mapping->rest;
    char *end = x->rest;

    if (x->scope.record->value.kind != VALUE_OBJECT)
        return rest != MAPPING_WHOLE ? 0 : mapper_refuse(x, "", "an event has to be a JSON object");
    if (rest == MAPPING_REFUSE && unknown_refuse(x) < 0)
        return -EINVAL;
    if (x->draft->joins)
        return 0;
    if (rest == MAPPING_KEEP && (end = kept_put(x)) == NULL)
        return -EINVAL;
    if (end == x->rest && extra->envelope.at != NULL)
        end = mempcpy(end, "{}", 2); /* an envelope needs an object beside it */
    extra->is_whole = rest == MAPPING_WHOLE;
    if (extra->is_whole || end > x->rest)
        extra->json = extra->is_whole ? whole_of(x) : (struct json_slice){ x->rest, end };
    if (extra->json.end - extra->json.at > JSON_CHECK_BYTES_MAX)
        return mapper_refuse(x, "",
                             "the object is longer than an event can be: the setting "
                             "event.bytes_max allows 60000 bytes at most");
    if (extra->json.at != NULL && !x->is_table && x->tree.depth > JSON_CHECK_DEPTH_MAX)
        return mapper_refuse(x, "", "lists and objects are nested more than %u levels deep",
                             JSON_CHECK_DEPTH_MAX);
    return 0;
}

/* --- ids -------------------------------------------------------------------------------------- */

/* Events keep their ids for ever, so the digests here never change. `number` tells apart the
 * events that have the same one. */
static void digest_put(uint8_t to[DIGEST_ID_BYTES], XXH128_hash_t hash, uint32_t number)
{
    XXH128_canonical_t bytes;
    char hex[DIGEST_ID_BYTES + 1];

    XXH128_canonicalFromHash(&bytes, hash);
    if (number > 0)
        XXH128_canonicalFromHash(&bytes, XXH3_128bits_withSeed(&bytes, sizeof bytes, number));
    text_hex_put(hex, bytes.digest, DIGEST_ID_BYTES / 2);
    memcpy(to, hex, DIGEST_ID_BYTES);
}

static bool has_own_id(const struct mapper *x, const struct quick_json *q)
{
    return (q->seen & BIT(ID)) != 0 && !x->context->id_wins;
}

/* Without a time of its own, an equal event of another day would pass for a duplicate. */
static bool has_content_id(const struct mapper *x, const struct draft *d)
{
    return x->mapping->has_content_ids && (d->event.seen & BIT(ID)) == 0 && !x->context->id_wins &&
           !d->has_arrival_time;
}

/* The parts of a book share its id, and the events of one call share the context's. */
static void id_choose(const struct mapper *x, struct draft *d)
{
    const struct mapping_context *c = x->context;
    struct quick_json *q = &d->event;
    const bool is_own = has_own_id(x, q);
    const struct text id = is_own ? q->text[ID] : (struct text){ c->id, (uint32_t)c->id_bytes };
    const uint32_t number = is_own ? d->part : x->events;

    assert(id.bytes <= sizeof q->id);
    q->id_bytes = DIGEST_ID_BYTES;
    if (has_content_id(x, d)) {
        q->id_bytes = x->mapping->has_row_ids ? ROW_ID_BYTES : DIGEST_ID_BYTES;
        return;
    }
    if (number > 0 && id.bytes > 0) {
        digest_put(q->id, XXH3_128bits(id.at, id.bytes), number);
        return;
    }
    q->id_bytes = id.bytes;
    if (id.bytes > 0)
        memcpy(q->id, id.at, id.bytes);
}

/* Gives the prices or the sizes their smallest scale. Returns whether they had another one. */
static bool scale_shorten(struct quick_json *q, unsigned member)
{
    struct decimal *all[QUICK_DECIMALS_MAX];
    const uint64_t scale = (q->seen & BIT(member)) != 0 && q->detail != 0 ? q->number[member] : 0;
    const unsigned n = scale > 0 ? quick_json_decimals(q, member == PRICE_SCALE, all) : 0;
    unsigned zeros = (unsigned)scale;

    for (unsigned i = 0; i < n && zeros > 0; i++) {
        unsigned own = 0;

        for (uint64_t v = all[i]->digits; own < zeros && v % 10 == 0; v /= 10)
            own++;
        zeros = own;
    }
    if (zeros == 0)
        return false;
    for (unsigned i = 0; i < n; i++)
        all[i]->digits /= decimal_power(zeros);
    q->number[member] -= zeros;
    return true;
}

/* Writes the event to x->shortened with its numbers as a spreadsheet saves them, 1.5 for 1.50.
 * Returns its bytes, or 0 if it has them so already. */
static size_t shortened_write(struct mapper *x, struct quick_json *q)
{
    const uint32_t attributes = q->attributes;
    struct text as_written[ATTRIBUTES_MAX];
    bool is_shorter = scale_shorten(q, PRICE_SCALE);
    size_t bytes;

    is_shorter |= scale_shorten(q, SIZE_SCALE);
    if (x->mapping->id_lacks_volume && q->detail == sluice_v1_Event_bar_tag) {
        q->seen &= ~(BIT(VOLUME) | BIT(SIZE_SCALE));
        is_shorter = true;
    }
    for (uint32_t i = 0; i < attributes; i++) {
        struct text *v = &q->attribute[i][1];

        as_written[i] = *v;
        if (memchr(v->at, '.', v->bytes) != NULL)
            *v = mapping_text_plain(*v);
        is_shorter |= v->bytes != as_written[i].bytes;
    }
    bytes = is_shorter ? quick_json_write(q, x->shortened) : 0;
    for (uint32_t i = 0; i < attributes; i++) /* for the next part of a book */
        q->attribute[i][1] = as_written[i];
    return bytes;
}

/* The id that the reader of tables gives to the same event. Returns false if there is none. */
static bool row_id_copy(struct mapper *x, uint8_t to[ROW_ID_BYTES])
{
    sluice_v1_Event *const event = x->row_event;
    char *const text = (char *)(event + 1);
    pb_istream_t in = pb_istream_from_buffer(x->written, x->field_bytes);

    if (!pb_decode(&in, sluice_v1_Event_fields, event))
        return false;
    const size_t bytes = row_id_say(event, !x->mapping->id_lacks_volume, text);

    row_id_put(text, bytes,
               mapper_equal_events_count(x->equal, XXH3_64bits(text, bytes), event->timestamp_ns),
               event);
    memcpy(to, event->id.bytes, ROW_ID_BYTES);
    return true;
}

/* Feeds repeat their last trades after a reconnect. Some write 0 for "no id". */
static bool has_trade_id(const struct quick_json *q)
{
    return (q->seen & BIT(TRADE_ID)) != 0 &&
           (q->text[TRADE_ID].bytes > 1 ||
            (q->text[TRADE_ID].bytes == 1 && *q->text[TRADE_ID].at != '0'));
}

/* The digest is of the type, and of the protobuf between the id and the extra. */
static void content_id_put(struct mapper *x, struct quick_json *q)
{
    const uint32_t source_bytes = q->text[SOURCE].bytes;
    const size_t after = 2 + (source_bytes > 0 ? 2 + source_bytes : 0) + 2 + q->id_bytes;
    uint8_t *const id = x->written + after - q->id_bytes;

    assert(id[-2] >> 3 == sluice_v1_Event_id_tag && id[-1] == q->id_bytes);
    if (x->mapping->has_row_ids && row_id_copy(x, memset(id, '0', ROW_ID_BYTES)))
        return;
    const size_t shorter = shortened_write(x, q);
    const XXH128_hash_t hash =
        shorter > 0 ? XXH3_128bits_withSeed(x->shortened + after, shorter - after, q->type)
                    : XXH3_128bits_withSeed(x->written + after, x->field_bytes - after, q->type);

    digest_put(id, hash,
               has_trade_id(q)
                   ? 0
                   : mapper_equal_events_count(x->equal, hash.low64, q->number[TIMESTAMP]));
}

/* --- the whole -------------------------------------------------------------------------------- */

ssize_t mapper_event_write(struct mapper *x, struct draft *d)
{
    const uint8_t *end;

    id_choose(x, d);
    d->extra.timestamp_assigned = d->has_arrival_time;
    x->field_bytes = quick_json_write(&d->event, x->written);
    end = event_extra_put(x->written + x->field_bytes, x->written + sizeof x->written, &d->extra);
    if (end == NULL || (d->event.detail == sluice_v1_Event_orderbook_tag &&
                        x->mapping->is_extended && end - x->written > BOOK_BYTES_MAX))
        return mapper_refuse(x, "", "the event is too long with the members that are kept");
    return end - x->written;
}

void mapper_event_give(struct mapper *x, struct draft *d, size_t bytes)
{
    unsigned notices = d->notices;

    if (d->event.detail == sluice_v1_Event_bar_tag) {
        notices |= x->swapped_input == x->input ? CSV_NOTICE_SWAPPED : 0;
        if ((d->event.seen & BIT(VOLUME)) == 0 ||
            (d->has_default_volume && d->event.decimal[VOLUME].digits == 0))
            notices |= CSV_NOTICE_EMPTY_VOLUME;
    }
    const bool is_digest = has_content_id(x, d);

    if (is_digest)
        content_id_put(x, &d->event);
    x->events++;
    mapper_give(x, &(struct mapped){ MAPPED_EVENT, d->line, x->written, bytes, d->has_arrival_time,
                                     is_digest, d->has_more, d->is_rounded,
                                     .why = d->is_bare ? x->left_out.sentence : NULL,
                                     .notices = notices });
}

static void context_take(struct mapper *x, struct draft *d)
{
    struct quick_json *q = &d->event;

    if ((q->seen & BIT(SOURCE)) == 0)
        q->text[SOURCE] = x->source;
    if ((q->seen & BIT(SYMBOL)) == 0 && x->context->symbol != NULL) {
        q->text[SYMBOL] = mapping_text(x->context->symbol);
        q->seen |= BIT(SYMBOL);
    }
    d->has_arrival_time = (q->seen & BIT(TIMESTAMP)) == 0;
    if (d->has_arrival_time) {
        x->lacks_time = true;
        d->has_arrival_time = x->newest_ns == 0;
        q->number[TIMESTAMP] = d->has_arrival_time ? x->context->now_ns : x->newest_ns;
    } else if (x->is_recording && q->number[TIMESTAMP] > x->newest_ns) {
        x->newest_ns = q->number[TIMESTAMP];
    }
    q->seen |= BIT(SOURCE) | BIT(TIMESTAMP);
}

static int draft_give(struct mapper *x, struct draft *d)
{
    ssize_t n;

    if (d->event.detail == sluice_v1_Event_orderbook_tag)
        return mapper_book_give(x, d);
    if (mapper_detail_finish(x, d) < 0 || (n = mapper_event_write(x, d)) < 0)
        return -EINVAL;
    mapper_event_give(x, d, (size_t)n);
    return 0;
}

/* A record was refused before all of its fields were read. Later ones may depend on it: it may
 * have been a snapshot, or have had the values that their empty cells stand for. */
static void refused_note(struct mapper *x, const struct mapping_case *k)
{
    const uint64_t wanted = BIT(SOURCE) | BIT(SYMBOL) | BIT(VENUE) | BIT(IS_SNAPSHOT);
    const struct mapping_fault fault = x->fault;
    const struct quick_json *q = &x->draft->event;

    for (uint32_t i = 1; i < k->fields; i++) {
        const struct mapping_field *f = k->field[i];

        if ((f->details == 0 || (f->details & mapper_detail_bit(q)) != 0) &&
            (q->seen & BIT(f->member)) == 0 &&
            ((BIT(f->member) & wanted) != 0 || f->unchanged != 0))
            (void)mapper_field_take(x, x->scope.record, f, NULL);
    }
    x->fault = fault;
    context_take(x, x->draft);
    if (q->detail == sluice_v1_Event_orderbook_tag)
        mapper_book_lose(x, x->draft);
}

static bool is_empty_side(const struct quick_json *q, unsigned price, unsigned size)
{
    const struct decimal *d = &q->decimal[price];

    return (q->seen & BIT(price)) != 0 && (q->seen & BIT(size)) != 0 &&
           q->decimal[size].digits == 0 &&
           (price == PRICE ? d->digits == 0 : d->negative && d->digits == decimal_power(d->scale));
}

static bool has_placeholder(const struct quick_json *q)
{
    return q->detail == sluice_v1_Event_trade_tag
               ? is_empty_side(q, PRICE, SIZE) && (q->seen & (BIT(CANCELS) | BIT(CORRECTS))) == 0
               : q->detail == sluice_v1_Event_quote_tag && (is_empty_side(q, BID_PRICE, BID_SIZE) ||
                                                            is_empty_side(q, ASK_PRICE, ASK_SIZE));
}

/* With `invalid: store`. Market data whose numbers are there, but were not read, gets a type of its
 * own, so that nobody takes it for a trade without a price. */
static void detail_drop(struct draft *d)
{
    static const char *const names[] = { [sluice_v1_EventType_TRADE] = "unread-trade",
                                         [sluice_v1_EventType_QUOTE] = "unread-quote",
                                         [sluice_v1_EventType_ORDERBOOK] = "unread-orderbook",
                                         [sluice_v1_EventType_BAR] = "unread-bar" };
    struct quick_json *q = &d->event;

    d->is_bare = true;
    d->notices &= ~(unsigned)CSV_NOTICE_NO_SIZE;
    q->detail = 0;
    if (q->type > sluice_v1_EventType_BAR)
        return;
    d->notices |= CSV_NOTICE_NO_DETAIL;
    if (d->has_unread_value || (q->seen & PRICES) != 0) {
        d->extra.type = names[q->type];
        d->extra.type_bytes = (uint32_t)strlen(d->extra.type);
        q->type = sluice_v1_EventType_OTHER;
    }
}

static int event_make(struct mapper *x, const struct mapping_case *k, struct draft *d)
{
    if (mapper_fields_take(x, k) < 0 ||
        (x->mapping->rest != MAPPING_DROP || d->extra.envelope.at != NULL ? rest_take(x, &d->extra)
                                                                          : 0) < 0) {
        refused_note(x, k);
        return -EINVAL;
    }
    if (x->scope.item != NULL && mapper_bus_take(x, d) < 0)
        return -EINVAL;
    context_take(x, d);
    if (d->event.detail == sluice_v1_Event_quote_tag && (d->event.seen & PRICES) == 0)
        empty_quote_take(x, k, &d->event);
    if (d->joins)
        return mapper_book_join(x);
    if (x->holds)
        mapper_book_flush(x);
    if (x->mapping->stores_invalid && x->left_out.sentence[0] == '\0' &&
        has_placeholder(&d->event)) {
        mapper_refuse(x, "", "a price of 0 or -1 with the size 0 stands for no price");
        x->left_out = x->fault;
    }
    if (x->left_out.sentence[0] == '\0') {
        const int e = draft_give(x, d);

        if (e == 0 || !x->mapping->stores_invalid)
            return e;
        x->left_out = x->fault;
    }
    detail_drop(d);
    return draft_give(x, d);
}

void mapper_draft_clear(struct mapper *x)
{
    struct draft *d = x->draft;
    struct quick_json *q = &d->event;

    d->may_not_fit = d->is_rounded = false;
    d->needs_order = d->joins = d->is_bare = d->has_default_volume = d->has_unread_value = false;
    d->side[0].levels = d->side[1].levels = d->part = 0;
    d->side[0].left_out = d->side[1].left_out = d->side[0].before_odd = d->side[1].before_odd = 0;
    d->line = x->line;
    d->notices = 0;
    d->zone = NULL;
    d->extra = (struct event_extra){ .envelope = x->context->envelope };
    q->seen = q->detail = 0;
    q->levels[0] = q->levels[1] = q->attributes = x->made_bytes = x->used = 0;
    x->left_out.sentence[0] = '\0';
}

void mapper_event_make(struct mapper *x, const struct mapping_case *k)
{
    mapper_draft_clear(x);
    if (event_make(x, k, x->draft) < 0)
        mapper_give_fault(x, x->line);
}
