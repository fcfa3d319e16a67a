/*
 * test_query_packed.c - queries over local packs and archived segments against the plain model.
 */
#include <errno.h>
#include <fcntl.h>
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/clock.h"
#include "cluster/disk/base.h"
#include "cluster/log/segment.h"
#include "cluster/snapshot/checkpoint.h"
#include "cluster/pack/pack.h"
#include "query/index/format/fields.h"
#include "query/index/indexer.h"
#include "query/index/make.h"
#include "query/engine/share_lag.h"
#include "query/engine/fetch.h"
#include "query/engine/packs.h"
#include "event/event_view.h"
#include "query/engine/query.h"
#include "tests/lib/archive_rig.h"
#include "tests/lib/event_history.h"
#include "tests/lib/query_model.h"
#include "tests/lib/skip.h"

/* Segments from..to of the list, and their index files go. */
static void pack(struct rig *r, size_t from, size_t to, enum sealed_tier tier)
{
    const struct sealed_segment *s = r->h->list.at;
    char name[SEALED_NAME_BYTES];

    archive_rig_pack(r->h->dir, s[from].first, s[to].next - 1, tier);
    for (size_t i = from; i <= to; i++) {
        sealed_index_name(s[i].epoch, s[i].first, name);
        (void)unlinkat(r->h->fd, name, 0);
    }
}

static void expect_times(struct rig *r, struct sample_random *s)
{
    for (unsigned i = 0; i < 20; i++) {
        uint64_t index = r->h->at[sample_below(s, r->h->n)].index, found;

        assert_int_equal(
            parts_find_time(r->parts, UINT64_MAX, model_record_ns(index) - i % 2, &found), 0);
        assert_int_equal(found, index - i % 2);
    }
}

static void queries_find_the_same_in_every_tier(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 3 };

    r->h->per_block = 6;
    model_write_history(r, 1);
    assert_true(r->h->list.n >= 8);
    for (size_t i = 0; i < r->h->list.n; i++)
        assert_int_equal(i == 1 ? 0 : index_save(r->h->fd, &r->h->list.at[i], NULL), 0);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    model_expect_all(r, &s, 1);
    pack(r, 0, 2, SEALED_COLD); /* under the parts, which know the index files */
    pack(r, 3, 3, SEALED_COLD);
    pack(r, 4, 5, SEALED_PACKED);
    pack(r, 7, r->h->list.n - 1, SEALED_PACKED);
    expect_times(r, &s);
    model_expect_all(r, &s, 25);
    assert_true(archive_rig.downloads > 0);

    /* The scores of the open end now follow from a pack's state, and no frame stays cached. */
    parts_close(r->parts);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    unpacked_set_limit(0);
    expect_times(r, &s);
    model_expect_all(r, &s, 3);
    assert_int_equal(unpacked_bytes(), 0);
}

static int each_within_the_limit(void *arg, const struct event_out *event)
{
    struct rig *r = arg;

    r->cached_max = unpacked_bytes() > r->cached_max ? unpacked_bytes() : r->cached_max;
    return model_each_forwards(arg, event);
}

static void expect_readers_find_times(struct rig *r)
{
    void *buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    const uint64_t last = r->h->at[r->h->n - 1].index;
    struct log_reader *reader;
    uint64_t found;

    assert_int_equal(log_reader_open(&reader, r->h->dir), 0);
    for (size_t i = 0; i < r->h->n; i += r->h->n / 30) {
        assert_int_equal(log_reader_since(reader, model_record_ns(r->h->at[i].index), last, buf,
                                          LOG_RECORD_BYTES_MAX, &found),
                         0);
        assert_int_equal(found, r->h->at[i].index);
    }
    log_reader_close(reader);
    free(buf);
}

static void a_stub_is_one_entry_until_its_segments_are_needed(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 4 };
    struct sealed_list brief, full;

    r->h->per_block = 6;
    model_write_history(r, 1);
    pack(r, 0, 2, SEALED_COLD);
    pack(r, 3, 3, SEALED_COLD);
    pack(r, 4, 5, SEALED_COLD);
    pack(r, 6, 7, SEALED_COLD);
    assert_int_equal(sealed_list_read_brief(&brief, r->h->fd), 0);
    assert_int_equal(sealed_list_read(&full, r->h->fd), 0);
    assert_int_equal(brief.n, full.n - 3);
    for (size_t i = 0; i < full.n; i++) {
        const struct sealed_segment *a, *b = &full.at[i];

        assert_int_equal(sealed_list_expand(&brief, r->h->fd, i), 0);
        a = &brief.at[i];
        assert_true(a->epoch == b->epoch && a->first == b->first && a->next == b->next);
    }
    sealed_list_fini(&brief);
    sealed_list_fini(&full);
    expect_readers_find_times(r);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    expect_times(r, &s);
    model_expect_all(r, &s, 5);
}

static void a_segment_of_several_frames_is_like_one(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 7 };
    struct sealed_pack p;

    r->h->per_segment = UINT32_MAX;
    model_write_history(r, 7);
    pack(r, 0, 0, SEALED_PACKED);
    assert_int_equal(sealed_pack_open(r->h->fd, r->h->list.at, true, &p), 0);
    assert_true(p.segment->frames > 1);
    sealed_pack_close(&p);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    expect_times(r, &s);
    model_expect_all(r, &s, 15);
}

/* Late events make the times of nearly all stripes overlap. */
static void few_stripes_are_open_however_many_overlap(void **state)
{
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct rig *r = *state;
    struct sample_random s = { 4 };
    struct query_result result;
    uint64_t all;

    r->h->per_segment = 100;
    model_write_history(r, 4);
    assert_true(r->h->list.n > 96);
    pack(r, 0, r->h->list.n - 1, SEALED_PACKED);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
    model_select_events(r, &q);
    model_expect_events(r, &q, &s);
    all = unpacked_bytes();
    unpacked_set_limit(0);
    r->at = r->cached_max = 0;
    assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ 0 },
                                  each_within_the_limit, r, &result),
                     0);
    assert_int_equal(r->at, r->n);
    assert_in_range(r->cached_max, 1, all / 2 - 1);
}

static size_t heap_bytes(void)
{
    const struct mallinfo2 m = mallinfo2();

    return m.uordblks + m.hblkhd;
}

/* Returns the bytes that a reader keeps after it has read the newest record. */
static size_t bytes_of_reader(struct rig *r)
{
    static alignas(LOG_ALIGN) uint8_t buf[LOG_RECORD_BYTES_MAX];
    const size_t before = heap_bytes();
    struct log_record record;
    struct log_reader *reader;
    const void *payload;
    size_t bytes;

    assert_int_equal(log_reader_open(&reader, r->h->dir), 0);
    assert_int_equal(
        log_reader_get(reader, r->h->at[r->h->n - 1].index, buf, sizeof buf, &record, &payload), 0);
    bytes = heap_bytes() - before;
    log_reader_close(reader);
    return bytes;
}

static void a_reader_of_new_records_keeps_nothing_for_a_stub(void **state)
{
    enum { STUBS = 5000 };
    char name[PACK_FILE_NAME_BYTES];
    struct rig *r = *state;
    size_t few;

    model_write_history(r, 5);
    pack(r, 0, 0, SEALED_COLD);
    few = bytes_of_reader(r);
    for (uint64_t id = 0; id < STUBS; id++) {
        pack_name_format(&(struct pack_name){ 1, 1, id, true }, name);
        assert_int_equal(mknodat(r->h->fd, name, S_IFREG | 0600, 0), 0);
    }
    assert_true(bytes_of_reader(r) < few + 4 * STUBS);
}

static void a_job_uses_the_parts_of_packs_that_queries_have(void **state)
{
    struct rig *r = *state;
    struct part_list ours, theirs;
    struct parts *job;

    r->h->per_block = 6;
    model_write_history(r, 1);
    for (size_t i = 0; i < r->h->list.n; i++)
        pack(r, i, i, SEALED_COLD);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(parts_open(&job, r->h->dir, false), 0);
    parts_borrow(job, r->parts);
    for (unsigned step = 0; step < 2; step++) { /* the first one comes before any query */
        parts_only_sealed(job, UINT64_MAX);
        assert_int_equal(parts_get(job, UINT64_MAX, &ours), 0);
        assert_int_equal(parts_get(r->parts, UINT64_MAX, &theirs), 0);
        assert_int_equal(ours.n, r->h->list.n);
        for (size_t i = 0; i < ours.n; i++)
            assert_int_equal(ours.at[i] == theirs.at[i], step);
        parts_put(&ours);
        parts_put(&theirs);
    }
    parts_close(job);
}

static int each_of_symbol(void *arg, const struct event_out *event)
{
    struct index_fields f;

    index_fields_read(&f, event->event, event->event_bytes);
    assert_int_equal(f.symbol_bytes, strlen(arg));
    assert_memory_equal(f.symbol, arg, f.symbol_bytes);
    return 0;
}

static void a_long_scan_tells_symbols_with_the_same_hash_apart(void **state)
{
    enum { FRAMES = 24, EACH = 8 };
    static char symbol[2][8] = { "S053056", "S112010" };
    struct query q = { .symbols = 1, .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct rig *r = *state;
    struct query_result result;
    struct event_log l;
    uint64_t last;
    char id[8];

    assert_int_equal(hash_symbol(symbol[0], strlen(symbol[0])),
                     hash_symbol(symbol[1], strlen(symbol[1])));
    event_log_open(&l, r->h->dir, 1u << 20);
    for (unsigned i = 0; i < FRAMES * EACH; i++) {
        snprintf(id, sizeof id, "%u", i);
        event_log_add(&l, &(struct event_log_event){ .type = 2,
                                                     .source = "a",
                                                     .id = id,
                                                     .symbol = symbol[i % 4 == 0],
                                                     .time_ns = START + i });
        if (i % EACH == EACH - 1)
            event_log_seal(&l);
    }
    last = event_log_index(&l) - 1;
    event_log_add(
        &l, &(struct event_log_event){ .type = 2, .source = "a", .id = "x", .symbol = "other" });
    event_log_close(&l);
    archive_rig_pack(r->h->dir, 1, last, SEALED_PACKED);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
    for (unsigned i = 0; i < 4; i++) { /* then backwards, from the cache */
        strcpy(q.symbol[0].text, symbol[i % 2]);
        assert_int_equal(query_events(r->parts, &q, i >= 2, 0, (struct query_place){ 0 },
                                      each_of_symbol, symbol[i % 2], &result),
                         0);
        assert_int_equal(result.events, FRAMES * EACH / 4 * (i % 2 ? 1 : 3));
    }
}

static void totals_need_no_bucket_and_events_say_that_it_is_away(void **state)
{
    struct query q = { .from_ns = START + 7 * MINUTE,
                       .to_ns = START + 50 * MINUTE,
                       .last = UINT64_MAX };
    struct rig *r = *state;
    struct query_result result;
    struct query_count *groups;
    size_t n;

    model_write_history(r, 5);
    pack(r, 0, r->h->list.n - 1, SEALED_COLD);
    archive_rig.is_away = true;
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    model_select_events(r, &q);
    for (int group = GROUP_NONE; group <= GROUP_MINUTE; group++)
        model_expect_counts(r, &q, (enum query_group)group);
    model_expect_bars(r, &q, 5);
    assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ 0 },
                                  model_each_forwards, r, &result),
                     -EREMOTEIO);
    assert_string_equal(tiers_error(), ARCHIVE_RIG_AWAY);
    assert_int_equal(query_log_order(r->parts, &q, 0, (struct query_place){ 0 },
                                     model_each_forwards, r, &result),
                     -EREMOTEIO);
    q.from_ns++;
    assert_int_equal(query_counts(r->parts, &q, GROUP_NONE, &groups, &n, &result), -EREMOTEIO);
    q.symbols = 1;
    strcpy(q.symbol[0].text, "none");
    assert_int_equal(query_events(r->parts, &q, false, 0, (struct query_place){ 0 },
                                  model_each_forwards, r, &result),
                     0);
    q.symbols = 0;
    q.deadline_ns = 1;
    assert_int_equal(query_counts(r->parts, &q, GROUP_NONE, &groups, &n, &result), 0);
    assert_true(result.late && n == 0);
}

static void the_open_end_is_kept_after_an_error_before_it(void **state)
{
    struct rig *r = *state;
    char name[SEGMENT_NAME_BYTES];
    struct part_list list;
    uint64_t next;

    model_write_history(r, 5);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(parts_get(r->parts, UINT64_MAX, &list), 0);
    next = list.at[list.n - 1]->next;
    parts_put(&list);
    segment_name(
        &(struct segment){ .epoch = r->h->list.at[1].epoch, .first = r->h->list.at[1].first },
        name);
    assert_int_equal(renameat(r->h->fd, name, r->h->fd, "away"), 0);
    parts_look_again(r->parts);
    assert_int_equal(parts_get(r->parts, UINT64_MAX, &list), -EILSEQ);
    assert_int_equal(renameat(r->h->fd, "away", r->h->fd, name), 0);
    assert_int_equal(parts_get(r->parts, UINT64_MAX, &list), 0);
    assert_int_equal(list.at[list.n - 1]->next, next);
    parts_put(&list);
}

static int each_long(void *arg, const struct event_out *event)
{
    assert_int_equal(event->event_bytes, 1024);
    return 0;
}

static void a_long_packed_event_is_found_by_its_symbol(void **state)
{
    struct query q = { .symbols = 1, .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct rig *r = *state;
    struct query_result result;
    struct index_fields f;
    struct event_log l;
    static uint8_t event[SAMPLE_BYTES_MAX];
    const size_t bytes = sample_event(
        event, sizeof event, &(struct sample){ .type = SAMPLE_CUSTOM, .bytes_exact = 1024 });

    index_fields_read(&f, event, (uint32_t)bytes);
    memcpy(q.symbol[0].text, f.symbol, f.symbol_bytes);
    event_log_open(&l, r->h->dir, 1u << 20);
    archive_rig_add(&l, event, bytes);
    event_log_seal(&l);
    event_log_add(
        &l, &(struct event_log_event){ .type = 2, .source = "a", .id = "x", .symbol = "other" });
    event_log_close(&l);
    archive_rig_pack(r->h->dir, 1, 2, SEALED_PACKED);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(
        query_events(r->parts, &q, false, 0, (struct query_place){ 0 }, each_long, r, &result), 0);
    assert_int_equal(result.events, 1);
}

static int remove_stub(void *arg, const struct pack_name *name)
{
    char text[PACK_FILE_NAME_BYTES];

    pack_name_format(name, text);
    return unlinkat(((struct rig *)arg)->h->fd, text, 0);
}

static void write_base(struct rig *r, uint64_t index, uint64_t event_ns_max)
{
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    struct log_base base;
    struct disk *d;

    k->message.has_genesis = true;
    k->message.configuration.size = 1;
    k->message.events_by_type_count = BLOCK_TYPES;
    k->message.index = index;
    k->message.event_ns_max = event_ns_max;
    assert_int_equal(checkpoint_make_base(k, &base), 0);
    assert_int_equal(disk_real_open(&d, r->h->dir, 1), 0);
    assert_int_equal(base_write(d, &base), 0);
    d->ops->fini(d);
    free(base.state);
    free(k);
}

static void packs_without_summaries_are_read_and_missing_ones_are_an_error(void **state)
{
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct rig *r = *state;
    struct query_result result;
    struct query_count *groups;
    struct sealed_list list;
    size_t n;

    model_write_history(r, 6);
    archive_rig.is_bare = true;
    pack(r, 0, 1, SEALED_COLD);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    model_select_events(r, &q);
    model_expect_counts(r, &q, GROUP_SYMBOL);
    model_expect_bars(r, &q, 60);
    parts_close(r->parts);
    assert_int_equal(sealed_list_read(&list, r->h->fd), 0);
    assert_int_equal(remove_stub(r, &list.at[0].pack), 0);
    write_base(r, list.at[1].next - 1, UINT64_MAX); /* without it, the records count as lost */
    sealed_list_fini(&list);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(query_counts(r->parts, &q, GROUP_NONE, &groups, &n, &result), -EREMOTEIO);
    assert_int_equal(parts_find_time(r->parts, UINT64_MAX, model_record_ns(2), &q.last),
                     -EREMOTEIO);
}

static void a_pack_is_one_part_and_stays_when_the_open_end_is_packed(void **state)
{
    struct rig *r = *state;
    struct sample_random s = { 8 };
    struct part_list before, after;
    struct event_log l;
    uint64_t sealed;

    r->h->per_segment = 1000;
    model_write_history(r, 8);
    pack(r, 0, r->h->list.n - 1, SEALED_PACKED);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(parts_get(r->parts, UINT64_MAX, &before), 0);
    event_log_open(&l, r->h->dir, 1u << 20);
    event_log_seal(&l);
    sealed = event_log_index(&l) - 1;
    event_log_add(&l,
                  &(struct event_log_event){ .type = 2, .source = "a", .id = "x", .symbol = "" });
    event_log_close(&l);
    archive_rig_pack(r->h->dir, r->h->list.tail.first, sealed, SEALED_PACKED);
    assert_int_equal(parts_get(r->parts, UINT64_MAX, &after), 0);
    assert_ptr_equal(after.at[0], before.at[0]);
    assert_int_equal(after.n, 3);
    assert_true(after.at[1]->form == PART_PACKED && after.at[2]->first == sealed + 1);
    parts_put(&before);
    parts_put(&after);
    expect_times(r, &s);
}

static void retention_takes_the_first_segments_of_a_pack(void **state)
{
    struct expiry x = { 0 };
    const struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX, .expiry = &x };
    char from[PACK_FILE_NAME_BYTES], to[PACK_FILE_NAME_BYTES];
    struct rig *r = *state;
    struct sample_random s = { 13 };
    struct sealed_list list;

    r->h->per_segment = 1000;
    model_write_history(r, 8);
    pack(r, 0, r->h->list.n - 1, SEALED_PACKED);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    expect_times(r, &s);
    assert_int_equal(sealed_list_read(&list, r->h->fd), 0);
    x.first = list.at[2].first + 1;
    parts_begin(r->parts, x.first);
    pack_name_format(&list.at[0].pack, from);
    list.at[0].pack.first = list.at[2].first;
    pack_name_format(&list.at[0].pack, to);
    assert_int_equal(renameat(r->h->fd, from, r->h->fd, to), 0);
    sealed_list_fini(&list);
    model_select_events(r, &q);
    model_expect_counts(r, &q, GROUP_SYMBOL);
    model_expect_events(r, &q, &s);
}

/* The shares are at different events from this one on. The second count comes from the notes. */
static void expect_share_lags(const struct rig *r, const struct backlog *b, size_t from)
{
    struct share_lags asked = { .shares = 5,
                                .deadline_ns = UINT64_MAX,
                                .exact_until_ns = UINT64_MAX };
    uint64_t own[5] = { 0 };

    for (uint32_t k = 0; k < asked.shares; k++) {
        const struct event_known *e = &r->h->at[(from + k * 700) % r->h->n];

        asked.at[k] = (struct ingestion_id){ 0, e->index, e->slot };
        while (++e < r->h->at + r->h->n)
            own[k] += hash_symbol(e->symbol, strlen(e->symbol)) % asked.shares == k;
    }
    for (int i = 0; i < 2; i++) {
        const uint64_t limit = unpacked_limit();
        struct share_lags l = asked;

        /* The parts remember the first count, so the second needs neither time nor the cache. */
        l.deadline_ns = i == 0 ? UINT64_MAX : 0;
        unpacked_set_limit(0);
        unpacked_set_limit(limit);
        assert_int_equal(share_lag_count(b, &l), 0);
        for (uint32_t k = 0; k < l.shares; k++) {
            const uint64_t error = l.estimated >> k & 1 ? r->h->per_segment / 10 : 0;

            assert_in_range(l.of[k].events + error, own[k], own[k] + 2 * error);
            assert_int_equal(l.of[k].since_ns != 0, l.of[k].events != 0);
        }
    }
}

static void a_backlog_in_a_pack_has_all_later_events(void **state)
{
    struct rig *r = *state;
    struct backlog b;
    struct behind behind;

    r->h->per_segment = 1000;
    model_write_history(r, 9);
    pack(r, 0, 3, SEALED_COLD);
    pack(r, 4, r->h->list.n - 1, SEALED_PACKED);
    archive_rig.is_away = true;
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(backlog_open(&b, r->parts, UINT64_MAX), 0);
    for (size_t i = 0, k = 0; i + 1 < r->h->n; i += 37) {
        const struct event_known *e = &r->h->at[i];

        while (k + 1 < r->h->list.n && r->h->list.at[k].next <= e[1].index)
            k++;
        assert_int_equal(
            backlog_behind(&b, &(struct ingestion_id){ 0, e->index, e->slot }, &behind), 0);
        assert_int_equal(behind.events, r->h->n - 1 - i);
        assert_in_range(behind.since_ns, model_record_ns(r->h->list.at[k].first),
                        model_record_ns(e[1].index));
        expect_share_lags(r, &b, i);
    }
    backlog_close(&b);
}

static void expired_events_are_not_downloaded(void **state)
{
    struct expiry x = { .since_ns_max = UINT64_MAX, .since_ns[1] = UINT64_MAX };
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX, .expiry = &x };
    struct rig *r = *state;

    r->h->per_segment = 1000;
    model_write_history(r, 10);
    pack(r, 0, r->h->list.n - 1, SEALED_COLD);
    archive_rig.is_away = true;
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    r->n = 0;
    model_expect_bars(r, &q, 1);
}

static int each_any(void *arg, const struct event_out *event) { return 0; }

static void without_stubs_the_events_after_the_archive_are_found(void **state)
{
    struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX };
    const struct query_place start = { 0 };
    struct rig *r = *state;
    struct query_result result;
    struct sealed_list list;
    uint64_t base;

    r->h->per_segment = 1000;
    model_write_history(r, 11);
    base = r->h->list.at[2].next - 1;
    for (const struct event_known *e = r->h->at; e->index <= base; e++)
        q.from_ns = e->e.time_ns > q.from_ns ? e->e.time_ns : q.from_ns;
    pack(r, 0, 2, SEALED_COLD);
    write_base(r, base, q.from_ns);
    assert_int_equal(sealed_list_read(&list, r->h->fd), 0);
    assert_int_equal(remove_stub(r, &list.at[0].pack), 0);
    sealed_list_fini(&list);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(query_events(r->parts, &q, false, 0, start, each_any, r, &result), -EREMOTEIO);
    assert_int_equal(query_events(r->parts, &q, true, 10, start, each_any, r, &result), 0);
    q.from_ns++;
    model_select_events(r, &q);
    assert_true(r->n > 0);
    model_expect_counts(r, &q, GROUP_SYMBOL);
    assert_int_equal(query_events(r->parts, &q, false, 0, start, each_any, r, &result), 0);
    assert_int_equal(result.events, r->n);
    assert_int_equal(query_log_order(r->parts, &q, 0, start, each_any, r, &result), 0);
    assert_int_equal(result.events, r->n);
}

static void count_call(void *arg) { ++*(unsigned *)arg; }

/* Such a query gives up its place among the server's threads. */
static void a_query_tells_of_a_download_of_what_was_indexed_in_memory(void **state)
{
    unsigned calls = 0;
    const struct query q = {
        .to_ns = UINT64_MAX, .last = UINT64_MAX, .on_cold = count_call, .on_cold_arg = &calls
    };
    const struct query_place start = { 0 };
    struct rig *r = *state;
    struct query_result result;

    model_write_history(r, 12);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    assert_int_equal(query_events(r->parts, &q, false, 0, start, each_any, r, &result), 0);
    pack(r, 0, 0, SEALED_COLD);
    unpacked_set_limit(0);
    unpacked_set_limit(UNPACKED_BYTES_DEFAULT);
    assert_int_equal(query_events(r->parts, &q, false, 0, start, each_any, r, &result), 0);
    assert_true(archive_rig.downloads > 0 && calls >= archive_rig.downloads);
}

/* Writes the same records in segments of that size, and returns the index of the last seal. */
static uint64_t write_in_segments(const char *dir, uint64_t segment_bytes)
{
    struct event_log_event e = { .type = 2, .source = "a", .id = "x", .symbol = "" };
    struct event_log l;
    uint64_t sealed;

    event_log_open(&l, dir, segment_bytes);
    for (e.time_ns = 1; e.time_ns <= 400; e.time_ns++) {
        event_log_add(&l, &e);
        event_log_flush(&l);
    }
    event_log_seal(&l);
    sealed = event_log_index(&l) - 1;
    event_log_add(&l, &e);
    event_log_close(&l);
    return sealed;
}

/* A node's own segments give way to those that a node with another segment size has uploaded. */
static void segments_that_end_alike_have_their_own_summaries(void **state)
{
    const struct query q = { .to_ns = UINT64_MAX, .last = UINT64_MAX };
    struct query_result result;
    struct query_count *groups;
    struct parts *parts;
    size_t n;

    for (uint64_t bytes = 1u << 20; bytes <= 2u << 20; bytes *= 2) {
        char dir[FIXTURE_DIR_BYTES];

        fixture_dir_make(dir);
        archive_rig_pack(dir, 1, write_in_segments(dir, bytes), SEALED_PACKED);
        assert_int_equal(parts_open(&parts, dir, true), 0);
        assert_int_equal(query_counts(parts, &q, GROUP_NONE, &groups, &n, &result), 0);
        assert_int_equal(groups[0].events, 401);
        free(groups);
        parts_close(parts);
        fixture_dir_remove(dir);
    }
}

/* The archived segment reaches into the node's first own one. */
static void a_time_is_found_after_a_segment_that_overlaps_the_next(void **state)
{
    char other[FIXTURE_DIR_BYTES], name[PACK_FILE_NAME_BYTES];
    struct rig *r = *state;
    struct sealed_list list;
    uint64_t found;
    int fd;

    fixture_dir_make(other);
    archive_rig_pack(other, 1, write_in_segments(other, 2u << 20), SEALED_COLD);
    write_in_segments(r->h->dir, 1u << 20);
    fd = open(other, O_RDONLY | O_DIRECTORY);
    r->h->fd = open(r->h->dir, O_RDONLY | O_DIRECTORY);
    assert_int_equal(sealed_list_read(&r->h->list, r->h->fd), 0);
    pack(r, 0, 0, SEALED_COLD);
    assert_int_equal(sealed_list_read(&list, r->h->fd), 0);
    assert_int_equal(remove_stub(r, &list.at[0].pack), 0);
    sealed_list_fini(&list);
    assert_int_equal(sealed_list_read(&list, fd), 0);
    pack_name_format(&list.at[0].pack, name);
    assert_int_equal(renameat(fd, name, r->h->fd, name), 0);
    sealed_list_fini(&list);
    close(fd);
    fixture_dir_remove(other);
    assert_int_equal(parts_open(&r->parts, r->h->dir, true), 0);
    for (uint64_t index = 1; index <= 400; index++) {
        assert_int_equal(parts_find_time(r->parts, UINT64_MAX, model_record_ns(index), &found), 0);
        assert_int_equal(found, index);
    }
}

/* The indexer watches an empty folder, so it makes no index itself. */
static void only_a_node_keeps_the_index_that_a_pack_has_needed(void **state)
{
    char empty[] = "/tmp/sluice-empty-XXXXXX";
    struct rig *r = *state;
    struct indexer *x = NULL;
    struct statvfs v;

    model_write_history(r, 1);
    assert_int_equal(fstatvfs(r->h->fd, &v), 0);
    if ((uint64_t)v.f_bavail * v.f_frsize < 2ull << 30)
        SKIP("the disk has less than 2 GiB free");
    for (unsigned is_node = 0; is_node < 2; is_node++) {
        const struct sealed_segment *s = &r->h->list.at[is_node];

        if (is_node)
            assert_int_equal(indexer_start(&x, mkdtemp(empty), NULL), 0);
        archive_rig_pack(r->h->dir, s->first, s->next - 1, SEALED_PACKED);
        assert_int_equal(index_verify(r->h->fd, s, NULL), is_node ? 0 : -ENOENT);
    }
    indexer_stop(x);
    assert_int_equal(rmdir(empty), 0);
}

int main(void)
{
#define QUERY_TEST(f) cmocka_unit_test_setup_teardown(f, model_begin, model_end)
    const struct CMUnitTest tests[] = {
        QUERY_TEST(queries_find_the_same_in_every_tier),
        QUERY_TEST(a_stub_is_one_entry_until_its_segments_are_needed),
        QUERY_TEST(a_segment_of_several_frames_is_like_one),
        QUERY_TEST(the_open_end_is_kept_after_an_error_before_it),
        QUERY_TEST(few_stripes_are_open_however_many_overlap),
        QUERY_TEST(a_reader_of_new_records_keeps_nothing_for_a_stub),
        QUERY_TEST(a_job_uses_the_parts_of_packs_that_queries_have),
        QUERY_TEST(a_long_scan_tells_symbols_with_the_same_hash_apart),
        QUERY_TEST(totals_need_no_bucket_and_events_say_that_it_is_away),
        QUERY_TEST(a_long_packed_event_is_found_by_its_symbol),
        QUERY_TEST(packs_without_summaries_are_read_and_missing_ones_are_an_error),
        QUERY_TEST(a_pack_is_one_part_and_stays_when_the_open_end_is_packed),
        QUERY_TEST(retention_takes_the_first_segments_of_a_pack),
        QUERY_TEST(a_backlog_in_a_pack_has_all_later_events),
        QUERY_TEST(expired_events_are_not_downloaded),
        QUERY_TEST(without_stubs_the_events_after_the_archive_are_found),
        QUERY_TEST(a_query_tells_of_a_download_of_what_was_indexed_in_memory),
        QUERY_TEST(segments_that_end_alike_have_their_own_summaries),
        QUERY_TEST(a_time_is_found_after_a_segment_that_overlaps_the_next),
        QUERY_TEST(only_a_node_keeps_the_index_that_a_pack_has_needed),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
