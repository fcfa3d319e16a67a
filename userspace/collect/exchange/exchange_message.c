/*
 * exchange_message.c - takes a message through its mapping, and hands each event to its stream.
 * Each message is an input of its own for the mapper, so no id depends on when a connection began.
 */
#include "collect/exchange/exchange.h"

#include <xxhash.h>

#include "base/text.h"
#include "store/index/format/fields.h"
#include "store/market/book_state.h"
#include "store/market/event_list.h"

#define MOMENT_EVENTS_MAX 4096u

struct reading {
    struct exchange *exchange;
    struct exchange_line *line;
    struct json_slice text;
    bool is_answer, has_failed;
};

static int by_name(const void *name, const void *symbol)
{
    const struct value *v = name;
    const size_t bytes = strlen(symbol);

    return memcmp(v->text, symbol, MIN(v->bytes, bytes)) ?: (int)v->bytes - (int)bytes;
}

static struct exchange_stream *stream_find(const struct reading *r, struct value name)
{
    const struct exchange *x = r->exchange;
    const struct exchange_symbol *s = bsearch(&name, x->symbol, x->symbols, sizeof *s, by_name);

    return s != NULL ? &r->line->stream[s - x->symbol] : NULL;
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

/* Without `only`, it may have been of any symbol. Numbers show by themselves which one it was. */
static void message_lose(struct reading *r, const struct exchange_stream *only, const char *why)
{
    const struct exchange_channel *c = r->line->channel;

    feed_lose(r->exchange->feed, "a message of the %s is unreadable: %s",
              exchange_channel_names[c->kind], why);
    r->has_failed = true;
    buffer_reset(&r->exchange->update.parts);
    for (size_t i = 0; !r->is_answer && !c->keys.numbered && i < r->line->answered; i++) {
        struct exchange_stream *s = &r->line->stream[i];

        if (only != NULL && s != only)
            continue;
        if (c->kind == CHANNEL_BOOKS)
            exchange_book_restart(s, only != NULL ? "a message is unreadable" : NULL);
        else
            exchange_cover_miss(s);
        exchange_cover_skip(s);
        r->line->has_lost = true;
    }
}

static void number_cover(const struct reading *r, struct exchange_stream *s, uint64_t number,
                         uint64_t time_ns)
{
    s->range.only_closes = r->is_answer;
    s->range.first = s->range.last = number;
    s->range.from_ns = s->range.to_ns = time_ns;
    feed_cover(r->exchange->feed, &s->range);
}

static void skipped_take(struct reading *r, const struct mapped *m)
{
    struct exchange *x = r->exchange;
    struct exchange_line *l = r->line;
    const struct exchange_keys *k = &l->channel->keys;
    struct exchange_stream *s = record_stream(r);
    const uint64_t number = s != NULL && !s->range.is_time ? number_at(r, k->number) : 0;

    if (m->is_error) {
        feed_error(x->feed, "the exchange says: %s", m->why);
        r->has_failed = true;
        l->has_error |= !r->is_answer;
        if (!r->is_answer)
            l->renew_ns = MIN(l->renew_ns, x->now_ns + EXCHANGE_RETRY_NS);
    } else if (number != 0) {
        number_cover(r, s, number, s->range.to_ns ?: clock_unix_ns());
    } else if (k->renew_on != NULL && memmem(r->text.at, (size_t)(r->text.end - r->text.at),
                                             k->renew_on, strlen(k->renew_on)) != NULL) {
        l->renew_ns = x->now_ns;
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
    }
    buffer_put_field(&u->parts, 1, m->event, m->bytes);
    if (m->has_more)
        return;
    exchange_book_take(s, u);
    buffer_reset(&u->parts);
}

/* Events without a number may be equal within one timestamp, as when a quote goes back to what it
 * was. Returns how many such came before it. A quote that is only repeated gets the same count. */
static uint64_t equals_count(struct exchange_stream *s, uint64_t hash, uint64_t time_ns)
{
    const uint64_t *seen = (const void *)s->moment.at;
    const size_t n = time_ns == s->moment_ns ? s->moment.bytes / sizeof hash : 0;
    uint64_t count = 0;

    for (size_t i = 0; i < n; i++)
        count += seen[i] == hash;
    if (n > 0 && seen[n - 1] == hash && s->line->channel->kind == CHANNEL_QUOTES)
        return count - 1;
    s->moment_ns = time_ns;
    s->moment.bytes = MIN(n, MOMENT_EVENTS_MAX) * sizeof hash;
    buffer_put(&s->moment, &hash, sizeof hash);
    return count;
}

static void tick_take(struct reading *r, struct exchange_stream *s, const struct mapped *m,
                      const struct index_fields *f, uint64_t time_ns)
{
    struct exchange_rest *rest = &r->exchange->rest;
    const bool is_trade = f->which == sluice_v1_Event_trade_tag;
    const uint64_t number = is_trade ? f->number[sluice_v1_Trade_sequence_tag]
                                     : event_sequence(&(struct event_out){
                                           .event = m->event, .event_bytes = (uint32_t)m->bytes });
    struct event_edit edit = { 0 };

    if (r->is_answer && (number < rest->first || number > rest->last))
        return;
    if (number == 0 && m->has_content_id &&
        !(is_trade && f->texts >> sluice_v1_Trade_trade_id_tag & 1)) {
        const uint64_t hash = XXH3_64bits(f->id, f->id_bytes);

        edit.seed = equals_count(s, hash, time_ns) * (hash | 1);
    }
    exchange_store(s, m->event, m->bytes, &edit);
    rest->found += r->is_answer;
    s->is_live |= !r->is_answer;
    s->symbol->event_ns[r->line->channel->kind] = r->exchange->now_ns;
    if (s->range.is_time)
        exchange_cover_event(s, time_ns, !m->has_arrival_time);
    else if (number != 0)
        number_cover(r, s, number, time_ns);
    else
        feed_error(r->exchange->feed, "a trade of %s has no sequence", s->symbol->name);
}

/* A subscription may begin with the symbol's state, except for trades without numbers. */
static void arrival_note(struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    const uint64_t now_ns = c->exchange->now_ns;

    exchange_pause_note(s);
    if (s->event_ns != 0 || (c->kind == CHANNEL_TRADES && !c->keys.numbered) ||
        now_ns > s->answered_ns + c->keys.stall_ms * NS_PER_MS)
        s->news_ns = s->news_ns ?: now_ns;
    s->event_ns = now_ns;
}

static int on_mapped(void *reading, const struct mapped *m)
{
    struct reading *r = reading;
    const enum channel_kind kind = r->line->channel->kind;
    struct exchange_stream *s;
    struct index_fields f;
    uint64_t time_ns;

    if (m->kind == MAPPED_SKIPPED)
        skipped_take(r, m);
    else if (m->why != NULL)
        message_lose(r, record_stream(r), m->why);
    if (m->kind != MAPPED_EVENT || m->why != NULL)
        return 0;
    index_fields_read(&f, m->event, m->bytes);
    if (f.which != sluice_v1_Event_trade_tag + kind)
        return 0; /* another channel collects it, if any */
    s = stream_find(r, (struct value){ VALUE_TEXT, f.symbol_bytes, (const char *)f.symbol });
    if (s != NULL && !r->is_answer && !m->has_more) {
        r->line->events++;
        r->line->event_ns = r->exchange->now_ns;
        arrival_note(s);
    }
    if (s == NULL) {
        feed_lose(r->exchange->feed, "the exchange sends \"%.*s\", which is none of the symbols",
                  (int)f.symbol_bytes, f.symbol);
    } else if (f.time == NULL || f.id_bytes == 0) {
        message_lose(r, s, "it has no time or no id");
    } else {
        memcpy(&time_ns, f.time, sizeof time_ns);
        if (m->is_rounded)
            feed_error(r->exchange->feed, "a price or size in %s is rounded to fit 18 digits",
                       s->range.stream);
        if (kind == CHANNEL_BOOKS)
            book_part_take(r, s, m, time_ns);
        else
            tick_take(r, s, m, &f, time_ns);
    }
    return 0;
}

bool exchange_message(struct exchange_line *l, const char *text, size_t bytes, bool is_answer)
{
    const struct exchange_channel *c = l->channel;
    struct exchange *x = c->exchange;
    struct reading r = { x, l, { text, text + bytes }, .is_answer = is_answer };
    struct mapping_context context = feed_mapping_context(x->feed);
    struct mapping_fault fault;
    char id[2 * sizeof x->message_id + 1];

    x->message_id[1]++;
    context.id = id;
    context.id_bytes = text_hex_put(id, (const uint8_t *)x->message_id, sizeof x->message_id);
    context.symbol = is_answer ? x->symbol[x->rest.symbol].name : NULL;
    context.take = on_mapped;
    context.take_arg = &r;
    if (mapper_begin(x->mapper, is_answer && c->fill_mapping ? c->fill_mapping : c->mapping,
                     &context, &fault) < 0)
        message_lose(&r, NULL, fault.sentence);
    else if (mapper_object(x->mapper, text, bytes, NULL, 1) == 0)
        (void)mapper_end(x->mapper);
    return !r.has_failed;
}
