/*
 * test_subscription.c - what readers are given, against a plain list of the events in the log:
 * every pattern, beginning and end, resumed anywhere, and after a forced failover has cut the log.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include <errno.h>
#include <inttypes.h>
#include <pb_decode.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "cluster/cluster.h"
#include "serve/subscribe/subscription.h"
#include "tests/lib/replayed_scores.h"
#include "tests/lib/sample.h"
#include "tests/lib/test_block.h"

#define RECORDS         40u
#define EVENTS          (RECORDS * 8u)
#define TIME_NS         1000u /* between two records */
#define SYMBOLS         5u
#define EACH_WITH_SCORE "{\"risk\": [{\"exists\": true}, {\"exists\": false}]}"
#define FRAME_MAX       (SUBSCRIPTION_ROOM_MIN + 4096u)

static const char *const symbols[SYMBOLS] = { "AAPL", "MSFT", "AMD", "IBM", "V" };

struct model_event {
    uint64_t epoch, index, time_ns;
    uint32_t slot, symbol;
    char id[16];
};

static struct {
    struct test_record *record[RECORDS + 1]; /* by index; 0: none */
    uint64_t last, committed, history;
    bool is_closed; /* the node has no log open now */
    uint64_t known; /* the first record whose epoch is still known */
    struct expiry expiry;
    struct model_event event[EVENTS];
    unsigned events;
} fake;

static int fake_get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    (void)arg;
    if (index > fake.committed)
        return -EAGAIN;
    assert_true(index >= 1);
    *ret = fake.record[index]->record;
    *ret_payload = fake.record[index]->payload;
    return 0;
}

static int fake_since(void *arg, uint64_t time_ns, uint64_t *ret_index)
{
    (void)arg;
    for (*ret_index = 1; *ret_index <= fake.committed; ++*ret_index) {
        if (fake.record[*ret_index]->record.time_ns >= time_ns)
            break;
    }
    return 0;
}

static void fake_expiry(void *arg, struct expiry *ret) { (void)arg, *ret = fake.expiry; }

static uint64_t fake_first(void *arg)
{
    (void)arg;
    if (fake.is_closed)
        return 0;
    return fake.expiry.first > 0 ? fake.expiry.first : 1;
}

static uint64_t fake_last(void *arg) { return (void)arg, fake.committed; }
static uint64_t fake_history(void *arg) { return (void)arg, fake.history; }

static uint64_t epoch_of(uint64_t index)
{
    return fake.record[index]->record.term >> CLUSTER_EPOCH_SHIFT;
}

static int fake_epoch_end(void *arg, uint64_t epoch, uint64_t later, struct epoch_end *ret)
{
    const uint64_t known = fake.known > 0 ? fake.known : 1;

    (void)arg;
    while (later > known && epoch_of(later - 1) > epoch)
        later--;
    *ret = (struct epoch_end){ later, epoch_of(later), later > known ? epoch_of(later - 1) : 0 };
    return 0;
}

static int fake_risk(void *arg, uint64_t index, struct risk_lookup **ret)
{
    static struct replayed_scores scores = { { replayed_scores_take, replayed_scores_close },
                                             fake.record };

    *ret = &scores.lookup;
    return 0;
}

static const char *type_name(unsigned type) { return type == SAMPLE_CUSTOM ? "signal" : NULL; }
static const char *(*fake_type_names(void *arg))(unsigned type) { return (void)arg, type_name; }

static const struct record_source fake_log = {
    .get = fake_get,
    .since = fake_since,
    .expiry = fake_expiry,
    .first = fake_first,
    .last = fake_last,
    .history = fake_history,
    .risk = fake_risk,
    .epoch_end = fake_epoch_end,
    .type_names = fake_type_names,
};

/* One record of this epoch: events of random symbols, or none. */
static void append(struct sample_random *r, uint64_t epoch)
{
    uint64_t index = ++fake.last;
    struct test_record *t = test_record_open(index, epoch << CLUSTER_EPOCH_SHIFT | 1);
    uint32_t n = (uint32_t)sample_below(r, 7);

    assert_non_null(t);
    assert_true(index <= RECORDS);
    fake.record[index] = t;
    for (uint32_t slot = 0; slot < n; slot++) {
        struct model_event *m = &fake.event[fake.events++];
        uint8_t event[256];
        size_t bytes;

        *m = (struct model_event){ .epoch = epoch,
                                   .index = index,
                                   .time_ns = index * TIME_NS,
                                   .slot = slot,
                                   .symbol = (uint32_t)sample_below(r, SYMBOLS) };
        snprintf(m->id, sizeof m->id, "%" PRIu64 "/%u", index, slot);
        bytes = test_trade(event, sizeof event, "feed", m->id, symbols[m->symbol]);
        test_record_add(t, event, bytes, 1, symbols[m->symbol], false);
    }
    if (n > 0)
        test_record_seal(t);
    else
        t->record.type = LOG_BARRIER;
    t->record.time_ns = index * TIME_NS;
}

static void cut(uint64_t from)
{
    for (uint64_t i = from; i <= fake.last; i++) {
        free(fake.record[i]);
        fake.record[i] = NULL;
    }
    while (fake.events > 0 && fake.event[fake.events - 1].index >= from)
        fake.events--;
    fake.last = from - 1;
    if (fake.committed > fake.last)
        fake.committed = fake.last;
    fake.history++;
}

static void make_log(struct sample_random *r, unsigned records)
{
    if (fake.last > 0)
        cut(1);
    for (unsigned i = 0; i < records; i++)
        append(r, 1);
    fake.committed = fake.last;
}

/* --- frames ----------------------------------------------------------------------------------- */

struct frame {
    unsigned events;
    char id[EVENTS][41]; /* ingestion ids */
    char position[41];
    bool end;
};

static void read_frame(struct frame *ret, const uint8_t *body, size_t bytes)
{
    struct wire w = wire_init(body, bytes);
    static sluice_v1_Event event;

    memset(ret, 0, sizeof *ret);
    while (wire_left(&w) > 0) {
        const uint8_t *data = NULL;
        uint32_t number = 0, n = 0;
        uint64_t value;
        unsigned type = 0;

        assert_true(wire_tag(&w, &number, &type));
        if (number == sluice_v1_Events_end_tag || number == sluice_v1_Events_epoch_tag) {
            assert_true(wire_varint(&w, &value));
            ret->end |= number == sluice_v1_Events_end_tag && value == 1;
            continue;
        }
        assert_true(type == WIRE_LENGTH && wire_bytes(&w, &data, &n));
        if (number == sluice_v1_Events_position_tag) {
            assert_true(n < sizeof ret->position);
            memcpy(ret->position, data, n);
        } else {
            pb_istream_t in = pb_istream_from_buffer(data, n);

            assert_int_equal(number, sluice_v1_Events_events_tag);
            assert_true(pb_decode(&in, sluice_v1_Event_fields, &event));
            strcpy(ret->id[ret->events++], event.enrichment.ingestion_id);
        }
    }
}

/* Takes what is there; *at is how far into `wanted` it is. Returns the number of frames. */
static unsigned take(struct subscription *s, const struct model_event *const *wanted, unsigned *at,
                     unsigned n, char position[41], struct sample_random *r)
{
    static uint8_t buf[FRAME_MAX];
    static struct frame f;
    static uint64_t now_ns = 1;
    sluice_v1_Error error;
    unsigned frames = 0;
    size_t bytes;

    while (!subscription_has_ended(s) && subscription_is_due(s, &fake_log, now_ns)) {
        size_t room = SUBSCRIPTION_ROOM_MIN + sample_below(r, 4096);

        now_ns += NS_PER_S;
        assert_int_equal(subscription_fill(s, &fake_log, now_ns, buf, room, &bytes, &error), 0);
        if (bytes == 0)
            continue;
        frames++;
        read_frame(&f, buf, bytes);
        for (unsigned i = 0; i < f.events; i++) {
            char id[48];

            assert_true(*at < n);
            snprintf(id, sizeof id, "%" PRIu64 "-%" PRIu64 "-%u", wanted[*at]->epoch,
                     wanted[*at]->index, wanted[*at]->slot);
            assert_string_equal(f.id[i], id);
            ++*at;
        }
        if (f.position[0] != '\0')
            memcpy(position, f.position, sizeof f.position);
        assert_int_equal(f.end, subscription_has_ended(s));
    }
    return frames;
}

static struct subscription *subscribe(const sluice_v1_Subscribe *request)
{
    struct subscription *s = NULL;
    sluice_v1_Error error;
    unsigned code = subscription_open(&s, &fake_log, request, &error);

    if (code != 0)
        fail_msg("refused with %u: %s", code, error.message);
    return s;
}

/* --- tests ------------------------------------------------------------------------------------ */

static void every_reader_gets_what_the_list_says(void **state)
{
    struct sample_random r = { .state = 7 };

    (void)state;
    for (unsigned run = 0; run < 400; run++) {
        const struct model_event *wanted[EVENTS];
        static sluice_v1_Subscribe q;
        uint64_t from = 0, to = UINT64_MAX;
        unsigned n = 0, at = 0, only = (unsigned)sample_below(&r, SYMBOLS + 1);
        char position[41] = "";
        struct subscription *s;

        fake.expiry = (struct expiry){ .first = sample_below(&r, 10) };
        fake.expiry.since_ns[1] = fake.expiry.since_ns_max = sample_below(&r, 10) * TIME_NS;
        make_log(&r, 10 + (unsigned)sample_below(&r, RECORDS - 9));
        q = (sluice_v1_Subscribe)sluice_v1_Subscribe_init_zero;
        if (only < SYMBOLS)
            snprintf(q.pattern, sizeof q.pattern, "{\"symbol\": [\"%s\"]}", symbols[only]);
        else if (sample_below(&r, 2) == 0)
            strcpy(q.pattern, EACH_WITH_SCORE);
        if (sample_below(&r, 2) == 0)
            q.from_first = true;
        else
            q.from_time_ns = from = 1 + sample_below(&r, (fake.last + 2) * TIME_NS);
        if (sample_below(&r, 2) == 0)
            q.to_time_ns = to = from + 1 + sample_below(&r, fake.last * TIME_NS);
        else
            q.to_now = true;
        q.shares = (uint32_t)sample_below(&r, 4);
        q.share = q.shares > 0 ? (uint32_t)sample_below(&r, q.shares) : 0;
        for (unsigned i = 0; i < fake.events; i++) {
            const struct model_event *e = &fake.event[i];
            uint32_t hash = hash_symbol(symbols[e->symbol], strlen(symbols[e->symbol]));

            if (!expiry_sees(&fake.expiry, e->index, e->time_ns, 1))
                continue;
            if (e->time_ns >= from && e->time_ns < to && (only == SYMBOLS || only == e->symbol) &&
                (q.shares == 0 || hash % q.shares == q.share))
                wanted[n++] = e;
        }
        s = subscribe(&q);
        assert_true(take(s, wanted, &at, n, position, &r) > 0);
        assert_int_equal(at, n);
        assert_true(subscription_has_ended(s) || q.to_time_ns > fake.last * TIME_NS);
        subscription_close(s);
    }
    fake.expiry = (struct expiry){ 0 };
    cut(1);
}

/* As a reader with a name does: it begins at the log's end, and then goes to its saved position. */
static struct subscription *resume_by_name(sluice_v1_Subscribe *q, const char *position)
{
    struct subscription_name name = { .continued = false };
    struct subscription *s;
    sluice_v1_Error error;

    q->after[0] = '\0';
    s = subscribe(q);
    assert_int_equal(ingestion_id_parse(&name.at, position), 0);
    assert_int_equal(subscription_resume(s, &fake_log, &name, &error), 0);
    return s;
}

static void a_reader_that_comes_back_misses_nothing(void **state)
{
    const struct model_event *wanted[EVENTS];
    struct sample_random r = { .state = 3 };

    (void)state;
    for (unsigned run = 0; run < 100; run++) {
        static sluice_v1_Subscribe q;
        char position[41] = "";
        unsigned at = 0, times = 0;

        make_log(&r, RECORDS);
        fake.committed = 1;
        for (unsigned i = 0; i < fake.events; i++)
            wanted[i] = &fake.event[i];
        while (fake.committed < fake.last || at < fake.events) {
            struct subscription *s;

            assert_true(times++ < RECORDS + 1);
            q = (sluice_v1_Subscribe)sluice_v1_Subscribe_init_zero;
            strcpy(q.after, position);
            strcpy(q.pattern, run % 2 ? EACH_WITH_SCORE : "");
            q.from_first = position[0] == '\0';
            s = q.from_first || run % 4 < 2 ? subscribe(&q) : resume_by_name(&q, position);
            for (unsigned n = 0; n < 3; n++) {
                fake.committed += sample_below(&r, 1 + fake.last - fake.committed);
                (void)take(s, wanted, &at, fake.events, position, &r);
            }
            if (fake.committed < fake.last)
                fake.committed++;
            subscription_close(s);
        }
        assert_int_equal(at, fake.events);
    }
    cut(1);
}

static void a_reader_is_told_what_a_failover_took_back(void **state)
{
    struct sample_random r = { .state = 5 };

    (void)state;
    for (unsigned run = 0; run < 200; run++) {
        uint64_t had, left;
        static sluice_v1_Subscribe q;
        struct subscription *s;
        sluice_v1_Error error;
        static uint8_t buf[FRAME_MAX];
        size_t bytes;
        char wanted[24];
        unsigned code;

        make_log(&r, 20);
        q = (sluice_v1_Subscribe)sluice_v1_Subscribe_init_zero;
        had = 2 + sample_below(&r, 19);
        left = 1 + sample_below(&r, 20);
        snprintf(q.after, sizeof q.after, "1-%" PRIu64 "-0", had);
        strcpy(q.pattern, run % 2 ? EACH_WITH_SCORE : "");
        s = subscribe(&q);
        cut(left + 1);
        for (unsigned i = 0; i < 5; i++)
            append(&r, 2);
        fake.committed = fake.last;

        code = subscription_fill(s, &fake_log, 1, buf, sizeof buf, &bytes, &error);
        if (had <= left) {
            assert_int_equal(code, 0);
        } else {
            assert_int_equal(code, sluice_v1_ErrorCode_ERROR_TAKEN_BACK);
            snprintf(wanted, sizeof wanted, "1-%" PRIu64 "-", left);
            assert_memory_equal(error.position, wanted, strlen(wanted));
        }
        subscription_close(s);

        /* One that comes back later is told the same, and goes on from there. */
        s = NULL;
        code = subscription_open(&s, &fake_log, &q, &error);
        if (had <= left) {
            assert_int_equal(code, 0);
        } else {
            assert_int_equal(code, sluice_v1_ErrorCode_ERROR_TAKEN_BACK);
            strcpy(q.after, error.position);
            s = subscribe(&q);
        }
        subscription_close(s);
    }
    cut(1);
}

/* The first one has come back after a long time, the second one is slow. Both can go on with the
 * first event that there is. */
static void a_reader_is_told_where_the_log_begins(void **state)
{
    const unsigned later = sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER;
    struct sample_random r = { .state = 6 };
    sluice_v1_Subscribe q = { .after = "1-2-0", .to_now = true };
    const struct model_event *wanted[EVENTS];
    struct subscription *s = NULL, *slow;
    static uint8_t buf[FRAME_MAX];
    unsigned n = 0, at = 0;
    sluice_v1_Error error;
    char position[41];
    size_t bytes;

    (void)state;
    make_log(&r, 20);
    slow = subscribe(&q);
    fake.expiry.first = 9;
    assert_int_equal(subscription_open(&s, &fake_log, &q, &error), later);
    assert_string_equal(error.position, "1-8-2047");
    assert_int_equal(subscription_fill(slow, &fake_log, 1, buf, sizeof buf, &bytes, &error), later);
    assert_string_equal(error.position, "1-8-2047");
    subscription_close(slow);
    strcpy(q.after, "1-8-0"); /* the record may have had more events */
    assert_int_equal(subscription_open(&s, &fake_log, &q, &error), later);
    strcpy(q.after, error.position);
    fake.expiry.first = 0; /* a node that has not heard of the beginning yet */
    subscription_close(subscribe(&q));
    fake.expiry.first = 9;
    for (unsigned i = 0; i < fake.events; i++)
        if (fake.event[i].index >= 9)
            wanted[n++] = &fake.event[i];
    s = subscribe(&q);
    (void)take(s, wanted, &at, n, position, &r);
    assert_int_equal(at, n);
    subscription_close(s);
    fake.expiry = (struct expiry){ 0 };
    cut(1);
}

/* The reader has passed records without events, and a failover has put events in their place. */
static void a_cut_after_the_last_event_skips_nothing(void **state)
{
    struct sample_random r = { .state = 8 };
    const sluice_v1_Subscribe q = { .after = "1-5-2047" };
    const struct model_event *wanted[EVENTS] = { NULL };
    unsigned n = 0, at = 0;
    struct subscription *s;
    char position[41];

    (void)state;
    make_log(&r, 10);
    for (uint64_t i = 6; i <= 10; i++)
        fake.record[i]->record.type = LOG_POSITIONS;
    s = subscribe(&q);
    (void)take(s, wanted, &at, 0, position, &r);
    cut(6);
    for (unsigned i = 0; i < 10; i++)
        append(&r, 2);
    fake.committed = fake.last;
    for (unsigned i = 0; i < fake.events; i++)
        if (fake.event[i].epoch == 2)
            wanted[n++] = &fake.event[i];
    assert_true(n > 0 && wanted[0]->index <= 10);
    (void)take(s, wanted, &at, n, position, &r);
    assert_int_equal(at, n);
    subscription_close(s);
    cut(1);
}

static void the_users_own_types_are_known_by_name(void **state)
{
    static sluice_v1_Subscribe q;
    static uint8_t buf[FRAME_MAX], event[SAMPLE_BYTES_MAX];
    static struct frame f;
    const struct sample sample = { .type = SAMPLE_CUSTOM };
    struct test_record *t = test_record_open(1, 1 << CLUSTER_EPOCH_SHIFT | 1);
    struct subscription *s;
    sluice_v1_Error error;
    size_t bytes;

    (void)state;
    test_record_add(t, event, sample_event(event, sizeof event, &sample), SAMPLE_CUSTOM, "AAPL",
                    false);
    test_record_seal(t);
    fake.record[1] = t;
    fake.last = fake.committed = 1;
    q = (sluice_v1_Subscribe){ .from_first = true, .pattern = "{\"type\": [\"signal\"]}" };
    s = subscribe(&q);
    assert_int_equal(subscription_fill(s, &fake_log, 1, buf, sizeof buf, &bytes, &error), 0);
    read_frame(&f, buf, bytes);
    assert_int_equal(f.events, 1);
    subscription_close(s);
    cut(1);
}

static void refuse(const sluice_v1_Subscribe *q, unsigned code, const char *words)
{
    struct subscription *s = NULL;
    sluice_v1_Error error;

    assert_int_equal(subscription_open(&s, &fake_log, q, &error), code);
    if (strstr(error.message, words) == NULL)
        fail_msg("'%s' does not say '%s'", error.message, words);
    assert_null(s);
}

static void what_cannot_be_is_refused_with_a_sentence(void **state)
{
    struct sample_random r = { .state = 9 };
    const unsigned bad = sluice_v1_ErrorCode_ERROR_SUBSCRIPTION;
    static sluice_v1_Subscribe q;

    (void)state;
    refuse(&q, sluice_v1_ErrorCode_ERROR_NOT_READY, "no log open");
    make_log(&r, 10);
    fake.is_closed = true;
    q = (sluice_v1_Subscribe){ .after = "1-2-0" };
    refuse(&q, sluice_v1_ErrorCode_ERROR_NOT_READY, "no log open");
    fake.is_closed = false;
    q = (sluice_v1_Subscribe){ .from_first = true, .from_time_ns = 5 };
    refuse(&q, bad, "can be the beginning");
    q = (sluice_v1_Subscribe){ .to_now = true, .to_time_ns = 5 };
    refuse(&q, bad, "can be the end");
    q = (sluice_v1_Subscribe){ .from_time_ns = 5, .to_time_ns = 5 };
    refuse(&q, bad, "not before");
    q = (sluice_v1_Subscribe){ .share = 2, .shares = 2 };
    refuse(&q, bad, "share must be below");
    q = (sluice_v1_Subscribe){ .shares = SUBSCRIPTION_SHARES_MAX + 1 };
    refuse(&q, bad, "share must be below");
    q = (sluice_v1_Subscribe){ .after = "1-2" };
    refuse(&q, bad, "<epoch>-<index>-<slot>");
    q = (sluice_v1_Subscribe){ .after = "1-2-2000" };
    refuse(&q, bad, "no event at this position");
    q = (sluice_v1_Subscribe){ .after = "1-11-0" };
    refuse(&q, sluice_v1_ErrorCode_ERROR_NOT_READY, "up to index 10");
    q = (sluice_v1_Subscribe){ .pattern = "{\"symbl\": [\"AAPL\"]}" };
    refuse(&q, bad, "symbol");
    cut(1);
}

static void a_position_of_an_epoch_that_the_log_lacks_takes_nothing_back(void **state)
{
    struct sample_random r = { .state = 10 };
    sluice_v1_Subscribe q = { .after = "2-8-0" };

    (void)state;
    make_log(&r, 10);
    refuse(&q, sluice_v1_ErrorCode_ERROR_NOT_READY, "has not heard of a failover");
    append(&r, 3); /* epoch 2 was given up, and may have begun anywhere */
    fake.committed = fake.last;
    refuse(&q, sluice_v1_ErrorCode_ERROR_SUBSCRIPTION, "another history");
    cut(1);
}

static void a_prune_does_not_hide_that_events_were_taken_back(void **state)
{
    const unsigned back = sluice_v1_ErrorCode_ERROR_TAKEN_BACK;
    const unsigned later = sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER;
    const unsigned bad = sluice_v1_ErrorCode_ERROR_SUBSCRIPTION;
    static const struct {
        uint64_t known;
        const char *after;
        unsigned code;
        const char *words;
    } cases[] = {
        { 1, "1-11-0", back, "after 1-10-2047" },    { 1, "1-25-0", back, "after 1-10-2047" },
        { 1, "1-99-0", back, "after 1-10-2047" },    { 1, "1-10-2047", later, "after 3-19-2047" },
        { 1, "2-12-0", bad, "another history" },     { 1, "2-25-0", bad, "another history" },
        { 15, "1-15-0", bad, "has removed events" }, { 15, "1-14-0", later, "may have removed" },
    };
    struct sample_random r = { .state = 11 };

    (void)state;
    make_log(&r, 10);
    while (fake.last < 30)
        append(&r, 3);
    fake.committed = fake.last;
    fake.expiry.first = 20;
    for (size_t i = 0; i < sizeof cases / sizeof *cases; i++) {
        sluice_v1_Subscribe q = { .from_first = false };

        fake.known = cases[i].known;
        strcpy(q.after, cases[i].after);
        refuse(&q, cases[i].code, cases[i].words);
    }
    fake.known = fake.expiry.first = 0;
    cut(1);
}

/* Reads up to the end or an error, and returns its code. Counts the events in *events. */
static unsigned read_on(sluice_v1_Subscribe *q, unsigned *events)
{
    struct subscription *s = subscribe(q);
    static uint8_t buf[FRAME_MAX];
    sluice_v1_Error error = { 0 };
    static struct frame f;
    size_t bytes;

    while (!subscription_has_ended(s) &&
           subscription_fill(s, &fake_log, 1, buf, sizeof buf, &bytes, &error) == 0) {
        read_frame(&f, buf, bytes);
        *events += f.events;
    }
    subscription_close(s);
    strcpy(q->after, error.position);
    return error.code;
}

/* Makes a log whose records have an event of type 1, and then one of type 2. */
static void make_mixed_log(void)
{
    for (uint64_t index = 1; index <= RECORDS; index++) {
        struct test_record *t = test_record_open(index, 1 << CLUSTER_EPOCH_SHIFT | 1);

        for (uint32_t slot = 0; slot < 2; slot++) {
            uint8_t event[256];

            test_record_add(t, event, test_trade(event, sizeof event, "feed", "id", "V"),
                            (uint8_t)(1 + slot), "V", false);
            fake.event[fake.events++] =
                (struct model_event){ .index = index, .time_ns = index * TIME_NS, .slot = slot };
        }
        test_record_seal(t);
        t->record.time_ns = index * TIME_NS;
        fake.record[index] = t;
    }
    fake.last = fake.committed = RECORDS;
}

static void one_error_does_not_cover_events_that_expire_later(void **state)
{
    const unsigned later = sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER;

    (void)state;
    make_mixed_log();
    for (unsigned run = 0; run < 2; run++) {
        sluice_v1_Subscribe q = { .after = "1-1-1", .to_now = true };
        unsigned events = 0;

        strcpy(q.pattern, run % 2 ? EACH_WITH_SCORE : "");
        fake.expiry.since_ns[1] = fake.expiry.since_ns_max = 3 * TIME_NS;
        assert_int_equal(read_on(&q, &events), later);
        assert_string_equal(q.after, "1-2-2047");
        fake.expiry.since_ns[1] = fake.expiry.since_ns_max = 31 * TIME_NS;
        assert_int_equal(read_on(&q, &events), later); /* once for all 28 records */
        assert_string_equal(q.after, "1-30-2047");
        assert_int_equal(events, 29);
        assert_int_equal(read_on(&q, &events), 0);
        assert_int_equal(events, 29 + 2 * (RECORDS - 30));
    }
    fake.expiry = (struct expiry){ 0 };
    cut(1);
}

/* Opens a subscription with a name that is at `name_at`, and reads it to its end. */
static struct subscription *read_by_name(const char *after, const char *name_at)
{
    sluice_v1_Subscribe q = {
        .name = "n", .session = 1, .to_now = true, .pattern = "{\"ingestionId\": [\"1-2-0\"]}"
    };
    struct subscription_name name = { .continued = true };
    static uint8_t buf[FRAME_MAX];
    struct subscription *s;
    sluice_v1_Error error;
    size_t bytes;

    strcpy(q.after, after);
    s = subscribe(&q);
    assert_int_equal(ingestion_id_parse(&name.at, name_at), 0);
    assert_int_equal(subscription_resume(s, &fake_log, &name, &error), 0);
    while (!subscription_has_ended(s))
        assert_int_equal(subscription_fill(s, &fake_log, 1, buf, sizeof buf, &bytes, &error), 0);
    return s;
}

/* Reconnects after 1-2-0, in front of expired events. Returns whether the name moves past them. */
static bool skips_after_a_reconnect(struct ingestion_id name_at)
{
    sluice_v1_Subscribe q = { .name = "n", .session = 1, .after = "1-2-0" };
    const struct subscription_name name = { .continued = true, .at = name_at };
    struct subscription *s = subscribe(&q);
    static uint8_t buf[FRAME_MAX];
    sluice_v1_Error error;
    struct ingestion_id to;
    size_t bytes;
    unsigned code = subscription_resume(s, &fake_log, &name, &error);

    for (uint64_t second = 1; code == 0 && second < 10; second++)
        code =
            subscription_fill(s, &fake_log, second * 1000000000, buf, sizeof buf, &bytes, &error);
    assert_int_equal(code, sluice_v1_ErrorCode_ERROR_LOG_BEGINS_LATER);
    const bool skips = subscription_skips(s, &to);

    subscription_close(s);
    return skips;
}

static void expiry_does_not_move_a_name_past_an_earlier_connections_events(void **state)
{
    make_mixed_log();
    fake.expiry.since_ns[1] = fake.expiry.since_ns[2] = fake.expiry.since_ns_max = 10 * TIME_NS;
    assert_true(skips_after_a_reconnect((struct ingestion_id){ 1, 2, 0 }));
    assert_false(skips_after_a_reconnect((struct ingestion_id){ 1, 1, 0 }));
    fake.expiry = (struct expiry){ 0 };
    cut(1);
}

static void a_name_with_an_end_waits_only_for_the_acks_of_its_events(void **state)
{
    const struct ingestion_id event = { 1, 2, 0 };
    struct subscription *s;
    struct ingestion_id end;

    (void)state;
    make_mixed_log();
    s = read_by_name("", "1-1-0");
    assert_false(subscription_is_over(s));
    assert_true(subscription_ack(s, &fake_log, &event) && subscription_is_over(s));
    assert_true(subscription_end(s, &fake_log, &end) && end.index == RECORDS && end.slot == 1);
    subscription_close(s);
    s = read_by_name("", "1-2-0");
    assert_true(subscription_is_over(s));
    subscription_close(s);
    s = read_by_name("1-2-0", "1-1-0"); /* an earlier connection has given it the event */
    assert_false(subscription_is_over(s));
    assert_true(subscription_ack(s, &fake_log, &event) && subscription_is_over(s));
    subscription_close(s);
    cut(1);
}

static void a_log_without_events_gives_a_first_frame(void **state)
{
    sluice_v1_Subscribe q = { .from_first = true };
    struct sample_random r = { .state = 12 };
    const struct model_event *none[1] = { NULL };
    char position[41] = "";
    struct subscription *s;
    unsigned at = 0;

    (void)state;
    make_log(&r, 5);
    for (uint64_t i = 1; i <= fake.last; i++)
        fake.record[i]->record.type = LOG_BARRIER;
    s = subscribe(&q);
    assert_int_equal(take(s, none, &at, 0, position, &r), 1);
    assert_string_equal(position, "1-1-0");
    assert_true(subscription_ack(s, &fake_log, &(struct ingestion_id){ 1, 1, 0 }));
    subscription_close(s);
    cut(1);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(every_reader_gets_what_the_list_says),
        cmocka_unit_test(a_reader_that_comes_back_misses_nothing),
        cmocka_unit_test(a_reader_is_told_what_a_failover_took_back),
        cmocka_unit_test(a_reader_is_told_where_the_log_begins),
        cmocka_unit_test(a_cut_after_the_last_event_skips_nothing),
        cmocka_unit_test(a_position_of_an_epoch_that_the_log_lacks_takes_nothing_back),
        cmocka_unit_test(a_prune_does_not_hide_that_events_were_taken_back),
        cmocka_unit_test(one_error_does_not_cover_events_that_expire_later),
        cmocka_unit_test(a_name_with_an_end_waits_only_for_the_acks_of_its_events),
        cmocka_unit_test(expiry_does_not_move_a_name_past_an_earlier_connections_events),
        cmocka_unit_test(a_log_without_events_gives_a_first_frame),
        cmocka_unit_test(the_users_own_types_are_known_by_name),
        cmocka_unit_test(what_cannot_be_is_refused_with_a_sentence),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
