/*
 * market_rig.h - writes a log of known events for the market's tests, and asks about it.
 */
#ifndef SLUICE_TESTS_UNIT_STORE_MARKET_RIG_H
#define SLUICE_TESTS_UNIT_STORE_MARKET_RIG_H

#include <fcntl.h>
#include <pb_decode.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/crypto/keyring.h"
#include "base/file.h"
#include "base/protobuf/wire.h"
#include "cluster/disk/packed.h"
#include "store/unpacked.h"
#include "proto/event.pb.h"
#include "query/index/make.h"
#include "query/market/book_saver.h"
#include "query/market/latest_file.h"
#include "query/market/market.h"
#include "query/answer/answer.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/event_history.h"
#include "tests/lib/sample.h"

#define START      EVENT_HISTORY_START_NS
#define STEP_NS    50000000ull
#define EVENTS_MAX 40000u
#define SYMBOLS    48u
#define PRICES     60u
#define LEVELS     24u

enum { TRADE = 1, QUOTE, BOOK, OWN = 70 }; /* OWN and the next number are the users' types */
enum { BOTH, BID, ASK };

struct known {
    unsigned type, symbol, source;
    uint64_t time_ns, sequence, index, record_ns;
    uint32_t slot;
    unsigned trade_id, cancels, corrects; /* 0: none */
    bool is_snapshot, has_no_prices;
    bool is_vendors; /* a trade has a number as its venue, and a quote has an id of 24 bytes */
    unsigned sides, currency;
    unsigned levels;
    struct {
        uint8_t side, price, size;
    } level[LEVELS];
};

struct given {
    const struct known *event, *quote;
    const struct known *bid, *ask; /* from which the quote has its prices */
    uint64_t quote_ns;
};

static struct {
    struct event_history *h;
    struct event_log log;
    struct parts *parts;
    struct expiry expiry;
    struct sample_random random;
    struct known at[EVENTS_MAX];
    size_t n;
    struct given given[EVENTS_MAX];
    size_t given_n;
    uint64_t scanned, cold, sequence;
    struct query_progress progress;
    uint32_t crc; /* of all bytes of the answer */
    bool is_cut_short, takes_vectors;
    void (*between_slices)(void);
    struct latest_saver saver;
    struct book_saver books;
    sluice_v1_Event book;
} m;

static unsigned below(uint64_t limit) { return (unsigned)sample_below(&m.random, limit); }

static int begin(void **state)
{
    memset(&m, 0, sizeof m);
    archive_rig_begin();
    m.h = event_history_open();
    m.h->fd = open(m.h->dir, O_RDONLY | O_DIRECTORY);
    m.random.state = 7;
    event_log_open(&m.log, m.h->dir, 8u << 20);
    return parts_open(&m.parts, m.h->dir, true);
}

static int end(void **state)
{
    parts_close(m.parts);
    parts_close(m.saver.parts);
    names_fini(&m.books.symbols);
    event_log_close(&m.log);
    event_history_close(m.h);
    archive_rig_end();
    return 0;
}

/* --- the log ---------------------------------------------------------------------------------- */

static uint8_t *put_bytes(uint8_t *to, unsigned field, const void *data, size_t bytes)
{
    *to++ = (uint8_t)(field << 3 | WIRE_LENGTH);
    return mempcpy(wire_put_varint(to, bytes), data, bytes);
}

static uint8_t *put_name(uint8_t *to, unsigned field, char letter, unsigned number)
{
    char text[16];

    return number > 0 ? put_bytes(to, field, text, (size_t)sprintf(text, "%c%02u", letter, number))
                      : to;
}

/* Prices are tenths and sizes whole, but odd sequences write them with one more decimal. */
static uint8_t *put_book(uint8_t *to, const struct known *k)
{
    const unsigned scale = k->sequence % 2, times = scale ? 10 : 1;

    for (unsigned i = 0; i < k->levels; i++) {
        uint8_t level[32], *at = wire_put_number(level, 1, 2 * k->level[i].price * times);

        at = wire_put_number(at, 2, k->level[i].size * times);
        to = put_bytes(to, 1u + k->level[i].side, level, (size_t)(at - level));
    }
    to = wire_put_number(wire_put_number(to, 3, 1 + scale), 4, scale);
    return wire_put_number(wire_put_number(to, 6, k->sequence), 7, k->is_snapshot);
}

static void add(struct known k)
{
    uint8_t event[512], detail[400], *to = detail;
    char symbol[8], id[32];

    if (k.type == BOOK) {
        to = put_book(to, &k);
    } else if (k.type == QUOTE) { /* its prices are its number, negative and with 0 to 2 zeros */
        const uint64_t price = 2 * (m.n + 1) * decimal_power(m.n % 3) - 1;

        to = wire_put_number(to, 1, k.sides != ASK ? price : 0);
        to = wire_put_number(to, 3, k.sides != BID ? price : 0);
        to = wire_put_number(wire_put_number(to, 5, m.n % 3), 10, k.sequence);
    } else if (k.type == TRADE) { /* each source has its venue, so that they add up */
        to = put_name(wire_put_number(to, 1, 200), 5, k.is_vendors ? '1' : 'V', k.source);
        to = wire_put_number(to, 7, k.sequence);
        to = put_name(put_name(put_name(to, 8, 't', k.trade_id), 12, 't', k.cancels), 13, 't',
                      k.corrects);
    }
    to = put_name(to, k.type == TRADE ? 10 : 11, 'C', k.currency);
    const size_t detail_bytes = (size_t)(to - detail);

    to = put_name(wire_put_number(event, 1, k.type), 2, 'f', k.source);
    sprintf(id, "i%0*u", k.is_vendors && k.type == QUOTE ? 23 : 2, (unsigned)m.n + 1);
    to = wire_put_fixed64(put_bytes(to, 3, id, strlen(id)), 4, k.time_ns);
    to = put_name(to, 5, 'S', k.symbol);
    if (!k.has_no_prices)
        to = put_bytes(to, k.type >= OWN ? sluice_v1_Event_custom_tag : 5 + k.type, detail,
                       detail_bytes);
    sprintf(symbol, "S%02u", k.symbol);
    if (below(60) == 0)
        event_log_flush(&m.log);
    event_log_add_bytes(&m.log, event, (size_t)(to - event), k.type, k.time_ns, symbol);
    k.index = event_log_index(&m.log);
    k.record_ns = m.log.time_ns;
    k.slot = m.log.events - 1;
    assert_true(m.n < EVENTS_MAX);
    m.at[m.n++] = k;
}

/* Symbols go quiet one after the other. Even ones have one source and sequences, odd ones two
 * sources and none. Each seventh has no quotes, and most quotes of each fifth have one side. */
static void add_ticks(unsigned n)
{
    for (unsigned i = 0; i < n; i++) {
        const unsigned active = SYMBOLS - (unsigned)m.n / 300,
                       symbol = 1 + below(1 + below(active));
        const uint64_t late = below(10) == 0 ? below(below(8) == 0 ? m.n / 8 + 1 : 3) : 0;
        struct known k = { .type = symbol % 7 == 0 || below(3) == 0 ? TRADE : QUOTE,
                           .symbol = symbol,
                           .source = 1 + symbol % 2 * below(2),
                           .time_ns = START + (m.n / 8 - (late < m.n / 8 ? late : 0)) * 8 * STEP_NS,
                           .sequence = symbol % 2 == 0 ? 1 + below(5) : 0 };

        k.sides = symbol % 5 == 0 && below(8) > 0 ? BID + below(2) : BOTH;
        k.trade_id = k.type == TRADE ? (unsigned)m.n + 1 : 0;
        add(k);
        if (k.type != TRADE || below(3) > 0)
            continue;
        *(below(2) ? &k.cancels : &k.corrects) = k.trade_id;
        k.trade_id = 0;
        k.time_ns += below(2) * below(100) * STEP_NS;
        add(k);
    }
}

static void pack_all(enum sealed_tier tier)
{
    struct sealed_list list;

    event_log_flush(&m.log);
    event_log_seal(&m.log);
    assert_int_equal(sealed_list_read(&list, m.h->fd), 0);
    for (size_t i = 0; i < list.n; i++) {
        char name[SEALED_NAME_BYTES];

        if (list.at[i].tier != SEALED_PLAIN)
            continue;
        assert_int_equal(index_save(m.h->fd, &list.at[i], NULL), 0);
        if (tier == SEALED_PLAIN)
            continue;
        archive_rig_pack(m.h->dir, list.at[i].first, list.at[i].next - 1, tier);
        sealed_index_name(list.at[i].epoch, list.at[i].first, name);
        (void)unlinkat(m.h->fd, name, 0);
    }
    sealed_list_fini(&list);
    parts_look_again(m.parts);
}

/* --- asking ----------------------------------------------------------------------------------- */

static const struct known *known_of(const struct event_out *e)
{
    size_t low = 0, high = m.n;

    while (high - low > 1) {
        const struct known *k = &m.at[(low + high) / 2];

        *(k->index < e->index || (k->index == e->index && k->slot <= e->slot) ? &low : &high) =
            (low + high) / 2;
    }
    assert_true(m.at[low].index == e->index && m.at[low].slot == e->slot);
    assert_int_equal(m.at[low].time_ns, e->time_ns);
    return &m.at[low];
}

static const struct known *known_by_price(int64_t price, unsigned scale)
{
    return price != 0 ? &m.at[-price / (int64_t)decimal_power(scale) - 1] : NULL;
}

static int on_event(void *arg, const struct event_out *e)
{
    pb_istream_t in = pb_istream_from_buffer(e->event, e->event_bytes);

    m.crc = crc32c(crc32c(m.crc, e->event, e->event_bytes), e->enrichment, e->enrichment_bytes);
    m.given[m.given_n++] =
        (struct given){ known_of(e),
                        .quote = e->quote && !m.takes_vectors ? known_of(e->quote) : NULL,
                        .quote_ns = e->quote ? e->quote->time_ns : 0 };
    if (e->quote != NULL || known_of(e)->type == QUOTE) {
        const struct event_out *quote = e->quote ?: e;
        const sluice_v1_Quote *q = &m.book.detail.quote;

        in = pb_istream_from_buffer(quote->event, quote->event_bytes);
        assert_true(pb_decode(&in, sluice_v1_Event_fields, &m.book));
        m.given[m.given_n - 1].bid = known_by_price(q->bid_price, q->price_scale);
        m.given[m.given_n - 1].ask = known_by_price(q->ask_price, q->price_scale);
    }
    if (known_of(e)->type == BOOK)
        assert_true(pb_decode(&in, sluice_v1_Event_fields, &m.book));
    return below(300) == 0; /* the slice is full */
}

static int on_vectors(void *arg, const struct event_vectors *trades)
{
    const struct event_vector *id = &trades->top[3], *quote = trades->quote->detail;

    for (uint32_t i = 0; i < trades->rows; i++) {
        const unsigned scale = (unsigned)quote[5].number[i];
        char text[16] = "";

        memcpy(text, id->text[i], id->number[i]);
        m.given[m.given_n++] = (struct given){
            .event = &m.at[strtoul(text + 1, NULL, 10) - 1],
            .bid = known_by_price(-(int64_t)((quote[1].number[i] + 1) / 2), scale),
            .ask = known_by_price(-(int64_t)((quote[3].number[i] + 1) / 2), scale),
            .quote_ns = trades->quote->top[4].number[i],
        };
    }
    return below(3) == 0;
}

static void on_cold(void *arg) { m.cold++; }

static void ask(const sluice_v1_QueryRequest *request)
{
    static sluice_v1_QueryRequest r;
    struct market *market = NULL;
    struct answer_from from = {
        .parts = m.parts, .expiry = &m.expiry, .market = &market, .progress = &m.progress
    };
    const struct answer_sink sink = { .event = on_event,
                                      .vectors = m.takes_vectors ? on_vectors : NULL,
                                      .on_cold = on_cold };
    char error[ANSWER_ERROR_BYTES];
    struct query_result result;

    event_log_flush(&m.log);
    from.last = event_log_index(&m.log) - 1;
    m.progress.indexes = m.given_n = m.scanned = m.cold = m.crc = 0;
    r = *request;
    do {
        if (query_answer(&from, &r, &sink, &result, error) != 0)
            fail_msg("%s", error);
        m.scanned += result.events_read;
        m.is_cut_short = result.full;
        r.limit -= r.limit > 0 ? result.events : 0;
        if (m.between_slices != NULL)
            m.between_slices();
    } while (result.cut && (request->limit == 0 || r.limit > 0));
    market_free(market);
}

static uint64_t some_time(void) { return m.at[below(m.n)].time_ns + below(3) - 1; }

static void choose(sluice_v1_QueryRequest *r, sluice_v1_QueryRequest_Market market)
{
    *r = (sluice_v1_QueryRequest){ .market = market };
    for (unsigned i = below(2) ? 0 : 1 + below(6); i > 0; i--)
        sprintf(r->symbols[r->symbols_count++], "S%02u", 1 + below(SYMBOLS));
    if (below(4) == 0)
        sprintf(r->sources[r->sources_count++], "f%02u", 1 + below(2));
    r->from_ns = below(3) == 0 ? some_time() : 0;
    r->to_ns = below(2) == 0 ? some_time() : 0;
    r->to_ns = r->to_ns > r->from_ns ? r->to_ns : 0;
    r->as_of_index = below(4) == 0 ? m.at[below(m.n)].index : 0;
}

/* --- the saved files -------------------------------------------------------------------------- */

static void restart(void)
{
    parts_close(m.parts);
    unpacked_set_limit(0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
    assert_int_equal(parts_open(&m.parts, m.h->dir, true), 0);
}

static int save(bool is_new)
{
    struct query q = { .to_ns = UINT64_MAX, .expiry = &m.expiry };
    struct sealed_list list;

    event_log_flush(&m.log);
    q.last = event_log_index(&m.log) - 1;
    assert_int_equal(sealed_list_read(&list, m.h->fd), 0);
    for (size_t i = 0; i < list.n; i++)
        if (list.at[i].tier == SEALED_PLAIN && !list.at[i].has_index)
            assert_int_equal(index_save(m.h->fd, &list.at[i], NULL), 0);
    sealed_list_fini(&list);
    if (is_new || m.saver.parts == NULL) {
        parts_close(m.saver.parts);
        m.saver = (struct latest_saver){ 0 };
        assert_int_equal(parts_open(&m.saver.parts, m.h->dir, false), 0);
        names_fini(&m.books.symbols);
        m.books = (struct book_saver){ .parts = m.saver.parts };
    }
    return latest_file_save(&m.saver, &q) ?: book_saver_run(&m.books, &q);
}

/* Parts that are not the owner's do not read the file, and new ones remember nothing. Returns how
 * many events those have looked at. */
[[maybe_unused]] static uint64_t expect_as_without(const sluice_v1_QueryRequest *r)
{
    struct parts *own = m.parts;
    uint64_t scanned;
    uint32_t crc;

    assert_int_equal(parts_open(&m.parts, m.h->dir, false), 0);
    ask(r);
    parts_close(m.parts);
    m.parts = own;
    crc = m.crc;
    scanned = m.scanned;
    ask(r);
    assert_int_equal(m.crc, crc);
    return scanned;
}

/* Makes these records of the first source the only withdrawn ones. With first 0, none are. */
static void withdraw(uint64_t first, uint64_t last)
{
    static struct withdrawn *list;
    sluice_v1_Setting setting;

    free(list);
    list = NULL;
    assert_true(withdrawal_to_setting(
        &(struct withdrawal){ first, last, .number = 1, .source = "f01" }, &setting));
    if (first > 0)
        assert_int_equal(withdrawn_replace(&list, &setting, UINT64_MAX), 0);
    m.expiry.withdrawn = list;
}

/* The join sees the quotes before this time, and a trade's own quote. */
[[maybe_unused]] static uint64_t end_of_quotes(const struct known *trade,
                                               const sluice_v1_QueryRequest *r)
{
    return trade->time_ns + (r->quote_ties == sluice_v1_QueryRequest_QuoteTies_ALL_TIES);
}

static bool is_withdrawn(const struct known *k)
{
    const struct withdrawn *list = m.expiry.withdrawn;

    return list != NULL && k->source == 1 && k->index >= list->at[0].first &&
           k->index <= list->at[0].last;
}

static bool is_later(const struct known *a, const struct known *b)
{
    return b == NULL                    ? true
           : a->time_ns != b->time_ns   ? a->time_ns > b->time_ns
           : a->sequence != b->sequence ? a->sequence > b->sequence
                                        : a > b;
}

static void keep_since(unsigned type, uint64_t record_ns)
{
    m.expiry.since_ns[type] = record_ns;
    m.expiry.since_ns_max = record_ns > m.expiry.since_ns_max ? record_ns : m.expiry.since_ns_max;
}

static const sluice_v1_QueryRequest all_latest = { .market = sluice_v1_QueryRequest_Market_LATEST };

[[maybe_unused]] static void change_something(unsigned round, uint64_t *packed)
{
    static sluice_v1_QueryRequest r;

    if (round % 10 == 5)
        withdraw(round % 20 == 5 ? m.at[m.n / 2].index : 0, m.at[m.n - 1].index);
    switch (below(8)) {
    case 0:
        keep_since(TRADE + below(2), below(3) == 0 ? 0 : m.at[below(m.n)].record_ns);
        break;
    case 1:
        m.expiry.first = below(3) == 0 ? 0 : m.at[below(m.n)].index;
        break;
    case 2:
        r = all_latest;
        r.scan_max = 1 + below(1500);
        ask(&r);
        break;
    case 3:
        restart();
        break;
    case 4:
        add((struct known){ QUOTE, 1 + below(SYMBOLS), 1, .time_ns = some_time() });
        break;
    default:
        add_ticks(100 + below(300));
        pack_all(SEALED_PLAIN);
        if (round < 40 && below(3) == 0) { /* several segments in one pack */
            struct sealed_list list;

            assert_int_equal(sealed_list_read(&list, m.h->fd), 0);
            if (list.tail.first > *packed)
                archive_rig_pack(m.h->dir, *packed, list.tail.first - 1,
                                 round < 20 ? SEALED_COLD : SEALED_PACKED);
            *packed = list.tail.first;
            sealed_list_fini(&list);
            parts_look_again(m.parts);
        }
        if (below(3) > 0)
            assert_int_equal(save(below(2)), 0);
    }
}

static bool is_chosen(const struct known *k, const sluice_v1_QueryRequest *r, uint64_t from_ns)
{
    bool has_symbol = r->symbols_count == 0;

    for (pb_size_t i = 0; i < r->symbols_count; i++)
        has_symbol |= strtoul(r->symbols[i] + 1, NULL, 10) == k->symbol;
    return has_symbol && k->time_ns >= from_ns && (r->to_ns == 0 || k->time_ns < r->to_ns) &&
           (r->sources_count == 0 || (unsigned)(r->sources[0][2] - '0') == k->source) &&
           (r->as_of_index == 0 || k->index <= r->as_of_index) && !is_withdrawn(k) &&
           expiry_sees(&m.expiry, k->index, k->record_ns, (uint8_t)k->type);
}

/* In add_ticks(), an amendment follows its trade in the log. It counts beyond the range, too. */
[[maybe_unused]] static bool stands(const struct known *k, const sluice_v1_QueryRequest *r)
{
    static sluice_v1_QueryRequest any_time;

    if (k->trade_id == 0 || k + 1 == m.at + m.n || k[1].cancels != k->trade_id)
        return k->trade_id != 0;
    any_time = *r;
    any_time.to_ns = 0;
    return !is_chosen(k + 1, &any_time, 0);
}

#endif
