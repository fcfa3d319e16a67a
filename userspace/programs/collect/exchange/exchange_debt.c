/*
 * exchange_debt.c - accounts for the time between a stream's first subscription and its first
 * event. The cluster does not know the stream yet, so a loss in that time would leave no hole.
 *
 * A debt costs the cluster nothing until the subscription is interrupted. A file beside the spool
 * carries the open debts over a restart.
 */
#include "collect/exchange/exchange.h"

#include "base/file.h"
#include "base/hash.h"

#define FILE_NAME    "owed"
#define RECORDS_MAX  65536u
#define SAVE_MS      1000u    /* between two writes of the file */
#define UNCLAIMED_MS 3600000u /* then a stream that nobody subscribes to is forgotten */
#define LATE_MS      60000u   /* stands in for a `silence` of 0 */
#define BUSY_SAMPLES 100u     /* more than a burst of a thin stream has */

/* The file is an array of these. */
struct debt_record {
    char stream[FEED_NAME_BYTES];
    char zeros[7];
    uint64_t since_ms; /* 0: a stream has taken the debt over */
    uint64_t checksum; /* CRC-32C of the bytes before it */
};

static_assert(sizeof(struct debt_record) == FEED_NAME_BYTES + 7 + 16, "it has no padding");

static uint64_t checksum_of(const struct debt_record *r)
{
    return crc32c(0, r, offsetof(struct debt_record, checksum));
}

static struct stream_debt *debt_of(const struct exchange_stream *s)
{
    return &s->symbol->debt[s->line->channel->kind];
}

static void debt_move(const struct exchange_stream *s, enum debt_state to)
{
    debt_of(s)->state = to;
    s->line->channel->exchange->debts.has_changed = true;
}

/* --- the file --------------------------------------------------------------------------------- */

void exchange_debts_load(struct exchange *x)
{
    const int fd = openat(feed_folder_fd(x->feed), FILE_NAME, O_RDONLY | O_CLOEXEC);
    struct debt_record r;

    if (fd < 0 && errno != ENOENT)
        feed_error(x->feed, "cannot read the file " FILE_NAME ": %s", strerror(errno));
    if (fd < 0)
        return;
    for (unsigned i = 0; i < RECORDS_MAX; i++) {
        const ssize_t bytes = read(fd, &r, sizeof r);

        if (bytes == 0)
            break;
        if (bytes != (ssize_t)sizeof r || r.checksum != checksum_of(&r) ||
            r.stream[sizeof r.stream - 1] != '\0') {
            feed_error(x->feed, "the file " FILE_NAME " is damaged, so a stream that has had no "
                                "event yet may get no gap for this restart");
            break;
        }
        buffer_put(&x->debts.inherited, &r, sizeof r);
    }
    close(fd);
}

static void records_put(struct buffer *to, const struct exchange *x)
{
    const struct debt_record *inherited = (const void *)x->debts.inherited.at;

    for (size_t i = 0; i < x->symbols; i++) {
        for (unsigned kind = 0; kind < CHANNELS; kind++) {
            const struct stream_debt *d = &x->symbol[i]->debt[kind];
            struct debt_record r = { .since_ms = d->since_ms };

            if (d->state != DEBT_OPEN && d->state != DEBT_SEARCHING)
                continue;
            (void)exchange_stream_name(r.stream, &x->channel[kind], x->symbol[i]);
            r.checksum = checksum_of(&r);
            buffer_put(to, &r, sizeof r);
        }
    }
    for (size_t i = 0; i < x->debts.inherited.bytes / sizeof *inherited; i++)
        if (inherited[i].since_ms != 0)
            buffer_put(to, &inherited[i], sizeof *inherited);
}

void exchange_debts_save(struct exchange *x, bool is_last)
{
    struct buffer all = { 0 };
    int e = -ENOMEM;

    if (x->debts.inherited.bytes > 0 && x->debts.subscribed_ns != 0 &&
        exchange_has_passed(x, x->debts.subscribed_ns, UNCLAIMED_MS)) {
        buffer_reset(&x->debts.inherited);
        x->debts.has_changed = true;
    }
    if (!x->debts.has_changed || (!is_last && !exchange_has_passed(x, x->debts.saved_ns, SAVE_MS)))
        return;
    records_put(&all, x);
    if (!all.failed)
        e = file_replace(feed_folder_fd(x->feed), FILE_NAME ".new", FILE_NAME, all.at ?: "",
                         all.bytes, false);
    if (e < 0)
        feed_error(x->feed, "cannot note the streams without events: %s", strerror(-e));
    x->debts.has_changed = e < 0;
    x->debts.saved_ns = x->now_ns;
    buffer_fini(&all);
}

/* Opens the debt of a stream that may have had events before its first subscription: an earlier
 * process has left a debt for it, or its symbol has been listed since the previous list. */
static void debt_inherit(const struct exchange_stream *s)
{
    const struct buffer *inherited = &s->line->channel->exchange->debts.inherited;
    struct debt_record *r = (void *)inherited->at;
    uint64_t since_ms = s->symbol->unlisted_ms;

    for (size_t i = 0; i < inherited->bytes / sizeof *r; i++) {
        if (r[i].since_ms == 0 || strcmp(r[i].stream, s->range.stream) != 0)
            continue;
        since_ms = r[i].since_ms;
        r[i].since_ms = 0;
        break;
    }
    if (since_ms == 0 || s->line->channel->kind == CHANNEL_BOOKS)
        return;
    debt_of(s)->since_ms = MIN(since_ms, clock_unix_ns() / NS_PER_MS);
    debt_move(s, DEBT_OPEN);
    exchange_debt_interrupt(s);
}

/* --- a stream's debt -------------------------------------------------------------------------- */

void exchange_debt_miss(const struct exchange_stream *s, uint64_t first, uint64_t last,
                        uint64_t from_ns)
{
    const struct stream_debt *d = debt_of(s);
    struct feed_range r = { .is_time = s->range.is_time,
                            .is_missing = true,
                            .first = first,
                            .last = last,
                            .from_ns = from_ns ?: d->since_ms * NS_PER_MS,
                            .to_ns = d->first_unix_ns };

    strcpy(r.stream, s->range.stream);
    if (first > 0 && first <= last)
        feed_cover(s->line->channel->exchange->feed, &r);
}

void exchange_debt_settle(const struct exchange_stream *s, bool is_explained)
{
    const struct stream_debt *d = debt_of(s);

    assert(!s->range.is_time && d->lowest > 0);
    if (!is_explained && d->is_interrupted && d->lowest > 1) {
        feed_error(s->line->channel->exchange->feed,
                   "%s may lack any number of trades before %" PRIu64, s->range.stream, d->lowest);
        exchange_debt_miss(s, d->lowest - 1, d->lowest - 1, 0);
    }
    debt_move(s, DEBT_SETTLED);
}

void exchange_debt_interrupt(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    struct stream_debt *d = debt_of(s);

    if (d->state != DEBT_OPEN)
        return;
    d->is_interrupted = true;
    if (!s->range.is_time)
        return;
    s->symbol->covered_ms[c->kind] = MAX(d->since_ms, clock_unix_ns() / NS_PER_MS);
    s->symbol->event_ns[c->kind] = c->exchange->now_ns;
    exchange_debt_miss(s, d->since_ms, s->symbol->covered_ms[c->kind], 0);
    debt_move(s, DEBT_SETTLED);
}

/* Has the exchange accepted the subscription? A stream without a range is live if it has begun with
 * an event that is too old to count. */
static bool is_accepted(const struct exchange_stream *s)
{
    const bool is_subscribed = s->state == STREAM_ASKED || s->state == STREAM_LIVE;

    return is_subscribed && s->line->replies >= s->request &&
           exchange_watch_of(s)->health == HEALTH_SOUND;
}

/* Opens the debt of a subscribed stream that has none and is no book. */
static void debt_open(const struct exchange_stream *s)
{
    struct stream_debt *d = debt_of(s);

    if (d->state != DEBT_NONE || s->line->channel->kind == CHANNEL_BOOKS || s->request == 0)
        return;
    d->asked_ns = s->asked_ns;
    d->since_ms = exchange_to_unix_ns(s->line->channel->exchange, s->asked_ns) / NS_PER_MS;
    debt_move(s, DEBT_OPEN);
}

void exchange_debt_lose(const struct exchange_stream *s, bool is_own)
{
    if (is_own || is_accepted(s))
        debt_open(s);
    exchange_debt_interrupt(s);
}

void exchange_debt_subscribe(const struct exchange_stream *s)
{
    struct exchange *x = s->line->channel->exchange;

    x->debts.subscribed_ns = x->debts.subscribed_ns ?: x->now_ns;
    if (debt_of(s)->state == DEBT_NONE)
        debt_inherit(s);
    else if (s->line->link->old == NULL || exchange_stream_twin(s)->request == 0)
        exchange_debt_interrupt(s);
}

void exchange_debt_tend(const struct exchange_stream *s)
{
    const struct exchange_line *l = s->line;
    struct stream_debt *d = debt_of(s);
    const bool is_sound = exchange_watch_of(s)->health == HEALTH_SOUND;
    const bool may_be_mistyped = !is_sound && !s->symbol->is_known && !s->is_confirmed;
    const bool is_refused = s->state == STREAM_WAITING && s->asked_ns == d->asked_ns;

    if (d->state == DEBT_NONE && is_accepted(s)) {
        debt_open(s);
    } else if (d->state == DEBT_OPEN && !d->is_interrupted && (may_be_mistyped || is_refused)) {
        debt_move(s, DEBT_NONE);
    } else if (l->channel->exchange->now_ns < d->suspect_ns &&
               exchange_watch_of(s)->samples >= BUSY_SAMPLES) {
        d->suspect_ns = 0;
        exchange_debt_miss(s, d->since_ms, MIN(d->first_unix_ns, clock_unix_ns()) / NS_PER_MS, 0);
    }
}

/* Has the stream waited for its first event for longer than the feed may be silent? */
static bool is_late(const struct exchange_stream *s)
{
    const struct exchange *x = s->line->channel->exchange;

    return exchange_has_passed(x, debt_of(s)->asked_ns ?: x->debts.subscribed_ns,
                               feed_silence_ms(x->feed) ?: LATE_MS);
}

/* Begins to look for trades before the first one, unless that is older than the debt. */
static void search_begin(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;
    const struct stream_debt *d = debt_of(s);

    if (d->lowest <= 1 || d->first_unix_ns / NS_PER_MS < d->since_ms)
        return;
    if (c->keys.fill != NULL && c->exchange->keys.rest_url != NULL)
        debt_move(s, DEBT_SEARCHING);
    else
        exchange_debt_settle(s, false);
}

void exchange_debt_end(const struct exchange_stream *s, uint64_t number, uint64_t time_ns)
{
    const struct exchange_channel *c = s->line->channel;
    struct stream_debt *d = debt_of(s);

    if (d->state == DEBT_NONE)
        d->state = DEBT_SETTLED;
    if (d->state != DEBT_OPEN)
        return;
    d->lowest = number;
    d->first_unix_ns = time_ns;
    d->ended_ns = c->exchange->now_ns;
    debt_move(s, DEBT_SETTLED);
    if (!s->range.is_time && (d->is_interrupted || is_late(s)))
        search_begin(s);
    /* No API tells whether a stream of times was dead while its symbol was busy. Its pace does,
     * for which it gets as much time as it has waited. */
    if (s->range.is_time && !c->keys.sparse && feed_silence_ms(c->exchange->feed) != 0 &&
        is_late(s) && s->symbol->samples > BUSY_SAMPLES)
        d->suspect_ns = d->ended_ns + (d->ended_ns - d->asked_ns);
}

void exchange_debt_advance(const struct exchange_stream *s, uint64_t covered_ms)
{
    struct stream_debt *d = debt_of(s);

    if (d->state != DEBT_OPEN)
        return;
    d->since_ms = MAX(d->since_ms, covered_ms + 1);
    s->line->channel->exchange->debts.has_changed = true;
}

void exchange_debt_compare(const struct exchange_stream *s, const struct exchange_stream *old)
{
    struct stream_debt *d = debt_of(s);
    const bool old_has_range = (s->range.is_time ? old->first_ms : old->event_ns) != 0;

    if (d->asked_ns >= s->asked_ns) /* the old connection has never subscribed to the symbol */
        return;
    if (d->ended_ns < s->asked_ns || d->ended_ns == 0 || old_has_range || s->news_ns == 0 ||
        MAX(s->news_ns, d->ended_ns) > old->line->pinged_ns)
        return;
    d->is_interrupted = true;
    if (!s->range.is_time)
        search_begin(s);
    else if (s->first_ms != 0)
        exchange_debt_miss(s, d->since_ms, s->first_ms - 1, 0);
}

bool exchange_debt_wants_latest(const struct exchange_stream *s)
{
    const struct exchange_channel *c = s->line->channel;

    return c->keys.latest != NULL && !s->range.is_time && debt_of(s)->state == DEBT_OPEN &&
           feed_silence_ms(c->exchange->feed) != 0 && s->state == STREAM_ASKED &&
           exchange_watch_of(s)->health == HEALTH_SOUND && is_late(s);
}
