/*
 * records.c - see records.h.
 */
#include "query/engine/records.h"

#include <errno.h>
#include <sys/param.h>

#include "query/index/risk/risk.h"
#include "query/index/summary.h"

static void give_frame(struct record_reader *r)
{
    if (r->frame != NULL)
        sealed_pack_give(&r->pack, r->records);
    r->frame = NULL;
}

static void close_segment(struct record_reader *r)
{
    if (r->segment == NULL)
        return;
    give_frame(r);
    sealed_pack_close(&r->pack);
    unpacked_put(r->pack_scores);
    sealed_close(&r->file);
    part_index_close(&r->of);
    parts_put_one(r->segment);
    r->pack_scores = NULL;
    r->segment = NULL;
}

void record_reader_fini(struct record_reader *r)
{
    close_segment(r);
    fetch_buffer_fini(&r->buffer);
}

static int open_segment(struct record_reader *r, uint64_t index)
{
    if (r->segment != NULL && index >= r->segment->first && index < r->segment->next)
        return 0;
    close_segment(r);
    int e = run_look_at_clock(r->run) ?: run_segment_at(r->run, index, &r->segment);

    if (e < 0)
        return e;
    r->file.fd = -1;
    r->rows.number = r->scores.number = 0;
    e = r->segment->form == PART_INDEXED ? run_open_index(r->run, r->segment, &r->of)
                                         : run_open_pack(r->run, r->segment, &r->pack);
    if (e < 0)
        close_segment(r);
    return e;
}

/* Sets r->row in a plain segment, and *ret in a packed one. */
static int find(struct record_reader *r, uint64_t index, const struct pack_frame **ret)
{
    const int e = open_segment(r, index);

    *ret = NULL;
    if (e < 0)
        return e;
    if (r->of.index == NULL)
        return (*ret = pack_frame_of(r->pack.pack, index)) != NULL ? 0 : -ENOENT;
    return run_index_error(r->run, r->segment,
                           index_get_record_next(r->of.index, &r->rows,
                                                 (uint32_t)(index - r->segment->first), &r->row));
}

int records_range(struct record_reader *r, uint64_t index, struct record_range *ret)
{
    const struct pack_frame *f;
    const int e = find(r, index, &f);

    if (e == 0 && f == NULL)
        *ret = (struct record_range){ .first = index,
                                      .next = index + 1,
                                      .first_ns = r->row.record_time_ns,
                                      .last_ns = r->row.record_time_ns,
                                      .events = r->row.events,
                                      .time_min = r->row.time_min,
                                      .time_max = r->row.time_max };
    else if (e == 0)
        *ret = (struct record_range){ .first = f->range.first,
                                      .next = MIN(f->range.last + 1, r->segment->next),
                                      .first_ns = f->range.first_time_ns,
                                      .last_ns = f->range.last_time_ns,
                                      .events = f->range.events,
                                      .time_min = f->range.event_ns_min,
                                      .time_max = f->range.event_ns_max };
    return e;
}

static int take_frame(struct record_reader *r, const struct pack_frame *f)
{
    if (r->frame == f)
        return 0;
    give_frame(r);
    if (sealed_pack_is_cold(&r->pack))
        run_tell_of_download(r->run);
    const int e = run_look_at_clock(r->run) ?: sealed_pack_take(&r->pack, f, &r->records);

    r->frame = e == 0 ? f : NULL;
    return e;
}

int records_get(struct record_reader *r, uint64_t index, struct log_record *ret,
                const void **ret_payload)
{
    const struct pack_frame *f;
    int e = find(r, index, &f);

    if (e == 0 && f != NULL && (e = take_frame(r, f)) == 0) {
        *ret = r->records->record[index - f->range.first].record;
        *ret_payload = r->records->record[index - f->range.first].payload;
    }
    if (e < 0 || f != NULL)
        return e;
    e = r->buffer.record == NULL ? fetch_buffer_init(&r->buffer) : 0;
    if (e == 0 && r->file.fd < 0)
        e = sealed_open(&r->file, parts_dir(r->run->parts), &r->segment->segment);
    return e ?: fetch_record(&r->buffer, &r->file, index, &r->row, ret, ret_payload);
}

static int score_in_pack(struct record_reader *r, const struct event_out *event, uint8_t *ret)
{
    const struct part *part = r->segment;
    const int e = r->pack_scores != NULL
                      ? 0
                      : summary_open_scores(&r->pack_scores, parts_dir(r->run->parts),
                                            &part->segment, part->digest);

    if (e < 0)
        return e == -ENODATA ? 0 : e;
    const struct summary_scores *all = r->pack_scores->data;
    const uint32_t *first = &all->first_event[event->index - part->first];

    if (event->slot >= first[1] - first[0])
        return -EILSEQ;
    *ret = all->score[first[0] + event->slot];
    return 0;
}

int records_add_score(struct record_reader *r, struct event_out *event)
{
    uint8_t score = RISK_UNKNOWN;
    const int e =
        r->of.index == NULL
            ? score_in_pack(r, event, &score)
            : run_index_error(r->run, r->segment,
                              index_get_scores(r->of.index, &r->scores,
                                               r->row.first_event + event->slot, 1, &score));

    if (e == 0 && score != RISK_UNKNOWN)
        event_out_add_risk(event, score);
    return e;
}
