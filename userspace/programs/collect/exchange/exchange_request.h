/*
 * exchange_request.h - one request to an exchange's REST API, in the pool of x->rest.
 *
 * Thread:  the feed's reader, or the probe. No function waits.
 * Memory:  the answer's pages, from the start until exchange_request_close().
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_REQUEST_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_REQUEST_H

#include "collect/exchange/exchange_file.h"
#include "collect/feed.h"
#include "net/transfer.h"

enum rest_task {
    REST_IDLE,
    REST_SNAPSHOT,
    REST_FILL,
    REST_POLL,
    REST_CHECK,  /* whether the exchange knows a symbol, with the key `probe` */
    REST_LATEST, /* the last trade of a symbol whose stream has had none */
    REST_LIST,   /* the next page of x->rest.list */
};

/* The numbers of missing trades that one request is for, and the end of their gap. */
struct fill_range {
    uint64_t first, last, gap_last;
    bool is_search;   /* they precede the stream's first trade, and may not be missing at all */
    bool is_expiring; /* the exchange will soon stop returning them */
};

struct rest_question {
    enum rest_task task;
    enum channel_kind kind;         /* of a snapshot, a fill or a poll */
    struct exchange_symbol *symbol; /* NULL for the list */
    struct fill_range fill;
};

/* Zeroed, it is idle. It must not move otherwise. */
struct exchange_request {
    struct rest_question question;
    struct transfer transfer;
    struct transfer_request http;
    uint64_t started_ns;
    bool is_retry;              /* the last request for its question has failed */
    char why[YAML_ERROR_BYTES]; /* unless it was answered */
};

enum request_outcome {
    REQUEST_ANSWERED, /* wholly, with the status 200 */
    REQUEST_REFUSED,  /* for what it has asked, so a repeat would be refused, too */
    REQUEST_BANNED,   /* all feeds have to pause */
    REQUEST_FAILED,
};

/* The pause that the request costs all feeds. */
uint64_t exchange_request_cost_ms(const struct exchange *x, const struct rest_question *question);
/* Asks the shared rate limit. Returns as exchange_limit_pass(). */
uint64_t exchange_request_admit(const struct exchange *x, const struct rest_question *question);
/* Returns 0, or a negative errno that is the result for exchange_request_end(). */
int exchange_request_start(struct exchange *x, struct exchange_request *q,
                           const struct rest_question *question, uint64_t timeout_ns);
/* Judges the result of the transfer, and tells the other feeds of a ban. */
enum request_outcome exchange_request_end(const struct exchange *x, struct exchange_request *q,
                                          int result);
/* Makes it idle, in any state. */
void exchange_request_close(struct exchange *x, struct exchange_request *q);

#endif
