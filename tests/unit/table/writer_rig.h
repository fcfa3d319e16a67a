/*
 * writer_rig.h - for test_table.c: the table's writer, with a log in memory, a directory as the
 * bucket, and a clock of its own. The bucket fails when a test says so.
 */
#ifndef SLUICE_TESTS_UNIT_TABLE_WRITER_RIG_H
#define SLUICE_TESTS_UNIT_TABLE_WRITER_RIG_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <fcntl.h>
#include <ftw.h>
#include <unistd.h>

#include "archive/claims.h"
#include "archive/bucket/bucket_kind.h"
#include "base/clock.h"
#include "base/report.h"
#include "cluster/cluster.h"
#include "table/plan.h"
#include "table/verify.h"
#include "table/writer.h"
#include "tests/lib/event_log.h"
#include "tests/lib/pack_rig.h"

#define DAY_NS   EXPIRY_DAY_NS
#define TODAY    20000
#define BEGIN_NS (TODAY * DAY_NS + DAY_NS / 2)
#define TRADE    1u
#define QUOTE    2u

static struct {
    char dir[64];
    struct chain chain;
    uint64_t history, epoch, term; /* the term within the epoch */
    uint64_t reads, unreadable;
    uint64_t pruned_when_read, removed_before;
    struct expiry expiry;
    const char *own_type;
    struct config_table table;
    struct table_shape shape;
    struct site site;
    struct claims claims;
    struct writer *writer;
    uint64_t now_ns; /* for both clocks */

    unsigned calls, fail_at; /* of the bucket; 0: none fails */
    bool fails_late;         /* the call is carried out, but its answer is lost */
    bool is_full;
    uint64_t remove_ns; /* that each removal takes */
} t;

/* --- the log ---------------------------------------------------------------------------------- */

static int log_get(void *arg, uint64_t index, struct log_record *ret, const void **ret_payload)
{
    if (index == t.pruned_when_read) {
        t.expiry.first = index + 1;
        return -ENOENT;
    }
    if (index < t.removed_before)
        return -ENOENT;
    if (index > t.chain.n || index == t.unreadable)
        return index > t.chain.n ? -EAGAIN : -EILSEQ;
    t.reads++;
    *ret = t.chain.at[index - 1].record;
    *ret_payload = t.chain.at[index - 1].payload;
    return 0;
}

static void log_expiry(void *arg, struct expiry *ret) { *ret = t.expiry; }
static uint64_t log_first(void *arg) { return t.expiry.first ?: 1; }
static uint64_t log_last(void *arg) { return t.chain.n; }
static uint64_t log_history(void *arg) { return t.history; }
static const char *type_name(unsigned type) { return t.own_type; }
static type_name_fn log_type_names(void *arg) { return type_name; }

static int no_scores(struct risk_lookup *l, const struct log_record *record, const void *payload,
                     uint8_t *scores)
{
    memset(scores, RISK_UNKNOWN, BLOCK_EVENTS_MAX);
    return 0;
}

static void keep_lookup(struct risk_lookup *l) {}

static int log_risk(void *arg, uint64_t index, struct risk_lookup **ret)
{
    static struct risk_lookup lookup = { no_scores, keep_lookup };

    *ret = &lookup;
    return 0;
}

static const struct record_source source = { .get = log_get,
                                             .expiry = log_expiry,
                                             .first = log_first,
                                             .last = log_last,
                                             .history = log_history,
                                             .risk = log_risk,
                                             .type_names = log_type_names };

static void add_other_record(void)
{
    t.chain.time_ns = t.now_ns;
    t.chain.term = t.epoch << CLUSTER_EPOCH_SHIFT | t.term;
    chain_add(&t.chain, LOG_SEAL, "", 0);
}

/* So many events for each of `days` days, up to the one that lies `ago` days back. */
static void add(unsigned type, unsigned events, unsigned ago, unsigned days)
{
    t.chain.time_ns = t.now_ns;
    t.chain.term = t.epoch << CLUSTER_EPOCH_SHIFT | t.term;
    for (unsigned i = 0; i < events * days; i++) {
        const uint64_t time_ns = BEGIN_NS - (ago + i % days) * DAY_NS - i;
        const struct event_log_event e = {
            type, "feed", "id", i % 3 ? "B" : "A", time_ns, .size = 1
        };
        uint8_t event[512];

        chain_add_event(&t.chain, event, event_log_encode(event, &e), t.now_ns);
    }
    chain_flush(&t.chain);
}

static void cut_after(uint64_t kept)
{
    while (t.chain.n > kept)
        free((void *)t.chain.at[--t.chain.n].payload);
    t.history++;
}

static void fail_over(uint64_t kept)
{
    cut_after(kept);
    t.epoch++;
    add_other_record();
}

static void expire(unsigned type, uint64_t since_ns)
{
    t.expiry.since_ns[type] = since_ns;
    t.expiry.since_ns_max = UINT64_MAX;
}

/* --- the bucket ------------------------------------------------------------------------------- */

#define MAY_FAIL(call)                                                                             \
    ({                                                                                             \
        const bool fails = ++t.calls == t.fail_at;                                                 \
        const int e = fails && !t.fails_late ? 0 : bucket_directory.call;                          \
        fails ? BUCKET_FAIL(c, -EIO, "the bucket is away") : e;                                    \
    })

static int faulty_write(struct bucket *b, struct bucket_call *c, struct bucket_object *o,
                        const void *data, bool replaces)
{
    return t.is_full ? BUCKET_FAIL(c, -ENOSPC, "the bucket is full")
                     : MAY_FAIL(write(b, c, o, data, replaces));
}

static int faulty_list(struct bucket *b, struct bucket_call *c, const struct bucket_listing *l)
{
    return MAY_FAIL(list(b, c, l));
}

static int faulty_remove(struct bucket *b, struct bucket_call *c, const struct bucket_object *o)
{
    t.now_ns += t.remove_ns;
    return MAY_FAIL(remove(b, c, o));
}

static int remove_one(const char *path, const struct stat *st, int flag, struct FTW *ftw)
{
    return remove(path);
}

static const char *path_of(const char *name)
{
    static char path[256];

    snprintf(path, sizeof path, "%s/%s", t.dir, name);
    return path;
}

/* --- the writer ------------------------------------------------------------------------------- */

static struct writer *open_writer(void)
{
    char why[BUCKET_WHY_BYTES];
    struct writer *w;

    assert_int_equal(writer_open(&w, &t.site, why), 0);
    return w;
}

static void restart(void)
{
    writer_close(t.writer);
    claims_open(&t.claims, CLUSTER_CLAIM_TABLE, t.dir, NULL);
    t.writer = open_writer();
}

static int begin(void **state)
{
    static struct bucket_kind faulty;
    struct config_bucket bucket = { .url = "" };
    char why[BUCKET_WHY_BYTES];

    t = (typeof(t)){ .epoch = 1,
                     .term = 1,
                     .now_ns = BEGIN_NS,
                     .shape = { COLUMN_DECIMALS, true },
                     .table = { .name = "events",
                                .delay_s_max = 60,
                                .compact_after_s = 3600,
                                .snapshot_age_s_max = 3600,
                                .memory_bytes_max = 1 << 20 },
                     .site = { &t.table, NULL, "ours", &source, NULL, &t.claims, 1, NULL } };
    strcpy(t.dir, access("/dev/shm", W_OK) == 0 ? "/dev/shm/sluice-XXXXXX" : "/tmp/sluice-XXXXXX");
    assert_non_null(mkdtemp(t.dir));
    claims_open(&t.claims, CLUSTER_CLAIM_TABLE, t.dir, NULL);
    strcpy(bucket.url, t.dir);
    assert_int_equal(bucket_open(&t.site.bucket, &bucket, why), 0);
    faulty = bucket_directory;
    faulty.write = faulty_write;
    faulty.list = faulty_list;
    faulty.remove = faulty_remove;
    t.site.bucket->kind = &faulty;
    add_other_record();
    t.writer = open_writer();
    return 0;
}

static int end(void **state)
{
    writer_close(t.writer);
    bucket_close(t.site.bucket);
    chain_fini(&t.chain);
    return nftw(t.dir, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static bool step(struct writer *w, uint64_t epoch)
{
    return writer_step(
        w, &(struct writer_moment){ t.now_ns, t.now_ns, epoch, t.history, .shape = t.shape });
}

static void run(unsigned seconds)
{
    for (unsigned i = 0; i < seconds; i++, t.now_ns += NS_PER_S) {
        while (step(t.writer, t.epoch)) {
        }
    }
}

static void skip_hours(unsigned hours)
{
    t.now_ns += hours * 3600 * NS_PER_S;
    run(5);
}

static const struct writer_figures *figures(void) { return writer_figures(t.writer); }

static void request_rebuild(void)
{
    struct bucket_call c = { 0 };

    assert_int_equal(site_request_rebuild(&t.site, &c), 0);
}

static const sluice_v1_TableVerification *verified(void)
{
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static sluice_v1_TableVerification v;

    v = (sluice_v1_TableVerification){ 0 };
    table_verify(&t.site, &lock, &v);
    assert_string_equal(v.error, "");
    return &v;
}

static void assert_table(uint64_t rows)
{
    const sluice_v1_TableVerification *v = verified();

    assert_string_equal(v->difference[0], "");
    assert_int_equal(v->rows, rows);
    assert_string_equal(figures()->problem, "");
}

static void assert_has(const char *text, const char *words)
{
    if (strstr(text, words) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", text, words);
}

#endif
