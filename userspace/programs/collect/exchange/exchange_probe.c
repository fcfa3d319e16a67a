/*
 * exchange_probe.c - `sluice collect --probe`: tries the list, each channel and each REST call of a
 * feed once, and prints a line for each. It uses the feed's templates, mappings and rate limits,
 * but has connections of its own, which store nothing and never try again.
 *
 * It waits up to 30 s for the list of symbols or a rate limit, and 10 s for other requests.
 *
 * Thread:  the main one. Every wait has a deadline.
 */
#include "collect/exchange/exchange.h"

#include "base/format_rest.h"
#include "base/utf8.h"
#include "collect/exchange/exchange_derivative.h"
#include "collect/websocket.h"
#include "query/index/format/fields.h"
#include "query/market/book_state.h"
#include "query/market/event_list.h"

#define SYMBOLS_MAX       10u
#define NOTICES_MAX       10u
#define WAIT_MS           10000u /* for a connection, for events, and for an answer */
#define WAIT_NS           (WAIT_MS * NS_PER_MS)
#define LINGER_MS         1000u  /* for errors and notices, even if events have come */
#define QUEUE_MS          30000u /* for the limit on new connections */
#define LIST_NS           (30 * NS_PER_S)
#define FILL_TRADES       5u
#define TURN_MESSAGES_MAX 64u
#define SHOWN_BYTES_MAX   240u

enum grade { WORKS, QUIET, FAILED, SKIPPED, NOTICE, GRADES };

struct probe {
    struct exchange *exchange;
    FILE *out;
    struct exchange_symbol *symbol[SYMBOLS_MAX];
    size_t symbols;
    bool is_heard[SYMBOLS_MAX];  /* on any channel */
    uint64_t trade[SYMBOLS_MAX]; /* the number of the first one, or 0 */
    unsigned said[GRADES];
    bool has_quiet_channel; /* other than one whose events are rare */
};

/* The findings about the messages of one connection, or about one answer. */
struct findings {
    struct probe *probe;
    const struct exchange_channel *channel;
    const struct rest_question *question; /* NULL for a connection */
    uint64_t messages, events;
    bool is_heard[SYMBOLS_MAX], has_snapshot;
    bool is_notice;                 /* the message that is being read */
    char fault[YAML_ERROR_BYTES];   /* the first one */
    char last[SHOWN_BYTES_MAX + 1]; /* the beginning of the last message */
};

struct trial {
    enum { TRIAL_ENDED, TRIAL_QUEUED, TRIAL_CONNECTING, TRIAL_OPEN } state;
    struct findings found;
    struct websocket *socket;
    size_t subscribed;
    uint64_t since_ns; /* of its state, or of the last subscription */
};

__attribute__((format(printf, 4, 5))) static void say(struct probe *p, const char *subject,
                                                      enum grade grade, const char *format, ...)
{
    static const char *const words[] = { "works", "quiet", "FAILED", "skipped", "notice" };
    char text[4 * YAML_ERROR_BYTES];

    FORMAT_REST(text, sizeof text, format);
    utf8_make_plain(text);
    fprintf(p->out, "  %-14s %-8s %s\n", subject, words[grade], text);
    fflush(p->out);
    p->said[grade]++;
}

static const char *plural(uint64_t n) { return n == 1 ? "" : "s"; }

/* --- reading messages ------------------------------------------------------------------------- */

__attribute__((format(printf, 2, 3))) static void fault_note(struct findings *f, const char *format,
                                                             ...)
{
    if (*f->fault != '\0')
        return;
    FORMAT_REST(f->fault, sizeof f->fault, format);
}

/* Returns NULL, or why the collector could not use the event. */
static const char *event_check(const struct exchange_channel *c, const struct mapped *m,
                               const struct index_fields *fields)
{
    if (fields->time == NULL)
        return "it has no time";
    if (channel_is_derivative(c->kind))
        return exchange_derivative_write(&c->exchange->event, m->event, m->bytes, "", 0, NULL);
    if (c->kind == CHANNEL_TRADES && c->keys.numbered &&
        fields->number[sluice_v1_Trade_sequence_tag] == 0)
        return "a trade has no sequence";
    return NULL;
}

static void event_note(struct findings *f, const struct mapped *m,
                       const struct index_fields *fields)
{
    struct probe *p = f->probe;
    const struct exchange_channel *c = f->channel;
    const struct event_out out = { .event = m->event, .event_bytes = (uint32_t)m->bytes };
    const struct exchange_symbol *symbol =
        exchange_symbol_find(p->exchange, (const char *)fields->symbol, fields->symbol_bytes);
    const uint64_t number =
        c->kind == CHANNEL_TRADES ? fields->number[sluice_v1_Trade_sequence_tag] : 0;
    struct book_event book;

    if (symbol == NULL && !c->keys.whole_market)
        fault_note(f, "the exchange sends \"%.*s\", which is none of the symbols",
                   (int)fields->symbol_bytes, fields->symbol);
    if (c->kind == CHANNEL_BOOKS && book_event_read(&book, &out))
        f->has_snapshot |= book.is_snapshot;
    f->events++;
    for (size_t i = 0; i < p->symbols; i++) {
        if (p->symbol[i] == symbol || c->keys.whole_market)
            f->is_heard[i] = true;
        if (p->symbol[i] == symbol) {
            p->is_heard[i] = true;
            p->trade[i] = p->trade[i] ?: number;
        }
    }
}

static int on_mapped(void *findings, const struct mapped *m)
{
    struct findings *f = findings;
    const enum channel_kind kind = f->channel->kind;
    const char *why = m->why;
    struct index_fields fields;

    if (m->kind == MAPPED_SKIPPED) {
        if (m->is_error && !f->is_notice)
            fault_note(f, "the exchange says: %s", why);
        return 0;
    }
    if (why == NULL) {
        index_fields_read(&fields, m->event, m->bytes);
        if (channel_is_derivative(kind) ? !exchange_derivative_is_draft(kind, m->event)
                                        : fields.which != sluice_v1_Event_trade_tag + kind)
            return 0;
        why = event_check(f->channel, m, &fields);
    }
    if (why == NULL)
        event_note(f, m, &fields);
    else if (!f->is_notice)
        fault_note(f, "a message is unreadable (%s): %s", why, f->last);
    return 0;
}

static void message_read(struct findings *f, const char *text, size_t bytes)
{
    const struct exchange_channel *c = f->channel;
    const struct mapping *mapping = c->mapping;
    const uint64_t events = f->events;
    struct exchange *x = c->exchange;
    struct mapping_context context = feed_mapping_context(x->feed);
    struct mapping_fault fault;

    f->messages++;
    f->is_notice = exchange_text_has(text, bytes, c->keys.notice_on) ||
                   exchange_text_has(text, bytes, c->keys.renew_on);
    snprintf(f->last, sizeof f->last, "%.*s", (int)MIN(bytes, SHOWN_BYTES_MAX), text);
    if (f->question != NULL) {
        context.symbol = f->question->symbol->name;
        mapping = c->fill_mapping ?: c->mapping;
    }
    if (channel_is_derivative(c->kind))
        context.type_of = exchange_derivative_type_of;
    context.id = "probe";
    context.id_bytes = strlen(context.id);
    context.take = on_mapped;
    context.take_arg = f;
    if (mapper_begin(x->mapper, mapping, &context, &fault) < 0) {
        fault_note(f, "%s", fault.sentence);
        return;
    }
    (void)mapper_object(x->mapper, text, bytes, NULL, 1);
    (void)mapper_end(x->mapper);
    if (f->is_notice && f->events == events && f->probe->said[NOTICE] < NOTICES_MAX)
        say(f->probe, exchange_channel_names[c->kind], NOTICE, "%.*s", (int)bytes, text);
}

/* --- REST ------------------------------------------------------------------------------------- */

/* Makes a request, which the caller closes. Returns false, and says why, unless it is answered. */
static bool request_run(struct probe *p, const char *subject, const struct rest_question *question,
                        uint64_t timeout_ns)
{
    struct exchange *x = p->exchange;
    struct exchange_request *q = x->rest.request;
    const uint64_t limit_ns = clock_monotonic_ns() + WAIT_NS;

    for (;;) {
        x->unix_ns = clock_unix_ns();
        x->now_ns = clock_monotonic_ns();
        const uint64_t open_ns = exchange_request_admit(x, question);

        if (open_ns == 0)
            break;
        if (open_ns > limit_ns) {
            say(p, subject, SKIPPED, "the rate limit allows no request for %" PRIu64 " s",
                (uint64_t)((open_ns - x->now_ns) / NS_PER_S));
            return false;
        }
        transfer_pool_wait(&x->rest.pool, open_ns);
    }
    int result = exchange_request_start(x, q, question, timeout_ns);

    for (bool has_ended = result < 0; !has_ended;) {
        transfer_pool_wait(&x->rest.pool, clock_monotonic_ns() + EXCHANGE_TURN_NS);
        has_ended = transfer_pool_take(&x->rest.pool, &result) != NULL;
    }
    const enum request_outcome outcome = exchange_request_end(x, q, result);

    if (outcome != REQUEST_ANSWERED)
        say(p, subject, FAILED, "%s", q->why);
    return outcome == REQUEST_ANSWERED;
}

/* Leaves x->rest.list complete, or empty. */
static void list_try(struct probe *p)
{
    struct exchange *x = p->exchange;
    struct exchange_request *q = x->rest.request;
    struct exchange_list *list = &x->rest.list;
    const uint64_t limit_ns = clock_monotonic_ns() + LIST_NS;
    enum list_step step = LIST_HAS_MORE;
    char why[FEED_ERROR_BYTES] = "";

    for (uint64_t now_ns = limit_ns - LIST_NS; step == LIST_HAS_MORE && now_ns < limit_ns;
         now_ns = clock_monotonic_ns()) {
        const bool is_answered =
            request_run(p, "list", &(struct rest_question){ .task = REST_LIST }, limit_ns - now_ns);

        step = LIST_FAILED;
        if (is_answered)
            step = exchange_list_read(list, &x->keys, q->http.answer, q->http.answer_bytes, why);
        exchange_request_close(x, q);
    }
    if (step == LIST_COMPLETE) {
        say(p, "list", WORKS, "%zu symbol%s%s", list->names, plural(list->names),
            list->is_partial ? ", and an empty page or an entry without a name" : "");
        return;
    }
    if (step == LIST_HAS_MORE)
        say(p, "list", FAILED, "it has not ended in time, after %u pages", list->pages);
    else if (*why != '\0')
        say(p, "list", FAILED, "%s", why);
    exchange_list_fini(list);
}

static void answer_judge(struct probe *p, const char *subject, const struct exchange_request *q)
{
    const struct rest_question *question = &q->question;
    struct findings f = { p, &p->exchange->channel[question->kind], .question = question };
    const char *name = question->symbol->name;

    if (question->task == REST_CHECK) {
        say(p, subject, WORKS, "the exchange knows %s", name);
        return;
    }
    message_read(&f, q->http.answer, q->http.answer_bytes);
    if (*f.fault != '\0')
        say(p, subject, FAILED, "%s", f.fault);
    else if (f.events == 0 && question->task == REST_FILL && question->fill.first == 1)
        say(p, subject, QUIET, "the answer has none of the first trades of %s: %s", name, f.last);
    else if (f.events == 0 || (question->task == REST_SNAPSHOT && !f.has_snapshot))
        say(p, subject, FAILED, "the answer for %s lacks the events: %s", name, f.last);
    else
        say(p, subject, WORKS, "%" PRIu64 " event%s of %s", f.events, plural(f.events), name);
}

/* Returns false if no answer at all has come. A fill asks for the trades up to one that the stream
 * has shown, or else for the very first ones. */
static bool call_try(struct probe *p, const char *subject, enum rest_task task,
                     enum channel_kind kind, size_t symbol)
{
    struct exchange *x = p->exchange;
    const uint64_t count = MIN(FILL_TRADES, x->channel[kind].keys.fill_max);
    const uint64_t last = MAX(p->trade[symbol], count);
    const struct rest_question question = {
        task, kind, p->symbol[symbol], { last - count + 1, last, .gap_last = last }
    };

    if (x->keys.rest_url == NULL) {
        say(p, subject, SKIPPED, "give rest_url beside url");
        return false;
    }
    const bool is_answered = request_run(p, subject, &question, WAIT_NS);
    const bool has_status = x->rest.request->http.status != 0;

    if (is_answered)
        answer_judge(p, subject, x->rest.request);
    exchange_request_close(x, x->rest.request);
    return has_status;
}

/* Makes each call for the liveliest symbol, and also looks up the silent ones. */
static void calls_try(struct probe *p)
{
    const struct exchange *x = p->exchange;
    bool can_check = x->keys.probe != NULL;
    size_t best = 0;

    for (size_t i = 1; i < p->symbols; i++)
        if ((p->is_heard[i] && !p->is_heard[best]) || (p->trade[i] != 0 && p->trade[best] == 0))
            best = i;
    for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++) {
        if (c->mapping == NULL)
            continue;
        if (c->keys.poll != NULL)
            (void)call_try(p, exchange_channel_names[c->kind], REST_POLL, c->kind, best);
        else if (c->keys.snapshot != NULL)
            (void)call_try(p, "snapshot", REST_SNAPSHOT, c->kind, best);
        else if (c->keys.fill != NULL)
            (void)call_try(p, "fill", REST_FILL, c->kind, best);
    }
    for (size_t i = 0; can_check && i < p->symbols; i++)
        if (i == best || !p->is_heard[i])
            can_check = call_try(p, "symbol", REST_CHECK, CHANNEL_TRADES, i);
}

/* --- symbols ---------------------------------------------------------------------------------- */

static void symbol_take(struct probe *p, const char *name)
{
    if (p->symbols == SYMBOLS_MAX)
        return;
    (void)exchange_symbol_add(p->exchange, name);
    struct exchange_symbol *symbol = exchange_symbol_find(p->exchange, name, strlen(name));

    for (size_t i = 0; i < p->symbols; i++)
        if (p->symbol[i] == symbol)
            return;
    if (symbol != NULL)
        p->symbol[p->symbols++] = symbol;
}

static void pattern_try(struct probe *p, const struct choice_word *w)
{
    const struct exchange_list *list = &p->exchange->rest.list;
    const char *example = p->exchange->keys.example;
    size_t matches = 0;

    /* The first matches by the alphabet may be thin, so the busy example comes before them. */
    if (example != NULL && exchange_list_has(list, example) &&
        exchange_choice_matches(p->exchange, w, example))
        symbol_take(p, example);
    for (size_t i = 0; i < list->names; i++) {
        if (exchange_choice_matches(p->exchange, w, list->name[i])) {
            matches++;
            symbol_take(p, list->name[i]);
        }
    }
    say(p, "pattern", matches > 0 ? WORKS : FAILED, "%s matches %zu symbol%s", w->text, matches,
        plural(matches));
}

/* Takes the feed's first symbols. Without any, it takes the description's example, or the first one
 * of a list that lacks the example. */
static void symbols_choose(struct probe *p)
{
    const struct exchange *x = p->exchange;
    const struct exchange_list *list = &x->rest.list;
    const char *example = x->keys.example;

    for (size_t i = 0; i < x->choice->words; i++) {
        const struct choice_word *w = &x->choice->word[i];

        if (!w->is_pattern)
            symbol_take(p, w->text);
        if (list->names == 0)
            continue;
        if (w->is_pattern)
            pattern_try(p, w);
        else if (!exchange_list_has(list, w->text))
            say(p, "symbol", NOTICE, "%s is not in the list of traded symbols", w->text);
    }
    if (list->names > 0 && (example == NULL || !exchange_list_has(list, example)))
        example = list->name[0];
    if (p->symbols == 0 && example != NULL)
        symbol_take(p, example);
}

/* --- channels --------------------------------------------------------------------------------- */

static int trial_connect(struct trial *t, struct websocket_fault *fault)
{
    const struct exchange_channel *c = t->found.channel;
    const struct websocket_options o = exchange_socket_options(c);
    const bool is_admitted = exchange_limit_connect(c);

    if (!is_admitted)
        return 0;
    t->state = TRIAL_CONNECTING;
    t->since_ns = c->exchange->now_ns;
    return websocket_open(&t->socket, &o, fault);
}

static int trial_subscribe(struct trial *t)
{
    const struct probe *p = t->found.probe;
    const struct exchange_channel *c = t->found.channel;
    struct exchange *x = c->exchange;
    const size_t n = MIN(p->symbols - t->subscribed, c->keys.topics_max);
    const char *name[SYMBOLS_MAX];

    if (n == 0 || (t->subscribed > 0 && x->now_ns < t->since_ns + c->keys.send_ms * NS_PER_MS))
        return 0;
    for (size_t i = 0; i < n; i++)
        name[i] = p->symbol[t->subscribed + i]->name;
    buffer_reset(&x->text);
    exchange_expand_names(&x->text, c, c->keys.subscribe, name, c->keys.whole_market ? 1 : n);
    t->subscribed = c->keys.whole_market ? p->symbols : t->subscribed + n;
    t->since_ns = x->now_ns;
    return x->text.failed ? -ENOMEM : websocket_send(t->socket, x->text.at, x->text.bytes);
}

/* Returns the last step, or a negative errno. */
static int trial_read(struct trial *t, struct websocket_fault *fault)
{
    int step = 0;
    const char *text;
    size_t bytes;

    if (t->state == TRIAL_QUEUED)
        step = trial_connect(t, fault);
    for (unsigned i = 0; t->state != TRIAL_QUEUED && step >= 0 && i < TURN_MESSAGES_MAX; i++) {
        step = t->state == TRIAL_OPEN ? trial_subscribe(t) : 0;
        if (step == 0)
            step = websocket_next(t->socket, &text, &bytes, fault);
        if (step == WEBSOCKET_WAIT)
            break;
        if (step == WEBSOCKET_OPENED)
            t->state = TRIAL_OPEN;
        else if (step == WEBSOCKET_MESSAGE)
            message_read(&t->found, text, bytes);
    }
    return step;
}

static bool lacks_snapshot(const struct findings *f)
{
    return f->channel->kind == CHANNEL_BOOKS && f->channel->keys.snapshot == NULL &&
           !f->has_snapshot;
}

/* How long the trial may stay as it is. */
static uint64_t trial_wait_ms(const struct trial *t)
{
    const struct findings *f = &t->found;
    bool has_all = !lacks_snapshot(f);

    if (t->state == TRIAL_QUEUED)
        return QUEUE_MS;
    if (t->subscribed < f->probe->symbols)
        return WAIT_MS;
    for (size_t i = 0; i < f->probe->symbols; i++)
        has_all &= f->is_heard[i];
    return MIN(has_all || *f->fault != '\0' ? LINGER_MS : WAIT_MS, f->channel->keys.quiet_ms);
}

static struct pollfd trial_do_work(struct trial *t, uint64_t *until_ns)
{
    const struct exchange_channel *c = t->found.channel;
    struct websocket_fault fault = { .sentence = "cannot send to the exchange" };
    const int step = trial_read(t, &fault);

    if (step >= 0 && c->exchange->now_ns < t->since_ns + trial_wait_ms(t) * NS_PER_MS) {
        if (step != WEBSOCKET_WAIT)
            *until_ns = 0;
        else if (t->state != TRIAL_QUEUED)
            return websocket_poll(t->socket, until_ns);
        return (struct pollfd){ .fd = -1 };
    }
    if (step < 0) {
        exchange_limit_refused(c, fault.status, fault.retry_after_s);
        fault_note(&t->found, "%s", fault.sentence);
    } else if (t->state == TRIAL_QUEUED) {
        fault_note(&t->found, "the rate limit or a ban allows no connection");
    } else if (t->state == TRIAL_CONNECTING) {
        fault_note(&t->found, "there is no connection after %u s", WAIT_MS / 1000);
    }
    websocket_close(t->socket);
    t->state = TRIAL_ENDED;
    return (struct pollfd){ .fd = -1 };
}

/* Lists the symbols that have had an event, or the others, until x->text changes. */
static const char *names_of(const struct findings *f, bool is_heard)
{
    struct buffer *to = &f->probe->exchange->text;

    buffer_reset(to);
    for (size_t i = 0; i < f->probe->symbols; i++)
        if (f->is_heard[i] == is_heard)
            buffer_print(to, " %s", f->probe->symbol[i]->name);
    return buffer_text(to);
}

static void trial_judge(const struct trial *t)
{
    const struct findings *f = &t->found;
    const struct exchange_keys *k = &f->channel->keys;
    const char *subject = exchange_channel_names[f->channel->kind];
    struct probe *p = f->probe;

    assert(t->state == TRIAL_ENDED);
    if (*f->fault != '\0') {
        say(p, subject, FAILED, "%s", f->fault);
    } else if (f->events == 0) {
        p->has_quiet_channel |= !k->sparse;
        say(p, subject, QUIET, "no event of%s in %g s%s; the last message: %s", names_of(f, false),
            (double)trial_wait_ms(t) / 1000, k->sparse ? ", which is usual" : "",
            f->messages > 0 ? f->last : "none");
    } else if (lacks_snapshot(f)) {
        say(p, subject, FAILED, "changes have come, but no snapshot");
    } else {
        say(p, subject, WORKS, "%" PRIu64 " event%s of%s", f->events, plural(f->events),
            k->whole_market ? " the whole market" : names_of(f, true));
        const char *silent = names_of(f, false);

        if (*silent != '\0')
            say(p, subject, QUIET, "no event of%s", silent);
    }
}

static void channels_try(struct probe *p)
{
    struct exchange *x = p->exchange;
    struct trial trial[CHANNELS];
    size_t trials = 0;

    for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++)
        if (c->mapping != NULL && c->keys.poll == NULL)
            trial[trials++] = (struct trial){ TRIAL_QUEUED,
                                              { .probe = p, .channel = c },
                                              .since_ns = clock_monotonic_ns() };
    for (size_t running = trials; running > 0;) {
        struct pollfd fd[CHANNELS];

        x->unix_ns = clock_unix_ns();
        x->now_ns = clock_monotonic_ns();
        uint64_t until_ns = x->now_ns + EXCHANGE_TURN_NS;

        running = 0;
        for (size_t i = 0; i < trials; i++)
            if (trial[i].state != TRIAL_ENDED)
                fd[running++] = trial_do_work(&trial[i], &until_ns);
        const struct timespec wait = clock_timespec(MAX(until_ns, x->now_ns) - x->now_ns);

        (void)ppoll(fd, running, &wait, NULL);
    }
    for (size_t i = 0; i < trials; i++)
        trial_judge(&trial[i]);
}

enum feed_probed exchange_probe(void *reader, FILE *out)
{
    struct exchange *x = reader;
    struct probe p = { .exchange = x, .out = out };

    fprintf(out, "%s: the description is as of %s\n", feed_name(x->feed),
            x->keys.documented ?: "an unknown date");
    fflush(out);
    if (x->keys.list != NULL && x->keys.rest_url != NULL)
        list_try(&p);
    else if (x->keys.list != NULL)
        say(&p, "list", SKIPPED, "give rest_url beside url");
    symbols_choose(&p);
    if (p.symbols == 0) {
        say(&p, "channels", FAILED, "there is no symbol to try them with; name one");
    } else {
        channels_try(&p);
        calls_try(&p);
    }
    if (x->symbols > p.symbols)
        say(&p, "symbol", SKIPPED, "all but the first %zu", p.symbols);
    for (const struct exchange_channel *c = x->channel; c < x->channel + CHANNELS; c++)
        if (c->mapping == NULL && yaml_child(x->doc.node, exchange_channel_names[c->kind]) != NULL)
            say(&p, exchange_channel_names[c->kind], SKIPPED,
                "it is not among the feed's channels");
    if (p.said[FAILED] > 0)
        return FEED_PROBED_FAILED;
    return p.has_quiet_channel ? FEED_PROBED_QUIET : FEED_PROBED_WORKS;
}
