/*
 * exchange_limit.h - the limits that all feeds of this process share. An exchange counts by
 * the client's address, so the feeds that reach one server through one proxy pass one gate, in the
 * order in which they came. New connections and REST requests have separate gates, so that a ban
 * from the REST API keeps no stream from connecting again.
 *
 * Thread:  any. No function waits.
 * Memory:  a gate lives as long as the process.
 */
#ifndef SLUICE_COLLECT_EXCHANGE_EXCHANGE_LIMIT_H
#define SLUICE_COLLECT_EXCHANGE_EXCHANGE_LIMIT_H

#include <stdint.h>

struct exchange;
struct exchange_channel;
struct exchange_group;
struct exchange_line;
struct exchange_link;

/* Somebody's wish to pass a gate. */
struct limit_claim {
    const char *url, *proxy; /* choose the gate, by the URL's scheme, host and port */
    const void *owner;       /* identifies the place in the queue */
    uint64_t cost_ms;        /* the pause that follows */
    uint64_t burst;          /* so many may pass without that pause, after a quiet time */
    uint64_t turn_ms;        /* the owner stays first until its passes have cost so much */
};

/* Returns 0 if the owner may pass now, and charges the cost. Otherwise it returns the monotonic
 * time before which the gate stays shut. An owner that stops asking soon loses its place. */
uint64_t exchange_limit_pass(const struct limit_claim *claim, uint64_t now_ns);
/* Shuts the gate for all, if an answer with this status and Retry-After asks for a pause. Returns
 * the seconds of that pause, or 0. */
uint64_t exchange_limit_ban(const struct limit_claim *claim, uint64_t now_ns, long status,
                            uint64_t retry_after_s);

/* May the channel open a connection now? If not, ask again in each turn. */
bool exchange_limit_connect(const struct exchange_channel *c);
/* May the connection begin or end a subscription now? If not, ask again in each turn. */
bool exchange_limit_subscribe(const struct exchange_line *l);
/* Tells the other feeds that the server has refused a handshake. */
void exchange_limit_refused(const struct exchange_channel *c, long status, uint64_t retry_after_s);

/* How long to wait after so many failures, of which the last had this status of HTTP. */
uint64_t exchange_pause_ns(unsigned failures, long status, uint64_t retry_after_s);

/* --- quotas (docs/design/collect.md#quotas) --------------------------------------------------- */

struct quota_amount {
    uint64_t connections, subscriptions;
};

/* A feed's part of the connections and subscriptions that an IP address may have at one time. */
struct exchange_quota {
    struct gate *gate; /* NULL: the exchange has no such limit */

    /* All feeds of the gate access these under the lock. */
    struct exchange_quota *next;
    bool is_running;              /* a reload also opens feeds that never run */
    struct quota_amount reserved; /* for its symbols */
    struct quota_amount borrowed; /* for renewals and parallel REST requests */

    uint64_t blocked_ns; /* monotonic: since when renewals have been waiting, or 0 */
    bool is_blocked;     /* a renewal has had to wait in this turn */
    bool is_reported;    /* that wait is in the feed's status */
};

/* Registers a feed that has its channels and no symbols yet. Returns 0, -ENOMEM, or -EDQUOT if
 * the other feeds leave it no REST connection. */
int exchange_quota_join(struct exchange *x);
/* Also accepts a feed that has not joined. */
void exchange_quota_leave(struct exchange *x);
/* Reserves what a further symbol of the group needs. Returns false if that does not fit. */
[[nodiscard]] bool exchange_quota_reserve(struct exchange *x, const struct exchange_group *g);
/* These borrow what the link's next connection or a further REST request needs, if anything. They
 * return false if the caller has to wait. */
bool exchange_quota_connect(const struct exchange_link *k);
bool exchange_quota_request(struct exchange *x);
/* Ends a turn: returns what the feed no longer uses, and reports renewals that wait too long. */
void exchange_quota_tend(struct exchange *x);

#endif
