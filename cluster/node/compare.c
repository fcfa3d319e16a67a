/*
 * compare.c - see compare.h.
 *
 * The first event is read from this node's own log, also if another node leads.
 * A node that follows may hear of a conflict before it has the entry that it is about. Then this
 * comparison waits, and the others go on. It does not wait for long, since a producer waits for its
 * receipt: the producer is told to send the event again.
 *
 * After a forced failover another event may be at that place. Or the log has forgotten the first
 * event since, so that the other one is new when it is sent again. Then the answer is "unknown".
 */
#include "cluster/node/compare.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/protobuf/event_meaning.h"
#include "base/report.h"
#include "base/thread/thread.h"
#include "cluster/disk/tiers.h"
#include "cluster/raft/consensus.h"
#include "cluster/read/packed_event.h"

#define COMPARE_NS_MAX (CLUSTER_FORWARD_MS * NS_PER_MS)
#define READ_NS_MAX    (1 * NS_PER_S) /* when the node ends, for the remaining comparisons */
#define COMPARE_NICE   5              /* workers go first */
#define LOOK_MS        50             /* whether it has waited for too long */
#define LOOK_AGAIN_MS  2              /* between two checks for an entry that nothing announces */

struct asking {
    struct compare_link *link;
    struct comparison *oldest; /* the oldest question that is taken, and not answered yet */
};

struct comparer {
    struct cluster *c;
    struct asking at[CLUSTER_WORKERS_MAX + 1]; /* the workers', and that of reconcile.c */
    unsigned n;
    struct wake wake;
    struct thread thread;
    struct log_reader *reader; /* NULL: there was no question yet */
    uint64_t begins;           /* the reader was told that the log begins there */
    uint64_t history;          /* of the log, when the reader was opened */
    /* Allocated with the reader. */
    struct packed_events *packed;
    void *buf; /* LOG_RECORD_BYTES_MAX */
    struct event_meaning *first, *now;
    struct block_view block;     /* in it */
    uint64_t index;              /* of the entry in buf; 0: none */
    bool done[BLOCK_EVENTS_MAX]; /* for the current comparison */
};

/* --- reading ------------------------------------------------------------------------------------
 */

static int open_reader(struct comparer *p, uint64_t history)
{
    char dir[PATH_MAX];
    int e;
    int n = snprintf(dir, sizeof dir, "%s/log", p->c->config.dir);

    if (p->buf == NULL)
        p->buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
    if (p->first == NULL)
        p->first = malloc(sizeof *p->first);
    if (p->now == NULL)
        p->now = malloc(sizeof *p->now);
    if (p->buf == NULL || p->first == NULL || p->now == NULL || n <= 0 || n >= (int)sizeof dir)
        return -ENOMEM;
    assert(p->reader == NULL || p->history != history);
    log_reader_close(p->reader);
    packed_events_close(p->packed);
    p->reader = NULL;
    p->packed = NULL;
    p->index = 0;
    p->history = history;
    e = packed_events_open(&p->packed, dir) ?: log_reader_open(&p->reader, dir);
    if (e == 0) /* other receipts wait for this thread, so the producer has to ask again */
        log_reader_do_not_wait(p->reader);
    return e;
}

/* Gets the block at index into p->block. */
static int read_block(struct comparer *p, uint64_t index, uint64_t committed)
{
    struct log_record record;
    const void *payload;
    int e;

    assert(p->reader != NULL && index <= committed);
    p->index = 0;
    log_reader_bound(p->reader, committed);
    e = log_reader_get(p->reader, index, p->buf, LOG_RECORD_BYTES_MAX, &record, &payload);
    if (e == 0 &&
        (record.type != LOG_EVENTS || block_view(&p->block, payload, record.payload_bytes) < 0))
        return -EAGAIN;
    if (e == 0)
        p->index = index;
    return e;
}

/* Gets the event that came first. A local pack gives it alone. Otherwise, also after any error of
 * the pack, it comes with its block, which stays for that block's other events. */
static int read_first(struct comparer *p, const struct compare_event *now, struct wire *ret)
{
    const uint64_t history = cluster_history(p->c), committed = cluster_commit_index(p->c);
    const uint64_t index = now->first_index;
    bool is_packed = false;
    int e = 0;

    if (index < cluster_first_index(p->c) || index > committed)
        return -EAGAIN;
    if (p->reader == NULL || p->history != history)
        e = open_reader(p, history);
    if (e == 0 && p->index != index) {
        is_packed = packed_events_get(p->packed, index, now->first_slot,
                                      wire_init(now->data, now->bytes), ret) == 0;
        e = is_packed ? 0 : read_block(p, index, committed);
    }
    if (cluster_history(p->c) != history) /* the record may have been cut while it was read */
        return -EAGAIN;
    if (e < 0 || is_packed)
        return e;
    assert(p->index == index);
    if (now->first_slot >= p->block.header->events)
        return -EAGAIN;
    const struct block_desc *first = &p->block.desc[now->first_slot];

    *ret = wire_init(p->block.payload + first->offset, first->bytes);
    return 0;
}

/* --- comparing ----------------------------------------------------------------------------------
 */

static enum compare_answer compare_one(struct comparer *p, const struct compare_event *now)
{
    static struct report_limit limit;
    struct wire first = { 0 };
    int e = read_first(p, now, &first);

    if (e < 0 && e != -EAGAIN && e != -EINPROGRESS)
        report_every(&limit, 60 * NS_PER_S, REPORT_WARN, "compare",
                     "index %" PRIu64 " cannot be read, to compare an event with it: %s",
                     now->first_index, tiers_strerror(e));
    if (e < 0)
        return COMPARE_UNKNOWN;
    if (event_meaning_read(p->first, first.at, wire_left(&first)) < 0 ||
        event_meaning_read(p->now, now->data, now->bytes) < 0)
        return COMPARE_OTHER;
    switch (event_meaning_compare(p->first, p->now)) {
    case EVENT_SAME:
        return COMPARE_SAME;
    case EVENT_OTHER:
        return COMPARE_OTHER;
    default:
        return COMPARE_UNKNOWN;
    }
}

/* There may be more questions than the disk can answer in time. Clients that wait for a receipt
 * accept that, but the node's end does not wait. */
static bool is_late(const struct comparer *p, const struct comparison *q)
{
    return atomic_load(&p->c->ends) &&
           clock_monotonic_ns() >= q->asked_ns + COMPARE_NS_MAX + READ_NS_MAX;
}

/* Goes through the questions block by block, because each block has to be read, and events may come
 * again in any order. An event whose comparison comes too late stays COMPARE_UNKNOWN. */
static void compare_all(struct comparer *p, struct comparison *q)
{
    bool *done = p->done;

    assert(q->events <= BLOCK_EVENTS_MAX);
    memset(done, 0, q->events * sizeof *done);
    for (uint32_t i = 0; i < q->events; i++) {
        const uint64_t index = q->event[i].first_index;

        if (done[i])
            continue;
        if (is_late(p, q))
            return;
        for (uint32_t k = i; k < q->events && !thread_stops(&p->thread); k++) {
            if (done[k] || q->event[k].first_index != index)
                continue;
            q->event[k].answer = (uint8_t)compare_one(p, &q->event[k]);
            done[k] = true;
        }
    }
}

static void answer(struct asking *a)
{
    bool pushed = ring_push(&a->link->answered, a->oldest);

    assert(a->link->asker != NULL);
    assert(pushed); /* the ring has a slot for every question */
    a->oldest = NULL;
    wake_up(a->link->asker);
}

/* Are all entries there that it needs, or has it waited too long? */
static bool is_due(const struct comparer *p, const struct comparison *q)
{
    uint64_t committed = cluster_commit_index(p->c);

    assert(q->events > 0);
    if (clock_monotonic_ns() >= q->asked_ns + COMPARE_NS_MAX)
        return true;
    for (uint32_t i = 0; i < q->events; i++) {
        if (q->event[i].first_index > committed)
            return false;
    }
    return true;
}

/* Makes one comparison for each asker in turn, so that none has to wait for all questions of
 * another one. Returns how many it has made. */
static unsigned compare_turn(struct comparer *p, bool *ret_waits)
{
    unsigned done = 0;

    *ret_waits = false;
    for (unsigned i = 0; i < p->n; i++) {
        struct asking *a = &p->at[i];

        if (a->oldest == NULL)
            a->oldest = ring_pop(&a->link->asked);
        if (a->oldest == NULL)
            continue;
        if (!is_due(p, a->oldest)) {
            *ret_waits = true;
            continue;
        }
        compare_all(p, a->oldest);
        answer(a);
        done++;
    }
    return done;
}

/* --- the thread ---------------------------------------------------------------------------------
 */

static bool has_work(struct comparer *p)
{
    bool work = thread_stops(&p->thread);

    for (unsigned i = 0; i < p->n && !work; i++)
        work = p->at[i].oldest != NULL ? is_due(p, p->at[i].oldest)
                                       : !ring_empty(&p->at[i].link->asked);
    return work;
}

/* Waits for a question. If a question waits for an entry, it also waits for a commit. */
static void compare_sleep(struct comparer *p, bool waits)
{
    struct pollfd f = { .fd = p->wake.fd, .events = POLLIN };
    bool watches = waits && cluster_watch(p->c, &p->wake) == 0;

    wake_prepare(&p->wake);
    if (!has_work(p))
        (void)poll(&f, 1, watches ? LOOK_MS : waits ? LOOK_AGAIN_MS : LOG_READER_REST_MS);
    wake_done(&p->wake);
    if (watches)
        cluster_unwatch(p->c, &p->wake);
    wake_drain(&p->wake);
}

static void compare_main(void *arg)
{
    struct comparer *p = arg;
    bool waits;

    assert(p->n > 0);
    (void)setpriority(PRIO_PROCESS, (id_t)gettid(), COMPARE_NICE);
    while (!thread_stops(&p->thread)) {
        const uint64_t begins = cluster_first_index(p->c);

        if (begins != p->begins) {
            log_reader_begin(p->reader, begins);
            packed_events_rest(p->packed);
        }
        p->begins = begins;
        if (compare_turn(p, &waits) == 0) {
            log_reader_rest(p->reader);
            packed_events_rest(p->packed);
            compare_sleep(p, waits);
        }
    }
}

static void comparer_free(struct comparer *p)
{
    ring_fini(&p->c->compare.asked);
    ring_fini(&p->c->compare.answered);
    log_reader_close(p->reader);
    packed_events_close(p->packed);
    wake_close(&p->wake);
    free(p->buf);
    free(p->first);
    free(p->now);
    free(p);
}

static void add_link(struct comparer *p, struct compare_link *link, struct wake *asker)
{
    if (link->asked.slot == NULL)
        return;
    assert(link->answered.mask == link->asked.mask && p->n < sizeof p->at / sizeof *p->at);
    link->asker = asker;
    p->at[p->n++].link = link;
}

int compare_start(struct comparer **ret, struct cluster *c)
{
    struct comparer *p = ALLOC_ALIGNED(struct comparer);
    int e;

    if (p == NULL)
        return -ENOMEM;
    p->c = c;
    e = wake_open(&p->wake);
    if (e == 0)
        e = ring_init(&c->compare.asked, RECONCILE_BLOCKS);
    if (e == 0)
        e = ring_init(&c->compare.answered, RECONCILE_BLOCKS);
    if (e == 0)
        add_link(p, &c->compare, &c->wake);
    for (unsigned i = 0; e == 0 && i < c->config.links; i++)
        add_link(p, &c->config.link[i].compare, &c->config.link[i].wake);
    if (e == 0)
        e = thread_start(&p->thread, "sluice-compare", compare_main, p);
    if (e < 0) {
        comparer_free(p);
        return e;
    }
    for (unsigned i = 0; i < p->n; i++)
        atomic_store(&p->at[i].link->comparer, &p->wake);
    *ret = p;
    return 0;
}

void compare_stop(struct comparer *p)
{
    if (p == NULL)
        return;
    for (unsigned i = 0; i < p->n; i++)
        atomic_store(&p->at[i].link->comparer, NULL);
    thread_stop(&p->thread, &p->wake);
    for (unsigned i = 0; i < p->n; i++) {
        struct asking *a = &p->at[i];

        while (a->oldest != NULL || (a->oldest = ring_pop(&a->link->asked)) != NULL)
            answer(a);
    }
    comparer_free(p);
}
