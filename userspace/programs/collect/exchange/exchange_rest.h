/*
 * exchange_rest.h - decides what a feed asks of an exchange's REST API, and when: snapshots,
 * missing trades, polled values, the list of symbols, and whether a silent symbol exists.
 *
 * Thread:  the feed's reader.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_REST_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_REST_H

#include "collect/exchange/exchange_limit.h"
#include "collect/exchange/exchange_list.h"
#include "collect/exchange/exchange_request.h"

#define REST_REQUESTS_MAX 16u /* of one feed at a time */

struct exchange_stream;

/* Says when one question may be asked again. */
struct rest_timer {
    uint64_t next_ns;  /* monotonic; UINT64_MAX while its request is under way */
    unsigned failures; /* in a row */
};

/* Missing trades that the exchange will soon stop returning. */
struct expiring_gap {
    uint64_t first, last; /* 0: there are none */
    uint64_t from_ns;     /* the time of the trade before them */
};

/* The requests of one symbol. It begins zeroed. */
struct rest_symbol {
    struct rest_timer timer[CHANNELS]; /* a channel has one of fill, snapshot and poll at most */
    struct rest_timer check, latest;
    bool may_have_gap;          /* false: the cluster's last gaps have nothing more to ask for */
    struct buffer asked;        /* the ranges of trades that have had their turn */
    uint64_t forget_ns;         /* when those may get another turn */
    uint64_t newest, newest_ns; /* the number and the exchange's time of its newest live trade */
    struct expiring_gap expiring;
};

struct exchange_rest {
    struct transfer_pool pool;
    struct exchange_request request[REST_REQUESTS_MAX];
    uint64_t next_ns;             /* of the next look for a question */
    unsigned channel_turn;        /* the channel at which that look begins */
    size_t symbol_turn[CHANNELS]; /* and the symbol */
    uint64_t spent_ms;            /* by that channel in its turn */
    bool was_urgent;              /* the last snapshot that was asked for */
    struct feed_gaps gaps;
    unsigned hurries; /* early reports, which fetch further pages of gaps after the start */
    uint64_t hurried_ns;
    uint64_t first, last;      /* the trades of the address or the answer that is at hand */
    struct exchange_list list; /* its pages so far */
    struct rest_timer list_timer;
    bool has_tried_list; /* the first attempt to read the list has ended */
    struct exchange_contracts contracts;
};

/* Returns 0 or a negative errno. exchange_rest_close() is due in both cases, while the symbols are
 * still there. */
int exchange_rest_open(struct exchange *x);
void exchange_rest_close(struct exchange *x);
/* Never waits. It may add and remove symbols. Returns the monotonic time of its next turn. */
uint64_t exchange_rest_do_work(struct exchange *x);
/* Returns the number of requests in flight. */
size_t exchange_rest_busy(const struct exchange_rest *r);
/* The descriptor to wait for, or -1. */
int exchange_rest_fd(const struct exchange *x);
/* Should the connection delay its subscriptions until the contracts' sizes have arrived? */
bool exchange_rest_awaits_contracts(const struct exchange_line *l);
/* Returns the contract for an event of the stream, or NULL. Warns if a needed one is unknown. */
const struct exchange_contract *exchange_rest_contract(const struct exchange_stream *s);
/* Ends the requests of a symbol that is about to be removed. */
void exchange_rest_forget(struct exchange *x, struct exchange_symbol *symbol);

/* --- exchange_fill.c -------------------------------------------------------------------------- */

/* How many numbers a request takes on each side of the missing ones. */
uint64_t exchange_fill_margin(const struct exchange_keys *k);
/* Finds the stream's lowest missing trades that have not had their turn, or returns false. */
bool exchange_fill_choose(const struct exchange_stream *s, struct fill_range *ret);
/* Takes the number of a live trade, before s->range gets it. */
void exchange_fill_note(const struct exchange_stream *s, uint64_t number, uint64_t time_ns);
/* Takes the cluster's latest page of gaps, if a new one has arrived. */
void exchange_fill_follow(struct exchange *x);
/* Finds the stream's missing trades that expire soon. Returns the estimated nanoseconds until the
 * first one expires, or UINT64_MAX if there are none. */
uint64_t exchange_fill_expiring(const struct exchange_stream *s, struct fill_range *ret);
/* Stores the trades of an answer. Returns false if the same request should be repeated. */
bool exchange_fill_take(struct exchange_stream *s, const struct fill_range *range, const char *text,
                        size_t bytes);
/* Tells the watch if the answer has a trade that the present subscription should have brought. */
void exchange_latest_take(struct exchange_stream *s, const char *text, size_t bytes);
/* Asks no more for these trades, until all open gaps of the symbol get another turn. */
void exchange_fill_give_up(const struct exchange_stream *s, const struct fill_range *range);

#endif
