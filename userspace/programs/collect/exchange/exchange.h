/*
 * exchange.h - what the files of exchange_reader share. A file (exchange-file.md) describes
 * the exchange. The reader watches and restarts each stream by itself (docs/design/collect.md).
 *
 * A group of symbols has one connection for each channel, and two while that is renewed. These two
 * work like two collectors: each keeps its own books and coverage, and the cluster drops the
 * duplicates.
 *
 * Thread:  the feed's reader.
 * Memory:  for each symbol and connection, the book's levels and the changes that wait for a
 *          snapshot.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_H

#include <errno.h>
#include <inttypes.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/output/buffer.h"
#include "collect/exchange/exchange_book.h"
#include "collect/exchange/exchange_file.h"
#include "collect/exchange/exchange_rest.h"
#include "collect/feed.h"
#include "collect/websocket.h"
#include "proto/event.pb.h"

#define EXCHANGE_RETRY_NS   (600 * NS_PER_S) /* for what the exchange has refused or lacks */
#define EXCHANGE_TURN_NS    (50 * NS_PER_MS) /* between two looks at the timers */
#define EXCHANGE_GROUPS_MAX 32u
#define EXCHANGE_TRIES_MAX  3u /* a book that fails more often in a row is reported */

/* The state of a stream on one connection. exchange_state.c has the transitions. */
enum stream_state {
    STREAM_WAITING,  /* its subscription has yet to be sent */
    STREAM_ASKED,    /* it is subscribed, and lacks its first event or its book's snapshot */
    STREAM_LIVE,     /* its events cover time, and its book is in order */
    STREAM_LEAVING,  /* its subscription has yet to be ended, so that it can begin again */
    STREAM_DRAINING, /* messages of the ended subscription may still arrive */
    STREAM_STATES
};

/* Why the feed reports a stream as failing. */
enum stream_health {
    HEALTH_SOUND,
    HEALTH_SILENT,  /* events should have come */
    HEALTH_REFUSED, /* the exchange has refused its subscription */
    HEALTH_BROKEN,  /* its book fails again and again */
};

/* The facts about a stream that outlast its connections. Times are monotonic. A sample is an event
 * that comes at least a turn after the last sample, so a burst counts once. A link has one for
 * the health and the pace of all its streams together. */
struct stream_watch {
    enum stream_health health;
    unsigned attempts; /* to subscribe again, since it was last sound */
    uint64_t retry_ns; /* the next one is not made before then */

    uint64_t samples;
    uint64_t first_ns;       /* the first sample */
    uint64_t resumed_ns;     /* the end of its last failure; for a link, also of its last outage */
    uint64_t since_ns;       /* the last sample, or the subscription after an outage */
    uint64_t longest_ns;     /* between two samples, of late */
    uint64_t symbol_samples; /* of all channels of its symbol, at since_ns */
    uint64_t batch_max;      /* it is subscribed with at most so many symbols; 0: any number */
    bool closes_line;        /* its subscription makes the exchange close the connection */

    unsigned hints;  /* samples of another channel that imply one of this, since since_ns */
    uint64_t due_ns; /* when hints or the REST API showed that it lacks an event, or 0 */
};

/* The time from a subscription to its first event, which is covered if the stream proves thin. */
struct stream_wait {
    uint64_t from_ns, due_ns; /* monotonic: its start, and the decision; 0: none is pending */
    uint64_t end_ms;          /* Unix: the first event */
    uint64_t samples;         /* among the events after the first */
    uint64_t sample_ns;       /* monotonic: the last of them, or the first event */
};

enum debt_state {
    DEBT_NONE,      /* no subscription has been accepted */
    DEBT_OPEN,      /* one has, and the stream has had no event */
    DEBT_SEARCHING, /* the REST API is asked for the trades before the first one */
    DEBT_SETTLED,   /* the stream has a range, so any further loss leaves a hole */
};

/* The time from a stream's first accepted subscription to its first event (exchange_debt.c). */
struct stream_debt {
    enum debt_state state;
    bool is_interrupted;    /* the stream was not subscribed, or dead, for a part of that time */
    uint64_t since_ms;      /* Unix: the subscription */
    uint64_t asked_ns;      /* monotonic: the same; 0 if an earlier process has made it */
    uint64_t ended_ns;      /* monotonic: the arrival of the first event */
    uint64_t first_unix_ns; /* the time of that event */
    uint64_t suspect_ns;    /* monotonic: a busy pace until then shows that it was dead; 0: no */
    uint64_t lowest;        /* of the numbers that are covered or reported as missing */
};

struct debt_file {
    struct buffer inherited;          /* its records at the start */
    uint64_t subscribed_ns, saved_ns; /* monotonic: the feed's first subscription; the last write */
    bool has_changed;
};

struct exchange_symbol {
    char name[FEED_NAME_BYTES]; /* as the exchange has it */
    const char *suffix;         /* that it is stored with */
    struct exchange_group *group;
    size_t slot;          /* its index in the group, and in each connection of the group */
    bool is_known;        /* the exchange has shown that it has this symbol */
    bool is_rejected;     /* its list or its REST API has shown the opposite */
    uint64_t unlisted_ms; /* Unix: the last list that lacked it, if a pattern was waiting; or 0 */
    uint64_t added_ns;    /* monotonic: when it got its first connection */
    /* On any connection: the Unix time that its last event has covered, and when that came. */
    uint64_t covered_ms[CHANNELS], event_ns[CHANNELS];
    uint64_t pause_ns[CHANNELS]; /* its longest silence of late, which spaces renewals */
    unsigned failures;           /* of its book, since the last good change */
    struct stream_watch watch[CHANNELS];
    struct stream_debt debt[CHANNELS];
    struct stream_wait wait[CHANNELS];
    uint64_t samples; /* of all its channels */
    struct rest_symbol rest;
};

/* One channel of one symbol on one connection. It moves when a symbol is added or removed. */
struct exchange_stream {
    struct exchange_line *line;
    struct exchange_symbol *symbol;
    struct feed_range range;
    enum stream_state state;

    uint64_t request;    /* the number of the message that has subscribed it; 0: none has */
    uint64_t due_ns;     /* monotonic: its next message is not sent before then */
    uint64_t asked_ns;   /* monotonic: when it was last subscribed */
    uint64_t confirm_ns; /* monotonic: when the confirmation of that subscription is overdue */
    uint64_t live_ns;    /* monotonic: when it last became live */
    unsigned restarts;   /* that have followed each other quickly */
    bool is_alone;       /* its request had no other symbol */
    bool is_confirmed;   /* an event, or a reply with its name, has followed its request */
    bool has_odd_price;  /* a price that converts no size has been reported */
    bool has_lost;       /* it has a hole, so it cannot take over the old connection's coverage */

    uint64_t first_ms, next_ms; /* Unix: where its first and its next range begin; 0: unknown */
    uint64_t event_ms;          /* the exchange's time of the last event */
    /* Monotonic: the first message after its subscription, its last event, and the first one that
     * cannot be the state with which a subscription begins. */
    uint64_t answered_ns, event_ns, news_ns;
    uint64_t
        ticker_ns; /* monotonic: its last ticker that had no value for a derivative's channel */
    uint64_t proven_ns;    /* monotonic: the last ping whose pong such a ticker has followed */
    uint64_t inherited_ns; /* monotonic: the subscription of a predecessor without events, or 0 */
    uint64_t moment_ns;
    struct buffer moment; /* hashes of the events of that time */
    struct buffer rate;   /* the last funding rate, as an attribute; empty if one may be lost */
    struct exchange_book book;
};

/* A connection. Its times are monotonic unless they say otherwise. */
struct exchange_line {
    struct exchange_channel *channel;
    struct exchange_link *link;
    struct websocket *socket; /* NULL if the channel is polled */
    struct exchange_stream *stream;
    size_t streams, stream_room;
    struct pollfd wait;
    bool is_open;
    bool is_idle;       /* its socket has nothing to read */
    bool has_times;     /* its events have the exchange's times */
    bool has_error;     /* the exchange has sent an error that belongs to no known request */
    bool is_faulty;     /* a stream needs a new connection */
    bool has_strangers; /* it may bring symbols that were removed */

    uint64_t requests, replies; /* texts that were sent, and how many of them are answered */
    uint64_t subscriptions;     /* those of the texts that begin or end subscriptions */
    uint64_t due_ns;            /* no stream has a message to send before then */
    uint64_t left_ns;           /* when it last ended a subscription */
    uint64_t refused_ns, refused_request; /* of the last refusal */
    struct buffer farewells; /* the names of removed symbols that are still subscribed */
    bool is_subscribed;      /* each stream has had its first turn to subscribe */
    bool awaits_message;     /* none has come since the last subscription */
    bool names_symbols;      /* the exchange's replies say which symbols it has accepted */

    uint64_t opened_ns, heard_ns, event_ns, sent_ns, pinged_ns, beat_ns, ready_ns, renew_ns;
    uint64_t emptied_ns;                   /* when it had last read all that had arrived */
    uint64_t odd_time_ns;                  /* when a first event had an absurd time, or 0 */
    uint64_t snapshot_ns, subscription_ns; /* of the last ones */
    uint64_t events;
    uint64_t newest_unix_ns; /* of all changes of books */
    uint64_t pong_unix_ms;   /* when the last ping was sent that has been answered */
    uint64_t proven_ns; /* the last ping whose pong an event of the whole market has followed */
    uint64_t offset_ns; /* the largest difference between an event's time and its arrival, or 0 */
    uint64_t stop_ns;   /* when it sent the last ping before the feed stops, or 0 */
};

/* The connection of one channel for one group, and its predecessor during a renewal. */
struct exchange_link {
    struct exchange_channel *channel;
    struct exchange_group *group;
    struct exchange_line *line, *old;
    unsigned failures;
    uint64_t connect_ns; /* not before then */
    struct stream_watch watch;
};

/* At most symbols_max symbols that share their connections. */
struct exchange_group {
    struct exchange_symbol **symbol;
    size_t symbols, symbol_room;
    struct exchange_link link[CHANNELS];
};

struct exchange_channel {
    struct exchange *exchange;
    enum channel_kind kind;
    struct exchange_keys keys;
    const struct mapping *mapping; /* NULL: the channel is not collected */
    struct mapping *own_mapping, *fill_mapping;
    bool has_events; /* of any symbol, ever */
};

struct exchange {
    struct feed *feed;
    struct yaml_doc doc;
    struct exchange_keys keys; /* those outside the channels */
    const char *proxy, *ca;
    struct exchange_symbol **symbol; /* sorted by name */
    size_t symbols, symbol_room;
    struct exchange_group group[EXCHANGE_GROUPS_MAX];
    size_t groups;
    struct exchange_channel channel[CHANNELS];
    struct exchange_choice *choice;
    _Atomic(struct exchange_choice *) next_choice; /* from a reload, or NULL */
    uint64_t listed_ms; /* Unix: the request for the last list that these patterns saw; or 0 */
    struct exchange_rest rest;
    struct exchange_quota quota;
    struct debt_file debts;
    struct mapper *mapper;
    uint64_t now_ns, unix_ns; /* the times that exchange_do_work() was last given */
    uint64_t turn_ns;         /* when the timers are checked next */
    uint64_t message_id[2];
    uint64_t connect_ns;   /* after a refused handshake, nothing connects before then */
    uint64_t sample_ns;    /* of the last sample of any stream */
    uint64_t reopening_ns; /* until then, streams may follow the first one after a common pause */
    struct book_update update; /* that is being read */
    struct buffer text, event, draft;
    sluice_v1_Event scratch;
};

#define EACH_STREAM(s, l)                                                                          \
    for (struct exchange_stream *s = (l)->stream; s < (l)->stream + (l)->streams; s++)

static inline bool exchange_has_passed(const struct exchange *x, uint64_t since_ns, uint64_t ms)
{
    return x->now_ns >= since_ns + ms * NS_PER_MS;
}

/* Converts a monotonic time, which may be later than x->now_ns, to Unix time. */
static inline uint64_t exchange_to_unix_ns(const struct exchange *x, uint64_t monotonic_ns)
{
    return x->unix_ns + monotonic_ns - x->now_ns;
}

static inline bool exchange_stream_is_live(const struct exchange_stream *s)
{
    return s->state == STREAM_LIVE;
}

/* Do its messages belong to a subscription that is being ended? */
static inline bool exchange_stream_is_ending(const struct exchange_stream *s)
{
    return s->state == STREAM_LEAVING || s->state == STREAM_DRAINING;
}

/* Does it lack a confirmation that the exchange gives for every accepted subscription? */
static inline bool exchange_stream_is_unconfirmed(const struct exchange_stream *s)
{
    return s->line->channel->keys.confirm_ms != 0 && !s->is_confirmed;
}

/* Is its connection being replaced? */
static inline bool exchange_stream_is_old(const struct exchange_stream *s)
{
    return s->line == s->line->link->old;
}

/* Has it a book whose next change would not show that others are lost? */
static inline bool exchange_book_is_unchecked(const struct exchange_stream *s)
{
    const struct exchange_keys *k = &s->line->channel->keys;

    return exchange_book_has_snapshot(&s->book) && !k->numbered && k->checksum == NULL;
}

/* Returns when the connection's last answered ping frame was sent, or 0. */
static inline uint64_t exchange_line_answered_ns(const struct exchange_line *l)
{
    return l->socket != NULL ? websocket_answered_ns(l->socket) : 0;
}

static inline struct stream_watch *exchange_watch_of(const struct exchange_stream *s)
{
    return &s->symbol->watch[s->line->channel->kind];
}

/* --- exchange_reader.c ------------------------------------------------------------------------ */

/* Runs one round of the reader: checks the timers, serves the connections, and waits in
 * feed_wait(). All decisions on silence and renewal use the given monotonic and Unix time. Returns
 * 0, -ECANCELED when the feed stops, or another errno if no attempt to connect can succeed. */
int exchange_do_work(struct exchange *x, uint64_t now_ns, uint64_t unix_ns);
/* Runs one round of an orderly stop: pings the connections that have quiet streams, and covers
 * those streams up to the ping. Returns false while a pong is awaited. */
bool exchange_stop_do_work(struct exchange *x, uint64_t now_ns, uint64_t unix_ns);

/* --- exchange_choice.c ------------------------------------------------------------------------ */

/* The key `symbols`, in its order. It is one allocation. */
struct exchange_choice {
    size_t words, patterns;
    struct choice_word {
        char text[FEED_NAME_BYTES];
        bool is_pattern;
    } word[];
};

/* Reads the key into x->choice, and adds the symbols that it names. A probe needs no such key. */
int exchange_choice_read(struct exchange *x, const char *file, const struct yaml_node *keys,
                         char error[YAML_ERROR_BYTES]);
bool exchange_choice_matches(const struct exchange *x, const struct choice_word *w,
                             const char *name);
/* Adds and removes symbols by a complete list, which was asked for at that monotonic time. */
void exchange_choice_follow(struct exchange *x, const struct exchange_list *list,
                            uint64_t asked_ns);
/* Shows in the feed's status that the list cannot be read, until it can. */
void exchange_choice_fail(struct exchange *x, const char *why);

/* The `reload` of struct feed_reader: moves the choice of `fresh` to the running reader. */
void exchange_choice_reload(void *reader, void *fresh);
/* Applies the choice of a reload. Returns false if none has come. */
bool exchange_choice_renew(struct exchange *x);

/* --- exchange_group.c ------------------------------------------------------------------------- */

struct exchange_symbol *exchange_symbol_find(const struct exchange *x, const char *name,
                                             size_t bytes);
/* Adds a symbol, in capitals if the description says so. Returns 0, -EEXIST, -ENOMEM, -EINVAL if
 * the name is no symbol, -ENAMETOOLONG, -E2BIG if all groups are full, or -EDQUOT if it would
 * exceed the exchange's quota. */
int exchange_symbol_add(struct exchange *x, const char *name);
/* Ends the symbol's streams, and frees it. Neither function may be called during a message. */
void exchange_symbol_remove(struct exchange *x, struct exchange_symbol *symbol);
/* Frees all symbols. The connections are closed by then. */
void exchange_groups_fini(struct exchange *x);
/* Returns the stream on the channel's newest connection, or NULL if there is none. */
struct exchange_stream *exchange_stream_of(const struct exchange_symbol *symbol,
                                           enum channel_kind kind);
/* Returns the same stream on the other connection of a renewal, or NULL. */
struct exchange_stream *exchange_stream_twin(const struct exchange_stream *s);

/* --- exchange_line.c -------------------------------------------------------------------------- */

/* Returns a line with the group's streams and no socket, or NULL without memory. */
struct exchange_line *exchange_line_make(struct exchange_link *k);
struct websocket_options exchange_socket_options(const struct exchange_channel *c);
/* Gives the link a new connection. Returns an error only if no attempt can succeed. */
int exchange_line_open(struct exchange_link *k);
/* Ends the streams, and sets *line to NULL, which it may be already. */
void exchange_line_close(struct exchange_line **line);
/* Sends and reads, and closes the line if it fails. It may lower the monotonic time *until_ns. */
void exchange_line_do_work(struct exchange_line **line, uint64_t *until_ns);

/* --- exchange_renewal.c ----------------------------------------------------------------------- */

/* Empties k->line for a new connection. The more useful one of the present two stays as k->old. */
void exchange_renewal_begin(struct exchange_link *k);
/* Closes the old connection once the new one has all its streams. */
void exchange_renewal_tend(struct exchange_link *k);

/* --- exchange_state.c ------------------------------------------------------------------------- */

/* Appends the symbol's stream to a line that has room for it. */
void exchange_stream_init(struct exchange_line *l, struct exchange_symbol *symbol);
/* Stores what the stream holds back, marks its book as interrupted, and frees its memory. */
void exchange_stream_fini(struct exchange_stream *s);
void exchange_stream_move(struct exchange_stream *s, enum stream_state to);
/* Moves to a state in which the stream sends a message, at a monotonic time or later. */
void exchange_stream_queue(struct exchange_stream *s, enum stream_state to, uint64_t due_ns);
/* Makes it live, because an event of it was stored. */
void exchange_stream_begin(struct exchange_stream *s);
/* Its book is no longer in order. The subscription stays. */
void exchange_stream_interrupt(struct exchange_stream *s);
/* Ends the subscription and begins another, the later the more often that has happened. If the
 * description has no `unsubscribe`, it has the connection renewed. */
void exchange_stream_resubscribe(struct exchange_stream *s);
/* Forgets the failures of a stream that has been live for long enough. */
void exchange_stream_forgive(struct exchange_stream *s);
/* Returns how often it has failed in a row. Several short lives count as one failure. */
unsigned exchange_stream_failures(const struct exchange_stream *s);
/* Returns a pause that doubles with each attempt, up to EXCHANGE_RETRY_NS. */
uint64_t exchange_backoff_ns(uint64_t first_ms, unsigned attempts);

/* --- exchange_subscribe.c --------------------------------------------------------------------- */

/* Sends the next subscription or its end, if one is due. Returns 0 or a negative errno. */
int exchange_subscriptions_send(struct exchange_line *l);

/* --- exchange_reply.c ------------------------------------------------------------------------- */

/* Returns the stream of the line's only symbol that the text names, or NULL. */
struct exchange_stream *exchange_stream_named(struct exchange_line *l, const char *text,
                                              size_t bytes);
/* Takes a message without events. `error` is NULL, or the message as plain text if it is one. */
void exchange_reply_take(struct exchange_line *l, const char *text, size_t bytes,
                         const char *error);
/* The exchange has accepted the stream's subscription. */
void exchange_reply_confirm(struct exchange_stream *s);
/* Refuses a stream whose confirmation is overdue. */
void exchange_reply_tend(struct exchange_stream *s);
/* The exchange has closed the connection, which may be its reply to a subscription. */
void exchange_reply_close(struct exchange_line *l);

/* --- exchange_watch.c ------------------------------------------------------------------------- */

/* Counts the stream's silence from now on. */
void exchange_watch_start(const struct exchange_stream *s);
/* Takes a sign of life, and learns the stream's pace. */
void exchange_watch_note(const struct exchange_stream *s);
/* Reports and restarts a stream that is silent for too long, and ends reports that are over. */
void exchange_watch_tend(struct exchange_stream *s);
/* Takes a sign of life of any symbol on the line, and learns the pace of the line's link. */
void exchange_link_note(struct exchange_line *l);
/* Reports and renews a busy link of a sparse channel whose streams have all stopped. */
void exchange_link_tend(struct exchange_link *k);
/* A symbol has left the link, so its pace is no longer known. A failure ends with the last one. */
void exchange_link_shrink(struct exchange_link *k);
/* Returns true if the stream has an accepted subscription, and neither it nor its link fails. */
bool exchange_watch_is_sound(const struct exchange_stream *s);
/* Returns true if a sound stream's present silence fits its pace, and nothing hints at a loss. */
bool exchange_watch_is_quiet(const struct exchange_stream *s);
/* Returns from when on a subscription that was accepted at from_ns can be assumed to work. */
uint64_t exchange_watch_sound_ns(const struct exchange_stream *s, uint64_t from_ns);
/* The exchange does not know the symbol. Its streams fail until they have an event. */
void exchange_symbol_refuse(struct exchange *x, struct exchange_symbol *symbol, const char *why);
/* Returns true if the symbol has to be found in the exchange's list before it is subscribed. */
bool exchange_symbol_needs_listing(const struct exchange *x, const struct exchange_symbol *symbol);
/* Returns true while that holds its subscription back. A list that fails or is slow does not. */
bool exchange_stream_is_held(const struct exchange_stream *s);
/* A poll has brought no value. The stream fails and has a gap until the next one does. */
void exchange_poll_fail(struct exchange_stream *s, const char *why);

/* --- exchange_debt.c -------------------------------------------------------------------------- */

void exchange_debts_load(struct exchange *x);
/* Writes the open debts if they have changed, at most once a second unless is_last. */
void exchange_debts_save(struct exchange *x, bool is_last);
/* The stream is being subscribed. That interrupts an open debt, unless an old connection has it. */
void exchange_debt_subscribe(const struct exchange_stream *s);
/* Opens the debt of an accepted subscription, cancels that of a refused or unknown symbol, and
 * reports the wait of a stream that turns out to be busy. */
void exchange_debt_tend(const struct exchange_stream *s);
/* The stream may have lost events. An open debt of times becomes a gap at once. */
void exchange_debt_interrupt(const struct exchange_stream *s);
/* The same for an unreadable message, which may come before the debt has been opened. A message
 * that is known to be the stream's own shows that the subscription was accepted. */
void exchange_debt_lose(const struct exchange_stream *s, bool is_own);
/* Takes an event that was stored and covered. Only the stream's first one counts. */
void exchange_debt_end(const struct exchange_stream *s, uint64_t number, uint64_t time_ns);
/* The stream is covered up to a Unix time, so an open debt begins after that time. */
void exchange_debt_advance(const struct exchange_stream *s, uint64_t covered_ms);
/* Ends a renewal. If only the new connection has had the first events, the old one was dead. */
void exchange_debt_compare(const struct exchange_stream *s, const struct exchange_stream *old);
/* Reports numbers or milliseconds before the first event as missing. from_ns is the time of
 * `first`, or 0 for that of the subscription. */
void exchange_debt_miss(const struct exchange_stream *s, uint64_t first, uint64_t last,
                        uint64_t from_ns);
/* Ends the search for earlier trades. If it has not explained an interruption, one missing number
 * stands for all that may be lost. */
void exchange_debt_settle(const struct exchange_stream *s, bool is_explained);
/* Should the REST API be asked whether the silent symbol has had a trade? */
bool exchange_debt_wants_latest(const struct exchange_stream *s);

/* --- exchange_stream.c ------------------------------------------------------------------------ */

/* Changes to a mapper's event. The event gets a new id unless all of them are zero. */
struct event_edit {
    uint64_t seed, time_ns, sequence, previous, previous_ns, provisional;
    bool keeps_time; /* the old one, as the venue's */
};

/* Returns the length that the name needs. */
int exchange_stream_name(char ret[FEED_NAME_BYTES], const struct exchange_channel *c,
                         const struct exchange_symbol *symbol);
void exchange_store(struct exchange_stream *s, const uint8_t *event, size_t bytes,
                    const struct event_edit *edit);
/* Covers the time up to an event that was just stored. has_time: the exchange has given it. */
void exchange_cover_event(struct exchange_stream *s, uint64_t time_ns, bool has_time);
/* Reports a wrong clock if the line has had only absurd times for a while. */
void exchange_clock_tend(struct exchange_line *l);
/* Learns from the stream's silence, which an event or a renewal ends. */
void exchange_pause_note(const struct exchange_stream *s);
/* Goes on to cover a time without events. */
void exchange_cover_time(struct exchange_stream *s, uint64_t until_ms);
/* Covers the quiet time for which there is evidence while the feed runs. */
void exchange_quiet_tend(struct exchange_stream *s);
/* Returns true if an orderly stop should cover the stream's present silence. */
bool exchange_quiet_is_coverable(const struct exchange_stream *s);
/* Covers such a silence up to the sending of a ping that has been answered. */
void exchange_quiet_cover(struct exchange_stream *s, uint64_t pinged_ns);
/* Reports the time since the symbol's last event as missing. */
void exchange_cover_miss(const struct exchange_stream *s);
/* Leaves a hole in the time that is covered. */
void exchange_cover_skip(struct exchange_stream *s);

/* --- exchange_message.c ----------------------------------------------------------------------- */

void exchange_message(struct exchange_line *l, const char *text, size_t bytes);
/* Takes an answer of the REST API: a snapshot, the trades from x->rest.first to x->rest.last, or a
 * polled value. Returns false if it is an error or unreadable. */
bool exchange_answer(struct exchange_stream *s, const char *text, size_t bytes);

/* --- exchange_probe.c ------------------------------------------------------------------------- */

/* The `probe` of struct feed_reader. */
enum feed_probed exchange_probe(void *reader, FILE *out);

#endif
