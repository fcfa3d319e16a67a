/*
 * exchange_rest.c - see exchange_rest.h. The channels take turns, and so do the symbols of each. A
 * question that fails waits by itself, and no request waits for another's response, so one symbol
 * never holds up the others. Only the shared rate limit does.
 */
#include "collect/exchange/exchange.h"

#define REQUEST_NS        (20 * NS_PER_S)
#define LIST_REQUEST_NS   (120 * NS_PER_S)
#define RETRIES_MAX       4u     /* requests at a time whose questions have failed before */
#define FILL_FAILURES_MAX 4u     /* after these, the symbol's other gaps get their turn */
#define LOOKUP_MS         10000u /* until a symbol without events is looked up in the list */
#define EXPIRING_TURNS    8u     /* that expiring trades get for one turn of each other channel */
#define CONTRACTS_MS      10000u /* that the first subscription waits for the sizes of contracts */
#define UNDER_WAY         UINT64_MAX

int exchange_rest_open(struct exchange *x) { return transfer_pool_open(&x->rest.pool, -1); }

void exchange_rest_forget(struct exchange *x, struct exchange_symbol *symbol)
{
    for (size_t i = 0; i < REST_REQUESTS_MAX; i++)
        if (x->rest.request[i].question.symbol == symbol)
            exchange_request_close(x, &x->rest.request[i]);
    buffer_fini(&symbol->rest.asked);
}

void exchange_rest_close(struct exchange *x)
{
    for (size_t i = 0; i < REST_REQUESTS_MAX; i++)
        exchange_request_close(x, &x->rest.request[i]);
    for (size_t i = 0; i < x->symbols; i++)
        exchange_rest_forget(x, x->symbol[i]);
    transfer_pool_close(&x->rest.pool);
    exchange_list_fini(&x->rest.list);
    exchange_contracts_fini(&x->rest.contracts);
}

size_t exchange_rest_busy(const struct exchange_rest *r)
{
    size_t n = 0;

    for (size_t i = 0; i < REST_REQUESTS_MAX; i++)
        n += r->request[i].question.task != REST_IDLE;
    return n;
}

static size_t retry_count(const struct exchange_rest *r)
{
    size_t n = 0;

    for (size_t i = 0; i < REST_REQUESTS_MAX; i++)
        n += r->request[i].is_retry;
    return n;
}

int exchange_rest_fd(const struct exchange *x)
{
    return exchange_rest_busy(&x->rest) > 0 ? x->rest.pool.epoll_fd : -1;
}

bool exchange_rest_awaits_contracts(const struct exchange_line *l)
{
    const struct exchange *x = l->channel->exchange;

    return l->channel->keys.contract_size != NULL && x->keys.rest_url != NULL &&
           !x->rest.has_tried_list && !exchange_has_passed(x, l->opened_ns, CONTRACTS_MS);
}

const struct exchange_contract *exchange_rest_contract(const struct exchange_stream *s)
{
    const struct exchange *x = s->line->channel->exchange;

    if (s->line->channel->keys.contract_size == NULL)
        return NULL;
    const struct exchange_contract *c =
        exchange_contracts_find(&x->rest.contracts, s->symbol->name);

    if (c == NULL)
        feed_error(x->feed, "a liquidation of %s is stored without base_size: %s", s->symbol->name,
                   x->keys.rest_url == NULL
                       ? "give rest_url beside url"
                       : "the exchange's list has not given the contract's size");
    return c;
}

static struct rest_timer *timer_of(struct exchange *x, const struct rest_question *question)
{
    if (question->task == REST_LIST)
        return &x->rest.list_timer;
    if (question->task == REST_CHECK)
        return &question->symbol->rest.check;
    if (question->task == REST_LATEST)
        return &question->symbol->rest.latest;
    return &question->symbol->rest.timer[question->kind];
}

/* --- choosing a question ---------------------------------------------------------------------- */

/* A question that has failed may hang again, so it leaves most of the requests to the others. */
static bool is_due(const struct exchange *x, const struct rest_timer *t)
{
    return x->now_ns >= t->next_ns && (t->failures == 0 || retry_count(&x->rest) < RETRIES_MAX);
}

static enum rest_task channel_task(const struct exchange_channel *c)
{
    if (c->mapping == NULL)
        return REST_IDLE;
    if (c->keys.poll != NULL)
        return REST_POLL;
    if (c->keys.snapshot != NULL)
        return REST_SNAPSHOT;
    return c->keys.fill != NULL && !feed_is_behind(c->exchange->feed) ? REST_FILL : REST_IDLE;
}

/* A new book asks only after a change, which shows that the stream has begun before the snapshot. A
 * renewal cannot wait for the change of a quiet book, and relies on the numbers. */
static bool needs_snapshot(const struct exchange_stream *s)
{
    const struct exchange_stream *old = exchange_stream_twin(s);

    if (s->answered_ns == 0 || exchange_stream_is_ending(s))
        return false;
    return exchange_book_wants_snapshot(s) ||
           (!exchange_book_has_snapshot(&s->book) && old != NULL && exchange_stream_is_live(old));
}

/* Does the symbol need the task now? It completes the question of a fill. */
static bool is_needed(struct exchange *x, struct rest_question *question)
{
    struct exchange_stream *s = exchange_stream_of(question->symbol, question->kind);

    if (s == NULL || !is_due(x, timer_of(x, question)))
        return false;
    if (question->task == REST_FILL)
        return exchange_fill_choose(s, &question->fill);
    return question->task == REST_POLL || needs_snapshot(s);
}

/* Is the symbol's book in order on a connection, and about to leave the range of its snapshot? */
static bool is_urgent(const struct exchange_symbol *symbol)
{
    const struct exchange_stream *s = exchange_stream_of(symbol, CHANNEL_BOOKS);

    if (s != NULL && !exchange_stream_is_live(s))
        s = exchange_stream_twin(s);
    return s != NULL && exchange_stream_is_live(s) && exchange_book_wants_snapshot(s);
}

/* Leaves the channel's turn at the symbol that it finds. */
static struct rest_question symbols_search(struct exchange *x, enum channel_kind kind,
                                           bool only_urgent)
{
    struct rest_question question = { channel_task(&x->channel[kind]), .kind = kind };
    size_t *turn = &x->rest.symbol_turn[kind];

    for (size_t n = 0; question.task != REST_IDLE && n < x->symbols; n++, ++*turn) {
        *turn %= x->symbols;
        question.symbol = x->symbol[*turn];
        if ((!only_urgent || is_urgent(question.symbol)) && is_needed(x, &question))
            return question;
    }
    return (struct rest_question){ .task = REST_IDLE };
}

/* Finds the missing trades that the exchange will stop returning first. */
static struct rest_question expiring_search(struct exchange *x)
{
    struct rest_question question = { .task = REST_IDLE };
    uint64_t least_ns = UINT64_MAX;

    for (size_t i = 0; i < x->symbols; i++) {
        const struct exchange_stream *s = exchange_stream_of(x->symbol[i], CHANNEL_TRADES);
        struct fill_range range = { 0 };
        const uint64_t left_ns = s != NULL ? exchange_fill_expiring(s, &range) : UINT64_MAX;

        if (left_ns < least_ns && is_due(x, &x->symbol[i]->rest.timer[CHANNEL_TRADES])) {
            least_ns = left_ns;
            question = (struct rest_question){ REST_FILL, CHANNEL_TRADES, x->symbol[i], range };
        }
    }
    return question;
}

/* Urgent books get every second snapshot, so they neither wait for hundreds of first snapshots nor
 * keep those from their turn. */
static struct rest_question channel_question(struct exchange *x, enum channel_kind kind)
{
    const struct exchange_channel *c = &x->channel[kind];
    struct rest_question question = { .task = REST_IDLE };

    if (kind == CHANNEL_BOOKS && !x->rest.was_urgent)
        question = symbols_search(x, kind, true);
    else if (c->keys.fill_recent != 0 && channel_task(c) == REST_FILL)
        question = expiring_search(x);
    return question.task != REST_IDLE ? question : symbols_search(x, kind, false);
}

/* Some exchanges accept a subscription to anything, so a symbol without any event is looked up.
 * Without `probe` that takes the list, which is long and may lack some markets. So the symbol gets
 * more time then, and a reply with its name is enough. */
static bool needs_check(const struct exchange *x, const struct exchange_symbol *symbol)
{
    const bool takes_list = x->keys.probe == NULL;
    const uint64_t wait_ms =
        takes_list ? MIN(feed_silence_ms(x->feed) ?: LOOKUP_MS, LOOKUP_MS) : x->keys.rest_ms;
    bool has_waited = exchange_symbol_needs_listing(x, symbol);

    if (symbol->is_known || !is_due(x, &symbol->rest.check))
        return false;
    for (unsigned kind = 0; kind < CHANNELS; kind++) {
        const struct exchange_stream *s = exchange_stream_of(symbol, kind);

        if (s != NULL && (exchange_stream_is_live(s) || (takes_list && s->is_confirmed)))
            return false;
        has_waited |= s != NULL && s->asked_ns != 0 && exchange_has_passed(x, s->asked_ns, wait_ms);
    }
    return has_waited;
}

static bool needs_list(const struct exchange *x)
{
    const struct exchange_rest *r = &x->rest;
    const bool needs_contracts = x->channel[CHANNEL_LIQUIDATIONS].keys.contract_size != NULL;

    if (x->keys.list == NULL || r->list_timer.next_ns == UNDER_WAY)
        return false;
    for (size_t i = 0; x->keys.probe == NULL && i < x->symbols; i++)
        if (needs_check(x, x->symbol[i]))
            return true;
    return (x->choice->patterns > 0 || needs_contracts || r->list.pages > 0) &&
           is_due(x, &r->list_timer);
}

static struct rest_question question_choose(struct exchange *x)
{
    struct exchange_rest *r = &x->rest;

    exchange_fill_follow(x);
    if (needs_list(x))
        return (struct rest_question){ .task = REST_LIST };
    for (unsigned n = 0; n < CHANNELS; n++) {
        const struct rest_question question = channel_question(x, (r->channel_turn + n) % CHANNELS);

        if (question.task != REST_IDLE)
            return question;
    }
    for (size_t i = 0; x->keys.probe != NULL && i < x->symbols; i++)
        if (needs_check(x, x->symbol[i]))
            return (struct rest_question){ REST_CHECK, .symbol = x->symbol[i] };
    for (size_t i = 0; i < x->symbols; i++) {
        const struct exchange_stream *s = exchange_stream_of(x->symbol[i], CHANNEL_TRADES);

        if (s != NULL && is_due(x, &s->symbol->rest.latest) && exchange_debt_wants_latest(s))
            return (struct rest_question){ REST_LATEST, CHANNEL_TRADES, .symbol = s->symbol };
    }
    return (struct rest_question){ .task = REST_IDLE };
}

/* --- taking an answer ------------------------------------------------------------------------- */

/* Looks up the symbols without events. `list` is NULL if it could not be read. */
static void symbols_check(struct exchange *x, const struct exchange_list *list)
{
    for (size_t i = 0; i < x->symbols; i++) {
        struct exchange_symbol *symbol = x->symbol[i];

        symbol->is_known |= list != NULL && exchange_list_has(list, symbol->name);
        if (x->keys.probe != NULL || symbol->is_known)
            continue;
        if (list == NULL || list->is_partial) {
            symbol->rest.check.next_ns = x->now_ns + EXCHANGE_RETRY_NS;
        } else if (needs_check(x, symbol)) {
            symbol->rest.check.next_ns = x->now_ns + EXCHANGE_RETRY_NS;
            exchange_symbol_refuse(x, symbol,
                                   "the exchange's list lacks the symbol; check its name");
        }
    }
}

/* Each of these functions returns the time at which its question is due again, or 0 if it has
 * failed. */

static uint64_t list_end(struct exchange *x, struct exchange_request *q,
                         enum request_outcome outcome)
{
    struct exchange_list *list = &x->rest.list;
    enum list_step step = LIST_FAILED;
    char why[FEED_ERROR_BYTES] = "";

    if (outcome == REQUEST_ANSWERED) {
        step = exchange_list_read(list, &x->keys, q->http.answer, q->http.answer_bytes, why);
        snprintf(q->why, sizeof q->why, "the list of symbols is not used, because %s", why);
    }
    if (step != LIST_FAILED)
        exchange_contracts_read(&x->rest.contracts, &x->channel[CHANNEL_LIQUIDATIONS].keys,
                                q->http.answer, q->http.answer_bytes);
    if (step == LIST_HAS_MORE)
        return x->now_ns;
    x->rest.has_tried_list = true;
    if (step != LIST_COMPLETE)
        exchange_choice_fail(x, q->why);
    else if (x->choice->patterns > 0)
        exchange_choice_follow(x, list, q->started_ns);
    symbols_check(x, step == LIST_COMPLETE ? list : NULL);
    exchange_list_fini(list);
    return step == LIST_COMPLETE ? x->now_ns + x->keys.list_ms * NS_PER_MS : 0;
}

static uint64_t check_end(struct exchange *x, const struct exchange_request *q,
                          enum request_outcome outcome)
{
    if (outcome == REQUEST_ANSWERED) {
        q->question.symbol->is_known = true;
    } else if (outcome == REQUEST_REFUSED) {
        exchange_symbol_refuse(x, q->question.symbol, q->why);
    } else {
        feed_error(x->feed, "%s", q->why);
        return 0;
    }
    return x->now_ns + EXCHANGE_RETRY_NS;
}

static uint64_t fill_end(struct exchange_stream *s, const struct exchange_request *q,
                         enum request_outcome outcome)
{
    struct exchange *x = s->line->channel->exchange;
    const struct fill_range *range = &q->question.fill;

    if (outcome == REQUEST_ANSWERED) {
        const bool is_done = exchange_fill_take(s, range, q->http.answer, q->http.answer_bytes);

        if (is_done)
            return x->now_ns;
    }
    /* An API that is away says nothing about these trades, so they keep their turn. */
    if (outcome == REQUEST_REFUSED ||
        (outcome == REQUEST_ANSWERED && timer_of(x, &q->question)->failures >= FILL_FAILURES_MAX)) {
        exchange_fill_give_up(s, range);
        return x->now_ns;
    }
    return 0;
}

/* The pause is as long as the silence so far, so a dormant symbol costs few requests. */
static uint64_t latest_end(struct exchange_stream *s, const struct exchange_request *q,
                           enum request_outcome outcome)
{
    const struct exchange *x = s->line->channel->exchange;

    if (outcome == REQUEST_ANSWERED)
        exchange_latest_take(s, q->http.answer, q->http.answer_bytes);
    return x->now_ns +
           MAX(x->now_ns - exchange_watch_of(s)->since_ns, feed_silence_ms(x->feed) * NS_PER_MS);
}

static uint64_t poll_end(struct exchange_stream *s, const struct exchange_request *q,
                         enum request_outcome outcome)
{
    if (outcome != REQUEST_ANSWERED) {
        exchange_poll_fail(s, q->why);
        return 0;
    }
    const struct exchange_channel *c = s->line->channel;
    const bool is_read = exchange_answer(s, q->http.answer, q->http.answer_bytes);

    if (is_read && s->symbol->event_ns[c->kind] == c->exchange->now_ns)
        return q->started_ns + c->keys.poll_ms * NS_PER_MS;
    exchange_poll_fail(s, "the answer has no readable value");
    return 0;
}

static uint64_t question_end(struct exchange *x, struct exchange_request *q,
                             enum request_outcome outcome)
{
    const enum rest_task task = q->question.task;

    if (task == REST_LIST)
        return list_end(x, q, outcome);
    if (task == REST_CHECK)
        return check_end(x, q, outcome);
    struct exchange_stream *s = exchange_stream_of(q->question.symbol, q->question.kind);

    if (outcome != REQUEST_ANSWERED && task != REST_POLL)
        feed_error(x->feed, "%s", q->why);
    if (s == NULL) /* its connection has ended meanwhile */
        return x->now_ns;
    if (task == REST_FILL)
        return fill_end(s, q, outcome);
    if (task == REST_POLL)
        return poll_end(s, q, outcome);
    if (task == REST_LATEST)
        return latest_end(s, q, outcome);
    assert(task == REST_SNAPSHOT);
    if (outcome != REQUEST_ANSWERED)
        return 0;
    /* The request was made for an earlier subscription. Its snapshot would make the stream live,
     * and the subscription that is due would never be sent. */
    if (s->state == STREAM_WAITING)
        return x->now_ns;
    return exchange_answer(s, q->http.answer, q->http.answer_bytes) ? x->now_ns : 0;
}

static void request_end(struct exchange *x, struct exchange_request *q, int result)
{
    struct rest_timer *t = timer_of(x, &q->question);

    assert(t->next_ns == UNDER_WAY);
    t->next_ns = question_end(x, q, exchange_request_end(x, q, result));
    if (t->next_ns == 0) {
        t->failures++;
        t->next_ns = x->now_ns + x->keys.rest_ms * NS_PER_MS + exchange_pause_ns(t->failures, 0, 0);
    } else if (q->question.task != REST_LIST || x->rest.list.pages == 0) {
        t->failures = 0; /* a list has succeeded only with its last page */
    }
    exchange_request_close(x, q);
    x->rest.next_ns = x->now_ns;
}

/* --- a turn ----------------------------------------------------------------------------------- */

/* A channel keeps its turn for rest_ms, so cheap polls get as much time as dear snapshots. */
static void turn_advance(struct exchange *x, const struct rest_question *question)
{
    struct exchange_rest *r = &x->rest;

    if (question->task == REST_SNAPSHOT)
        r->was_urgent = is_urgent(question->symbol);
    if (!question->fill.is_expiring)
        r->symbol_turn[question->kind]++;
    r->channel_turn = question->kind;
    r->spent_ms += exchange_request_cost_ms(x, question);
    if (r->spent_ms >= x->keys.rest_ms * (question->fill.is_expiring ? EXPIRING_TURNS : 1)) {
        r->spent_ms = 0;
        r->channel_turn++;
    }
}

/* Fails the polls that a ban or the rate limit has held up for long, so that they get a gap. */
static void polls_watch(struct exchange *x, const struct exchange_channel *c)
{
    const uint64_t late_ms = MAX(2 * c->keys.poll_ms, c->keys.quiet_ms / 3);

    for (size_t i = 0; c->keys.poll != NULL && i < x->symbols; i++) {
        struct rest_timer *t = &x->symbol[i]->rest.timer[c->kind];
        struct exchange_stream *s = exchange_stream_of(x->symbol[i], c->kind);
        const bool has_succeeded = t->failures == 0 && t->next_ns != 0 && t->next_ns != UNDER_WAY;

        if (s != NULL && has_succeeded && exchange_has_passed(x, t->next_ns, late_ms)) {
            t->failures++;
            exchange_poll_fail(s, "the exchange's rate limit has left no turn for its poll");
        }
    }
}

/* Begins the next request, if one is needed and the rate limit admits it. */
static void request_begin(struct exchange *x)
{
    struct exchange_rest *r = &x->rest;
    const struct rest_question question = question_choose(x);
    struct exchange_request *q = r->request;

    r->next_ns = x->now_ns + EXCHANGE_TURN_NS;
    if (question.task == REST_IDLE || exchange_rest_busy(r) == REST_REQUESTS_MAX)
        return;
    const bool has_quota = exchange_quota_request(x);
    const uint64_t open_ns = has_quota ? exchange_request_admit(x, &question) : UINT64_MAX;

    if (open_ns != 0) {
        r->next_ns = MIN(r->next_ns, open_ns);
        return;
    }
    if (question.task != REST_LIST && question.task != REST_CHECK && question.task != REST_LATEST)
        turn_advance(x, &question);
    while (q->question.task != REST_IDLE)
        q++;
    timer_of(x, &question)->next_ns = UNDER_WAY;
    q->is_retry = timer_of(x, &question)->failures > 0;
    r->next_ns = MIN(r->next_ns, x->now_ns + exchange_request_cost_ms(x, &question) * NS_PER_MS);
    const int e = exchange_request_start(x, q, &question,
                                         question.task == REST_LIST ? LIST_REQUEST_NS : REQUEST_NS);

    if (e < 0)
        request_end(x, q, e);
}

static void answers_take(struct exchange *x)
{
    struct exchange_rest *r = &x->rest;

    transfer_pool_wait(&r->pool, 0);
    for (;;) {
        struct exchange_request *q = r->request;
        int result;
        const struct transfer *ended = transfer_pool_take(&r->pool, &result);

        if (ended == NULL)
            return;
        while (&q->transfer != ended)
            q++;
        assert(q < r->request + REST_REQUESTS_MAX);
        request_end(x, q, result);
    }
}

uint64_t exchange_rest_do_work(struct exchange *x)
{
    struct exchange_rest *r = &x->rest;
    const bool is_reloaded = exchange_choice_renew(x);

    if (is_reloaded && r->list_timer.next_ns != UNDER_WAY) {
        exchange_list_fini(&r->list);
        r->list_timer = (struct rest_timer){ 0 };
    }
    if (x->keys.rest_url == NULL)
        return UINT64_MAX;
    /* Responses come first, so that no request follows a ban that has already arrived. */
    if (exchange_rest_busy(r) > 0)
        answers_take(x);
    if (x->now_ns >= r->next_ns) {
        for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++)
            polls_watch(x, c);
        request_begin(x);
    }
    if (exchange_rest_busy(r) == 0)
        return r->next_ns;
    return MIN(r->next_ns, r->pool.timer_ns ?: UINT64_MAX);
}
