/*
 * sequencer.c - holds the datagrams that come after a hole. A heartbeat is a datagram without
 * messages, so it shows a hole in the same way.
 */
#include "import/multicast/sequencer.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/date.h"

#define IEX_TOPS_1_5 0x8002u
#define IEX_DEEP_1_0 0x8004u /* TOPS 1.6 is between them */
#define MOLD_END     0xffffu
#define NUMBER_MAX   ((uint64_t)1 << 48)
#define JUMP_MAX     (1u << 20) /* that a single datagram is trusted with */
#define HOUR_NS      (3600 * NS_PER_S)
#define IDLE_NS      HOUR_NS
#define DAY_NS_MAX   (25 * HOUR_NS)
#define DELAY_NS_MAX (22 * HOUR_NS) /* less than any day, and more than a session lasts */
#define NIGHT_NS     (12 * HOUR_NS)
#define CLOCK_NS_MIN (365 * 24 * HOUR_NS) /* an earlier time is of a clock that was never set */

#define HELD(s, i) ((s)->held[((s)->held_first + (i)) % SEQUENCER_HELD_MAX])

static size_t length_at(const struct sequencer_datagram *g, const uint8_t *at)
{
    return g->is_iex ? decoder_little(at, 2) : decoder_big(at, 2);
}

static uint64_t time_at(const struct sequencer_datagram *g, const uint8_t *at)
{
    if (length_at(g, at) < (g->is_iex ? 10 : 11))
        return 0;
    return g->is_iex ? decoder_little(at + 4, 8) : decoder_big(at + 5, 8) << 16 >> 16;
}

bool sequencer_parse(struct sequencer_datagram *g, const uint8_t *at, size_t bytes)
{
    *g = (struct sequencer_datagram){ .is_iex = bytes >= IEX_HEADER_BYTES && at[0] == 1 };
    if (bytes < MOLD_HEADER_BYTES)
        return false;
    memcpy(g->session, at + (g->is_iex ? 2 : 0), sizeof g->session);
    if (g->is_iex) {
        if (decoder_little(at + 2, 2) < IEX_TOPS_1_5 || decoder_little(at + 2, 2) > IEX_DEEP_1_0)
            return false;
        g->cut = (uint32_t)decoder_little(at + 14, 2);
        g->first = decoder_little(at + 24, 8);
        g->sent_ns = decoder_little(at + 32, 8);
    } else {
        for (unsigned i = 0; i < MOLD_SESSION_BYTES; i++) {
            if (at[i] != '\0' && !isprint(at[i]))
                return false;
        }
        g->first = decoder_big(at + 10, 8);
        g->cut = (uint32_t)decoder_big(at + 18, 2) % MOLD_END;
        g->is_end = decoder_big(at + 18, 2) == MOLD_END;
    }
    g->at = at + (g->is_iex ? IEX_HEADER_BYTES : MOLD_HEADER_BYTES);
    bytes -= (size_t)(g->at - at);
    for (; g->cut > 0 && g->bytes + 2 <= bytes; g->cut--, g->messages++) {
        const size_t end = g->bytes + 2 + length_at(g, g->at + g->bytes);

        if (end > bytes)
            break;
        g->bytes = end;
    }
    g->time_ns = g->messages > 0 ? time_at(g, g->at) : 0;
    return g->first > 0 && g->first < NUMBER_MAX && (g->cut > 0 || g->bytes == bytes);
}

enum sequencer_protocol sequencer_protocol_of(const struct sequencer_datagram *g)
{
    if (!g->is_iex)
        return SEQUENCER_ITCH;
    return decoder_little((const uint8_t *)g->session, 2) == IEX_DEEP_1_0 ? SEQUENCER_DEEP
                                                                          : SEQUENCER_TOPS;
}

bool sequencer_is_itch(const uint8_t *block)
{
    return decoder_big(block, 2) > 0 && itch_bytes(block[2]) == decoder_big(block, 2);
}

static uint64_t group_bit(unsigned group)
{
    assert(group <= 64);
    return group > 0 ? (uint64_t)1 << (group - 1) : 0;
}

static void deliver(struct sequencer *q, struct sequencer_session *s,
                    const struct sequencer_datagram *g)
{
    struct decoder *d = &s->decoder;
    const uint8_t *at = g->at;

    assert(g->first <= d->number + 1); /* no message is passed over without a report */
    if (g->first + g->messages > d->number + 1)
        s->decoded_groups |= group_bit(g->group);
    d->sent_ns = g->sent_ns;
    if (!g->is_iex && g->first > d->number)
        itch_prefetch(d, at, g->bytes);
    for (uint64_t n = g->first; n < g->first + g->messages; n++, at += 2 + length_at(g, at)) {
        if (n <= d->number)
            continue;
        s->newest = n;
        s->newest_ns = MAX(s->newest_ns, time_at(g, at));
        if (!g->is_iex && d->midnight_ns == 0 && sequencer_is_itch(at))
            itch_day_set(d, q->out.day, at + 2, q->unix_ns);
        const bool is_made = (g->is_iex ? iex_decode : itch_decode)(d, at + 2, length_at(g, at));

        q->on_messages(q->out.arg, s, n, is_made ? SEQUENCER_MADE : SEQUENCER_UNMADE);
    }
    assert(d->number + 1 >= g->first + g->messages);
}

/* --- holes ---------------------------------------------------------------------------------- */

static void held_drop(struct sequencer_session *s)
{
    assert(s->held_n > 0 && s->held_bytes >= HELD(s, 0)->bytes);
    s->held_bytes -= HELD(s, 0)->bytes;
    free(HELD(s, 0));
    s->held_first = --s->held_n > 0 ? s->held_first + 1 : 0;
}

static void held_deliver(struct sequencer *q, struct sequencer_session *s)
{
    for (; s->held_n > 0 && HELD(s, 0)->first <= s->decoder.number + 1; held_drop(s))
        deliver(q, s, HELD(s, 0));
}

bool sequencer_withdraw(struct sequencer_session *s, unsigned group)
{
    const bool was_decoded = (s->decoded_groups & group_bit(group)) != 0;
    size_t kept = 0;

    s->decoded_groups &= ~group_bit(group);
    for (size_t i = 0; i < s->held_n; i++) {
        struct sequencer_datagram *g = HELD(s, i);

        if (g->group == group) {
            s->held_bytes -= g->bytes;
            free(g);
        } else {
            HELD(s, kept++) = g;
        }
    }
    s->held_n = kept;
    return was_decoded;
}

uint64_t sequencer_hole(const struct sequencer_session *s)
{
    return s->held_n > 0 ? HELD(s, 0)->first - s->decoder.number - 1 : 0;
}

static void give_up(struct sequencer *q, struct sequencer_session *s)
{
    const uint64_t first = s->decoder.number + 1, hole = sequencer_hole(s);

    assert(s->held_n > 0 && HELD(s, 0)->first > first);
    /* After a wrong number, all that the session still sends would pass for duplicates. */
    if (hole > JUMP_MAX && first > 1 && s->held_n == 1) {
        decoder_fault(&s->decoder, "a lone datagram jumps from message %ju to %ju, and is left out",
                      (uintmax_t)first, (uintmax_t)(first + hole));
        if (q->now_ns == UINT64_MAX)
            decoder_miss(&s->decoder, 0);
        held_drop(s);
        return;
    }
    s->first_lost = s->first_lost != 0 ? s->first_lost : first;
    decoder_miss(&s->decoder, hole);
    q->on_messages(q->out.arg, s, first, SEQUENCER_LOST);
    held_deliver(q, s);
}

static bool is_full(const struct sequencer_session *s)
{
    return s->held_n == SEQUENCER_HELD_MAX || s->held_bytes >= SEQUENCER_HELD_BYTES_MAX;
}

/* A datagram that finds no room becomes a hole when the next one comes. */
static void hold(struct sequencer *q, struct sequencer_session *s,
                 const struct sequencer_datagram *g)
{
    struct sequencer_datagram *copy;
    size_t at = 0;

    for (size_t end = s->held_n; at < end;) {
        const size_t middle = (at + end) / 2;

        if (HELD(s, middle)->first <= g->first)
            at = middle + 1;
        else
            end = middle;
    }
    if (at > 0 && g->messages > 0 &&
        HELD(s, at - 1)->first + HELD(s, at - 1)->messages >= g->first + g->messages)
        return;
    if (is_full(s) || (copy = malloc(sizeof *copy + g->bytes)) == NULL)
        return;
    *copy = *g;
    copy->at = memcpy(copy + 1, g->at, g->bytes);
    copy->arrival_ns = q->now_ns;
    for (size_t i = s->held_n++; i > at; i--)
        HELD(s, i) = HELD(s, i - 1);
    HELD(s, at) = copy;
    assert(at == 0 || HELD(s, at - 1)->first <= g->first);
    assert(at + 1 == s->held_n || g->first < HELD(s, at + 1)->first);
    s->held_bytes += g->bytes;
}

static void take(struct sequencer *q, struct sequencer_session *s,
                 const struct sequencer_datagram *g)
{
    if (g->first > s->decoder.number + 1)
        hold(q, s, g);
    else
        deliver(q, s, g);
    held_deliver(q, s);
    while (is_full(s) && q->now_ns >= s->patient_ns)
        give_up(q, s);
}

void sequencer_expire(struct sequencer *q)
{
    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        struct sequencer_session *s = q->session[i];

        if (s != NULL) /* the caller may have put a decoder in place that is further on */
            held_deliver(q, s);
        while (s != NULL && s->held_n > 0 && q->now_ns >= s->patient_ns &&
               q->now_ns >= HELD(s, 0)->arrival_ns + q->wait_ns)
            give_up(q, s);
    }
}

/* --- sessions ------------------------------------------------------------------------------- */

static void session_close(struct sequencer_session **s)
{
    if (*s == NULL)
        return;
    while ((*s)->held_n > 0)
        held_drop(*s);
    assert((*s)->held_bytes == 0);
    decoder_fini(&(*s)->decoder);
    alloc_unmap(*s, sizeof **s);
    *s = NULL;
}

/* Closes the sessions that have long been silent. If no place is free then, the shortest goes. */
static struct sequencer_session **place_find(struct sequencer *q)
{
    struct sequencer_session **best = q->session;

    for (struct sequencer_session **s = best; s < q->session + SEQUENCER_SESSIONS; s++) {
        if (*s != NULL && (*s)->held_n == 0 && q->now_ns > (*s)->heard_ns + IDLE_NS)
            session_close(s);
        if (*best != NULL && (*s == NULL || (*s)->decoder.number < (*best)->decoder.number))
            best = s;
    }
    while (*best != NULL && (*best)->held_n > 0)
        give_up(q, *best);
    session_close(best);
    return best;
}

void sequencer_name(char ret[SEQUENCER_NAME_BYTES], const char id[MOLD_SESSION_BYTES],
                    enum sequencer_protocol protocol)
{
    if (protocol != SEQUENCER_ITCH) {
        snprintf(ret, SEQUENCER_NAME_BYTES, "%s-%u", protocol == SEQUENCER_DEEP ? "deep" : "tops",
                 (unsigned)decoder_little((const uint8_t *)id + 6, 4));
        return;
    }
    for (unsigned i = 0; i < MOLD_SESSION_BYTES; i++) {
        if (id[i] > ' ')
            *ret++ = id[i];
    }
    *ret = '\0';
}

uint64_t sequencer_origin_ns(const struct sequencer *q, const struct sequencer_datagram *g)
{
    if (g->is_iex)
        return g->time_ns;
    if (g->messages == 0 || !sequencer_is_itch(g->at) || g->time_ns > DAY_NS_MAX)
        return 0;
    return MAX(q->unix_ns, CLOCK_NS_MIN) - g->time_ns;
}

bool sequencer_days_differ(uint64_t a_ns, uint64_t b_ns)
{
    return MIN(a_ns, b_ns) > CLOCK_NS_MIN && MAX(a_ns, b_ns) - MIN(a_ns, b_ns) > DELAY_NS_MAX;
}

/* Is a datagram of another day than the session with its name? For a later day of IEX, see
 * session_restart(). */
static bool is_of_other_day(const struct sequencer *q, const struct sequencer_session *s,
                            const struct sequencer_datagram *g)
{
    const uint64_t origin_ns = sequencer_origin_ns(q, g);

    if (g->is_iex)
        return g->first == 1 && origin_ns != 0 && origin_ns + NIGHT_NS < s->origin_ns;
    if (q->out.day != 0)
        return false;
    if (s->origin_ns == 0) /* it has had only heartbeats, perhaps before this day began */
        return s->decoder.number > 0 && origin_ns > MAX(s->opened_ns, CLOCK_NS_MIN);
    return sequencer_days_differ(origin_ns, s->origin_ns);
}

/* Is it a heartbeat of ITCH after the session's day? Its number may be of the next day. */
static bool is_after_day(const struct sequencer *q, const struct sequencer_session *s,
                         const struct sequencer_datagram *g)
{
    return !g->is_iex && g->messages == 0 && s->origin_ns > CLOCK_NS_MIN &&
           q->unix_ns > s->origin_ns + DAY_NS_MAX;
}

struct sequencer_session *sequencer_find(const struct sequencer *q,
                                         const struct sequencer_datagram *g)
{
    struct sequencer_session *found = NULL;

    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        struct sequencer_session *s = q->session[i];

        if (s != NULL && memcmp(s->id, g->session, sizeof s->id) == 0 &&
            (found == NULL || s->turn > found->turn) && !is_of_other_day(q, s, g))
            found = s;
    }
    return found;
}

static struct sequencer_session *session_open(struct sequencer *q,
                                              const struct sequencer_datagram *g)
{
    struct sequencer_session **place, *s;

    if (!g->is_iex && (g->messages > 0 ? !sequencer_is_itch(g->at) : g->cut > 0))
        return NULL; /* MoldUDP64 carries other protocols, too */
    place = place_find(q);
    *place = s = alloc_map(sizeof *s, 0);
    if (s == NULL || !decoder_init(&s->decoder, &q->out, g->is_iex)) {
        session_close(place);
        return NULL;
    }
    memcpy(s->id, g->session, sizeof s->id);
    sequencer_name(s->name, s->id, sequencer_protocol_of(g));
    s->serial = q->turns;
    s->opened_ns = q->unix_ns;
    return s;
}

/* An old number with a new time is no duplicate. IEX's sample of DEEP begins again like this. */
static struct sequencer_session *session_restart(struct sequencer *q, struct sequencer_session *s,
                                                 const struct sequencer_datagram *g)
{
    struct sequencer_session **place = q->session;

    while (s->held_n > 0)
        give_up(q, s);
    s->decoder.time_ns = s->decoder.midnight_ns + g->time_ns - NS_PER_S;
    decoder_miss(&s->decoder, 0);
    while (*place != s)
        place++;
    session_close(place);
    s = session_open(q, g);
    if (s == NULL)
        return NULL;
    s->begun_ns = g->time_ns - NS_PER_S;
    snprintf(strchr(s->name, '\0'), 8, "+%u", (unsigned)(g->time_ns / NS_PER_S % DAY_S));
    return s;
}

struct sequencer_session *sequencer_put(struct sequencer *q, const struct sequencer_datagram *g)
{
    struct sequencer_session *s = sequencer_find(q, g);
    const uint64_t sent_ns = MAX(g->time_ns, g->sent_ns), origin_ns = sequencer_origin_ns(q, g);

    q->turns++;
    if (s == NULL)
        s = session_open(q, g);
    else if (g->messages > 0 && g->first <= s->newest && g->time_ns > s->newest_ns + NS_PER_S &&
             (g->is_iex || sequencer_is_itch(g->at)))
        s = session_restart(q, s, g);
    if (s == NULL || (sent_ns != 0 && sent_ns < s->begun_ns) || is_after_day(q, s, g))
        return s;
    assert(s->decoder.is_iex == g->is_iex && s->newest <= s->decoder.number);
    if (origin_ns != 0)
        s->origin_ns = MIN(s->origin_ns ?: origin_ns, origin_ns);
    s->turn = q->turns;
    s->heard_ns = q->now_ns;
    s->has_ended |= g->is_end;
    take(q, s, g);
    if (g->cut > 0) /* what was cut off is a hole, which another line may fill */
        take(q, s,
             &(struct sequencer_datagram){
                 .first = g->first + g->messages + g->cut, .at = g->at, .group = g->group });
    return s;
}

void sequencer_fini(struct sequencer *q)
{
    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++)
        session_close(&q->session[i]);
}
