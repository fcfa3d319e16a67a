/*
 * fuzz_group.c - any Subscribe and Ack messages from two members of consumer groups: the node
 * keeps its assertions, sends valid frames, and stores only positions of its log.
 *
 * Each message has two bytes in front of it: its length, and a byte whose lowest bit selects the
 * member and whose other bits are the tenths of seconds that pass. A member without a connection
 * sends a Subscribe, and a connected member sends an Ack.
 */
#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/utf8.h"
#include "serve/subscribe/member_stream.h"
#include "tests/lib/test_block.h"

#define RECORDS 4u
#define TERM    (1ull << CLUSTER_EPOCH_SHIFT | 1)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes);

static struct test_record *trades; /* each record of the log has these */
static struct log_record entry;    /* the last one with positions; its time is also the clock */
static struct positions positions;
static struct roster *roster;
static struct member_stream *member[2];

static int get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    *ret = trades->record;
    ret->index = index;
    *ret_payload = trades->payload;
    return index > RECORDS ? -EAGAIN : 0;
}

static int since(void *arg, uint64_t time_ns, uint64_t *ret_index)
{
    *ret_index = 2;
    return 0;
}

static void expiry(void *arg, struct expiry *ret) { *ret = (struct expiry){ .first = 1 }; }
static uint64_t one(void *arg) { return 1; }
static uint64_t last(void *arg) { return RECORDS; }
static int no_risk(void *arg, uint64_t index, struct risk_lookup **ret) { return -EAGAIN; }
static const char *(*no_names(void *arg))(unsigned type) { return NULL; }

static const struct record_source source = { .get = get,
                                             .since = since,
                                             .expiry = expiry,
                                             .first = one,
                                             .last = last,
                                             .history = one,
                                             .risk = no_risk,
                                             .type_names = no_names };

static void make_trades(void)
{
    uint8_t event[256];

    trades = test_record_open(1, TERM);
    for (char symbol[] = "A"; *symbol <= 'H'; ++*symbol)
        test_record_add(trades, event, test_trade(event, sizeof event, "feed", symbol, symbol), 1,
                        symbol, false);
    test_record_seal(trades);
}

static void disconnect(unsigned i)
{
    member_stream_close(member[i], false);
    member[i] = NULL;
}

static void take_message(unsigned i, pb_istream_t in)
{
    static sluice_v1_Subscribe request;
    sluice_v1_Error error;
    sluice_v1_Ack ack;

    if (member[i] != NULL) {
        const bool is_good = pb_decode(&in, sluice_v1_Ack_fields, &ack) &&
                             member_stream_ack(member[i], &source, &ack, entry.time_ns);

        if (!is_good)
            disconnect(i);
    } else if (pb_decode(&in, sluice_v1_Subscribe_fields, &request) && request.has_group) {
        (void)member_stream_open(&member[i], roster, &source, &request, i == 0 ? "a" : "b",
                                 entry.time_ns, &error);
    }
}

static void run_round(void)
{
    static struct roster_round round = { .positions = &positions, .epoch = 1 };
    uint8_t payload[8 * POSITIONS_ROOM_MIN];
    int e;

    round.now_ns = round.unix_ns = entry.time_ns;
    roster_prepare(roster, &round);
    if (round.n == 0)
        return;
    entry.index++;
    entry.payload_bytes =
        (uint32_t)positions_encode(1, round.change, &round.n, payload, sizeof payload);
    e = positions_apply(&positions, &entry, payload);
    assert(e == 0);
    roster_written(roster, &round);
    for (const sluice_v1_NamedPosition *at = positions.at; at < positions.at + positions.n; at++) {
        assert(at->index <= RECORDS && at->epoch <= 1);
        assert(utf8_valid(at->member_name, strlen(at->member_name)));
    }
}

static void send_frame(unsigned i)
{
    static uint8_t body[SUBSCRIPTION_ROOM_MIN];
    static sluice_v1_Events frame;
    sluice_v1_Error error;
    size_t bytes = 0;

    if (member[i] == NULL)
        return;
    const unsigned code =
        member_stream_fill(member[i], &source, entry.time_ns, body, sizeof body, &bytes, &error);
    pb_istream_t in = pb_istream_from_buffer(body, bytes);
    const bool is_valid = pb_decode(&in, sluice_v1_Events_fields, &frame);

    assert(is_valid);
    if (code != 0)
        disconnect(i);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
    if (trades == NULL)
        make_trades();
    entry = (struct log_record){ .index = 10, .term = TERM, .time_ns = NS_PER_S };
    positions.n = 0;
    roster = roster_new(NULL, NULL);
    for (size_t at = 0; at + 2 <= bytes; at += 2u + data[at]) {
        entry.time_ns += data[at + 1] / 2 * 100 * NS_PER_MS;
        take_message(data[at + 1] % 2,
                     pb_istream_from_buffer(data + at + 2, MIN(data[at], bytes - at - 2)));
        for (unsigned turn = 0; turn < 4; turn++) {
            run_round();
            send_frame(0);
            send_frame(1);
        }
    }
    disconnect(0);
    disconnect(1);
    roster_free(roster);
    return 0;
}
