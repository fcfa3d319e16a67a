/*
 * find.c - finds one event, or one record's epoch, by its place in the log, and a record by the
 * time at which the log took it.
 */
#include <errno.h>
#include <sys/param.h>

#include "query/engine/records.h"

static int search(struct parts *p, const struct query *q,
                  int (*find)(struct record_reader *r, void *arg), void *arg)
{
    struct query_result result = { 0 };
    struct run run;
    struct record_reader r = { .run = &run };
    int e;

    do {
        e = run_begin(&run, p, q, &result) ?: find(&r, arg);
        record_reader_fini(&r);
        run_end(&run);
    } while (run_again(&run, &e));
    return e;
}

struct wanted_event {
    struct query_place place;
    int (*each)(void *arg, const struct event_out *event);
    void *arg;
};

static int find_event(struct record_reader *r, void *wanted_event)
{
    const struct wanted_event *w = wanted_event;
    struct log_record record;
    struct event_out event;
    const void *payload;
    const int e = records_get(r, w->place.index, &record, &payload)
                      ?: event_out_find(&event, &record, payload, w->place.slot);

    if (e == 0 && w->place.epoch != 0 && w->place.epoch != event.epoch)
        return -ENOENT;
    return e == 0 && w->each != NULL ? w->each(w->arg, &event) : e;
}

int query_find_event(struct parts *p, const struct query *q, struct query_place place,
                     int (*each)(void *arg, const struct event_out *event), void *arg)
{
    return search(p, q, find_event, &(struct wanted_event){ place, each, arg });
}

static int find_epoch(struct record_reader *r, void *query_place)
{
    const struct part_list *list = &r->run->list;
    struct query_place *place = query_place;
    struct log_record record;
    const void *payload;
    size_t n = list->n;

    while (n > 0 && (list->at[n - 1]->first > place->index ||
                     list->at[n - 1]->first == list->at[n - 1]->next))
        n--;
    const int e =
        n > 0 ? records_get(r, MIN(place->index, list->at[n - 1]->next - 1), &record, &payload)
              : -ENOENT;

    place->epoch = e == 0 ? record.term >> CLUSTER_EPOCH_SHIFT : 0;
    return e;
}

int query_epoch_at(struct parts *p, const struct query *q, uint64_t index, uint64_t *ret)
{
    struct query_place place = { .index = index };
    const int e = search(p, q, find_epoch, &place);

    if (e == 0)
        *ret = place.epoch;
    return e;
}

/* --- by time ---------------------------------------------------------------------------------- */

struct wanted_time {
    uint64_t time_ns;
    uint64_t index; /* the last record that the log took then or before */
};

/* The part ends later, and its first record may already be too late. */
static int find_time_in(struct record_reader *r, const struct part *part, struct wanted_time *w)
{
    uint64_t low = part->first, high = part->first_record_ns > w->time_ns ? low : part->next;
    int e = 0;

    while (e == 0 && low < high) {
        const uint64_t middle = low + (high - low) / 2;
        struct record_range range;
        struct log_record record;
        const void *payload;

        if ((e = records_range(r, middle, &range)) < 0)
            break;
        if (range.last_ns <= w->time_ns)
            low = range.next;
        else if (range.first_ns > w->time_ns)
            high = range.first;
        else if ((e = records_get(r, middle, &record, &payload)) == 0 &&
                 record.time_ns <= w->time_ns)
            low = middle + 1;
        else
            high = middle;
    }
    w->index = low - 1;
    return e;
}

static int find_time(struct record_reader *r, void *wanted_time)
{
    const struct part_list *list = &r->run->list;
    struct wanted_time *w = wanted_time;
    size_t i = 0;
    int e = 0;

    while (i < list->n && list->at[i]->record_time_ns <= w->time_ns)
        i++;
    w->index = list->n > 0 ? list->at[list->n - 1]->next - 1 : 0;
    /* A part that is cut may end earlier than its time says. */
    for (size_t k = i; e == 0 && k < list->n && (k == i || w->index + 1 == list->at[k]->first); k++)
        e = find_time_in(r, list->at[k], w);
    if (e == 0 && i > 0 && list->at[i - 1]->form == PART_UNKNOWN &&
        w->index < list->at[i - 1]->next)
        e = find_time_in(r, list->at[i - 1], w);
    return e;
}

int parts_find_time(struct parts *p, uint64_t last, uint64_t time_ns, uint64_t *ret_index)
{
    struct wanted_time w = { .time_ns = time_ns };
    const int e = search(p, &(struct query){ .to_ns = UINT64_MAX, .last = last }, find_time, &w);

    *ret_index = MIN(w.index, last);
    return e;
}
