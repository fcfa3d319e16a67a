/*
 * fuzz_frame.c - streams of frames as server and client read them, and bare receipts.
 *
 * The first byte picks the reader. Checks beside the sanitizers': a frame lies within the stream, a
 * receipt that was accepted can be walked over and holds as many entries as it says, and written
 * again it reads the same.
 */
#include <assert.h>
#include <pb_decode.h>
#include <string.h>

#include "ingest/stages/stages.h"
#include "net/frame.h"
#include "trades/load_search.h"
#include "trades/row_search.h"

#define FRAME_MAX 65536u
#define LIST_MAX  8192u

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static bool receipt_equal(const struct receipt *a, const struct receipt *b)
{
    return a->request == b->request && a->epoch == b->epoch && a->term == b->term &&
           a->index == b->index && a->first_slot == b->first_slot &&
           a->durability == b->durability && a->accepted == b->accepted &&
           a->duplicates == b->duplicates && a->refused == b->refused &&
           a->truncated == b->truncated && a->exceptions == b->exceptions &&
           a->assigned == b->assigned;
}

static bool exception_equal(const struct receipt_exception *a, const struct receipt_exception *b)
{
    return a->position == b->position && a->reason == b->reason && a->archived == b->archived &&
           a->first_index == b->first_index && a->first_slot == b->first_slot;
}

static void receipt_check(const uint8_t *data, size_t bytes)
{
    static struct receipt_exception exception[LIST_MAX], e;
    static struct receipt_assigned assigned[LIST_MAX], a;
    static uint8_t buf[FRAME_MAX * 4];
    struct receipt r, again;
    uint32_t exceptions = 0, ids = 0;
    ssize_t size;
    int got;

    if (frame_get_receipt(&r, data, bytes) != 0)
        return;
    for (size_t at = 0; receipt_next_exception(&r, &at, &e); exceptions++)
        exception[exceptions % LIST_MAX] = e;
    for (size_t at = 0; receipt_next_assigned(&r, &at, &a); ids++)
        assigned[ids % LIST_MAX] = a;
    assert(exceptions == r.exceptions && ids == r.assigned);
    if (r.stored) {
        assert(r.stored >= data && r.stored + r.stored_bytes <= data + bytes);
        (void)frame_get_receipt(&again, r.stored, r.stored_bytes);
    }
    if (exceptions > LIST_MAX || ids > LIST_MAX)
        return;
    r.exception = exception;
    r.assigned_id = assigned;
    size = frame_put_bare_receipt(buf, sizeof buf, &r);
    assert(size >= 0 && size == frame_put_bare_receipt(NULL, 0, &r));
    got = frame_get_receipt(&again, buf, (size_t)size);
    assert(got == 0 && receipt_equal(&r, &again));
    exceptions = 0;
    for (size_t at = 0; receipt_next_exception(&again, &at, &e); exceptions++)
        assert(exception_equal(&e, &exception[exceptions]));
}

static void client_body(const struct frame *f)
{
    static struct slice event[1024];
    static sluice_v1_Hello hello;
    static sluice_v1_FeedReport report;
    struct frame_batch batch;
    struct batch_walk walk;
    sluice_v1_Ack ack;

    switch (f->kind) {
    case CLIENT_HELLO:
        frame_get_hello(&hello, f);
        break;
    case CLIENT_BATCH:
        if (frame_get_batch(&batch, f) == 0)
            batch_walk(&walk, event, 1024, batch.batch, batch.batch_bytes);
        break;
    case CLIENT_FEED_REPORT:
        if (frame_get_feed_report(&report, f) == 0)
            assert(strchr(report.state.error, '\x1b') == NULL &&
                   frame_put_feed_report(NULL, 0, &report) > 0);
        break;
    case CLIENT_ACK:
        frame_get_ack(&ack, f);
        break;
    case CLIENT_SUBSCRIBE: /* nanopb's, by the reader's thread */
        break;
    default:
        assert(f->kind == CLIENT_PING);
        frame_get_ping(&(sluice_v1_Ping){ .nonce = 0 }, f);
    }
}

static void server_body(const struct frame *f)
{
    sluice_v1_Welcome welcome;
    sluice_v1_FeedAnswer answer;
    sluice_v1_Error error;
    uint64_t nonce;

    switch (f->kind) {
    case SERVER_WELCOME:
        frame_get_welcome(&welcome, f);
        break;
    case SERVER_RECEIPT:
        receipt_check(f->body, f->body_bytes);
        break;
    case SERVER_FEED_ANSWER:
        frame_get_feed_answer(&answer, f);
        break;
    case SERVER_ERROR:
        frame_get_error(&error, f);
        break;
    case SERVER_HELD:
        frame_get_held(&nonce, f);
        break;
    case SERVER_EVENTS: /* for clients that are not ours */
        break;
    default:
        assert(f->kind == SERVER_PONG);
        frame_get_pong(&nonce, f);
    }
}

/* Uses the input as a question about rows or loads, and as an event. */
static void rows_check(const uint8_t *data, size_t bytes)
{
    static sluice_v1_TradesQuestion q = { .sources_count = 1 };
    static struct row_search s;
    static struct load_search loads;
    struct row_fields f;

    q.rows.size = (pb_size_t)(bytes < sizeof q.rows.bytes ? bytes : sizeof q.rows.bytes);
    memcpy(q.rows.bytes, data, q.rows.size);
    memset(&s, 0, sizeof s);
    if (row_search_read(&s, &q))
        assert(rows_known_bytes(&s.question) <= sizeof s.known);
    (void)load_search_read(&loads, &q);
    if (!row_fields_read(&f, data, bytes))
        return;
    assert(row_digest_make(&f).ns == f.ns);
    (void)row_stem_name(&f);
    (void)row_variant(&f);
    (void)row_values_read(&f);
    (void)row_has_attribute_value(&f, f.symbol);
}

static void question_check(const uint8_t *data, size_t bytes)
{
    static sluice_v1_TradesQuestion q;
    pb_istream_t in = pb_istream_from_buffer(data, bytes);
    static struct trade_search s;

    rows_check(data, bytes);
    if (!pb_decode(&in, sluice_v1_TradesQuestion_fields, &q))
        return;
    memset(&s, 0, sizeof s);
    if (!trade_search_read(&s, &q))
        return;
    assert((s.n > 0) != (q.lease.size > 0));
    assert(s.n <= KNOWN_TRADES_MAX && s.query.request.sources_count > 0);
    for (size_t i = 1; i < s.n; i++)
        assert(s.trade[i - 1].ms <= s.trade[i].ms);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    bool server;
    int r = 0;

    if (bytes == 0)
        return 0;
    if (data[0] % 3 == 2) {
        receipt_check(data + 1, bytes - 1);
        question_check(data + 1, bytes - 1);
        return 0;
    }
    server = data[0] % 3 == 1;
    for (size_t at = 1; r == 0 && at < bytes;) {
        struct frame f;

        r = server ? frame_parse_server(&f, data + at, bytes - at, FRAME_MAX)
                   : frame_parse_client(&f, data + at, bytes - at, FRAME_MAX);
        if (r != 0)
            break;
        assert(f.frame_bytes <= bytes - at && f.body + f.body_bytes <= data + at + f.frame_bytes);
        if (server)
            server_body(&f);
        else
            client_body(&f);
        at += f.frame_bytes;
    }
    return 0;
}
