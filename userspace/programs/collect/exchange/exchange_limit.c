/*
 * exchange_limit.c - see exchange_limit.h.
 */
#include "collect/exchange/exchange_limit.h"

#include <pthread.h>

#include "collect/exchange/exchange.h"

#define PAUSE_MS_MIN    125u /* it doubles nine times */
#define BAN_S           120u
#define RETRY_AFTER_MAX (3 * 86400u)
#define ABSENT_NS       (6 * EXCHANGE_TURN_NS) /* without asking, after which a place is lost */
#define GATE_NAME_BYTES 512u

struct waiter {
    const void *owner;
    uint64_t asked_ns, spent_ms;
};

struct gate {
    struct gate *next;
    char name[GATE_NAME_BYTES];
    uint64_t paid_ns;      /* when the pauses of all who have passed are over */
    uint64_t banned_ns;    /* the end of the pause that the server has asked for */
    struct waiter *waiter; /* the earliest one first */
    size_t waiters, room;
    struct exchange_quota *quotas; /* of the feeds that connect through this gate */
};

static pthread_mutex_t gates_lock = PTHREAD_MUTEX_INITIALIZER;
static struct gate *gates;

static uint64_t ban_s(long status, uint64_t retry_after_s)
{
    if (retry_after_s > 0)
        return MIN(retry_after_s, RETRY_AFTER_MAX);
    return status == 403 || status == 418 || status == 429 ? BAN_S : 0;
}

uint64_t exchange_pause_ns(unsigned failures, long status, uint64_t retry_after_s)
{
    const uint32_t half_ms = (PAUSE_MS_MIN << MIN(failures, 9)) / 2;

    return (half_ms + arc4random_uniform(half_ms)) * NS_PER_MS +
           ban_s(status, retry_after_s) * NS_PER_S;
}

/* Finds or makes the gate. One URL has a gate for each purpose. Returns NULL without memory. */
static struct gate *gate_get(const struct limit_claim *claim, const char *purpose)
{
    const char *slashes = strstr(claim->url, "://");
    char name[GATE_NAME_BYTES];
    struct gate *g;

    assert(slashes != NULL);
    const char *path = slashes + 3 + strcspn(slashes + 3, "/?");

    snprintf(name, sizeof name, "%s %.*s %s", purpose, (int)(path - claim->url), claim->url,
             claim->proxy ?: "");
    for (g = gates; g != NULL; g = g->next)
        if (strcasecmp(g->name, name) == 0)
            return g;
    g = calloc(1, sizeof *g);
    if (g == NULL)
        return NULL;
    strcpy(g->name, name);
    g->next = gates;
    gates = g;
    return g;
}

/* Keeps the owner in the queue, and drops the absent. Returns true if the owner is the first. */
static bool queue_join(struct gate *g, const void *owner, uint64_t now_ns)
{
    const bool has_room = ALLOC_GROW(g->waiter, g->room, g->waiters + 1);
    bool is_queued = false;
    size_t kept = 0;

    for (size_t i = 0; i < g->waiters; i++) {
        if (g->waiter[i].owner == owner) {
            g->waiter[i].asked_ns = now_ns;
            is_queued = true;
        }
        if (now_ns < g->waiter[i].asked_ns + ABSENT_NS)
            g->waiter[kept++] = g->waiter[i];
    }
    if (!is_queued && has_room)
        g->waiter[kept++] = (struct waiter){ owner, now_ns, 0 };
    g->waiters = kept;
    return kept > 0 && g->waiter[0].owner == owner;
}

static uint64_t gate_pass(struct gate *g, const struct limit_claim *claim, uint64_t now_ns)
{
    const uint64_t cost_ns = claim->cost_ms * NS_PER_MS;
    const uint64_t credit_ms = MIN((claim->burst - 1) * claim->cost_ms, g->paid_ns / NS_PER_MS);
    const uint64_t open_ns = MAX(g->banned_ns, g->paid_ns - credit_ms * NS_PER_MS);
    const bool is_first = queue_join(g, claim->owner, now_ns);

    if (now_ns < open_ns)
        return open_ns;
    if (!is_first)
        return now_ns + MIN(cost_ns, EXCHANGE_TURN_NS);
    g->waiter->spent_ms += claim->cost_ms;
    if (g->waiter->spent_ms >= claim->turn_ms) {
        g->waiters--;
        memmove(g->waiter, g->waiter + 1, g->waiters * sizeof *g->waiter);
    }
    g->paid_ns = MAX(g->paid_ns, now_ns) + cost_ns;
    return 0;
}

static uint64_t claim_pass(const struct limit_claim *claim, const char *purpose, uint64_t now_ns)
{
    assert(claim->owner != NULL && claim->cost_ms > 0 && claim->burst > 0);
    pthread_mutex_lock(&gates_lock);
    struct gate *g = gate_get(claim, purpose);
    const uint64_t open_ns = g != NULL ? gate_pass(g, claim, now_ns) : now_ns + EXCHANGE_TURN_NS;

    pthread_mutex_unlock(&gates_lock);
    assert(open_ns == 0 || open_ns > now_ns);
    return open_ns;
}

uint64_t exchange_limit_pass(const struct limit_claim *claim, uint64_t now_ns)
{
    return claim_pass(claim, "", now_ns);
}

uint64_t exchange_limit_ban(const struct limit_claim *claim, uint64_t now_ns, long status,
                            uint64_t retry_after_s)
{
    const uint64_t pause_s = ban_s(status, retry_after_s);

    pthread_mutex_lock(&gates_lock);
    struct gate *g = gate_get(claim, "");

    if (g != NULL && pause_s > 0)
        g->banned_ns = MAX(g->banned_ns, now_ns + pause_s * NS_PER_S);
    pthread_mutex_unlock(&gates_lock);
    return pause_s;
}

static struct limit_claim connection_claim(const struct exchange_channel *c)
{
    const struct exchange *x = c->exchange;

    return (struct limit_claim){ c->keys.url,           x->proxy, c, x->keys.connect_ms,
                                 x->keys.connect_burst, 0 };
}

bool exchange_limit_connect(const struct exchange_channel *c)
{
    const struct limit_claim claim = connection_claim(c);

    return exchange_limit_pass(&claim, c->exchange->now_ns) == 0;
}

void exchange_limit_refused(const struct exchange_channel *c, long status, uint64_t retry_after_s)
{
    const struct limit_claim claim = connection_claim(c);

    (void)exchange_limit_ban(&claim, c->exchange->now_ns, status, retry_after_s);
}

/* --- quotas ----------------------------------------------------------------------------------- */

static bool has_socket(const struct exchange_channel *c)
{
    return c->mapping != NULL && c->keys.poll == NULL;
}

static void amount_add(struct quota_amount *to, struct quota_amount more)
{
    to->connections += more.connections;
    to->subscriptions += more.subscriptions;
}

/* Returns what one connection of the channel needs for so many symbols. */
static struct quota_amount line_amount(const struct exchange_channel *c, size_t symbols)
{
    if (!has_socket(c) || symbols == 0)
        return (struct quota_amount){ 0 };
    return (struct quota_amount){ 1, c->keys.whole_market ? 1 : symbols };
}

/* Counts what the feed uses, with a further symbol in `growing` unless that is NULL. The caller has
 * the lock. */
static void quota_count(struct exchange *x, const struct exchange_group *growing)
{
    struct exchange_quota *q = &x->quota;

    q->reserved = q->borrowed = (struct quota_amount){ 0 };
    if (x->keys.counts_rest && x->keys.rest_url != NULL) {
        q->reserved.connections = 1;
        q->borrowed.connections = MAX(exchange_rest_busy(&x->rest), 1) - 1;
    }
    for (const struct exchange_group *g = x->group; g < x->group + x->groups; g++) {
        for (const struct exchange_link *k = g->link; k < g->link + CHANNELS; k++) {
            amount_add(&q->reserved, line_amount(k->channel, g->symbols + (g == growing)));
            if (k->old != NULL)
                amount_add(&q->borrowed, line_amount(k->channel, g->symbols));
        }
    }
}

/* Do all feeds of the gate fit, together with `more`? The caller has the lock. */
static bool quota_fits(const struct exchange *x, struct quota_amount more, bool counts_borrowed)
{
    for (const struct exchange_quota *q = x->quota.gate->quotas; q != NULL; q = q->next) {
        if (q->is_running != x->quota.is_running)
            continue;
        amount_add(&more, q->reserved);
        if (counts_borrowed)
            amount_add(&more, q->borrowed);
    }
    return more.connections <= (x->keys.connections_max ?: UINT64_MAX) &&
           more.subscriptions <= (x->keys.subscriptions_max ?: UINT64_MAX);
}

/* Returns false if the amount is not free. Even borrowing nothing fails while a renewal holds what
 * a new symbol has reserved. */
static bool quota_borrow(struct exchange *x, struct quota_amount amount)
{
    if (x->quota.gate == NULL)
        return true;
    pthread_mutex_lock(&gates_lock);
    quota_count(x, NULL);
    const bool fits = quota_fits(x, amount, true);

    if (fits)
        amount_add(&x->quota.borrowed, amount);
    pthread_mutex_unlock(&gates_lock);
    return fits;
}

int exchange_quota_join(struct exchange *x)
{
    const struct exchange_channel *c = x->channel;
    struct exchange_quota *q = &x->quota;

    assert(q->gate == NULL && x->symbols == 0);
    while (c < x->channel + CHANNELS && !has_socket(c))
        c++;
    if (c == x->channel + CHANNELS ||
        (x->keys.connections_max == 0 && x->keys.subscriptions_max == 0))
        return 0;
    const struct limit_claim claim = connection_claim(c);
    char limits[48];

    /* Feeds whose descriptions state other limits count separately. Otherwise one feed could
     * reserve more than another allows, and keep that feed from connecting. */
    snprintf(limits, sizeof limits, "%" PRIu64 "/%" PRIu64, x->keys.connections_max,
             x->keys.subscriptions_max);
    pthread_mutex_lock(&gates_lock);
    q->gate = gate_get(&claim, limits);
    if (q->gate != NULL) {
        q->next = q->gate->quotas;
        q->gate->quotas = q;
    }
    pthread_mutex_unlock(&gates_lock);
    if (q->gate == NULL)
        return -ENOMEM;
    return exchange_quota_reserve(x, NULL) ? 0 : -EDQUOT;
}

void exchange_quota_leave(struct exchange *x)
{
    if (x->quota.gate == NULL)
        return;
    pthread_mutex_lock(&gates_lock);
    struct exchange_quota **at = &x->quota.gate->quotas;

    while (*at != &x->quota)
        at = &(*at)->next;
    *at = x->quota.next;
    pthread_mutex_unlock(&gates_lock);
}

bool exchange_quota_reserve(struct exchange *x, const struct exchange_group *g)
{
    if (x->quota.gate == NULL)
        return true;
    pthread_mutex_lock(&gates_lock);
    quota_count(x, g);
    const bool fits = quota_fits(x, (struct quota_amount){ 0 }, false);

    if (!fits)
        quota_count(x, NULL);
    pthread_mutex_unlock(&gates_lock);
    return fits;
}

bool exchange_quota_connect(const struct exchange_link *k)
{
    struct exchange *x = k->channel->exchange;
    const bool begins_renewal = k->line != NULL && k->old == NULL;
    const bool fits =
        quota_borrow(x, line_amount(k->channel, begins_renewal ? k->group->symbols : 0));

    x->quota.is_blocked |= !fits;
    return fits;
}

bool exchange_quota_request(struct exchange *x)
{
    if (!x->keys.counts_rest || exchange_rest_busy(&x->rest) == 0)
        return true;
    return quota_borrow(x, (struct quota_amount){ .connections = 1 });
}

/* Closes the old connection of one renewal, which frees its quota for new symbols. */
static void renewal_cut_short(struct exchange *x)
{
    for (struct exchange_group *g = x->group; g < x->group + x->groups; g++) {
        for (struct exchange_link *k = g->link; k < g->link + CHANNELS; k++) {
            if (k->old == NULL)
                continue;
            feed_error(x->feed,
                       "%s: a renewal ends early, because new symbols need its part of the "
                       "exchange's limits",
                       exchange_channel_names[k->channel->kind]);
            exchange_line_close(&k->old);
            return;
        }
    }
}

static void blocked_report(struct exchange *x)
{
    struct exchange_quota *q = &x->quota;
    const bool is_overdue = q->blocked_ns != 0 && x->now_ns >= q->blocked_ns + EXCHANGE_RETRY_NS;
    char name[2 * FEED_NAME_BYTES];

    if (is_overdue == q->is_reported)
        return;
    q->is_reported = is_overdue;
    snprintf(name, sizeof name, "%s/renewals", feed_source(x->feed));
    if (is_overdue)
        feed_stream_fail(x->feed, name,
                         "the exchange's limits allow no second connection to check quiet streams; "
                         "collect fewer symbols or channels");
    else
        feed_stream_recover(x->feed, name);
}

void exchange_quota_tend(struct exchange *x)
{
    struct exchange_quota *q = &x->quota;

    if (q->gate == NULL)
        return;
    pthread_mutex_lock(&gates_lock);
    /* The first feed to run marks all, so its patterns cannot take the others' reservations. */
    if (!q->is_running)
        for (struct exchange_quota *other = q->gate->quotas; other != NULL; other = other->next)
            other->is_running = true;
    quota_count(x, NULL);
    const bool fits = quota_fits(x, (struct quota_amount){ 0 }, true);

    pthread_mutex_unlock(&gates_lock);
    if (!fits)
        renewal_cut_short(x);
    q->blocked_ns = q->is_blocked ? q->blocked_ns ?: x->now_ns : 0;
    q->is_blocked = false;
    blocked_report(x);
}

bool exchange_limit_subscribe(const struct exchange_line *l)
{
    struct exchange *x = l->channel->exchange;
    const struct limit_claim claim = { .url = l->channel->keys.url,
                                       .proxy = x->proxy,
                                       .owner = l->link,
                                       .cost_ms = x->keys.subscribe_ms,
                                       .burst = x->keys.subscribe_burst };
    const bool fits = quota_borrow(x, (struct quota_amount){ 0 });

    return fits && (claim.cost_ms == 0 || claim_pass(&claim, "subscribe", x->now_ns) == 0);
}
