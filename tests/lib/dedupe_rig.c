/*
 * dedupe_rig.c - see dedupe_rig.h.
 */
#include <stdarg.h>
#include <stddef.h>
#include <setjmp.h>
#include <stdint.h>
#include <cmocka.h>

#include <dirent.h>
#include <errno.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "store/dedupe/table.h"
#include "tests/lib/dedupe_rig.h"

#define SECOND 1000000000ull
#define DAY    (86400 * SECOND)
#define BEGIN  (20000 * DAY)

#define CHECKED_MAX 8000u

int dedupe_rig_skip_syncs(enum file_op op, int fd)
{
    return op == FILE_SYNC || op == FILE_SYNC_DIR;
}

void dedupe_rig_make(struct rig *g)
{
    const char *tmp = getenv("TMPDIR");

    file_fault = dedupe_rig_skip_syncs;
    *g = (struct rig){ .seed = 1, .now_ns = BEGIN };
    snprintf(g->dir, sizeof g->dir, "%s/dedupe-XXXXXX", tmp != NULL ? tmp : "/tmp");
    assert_non_null(mkdtemp(g->dir));
    g->config.dir = g->dir;
    g->config.memory_bytes_max = DEDUPE_MEMORY_BYTES_MIN;
    g->config.merges_at_once = true;
}

void dedupe_rig_open_only(struct rig *g)
{
    g->config.log_last_index = g->index;
    assert_int_equal(dedupe_open(&g->d, &g->config, &g->covered), 0);
}

struct dedupe_events dedupe_rig_events(const struct dedupe_rig_event *e, const uint64_t *content,
                                       size_t n)
{
    return (struct dedupe_events){ &e->key, &e->timestamp_ns, sizeof *e, content, n, NULL };
}

int dedupe_rig_enter(struct rig *g, uint64_t *at)
{
    uint64_t content[DEDUPE_EVENTS_MAX] = { 0 }, index = g->log[*at].place.index;
    struct dedupe_events v = dedupe_rig_events(&g->log[*at], content, 0);
    int r;

    for (; *at + v.n < g->count && g->log[*at + v.n].place.index == index; v.n++)
        content[v.n] = g->log[*at + v.n].content;
    r = dedupe_enter(g->d, &v, index);
    *at += r == 0 ? v.n : 0;
    return r;
}

void dedupe_rig_replay(struct rig *g, uint64_t above)
{
    uint64_t at = 0;

    while (at < g->count && g->log[at].place.index <= above)
        at++;
    while (at < g->count) {
        uint64_t index = g->log[at].place.index;
        int r = dedupe_rig_enter(g, &at);

        if (r == 0)
            dedupe_commit(g->d, index);
        else
            assert_true(r == -EAGAIN && dedupe_do_work(g->d) > 0);
    }
    if (g->index > 0)
        dedupe_commit(g->d, g->index);
}

void dedupe_rig_open(struct rig *g)
{
    dedupe_rig_open_only(g);
    dedupe_rig_replay(g, g->covered);
}

void dedupe_rig_close(struct rig *g)
{
    dedupe_close(g->d);
    g->d = NULL;
}

void dedupe_rig_restart(struct rig *g)
{
    dedupe_rig_close(g);
    dedupe_rig_open(g);
}

void dedupe_rig_fini(struct rig *g)
{
    char name[2 * RIG_DIR_BYTES + 256];
    DIR *dir = opendir(g->dir);
    struct dirent *e;

    dedupe_rig_close(g);
    assert_non_null(dir);
    while ((e = readdir(dir)) != NULL) {
        snprintf(name, sizeof name, "%s/%s", g->dir, e->d_name);
        (void)unlink(name);
    }
    closedir(dir);
    assert_int_equal(rmdir(g->dir), 0);
    free(g->log);
    free(g->gone);
}

/* splitmix64 is a bijection, so different numbers give different keys. */
static uint64_t mix(uint64_t x)
{
    x += 0x9e3779b97f4a7c15ull;
    x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9ull;
    x = (x ^ (x >> 27)) * 0x94d049bb133111ebull;
    return x ^ (x >> 31);
}

uint64_t dedupe_rig_random(struct rig *g) { return mix(g->seed++); }

struct key128 dedupe_rig_key(uint64_t number)
{
    return (struct key128){ mix(number), mix(number ^ 0x5555555555555555ull) };
}

uint64_t dedupe_rig_time(struct rig *g)
{
    uint64_t kind = dedupe_rig_random(g) % 1000, some = dedupe_rig_random(g);

    g->now_ns += some % (SECOND / 1000);
    if (g->times == RIG_RANDOM)
        return g->now_ns - 7 * DAY + some % (7 * DAY + 5 * SECOND);
    if (g->times == RIG_BACKFILL && kind % 2 == 0)
        return g->now_ns - 365 * DAY;
    if (g->times == RIG_JUMPS && kind == 7)
        g->now_ns = BEGIN + some % DAY;
    if (kind < 3)
        return g->now_ns - some % (3 * DAY);
    if (kind < 10)
        return g->now_ns + some % (5 * SECOND);
    return g->now_ns - some % (SECOND / 500);
}

static void append(struct dedupe_rig_event **to, uint64_t *n, uint64_t *room,
                   struct dedupe_rig_event e)
{
    if (*n == *room) {
        *room = *room * 2 + 1024;
        *to = realloc(*to, *room * sizeof **to);
        assert_non_null(*to);
    }
    (*to)[(*n)++] = e;
}

void dedupe_rig_remember(struct rig *g, struct dedupe_rig_event e)
{
    append(&g->log, &g->count, &g->room, e);
    if (g->config.table_keys_max > 0)
        g->runs_written = g->count * 4 / g->config.table_keys_max;
}

void dedupe_rig_take_back(struct rig *g, uint64_t n)
{
    for (assert_true(n <= g->count); n > 0; n--)
        append(&g->gone, &g->gone_n, &g->gone_room, g->log[--g->count]);
}

static uint64_t bucket_of(const struct rig *g, const struct dedupe_rig_event *e)
{
    return entry_scale(e->key.lo, table_buckets(g->config.table_keys_max));
}

bool dedupe_rig_is_known(const struct rig *g, uint64_t at, const struct dedupe_rig_event *more,
                         size_t n)
{
    const struct dedupe_rig_event *e = &g->log[at];
    uint64_t bucket = bucket_of(g, e), others = 0;

    if (g->count + n - at > table_buckets(g->config.table_keys_max) * BUCKET_ENTRIES)
        return false;
    for (uint64_t i = 0; i < g->count; i++)
        others += i != at && (i > at || g->log[i].timestamp_ns >= e->timestamp_ns) &&
                  bucket_of(g, &g->log[i]) == bucket;
    for (uint64_t i = 0; i < g->gone_n; i++)
        others += bucket_of(g, &g->gone[i]) == bucket;
    for (size_t i = 0; i < n; i++)
        others += bucket_of(g, &more[i]) == bucket;
    return others < BUCKET_ENTRIES;
}

static void wait_ready(struct rig *g, size_t n)
{
    int r;

    while ((r = dedupe_ready(g->d, n)) == -EAGAIN) {
        dedupe_commit(g->d, g->index);
        if (g->threads)
            sched_yield();
        else
            assert_true(dedupe_do_work(g->d) >= 0);
    }
    assert_int_equal(r, 0);
}

int dedupe_rig_decide(struct rig *g, const struct dedupe_events *events, uint8_t *verdict,
                      struct dedupe_place *first)
{
    int r;

    memset(verdict, 0, events->n);
    while ((r = dedupe_admit(g->d, events, g->index + 1, g, verdict, first)) == -EINPROGRESS) {
        void *owner;

        g->waits++;
        for (size_t i = 0; i < events->n; i++)
            assert_int_equal(verdict[i], 0); /* no event was decided */
        while ((owner = dedupe_looked_up(g->d)) == NULL) {
            if (g->threads)
                sched_yield();
            else if ((r = dedupe_look_up(g->d)) < 0)
                return r;
        }
        assert_ptr_equal(owner, g);
    }
    return r;
}

int dedupe_rig_admit_at(struct rig *g, struct key128 key, uint64_t timestamp_ns, uint64_t content)
{
    struct dedupe_rig_event e = { key, timestamp_ns, content, { g->index + 1, 0 } };
    struct dedupe_events v = dedupe_rig_events(&e, &content, 1);
    uint8_t verdict;
    int r;

    wait_ready(g, 1);
    r = dedupe_rig_decide(g, &v, &verdict, &g->first);
    assert_int_equal(r, verdict == DEDUPE_NEW);
    if (r == 1) {
        dedupe_rig_remember(g, e);
        g->index++;
    }
    return verdict;
}

int dedupe_rig_admit(struct rig *g, struct key128 key, uint64_t content)
{
    for (uint64_t i = 0; i < g->count; i++) {
        const struct dedupe_rig_event *e = &g->log[i];

        if (e->key.lo == key.lo && e->key.hi == key.hi)
            return dedupe_rig_admit_at(g, key, e->timestamp_ns, content);
    }
    return dedupe_rig_admit_at(g, key, dedupe_rig_time(g), content);
}

static struct dedupe_rig_event random_event(struct rig *g, struct dedupe_rig_event **ret_old)
{
    uint64_t kind = dedupe_rig_random(g) % 8, back = g->count;
    struct dedupe_rig_event e = { .content = 0 };

    *ret_old = NULL;
    if (kind > 2 || g->count == 0) {
        e.key = dedupe_rig_key(dedupe_rig_random(g) >> 20);
        e.content = e.key.lo ^ 1;
        e.timestamp_ns = dedupe_rig_time(g);
        return e;
    }
    if (dedupe_rig_random(g) % 4 > 0 && back > 500) /* most are sent again soon, if at all */
        back = 500;
    *ret_old = &g->log[g->count - 1 - dedupe_rig_random(g) % back];
    e = **ret_old;
    e.content ^= kind == 2;
    return e;
}

/* Finds an old event that is surely known, and gives it another timestamp. n other events follow in
 * the same call. NULL: there is none. */
static struct dedupe_rig_event *other_time(struct rig *g, const struct dedupe_rig_event *more,
                                           size_t n, struct dedupe_rig_event *ret)
{
    uint64_t back = g->count > 500 && dedupe_rig_random(g) % 2 == 0 ? 500 : g->count;
    uint64_t at = g->count - 1 - (back > 0 ? dedupe_rig_random(g) % back : 0);

    if (back == 0 || g->config.table_keys_max == 0 || !dedupe_rig_is_known(g, at, more, n))
        return NULL;
    *ret = g->log[at];
    while (ret->timestamp_ns == g->log[at].timestamp_ns)
        ret->timestamp_ns = dedupe_rig_time(g);
    g->other_times++;
    return &g->log[at];
}

void dedupe_rig_admit_random(struct rig *g, size_t n)
{
    struct dedupe_rig_event e[RIG_CALL_MAX] = { 0 }, *old[RIG_CALL_MAX] = { NULL };
    uint64_t content[RIG_CALL_MAX] = { 0 };
    uint8_t verdict[RIG_CALL_MAX];
    struct dedupe_place first[RIG_CALL_MAX];
    struct dedupe_events v = dedupe_rig_events(e, content, n);
    struct dedupe_rig_event *again;
    uint16_t slot = 0;

    assert_true(n > 0 && n <= RIG_CALL_MAX);
    for (size_t i = 0; i < n; i++)
        e[i] = random_event(g, &old[i]);
    again = other_time(g, e, n, &e[0]);
    old[0] = again != NULL ? again : old[0];
    for (size_t i = 0; i < n; i++)
        content[i] = e[i].content;
    wait_ready(g, n);
    assert_true(dedupe_rig_decide(g, &v, verdict, first) >= 0);
    for (size_t i = 0; i < n; i++) {
        struct dedupe_place want = { g->index + 1, slot };

        if (old[i] != NULL) {
            want = old[i]->place;
            assert_int_equal(verdict[i], content[i] == old[i]->content &&
                                                 e[i].timestamp_ns == old[i]->timestamp_ns
                                             ? DEDUPE_DUPLICATE
                                             : DEDUPE_CONFLICT);
        } else {
            assert_int_equal(verdict[i], DEDUPE_NEW);
            slot++;
        }
        assert_int_equal(first[i].index, want.index);
        assert_int_equal(first[i].slot, want.slot);
    }
    for (size_t i = 0; i < n; i++) {
        e[i].place = first[i];
        if (verdict[i] == DEDUPE_NEW)
            dedupe_rig_remember(g, e[i]);
    }
    g->index += slot > 0;
}

void dedupe_rig_commit(struct rig *g, uint64_t index)
{
    if (index > 0 && index <= g->index)
        dedupe_commit(g->d, index);
}

void dedupe_rig_work(struct rig *g) { assert_true(dedupe_do_work(g->d) >= 0); }

void dedupe_rig_settle(struct rig *g)
{
    int r;

    dedupe_commit(g->d, g->index);
    do {
        r = dedupe_do_work(g->d);
        assert_true(r >= 0);
        assert_int_equal(dedupe_ready(g->d, 0), 0); /* hears of it */
    } while (r > 0);
    while ((r = dedupe_look_up(g->d)) > 0) { /* filters */
    }
    assert_int_equal(r, 0);
}

int dedupe_rig_find(struct rig *g, struct key128 key, struct dedupe_place *ret)
{
    uint64_t recent_ns = UINT64_MAX, stored_ns = UINT64_MAX;
    struct dedupe_place stored;
    int recent = dedupe_find_recent(g->d, key, ret, &recent_ns);
    int r = dedupe_find(g->d, key, &stored, &stored_ns);

    if (r > 0 && stored_ns <= recent_ns)
        *ret = stored;
    return r < 0 ? r : r > 0 || recent > 0;
}

void dedupe_rig_check_all(struct rig *g)
{
    uint64_t step = g->count / CHECKED_MAX + 1;
    struct dedupe_place p;

    for (uint64_t i = dedupe_rig_random(g) % step; i < g->count; i += step) {
        assert_int_equal(dedupe_rig_find(g, g->log[i].key, &p), 1);
        assert_int_equal(p.index, g->log[i].place.index);
        assert_int_equal(p.slot, g->log[i].place.slot);
    }
}

struct dedupe_stats dedupe_rig_stats(struct rig *g)
{
    struct dedupe_stats s;

    dedupe_stats(g->d, &s);
    return s;
}

unsigned dedupe_rig_files(struct rig *g)
{
    DIR *dir = opendir(g->dir);
    struct dirent *e;
    unsigned n = 0;

    assert_non_null(dir);
    while ((e = readdir(dir)) != NULL)
        n += e->d_name[0] != '.';
    closedir(dir);
    return n;
}
