/*
 * bench_start.c - how long a node takes to start on a log of very many small segments, as a quiet
 * node makes in some years (log.segment_age_s_max).
 *
 *   start_s_100k_segments  from the process's start until it leads, with a checkpoint near the end
 *
 * Most of the segments are written directly, with two small records each, because the log would
 * write a file of the full size for every one.
 *
 * SLUICE_BENCH_START_SEGMENTS: how many (100,000).
 */
#include <assert.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/clock.h"
#include "cluster/copy/copy.h"
#include "cluster/log/segment.h"
#include "tests/lib/daemon.h"
#include "tests/lib/lane.h"

#define SEGMENTS      100000u
#define SEGMENT_BYTES (1ull << 20)
#define EVENTS        1000u

static struct daemon sluiced;

/* The end of the chain that is written. */
struct chain {
    struct log_origin at;
    uint64_t previous_first;
    int dir;
};

[[noreturn]] static void fail(const char *what)
{
    fprintf(stderr, "bench_start: %s\n", what);
    exit(1);
}

static void send_events(void)
{
    const struct lane_kind kind = { 128, 10, 16, .custom = false };
    struct lane *l = lane_open(&kind, &sluiced, 1, 0);

    l->wanted = EVENTS / 10;
    while (lanes_turn(&l, 1, 1000)) {
    }
    lane_close(l);
}

static int nothing(void *arg, const struct log_record *r, const void *payload)
{
    return (void)arg, (void)r, (void)payload, 0;
}

static void on_done(struct log_write *w) { *(bool *)w->owner = true; }

/* Adds one record with the log's own functions, and says where the log ends. */
static void append(const char *dir, enum log_type type, struct log_origin *ret)
{
    struct log_config config = { .segment_bytes = SEGMENT_BYTES, .writes_max = 8 };
    struct log_write w = { .done = on_done };
    char error[LOG_ERROR_BYTES];
    uint8_t id[COPY_LOG_ID_BYTES];
    struct disk *disk;
    struct log *log;
    uint64_t place;
    bool done = false;

    if (disk_real_open(&disk, dir, 8) < 0 || log_copy_id(disk, id, &place) < 0)
        fail("the log cannot be read");
    sha256(config.base.digest, id, sizeof id, NULL, 0);
    if (log_open(&log, disk, &config, &config.base, nothing, NULL, error) < 0)
        fail(error);
    while (log_reserve(log, 0) != 0)
        (void)log_wait(log, clock_monotonic_ns());
    w.owner = &done;
    w.buf = aligned_alloc(LOG_ALIGN, LOG_ALIGN);
    w.record = (struct log_record){ .index = log_last_index(log) + 1,
                                    .term = log_last_term(log),
                                    .time_ns = log_last_time_ns(log),
                                    .type = type };
    log_write_seal(&w);
    if (log_append(log, &w) < 0)
        fail("the log cannot be written");
    while (!done)
        (void)log_wait(log, clock_monotonic_ns());
    *ret = (struct log_origin){ w.record.index, w.record.term, w.record.time_ns, { 0 } };
    log_digest(log, ret->digest);
    log_close(log);
    disk->ops->fini(disk);
    free(w.buf);
}

static void put_record(struct chain *c, uint8_t *to, uint32_t seed, uint64_t offset, uint32_t type)
{
    struct log_write w = { .buf = to };

    c->at.index++;
    w.record = (struct log_record){
        .index = c->at.index, .term = c->at.term, .time_ns = c->at.time_ns, .type = type
    };
    log_write_seal(&w);
    record_encode(to, seed, offset, c->at.digest, &w.record, w.payload_crc, c->at.index - 1);
    record_digest((const void *)to, c->at.digest);
}

/* A sealed segment, cut behind its seal unless it is the last one. */
static void put_segment(struct chain *c, bool last)
{
    static alignas(LOG_ALIGN) uint8_t file[3 * LOG_ALIGN];
    struct segment s = { .epoch = segment_epoch(c->at.term),
                         .first = c->at.index + 1,
                         .bytes = SEGMENT_BYTES };
    uint32_t seed = record_seed(c->at.digest);
    char name[SEGMENT_NAME_BYTES];
    int fd;

    segment_encode((void *)file, &s, c->previous_first, SEGMENT_BYTES, c->at.digest);
    put_record(c, file + LOG_ALIGN, seed, LOG_ALIGN, LOG_BARRIER);
    put_record(c, file + 2 * LOG_ALIGN, seed, 2 * LOG_ALIGN, LOG_SEAL);
    segment_name(&s, name);
    fd = openat(c->dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0 || write(fd, file, sizeof file) != (ssize_t)sizeof file)
        fail("a segment cannot be written");
    if (last && ftruncate(fd, SEGMENT_BYTES) < 0)
        fail("a segment cannot be extended");
    close(fd);
    c->previous_first = s.first;
}

static uint64_t last_first(const char *dir)
{
    struct segment_list list;
    struct disk *disk;
    uint64_t first;

    if (disk_real_open_read(&disk, dir) < 0 || segment_list_read(&list, disk) < 0 || list.n == 0)
        fail("the log cannot be listed");
    first = list.at[list.n - 1].first;
    segment_list_fini(&list);
    disk->ops->fini(disk);
    return first;
}

/* So that there is a checkpoint near the end. */
static void wait_checkpoint(uint64_t behind)
{
    sluice_v1_StatusResponse s;

    do {
        send_events();
        daemon_status(&sluiced, &s);
    } while (s.checkpoint_index <= behind);
}

int main(void)
{
    const char *text = getenv("SLUICE_BENCH_START_SEGMENTS");
    unsigned segments = text != NULL ? (unsigned)strtoul(text, NULL, 10) : SEGMENTS;
    struct chain c = { .dir = -1 };
    sluice_v1_StatusResponse status;
    uint64_t start, spent;
    char dir[320];

    daemon_make(&sluiced);
    daemon_close_at_exit(&sluiced);
    daemon_configure(&sluiced, "log: { segment_bytes: 1MiB, segment_age_s_max: 60 }\n");
    daemon_start(&sluiced);
    send_events();
    daemon_kill(&sluiced);
    snprintf(dir, sizeof dir, "%s/log", sluiced.data);
    append(dir, LOG_SEAL, &c.at);
    c.previous_first = last_first(dir);
    c.dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    for (unsigned i = 0; i < segments; i++)
        put_segment(&c, i + 1 == segments);
    if (syncfs(c.dir) < 0)
        fail("the log cannot be synced");
    append(dir, LOG_BARRIER, &c.at);
    daemon_start(&sluiced);
    wait_checkpoint(c.at.index);
    daemon_kill(&sluiced);
    start = clock_monotonic_ns();
    daemon_start(&sluiced);
    spent = clock_monotonic_ns() - start;
    daemon_status(&sluiced, &status);
    fprintf(stderr, "# %u segments, log to %llu, checkpoint at %llu\n", segments,
            (unsigned long long)status.last_index, (unsigned long long)status.checkpoint_index);
    printf("bench start_s_100k_segments %.3f s\n", (double)spent / 1e9 * SEGMENTS / segments);
    close(c.dir);
    return 0;
}
