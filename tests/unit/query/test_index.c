/*
 * test_index.c - indexes of sealed segments against a plain model of the same events; their files
 * through crashes, flipped bits and cuts.
 */
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "base/file.h"
#include "cluster/disk/base.h"
#include "cluster/log/block.h"
#include "cluster/snapshot/checkpoint.h"
#include "query/engine/stripes.h"
#include "query/index/journal.h"
#include "query/index/make.h"
#include "query/index/scores.h"
#include "query/index/state.h"
#include "tests/lib/event_history.h"
#include "tests/lib/index_walk.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/sample.h"

#define MINUTE INDEX_MINUTE_NS
#define START  EVENT_HISTORY_START_NS

static int begin(void **state)
{
    *state = event_history_open();
    return 0;
}

static int end(void **state)
{
    file_fault = NULL;
    event_history_close(*state);
    return 0;
}

/* --- the model -------------------------------------------------------------------------------- */

static bool is_in(const struct event_known *k, const struct sealed_segment *s)
{
    return k->index >= s->first && k->index < s->next;
}

/* The events of a segment and a symbol (NULL: of all), by time. */
static size_t select_events(const struct event_history *h, const struct sealed_segment *s,
                            const char *symbol, const struct event_known **ret)
{
    size_t n = 0;

    for (size_t i = 0; i < h->n; i++)
        if (is_in(&h->at[i], s) && (symbol == NULL || strcmp(symbol, h->at[i].symbol) == 0))
            ret[n++] = &h->at[i];
    qsort(ret, n, sizeof *ret, event_known_by_time);
    return n;
}

static void expect_counts(const struct index *x, uint32_t row, const struct event_known *const *k,
                          size_t n)
{
    struct index_list l;
    struct index_count c;
    uint64_t all = 0, minute = 0;
    int e;

    assert_int_equal(index_counts_open(&l, x, row), 0);
    while ((e = index_counts_next(&l, &c)) == 1) {
        struct index_kind kind;
        uint64_t events = 0;

        assert_int_equal(index_get_kind(x, c.kind, &kind), 0);
        for (size_t i = 0; i < n; i++)
            events += k[i]->e.time_ns / MINUTE == c.minute && k[i]->e.type == kind.type &&
                      strncmp(k[i]->source, kind.source, sizeof kind.source) == 0;
        assert_int_equal(events, c.events);
        assert_true(c.minute >= minute);
        minute = c.minute;
        all += events;
    }
    assert_int_equal(e, 0);
    assert_int_equal(all, n);
}

static void expect_bar(const struct index_bar *bar, const struct event_known *const *k, size_t n)
{
    __int128 price = 0, high = 0, low = 0;
    struct decimal_sum volume = { 0 };
    uint64_t trades = 0;

    for (size_t i = 0; i < n; i++) {
        if (k[i]->e.type != 1 || k[i]->e.time_ns / MINUTE != bar->minute)
            continue;
        price = decimal_of(k[i]->e.price, k[i]->e.price_scale);
        if (trades++ == 0) {
            high = low = price;
            assert_true(price == bar->open);
            assert_int_equal(bar->first_ns, k[i]->e.time_ns);
        }
        high = price > high ? price : high;
        low = price < low ? price : low;
        assert_true(bar->last_ns >= k[i]->e.time_ns);
        decimal_add(&volume, k[i]->e.size, k[i]->e.size_scale);
    }
    assert_int_equal(trades, bar->trades);
    assert_true(price == bar->close && high == bar->high && low == bar->low);
    assert_true(volume.whole == bar->volume.whole && volume.part == bar->volume.part);
}

static void expect_bars(const struct index *x, uint32_t row, const struct event_known *const *k,
                        size_t n)
{
    const struct index_bar *bar;
    struct index_list l;
    uint64_t trades = 0;
    int e;

    assert_int_equal(index_bars_open(&l, x, row), 0);
    while ((e = index_bars_next(&l, &bar)) == 1) {
        expect_bar(bar, k, n);
        trades += bar->trades;
    }
    assert_int_equal(e, 0);
    for (size_t i = 0; i < n; i++)
        trades -= k[i]->e.type == 1;
    assert_int_equal(trades, 0);
}

static void expect_index(const struct event_history *h, const struct sealed_segment *s,
                         const struct index *x)
{
    const struct event_known **k = calloc(h->n, sizeof *k);
    size_t n = select_events(h, s, NULL, k), sum = 0;
    struct index_symbol symbol;

    assert_int_equal(x->header.events, n);
    assert_int_equal(x->header.time_min, n ? k[0]->e.time_ns : 0);
    assert_int_equal(x->header.time_max, n ? k[n - 1]->e.time_ns : 0);
    expect_counts(x, INDEX_ALL, k, n);
    for (uint32_t row = 1; row <= x->header.symbols; row++) {
        char name[INDEX_SYMBOL_BYTES + 1] = "";
        uint32_t found = 0;

        assert_int_equal(index_get_symbol(x, row, &symbol), 0);
        memcpy(name, symbol.name, symbol.name_bytes);
        assert_int_equal(index_find_symbol(x, name, strlen(name), &found, &symbol), 1);
        assert_int_equal(found, row);
        n = select_events(h, s, name, k);
        assert_int_equal(symbol.events, n);
        sum += n;
        expect_counts(x, row, k, n);
        expect_bars(x, row, k, n);
    }
    assert_int_equal(sum, x->header.events);
    assert_int_equal(
        index_find_symbol(x, "nobody", 6, &(uint32_t){ 0 }, &(struct index_symbol){ 0 }), 0);
    free(k);
}

static void an_index_has_what_its_segment_has(void **state)
{
    struct event_history *h = *state;

    event_history_write(h, 1, 20000, 7);
    for (size_t i = 0; i < h->list.n; i++) {
        struct index *x;

        assert_int_equal(index_save(h->fd, &h->list.at[i], NULL), 0);
        assert_int_equal(index_open_valid(&x, h->fd, &h->list.at[i]), 0);
        expect_index(h, &h->list.at[i], x);
        index_close(x);
        assert_int_equal(index_verify(h->fd, &h->list.at[i], NULL), 0);
    }
}

static void many_symbols_share_pages(void **state)
{
    struct event_history *h = *state;

    event_history_write(h, 2, 4000, 3000);
    for (size_t i = 0; i < h->list.n; i++) {
        struct index *x;

        assert_int_equal(index_make(h->fd, &h->list.at[i], NULL, &x), 0);
        expect_index(h, &h->list.at[i], x);
        index_close(x);
    }
}

/* The file is emptied after one symbol's counts were read, so the next ones come from memory. */
static void a_walk_over_all_symbols_keeps_its_pages(void **state)
{
    struct event_history *h = *state;
    char name[SEALED_NAME_BYTES];
    struct index_count count;
    struct index_list l;
    struct index *x;

    event_history_write(h, 2, 4000, 3000);
    assert_int_equal(index_save(h->fd, h->list.at, NULL), 0);
    assert_int_equal(index_open(&x, h->fd, h->list.at->epoch, h->list.at->first), 0);
    assert_true(x->header.symbols > 41);
    for (uint32_t row = 1; row <= 41; row++) {
        if (row == 41) {
            sealed_index_name(h->list.at->epoch, h->list.at->first, name);
            assert_int_equal(close(openat(h->fd, name, O_WRONLY | O_TRUNC)), 0);
        }
        assert_int_equal(index_counts_open(&l, x, row), 0);
        assert_int_equal(index_counts_next(&l, &count), 1);
    }
    assert_int_equal(index_check(x), -EILSEQ);
    index_close(x);
}

/* --- files ------------------------------------------------------------------------------------ */

static unsigned fail_at, operations;

static int fail_once(enum file_op op, int fd) { return operations++ == fail_at ? -EIO : 0; }

static void a_failure_at_any_step_leaves_no_index_or_a_whole_one(void **state)
{
    struct event_history *h = *state;
    struct index *x;
    int e;

    event_history_write(h, 3, 2000, 5);
    file_fault = fail_once;
    for (fail_at = 0;; fail_at++) {
        operations = 0;
        e = index_save(h->fd, &h->list.at[0], NULL);
        if (operations <= fail_at)
            break;
        assert_int_equal(e, -EIO);
        assert_int_equal(index_open_valid(&x, h->fd, &h->list.at[0]), -ENOENT);
    }
    assert_true(fail_at >= 4);
    assert_int_equal(e, 0);
    assert_int_equal(index_verify(h->fd, &h->list.at[0], NULL), 0);
}

static void a_flipped_bit_is_met_as_rot(void **state)
{
    struct event_history *h = *state;
    struct sample_random r = { 9 };
    char name[SEALED_NAME_BYTES];
    struct index *made;
    int file;

    event_history_write(h, 4, 3000, 3);
    assert_int_equal(index_save(h->fd, &h->list.at[0], NULL), 0);
    assert_int_equal(index_make(h->fd, &h->list.at[0], NULL, &made), 0);
    const size_t bytes = index_bytes(made);

    index_close(made);
    sealed_index_name(h->list.at[0].epoch, h->list.at[0].first, name);
    file = openat(h->fd, name, O_RDWR);
    assert_true(file >= 0);
    for (unsigned i = 0; i < 300; i++) {
        uint64_t at = i < 30 ? i * 8 : sample_below(&r, bytes);
        uint8_t byte, other;
        struct index *x;
        int e;

        assert_int_equal(pread(file, &byte, 1, (off_t)at), 1);
        other = byte ^ (uint8_t)(1u << sample_below(&r, 8));
        assert_int_equal(pwrite(file, &other, 1, (off_t)at), 1);
        assert_int_equal(index_verify(h->fd, &h->list.at[0], NULL), -EILSEQ);
        e = index_open_valid(&x, h->fd, &h->list.at[0]);
        if (e == 0) {
            e = index_walk(x);
            index_close(x);
        }
        assert_true(e == -EILSEQ || e == 0);
        assert_int_equal(pwrite(file, &byte, 1, (off_t)at), 1);
    }
    assert_int_equal(index_verify(h->fd, &h->list.at[0], NULL), 0);
    for (uint64_t cut = 0; cut < bytes; cut += bytes / 9 + 1) {
        struct index *x;

        assert_int_equal(index_save(h->fd, &h->list.at[0], NULL), 0);
        assert_int_equal(truncate(fixture_path(h->dir, name), (off_t)cut), 0);
        assert_int_equal(index_open_valid(&x, h->fd, &h->list.at[0]), -EILSEQ);
    }
    close(file);
}

/* --- beside the log --------------------------------------------------------------------------- */

static void on_problem(void *arg, const char *sentence) { print_message("%s\n", sentence); }

static int on_replay(void *arg, const struct log_record *record, const void *payload) { return 0; }

static void a_cut_of_the_log_removes_the_indexes_of_what_changes(void **state)
{
    struct event_history *h = *state;
    const struct log_config config = { .segment_bytes = 1u << 20,
                                       .writes_max = 4,
                                       .mark_idle_ms = 10 };
    const struct log_origin origin = { .index = 0 };
    struct log_verify_report report;
    char error[LOG_ERROR_BYTES];
    struct sealed_segment cut;
    struct disk *disk;
    struct index *x;
    struct log *l;

    event_history_write(h, 5, 20000, 5);
    assert_true(h->list.n >= 4);
    for (size_t i = 0; i < h->list.n; i++)
        assert_int_equal(index_save(h->fd, &h->list.at[i], NULL), 0);
    assert_int_equal(log_verify(h->dir, on_problem, NULL, &report), 0);
    assert_int_equal(disk_real_open(&disk, h->dir, 6), 0);
    assert_int_equal(log_open(&l, disk, &config, &origin, on_replay, NULL, error), 0);
    cut = h->list.at[1];
    assert_int_equal(log_truncate(l, cut.next - 1), 0);
    log_close(l);
    disk->ops->fini(disk);
    assert_int_equal(index_verify(h->fd, &h->list.at[0], NULL), 0);
    for (size_t i = 1; i < h->list.n; i++)
        assert_int_equal(index_open(&x, h->fd, h->list.at[i].epoch, h->list.at[i].first), -ENOENT);
}

static void remove_first_segment(struct event_history *h)
{
    char name[SEALED_NAME_BYTES];

    sealed_index_name(h->list.at[0].epoch, h->list.at[0].first, name);
    assert_int_equal(unlinkat(h->fd, name, 0), 0);
    memcpy(strrchr(name, '.'), ".seg", 4);
    assert_int_equal(unlinkat(h->fd, name, 0), 0);
    sealed_list_fini(&h->list);
    assert_int_equal(sealed_list_read(&h->list, h->fd), 0);
}

/* The base that a node leaves in place of the removed segments, with a setting of that time. */
static void write_base(const struct event_history *h)
{
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    struct log_base b = { .at.index = h->list.at[0].first - 1,
                          .state = malloc(CHECKPOINT_BYTES_MAX) };
    struct disk *disk;

    assert_true(k != NULL && b.state != NULL);
    k->message.index = b.at.index;
    k->message.has_genesis = true;
    k->message.events_by_type_count = BLOCK_TYPES;
    k->message.configuration.size = 8;
    strcpy(k->setting[k->settings].key, "risk.memory_events");
    strcpy(k->setting[k->settings++].value, "16");
    assert_int_equal(checkpoint_encode(k, b.state, &b.bytes), 0);
    assert_int_equal(disk_real_open(&disk, h->dir, 1), 0);
    assert_int_equal(base_write(disk, &b), 0);
    disk->ops->fini(disk);
    free(b.state);
    free(k);
}

/* Makes the first index again, and counts its events without a score. */
static unsigned make_first(const struct event_history *h)
{
    struct index_cache cache = { 0 };
    uint8_t score[1000] = { 0 };
    unsigned unknown = 0;
    struct index *x;

    assert_int_equal(index_save(h->fd, &h->list.at[0], NULL), 0);
    assert_int_equal(index_open_valid(&x, h->fd, &h->list.at[0]), 0);
    assert_true(x->header.events >= sizeof score);
    assert_int_equal(index_get_scores(x, &cache, 0, sizeof score, score), 0);
    index_close(x);
    for (unsigned i = 0; i < sizeof score; i++)
        unknown += score[i] == RISK_UNKNOWN;
    return unknown;
}

/* The first index that is left was made with the scores' state in the one that has gone. */
static void without_the_logs_beginning_indexes_are_good_and_can_be_made_again(void **state)
{
    struct event_history *h = *state;
    char name[SEALED_NAME_BYTES];
    unsigned unknown = 0;
    struct index *x;
    int file;

    event_history_write(h, 8, 20000, 5);
    assert_true(h->list.n >= 4);
    for (size_t i = 0; i < h->list.n; i++)
        assert_int_equal(index_save(h->fd, &h->list.at[i], NULL), 0);
    remove_first_segment(h);
    for (int again = 0; again < 2; again++) {
        struct index_maker m = { 0 };

        for (size_t i = 0; i < h->list.n; i++)
            assert_int_equal(index_verify(h->fd, &h->list.at[i], &m), 0);
        index_maker_rest(&m);
        unknown = make_first(h);
    }
    assert_true(unknown >= 5 * 128);
    write_base(h);
    assert_in_range(make_first(h), 5 * 16, 5 * 2 * 16); /* trades and quotes of each symbol */
    sealed_index_name(h->list.at[1].epoch, h->list.at[1].first, name);
    assert_int_equal(index_open_valid(&x, h->fd, &h->list.at[1]), 0);
    file = openat(h->fd, name, O_WRONLY);
    assert_int_equal(pwrite(file, "?!", 2, x->header.pages * INDEX_PAGE_BYTES / 2), 2);
    assert_int_equal(index_verify(h->fd, &h->list.at[1], NULL), -EILSEQ);
    close(file);
    index_close(x);
}

static void an_index_of_another_log_is_not_believed(void **state)
{
    struct event_history *h = *state, *other = event_history_open();
    char name[SEALED_NAME_BYTES], from[FIXTURE_DIR_BYTES + 256];
    struct index *x;

    event_history_write(h, 6, 3000, 5);
    event_history_write(other, 7, 3000, 5);
    assert_int_equal(index_save(other->fd, &other->list.at[0], NULL), 0);
    sealed_index_name(h->list.at[0].epoch, h->list.at[0].first, name);
    snprintf(from, sizeof from, "%s", fixture_path(other->dir, name));
    assert_int_equal(rename(from, fixture_path(h->dir, name)), 0);
    assert_int_equal(index_open(&x, h->fd, h->list.at[0].epoch, h->list.at[0].first), 0);
    index_close(x);
    assert_int_equal(index_open_valid(&x, h->fd, &h->list.at[0]), -EILSEQ);
    event_history_close(other);
}

/* --- the state of the risk score -------------------------------------------------------------- */

static void expect_state(const struct event_history *h, size_t i, const struct risk *wanted)
{
    uint8_t digest[SHA256_BYTES], *a, *b;
    struct risk *got = NULL;
    size_t a_bytes, b_bytes;

    assert_int_equal(sealed_digest(h->fd, &h->list.at[i], digest), 0);
    assert_int_equal(state_reach(&got, h->fd, h->list.at[i].next, digest, NULL), 0);
    assert_int_equal(risk_save(got, &a, &a_bytes), 0);
    assert_int_equal(risk_save(wanted, &b, &b_bytes), 0);
    assert_int_equal(a_bytes, b_bytes);
    assert_memory_equal(a, b, a_bytes);
    free(a);
    free(b);
    risk_close(got);
}

static int save_journal(const struct event_history *h, size_t i, struct risk *risk)
{
    uint8_t digest[SHA256_BYTES];

    assert_int_equal(sealed_digest(h->fd, &h->list.at[i], digest), 0);
    return journal_save(h->fd, risk, digest);
}

static void only_some_indexes_have_the_state_and_any_can_be_made_again(void **state)
{
    struct event_history *h = *state;
    struct index_maker m = { 0 };
    size_t with = 0;

    event_history_write(h, 9, 30000, 1000);
    for (size_t i = 0; i < h->list.n; i++) {
        struct index *x;

        assert_int_equal(index_save(h->fd, &h->list.at[i], &m), 0);
        assert_int_equal(index_open_valid(&x, h->fd, &h->list.at[i]), 0);
        with += x->header.section[SECTION_STATE].pages > 0;
        index_close(x);
    }
    index_maker_rest(&m);
    assert_in_range(with, 1, h->list.n - 1);
    for (size_t i = 0; i < h->list.n; i++)
        assert_int_equal(index_verify(h->fd, &h->list.at[i], NULL), 0);
}

static void the_state_outlives_its_segments_and_a_failure_at_any_step(void **state)
{
    struct event_history *h = *state;
    struct index_maker m = { 0 };
    uint32_t most = 0;

    event_history_write(h, 10, 30000, 20000);
    while (h->list.n > 1) {
        struct journal j;

        assert_int_equal(index_save(h->fd, &h->list.at[0], &m), 0);
        file_fault = fail_once;
        for (fail_at = operations = 0; save_journal(h, 0, m.risk) < 0; fail_at++, operations = 0)
            expect_state(h, 0, m.risk);
        file_fault = NULL;
        assert_true(fail_at >= 3);
        assert_int_equal(journal_open(&j, h->fd), 0);
        most = j.n > most ? j.n : most;
        journal_close(&j);
        expect_state(h, 0, m.risk);
        assert_int_equal(risk_origin(m.risk), 1);
        remove_first_segment(h);
        index_maker_rest(&m);
    }
    assert_true(most > 1);
}

static void a_damaged_or_foreign_journal_is_not_believed(void **state)
{
    struct event_history *h = *state, *other = event_history_open();
    struct index_maker m = { 0 }, foreign = { 0 };
    struct sample_random r = { 2 };
    uint8_t digest[SHA256_BYTES];
    off_t bytes;
    int file;

    event_history_write(h, 11, 6000, 500);
    event_history_write(other, 11, 6000, 400);
    for (size_t i = 0; i < 2; i++) {
        assert_int_equal(index_save(h->fd, &h->list.at[i], &m), 0);
        assert_int_equal(save_journal(h, i, m.risk), 0);
    }
    file = openat(h->fd, JOURNAL_NAME, O_RDWR);
    bytes = lseek(file, 0, SEEK_END);
    for (off_t i = 0; i < 100; i++) {
        off_t at = i < 72 ? i : (off_t)sample_below(&r, (uint64_t)bytes);
        uint8_t byte;

        assert_int_equal(pread(file, &byte, 1, at), 1);
        assert_int_equal(pwrite(file, &(uint8_t){ byte ^ 4 }, 1, at), 1);
        expect_state(h, 1, m.risk);
        assert_int_equal(pwrite(file, &byte, 1, at), 1);
    }
    assert_int_equal(ftruncate(file, bytes - 1), 0);
    expect_state(h, 1, m.risk);
    close(file);
    assert_int_equal(risk_open(&foreign.risk, h->list.at[1].next, NULL), 0);
    assert_int_equal(sealed_digest(other->fd, &other->list.at[0], digest), 0);
    assert_int_equal(journal_save(h->fd, foreign.risk, digest), 0);
    expect_state(h, 1, m.risk);
    index_maker_rest(&m);
    index_maker_rest(&foreign);
    event_history_close(other);
}

struct follower {
    const struct event_history *h;
    uint64_t from;
    pthread_t thread;
    unsigned records, wrong;
};

static _Atomic uint64_t committed = UINT64_MAX;

static uint64_t committed_now(void *arg) { return committed; }

static int open_scores(struct risk_lookup **ret, const struct event_history *h, uint64_t index)
{
    return scores_open(ret, &(struct scores_log){ h->fd, 0, committed_now, NULL }, index);
}

/* Compares the scores that are looked up from a record on with those of a state of its own. */
static void *follow(void *arg)
{
    struct follower *f = arg;
    struct risk_lookup *lookup = NULL;
    struct risk *own = NULL;

    f->wrong = risk_open(&own, 1, NULL) < 0 || open_scores(&lookup, f->h, f->from) < 0;
    for (size_t i = 0; i <= f->h->list.n && f->wrong == 0; i++) {
        struct sealed_segment s = i < f->h->list.n ? f->h->list.at[i] : f->h->list.tail;
        struct log_record record;
        struct sealed_walk w;
        const void *payload;
        uint64_t offset;

        s.next = i < f->h->list.n ? s.next : UINT64_MAX;
        f->wrong += sealed_walk_open(&w, f->h->fd, &s, i == f->h->list.n) < 0;
        while (f->wrong == 0 && sealed_walk_next(&w, &record, &payload, &offset) == 1) {
            uint8_t a[BLOCK_EVENTS_MAX] = { 0 }, b[BLOCK_EVENTS_MAX] = { 0 };

            f->wrong += risk_take(own, &record, payload, a) < 0;
            if (record.index < f->from)
                continue;
            f->wrong +=
                lookup->take(lookup, &record, payload, b) < 0 || memcmp(a, b, sizeof a) != 0;
            f->records++;
        }
        sealed_walk_close(&w);
    }
    risk_close(own);
    risk_lookup_close(&lookup);
    return NULL;
}

/* Another leader may replace such a record. Here its files go, so no score may be left. */
static void scores_of_uncommitted_records_are_not_read_ahead(void **state)
{
    struct event_history *h = *state;
    uint8_t scores[BLOCK_EVENTS_MAX];
    struct log_record record;
    struct sealed_walk w;
    const void *payload;
    struct risk_lookup *lookup;
    uint64_t offset;

    event_history_write_open(h, 12, 5000, 50);
    assert_int_equal(index_save(h->fd, &h->list.at[0], NULL), 0);
    committed = 1;
    assert_int_equal(open_scores(&lookup, h, 1), 0);
    assert_int_equal(sealed_walk_open(&w, h->fd, &h->list.at[0], false), 0);
    assert_int_equal(sealed_walk_next(&w, &record, &payload, &offset), 1);
    assert_int_equal(lookup->take(lookup, &record, payload, scores), 0);
    remove_first_segment(h);
    committed = UINT64_MAX;
    assert_int_equal(sealed_walk_next(&w, &record, &payload, &offset), 1);
    assert_int_equal(lookup->take(lookup, &record, payload, scores), -ENOENT);
    sealed_walk_close(&w);
    risk_lookup_close(&lookup);
}

static void readers_at_any_places_share_the_right_scores(void **state)
{
    struct event_history *h = *state;
    struct sample_random r = { 4 };
    struct follower f[6];
    struct risk_lookup *held;

    event_history_write_open(h, 12, 20000, 50);
    assert_true(h->list.n > SCORES_WITHOUT_MAX);
    assert_int_equal(open_scores(&held, h, h->list.tail.first), -EAGAIN);
    for (size_t i = 0; i + 2 < h->list.n; i++)
        if (i % 3 != 1)
            assert_int_equal(index_save(h->fd, &h->list.at[i], NULL), 0);
    assert_int_equal(open_scores(&held, h, 1), 0);
    for (unsigned round = 0; round < 2; round++) { /* in the second, the state is at the end */
        for (unsigned i = 0; i < 6; i++) {
            f[i] = (struct follower){ h, .from = i ? 1 + sample_below(&r, h->list.tail.first) : 1 };
            assert_int_equal(pthread_create(&f[i].thread, NULL, follow, &f[i]), 0);
        }
        for (unsigned i = 0; i < 6; i++) {
            assert_int_equal(pthread_join(f[i].thread, NULL), 0);
            assert_int_equal(f[i].wrong, 0);
            assert_int_equal(f[i].from + f[i].records - 1, h->at[h->n - 1].index);
        }
    }
    risk_lookup_close(&held);
}

static void extract(const struct event_history *h, const char *archive, const char *files)
{
    char command[800];

    snprintf(command, sizeof command,
             "tar -xJf tests/released/%s.tar.xz -C %s --strip-components=3 --wildcards '*/log/%s'",
             archive, h->dir, files);
    assert_int_equal(system(command), 0);
}

/* A query would hide a wrong reader, because it makes an index again that seems to be damaged. */
static void indexes_of_earlier_versions_count_all_their_events(void **state)
{
    static const char *const archives[] = { [2] = "release-0.2/one",
                                            [3] = "format-index-3/one",
                                            [4] = "format-gaps/one",
                                            [5] = "format-table/one" };
    struct event_history *h = *state;

    event_history_write(h, 1, 10, 1); /* for its directory */
    for (unsigned version = 2; version < INDEX_VERSION; version++) {
        uint64_t events[2] = { 0 };
        struct index_symbol symbol;
        struct index_count count;
        struct index_list l;
        struct index *x;

        extract(h, archives[version], "*1-*00001.idx");
        assert_int_equal(index_open(&x, h->fd, 1, 1), 0);
        assert_int_equal(x->header.version, version);
        assert_int_equal(index_walk(x), 0);
        for (uint32_t row = 0; row <= x->header.symbols; row++) {
            assert_int_equal(index_get_symbol(x, row, &symbol), 0);
            assert_int_equal(symbol.stripes, UINT64_MAX);
            assert_int_equal(index_counts_open(&l, x, row), 0);
            while (index_counts_next(&l, &count) == 1)
                events[row != INDEX_ALL] += count.events;
        }
        assert_true(events[0] > 100 && events[0] == x->header.events && events[1] == events[0]);
        index_close(x);
    }
}

/* --- the stripes of a symbol ------------------------------------------------------------------ */

#define STRIPE_EVENTS 32768u

/* Returns a bit for each stripe that a query for these symbols lists. */
static unsigned listed_stripes(struct parts *p, const char *symbol, const char *other)
{
    struct query q = { .symbols = other != NULL ? 2 : 1, .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct query_result result = { 0 };
    unsigned listed = 0;
    struct run run;

    strcpy(q.symbol[0].text, symbol);
    strcpy(q.symbol[1].text, other ?: "");
    assert_int_equal(run_begin(&run, p, &q, &result), 0);
    for (size_t i = 0; i < run.list.n; i++) {
        struct part_list stripes;

        assert_int_equal(stripes_list(&run, run.list.at[i], &stripes), 0);
        for (size_t k = 0; k < stripes.n; k++)
            listed |= 1u << (stripes.at[k]->time_min - START) / STRIPE_EVENTS;
        parts_put(&stripes);
    }
    run_end(&run);
    return listed;
}

static void expect_listed_stripes(const struct event_history *h)
{
    struct parts *p;

    assert_int_equal(parts_open(&p, h->dir, false), 0);
    assert_int_equal(listed_stripes(p, "BUSY", NULL), 0b111);
    assert_int_equal(listed_stripes(p, "LAST", NULL), 0b001);
    assert_int_equal(listed_stripes(p, "FIRST", NULL), 0b110);
    assert_int_equal(listed_stripes(p, "LAST", "END"), 0b101);
    assert_int_equal(listed_stripes(p, "NONE", NULL), 0);
    parts_close(p);
}

/* The rare symbols have the events at the stripes' edges. */
static void a_query_lists_only_the_stripes_that_have_its_symbols(void **state)
{
    struct event_history *h = *state;
    struct event_log l;

    event_log_open(&l, h->dir, 16u << 20);
    for (unsigned i = 0; i < 2 * STRIPE_EVENTS + 1024; i++) {
        const char *symbol = i == STRIPE_EVENTS - 1            ? "LAST"
                             : i > 0 && i % STRIPE_EVENTS == 0 ? "FIRST"
                             : i == 2 * STRIPE_EVENTS + 1023   ? "END"
                                                               : "BUSY";

        event_log_add(
            &l, &(struct event_log_event){
                    .type = 1, .source = "s", .id = "x", .symbol = symbol, .time_ns = START + i });
        if (i % 128 == 127)
            event_log_flush(&l);
    }
    event_log_close(&l);
    expect_listed_stripes(h); /* in the runs of the open end */
    event_log_open(&l, h->dir, 16u << 20);
    event_log_seal(&l);
    event_log_add(&l, &(struct event_log_event){ .source = "s", .id = "y", .symbol = "NEXT" });
    event_log_close(&l);
    expect_listed_stripes(h); /* in an index in memory */
    h->fd = open(h->dir, O_RDONLY | O_DIRECTORY);
    assert_int_equal(sealed_list_read(&h->list, h->fd), 0);
    assert_int_equal(h->list.n, 1);
    assert_int_equal(index_save(h->fd, h->list.at, NULL), 0);
    expect_listed_stripes(h);
}

int main(void)
{
#define INDEX_TEST(f) cmocka_unit_test_setup_teardown(f, begin, end)
    const struct CMUnitTest tests[] = {
        INDEX_TEST(an_index_has_what_its_segment_has),
        INDEX_TEST(indexes_of_earlier_versions_count_all_their_events),
        INDEX_TEST(a_query_lists_only_the_stripes_that_have_its_symbols),
        INDEX_TEST(many_symbols_share_pages),
        INDEX_TEST(a_walk_over_all_symbols_keeps_its_pages),
        INDEX_TEST(a_failure_at_any_step_leaves_no_index_or_a_whole_one),
        INDEX_TEST(a_flipped_bit_is_met_as_rot),
        INDEX_TEST(a_cut_of_the_log_removes_the_indexes_of_what_changes),
        INDEX_TEST(without_the_logs_beginning_indexes_are_good_and_can_be_made_again),
        INDEX_TEST(an_index_of_another_log_is_not_believed),
        INDEX_TEST(only_some_indexes_have_the_state_and_any_can_be_made_again),
        INDEX_TEST(the_state_outlives_its_segments_and_a_failure_at_any_step),
        INDEX_TEST(a_damaged_or_foreign_journal_is_not_believed),
        INDEX_TEST(scores_of_uncommitted_records_are_not_read_ahead),
        INDEX_TEST(readers_at_any_places_share_the_right_scores),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
