/*
 * exchange_reader.c - the loop of an exchange's feed: serves the connections, and looks at the
 * timers of each stream once a turn.
 */
#include "collect/exchange/exchange.h"

#define BEAT_MS      500u            /* so that each report has one */
#define STABLE_NS    (60 * NS_PER_S) /* a connection of this age ends the backoff */
#define REPEATS_MAX  400u /* messages about subscriptions, beyond those that a line begins with */
#define STOP_NS      NS_PER_S /* for the last pongs */
#define STOP_STEP_MS 5
#define LINES_MAX    (2 * CHANNELS * EXCHANGE_GROUPS_MAX)

/* The descriptors that the loop waits for: one of each line, and then that of the REST API. */
struct waits {
    struct pollfd fd[LINES_MAX + 1];
    struct exchange_line *line[LINES_MAX];
    unsigned lines;
    uint64_t until_ns;
};

/* Is it a quiet stream whose subscription seems to work again after an outage? */
static bool has_resumed(const struct exchange_stream *s)
{
    const struct exchange_line *l = s->line;
    const struct exchange_channel *c = l->channel;

    return s->state == STREAM_ASKED && c->kind != CHANNEL_BOOKS && l->link->old == NULL &&
           !l->has_error && s->answered_ns != 0 && s->symbol->event_ns[c->kind] != 0 &&
           exchange_watch_of(s)->health == HEALTH_SOUND &&
           exchange_has_passed(c->exchange, s->asked_ns, c->keys.overlap_ms);
}

/* Returns the silence after which a book is doubtful. */
static uint64_t doubt_ms(const struct exchange_stream *s)
{
    return MAX(s->line->channel->keys.quiet_ms / 5,
               4 * (s->symbol->pause_ns[CHANNEL_BOOKS] / NS_PER_MS));
}

/* Has an unchecked book been silent for that long? */
static bool has_gone_stale(const struct exchange_stream *s)
{
    const uint64_t since_ns = MAX(s->event_ns, s->symbol->event_ns[CHANNEL_BOOKS]);

    return exchange_book_is_unchecked(s) &&
           s->line->emptied_ns >= since_ns + doubt_ms(s) * NS_PER_MS;
}

/* Stores and covers what waits for a time, and restarts the books that have lost an event. */
static void streams_tend(struct exchange_line *l, bool has_loss)
{
    const struct exchange_channel *c = l->channel;
    const struct exchange *x = c->exchange;
    const struct exchange_line *old = l->link->old;
    const bool beats =
        c->kind == CHANNEL_BOOKS && l == (old ?: l) && exchange_has_passed(x, l->beat_ns, BEAT_MS);

    EACH_STREAM (s, l) {
        if (has_loss && c->kind == CHANNEL_BOOKS && feed_stream_has_loss(x->feed, s->range.stream))
            exchange_book_restart(s, NULL);
        exchange_book_release(s, false);
        s->book.is_stale |= has_gone_stale(s);
        /* The gap of a quiet stream does not wait for its next event. */
        if (has_resumed(s)) {
            exchange_stream_begin(s);
            exchange_cover_miss(s);
        }
        exchange_quiet_tend(s);
        /* A book repeats its last millisecond, or a node doubts it. An odd silence ends that. */
        if ((beats && !s->book.is_stale &&
             !exchange_has_passed(x, s->symbol->event_ns[c->kind], doubt_ms(s))) ||
            (s->range.only_closes && old == NULL))
            exchange_cover_time(s, 0);
    }
    l->beat_ns = beats ? x->now_ns : l->beat_ns;
}

/* Has the line or one of its streams been silent for so long that a renewal should check it? */
static bool is_overdue(const struct exchange_line *l)
{
    const struct exchange_channel *c = l->channel;

    if (c->keys.sparse)
        return false;
    if (exchange_has_passed(c->exchange, l->event_ns, c->keys.quiet_ms))
        return true;
    /* The snapshots of a renewal may take longer than a symbol may be silent. */
    if (c->kind == CHANNEL_BOOKS && l->link->old != NULL)
        return false;
    EACH_STREAM (s, l) {
        const uint64_t pause_ms = s->symbol->pause_ns[c->kind] / NS_PER_MS;

        /* A mistyped symbol is silent on any connection. */
        if (!s->symbol->is_known && exchange_watch_of(s)->health != HEALTH_SOUND &&
            c->keys.unsubscribe != NULL)
            continue;
        if (s->book.is_stale)
            return true;
        if ((s->state == STREAM_ASKED || s->state == STREAM_LIVE) &&
            exchange_has_passed(c->exchange, MAX(s->event_ns, s->asked_ns),
                                MAX(c->keys.quiet_ms, 2 * pause_ms)))
            return true;
    }
    return false;
}

/* Has the line repeated so many subscriptions that it needs a successor? An exchange may limit them
 * for each connection, as OKX does to 480 an hour. */
static bool is_spent(const struct exchange_line *l)
{
    return l->subscriptions >= REPEATS_MAX + howmany(l->streams, l->channel->keys.topics_max);
}

static void link_close(struct exchange_link *k)
{
    exchange_line_close(&k->old);
    exchange_line_close(&k->line);
}

/* Returns an error only if no attempt to connect can succeed. */
static int link_tend(struct exchange_link *k, bool has_loss)
{
    const struct exchange *x = k->channel->exchange;
    struct exchange_line *l = k->line;

    if (k->old != NULL)
        streams_tend(k->old, has_loss);
    if (l == NULL)
        return exchange_line_open(k);
    if (!l->is_open)
        return 0;
    streams_tend(l, has_loss);
    EACH_STREAM (s, l) {
        exchange_reply_tend(s);
        exchange_watch_tend(s);
        exchange_debt_tend(s);
    }
    exchange_link_tend(k);
    exchange_clock_tend(l);
    if (k->old != NULL)
        exchange_renewal_tend(k);
    if (!l->is_faulty && x->now_ns >= l->opened_ns + STABLE_NS)
        k->failures = 0;
    /* A further renewal would close the old connection just before it passes its coverage on. A
     * book's snapshot has done that already. */
    if (k->old != NULL && l->ready_ns != 0 && !l->is_faulty && k->channel->kind != CHANNEL_BOOKS)
        return 0;
    if (is_spent(l) ||
        (l->is_subscribed && (l->is_faulty || x->now_ns >= l->renew_ns || is_overdue(l))))
        return exchange_line_open(k);
    return 0;
}

static int links_tend(struct exchange *x)
{
    const bool has_loss = feed_loss_take(x->feed);
    bool is_connected = x->symbols > 0;
    int e = 0;

    for (struct exchange_group *g = x->group; g < x->group + x->groups; g++) {
        for (struct exchange_link *k = g->link; e == 0 && k < g->link + CHANNELS; k++) {
            if (k->channel->mapping == NULL || g->symbols == 0) {
                link_close(k);
            } else if (k->channel->keys.poll != NULL) {
                k->line = k->line ?: exchange_line_make(k);
            } else {
                e = link_tend(k, has_loss);
                is_connected &= k->old != NULL || (k->line != NULL && k->line->is_open);
            }
        }
    }
    exchange_quota_tend(x);
    feed_connected(x->feed, is_connected);
    exchange_debts_save(x, false);
    return e;
}

/* Serves a line and lists its descriptor. An idle line is served only once a turn, so a message
 * costs no system call for each of the other connections. */
static void line_serve(struct exchange_line **line, bool is_turn, struct waits *w)
{
    if (*line == NULL || (*line)->socket == NULL)
        return;
    if (is_turn || !(*line)->is_idle)
        exchange_line_do_work(line, &w->until_ns);
    if (*line == NULL)
        return;
    assert(w->lines < LINES_MAX);
    w->line[w->lines] = *line;
    w->fd[w->lines++] = (*line)->wait;
}

/* Serves all connections, and waits for the next work. Returns false when the feed stops. */
static bool lines_serve(struct exchange *x, bool is_turn, uint64_t until_ns)
{
    struct waits w;

    w.lines = 0;
    w.until_ns = until_ns;
    for (struct exchange_group *g = x->group; g < x->group + x->groups; g++) {
        for (struct exchange_link *k = g->link; k < g->link + CHANNELS; k++) {
            line_serve(&k->old, is_turn, &w);
            line_serve(&k->line, is_turn, &w);
        }
    }
    w.fd[w.lines] = (struct pollfd){ exchange_rest_fd(x), POLLIN, 0 };
    const int ready = feed_wait(x->feed, w.fd, w.lines + 1, w.until_ns);

    for (unsigned i = 0; i < w.lines; i++)
        w.line[i]->is_idle &= w.fd[i].revents == 0;
    return ready >= 0;
}

int exchange_do_work(struct exchange *x, uint64_t now_ns, uint64_t unix_ns)
{
    const bool is_turn = now_ns >= x->turn_ns;
    int e = 0;

    x->now_ns = now_ns;
    x->unix_ns = unix_ns;
    if (is_turn) {
        e = links_tend(x);
        x->turn_ns = now_ns + EXCHANGE_TURN_NS;
    }
    const uint64_t rest_ns = exchange_rest_do_work(x);
    const bool goes_on = lines_serve(x, is_turn, MIN(rest_ns, x->turn_ns));

    return e == 0 && !goes_on ? -ECANCELED : e;
}

static bool has_quiet_stream(const struct exchange_line *l)
{
    EACH_STREAM (s, l)
        if (exchange_quiet_is_coverable(s))
            return true;
    return false;
}

/* Returns false while the line, which may be NULL, awaits its last pong. */
static bool line_stop(struct exchange_line *l)
{
    if (l == NULL || !l->is_open || !has_quiet_stream(l))
        return true;
    if (l->stop_ns == 0) {
        l->stop_ns = l->channel->exchange->now_ns;
        (void)websocket_send(l->socket, NULL, 0);
    }
    if (exchange_line_answered_ns(l) < l->stop_ns)
        return false;
    EACH_STREAM (s, l)
        if (exchange_quiet_is_coverable(s))
            exchange_quiet_cover(s, l->stop_ns);
    return true;
}

bool exchange_stop_do_work(struct exchange *x, uint64_t now_ns, uint64_t unix_ns)
{
    bool is_done = true;

    x->now_ns = now_ns;
    x->unix_ns = unix_ns;
    for (struct exchange_group *g = x->group; g < x->group + x->groups; g++) {
        for (struct exchange_link *k = g->link; k < g->link + CHANNELS; k++) {
            is_done &= line_stop(k->old);
            is_done &= line_stop(k->line);
        }
    }
    if (!is_done)
        (void)lines_serve(x, true, 0);
    return is_done;
}

static void reader_stop(struct exchange *x)
{
    for (const uint64_t end_ns = clock_monotonic_ns() + STOP_NS; x->now_ns < end_ns;) {
        const uint64_t unix_ns = clock_unix_ns();
        const bool is_done = exchange_stop_do_work(x, clock_monotonic_ns(), unix_ns);

        if (is_done)
            return;
        (void)poll(NULL, 0, STOP_STEP_MS); /* feed_wait() no longer waits */
    }
}

static int reader_run(void *reader)
{
    struct exchange *x = reader;
    int e = 0;

    exchange_debts_load(x);
    while (e == 0) {
        /* Unix time is read first. A pause between the two reads then makes converted times too
         * early, which can only widen a gap. */
        const uint64_t unix_ns = clock_unix_ns();

        e = exchange_do_work(x, clock_monotonic_ns(), unix_ns);
    }
    reader_stop(x);
    for (struct exchange_group *g = x->group; g < x->group + x->groups; g++)
        for (struct exchange_link *k = g->link; k < g->link + CHANNELS; k++)
            link_close(k);
    exchange_debts_save(x, true);
    return e == -ECANCELED ? 0 : e;
}

static void reader_close(void *reader)
{
    struct exchange *x = reader;

    for (size_t i = 0; i < CHANNELS; i++) {
        mapping_free(x->channel[i].own_mapping);
        mapping_free(x->channel[i].fill_mapping);
    }
    exchange_quota_leave(x);
    exchange_rest_close(x);
    free(x->choice);
    free(x->next_choice);
    mapper_close(x->mapper);
    yaml_fini(&x->doc);
    buffer_fini(&x->update.parts);
    buffer_fini(&x->text);
    buffer_fini(&x->debts.inherited);
    buffer_fini(&x->event);
    buffer_fini(&x->draft);
    exchange_groups_fini(x);
    free(x);
}

static int reader_open(void **ret, struct feed *f, const char *file, const struct yaml_node *keys,
                       char error[YAML_ERROR_BYTES])
{
    struct exchange *x = calloc(1, sizeof *x);

    strcpy(error, "there is no memory or no descriptor for the feed");
    if (x == NULL)
        return -ENOMEM;
    x->feed = f;
    arc4random_buf(x->message_id, sizeof x->message_id);
    if (exchange_rest_open(x) < 0 || mapper_open(&x->mapper) < 0 ||
        exchange_configure(x, file, keys, error) < 0) {
        reader_close(x);
        return -EINVAL;
    }
    mapper_book_allow_odd(x->mapper);
    *ret = x;
    return 0;
}

static bool reader_has_final_gaps(const void *reader)
{
    const struct exchange *x = reader;

    return x->channel[CHANNEL_TRADES].keys.fill == NULL || x->keys.rest_url == NULL;
}

static const char *const reader_keys[] = { "symbols",     "channels", "depth",     "url",
                                           "rest_url",    "proxy",    "server_ca", "insecure",
                                           "channel_url", "list_ms",  NULL };

const struct feed_reader exchange_reader = {
    .keys = reader_keys,
    .can_wait = false,
    .can_slow_down = true,
    .open = reader_open,
    .run = reader_run,
    .close = reader_close,
    .reload = exchange_choice_reload,
    .probe = exchange_probe,
    .has_final_gaps = reader_has_final_gaps,
};
