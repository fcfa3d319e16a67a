/*
 * multicast_reader.c - collects ITCH and IEX from multicast lines, and asks MoldUDP64's request
 * server for what they lack.
 *
 * An event of ITCH depends on all messages before it. So to fill a gap later, a second track reads
 * the session again from message 1, and takes the live one's place when it has caught up.
 */
#include "collect/feed.h"

#include <assert.h>
#include <errno.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/calendar/calendar.h"
#include "base/clock.h"
#include "base/date.h"
#include "base/hash.h"
#include "collect/multicast/line.h"
#include "collect/multicast/session_names.h"
#include "collect/spool/coverage.h"
#include "config/config_table.h"
#include "import/csv/local_time.h"
#include "import/multicast/groups.h"

#define LINES_MAX      4u
#define BURST          64u   /* datagrams of one socket in a turn */
#define ASKED_MAX      1000u /* the server answers with as many as fit into a datagram */
#define TICK_NS        (50 * NS_PER_MS)
#define SERVER_WAIT_NS (3 * NS_PER_S)
#define UNMADE_NS      (60 * NS_PER_S)
#define SHORT_GAPS_MAX 256u            /* in a session of IEX */
#define SILENT_NS      (60 * NS_PER_S) /* without even a heartbeat */
#define LOSS_PAUSE_NS  (10 * NS_PER_S) /* the marks of a loss may be lost themselves */
#define TAKEOVER_NS    (10 * NS_PER_S)
#define CLOCK_SKEW_NS  (3600 * NS_PER_S)
#define REPLAY_NS_MAX  (3600 * NS_PER_S)

enum { LIVE, REPLAY, TRACKS };

struct track {
    struct receiver *receiver;
    struct sequencer sequencer;
    uint64_t from; /* the log has the events of earlier messages */
};

struct receiver {
    struct feed *feed;
    struct calendar_set calendars;
    uint64_t joined_ns, checked_ns; /* Unix times between which it has listened without a break */
    bool is_iex, has_spool_loss, was_deaf, has_calendar;
    struct feed_line line[LINES_MAX];
    uint32_t lines, wait_ms;
    struct groups groups;
    struct session_names names;
    struct config_endpoint server;
    struct pollfd fd[TRACKS + LINES_MAX]; /* to the server for each track, and then the lines */
    struct track track[TRACKS];
    uint64_t replay_ns, replay_pause_ns; /* no replay begins before then */
    uint64_t loss_ns;                    /* nor is a loss looked for */
    char suffix[16];                     /* of streams: other symbols are another stream */
    char session[SEQUENCER_NAME_BYTES];  /* the one that range.stream names */
    struct feed_range range;
    uint64_t symbol[DECODER_WANTED_MAX];
    bool is_lacking[DECODER_WANTED_MAX]; /* this symbol is reported as failing */
    uint8_t datagram[65536];
};

static bool is_known(const struct track *t)
{
    return t->from > 0 && t->sequencer.session[0]->decoder.number < t->from;
}

static void on_event(void *track, const uint8_t *event, size_t bytes)
{
    const struct track *t = track;

    if (!is_known(t))
        feed_event(t->receiver->feed, event, bytes);
}

static void on_fault(void *track, const char *sentence)
{
    feed_lose(((struct track *)track)->receiver->feed, "%s", sentence);
}

/* --- streams -------------------------------------------------------------------------------- */

static int32_t day_of(const struct receiver *r, uint64_t unix_ns)
{
    const int64_t s = (int64_t)(unix_ns / NS_PER_S);

    return (int32_t)((s + zone_offset_s(r->calendars.calendar[0]->zone, s)) / DAY_S);
}

static int32_t session_day(const struct receiver *r, const struct sequencer_session *s)
{
    if (!r->is_iex && s->decoder.out->day != 0)
        return s->decoder.out->day;
    if (s->origin_ns == 0)
        return day_of(r, s->opened_ns);
    if (r->is_iex)
        return day_of(r, s->origin_ns);
    return day_of(r, s->decoder.midnight_ns ?: s->origin_ns + CLOCK_SKEW_NS);
}

/* Makes r->range one of the stream of a session that has been named. */
static void range_name(struct receiver *r, const struct sequencer_session *s)
{
    memcpy(r->session, s->stream, sizeof r->session);
    snprintf(r->range.stream, sizeof r->range.stream, "%.31s/%s%.9s", feed_source(r->feed),
             s->stream, r->suffix);
}

/* Returns an earlier day on which the stream of r->range has an open gap, or else `day`. This tells
 * a new collector that a name is in use, so that it does not close another day's gap. */
static int32_t gap_day(struct receiver *r, int32_t day)
{
    struct feed_gaps gaps;
    const bool has_gaps = feed_gaps_take(r->feed, &gaps);

    for (uint32_t i = 0; has_gaps && i < gaps.n; i++) {
        if (strcmp(gaps.gap[i].stream, r->range.stream) == 0 && gaps.gap[i].to_ns != 0)
            day = MIN(day, day_of(r, gaps.gap[i].to_ns));
    }
    return day;
}

/* Chooses the session's part of its stream's name, and adds +YYMMDD to a name of another day. A
 * node tells the kind of a stream by small letters and signs, so those become a digest. */
static void session_name(struct receiver *r, struct sequencer_session *s)
{
    const uint32_t digest = hash_symbol(s->name, strlen(s->name));
    const int32_t day = session_day(r, s);
    int32_t year, month, month_day;

    s->has_stream = true;
    strcpy(s->stream, s->name);
    if (!r->is_iex && strpbrk(s->name, "/@~#abcdefghijklmnopqrstuvwxyz") != NULL)
        snprintf(s->stream, sizeof s->stream, "#%08X", digest);
    range_name(r, s);
    const int32_t first_day = session_names_use(&r->names, s->stream, gap_day(r, day));
    const int rc = session_names_save(&r->names, feed_folder_fd(r->feed));

    if (rc < 0)
        feed_error(r->feed, "cannot note the day of session %s: %s", s->name, strerror(-rc));
    if (first_day == day)
        return;
    if (strlen(s->stream) + sizeof "+YYMMDD" > sizeof s->stream)
        snprintf(s->stream, sizeof s->stream, "%.4s#%08X", s->name, digest);
    date_from_days(day, &year, &month, &month_day);
    snprintf(strchr(s->stream, '\0'), sizeof "+YYMMDD", "+%06u",
             (unsigned)(year * 10000 + month * 100 + month_day) % 1000000);
}

static const char *stream_name(struct receiver *r, struct sequencer_session *s)
{
    if (!s->has_stream)
        session_name(r, s);
    if (memcmp(r->session, s->stream, sizeof r->session) != 0)
        range_name(r, s);
    return r->range.stream;
}

/* An interrupted book would leave millions of small gaps. They are joined: after a message that
 * lacks an event, nothing is covered for a minute. DEEP's books go on, so a second is enough there,
 * which the overlap of two collectors can cover. */
static void on_messages(void *track, struct sequencer_session *s, uint64_t first,
                        enum sequencer_fate fate)
{
    const struct track *t = track;
    struct receiver *r = t->receiver;
    const struct decoder *d = &s->decoder;

    if (fate == SEQUENCER_LOST)
        feed_lose(r->feed, "messages %ju to %ju of session %s are missing", (uintmax_t)first,
                  (uintmax_t)d->number, s->name);
    s->first_ns = s->first_ns ?: d->time_ns;
    s->accounted = fate == SEQUENCER_LOST ? d->number : 0;
    if (fate == SEQUENCER_UNMADE) {
        s->unmade_gaps += d->time_ns >= s->unmade_ns;
        s->unmade_ns =
            d->time_ns + (r->is_iex && s->unmade_gaps <= SHORT_GAPS_MAX ? NS_PER_S : UNMADE_NS);
    }
    stream_name(r, s);
    r->range.is_missing = fate != SEQUENCER_MADE || d->time_ns < s->unmade_ns;
    r->range.first = first;
    r->range.last = d->number;
    r->range.from_ns = r->range.to_ns = d->time_ns;
    if (!is_known(t))
        feed_cover(r->feed, &r->range);
}

/* A session that falls silent before its end lacks at least its next message. */
static void losses_mark(struct receiver *r)
{
    const struct sequencer *q = &r->track[LIVE].sequencer;
    const bool has_loss = q->now_ns >= r->loss_ns && feed_loss_take(r->feed);

    r->has_spool_loss |= has_loss;
    r->loss_ns = has_loss ? clock_monotonic_ns() + LOSS_PAUSE_NS : r->loss_ns;
    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        struct sequencer_session *s = q->session[i];

        if (s != NULL && has_loss)
            decoder_doubt(&s->decoder, false);
        if (s == NULL || s->has_ended || s->decoder.has_ended ||
            s->accounted == s->decoder.number || q->now_ns < s->heard_ns + SILENT_NS)
            continue;
        s->accounted = s->decoder.number;
        decoder_doubt(&s->decoder, true);
        stream_name(r, s);
        r->range.is_missing = true;
        r->range.first = r->range.last = s->decoder.number + 1;
        r->range.from_ns = r->range.to_ns = s->decoder.time_ns;
        feed_cover(r->feed, &r->range);
    }
}

/* Reports each wanted symbol that the session's directory lacks, until a message names it. */
static void symbols_check(struct receiver *r, const struct decoder *d)
{
    for (size_t i = 0; i < d->out->symbols; i++) {
        const bool is_lacking = !d->has_symbol[i];
        char name[sizeof *r->symbol + 1] = "";

        if (is_lacking == r->is_lacking[i] || (is_lacking && d->directory != DIRECTORY_WHOLE))
            continue;
        r->is_lacking[i] = is_lacking;
        memcpy(name, &r->symbol[i], sizeof *r->symbol);
        for (size_t end = sizeof *r->symbol - 1; end > 0 && name[end] == ' '; end--)
            name[end] = '\0';
        if (is_lacking)
            feed_stream_fail(r->feed, name, "the session has no symbol %s in its directory", name);
        else
            feed_stream_recover(r->feed, name);
    }
}

/* Returns the session of the last datagram, or NULL. */
static struct sequencer_session *session_newest(const struct sequencer *q)
{
    struct sequencer_session *newest = NULL;

    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        if (q->session[i] != NULL && (newest == NULL || q->session[i]->turn > newest->turn))
            newest = q->session[i];
    }
    return newest;
}

/* --- days ----------------------------------------------------------------------------------- */

static uint64_t day_begin_ns(const struct receiver *r, int32_t day)
{
    return (uint64_t)zone_reached_s(r->calendars.calendar[0]->zone, (int64_t)MAX(day, 0) * DAY_S) *
           NS_PER_S;
}

/* The first day from this one on, in steps of 1 or -1, on which the market opens. */
static int32_t trading_day(const struct receiver *r, int32_t day, int step)
{
    while (day > 0 &&
           calendar_session(r->calendars.calendar[0],
                            day_begin_ns(r, day) + DAY_S / 2 * NS_PER_S) == SESSION_CLOSED)
        day += step;
    return day;
}

/* Covers at least a millisecond. A replay opens no gap. */
static void time_cover(struct receiver *r, const char *protocol, uint64_t from_ns, uint64_t to_ns)
{
    struct feed_range range = { .is_time = true, .from_ns = from_ns, .to_ns = to_ns };

    snprintf(range.stream, sizeof range.stream, "%.31s/%.4s%.9s" COVERAGE_SESSIONS,
             feed_source(r->feed), protocol, r->suffix);
    range.only_closes = r->track[LIVE].sequencer.out.day != 0;
    range.first = from_ns / NS_PER_MS;
    range.last = MAX(to_ns / NS_PER_MS, range.first + 1) - 1;
    if (from_ns <= to_ns)
        feed_cover(r->feed, &range);
}

/* Covers the time that it has listened since the end of the trading day before `day`. The protocols
 * say nothing between sessions, so only the calendar tells that from a dead line. Without it, only
 * the moment of joining is covered, from which a gap can begin. */
static void silence_cover(struct receiver *r, const char *protocol, int32_t day, uint64_t to_ns)
{
    const uint64_t from_ns = day_begin_ns(r, trading_day(r, day - 1, -1) + 1);

    if (r->track[LIVE].sequencer.out.day == 0)
        time_cover(r, protocol, MAX(from_ns, r->joined_ns),
                   MIN(to_ns, r->has_calendar ? r->checked_ns : r->joined_ns));
}

/* Covers the time of each session, and the silence around it. On a trading day without a session,
 * silence is taken for a dead line. Only a session's name tells IEX's protocol. */
static void days_cover(struct receiver *r, bool has_line)
{
    const uint64_t now_ns = clock_unix_ns();
    const int32_t today = day_of(r, now_ns);

    /* The machine may have slept. The first start counts even without a line. */
    if (has_line || r->checked_ns == 0) {
        if (r->was_deaf || now_ns - r->checked_ns > SILENT_NS)
            r->joined_ns = now_ns;
        r->checked_ns = now_ns;
    }
    r->was_deaf = !has_line;
    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        const struct sequencer_session *s = r->track[LIVE].sequencer.session[i];
        const int32_t day = s != NULL ? day_of(r, s->decoder.time_ns) : 0;

        if (day <= 0 || day > today)
            continue;
        const bool has_ended = s->decoder.has_ended || (s->has_ended && sequencer_hole(s) == 0);
        const char *protocol = r->is_iex ? s->name : "itch";

        time_cover(r, protocol, MAX(s->first_ns, day_begin_ns(r, day)), s->decoder.time_ns);
        silence_cover(r, protocol, day,
                      has_ended ? day_begin_ns(r, trading_day(r, day + 1, 1)) : s->decoder.time_ns);
    }
    if (!r->is_iex)
        silence_cover(r, "itch", today,
                      MAX(day_begin_ns(r, trading_day(r, today, 1)), r->joined_ns));
}

/* --- the server ----------------------------------------------------------------------------- */

static void ask(struct receiver *r, unsigned track, struct sequencer_session *s, uint64_t messages)
{
    const uint64_t now_ns = r->track[track].sequencer.now_ns, first = s->decoder.number + 1;
    uint8_t request[MOLD_HEADER_BYTES];

    if (r->fd[track].fd < 0 || (s->asked == first && now_ns < s->asked_ns + TICK_NS))
        return;
    if (feed_is_behind(r->feed)) {
        s->patient_ns = now_ns + SERVER_WAIT_NS;
        return;
    }
    s->asked = first;
    s->asked_ns = now_ns;
    memcpy(request, s->id, sizeof s->id);
    memcpy(request + 10, &(uint64_t){ htobe64(first) }, 8);
    memcpy(request + 18, &(uint16_t){ htobe16((uint16_t)MIN(messages, ASKED_MAX)) }, 2);
    (void)send(r->fd[track].fd, request, sizeof request, MSG_DONTWAIT);
}

/* Begins a replay if this collector has lost part of the session, on the lines or in its spool. */
static void replay_begin(struct receiver *r, struct sequencer_session *live)
{
    struct sequencer_datagram start = { .first = 1 };
    struct track *t = &r->track[REPLAY];
    struct sequencer_session *s;
    struct feed_gaps gaps;

    t->from = live->first_lost != 0 ? live->first_lost : UINT64_MAX;
    if (r->has_spool_loss && feed_gaps_take(r->feed, &gaps)) {
        for (uint32_t i = 0; i < gaps.n; i++) {
            if (strcmp(gaps.gap[i].stream, stream_name(r, live)) != 0 ||
                gaps.gap[i].first > live->decoder.number)
                continue;
            live->first_lost = t->from = MIN(t->from, gaps.gap[i].first);
            r->has_spool_loss = false;
        }
    }
    memcpy(start.session, live->id, sizeof live->id);
    if (t->from <= live->decoder.number && (s = sequencer_put(&t->sequencer, &start)) != NULL) {
        stream_name(r, live);
        strcpy(s->name, live->name);
        strcpy(s->stream, live->stream);
        s->has_stream = true;
        s->decoder.midnight_ns = live->decoder.midnight_ns;
        s->patient_ns = t->sequencer.now_ns + SERVER_WAIT_NS;
    }
}

static void replay_turn(struct receiver *r, struct sequencer_session *live)
{
    struct sequencer *q = &r->track[REPLAY].sequencer;
    struct sequencer_session *s = q->session[0];

    if (s == NULL) {
        if (q->now_ns >= r->replay_ns)
            replay_begin(r, live);
        return;
    }
    const bool is_same = live->has_stream && strcmp(s->stream, live->stream) == 0;

    if (is_same && s->decoder.number >= live->decoder.number) {
        const struct decoder damaged = live->decoder;

        live->decoder = s->decoder;
        live->decoder.out = damaged.out;
        live->unmade_ns = s->unmade_ns;
        live->first_ns = s->first_ns;
        live->first_lost = live->accounted = 0;
        s->decoder = damaged;
        sequencer_expire(&r->track[LIVE].sequencer); /* the new decoder may have passed a hole */
    } else if (is_same && q->now_ns < s->patient_ns) {
        ask(r, REPLAY, s, live->decoder.number - s->decoder.number);
        return;
    } else if (is_same) {
        feed_error(r->feed, "the request server does not send message %ju of session %s",
                   (uintmax_t)s->decoder.number + 1, s->name);
    }
    /* Replays that follow each other closely are of little use, and load the server. */
    if (s->decoder.number > 0)
        r->replay_pause_ns = q->now_ns > r->replay_ns + REPLAY_NS_MAX
                                 ? 0
                                 : MIN(2 * r->replay_pause_ns + NS_PER_S, REPLAY_NS_MAX);
    r->replay_ns = q->now_ns + SERVER_WAIT_NS + r->replay_pause_ns;
    sequencer_fini(q);
}

/* Returns true if it waits for something. Only the session that was heard last is replayed. */
static bool holes_turn(struct receiver *r)
{
    struct sequencer *q = &r->track[LIVE].sequencer;
    struct sequencer_session *newest = session_newest(q);
    bool waits = false;

    sequencer_expire(q);
    losses_mark(r);
    for (struct sequencer_session **s = q->session; s < q->session + SEQUENCER_SESSIONS; s++) {
        if (*s != NULL && sequencer_hole(*s) > 0) {
            ask(r, LIVE, *s, sequencer_hole(*s));
            waits = true;
        }
    }
    if (newest != NULL && r->server.port != 0)
        replay_turn(r, newest);
    return waits || r->track[REPLAY].sequencer.session[0] != NULL;
}

/* --- sockets -------------------------------------------------------------------------------- */

/* These two functions return false if the datagram is of another protocol. */
static bool answer_take(struct receiver *r, unsigned track, const struct sequencer_datagram *g)
{
    struct sequencer *q = &r->track[track].sequencer;

    assert(track < TRACKS && !r->is_iex);
    if (sequencer_find(q, g) == NULL) /* the session that has asked is closed */
        return true;
    struct sequencer_session *s =
        track == LIVE ? groups_put_trusted(&r->groups, g) : sequencer_put(q, g);

    if (s != NULL && g->cut == 0 && s->decoder.number >= s->asked)
        s->patient_ns = q->now_ns + SERVER_WAIT_NS;
    return s != NULL;
}

static bool line_take(struct receiver *r, struct feed_line *l, struct sequencer_datagram *g)
{
    const struct sequencer *q = &r->track[LIVE].sequencer;
    const enum groups_verdict verdict = groups_put(&r->groups, &l->config.group, GROUP_NAMED, g);

    assert(l >= r->line && l < r->line + r->lines);
    if (verdict != GROUPS_STRAY) {
        l->traffic = MAX(l->traffic, verdict == GROUPS_TAKEN ? LINE_OWN_FEED : LINE_OTHER_FEED);
        l->has_other_protocol = false;
        return true;
    }
    l->has_other_protocol |= g->messages > 0;
    if (l->has_other_protocol || g->cut > 0)
        return false;
    /* The line has had only heartbeats, which show no protocol. Their numbers count until some line
     * has a message, so that a collector catches up in a quiet market. */
    if (session_newest(q) != NULL && sequencer_find(q, g) == NULL)
        return true;
    l->traffic = LINE_OWN_FEED;
    if (r->groups.n == 0)
        (void)groups_put_trusted(&r->groups, g);
    return true;
}

static void receive(struct receiver *r, unsigned i)
{
    for (unsigned n = 0; n < BURST; n++) {
        const ssize_t bytes = recv(r->fd[i].fd, r->datagram, sizeof r->datagram, MSG_DONTWAIT);
        struct sequencer_datagram g;

        if (bytes < 0)
            return;
        bool is_read = sequencer_parse(&g, r->datagram, (size_t)bytes) && g.is_iex == r->is_iex;

        if (is_read)
            is_read = i < TRACKS ? answer_take(r, i, &g) : line_take(r, &r->line[i - TRACKS], &g);
        if (!is_read)
            feed_error(r->feed, "a datagram of %zd bytes is not of %s", bytes,
                       r->is_iex ? "IEX's TOPS or DEEP" : "TotalView-ITCH 5.0 over MoldUDP64");
        else if (g.cut > 0)
            feed_error(r->feed, "a datagram is cut short at message %ju",
                       (uintmax_t)(g.first + g.messages));
    }
}

static void socket_close(struct pollfd *p)
{
    if (p->fd >= 0)
        close(p->fd);
    p->fd = -1;
}

/* Opens the sockets that are not open. Returns true if a line is up. */
static bool sockets_open(struct receiver *r, int any_fd)
{
    struct sockaddr_storage to;
    const socklen_t to_bytes = config_socket_address(&r->server.ip, (uint16_t)r->server.port, &to);
    bool has_line = false;

    for (struct pollfd *p = r->fd; r->server.port != 0 && p < r->fd + TRACKS; p++) {
        if (p->fd < 0 && ((p->fd = socket(to.ss_family, SOCK_DGRAM | SOCK_CLOEXEC, 0)) < 0 ||
                          connect(p->fd, (struct sockaddr *)&to, to_bytes) < 0)) {
            feed_error(r->feed, "cannot reach the request server: %s", strerror(errno));
            socket_close(p);
        }
    }
    for (unsigned i = 0; i < r->lines; i++) {
        feed_line_open(&r->line[i], any_fd);
        has_line |= r->line[i].is_up;
    }
    feed_connected(r->feed, has_line);
    return has_line;
}

/* Reports the lines and symbols that fail. The symbols are those of the latest directory. */
static void failures_check(struct receiver *r)
{
    const struct sequencer_session *latest = NULL;

    for (unsigned i = 0; i < SEQUENCER_SESSIONS; i++) {
        const struct sequencer_session *s = r->track[LIVE].sequencer.session[i];

        if (s != NULL && s->newest > 0 && (latest == NULL || s->serial > latest->serial))
            latest = s;
    }
    if (latest != NULL)
        symbols_check(r, &latest->decoder);
    feed_lines_check(r->line, r->lines);
}

static int receiver_run(void *receiver)
{
    struct receiver *r = receiver;
    struct sequencer *live = &r->track[LIVE].sequencer, *replay = &r->track[REPLAY].sequencer;
    struct pollfd any = { .fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0) };
    uint64_t check_ns = 0, until_ns = 0;

    for (unsigned i = 0; i < TRACKS + r->lines; i++)
        r->fd[i] = (struct pollfd){ .fd = -1, .events = POLLIN };
    session_names_load(&r->names, feed_folder_fd(r->feed));
    while (feed_wait(r->feed, r->fd, TRACKS + r->lines, until_ns) != -ECANCELED) {
        live->now_ns = replay->now_ns = clock_monotonic_ns();
        live->unix_ns = replay->unix_ns = clock_unix_ns();
        for (unsigned i = 0; i < TRACKS + r->lines; i++) {
            if (r->fd[i].revents != 0)
                receive(r, i);
        }
        if (live->now_ns >= check_ns) {
            days_cover(r, sockets_open(r, any.fd));
            failures_check(r);
            check_ns = live->now_ns + NS_PER_S;
        }
        until_ns = holes_turn(r) ? live->now_ns + TICK_NS : check_ns;
    }
    live->now_ns = UINT64_MAX;
    sequencer_expire(live);
    losses_mark(r);
    days_cover(r, false);
    failures_check(r);
    sequencer_fini(live);
    sequencer_fini(replay);
    for (unsigned i = 0; i < TRACKS + r->lines; i++)
        socket_close(&r->fd[i]);
    socket_close(&any);
    return 0;
}

/* --- keys ----------------------------------------------------------------------------------- */

#define REFUSE(n, ...) yaml_refuse(error, file, (n)->line, (n)->column, __VA_ARGS__)
#define VALUE_SET(to, n, name, ...)                                                                \
    ((n) == NULL ? 0                                                                               \
                 : config_value_set(                                                               \
                       &(to),                                                                      \
                       &(struct config_key){                                                       \
                           .path = name, .bytes = sizeof(to), .value_default = "-", __VA_ARGS__ }, \
                       n, file, error))

/* One value needs no list. */
static const struct yaml_node *value_first(const struct yaml_node *keys, const char *name)
{
    const struct yaml_node *n = yaml_child(keys, name);

    return n != NULL && n->type == YAML_SEQUENCE ? n->first : n;
}

static const struct yaml_node *value_next(const struct yaml_node *n)
{
    return n->name == NULL ? n->next : NULL;
}

static int lines_read(struct receiver *r, const char *file, const struct yaml_node *keys,
                      char *error)
{
    const struct yaml_node *group = value_first(keys, "group"),
                           *interface = value_first(keys, "interface");

    if (group == NULL || interface == NULL)
        return REFUSE(keys, "the feed needs a group and an interface, as in --group 239.1.1.1:5000 "
                            "--interface eth1");
    for (; group != NULL; group = value_next(group)) {
        if (r->lines == LINES_MAX)
            return REFUSE(group, "a feed has %u groups at most", LINES_MAX);
        r->line[r->lines] = (struct feed_line){ .feed = r->feed,
                                                .letter = (char)('A' + r->lines),
                                                .socket = &r->fd[TRACKS + r->lines] };
        struct config_line *l = &r->line[r->lines++].config;

        if (VALUE_SET(l->group, group, "group", .type = TYPE_ENDPOINT) < 0 ||
            VALUE_SET(l->interface, interface, "interface", .type = TYPE_PATH) < 0 ||
            VALUE_SET(l->sources, yaml_child(keys, "sender"), "sender", .type = TYPE_ADDRESSES) < 0)
            return -EINVAL;
        if (config_line_fault(l) != NULL)
            return REFUSE(group, "line %c: %s", 'A' + r->lines - 1, config_line_fault(l));
        if (value_next(interface) != NULL && value_next(group) == NULL)
            return REFUSE(interface, "there are more interfaces than groups");
        interface = value_next(interface) != NULL ? value_next(interface) : interface;
    }
    return 0;
}

static int keys_read(struct receiver *r, const char *file, const struct yaml_node *keys,
                     char *error)
{
    const struct yaml_node *date = yaml_child(keys, "date"),
                           *server = yaml_child(keys, "request_server"),
                           *calendar = yaml_child(keys, "calendar");
    struct decoder_output out = { feed_source(r->feed), r->symbol, 0, 0, on_event, on_fault, NULL };
    uint32_t digest = 0;
    bool unsaid;

    r->is_iex = strcmp(yaml_child(keys, "from")->text, "iex") == 0;
    r->wait_ms = server != NULL ? SERVER_WAIT_NS / NS_PER_MS : 500;
    if (r->is_iex && server != NULL)
        return REFUSE(keys, "request_server is only for itch");
    r->has_calendar = calendar == NULL || strcmp(calendar->text, "us_equities") == 0;
    if (!r->has_calendar && strcmp(calendar->text, "none") != 0)
        return REFUSE(calendar, "calendar must be us_equities or none");
    if (strlen(out.source) > 31)
        return REFUSE(keys, "the source of this feed has 31 bytes at most");
    if (date != NULL && local_day_read(DATE_ORDER_UNSAID, date->text, strlen(date->text), &out.day,
                                       &unsaid) != strlen(date->text))
        return REFUSE(date, "date must be YYYY-MM-DD");
    for (const struct yaml_node *n = value_first(keys, "symbols"); n != NULL; n = value_next(n)) {
        const size_t bytes = strlen(n->text);

        if (bytes == 0 || bytes > 8 || out.symbols == DECODER_WANTED_MAX)
            return REFUSE(n, "a feed has up to %u symbols, each of 1 to 8 characters",
                          DECODER_WANTED_MAX);
        memcpy(memset(&r->symbol[out.symbols++], ' ', 8), n->text, bytes);
        digest += hash_symbol(n->text, bytes);
        snprintf(r->suffix, sizeof r->suffix, "/%08x", digest);
    }
    if (VALUE_SET(r->server, server, "request_server", .type = TYPE_ENDPOINT) < 0 ||
        VALUE_SET(r->wait_ms, yaml_child(keys, "wait_ms"), "wait_ms", .type = TYPE_NUMBER, .min = 1,
                  .max = 60000) < 0)
        return -EINVAL;
    for (struct track *t = r->track; t < r->track + TRACKS; t++) {
        out.arg = t;
        *t = (struct track){ r, { out, on_messages, .wait_ns = r->wait_ms * NS_PER_MS }, 0 };
    }
    r->groups.sequencer = &r->track[LIVE].sequencer;
    r->groups.takeover_ns = TAKEOVER_NS;
    return lines_read(r, file, keys, error);
}

static int receiver_open(void **ret, struct feed *f, const char *file, const struct yaml_node *keys,
                         char error[YAML_ERROR_BYTES])
{
    struct receiver *r = calloc(1, sizeof *r);

    if (r == NULL)
        return REFUSE(keys, "%s", strerror(ENOMEM));
    r->feed = f;
    int e = keys_read(r, file, keys, error);

    if (e >= 0) {
        e = calendar_set_init(&r->calendars);
        e = e == 0 ? 0 : REFUSE(keys, "%s", e == -ENOMEM ? strerror(ENOMEM) : CALENDAR_NO_ZONE);
    }
    if (e < 0) {
        free(r);
        return -EINVAL;
    }
    *ret = r;
    return 0;
}

static void receiver_close(void *receiver)
{
    calendar_set_fini(&((struct receiver *)receiver)->calendars);
    free(receiver);
}

static const char *const key_names[] = { "symbols", "group",          "interface",
                                         "sender",  "request_server", "wait_ms",
                                         "date",    "calendar",       NULL };

const struct feed_reader multicast_reader = {
    .keys = key_names,
    .can_wait = false,
    .open = receiver_open,
    .run = receiver_run,
    .close = receiver_close,
};
