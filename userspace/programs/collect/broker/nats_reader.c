/*
 * nats_reader.c - reads a stream of JetStream through a durable consumer, which collectors share.
 *
 * Each message covers its own number and gets its own acknowledgment. Subjects are filtered here:
 * behind a filter of the server, a message of another subject could not be told from a lost one.
 */
#include <inttypes.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/text.h"
#include "collect/broker/nats_consumer.h"
#include "collect/broker/nats_subjects.h"

#define PULL_NS         NS_PER_S
#define TEND_NS         (NS_PER_S / 2)
#define BATCH           256u
#define ACKS_BYTES_MAX  (4u << 20)
#define IGNORED_MAX     3u /* requests in a row without an answer, although messages wait */
#define STALLED_STEP_MS 5  /* of a wait while the server waits for acknowledgments */

/* The state of a request for messages. A failure is a negative errno. */
enum pull_state { PULL_OPEN, PULL_DONE, PULL_EXPIRED };

/* Numbers that were reported as missing, because this collector has not got them. */
struct hole {
    uint64_t first, end;
    uint64_t from_ns, to_ns;
};

/* A message's events and ranges, as feed_added() has counted before and after it. */
struct items {
    uint64_t before, after;
};

/* The state that ends with a connection, because the stream may be made anew meanwhile. */
struct session {
    natsSubscription *messages;
    natsInbox *inbox;
    struct feed_range own;   /* names the stream of this feed's subjects */
    struct feed_range plain; /* names the stream for the numbers before own_from */
    uint64_t own_from;
    uint64_t next;       /* behind the highest number that was taken or is in a hole */
    uint64_t taken;      /* behind the highest number that was taken, or 0 */
    uint64_t taken_ns;   /* the time of that message, or else of the stream's creation */
    uint64_t oldest;     /* the first message of the stream at the time of joining */
    uint64_t deliveries; /* the consumer's count, if no other collector has got a message */
    uint64_t tend_ns;    /* the monotonic time at which tend() is due */
    unsigned ignored;    /* requests in a row that had no answer, although messages waited */
    bool is_answered;    /* the last request has had a message or a status */
    bool is_shared;      /* another collector has got messages, so a hole need not be a loss */
    bool keeps_read;     /* an acknowledgment removes no message */
    bool had_pending;    /* so later messages than the floor may be acknowledged */
    bool is_next_large;  /* the next message alone has more bytes than a request may ask for */
    struct buffer holes; /* of struct hole, since the last tend() */
    /* For each message, its struct items and a subject with a NUL. The first `due` bytes wait for
     * the feed to settle up to `mark`. */
    struct buffer acks;
    uint64_t due, mark, unacknowledged;
};

struct reader {
    struct broker b;
    struct nats_api api;
    struct nats_subjects subjects;
    struct nats_consumer consumer;
    struct session s;
    bool has_told_of_deletes;
    bool has_read; /* a message, in any session; rollback_check() then notices a restore */
};

#define NUMBER(group, key) nats_api_number(&n->api, group, key)
#define TEXT(group, key)   nats_api_text(&n->api, group, key)

/* --- joining ---------------------------------------------------------------------------------- */

/* Calls broker_expect() for those of the numbers that were reported under the stream's name. */
static void expect(struct reader *n, const struct feed_range *r, uint64_t first, uint64_t end)
{
    broker_expect(&n->b, r, MAX(first, n->consumer.stream.from), end);
}

/* Reports the numbers that the consumer in the last answer is done with, so that those which the
 * log lacks become a gap. Without a claim, nothing tells which message was the first one. */
static void acknowledged_expect(struct reader *n)
{
    struct session *s = &n->s;
    const uint64_t last = NUMBER("ack_floor", "stream_seq");
    const bool reads_all = strcmp(TEXT("config", "deliver_policy"), "all") == 0;
    const bool has_acknowledged = NUMBER("ack_floor", "consumer_seq") > 0;

    s->had_pending = NUMBER(NULL, "num_ack_pending") > 0;
    if (has_acknowledged && s->own_from == 0)
        expect(n, &s->own, reads_all ? MIN(s->oldest, last) : last, last + 1);
    else if (n->consumer.began != 0)
        expect(n, &s->own, n->consumer.began, last + 1);
    if (has_acknowledged && reads_all)
        expect(n, &s->plain, s->oldest, MIN(s->own_from, last + 1));
}

static int connection_open(struct reader *n)
{
    natsOptions *options = NULL;
    natsStatus s = nats_options(n->b.target, NATS_ANSWER_MS, &options);

    s = s ?: nats_lib.natsOptions_SetSendAsap(options, false);
    s = s ?: nats_lib.natsConnection_Connect(&n->api.connection, options);
    nats_lib.natsOptions_Destroy(options);
    s = s ?: nats_lib.natsInbox_Create(&n->s.inbox);
    s = s ?: nats_lib.natsConnection_SubscribeSync(&n->s.messages, n->api.connection, n->s.inbox);
    s = s ?: nats_lib.natsSubscription_SetPendingLimits(n->s.messages, 2 * BATCH, -1);
    return s == NATS_OK ? 0 : nats_api_fail(&n->api, nats_words(s));
}

/* Finds the stream and the consumer, and takes up the consumer's position. */
static int position_find(struct reader *n)
{
    struct session *s = &n->s;
    int e = nats_api_ask(&n->api, "STREAM.INFO", NULL, "");
    const char *created = TEXT(NULL, "created");
    char ending[32];

    if (e < 0)
        return e;
    if (n->subjects.n > 0 && strcmp(TEXT("config", "retention"), "workqueue") == 0)
        return nats_api_fail(&n->api, "with subjects, a work queue would lose its other messages");
    s->oldest = NUMBER("state", "first_seq") ?: 1;
    s->keeps_read = strcmp(TEXT("config", "retention"), "limits") == 0;
    (void)text_time(created, strlen(created), &s->taken_ns);
    n->consumer = (struct nats_consumer){ .digest = n->subjects.digest };
    e = nats_consumer_join(&n->consumer, &n->api);
    if (e < 0)
        return e;
    s->own_from = n->subjects.n > 0 ? n->consumer.began : 0;
    snprintf(ending, sizeof ending, "@%08x", n->consumer.stream.name);
    broker_name(&n->b, &s->plain, n->b.topics->text, ending);
    if (s->own_from != 0)
        snprintf(ending, sizeof ending, "@%08x-%08x", n->consumer.stream.name, n->subjects.digest);
    broker_name(&n->b, &s->own, n->b.topics->text, ending);
    s->next = MAX(NUMBER("ack_floor", "stream_seq") + 1, n->consumer.began);
    s->deliveries = NUMBER("delivered", "consumer_seq");
    if (s->deliveries == 0 && n->consumer.began == 0)
        s->next = MAX(s->next, s->oldest);
    return 0;
}

static int join(struct reader *n)
{
    struct feed_range whole;
    int e = connection_open(n);

    if (e < 0)
        return e;
    e = position_find(n);
    broker_name(&n->b, &whole, n->b.topics->text, "");
    if (e < 0) {
        broker_stream_fail(&n->b, whole.stream, n->api.why);
        return e;
    }
    feed_stream_recover(n->b.feed, whole.stream);
    feed_connected(n->b.feed, true);
    if (n->consumer.may_be_restored && !n->has_read)
        feed_notice(n->b.feed,
                    "%s has a new time of creation, which is harmless after an edit; if it was "
                    "restored from a copy, give the feed a new source",
                    n->b.topics->text);
    acknowledged_expect(n);
    if (!n->s.had_pending)
        return 0;
    /* Newer messages would overtake those that the last reader has left, until these expire. */
    return feed_wait(n->b.feed, NULL, 0,
                     clock_monotonic_ns() + NUMBER("config", "ack_wait") + PULL_NS);
}

static void leave(struct reader *n)
{
    nats_lib.natsConnection_Destroy(n->api.connection);
    nats_lib.natsSubscription_Destroy(n->s.messages);
    nats_lib.natsInbox_Destroy(n->s.inbox);
    json_decref(n->api.answer);
    buffer_fini(&n->s.acks);
    buffer_fini(&n->s.holes);
    n->api = (struct nats_api){ .broker = &n->b };
    n->s = (struct session){ 0 };
}

/* --- removed messages ------------------------------------------------------------------------- */

/* Can a hole turn out to have had only unwanted messages? */
static bool may_excuse(const struct reader *n) { return n->subjects.n > 0 && n->s.keeps_read; }

/* Reports the numbers up to before `end` as missing. Another collector's report overrules that. */
static void hole_add(struct reader *n, uint64_t end, uint64_t time_ns)
{
    struct session *s = &n->s;
    const struct hole hole = { s->next, end, s->taken_ns, time_ns };

    assert(hole.first >= s->own_from);
    if (end <= s->next)
        return;
    s->own.first = s->next;
    s->own.to_ns = time_ns;
    broker_miss(&n->b, &s->own, end, s->taken_ns);
    buffer_put(&s->holes, &hole, sizeof hole);
    s->next = end;
}

/* Adds a hole that ends at `end`, or at the next message that the stream still has. */
static int hole_find(struct reader *n, uint64_t end, uint64_t time_ns)
{
    const int e = nats_api_next(&n->api, n->s.next, ">");

    if (e == -EIO)
        return e;
    hole_add(n, e == 0 ? MIN(NUMBER("message", "seq"), end) : end, time_ns);
    return 0;
}

/* Covers the holes that have had only unwanted messages. Returns how many numbers stay missing. */
static uint64_t holes_judge(struct reader *n)
{
    const struct hole *hole = (const void *)n->s.holes.at;
    const size_t holes = n->s.holes.bytes / sizeof *hole;
    uint64_t whole_from = UINT64_MAX, missing = 0;

    if (holes > 0 && may_excuse(n)) {
        (void)nats_api_ask(&n->api, "STREAM.INFO", NULL, "");
        whole_from =
            nats_subjects_whole_from(&n->subjects, &n->api, hole[holes - 1].end, hole[0].from_ns);
        feed_wait(n->b.feed, NULL, 0, 0); /* or a refusal in the last message would spoil them */
    }
    for (size_t i = 0; i < holes; i++) {
        assert(hole[i].first < hole[i].end && (i == 0 || hole[i - 1].end <= hole[i].first));
        n->s.own.first = MIN(MAX(hole[i].first, whole_from), hole[i].end);
        n->s.own.to_ns = hole[i].to_ns;
        missing += n->s.own.first - hole[i].first;
        broker_cover(&n->b, &n->s.own, hole[i].end, false);
    }
    if (holes > 0 && whole_from < hole[holes - 1].end && !n->has_told_of_deletes) {
        feed_notice(n->b.feed,
                    "%s drops messages of other subjects, which is no gap; NATS cannot tell "
                    "whether a wanted message among them was deleted or purged on request",
                    n->b.topics->text);
        n->has_told_of_deletes = true;
    }
    buffer_reset(&n->s.holes);
    return missing;
}

/* Fails if requests get no answer although the consumer in the last answer has messages to give.
 * The server drops a request that the login may not send, which looks like a silent expiry. */
static int requests_check(struct reader *n)
{
    struct session *s = &n->s;
    const bool is_owed = NUMBER(NULL, "num_pending") > 0 && NUMBER(NULL, "num_ack_pending") == 0;
    struct feed_range r;

    broker_name(&n->b, &r, n->b.topics->text, "/requests");
    if (s->is_answered)
        feed_stream_recover(n->b.feed, r.stream);
    s->ignored = is_owed && !s->is_answered ? s->ignored + 1 : 0;
    if (s->ignored < IGNORED_MAX)
        return 0;
    const int e =
        nats_api_fail(&n->api, "requests for messages get no answer; check that the login "
                               "may publish to $JS.API.CONSUMER.MSG.NEXT.>");

    broker_stream_fail(&n->b, r.stream, n->api.why);
    return e;
}

/* Looks for removed messages, mistyped subjects and changes of the consumer. */
static int tend(struct reader *n, bool is_idle)
{
    struct session *s = &n->s;
    int e = nats_api_ask(&n->api, "STREAM.INFO", NULL, "");
    const uint64_t end = NUMBER("state", "last_seq") + 1, oldest = NUMBER("state", "first_seq");

    if (e < 0)
        return e;
    if (nats_identity_of_stream(&n->api).created != n->consumer.stream.created)
        return nats_api_fail(&n->api, "the stream has a new time of creation");
    nats_subjects_check(&n->subjects, &n->api);
    if (is_idle && !s->keeps_read)
        hole_add(n, oldest, clock_unix_ns());
    else if (is_idle && end > s->next)
        e = hole_find(n, end, clock_unix_ns());
    const uint64_t missing = holes_judge(n);

    e = e ?: nats_consumer_check(&n->consumer, &n->api);
    e = e ?: requests_check(n);
    if (e < 0)
        return e;
    s->is_shared |= s->deliveries != NUMBER("delivered", "consumer_seq");
    if (missing > 0 && !s->is_shared && !s->had_pending)
        feed_error(n->b.feed, "NATS has removed %" PRIu64 " messages of %s before they were read%s",
                   missing, s->own.stream,
                   n->subjects.n > 0 ? ", and cannot tell their subjects" : "");
    const bool has_loss = is_idle && feed_loss_take(n->b.feed);

    if (has_loss || (is_idle && s->had_pending))
        acknowledged_expect(n);
    s->tend_ns = clock_monotonic_ns() + TEND_NS;
    return 0;
}

/* --- messages --------------------------------------------------------------------------------- */

/* Acknowledges the due messages. A stream that would then delete the only copy of a refused event
 * gets no acknowledgment for that message, and so delivers it again. */
static void acknowledge_due(struct reader *n)
{
    struct session *s = &n->s;
    struct buffer refusals = { 0 };

    feed_refusals_take(n->b.feed, s->mark, &refusals);
    const uint64_t *refused = (const void *)refusals.at;
    const size_t count = refusals.bytes / sizeof *refused;

    for (size_t at = 0, i = 0; at < s->due;) {
        const char *subject = s->acks.at + at + sizeof(struct items);
        struct items items;

        memcpy(&items, s->acks.at + at, sizeof items);
        assert(s->unacknowledged > 0 && items.after <= s->mark);
        while (i < count && refused[i] <= items.before)
            i++;
        const bool is_refused = refusals.failed || (i < count && refused[i] <= items.after);

        if (s->keeps_read || !is_refused)
            nats_lib.natsConnection_PublishString(n->api.connection, subject, "");
        s->unacknowledged--;
        at += sizeof items + strlen(subject) + 1;
    }
    buffer_fini(&refusals);
}

static void acknowledge(struct reader *n)
{
    struct session *s = &n->s;

    while (s->acks.bytes > 0 && (s->due == 0 || feed_settled(n->b.feed) >= s->mark)) {
        assert(s->due <= s->acks.bytes);
        if (s->due > 0)
            acknowledge_due(n);
        s->acks.bytes -= s->due;
        memmove(s->acks.at, s->acks.at + s->due, s->acks.bytes);
        s->due = s->acks.bytes;
        s->mark = feed_added(n->b.feed);
    }
}

/* Takes the server's word that a request has ended. Returns a pull_state or a negative errno. */
static int status_take(struct reader *n, natsMsg *m, bool is_first)
{
    const char *status = NULL, *words = NULL;

    nats_lib.natsMsgHeader_Get(m, "Status", &status);
    nats_lib.natsMsgHeader_Get(m, "Description", &words);
    if (strcmp(status ?: "", "408") == 0)
        return PULL_EXPIRED;
    if (words == NULL)
        return nats_api_fail(&n->api, "the message is not from JetStream");
    if (strcmp(words, "Message Size Exceeds MaxBytes") == 0) {
        n->s.is_next_large = is_first;
        return PULL_DONE;
    }
    if (strncmp(words, "Exceeded Max", strlen("Exceeded Max")) != 0)
        return nats_api_fail(&n->api, words);
    /* Other collectors hold all places for waiting requests, or a limit is lower than it was at
     * the last tend(). */
    feed_wait(n->b.feed, NULL, 0, clock_monotonic_ns() + BROKER_STEP_MS * NS_PER_MS);
    return PULL_DONE;
}

static int message_take(struct reader *n, natsMsg *m, const jsMsgMetaData *meta)
{
    struct session *s = &n->s;
    const uint64_t number = meta->Sequence.Stream, time_ns = (uint64_t)meta->Timestamp;
    const char *reply = nats_lib.natsMsg_GetReply(m), *text = nats_lib.natsMsg_GetData(m);
    const bool is_wanted = nats_subjects_take(&n->subjects, nats_lib.natsMsg_GetSubject(m));
    const size_t bytes = is_wanted ? (size_t)nats_lib.natsMsg_GetDataLength(m) : 0;
    struct feed_range *r = number < s->own_from ? &s->plain : &s->own;
    struct items items = { .before = feed_added(n->b.feed) };
    int e = 0;

    if (number < s->taken && time_ns > s->taken_ns)
        return nats_api_fail(&n->api, "the stream has begun again");
    if (number > s->next && may_excuse(n))
        e = hole_find(n, number, time_ns);
    else if (number > s->next)
        hole_add(n, number, time_ns);
    if (e < 0)
        return e;
    s->next = MAX(s->next, number + 1);
    if (number >= s->taken) {
        s->taken = number + 1;
        s->taken_ns = time_ns;
    }
    s->deliveries++;
    r->first = number;
    r->to_ns = time_ns;
    rollback_check(&n->b.rollback, r);
    n->has_read = true;
    feed_arrival(n->b.feed, time_ns);
    broker_take(&n->b, r, broker_digest(n->b.topics->text, 0, time_ns, text, bytes), text, bytes);
    /* The stream would delete the only copy. So the message comes again, until it can be read. */
    if (r->is_missing && !s->keeps_read)
        return PULL_OPEN;
    items.after = feed_added(n->b.feed);
    buffer_put(&s->acks, &items, sizeof items);
    buffer_put(&s->acks, reply, strlen(reply) + 1);
    s->unacknowledged++;
    return s->acks.failed ? nats_api_fail(&n->api, strerror(ENOMEM)) : PULL_OPEN;
}

/* One request for messages. */
struct request {
    uint64_t batch, bytes_max; /* 0 bytes: no limit */
    uint64_t taken, bytes;
    uint64_t half_ns, end_ns; /* monotonic: half of its time is over; it has surely expired */
};

/* Asks for as many messages as the consumer's limits allow. */
static struct request request_send(struct reader *n)
{
    const struct nats_consumer *c = &n->consumer;
    struct request r = { .batch = MIN(c->batch_max ?: BATCH, BATCH), .bytes_max = c->bytes_max };
    const uint64_t expires_ns = MIN(c->expires_ns_max ?: PULL_NS, PULL_NS);
    char subject[512], body[128];

    if (n->s.is_next_large)
        r = (struct request){ .batch = 1 };
    n->s.is_next_large = n->s.is_answered = false;
    r.half_ns = clock_monotonic_ns() + expires_ns / 2;
    r.end_ns = r.half_ns + expires_ns / 2 + BROKER_STEP_MS * NS_PER_MS;
    snprintf(subject, sizeof subject, "$JS.API.CONSUMER.MSG.NEXT.%s.%s", n->b.topics->text,
             c->name);
    snprintf(body, sizeof body,
             "{\"batch\":%" PRIu64 ",\"max_bytes\":%" PRIu64 ",\"expires\":%" PRIu64 "}", r.batch,
             r.bytes_max, expires_ns);
    nats_lib.natsConnection_PublishRequestString(n->api.connection, subject, n->s.inbox, body);
    return r;
}

/* Takes one answer to the request. Returns a pull_state or a negative errno. */
static int request_take(struct reader *n, struct request *r, natsMsg *m)
{
    const char *reply = nats_lib.natsMsg_GetReply(m), *words = NULL;
    jsMsgMetaData *meta = NULL;

    if (reply != NULL)
        nats_lib.natsMsg_GetMetaData(&meta, m);
    if (meta == NULL) {
        /* Newer servers add this to a full batch, which was counted here already. */
        nats_lib.natsMsgHeader_Get(m, "Description", &words);
        if (strcmp(words ?: "", "Batch Completed") == 0)
            return PULL_OPEN;
        const int state = status_take(n, m, r->taken == 0);

        /* So early an expiry is that of the previous request, which was given up. */
        return state == PULL_EXPIRED && clock_monotonic_ns() < r->half_ns ? PULL_OPEN : state;
    }
    const int e = message_take(n, m, meta);

    nats_lib.jsMsgMetaData_Destroy(meta);
    if (e < 0)
        return e;
    r->taken++;
    if (r->bytes_max != 0)
        r->bytes += strlen(reply) + strlen(nats_lib.natsMsg_GetSubject(m)) +
                    (size_t)nats_lib.natsMsg_GetDataLength(m);
    return r->taken == r->batch || (r->bytes_max != 0 && r->bytes >= r->bytes_max) ? PULL_DONE
                                                                                   : PULL_OPEN;
}

/* Takes one batch. Returns PULL_DONE, PULL_EXPIRED or a negative errno. */
static int pull(struct reader *n)
{
    struct request r = request_send(n);
    int e = PULL_OPEN;

    for (int step_ms = 0; e == PULL_OPEN;) {
        natsMsg *m;
        const natsStatus s = nats_lib.natsSubscription_NextMsg(&m, n->s.messages, step_ms);

        if (s == NATS_OK) {
            n->s.is_answered = true;
            e = request_take(n, &r, m);
            nats_lib.natsMsg_Destroy(m);
            step_ms = 0;
            continue;
        }
        if (s != NATS_TIMEOUT)
            return nats_api_fail(&n->api, nats_words(s));
        /* The server may end a request without a word: when it expires among messages, or has
         * used up its bytes. A server that is gone fails the next tend(). */
        if (clock_monotonic_ns() > r.end_ns)
            return r.taken == 0 ? PULL_EXPIRED : PULL_DONE;
        e = feed_wait(n->b.feed, NULL, 0, 0);
        acknowledge(n);
        step_ms = BROKER_STEP_MS;
        if (n->consumer.pending_max != 0 && n->s.unacknowledged > n->consumer.pending_max / 2) {
            feed_hurry(n->b.feed);
            step_ms = STALLED_STEP_MS;
        }
    }
    return e;
}

/* Joins if need be, and takes one batch. Returns 0 or more, or a negative errno. */
static int step(struct reader *n)
{
    int e = n->api.connection == NULL ? join(n) : 0;

    (void)rollback_tend(&n->b.rollback);
    e = e ?: pull(n);
    return e > 0 && clock_monotonic_ns() >= n->s.tend_ns ? tend(n, e == PULL_EXPIRED) : e;
}

static int reader_run(void *arg)
{
    struct reader *n = arg;

    rollback_begin(&n->b.rollback, n->b.feed, 0);
    for (unsigned failures = 0; feed_wait(n->b.feed, NULL, 0, 0) >= 0; acknowledge(n)) {
        if (n->s.acks.bytes > ACKS_BYTES_MAX) {
            feed_wait(n->b.feed, NULL, 0, clock_monotonic_ns() + 10 * NS_PER_MS);
            continue;
        }
        const int e = step(n);

        failures = e >= 0 || e == -ECANCELED ? 0 : failures + 1;
        if (failures == 0)
            continue;
        broker_fail(&n->b, n->api.why);
        leave(n);
        feed_connected(n->b.feed, false);
        feed_back_off(n->b.feed, failures, 0);
    }
    (void)holes_judge(n);
    return 0;
}

static void reader_close(void *arg)
{
    struct reader *n = arg;

    acknowledge(n);
    if (n->api.connection != NULL)
        leave(n);
    nats_subjects_fini(&n->subjects);
    broker_fini(&n->b);
    free(n);
}

static int reader_open(void **ret, struct feed *f, const char *file, const struct yaml_node *keys,
                       char error[YAML_ERROR_BYTES])
{
    static const char odd[] = " .*>\"\\";
    const struct yaml_node *subjects = yaml_child(keys, "subjects");
    struct reader *n = calloc(1, sizeof *n);
    int e;

    if (n == NULL)
        return -ENOMEM;
    n->api.broker = &n->b;
    e = broker_init(&n->b, &nats_api_library, f, file, keys, error);
    if (e == 0 && (n->b.topics->next != NULL || strlen(n->b.topics->text) > 255 ||
                   strpbrk(n->b.topics->text, odd) || strpbrk(n->b.group, odd)))
        e = yaml_refuse(error, file, keys->line, keys->column,
                        "nats reads one stream, whose name and consumer have none of%s", odd);
    if (e == 0 && subjects != NULL && subjects->first == NULL)
        e = yaml_refuse(error, file, subjects->line, subjects->column, "subjects must be a list");
    if (e == 0 && subjects != NULL)
        e = nats_subjects_init(&n->subjects, &n->b, subjects->first);
    if (e < 0)
        reader_close(n);
    else
        *ret = n;
    return e;
}

static const char *const reader_keys[] = {
    BROKER_KEYS, "subjects", "token", "creds", "nkey", NULL
};
const struct feed_reader nats_reader = {
    .keys = reader_keys,
    .can_wait = true,
    .takes_refusals = true,
    .open = reader_open,
    .run = reader_run,
    .close = reader_close,
};
