/*
 * parts_time.c - parts_find_time(): searches the parts, and then the records of one, by the time at
 * which the log took them.
 */
#include <errno.h>

#include "query/engine/frames.h"

/* The first part that is known to end later; list->n: there is none. */
static size_t search_time(const struct part_list *list, uint64_t time_ns)
{
    size_t i = 0;

    while (i < list->n && list->at[i]->record_time_ns <= time_ns)
        i++;
    return i;
}

static int find_in_index(const struct index *x, uint64_t time_ns, uint64_t *ret_index)
{
    uint64_t low = x->header.first, high = x->header.next;
    int e = 0;

    while (e == 0 && low < high) {
        uint64_t middle = low + (high - low) / 2;
        struct index_record row;

        e = index_get_record(x, (uint32_t)(middle - x->header.first), &row);
        if (e == 0 && row.record_time_ns <= time_ns)
            low = middle + 1;
        else
            high = middle;
    }
    *ret_index = low - 1;
    return e;
}

/* parts_find_time() in a part that ends later. Its first record may already be too late. */
static int find_in_part(int dir, const struct part *part, uint64_t time_ns, uint64_t *ret_index)
{
    struct frame_reader reader = { .dir = dir };
    struct part_index x = { 0 };
    struct part_list frames;
    size_t i;
    int e = -ENOENT;

    *ret_index = part->first - 1;
    if (part->first_record_ns > time_ns)
        return 0;
    if (!part_has_frames(part))
        e = part_index_open(&x, &reader, part);
    if (e == 0)
        e = find_in_index(x.index, time_ns, ret_index);
    part_index_close(&x);
    frame_reader_fini(&reader);
    if (e != -ENOENT || part->form == PART_FRAME) /* an index goes when its segment is packed */
        return e;
    e = frames_list(&reader, &part->segment, part->first, part->next - 1, &frames);
    *ret_index = part->next - 1;
    if (e == 0 && (i = search_time(&frames, time_ns)) < frames.n)
        e = find_in_part(dir, frames.at[i], time_ns, ret_index);
    parts_put(&frames);
    return e;
}

int parts_find_time(struct parts *p, uint64_t last, uint64_t time_ns, uint64_t *ret_index)
{
    struct part_list list;
    int e = parts_get(p, last, &list);
    size_t i = search_time(&list, time_ns);

    *ret_index = list.n > 0 ? list.at[list.n - 1]->next - 1 : 0;
    /* A part that is cut may end earlier than its time says. */
    for (size_t k = i; e == 0 && k < list.n && (k == i || *ret_index + 1 == list.at[k]->first); k++)
        e = find_in_part(parts_dir(p), list.at[k], time_ns, ret_index);
    if (e == 0 && i > 0 && list.at[i - 1]->form == PART_UNKNOWN &&
        *ret_index < list.at[i - 1]->next)
        e = find_in_part(parts_dir(p), list.at[i - 1], time_ns, ret_index);
    if (e == -ENOENT)
        parts_look_again(p);
    if (*ret_index > last)
        *ret_index = last;
    parts_put(&list);
    return e;
}
