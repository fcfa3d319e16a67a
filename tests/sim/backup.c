/*
 * backup.c - in a third of the runs, a backup is made now and then from any node, whatever is
 * happening to it, and any point of the backup is restored. The power of the backup's disk may
 * fail, or that disk may be full. Checked:
 *
 *   - the backup has the committed log up to where it was asked for
 *   - a backup that fails keeps what it had, unless a failover has replaced that
 *   - a node that is started on a restored log has the events, and has forgotten the events, of
 *     exactly that point, and its rules; and its cluster has an id that no other one has
 */
#include "tests/sim/sim.h"
#include "tests/sim/withdrawals.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "cluster/copy/copy.h"
#include "tests/lib/test_disk.h"

#define RESTORES_MAX   4u
#define OPERATIONS_MAX 60u /* of the copy's disk, before a fault */
#define CHECKED_STEP   8u
#define TURNS_MAX      100000u

static struct {
    struct disk *disk;       /* NULL: there is no backup */
    uint64_t last;           /* of the last one that was completed; 0: none was */
    struct history *history; /* of which it is a part */
    uint8_t id[RESTORES_MAX][16];
    unsigned restores;
} backup;

/* --- copies ----------------------------------------------------------------------------------- */

static void on_problem(void *arg, const char *sentence)
{
    violation("%s: %s", (const char *)arg, sentence);
}

/* Returns as log_copy(). *ret_fault: the copy's disk has failed meanwhile. */
static int copy(const struct log_copy *c, bool may_fail, bool *ret_fault,
                char error[LOG_ERROR_BYTES])
{
    const bool cut = chance(50);
    const uint64_t at = may_fail && chance(40) ? test_disk_operations(c->to) + draw(OPERATIONS_MAX)
                                               : TEST_DISK_NEVER;
    struct log_copied copied;
    int e;

    test_disk_fault_at(c->to, at, cut ? TEST_DISK_POWER_CUT : TEST_DISK_ERROR, -ENOSPC, 0);
    e = log_copy(c, &copied, error);
    *ret_fault = test_disk_operations(c->to) > at || test_disk_is_off(c->to);
    test_disk_power_cut(c->to); /* a copy that has returned 0 is durable */
    test_disk_power_on(c->to, draw(UINT64_MAX));
    return e;
}

uint64_t backup_check_log(struct disk *d, const struct history *h, uint64_t last, const char *what)
{
    static alignas(LOG_ALIGN) uint8_t buf[LOG_RECORD_BYTES_MAX];
    struct log_reader *r;
    struct log_record record;
    const void *payload;
    uint64_t first;

    if (log_reader_open_on(&r, d) < 0 || log_reader_first(r, &first) < 0)
        violation("%s has no log", what);
    if (first > last)
        violation("%s begins at %" PRIu64 ", behind entry %" PRIu64, what, first, last);
    for (uint64_t i = first; i <= last; i++) {
        const struct committed_entry *e = &h->entry[i];

        if (log_reader_get(r, i, buf, sizeof buf, &record, &payload) < 0)
            violation("%s lacks entry %" PRIu64 " of %" PRIu64, what, i, last);
        if (!e->known || e->term != record.term ||
            memcmp(e->sha256, record.payload_sha256, SHA256_BYTES) != 0)
            violation("%s has an entry %" PRIu64 " that was not committed", what, i);
    }
    log_reader_close(r);
    return first;
}

static void back_up(struct sim_node *n)
{
    struct history *h = history_of(n, n->c->state.term);
    const uint64_t persisted = log_persisted_index(n->c->log);
    struct log_copy c = { .from = n->disk, .live = true };
    char error[LOG_ERROR_BYTES];
    bool fault;
    int e;

    c.last = n->c->applied_index < persisted ? n->c->applied_index : persisted;
    if (c.last < backup.last || (backup.history != NULL && h->epoch < backup.history->epoch) ||
        c.last <= n->c->config.log.base.index)
        return; /* the command refuses that */
    if (backup.disk == NULL)
        backup.disk = test_disk_make(draw(UINT64_MAX));
    c.to = backup.disk;
    machine_enter(n);
    e = copy(&c, true, &fault, error);
    trace("node %u: a backup up to entry %" PRIu64 ": %s", number_of(n), c.last,
          e == 0 ? "done" : error);
    /* The bucket is away, or a stub is missing. */
    fault = fault || (sim.archives && (e == -EREMOTEIO || e == -EAGAIN));
    /* Garbled bytes from the bucket are blamed on the stub through which they came. */
    fault = fault || (e == -EILSEQ && bucket_has_garbled() && strstr(error, ".stub ") != NULL);
    if (e < 0 && !fault && e != -ESTALE && !(e == -EILSEQ && sim.rotten == number_of(n)))
        violation("node %u cannot be backed up: %s", number_of(n), error);
    if (e == 0) {
        backup.last = c.last;
        backup.history = h;
    }
    if (fault && backup.history != h)
        backup.history = NULL; /* a part may be replaced: the next backup has to mend it */
    if (backup.history != NULL)
        backup_check_log(backup.disk, backup.history, backup.last, "the backup");
    if (e == -ESTALE && chance(50))
        backup_close(); /* the operator begins another one */
}

/* --- a node on a restored log ----------------------------------------------------------------- */

struct restored {
    struct cluster *c;
    struct store *store;
    uint64_t now_ns;
    void (*work)(struct cluster *);
    void (*work_done)(struct cluster *, int);
    char dir[80], dedupe_dir[96];
};

static uint64_t restored_monotonic(void *arg) { return ((struct restored *)arg)->now_ns; }

static uint64_t restored_unix(void *arg) { return sim.bootstrap.time_ns + restored_monotonic(arg); }

static int restored_background(struct cluster *c, void (*fn)(struct cluster *),
                               void (*done)(struct cluster *, int))
{
    struct restored *r = c->environment.arg;

    r->work = fn;
    r->work_done = done;
    return 0;
}

static void on_settings(void *arg, const struct settings *s) { (void)arg, (void)s; }

static void on_failed(void *arg, const char *sentence)
{
    (void)arg;
    violation("the node on a restored log has failed: %s", sentence);
}

/* Starts it alone, and returns when it leads. */
static void start(struct restored *r, struct disk *d)
{
    const struct store_config store = { .dir = r->dedupe_dir,
                                        .dedupe_memory_bytes_max = DEDUPE_MEMORY_BYTES_MIN,
                                        .on_settings = on_settings,
                                        .failed = on_failed };
    const struct cluster_config config = {
        .dir = r->dir,
        .node = 1,
        .region = 1,
        .segment_age_ns_max = 3600 * NS_PER_S,
        .log = { .segment_bytes = 1 << 20, .writes_max = 8, .mark_idle_ms = 10 },
        .disk = d,
    };
    const struct node_environment environment = {
        restored_monotonic, restored_unix, sim_random, NULL, NULL, r
    };
    struct cluster_app app;
    int e;

    snprintf(r->dir, sizeof r->dir, "%s/restored", sim.node[1].dir);
    snprintf(r->dedupe_dir, sizeof r->dedupe_dir, "%s/dedupe", r->dir);
    if (store_init(&r->store, &store) < 0)
        violation("no memory");
    store_app(r->store, &app);
    r->c = node_new(&config, &app, &environment);
    r->c->background = restored_background;
    e = node_open(r->c);
    for (unsigned i = 0; e >= 0 && (r->c->lead != LEAD_READY || r->work != NULL); i++) {
        void (*work)(struct cluster *) = r->work;

        if (i == TURNS_MAX)
            violation("the node on a restored log does not lead");
        r->now_ns += NS_PER_MS;
        r->work = NULL;
        if (work != NULL) {
            work(r->c);
            r->work_done(r->c, 0);
        }
        e = node_turn(r->c);
        if (e >= 0)
            e = store_do_work(r->store);
    }
    if (e < 0)
        on_failed(NULL, r->c->error);
}

/* The place that the event had when that entry was the last one; index 0: none. */
static struct dedupe_place place_then(const struct history *h, uint32_t number, uint64_t last)
{
    struct dedupe_place p = h->event[number].place;

    for (uint32_t i = h->formers; p.index > last && i > 0; i--) {
        if (h->former[i - 1].number == number)
            p = h->former[i - 1].was.place;
    }
    return p.index <= last && p.index >= retention_at(h, last) ? p : (struct dedupe_place){ 0 };
}

void backup_check_events(struct store *store, const struct history *h, uint64_t first,
                         uint64_t last)
{
    for (uint32_t number = (uint32_t)between(1, CHECKED_STEP); number <= sim.number;
         number += CHECKED_STEP) {
        struct dedupe_place was = place_then(h, number, last);
        struct store_find f;
        int found;

        if (was.index < first) /* a later entry has removed it, before the backup began */
            was = (struct dedupe_place){ 0 };
        store_find_recent(store, withdrawals_source(number), 3, &number, sizeof number, &f);
        found = store_find(store, &f);
        if (found == -EINPROGRESS)
            found = store_find_archived(store, &f);
        if (found < 0 || f.place.index != was.index || f.place.slot != was.slot)
            violation("restored to entry %" PRIu64 ", event %u is at %" PRIu64
                      " slot %u, and was at %" PRIu64 " slot %u",
                      last, number, f.place.index, f.place.slot, was.index, was.slot);
    }
}

static void check_id(const uint8_t id[16])
{
    bool taken = memcmp(id, sim.bootstrap.cluster_id, 16) == 0;

    for (unsigned i = 0; i < backup.restores; i++)
        taken = taken || memcmp(id, backup.id[i], 16) == 0;
    if (taken)
        violation("a restored log has begun a cluster with the id of another one");
    memcpy(backup.id[backup.restores++], id, 16);
}

static void restore(void)
{
    const struct history *h = backup.history;
    struct log_copy c = { .from = backup.disk, .unfinished = true };
    struct restored r = { .now_ns = NS_PER_S };
    struct log_verify_report report;
    uint8_t id[COPY_LOG_ID_BYTES];
    char error[LOG_ERROR_BYTES];
    uint64_t first;
    bool fault;
    int e;

    if (log_copy_id(backup.disk, id, &first) < 0 || first >= backup.last)
        return; /* the cluster has only just begun */
    c.last = between(first + 1, backup.last);
    c.to = test_disk_make(draw(UINT64_MAX));
    e = copy(&c, true, &fault, error);
    if (e < 0 && fault)
        e = copy(&c, false, &fault, error);
    if (e < 0)
        violation("entry %" PRIu64 " cannot be restored: %s", c.last, error);
    if (log_copy_finish(c.to, id, h->entry[c.last].term) < 0 ||
        log_verify_disk(c.to, on_problem, (char[]){ "a restored log" }, &report) < 0 ||
        report.last_index != c.last)
        violation("the restored log does not end with entry %" PRIu64, c.last);
    backup_check_log(c.to, h, c.last, "a restored log");
    start(&r, c.to);
    check_id(r.c->state.cluster_id);
    backup_check_events(r.store, h, report.first_index, c.last);
    rule_checks_restored(r.store, c.last, h->entry[c.last].term);
    trace("a node has begun a cluster with the backup, up to entry %" PRIu64, c.last);
    node_free(r.c);
    store_fini(r.store);
    test_disk_free(c.to);
    remove_dir(r.dir);
}

void backup_perhaps(struct sim_node *n)
{
    if (!sim.backs_up || !chance(20))
        return;
    if (n->c != NULL && n->opened && !n->c->fenced && !n->c->repairing && n->fails_at == 0)
        back_up(n);
    machine_enter(&sim.node[0]);
    if (backup.history != NULL && backup.restores < RESTORES_MAX && chance(35))
        restore();
}

void backup_close(void)
{
    if (backup.disk != NULL)
        test_disk_free(backup.disk);
    backup.disk = NULL;
    backup.history = NULL;
    backup.last = 0;
}
