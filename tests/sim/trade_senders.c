/*
 * trade_senders.c - sends trades as files, streams and HTTP bodies, with the product's own checks.
 *
 * Each node has a sender for the stream and one for the file. A sender is a fiber that asks its
 * node, and dies with it. Its batches travel to any node, and may arrive long after their sender
 * has given up. Senders prefer trades that another has just chosen, so that they race for them.
 *
 * After the faults come the last inputs, one of each kind. Their trades have no twins, so they
 * finish only if all of them are stored.
 */
#include "tests/sim/trades.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "client/format.h"
#include "trades/body_answer.h"
#include "trades/trade_check.h"
#include "trades/trade_sieve.h"

#define BATCH_TRADES  3u
#define INPUT_BATCHES 3u
#define BATCHES_MAX   8192u
#define PATIENCE_MS   4000u
#define POLL_NS       (20 * NS_PER_MS)

enum input { LAST_STREAM, LAST_FILE, LAST_BODIES, LAST_INPUTS, RACING_INPUT };

static_assert(TRADES_MAX == TRADES_IN_FAULTS + LAST_INPUTS * INPUT_BATCHES * BATCH_TRADES,
              "each last input has trades of its own");

static enum input awaited; /* the first of the last inputs that has not finished */

enum batch_state {
    BATCH_UNCHECKED,
    BATCH_TRAVELS,
    BATCH_AWAITS_ELECTION, /* the batch is held back until another leader takes blocks */
    BATCH_AT_NODE,
    BATCH_DONE, /* the batch has its receipt, or had nothing to send */
};

static struct trade_batch {
    enum batch_state state;
    uint32_t first_trade;
    uint32_t number[BATCH_TRADES]; /* the event numbers of all its copies */
    struct sent sent;              /* the copies that the log lacked at the last check */
    uint64_t fence, due_ns;        /* the results of that check, as in struct trade_check */
    struct trade_check *check; /* gets the receipt; NULL for a body, or if the sender has left */
    uint64_t arrival_ns;
    uint64_t elections; /* the value of sim.elections when the batch was sent */
} batches[BATCHES_MAX];
static unsigned batches_n;

static struct trading_node {
    struct trade_leases leases;
    struct record_source log;
    struct trade_node node;
    struct trade_sieve sieve;
    _Atomic bool stop;
    struct sender {
        enum origin origin;
        struct thread thread;
    } sender[ORIGINS];
} trading[NODES + 1];

static struct trading_node *here(void) { return &trading[number_of(sim.current)]; }

/* --- batches ---------------------------------------------------------------------------------- */

/* Chooses the newest trades, those of a recent batch, or those of any earlier batch. */
static uint32_t first_trade_draw(enum origin origin)
{
    const uint32_t happened = (uint32_t)MIN(sim.now_ns / TRADE_NS, TRADES_IN_FAULTS);
    uint32_t first = happened;

    assert(happened >= BATCH_TRADES);
    if (batches_n > 0 && chance(origin == FROM_FILE ? 80 : 35))
        first =
            batches[batches_n - 1 - draw(chance(75) ? MIN(batches_n, 6) : batches_n)].first_trade;
    return MIN(first, happened - BATCH_TRADES);
}

/* Makes the n-th batch of an input. */
static struct trade_batch *batch_new(enum origin origin, enum input input, unsigned n)
{
    struct trade_batch *b = &batches[batches_n];

    assert(batches_n < BATCHES_MAX);
    if (input == RACING_INPUT)
        b->first_trade = first_trade_draw(origin);
    else
        b->first_trade = TRADES_IN_FAULTS + (input * INPUT_BATCHES + n) * BATCH_TRADES;
    for (uint32_t i = 0; i < BATCH_TRADES; i++)
        b->number[i] = trades_copy(b->first_trade + i, origin);
    batches_n++;
    return b;
}

/* Sends the copies that have no twin by their verdicts. Some batches are delayed for long. */
static void batch_send(struct trade_batch *b, const struct trade_verdict *v, uint64_t fence)
{
    b->sent = (struct sent){ .batch = b };
    for (uint32_t i = 0; i < BATCH_TRADES; i++) {
        if (trade_verdict_reason(&v[i]) != 0)
            trades_check_duplicate(b->number[i], &v[i]);
        else
            b->sent.event[b->sent.events++].number = b->number[i];
    }
    b->fence = fence;
    b->elections = sim.elections;
    b->arrival_ns = sim.now_ns;
    b->state = BATCH_TRAVELS;
    if (!sim.healing) {
        b->arrival_ns += chance(5) ? draw(2 * LEASE_NS) : 0;
        b->state = chance(fence < FENCE_LEASED ? 25 : 3) ? BATCH_AWAITS_ELECTION : BATCH_TRAVELS;
    }
    if (b->sent.events == 0)
        b->state = BATCH_DONE;
    trace("trades: node %u sends %u new of the events from %u as batch %td, with fence %" PRIx64,
          number_of(sim.current), b->sent.events, b->number[0], b - batches, fence);
}

void trades_deliver(void)
{
    struct sim_node *leader = the_leader();
    const bool is_led = leader != NULL && leader->c->lead == LEAD_READY;

    for (struct trade_batch *b = batches; b < batches + batches_n; b++) {
        struct sim_node *to;

        if (b->state == BATCH_AWAITS_ELECTION && is_led && sim.elections > b->elections)
            to = leader;
        else if (b->state == BATCH_TRAVELS && b->arrival_ns <= sim.now_ns)
            to = &sim.node[between(1, sim.nodes)];
        else
            continue;
        const bool is_taken = client_send_fenced(to, &b->sent, b->fence);

        if (is_taken)
            b->state = BATCH_AT_NODE;
    }
}

void trades_answered(struct trade_batch *b, unsigned reason)
{
    assert(b->state == BATCH_AT_NODE);
    trace("trades: batch %td is answered with reason %u", b - batches, reason);
    if (reason != 0 && reason != sluice_v1_Reason_TRADES_UNCHECKED) {
        b->state = BATCH_TRAVELS; /* libsluice would send it again, with the same fence */
        return;
    }
    if (reason != 0)
        trades_reach(b->fence < FENCE_LEASED ? PATH_LIVE_REFUSED : PATH_LEASE_REFUSED);
    b->state = reason == 0 ? BATCH_DONE : BATCH_UNCHECKED;
    if (b->check != NULL)
        trade_check_receipt(b->check, b->due_ns,
                            &(struct sluice_receipt){ .status = reason == 0 ? 0 : -ETIME });
}

/* Goes on to the next of the last inputs, if all trades of the awaited one have their receipts. */
static void input_end(enum input input, struct trade_batch *const batch[INPUT_BATCHES])
{
    if (input != awaited)
        return;
    for (unsigned i = 0; i < INPUT_BATCHES; i++)
        if (batch[i] == NULL || batch[i]->state != BATCH_DONE ||
            batch[i]->sent.events < BATCH_TRADES)
            return;
    awaited++;
}

/* --- `sluice send` ---------------------------------------------------------------------------- */

/* Stands in for the connection: the sender's own node answers the question on the same fiber. */
WRAP(sluice_ask_trades);
int __wrap_sluice_ask_trades(struct sluice_client **ret, const struct sluice_options *options,
                             const struct sluice_subscription *how,
                             const sluice_v1_TradesQuestion *q, sluice_refusal_fn on_refusal)
{
    struct trade_search s = { .node = here()->node };

    if (!trade_search_read(&s, q))
        violation("a question about trades is malformed");
    trade_search_answer(&s);
    if (s.query.result < 0)
        return -ECONNRESET;
    const struct sluice_event answer = { .data = (const void *)&s.known,
                                         .bytes = offsetof(struct trades_known, verdict) +
                                                  s.n * sizeof *s.known.verdict };

    how->on_events(options->arg, &answer, 1, "");
    how->on_reading(options->arg, 0, "");
    return 0;
}

static bool gives_up(void *arg, uint64_t waited_ms)
{
    return here()->stop || waited_ms > PATIENCE_MS;
}

/* Names the sources in which a sender of this origin looks, and returns its format. */
static const struct trade_format *sources_add(sluice_v1_TradesQuestion *q, enum origin origin)
{
    const struct trade_format *format = trade_format_find(trades_source(origin));

    for (size_t i = 0; i < TRADE_FORMAT_SOURCES && format->looks_in[i] != NULL; i++)
        trade_question_source(q, format->looks_in[i]);
    return format;
}

static void batch_check(struct trade_check *c, struct trade_batch *b)
{
    uint8_t copy[BATCH_TRADES][TRADE_BYTES_MAX];
    const void *event[BATCH_TRADES];
    size_t bytes[BATCH_TRADES];
    struct trade_verdict v[BATCH_TRADES];

    for (uint32_t i = 0; i < BATCH_TRADES; i++) {
        event[i] = copy[i];
        bytes[i] = trades_write(copy[i], b->number[i]);
    }
    const int e = trade_check(c, event, bytes, BATCH_TRADES, b->fence != 0, v);

    if (e < 0 || here()->stop)
        return;
    batch_send(b, v, c->fence);
    b->due_ns = c->due_ns;
    if (b->state != BATCH_DONE) {
        b->check = c;
        c->in_flight += c->due_ns == TRADE_LEASED;
    }
}

/* Sends a file or a stream of a few batches, without waiting for one receipt before the next. */
static void input_send(enum origin origin, enum input input)
{
    const struct sluice_options options = { .addresses = "own-node" };
    const uint64_t until_ns = sim.now_ns + between(100, PATIENCE_MS / 4) * NS_PER_MS;
    struct trade_batch *batch[INPUT_BATCHES] = { 0 };
    struct trade_check c;

    trade_check_init(&c, &options, gives_up, NULL);
    const struct trade_format *format = sources_add(&c.question, origin);

    c.may_be_live = !format->is_file && chance(85);
    c.holder.lease.ids = format->is_file ? format->number : 0;
    for (unsigned done = 0;
         done < INPUT_BATCHES && !here()->stop && (sim.now_ns < until_ns || chance(80));) {
        done = 0;
        c.is_recalled = false;
        for (unsigned i = 0; i < INPUT_BATCHES; i++) {
            if (batch[i] == NULL)
                batch[i] = batch_new(origin, input, i);
            if (batch[i]->state == BATCH_UNCHECKED)
                batch_check(&c, batch[i]);
            (void)fiber_pause(draw(POLL_NS));
            done += batch[i]->state == BATCH_DONE;
        }
        trade_check_tend(&c, false);
    }
    for (unsigned i = 0; i < INPUT_BATCHES && batch[i] != NULL; i++)
        batch[i]->check = NULL;
    input_end(input, batch);
    /* Most senders cancel their batches and give the lease back. The others fall silent. */
    if (chance(85))
        c.in_flight = 0;
    trade_check_tend(&c, true);
}

/* --- POST /ingest ----------------------------------------------------------------------------- */

/* Adds a body to the question, as a worker does, and runs the round for it. */
static void body_ask(struct body_question *q, const struct trade_batch *b)
{
    uint8_t copy[TRADE_BYTES_MAX];
    struct trade_fields f;

    for (uint32_t i = 0; i < BATCH_TRADES; i++, q->to++) {
        (void)trade_fields_read(&f, copy, trades_write(copy, b->number[i]));
        q->trade[q->to] = trade_digest_make(&f);
        q->trade[q->to].place = (uint16_t)q->to;
        for (enum origin o = 0; o < ORIGINS; o++)
            q->looks[q->to].source[o] = XXH3_64bits(trades_source(o), strlen(trades_source(o)));
    }
    body_question_answer(q, &here()->node);
}

static void answer_await(const struct trade_batch *b)
{
    const uint64_t until_ns = sim.now_ns + PATIENCE_MS * NS_PER_MS;

    while ((b->state == BATCH_TRAVELS || b->state == BATCH_AT_NODE) && !here()->stop &&
           sim.now_ns < until_ns)
        (void)fiber_pause(POLL_NS);
}

/* Sends a few bodies under one lease, which is for their own source or for all sources. */
static void bodies_send(enum origin origin, enum input input)
{
    const char *source = trades_source(origin);
    struct trade_batch *batch[INPUT_BATCHES];
    struct body_question q = { .lease = { .writes = SEVERAL_SOURCES,
                                          .until_s = trade_until_s(clock_unix_ns() / NS_PER_MS),
                                          .last_day = UINT16_MAX,
                                          .ids = trade_format_find(source)->number,
                                          .periods = 1 } };

    if (chance(70)) {
        q.lease.writes = trade_source_hash(source, strlen(source));
        trade_question_source(&q.where, source);
        (void)sources_add(&q.where, origin);
    }
    for (unsigned i = 0; i < INPUT_BATCHES; i++)
        batch[i] = batch_new(origin, input, i);
    for (unsigned i = 0; i < INPUT_BATCHES && q.error[0] == '\0'; i++) {
        body_ask(&q, batch[i]);
        if (q.error[0] == '\0')
            batch_send(batch[i], q.known + q.from, q.fence);
        q.from = q.to;
        (void)fiber_pause(draw(4 * POLL_NS));
    }
    for (unsigned i = 0; i < INPUT_BATCHES && input != RACING_INPUT; i++)
        answer_await(batch[i]);
    input_end(input, batch);
    trace("trades: node %u ends a question for HTTP bodies: %s", number_of(sim.current), q.error);
    body_question_answer(&q, &here()->node);
}

/* --- nodes ------------------------------------------------------------------------------------ */

/* Tries the awaited input, if it is of this origin and its trades have happened. */
static void last_input_send(enum origin origin)
{
    if (sim.now_ns < TRADES_MAX * TRADE_NS ||
        origin != (awaited == LAST_STREAM ? FROM_STREAM : FROM_FILE))
        return;
    if (awaited == LAST_BODIES)
        bodies_send(origin, awaited);
    else
        input_send(origin, awaited);
}

void trades_finish(void)
{
    static const char *const name[] = { "stream", "file", "HTTP body" };
    const uint64_t until_ns = FAULTS_NS + HEAL_NS;

    while (sim.has_trades && awaited < LAST_INPUTS) {
        if (sim.now_ns >= until_ns)
            violation("all is well again, but no %s gets its trades stored", name[awaited]);
        sim_step();
    }
}

static void sender_run(void *arg)
{
    const struct sender *s = arg;

    while (fiber_pause(between(50, 250 * sim.nodes) * NS_PER_MS) && awaited < LAST_INPUTS) {
        if (!sim.current->opened || operator_role(sim.current->c, number_of(sim.current)) < 0)
            continue;
        if (sim.healing) {
            last_input_send(s->origin);
            continue;
        }
        /* Leaves the beginning of each second to live trades. Once a file has reached that second,
         * the leader refuses them all. */
        const bool is_early = clock_unix_ns() % NS_PER_S < NS_PER_S / 2;

        if (is_early && s->origin == FROM_FILE)
            (void)fiber_pause(NS_PER_S / 2);
        if (!is_early && chance(45))
            bodies_send(s->origin, RACING_INPUT);
        else
            input_send(s->origin, RACING_INPUT);
    }
}

/* Runs the product's sieve, and then gives the node the turn for which its thread would be
 * woken. */
static void sift(struct sieve *unused, struct sifting *file, struct block *b)
{
    struct sieve *real = &here()->sieve.sieve;
    unsigned twins = 0;

    real->sift(real, file, b);
    for (uint32_t i = 0; i < b->events; i++)
        twins += b->verdict[i] == VERDICT_DUPLICATE;
    if (b->fence != 0)
        trace("trades: node %u sifts %u trades, and finds %u twins", number_of(sim.current),
              b->events, twins);
    sim.current->turn_ns = sim.now_ns;
}

static uint64_t source_last(void *n) { return cluster_commit_index(((struct sim_node *)n)->c); }
static uint64_t source_history(void *n) { return ((struct sim_node *)n)->epoch; }

void trades_start(struct sim_node *n)
{
    static struct sieve sieve = { .sift = sift };
    struct trading_node *t = &trading[number_of(n)];

    if (!sim.has_trades)
        return;
    memset(t, 0, sizeof *t);
    t->log = (struct record_source){ .arg = n, .last = source_last, .history = source_history };
    t->node =
        (struct trade_node){ .log = &t->log, .cluster = n->c, .store = n->store, .stop = &t->stop };
    trade_sieve_init(&t->sieve, &t->node);
    sieve.mix = t->sieve.sieve.mix;
    n->c->config.leases = &t->leases;
    cluster_set_sieve(n->c, &sieve);
    for (enum origin o = 0; o < ORIGINS; o++) {
        t->sender[o].origin = o;
        if (thread_start(&t->sender[o].thread, "sender", sender_run, &t->sender[o]) < 0)
            violation("no memory");
    }
}

void trades_stop(struct sim_node *n)
{
    struct trading_node *t = &trading[number_of(n)];

    t->stop = true;
    for (enum origin o = 0; o < ORIGINS; o++)
        thread_join(&t->sender[o].thread);
    thread_join(&n->c->sifter);
}
