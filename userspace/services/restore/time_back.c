/*
 * time_back.c - see time_back.h.
 */
#include "restore/time_back.h"

#include <assert.h>
#include <errno.h>
#include <pb_decode.h>
#include <pb_encode.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/text_fault.h"
#include "cluster/disk/base.h"
#include "cluster/read/scan.h"
#include "cluster/snapshot/checkpoint.h"

#define WRITES 8u /* in flight */

struct dating {
    struct disk *from, *to;
    struct log_reader *reader, *scout; /* of the source; the scout reads ahead */
    struct log *log;                   /* the copy */
    struct log_config config;
    struct log_write write[WRITES];
    uint64_t last, now_ns;
    uint64_t until, time_ns; /* the records up to that one get this time */
    char error[LOG_ERROR_BYTES];
};

/* Finds the time for the records from index on. */
static int scout(struct dating *d, uint64_t index)
{
    for (d->until = index; d->until <= d->last; d->until++) {
        struct log_record r;
        struct block_view v;
        const void *payload;
        int e = log_reader_get(d->scout, d->until, NULL, LOG_RECORD_BYTES_MAX, &r, &payload);

        if (e < 0)
            return e;
        if (r.type == LOG_EVENTS && block_view(&v, payload, r.payload_bytes) == 0 &&
            v.header->receive_time_ns <= d->now_ns) {
            d->time_ns = MAX(d->time_ns, v.header->receive_time_ns);
            return 0;
        }
    }
    d->time_ns = d->now_ns;
    return 0;
}

/* The state in front of the log's first record has times, too. */
static int date_base(struct dating *d, struct log_base *b)
{
    struct cluster_checkpoint *k = calloc(1, sizeof *k);
    struct log_base dated = { .state = NULL };
    int e;

    if (k == NULL)
        return -ENOMEM;
    e = checkpoint_decode(b->state, b->bytes, k);
    k->message.record_time_ns = d->config.base.time_ns = d->time_ns;
    k->message.begins.clock_ns = MIN(k->message.begins.clock_ns, d->time_ns);
    k->rules.table.record_ns = MIN(k->rules.table.record_ns, d->time_ns);
    for (uint32_t i = 0; e == 0 && i < k->positions; i++)
        k->position[i].renewed_ns = MIN(k->position[i].renewed_ns, d->time_ns);
    e = e ?: checkpoint_make_base(k, &dated) ?: base_write(d->to, &dated);
    free(dated.state);
    free(k);
    return e;
}

/* Segments have to end where they did. */
static int find_segment_bytes(struct dating *d)
{
    void *buf = aligned_alloc(LOG_ALIGN, SCAN_BYTES);
    struct scan scan = { .file = -1 };
    struct segment_list list;
    int e = buf != NULL ? segment_list_read(&list, d->to) : -ENOMEM;

    if (e == 0) {
        e = list.n > 0 ? scan_open(&scan, d->to, &list.at[list.n - 1], true, buf) : -ENOENT;
        d->config.segment_bytes = scan.header.segment_bytes;
        scan_close(&scan);
        segment_list_fini(&list);
    }
    free(buf);
    return e;
}

static int overlook(void *arg, const struct log_record *r, const void *payload) { return 0; }

static int open_copy(struct dating *d)
{
    return log_open(&d->log, d->to, &d->config, &d->config.base, overlook, NULL, d->error);
}

/* Leaves the copy open, without the records from `first` on. */
static int cut(struct dating *d, const uint8_t log_id[COPY_LOG_ID_BYTES], uint64_t first)
{
    struct log_base b = { .state = NULL };
    int e = base_read(d->to, &b);

    sha256(d->config.base.digest, log_id, COPY_LOG_ID_BYTES, NULL, 0);
    if (e >= 0)
        d->config.base = b.at;
    if (e >= 0 || e == -ENOENT)
        e = find_segment_bytes(d) ?: open_copy(d) ?: log_truncate(d->log, first);
    if (e == 0 && d->config.base.time_ns > d->now_ns) {
        log_close(d->log);
        d->log = NULL;
        e = scout(d, first) ?: date_base(d, &b) ?: open_copy(d);
    }
    if (e == 0)
        d->time_ns = MAX(d->time_ns, log_last_time_ns(d->log));
    free(b.state);
    return e;
}

/* The entry may say that a time in the future was found right. */
static int date_begins(struct log_write *w)
{
    uint8_t *payload = (uint8_t *)w->buf + LOG_HEADER_BYTES;
    pb_istream_t in = pb_istream_from_buffer(payload, w->record.payload_bytes);
    pb_ostream_t out = pb_ostream_from_buffer(payload, w->record.payload_bytes);
    sluice_v1_Begins b = sluice_v1_Begins_init_zero;

    if (!pb_decode_ex(&in, sluice_v1_Begins_fields, &b, PB_DECODE_NULLTERMINATED))
        return -EILSEQ;
    b.clock_ns = MIN(b.clock_ns, w->record.time_ns);
    memset(payload, 0, w->record.payload_bytes);
    return pb_encode(&out, sluice_v1_Begins_fields, &b) ? 0 : -EILSEQ;
}

static void on_durable(struct log_write *w) { (void)w; }

static int wait_for(struct dating *d, uint64_t index)
{
    int e = 0;

    while (e >= 0 && log_persisted_index(d->log) < index)
        e = log_wait(d->log, clock_monotonic_ns());
    return MIN(e, 0);
}

static int append(struct dating *d, uint64_t index)
{
    struct log_write *w = &d->write[index % WRITES];
    const void *payload;
    int e = wait_for(d, index - MIN(index, WRITES));

    if (e == 0 && index > d->until)
        e = scout(d, index);
    if (e == 0)
        e = log_reader_get(d->reader, index, NULL, LOG_RECORD_BYTES_MAX, &w->record, &payload);
    if (e < 0)
        return e;
    memcpy((uint8_t *)w->buf + LOG_HEADER_BYTES, payload, w->record.payload_bytes);
    w->record.time_ns = d->time_ns;
    w->done = on_durable;
    if (w->record.type == LOG_BEGINS && (e = date_begins(w)) < 0)
        return e;
    log_write_seal(w);
    while ((e = log_reserve_own(d->log, w->record.payload_bytes)) == -EAGAIN &&
           (e = log_wait(d->log, clock_monotonic_ns())) >= 0)
        continue;
    return e ?: log_append(d->log, w);
}

static int date(struct dating *d, const uint8_t log_id[COPY_LOG_ID_BYTES], uint64_t *ret_first)
{
    int e = log_reader_open_on(&d->reader, d->from) ?: log_reader_open_on(&d->scout, d->from);

    for (unsigned i = 0; e == 0 && i < WRITES; i++) {
        d->write[i].buf = aligned_alloc(LOG_ALIGN, LOG_RECORD_BYTES_MAX);
        e = d->write[i].buf != NULL ? 0 : -ENOMEM;
    }
    if (e < 0)
        return e;
    log_reader_bound(d->reader, d->last);
    log_reader_bound(d->scout, d->last);
    e = log_reader_since(d->reader, d->now_ns + 1, d->last, d->write[0].buf, LOG_RECORD_BYTES_MAX,
                         ret_first)
            ?: cut(d, log_id, *ret_first);
    for (uint64_t index = *ret_first; e == 0 && index <= d->last; index++)
        e = append(d, index);
    return e ?: wait_for(d, d->last);
}

int time_back(struct disk *from, struct disk *to, const uint8_t log_id[COPY_LOG_ID_BYTES],
              struct log_copied *copied, uint64_t *ret_first, char error[LOG_ERROR_BYTES])
{
    struct dating d = { .from = from,
                        .to = to,
                        .config = { .writes_max = WRITES, .mark_idle_ms = 1000 },
                        .last = copied->index,
                        .now_ns = clock_unix_ns() };
    int e;

    *ret_first = 0;
    if (copied->time_ns <= d.now_ns)
        return 0;
    e = date(&d, log_id, ret_first);
    if (e == 0) {
        assert(log_persisted_index(d.log) == copied->index); /* A10 */
        copied->time_ns = log_last_time_ns(d.log);
        log_digest(d.log, copied->digest);
    }
    log_close(d.log);
    log_reader_close(d.reader);
    log_reader_close(d.scout);
    for (unsigned i = 0; i < WRITES; i++)
        free(d.write[i].buf);
    return e < 0 ? text_fail(error, LOG_ERROR_BYTES, e, "%s", d.error[0] ? d.error : strerror(-e))
                 : 0;
}
