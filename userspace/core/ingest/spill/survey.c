/*
 * survey.c - see survey.h.
 */
#include "ingest/spill/survey.h"

#include <errno.h>
#include <sys/param.h>

#include "cluster/log/block.h"

#define SAMPLE_BYTES (256u << 10)

/* Measures the slice's first records, and extends the slice to the end of the last one read. A
 * slice may start inside a record, whose rest the spool skips like damage. True damage counts as
 * bytes without events. Returns true if the slice was read to its end. */
static bool sample(struct survey_slice *slice, struct spool *spool, bool is_at_record)
{
    uint64_t at = slice->start, bytes = 0, events = 0;
    struct buffer record = { 0 };
    int e = 0;

    while ((e == 0 || e == -EILSEQ) && at < slice->end && bytes < SAMPLE_BYTES) {
        const uint64_t start = at;
        struct block_view view;

        buffer_reset(&record);
        e = spool_read(spool, &at, &record)
                ?: block_view(&view, record.data, (uint32_t)record.bytes);
        if (e == -EBADMSG) /* a record without events */
            e = -EILSEQ;
        if (e == 0 || start > slice->start || is_at_record)
            bytes += at - start;
        if (e == 0)
            events += view.header->events;
    }
    buffer_fini(&record);
    slice->end = MAX(slice->end, at);
    if (bytes > 0)
        slice->events_per_byte = (double)events / (double)bytes;
    return at == slice->end;
}

void survey_init(struct survey *s, struct spool *spool)
{
    const uint64_t first = spool->released, bytes = spool->end - first;
    struct survey_slice slice = { .end = first };
    bool is_at_record = true;

    for (unsigned i = 0; i < SURVEY_SLICES; i++) {
        slice.start = slice.end;
        slice.end = first + bytes * (i + 1) / SURVEY_SLICES;
        is_at_record = sample(&slice, spool, is_at_record);
        s->slice[i] = slice;
    }
}

double survey_events_from(const struct survey *s, uint64_t position)
{
    double events = 0;

    for (const struct survey_slice *at = s->slice; at < s->slice + SURVEY_SLICES; at++) {
        if (position < at->end)
            events += (double)(at->end - MAX(position, at->start)) * at->events_per_byte;
    }
    return events;
}
