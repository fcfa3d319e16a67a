/*
 * exchange.h - what the files of exchange_reader share. A data file (docs/exchanges.md) describes
 * the exchange. Each channel has a connection of its own, and two while that is renewed. These two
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
#include "collect/feed.h"
#include "net/transfer.h"
#include "proto/event.pb.h"

#define EXCHANGE_RETRY_NS (600 * NS_PER_S) /* for what the exchange has refused or lacks */
#define EXCHANGE_TURN_NS  (50 * NS_PER_MS) /* between two looks at the timers */

enum channel_kind { CHANNEL_TRADES, CHANNEL_QUOTES, CHANNEL_BOOKS, CHANNELS };

/* The keys of a data file, for one channel. Texts that it lacks are NULL. */
struct exchange_keys {
    const char *url, *format, *mapping, *subscribe, *topic, *ping, *renew_on, *suffix, *suffix_for;
    const char *rest_url, *rest_header, *probe, *snapshot, *fill, *fill_mapping;
    const char *symbol, *number, *previous, *first, *checksum, *checksum_of;
    uint64_t symbols_max, topics_max, fill_max, depth;
    uint64_t send_ms, ping_ms, stall_ms, quiet_ms, renew_ms, overlap_ms, rest_ms, hold_ms;
    bool upper, numbered, timed;
};

struct exchange_symbol {
    char name[FEED_NAME_BYTES]; /* as the exchange has it */
    const char *suffix;         /* that it is stored with */
    /* On any connection: the Unix time that its last event has covered, and when that came. */
    uint64_t covered_ms[CHANNELS], event_ns[CHANNELS];
    uint64_t pause_ns[CHANNELS]; /* its longest silence of late */
    unsigned failures;           /* of its book, since the last good change */
};

/* A snapshot or a change. */
struct book_update {
    struct book_update *next;
    struct buffer parts; /* its events, as fields of protobuf */
    uint64_t number, previous, time_ns, link_ns;
    uint32_t checksum;
    bool is_snapshot, has_time, has_checksum, lacks_sequence, is_folded;
};

struct depth_side {
    struct depth_level {
        __int128 price, size; /* of 10^-18 */
        uint32_t orders;
    } * level;                  /* the best one first */
    size_t levels, room, front; /* the room from `level` on, and before it */
};

struct depth {
    struct depth_side side[2];
    uint32_t price_scale, size_scale; /* the largest so far */
};

struct exchange_book {
    bool has_snapshot, has_changed, has_failed;
    bool is_by_clock; /* the exchange has given no time for the snapshot */
    bool is_same;     /* its snapshot was the old connection's book */
    bool is_behind;   /* the next connection's snapshot has shown a change that it lacks */
    char source[pb_membersize(sluice_v1_Event, source)];
    char venue[pb_membersize(sluice_v1_OrderBook, venue)];
    uint64_t number, time_ns, hash; /* of the last update */
    uint64_t skipped_number;        /* of the last change that its snapshot had already */
    uint64_t twin_number, twin_ns;  /* how far a connection came that left the book to this one */
    struct book_update held;        /* a snapshot whose time depends on the next change */
    uint64_t held_ns;               /* monotonic: since when; 0: there is none */
    uint64_t provisionals;          /* how often it was stored before that change */
    uint64_t venue_ns;              /* the last change's own time */
    uint64_t link_ns;               /* by which the next change without a number names that one */
    struct book_update *waiting, *waiting_last;
    size_t waiting_bytes;
    struct depth depth;
};

/* One symbol on one connection. */
struct exchange_stream {
    struct exchange_line *line;
    struct exchange_symbol *symbol;
    struct feed_range range;
    bool is_live;               /* its subscription works, and a book is in order */
    uint64_t first_ms, next_ms; /* Unix: where its first and its next range begin; 0: unknown */
    uint64_t event_ms;          /* the exchange's time of the last event */
    /* Monotonic: the first message after its subscription, its last event, and the first one that
     * cannot be the state with which a subscription begins. */
    uint64_t answered_ns, event_ns, news_ns;
    uint64_t moment_ns;
    struct buffer moment; /* hashes of the events of that time */
    struct exchange_book book;
};

/* A connection. Its times are monotonic unless they say otherwise. */
struct exchange_line {
    struct exchange_channel *channel;
    struct websocket *socket;
    bool is_open, has_error, has_lost, has_times;
    bool is_faulty;              /* a book needs a new subscription */
    size_t subscribed, answered; /* symbols; the latter were followed by a message */
    uint64_t opened_ns, heard_ns, event_ns, sent_ns, pinged_ns, beat_ns, ready_ns, renew_ns;
    uint64_t snapshot_ns, subscription_ns; /* of the last ones */
    uint64_t events;
    uint64_t newest_unix_ns; /* of all changes of books */
    uint64_t pong_unix_ms;   /* when the last ping was sent that has been answered */
    struct exchange_stream stream[];
};

struct exchange_channel {
    struct exchange *exchange;
    enum channel_kind kind;
    struct exchange_keys keys;
    const struct mapping *mapping; /* NULL: the channel is not collected */
    struct mapping *own_mapping, *fill_mapping;
    struct exchange_line *line, *old;
    unsigned failures;
    uint64_t connect_ns; /* not before then */
};

struct exchange_rest {
    struct transfer_pool pool;
    struct transfer transfer;
    struct transfer_request request;
    enum { REST_IDLE, REST_SNAPSHOT, REST_FILL, REST_PROBE } task, last_task;
    size_t symbol, turn, probed;
    struct feed_gaps gaps;
    struct buffer asked;                   /* the ranges of trades that have had their turn */
    uint64_t first, last, gap_last, found; /* trades */
    unsigned failures;
    uint64_t next_ns, retry_ns;
};

struct exchange {
    struct feed *feed;
    struct yaml_doc doc;
    struct exchange_keys keys; /* those outside the channels */
    const char *proxy, *ca;
    struct exchange_symbol *symbol; /* sorted */
    size_t symbols;
    struct exchange_channel channel[CHANNELS];
    struct exchange_rest rest;
    struct mapper *mapper;
    uint64_t now_ns, message_id[2];
    struct book_update update; /* that is being read */
    struct buffer text, event;
    sluice_v1_Event scratch;
};

extern const char *const exchange_channel_names[CHANNELS];

/* --- exchange_file.c -------------------------------------------------------------------------- */

/* Reads the feed's keys, and the data file that they name. */
int exchange_configure(struct exchange *x, const char *file, const struct yaml_node *keys,
                       char error[YAML_ERROR_BYTES]);
/* Appends a template for n symbols. */
void exchange_expand(struct buffer *to, const struct exchange_channel *c, const char *template,
                     const struct exchange_symbol *symbol, size_t n);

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
/* Learns from the stream's silence, which an event or a renewal ends. */
void exchange_pause_note(const struct exchange_stream *s);
/* Goes on to cover a time without events. */
void exchange_cover_time(struct exchange_stream *s, uint64_t until_ms);
/* Reports the time since the symbol's last event as missing. */
void exchange_cover_miss(const struct exchange_stream *s);
/* Leaves a hole in the time that is covered. */
void exchange_cover_skip(struct exchange_stream *s);

/* --- exchange_depth.c ------------------------------------------------------------------------- */

/* Returns false without memory. */
bool depth_apply(struct depth *d, const sluice_v1_OrderBook *b);
/* Removes levels beyond `most`, as many as one event holds. Returns false if there are none. */
bool depth_trim(struct depth *d, size_t most, sluice_v1_OrderBook *ret_change);
/* Gives the levels from `first` on that one event holds. Returns false if a number does not fit. */
bool depth_part(const struct depth *d, size_t first, sluice_v1_OrderBook *ret);
bool depth_is_equal(const struct depth *a, const struct depth *b);
void depth_fini(struct depth *d);
uint32_t depth_checksum(const struct depth *d, bool of_digits);

/* --- exchange_book.c -------------------------------------------------------------------------- */

/* Checks and stores an update. It may take its parts. */
void exchange_book_take(struct exchange_stream *s, struct book_update *u);
/* Is it a snapshot that shows that the old book lacks nothing? */
bool exchange_book_is_same(const struct exchange_stream *s, const struct exchange_book *old);
/* Stores the snapshot that is held, if no change has followed it in time, or none will. */
void exchange_book_release(struct exchange_stream *s, bool is_last);
/* Marks the stored book as doubtful, forgets it, and asks for a new snapshot. `why` is NULL unless
 * the fault is this book's own. */
void exchange_book_restart(struct exchange_stream *s, const char *why);
void exchange_book_fini(struct exchange_book *b);

/* --- exchange_message.c ----------------------------------------------------------------------- */

/* Takes a message of the connection, or the answer to the request in x->rest. Returns false if it
 * is an error or unreadable. */
bool exchange_message(struct exchange_line *l, const char *text, size_t bytes, bool is_answer);

/* --- exchange_rest.c -------------------------------------------------------------------------- */

/* Never waits. Returns the monotonic time at which it wants its next turn. */
uint64_t exchange_rest_do_work(struct exchange *x);
/* How long to wait after so many failures, of which the last had this status of HTTP. */
uint64_t exchange_pause_ns(unsigned failures, long status, uint64_t retry_after_s);

#endif
