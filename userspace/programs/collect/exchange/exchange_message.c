/*
 * exchange_message.c - takes a message through its mapping, and hands each event to its stream.
 * Each message is an input of its own for the mapper, so no id depends on when a connection began.
 */
#include "collect/exchange/exchange.h"

#include <xxhash.h>

#include "base/text.h"
#include "collect/exchange/exchange_derivative.h"
#include "query/index/format/fields.h"
#include "query/market/book_state.h"
#include "query/market/event_list.h"

#define MOMENT_EVENTS_MAX 4096u
#define NOTICE_BYTES_MAX  400u
#define IN_FLIGHT_MS      2000u /* after a subscription, for the changes of the one before it */

struct reading {
    struct exchange *exchange;
    struct exchange_line *line;
    struct json_slice text;
    bool is_answer; /* of the REST API */
    bool has_data;  /* it is about the market, and so neither a reply nor a notice */
    bool has_error; /* it is an error of the exchange */
    bool has_failed;
    bool is_searched;              /* for the names of symbols */
    struct exchange_stream *named; /* the only one that this search has found, or NULL */
};

static struct exchange_stream *stream_find(const struct reading *r, struct value name)
{
    const struct exchange_symbol *symbol = exchange_symbol_find(r->exchange, name.text, name.bytes);

    if (symbol == NULL || symbol->group != r->line->link->group)
        return NULL;
    return &r->line->stream[symbol->slot];
}

/* May the line bring symbols that it does not collect? */
static bool has_strangers(const struct exchange_line *l)
{
    return l->has_strangers || l->channel->keys.whole_market || l->channel->keys.poll != NULL;
}

/* For a record that has given no event. */
static struct exchange_stream *record_stream(const struct reading *r)
{
    return stream_find(r, mapper_member(r->exchange->mapper, r->line->channel->keys.symbol));
}

/* Returns 0 if the record has no such number. */
static uint64_t number_at(const struct reading *r, const char *path)
{
    const struct value v = mapper_member(r->exchange->mapper, path);
    uint64_t n;

    return text_uint64(v.text, v.bytes, &n) == 0 ? n : 0;
}

/* Lets a fault of a book's new subscription count, although the book has failed already. */
static void book_rearm(struct exchange_stream *s)
{
    const struct exchange_keys *k = &s->line->channel->keys;

    if (s->book.state == BOOK_FAILED && k->unsubscribe != NULL && k->snapshot == NULL &&
        !exchange_stream_is_old(s))
        s->book.state = BOOK_NEW;
}

/* A book begins again after a lost message. Any other stream gets a gap and goes on, since a new
 * subscription would only lose more. `why` is NULL unless the message was this stream's. */
static void stream_lose(struct exchange_stream *s, const char *why)
{
    if (s->state != STREAM_ASKED && s->state != STREAM_LIVE)
        return;
    if (!s->range.is_time) { /* the numbers show any loss but one before the first trade */
        exchange_debt_lose(s, why != NULL);
        return;
    }
    if (s->line->channel->kind == CHANNEL_BOOKS) {
        book_rearm(s);
        exchange_book_restart(s, why);
    } else {
        exchange_cover_miss(s);
        exchange_debt_lose(s, why != NULL);
    }
    exchange_cover_skip(s);
    s->has_lost = true;
}

/* Without `only`, it may have been of any symbol. Numbers show by themselves which one it was. */
static void message_lose(struct reading *r, struct exchange_stream *only, const char *why)
{
    const struct exchange_channel *c = r->line->channel;

    feed_lose(r->exchange->feed, "a message of the %s%s%s is unreadable: %s",
              exchange_channel_names[c->kind], only != NULL ? " of " : "",
              only != NULL ? only->symbol->name : "", why);
    r->has_failed = r->has_data = true;
    buffer_reset(&r->exchange->update.parts);
    if (r->is_answer)
        return;
    if (only != NULL) {
        stream_lose(only, "a message is unreadable");
    } else if (!c->keys.numbered || c->kind == CHANNEL_TRADES) {
        EACH_STREAM (s, r->line)
            stream_lose(s, NULL);
    }
}

static bool text_has(const struct reading *r, const char *wanted)
{
    return exchange_text_has(r->text.at, (size_t)(r->text.end - r->text.at), wanted);
}

/* Takes a record that the mapping has refused. A notice or a stranger's record is no loss. */
static void refused_take(struct reading *r, const struct mapped *m)
{
    const struct exchange_keys *k = &r->line->channel->keys;
    const struct value name = mapper_member(r->exchange->mapper, k->symbol);
    struct exchange_stream *s = stream_find(r, name);
    const bool is_foreign = name.bytes > 0 ? has_strangers(r->line) : text_has(r, k->notice_on);

    if (s == NULL && is_foreign)
        return;
    /* With a fault in one member the message is whole, so it has lost no other symbol's name. */
    if (k->symbol == NULL && m->member != NULL && *m->member != '\0') {
        if (!r->is_searched)
            r->named =
                exchange_stream_named(r->line, r->text.at, (size_t)(r->text.end - r->text.at));
        r->is_searched = true;
        s = r->named;
    }
    message_lose(r, s, m->why);
}

static void number_cover(const struct reading *r, struct exchange_stream *s, uint64_t number,
                         uint64_t time_ns)
{
    if (!r->is_answer)
        exchange_fill_note(s, number, time_ns);
    s->range.only_closes = r->is_answer;
    s->range.first = s->range.last = number;
    s->range.from_ns = s->range.to_ns = time_ns;
    feed_cover(r->exchange->feed, &s->range);
}

/* Does each event replace the one before it, as a quote does? */
static bool is_state(enum channel_kind kind)
{
    return kind != CHANNEL_TRADES && kind != CHANNEL_LIQUIDATIONS;
}

static void skipped_take(struct reading *r, const struct mapped *m)
{
    struct exchange *x = r->exchange;
    struct exchange_line *l = r->line;
    const struct exchange_keys *k = &l->channel->keys;
    struct exchange_stream *s = record_stream(r);
    const uint64_t number = s != NULL && !s->range.is_time ? number_at(r, k->number) : 0;

    if (m->is_error) {
        if (r->is_answer)
            feed_error(x->feed, "the exchange says: %s", m->why);
        else if (!r->has_error)
            exchange_reply_take(l, r->text.at, (size_t)(r->text.end - r->text.at), m->why);
        r->has_failed = r->has_error = true;
    } else if (number != 0) {
        number_cover(r, s, number, s->range.to_ns ?: clock_unix_ns());
        r->has_data = true;
    } else if (s != NULL && s->is_confirmed && !r->is_answer &&
               l->channel->kind != CHANNEL_TRADES) {
        /* A ticker without a new value for this channel shows that the subscription lives. So does
         * an ordinary trade, where liquidations come among the trades. */
        exchange_watch_note(s);
        r->has_data |= !text_has(r, k->notice_on);
        if (r->has_data && channel_is_derivative(l->channel->kind) &&
            !exchange_stream_is_ending(s)) {
            s->ticker_ns = x->now_ns;
            s->proven_ns = exchange_line_answered_ns(l);
        }
    }
}

static void book_part_take(struct reading *r, struct exchange_stream *s, const struct mapped *m,
                           uint64_t time_ns)
{
    const struct exchange_keys *k = &r->line->channel->keys;
    struct book_update *u = &r->exchange->update;
    const struct event_out out = { .event = m->event, .event_bytes = (uint32_t)m->bytes };
    const struct value checksum = mapper_member(r->exchange->mapper, k->checksum);
    struct book_event e;

    if (u->parts.bytes == 0 && book_event_read(&e, &out)) {
        u->number = k->numbered ? e.sequence ?: number_at(r, k->number) : 0;
        u->previous = number_at(r, k->previous) ?: (number_at(r, k->first) ?: u->number) - 1;
        u->lacks_sequence = e.sequence == 0;
        u->is_snapshot = e.is_snapshot;
        u->time_ns = time_ns;
        u->link_ns = e.venue_ns ?: time_ns;
        u->has_time = !m->has_arrival_time;
        u->has_checksum = checksum.bytes > 0;
        u->checksum = (uint32_t)strtoll(checksum.text, NULL, 10);
        for (unsigned side = 0; e.is_snapshot && side < BOOK_SIDES; side++)
            u->side[side] = mapper_book_side(r->exchange->mapper, side);
    }
    buffer_put_field(&u->parts, 1, m->event, m->bytes);
    if (m->has_more)
        return;
    if (s->book.state == BOOK_FAILED &&
        (u->is_snapshot || exchange_has_passed(r->exchange, s->asked_ns, IN_FLIGHT_MS)))
        book_rearm(s);
    if (s->book.is_stale && !u->is_snapshot) {
        feed_error(r->exchange->feed, "the book of %s begins again, because it was silent for long",
                   s->symbol->name);
        s->book.is_behind = true;
        exchange_book_restart(s, NULL);
    }
    exchange_book_take(s, u);
    buffer_reset(&u->parts);
}

/* Events without a number may be equal within one timestamp, as when a quote goes back to what it
 * was. Returns how many such came before it. A quote that is only repeated gets the same count, and
 * so does a liquidation whose whole message is repeated byte for byte. */
static uint64_t equals_count(struct reading *r, struct exchange_stream *s, uint64_t hash,
                             uint64_t time_ns)
{
    const bool may_repeat = s->line->channel->kind == CHANNEL_LIQUIDATIONS;
    const struct sighting {
        uint64_t hash, message;
    } now = { hash, may_repeat ? XXH3_64bits(r->text.at, (size_t)(r->text.end - r->text.at)) : 0 };
    const struct sighting *seen = (const void *)s->moment.at;
    const size_t n = time_ns == s->moment_ns ? s->moment.bytes / sizeof now : 0;
    uint64_t count = 0;

    for (size_t i = 0; i < n; i++) {
        if (may_repeat && seen[i].hash == hash && seen[i].message == now.message)
            return count;
        count += seen[i].hash == hash;
    }
    if (n > 0 && seen[n - 1].hash == hash && is_state(s->line->channel->kind))
        return count - 1;
    s->moment_ns = time_ns;
    s->moment.bytes = MIN(n, MOMENT_EVENTS_MAX) * sizeof now;
    buffer_put(&s->moment, &now, sizeof now);
    return count;
}

/* Stores an event that is no book. Returns NULL, or why it is unreadable. */
static const char *tick_store(struct exchange_stream *s, const struct mapped *m,
                              const struct event_edit *edit)
{
    struct exchange *x = s->line->channel->exchange;

    if (!channel_is_derivative(s->line->channel->kind)) {
        exchange_store(s, m->event, m->bytes, edit);
        return NULL;
    }
    const char *why = exchange_derivative_write(&x->event, m->event, m->bytes, s->symbol->suffix,
                                                edit->seed, exchange_rest_contract(s));

    if (why == NULL)
        feed_event(x->feed, x->event.data, x->event.bytes);
    return why;
}

static void tick_take(struct reading *r, struct exchange_stream *s, const struct mapped *m,
                      const struct index_fields *f, uint64_t time_ns)
{
    const struct exchange_rest *rest = &r->exchange->rest;
    const bool is_trade = f->which == sluice_v1_Event_trade_tag;
    const uint64_t number = is_trade ? f->number[sluice_v1_Trade_sequence_tag]
                                     : event_sequence(&(struct event_out){
                                           .event = m->event, .event_bytes = (uint32_t)m->bytes });
    const bool is_fill = r->is_answer && is_trade;
    struct event_edit edit = { 0 };

    if (is_fill && (number < rest->first || number > rest->last))
        return;
    if (number == 0 && m->has_content_id &&
        !(is_trade && f->texts >> sluice_v1_Trade_trade_id_tag & 1)) {
        const uint64_t hash = XXH3_64bits(f->id, f->id_bytes);

        edit.seed = equals_count(r, s, hash, time_ns) * (hash | 1);
    }
    const char *why = tick_store(s, m, &edit);

    if (why != NULL) {
        message_lose(r, s, why);
        return;
    }
    if (channel_is_derivative(r->line->channel->kind) && !s->has_odd_price &&
        exchange_derivative_lacks_price(m->event, m->bytes)) {
        feed_error(r->exchange->feed, "%s has a price of 0 or less, so its base_size is null",
                   s->range.stream);
        s->has_odd_price = true;
    }
    if (!is_fill && !exchange_stream_is_ending(s)) {
        exchange_stream_begin(s);
        s->symbol->event_ns[r->line->channel->kind] = r->exchange->now_ns;
    }
    if (s->range.is_time && exchange_stream_is_ending(s))
        exchange_cover_miss(s); /* a hole follows the event, so it covers no time */
    else if (s->range.is_time)
        exchange_cover_event(s, time_ns, !m->has_arrival_time);
    else if (number != 0)
        number_cover(r, s, number, time_ns);
    else
        feed_error(r->exchange->feed, "a trade of %s has no sequence", s->symbol->name);
    const bool has_range = s->range.is_time ? s->next_ms != 0 : number != 0;

    if (!is_fill && has_range && s->symbol->debt[r->line->channel->kind].state != DEBT_SETTLED)
        exchange_debt_end(s, number, time_ns);
}

/* Takes a funding rate, or a new period for which the exchange does not repeat the rate. */
static void funding_take(struct reading *r, struct exchange_stream *s, struct mapped m,
                         const struct index_fields *f, uint64_t time_ns)
{
    struct buffer *draft = &r->exchange->draft;
    const bool has_same_rate = exchange_funding_complete(draft, &s->rate, m.event, m.bytes);
    const bool lacks_rate = s->rate.bytes == 0;

    if (has_same_rate) {
        m.event = draft->data;
        m.bytes = draft->bytes;
    }
    tick_take(r, s, &m, f, time_ns);
    if (lacks_rate &&
        s->line->socket != NULL) /* a new subscription begins with the rate and the period */
        exchange_stream_resubscribe(s);
}

/* Notes an event's arrival. The first one may only repeat the symbol's state, unless it is a
 * liquidation or a trade without a number. */
static void arrival_note(struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    const uint64_t now_ns = c->exchange->now_ns;

    s->line->events++;
    s->line->event_ns = now_ns;
    if (!s->is_confirmed)
        exchange_reply_confirm(s);
    exchange_watch_note(s);
    exchange_pause_note(s);
    if (s->event_ns != 0 || (!is_state(c->kind) && !c->keys.numbered) ||
        now_ns > s->answered_ns + c->keys.stall_ms * NS_PER_MS)
        s->news_ns = s->news_ns ?: now_ns;
    s->event_ns = now_ns;
}

static void event_take(struct reading *r, const struct mapped *m)
{
    const struct exchange_channel *c = r->line->channel;
    struct exchange_stream *s;
    struct index_fields f;
    uint64_t time_ns;

    r->has_data = true;
    index_fields_read(&f, m->event, m->bytes);
    if (channel_is_derivative(c->kind) ? !exchange_derivative_is_draft(c->kind, m->event)
                                       : f.which != sluice_v1_Event_trade_tag + c->kind)
        return; /* another channel collects it, if any */
    s = stream_find(r, (struct value){ VALUE_TEXT, f.symbol_bytes, (const char *)f.symbol });
    if (c->keys.whole_market && !r->is_answer) {
        r->line->event_ns = r->exchange->now_ns;
        r->line->proven_ns = exchange_line_answered_ns(r->line);
        exchange_link_note(r->line);
    }
    if (s == NULL) {
        if (!has_strangers(r->line))
            feed_lose(r->exchange->feed,
                      "the exchange sends \"%.*s\", which is none of the symbols",
                      (int)f.symbol_bytes, f.symbol);
        return;
    }
    if (!r->is_answer && !m->has_more && !exchange_stream_is_ending(s))
        arrival_note(s);
    if (f.time == NULL || f.id_bytes == 0) {
        message_lose(r, s, "it has no time or no id");
        return;
    }
    memcpy(&time_ns, f.time, sizeof time_ns);
    if (m->is_rounded)
        feed_error(r->exchange->feed, "a price or size in %s is rounded to fit 18 digits",
                   s->range.stream);
    if (c->kind == CHANNEL_FUNDING)
        funding_take(r, s, *m, &f, time_ns);
    else if (c->kind != CHANNEL_BOOKS)
        tick_take(r, s, m, &f, time_ns);
    else if (!exchange_stream_is_ending(s))
        book_part_take(r, s, m, time_ns);
}

static int on_mapped(void *reading, const struct mapped *m)
{
    if (m->kind == MAPPED_SKIPPED)
        skipped_take(reading, m);
    else if (m->why != NULL)
        refused_take(reading, m);
    else if (m->kind == MAPPED_EVENT)
        event_take(reading, m);
    return 0;
}

/* `symbol` is for records that name none, and may be NULL. */
static void reading_run(struct reading *r, const struct mapping *mapping, const char *symbol)
{
    struct exchange *x = r->exchange;
    struct mapping_context context = feed_mapping_context(x->feed);
    struct mapping_fault fault;
    char id[2 * sizeof x->message_id + 1];

    x->message_id[1]++;
    context.id = id;
    context.id_bytes = text_hex_put(id, (const uint8_t *)x->message_id, sizeof x->message_id);
    context.symbol = symbol;
    context.take = on_mapped;
    context.take_arg = r;
    if (channel_is_derivative(r->line->channel->kind))
        context.type_of = exchange_derivative_type_of;
    if (mapper_begin(x->mapper, mapping, &context, &fault) < 0)
        message_lose(r, NULL, fault.sentence);
    else if (mapper_object(x->mapper, r->text.at, (size_t)(r->text.end - r->text.at), NULL, 1) == 0)
        (void)mapper_end(x->mapper);
}

void exchange_message(struct exchange_line *l, const char *text, size_t bytes)
{
    const struct exchange_channel *c = l->channel;
    struct reading r = { c->exchange, l, .text = { text, text + bytes } };

    reading_run(&r, c->mapping, NULL);
    if (r.has_data)
        return;
    const bool announces_end = text_has(&r, c->keys.renew_on);

    if (announces_end)
        l->renew_ns = c->exchange->now_ns;
    if (announces_end || text_has(&r, c->keys.notice_on))
        feed_notice(c->exchange->feed, "%.*s", (int)MIN(bytes, NOTICE_BYTES_MAX), text);
    if (!r.has_error)
        exchange_reply_take(l, text, bytes, NULL);
}

bool exchange_answer(struct exchange_stream *s, const char *text, size_t bytes)
{
    const struct exchange_channel *c = s->line->channel;
    struct reading r = { c->exchange, s->line, { text, text + bytes }, .is_answer = true };
    const bool is_poll = c->keys.poll != NULL;

    if (is_poll) /* the answer stands in for a pong, if its value has no time */
        s->line->pong_unix_ms = clock_unix_ns() / NS_PER_MS;
    reading_run(&r, c->fill_mapping ?: c->mapping, s->symbol->name);
    if (is_poll && (r.has_failed || s->symbol->event_ns[c->kind] != c->exchange->now_ns))
        exchange_poll_fail(s, "the exchange's answer has no readable value");
    else if (is_poll)
        exchange_watch_note(s);
    return !r.has_failed;
}
