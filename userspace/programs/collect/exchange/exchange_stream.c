/*
 * exchange_stream.c - gives the events and the coverage of one symbol to the feed.
 *
 * A connection may be any time behind, and our clock may be wrong. So a stream without numbers is
 * covered by the exchange's times. If it has none, it is covered from the arrival of its first
 * event to the sending of the last ping whose answer an event has followed. Neither the answer
 * nor another symbol's event shows that the subscription is alive, so quiet time is covered
 * only in the cases that docs/design/collect.md lists under "Quiet time".
 */
#include "collect/exchange/exchange.h"

#include <xxhash.h>

#include "base/protobuf/wire.h"
#include "base/text.h"
#include "query/index/format/fields.h"

#define ID_BYTES         24u
#define AHEAD_MS         1000u /* a time further ahead of our clock needs the next to confirm it */
#define ABSURD_MS        (30 * 86400000ull) /* a time so far from our clock proves nothing */
#define PAUSE_EVENTS     1024u              /* after about so many, a long pause is forgotten */
#define PAUSE_QUIETS_MAX 6u

#define QUIET_MS_MIN     5000u /* a shorter silence beside a gap stays a part of the gap */
#define MARGIN_MS        2000u /* an exchange may send an event so long after its time */
#define WAIT_PARTS       4u /* a stream is watched for this part of the wait for its first event, */
#define THIN_SAMPLES_MAX 2u /* and is thin if it has at most so many further samples */

int exchange_stream_name(char ret[FEED_NAME_BYTES], const struct exchange_channel *c,
                         const struct exchange_symbol *symbol)
{
    return snprintf(ret, FEED_NAME_BYTES, "%s/%s%s/%s", feed_source(c->exchange->feed),
                    symbol->name, symbol->suffix, exchange_channel_names[c->kind]);
}

static bool has_field(struct wire w, uint32_t wanted)
{
    uint32_t field = 0;
    unsigned type;

    while (field != wanted && wire_tag(&w, &field, &type) && wire_skip(&w, type))
        continue;
    return field == wanted;
}

static void attribute_put(struct buffer *to, const char *key, uint64_t value)
{
    char number[20];
    const size_t digits = (size_t)(text_uint64_put(number, value) - number);

    buffer_put_field(to, sluice_v1_Event_attributes_tag, NULL, 2 + strlen(key) + 2 + digits);
    buffer_put_field(to, sluice_v1_Event_AttributesEntry_key_tag, key, strlen(key));
    buffer_put_field(to, sluice_v1_Event_AttributesEntry_value_tag, number, digits);
}

static void detail_put(struct buffer *to, const struct index_fields *f, uint64_t time_ns,
                       const struct event_edit *edit)
{
    const unsigned venue_time = sluice_v1_OrderBook_venue_timestamp_ns_tag;
    uint8_t more[32],
        *end = wire_put_number(more, sluice_v1_OrderBook_sequence_tag, edit->sequence);

    if (edit->keeps_time && !has_field(wire_init(f->detail, f->detail_bytes), venue_time))
        end = wire_put_fixed64(end, venue_time, time_ns);
    buffer_put_field(to, f->which, NULL, f->detail_bytes + (size_t)(end - more));
    buffer_put(to, f->detail, f->detail_bytes);
    buffer_put(to, more, (size_t)(end - more));
    if (edit->previous != 0)
        attribute_put(to, "previous_sequence", edit->previous);
    if (edit->provisional != 0)
        attribute_put(to, "provisional_snapshot", edit->provisional);
}

/* A mapper writes the id, the time, the symbol and the detail in this order. A suffix alone leaves
 * the id as it is, as in `sluice send`. Collectors of different releases run side by side, so the
 * digest never changes. */
void exchange_store(struct exchange_stream *s, const uint8_t *event, size_t bytes,
                    const struct event_edit *edit)
{
    struct exchange *x = s->line->channel->exchange;
    const bool is_edited = (edit->seed | edit->time_ns | edit->sequence | edit->previous |
                            edit->previous_ns | edit->provisional) != 0;
    struct buffer *to = &x->event;
    struct index_fields f;
    XXH128_canonical_t digest;
    static const uint8_t no_id[ID_BYTES];
    uint8_t time[9] = { sluice_v1_Event_timestamp_ns_tag << 3 | WIRE_FIXED64 };
    uint64_t time_ns;

    if (!is_edited && *s->symbol->suffix == '\0') {
        feed_event(x->feed, event, bytes);
        return;
    }
    index_fields_read(&f, event, bytes);
    assert(f.id_bytes > 0 && f.time != NULL && f.detail > f.time);
    memcpy(&time_ns, f.time, sizeof time_ns);
    memcpy(time + 1, edit->time_ns != 0 ? &edit->time_ns : &time_ns, sizeof time_ns);
    buffer_reset(to);
    buffer_put(to, event, (size_t)(f.id - 2 - event));
    buffer_put_field(to, sluice_v1_Event_id_tag, is_edited ? no_id : f.id,
                     is_edited ? ID_BYTES : f.id_bytes);
    const size_t after = to->bytes;

    buffer_put(to, time, sizeof time);
    buffer_put_field(to, sluice_v1_Event_symbol_tag, NULL,
                     f.symbol_bytes + strlen(s->symbol->suffix));
    buffer_put(to, f.symbol, f.symbol_bytes);
    buffer_put_text(to, s->symbol->suffix);
    detail_put(to, &f, time_ns, edit);
    buffer_put(to, f.detail + f.detail_bytes, bytes - f.detail_bytes - (size_t)(f.detail - event));
    if (is_edited && !to->failed) {
        XXH128_canonicalFromHash(
            &digest, XXH3_128bits_withSeed(to->at + after, to->bytes - after, edit->seed));
        text_hex_put(to->at + after - ID_BYTES, digest.digest, ID_BYTES / 2);
    }
    /* It is no part of the id, since it differs on a connection that has missed a change. */
    if (edit->previous_ns != 0)
        attribute_put(to, "previous_timestamp", edit->previous_ns);
    /* Without memory it is a piece that the node refuses, which leaves a gap. */
    feed_event(x->feed, to->failed ? event : to->data, to->failed ? 2 : to->bytes);
}

void exchange_pause_note(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    const uint64_t since_ns = MAX(s->event_ns, s->asked_ns);
    const uint64_t silent_ns = since_ns != 0 ? c->exchange->now_ns - since_ns : 0;
    uint64_t *pause_ns = &s->symbol->pause_ns[c->kind];

    *pause_ns = MAX(*pause_ns - *pause_ns / PAUSE_EVENTS,
                    MIN(silent_ns, PAUSE_QUIETS_MAX * c->keys.quiet_ms * NS_PER_MS));
}

/* Is the old connection of a renewal still responsible for the stream's coverage? */
static bool is_quiet_successor(const struct exchange_stream *s)
{
    return s->line->link->old != NULL && !exchange_stream_is_old(s) && s->news_ns == 0;
}

void exchange_cover_time(struct exchange_stream *s, uint64_t until_ms)
{
    const struct exchange_channel *c = s->line->channel;
    struct feed_range *r = &s->range;
    const bool is_folding = s->book.provisionals > 0 && s->book.held_ns != 0;

    if (!r->is_time || !exchange_stream_is_live(s) || s->next_ms == 0 || is_folding)
        return;
    /* A range that only closes has not advanced, so the next one begins with the same event. With a
     * later one, a gap before the book's snapshot would seem to end after it. */
    if (!r->only_closes || r->to_ns == 0)
        r->from_ns = r->to_ns ?: s->book.time_ns;
    /* A quiet successor opens no gap, as the old connection may yet show that there is none. */
    r->only_closes = is_quiet_successor(s);
    /* The last millisecond may get further events, so the next range has it again. */
    assert(s->next_ms >= r->last); /* S5 */
    r->first = s->next_ms;
    r->last = s->next_ms = MAX(s->next_ms, r->only_closes ? 0 : until_ms);
    r->to_ns = s->book.time_ns;
    feed_cover(c->exchange->feed, r);
}

static void clock_blame(const struct exchange_line *l)
{
    feed_error(l->channel->exchange->feed,
               "times that are 30 days off cannot show gaps: check this machine's clock");
}

void exchange_clock_tend(struct exchange_line *l)
{
    const struct exchange_channel *c = l->channel;

    if (l->odd_time_ns == 0 ||
        !exchange_has_passed(c->exchange, l->odd_time_ns, c->keys.overlap_ms))
        return;
    if (!l->has_times)
        clock_blame(l);
    l->odd_time_ns = 0;
}

/* May the stream's subscription work without bringing an event? */
static bool may_be_quiet(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;

    return s->range.is_time && c->kind != CHANNEL_BOOKS &&
           (c->keys.sparse || c->kind == CHANNEL_TRADES || c->kind == CHANNEL_QUOTES);
}

/* Takes the first event of a subscription. The stream's pace then decides on the time before it. */
static void wait_end(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    struct stream_wait *w = &s->symbol->wait[c->kind];
    const uint64_t from_ns = s->inherited_ns ?: s->answered_ns, now_ns = c->exchange->now_ns;

    if (may_be_quiet(s) && !s->has_lost && from_ns != 0 && w->due_ns == 0 &&
        exchange_has_passed(c->exchange, from_ns, QUIET_MS_MIN))
        *w = (struct stream_wait){ .from_ns = from_ns,
                                   .due_ns = now_ns + (now_ns - from_ns) / WAIT_PARTS,
                                   .end_ms = s->next_ms,
                                   .sample_ns = now_ns };
}

static void wait_count(struct stream_wait *w, uint64_t now_ns)
{
    if (w->due_ns == 0 || now_ns < w->sample_ns + EXCHANGE_TURN_NS)
        return;
    w->samples++;
    w->sample_ns = now_ns;
}

void exchange_cover_event(struct exchange_stream *s, uint64_t time_ns, bool has_time)
{
    struct exchange_line *l = s->line;
    const uint64_t ms = time_ns / NS_PER_MS, clock_ms = clock_unix_ns() / NS_PER_MS;
    const bool is_sane = ms + ABSURD_MS > clock_ms && ms < clock_ms + ABSURD_MS;
    uint64_t until_ms = l->has_times ? 0 : l->pong_unix_ms;

    assert(exchange_stream_is_live(s)); /* S3 */
    /* A subscription may begin with a dormant symbol's last events, which may have any age. */
    if (!is_sane &&
        exchange_has_passed(l->channel->exchange, s->asked_ns, l->channel->keys.stall_ms))
        clock_blame(l);
    else if (!is_sane)
        l->odd_time_ns = l->odd_time_ns ?: l->channel->exchange->now_ns;
    if (has_time && is_sane) {
        until_ms = ms <= clock_ms + AHEAD_MS ? ms : MIN(ms, s->event_ms);
        l->has_times = true;
        l->offset_ns = MAX(l->offset_ns, time_ns - l->channel->exchange->now_ns);
        s->event_ms = ms;
    }
    if (s->next_ms == 0 && is_sane) {
        s->next_ms = MAX(s->range.last + 2, ms);
        if (s->range.last == 0)
            wait_end(s);
    }
    wait_count(&s->symbol->wait[l->channel->kind], l->channel->exchange->now_ns);
    s->first_ms = s->first_ms != 0 ? s->first_ms : s->next_ms;
    exchange_cover_time(s, until_ms);
    s->symbol->covered_ms[l->channel->kind] = s->next_ms;
    s->symbol->event_ns[l->channel->kind] = l->channel->exchange->now_ns;
}

void exchange_cover_miss(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    struct feed_range r = s->range;

    r.is_missing = true;
    r.only_closes = false;
    r.first = s->symbol->covered_ms[c->kind] + 1;
    r.last = r.first + (c->exchange->now_ns - s->symbol->event_ns[c->kind]) / NS_PER_MS;
    if (r.first > 1)
        feed_cover(c->exchange->feed, &r);
}

void exchange_cover_skip(struct exchange_stream *s)
{
    s->next_ms = 0;
    s->range.to_ns = 0;
    buffer_reset(&s->rate);
}

/* --- quiet time ------------------------------------------------------------------------------- */

/* Converts the monotonic start of a quiet time to Unix milliseconds. Of our clock and the one that
 * the line's events show, the later one counts, so a wrong clock only widens a gap. */
static uint64_t quiet_first_ms(const struct exchange_line *l, uint64_t ns)
{
    const uint64_t own_ns = exchange_to_unix_ns(l->channel->exchange, ns);

    return MAX(own_ns, ns + l->offset_ns) / NS_PER_MS + MARGIN_MS;
}

/* Converts the monotonic end of a quiet time to Unix milliseconds, by the earlier clock. */
static uint64_t quiet_last_ms(const struct exchange_line *l, uint64_t ns)
{
    const uint64_t own_ns = exchange_to_unix_ns(l->channel->exchange, ns);
    const uint64_t ms = (l->offset_ns != 0 ? MIN(own_ns, ns + l->offset_ns) : own_ns) / NS_PER_MS;

    return ms - MIN(ms, MARGIN_MS);
}

/* Shortens the gap before a subscription's first event, if the stream has proved to be thin. */
static void wait_judge(const struct exchange_stream *s, struct stream_wait *w)
{
    struct feed_range r = { .is_time = true,
                            .only_closes = true,
                            .first =
                                quiet_first_ms(s->line, exchange_watch_sound_ns(s, w->from_ns)),
                            .last = w->end_ms - 1 };

    w->due_ns = 0;
    strcpy(r.stream, s->range.stream);
    if (r.first <= r.last && w->samples <= THIN_SAMPLES_MAX)
        feed_cover(s->line->channel->exchange->feed, &r);
}

void exchange_quiet_tend(struct exchange_stream *s)
{
    const struct exchange_line *l = s->line;
    struct stream_wait *w = &s->symbol->wait[l->channel->kind];
    const uint64_t proven_ns = MAX(s->proven_ns, l->proven_ns);

    if (!may_be_quiet(s) || !exchange_watch_is_sound(s))
        return;
    if (w->due_ns != 0 && l->emptied_ns >= w->due_ns)
        wait_judge(s, w);
    if (proven_ns != 0 && !is_quiet_successor(s) &&
        quiet_last_ms(l, proven_ns) >= s->next_ms + QUIET_MS_MIN)
        exchange_cover_time(s, quiet_last_ms(l, proven_ns));
}

bool exchange_quiet_is_coverable(const struct exchange_stream *s)
{
    return may_be_quiet(s) && !is_quiet_successor(s) &&
           (s->next_ms != 0 || (!s->has_lost && s->range.last == 0 && s->event_ns == 0)) &&
           exchange_has_passed(s->line->channel->exchange, MAX(s->event_ns, s->answered_ns),
                               QUIET_MS_MIN) &&
           exchange_watch_is_quiet(s);
}

void exchange_quiet_cover(struct exchange_stream *s, uint64_t pinged_ns)
{
    const uint64_t from_ns = exchange_watch_sound_ns(s, s->inherited_ns ?: s->answered_ns);
    const uint64_t first_ms = s->next_ms ?: quiet_first_ms(s->line, from_ns);
    const uint64_t last_ms = quiet_last_ms(s->line, pinged_ns);

    assert(exchange_line_answered_ns(s->line) >= pinged_ns); /* S8 */
    if (first_ms >= last_ms)
        return;
    exchange_stream_begin(s);
    s->next_ms = first_ms;
    exchange_cover_time(s, last_ms);
    exchange_debt_advance(s, last_ms);
}
