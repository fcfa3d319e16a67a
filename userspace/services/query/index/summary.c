/*
 * summary.c - copies the lasting parts of an index into a pack, and reads them from there.
 */
#include "query/index/summary.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "query/index/totals.h"
#include "query/index/risk/risk.h"

#define TOTALS_NAME  "totals"
#define SUMMARY_NAME "summary"
#define SCORES_NAME  "scores"

static int write_totals(struct pack_writer *w, const struct index *x)
{
    size_t bytes;
    void *data;
    int e = totals_encode(x, &data, &bytes);

    if (e < 0)
        return e;
    e = pack_writer_section(w, x->header.first, TOTALS_NAME, data, bytes);
    free(data);
    return e;
}

static int write_scores(struct pack_writer *w, const struct index *x)
{
    const struct index_header *h = &x->header;
    size_t records = h->next - h->first, bytes = records * sizeof(uint16_t) + h->events;
    uint16_t *events = malloc(bytes + 1);
    struct index_cache cache;
    struct index_record row;
    int e = events != NULL ? 0 : -ENOMEM;

    cache.number = 0;
    for (uint32_t i = 0; e == 0 && i < records; i++)
        if ((e = index_get_record_next(x, &cache, i, &row)) == 0)
            events[i] = (uint16_t)row.events;
    cache.number = 0;
    if (e == 0)
        e = index_get_scores(x, &cache, 0, (uint32_t)h->events, (uint8_t *)(events + records));
    if (e == 0)
        e = pack_writer_section(w, h->first, SCORES_NAME, events, bytes);
    free(events);
    return e;
}

int summary_write(struct pack_writer *w, const struct index *x)
{
    uint8_t *state = NULL;
    size_t bytes;
    int e = index_get_state(x, &state, &bytes);

    if (e == 0)
        e = pack_writer_section(w, x->header.first, PACK_SECTION_STATE, state, bytes);
    free(state);
    if (e == 0 || e == -ENOENT)
        e = write_totals(w, x);
    return e == 0 ? write_scores(w, x) : e;
}

static void free_index(void *x) { index_close(x); }

int summary_open(struct unpacked **ret, int dir, const struct sealed_segment *s,
                 const uint8_t digest[SHA256_BYTES])
{
    const struct unpacked_key key = unpacked_key(s->first, digest, UNPACKED_SUMMARY, 0);
    struct index *x = NULL;
    size_t bytes;
    void *image;
    int e;

    if ((*ret = unpacked_get(key)) != NULL)
        return 0;
    e = sealed_section(dir, s, TOTALS_NAME, &image, &bytes);
    if (e == 0)
        e = totals_take(&x, image, bytes);
    else if (e == -ENODATA && (e = sealed_section(dir, s, SUMMARY_NAME, &image, &bytes)) == 0)
        e = index_take(&x, image, bytes);
    if (e == 0 && (x->header.magic != INDEX_SUMMARY_MAGIC || x->header.first != s->first ||
                   memcmp(x->header.digest, digest, SHA256_BYTES) != 0))
        e = -EILSEQ;
    if (e < 0) {
        index_close(x);
        return e;
    }
    *ret = unpacked_add(key, x, bytes, free_index);
    return *ret != NULL ? 0 : -ENOMEM;
}

static int take_scores(struct unpacked **ret, struct unpacked_key key, const uint16_t *events,
                       size_t bytes, uint64_t records)
{
    struct summary_scores *s;
    size_t scores, all;
    uint64_t sum = 0;
    bool good;

    if (bytes / sizeof *events < records)
        return -EILSEQ;
    scores = bytes - records * sizeof *events;
    all = sizeof *s + (records + 1) * sizeof *s->first_event + scores;
    s = malloc(all);
    if (s == NULL)
        return -ENOMEM;
    for (size_t i = 0; i < records; i++) {
        s->first_event[i] = (uint32_t)sum;
        sum += events[i] <= BLOCK_EVENTS_MAX ? events[i] : UINT32_MAX;
    }
    s->first_event[records] = (uint32_t)sum;
    s->score = memcpy(s->first_event + records + 1, events + records, scores);
    good = sum == scores;
    for (size_t i = 0; i < scores; i++)
        good &= s->score[i] <= RISK_SCORE_MAX || s->score[i] == RISK_UNKNOWN;
    if (!good) {
        free(s);
        return -EILSEQ;
    }
    *ret = unpacked_add(key, s, all, free);
    return *ret != NULL ? 0 : -ENOMEM;
}

int summary_open_scores(struct unpacked **ret, int dir, const struct sealed_segment *s,
                        const uint8_t digest[SHA256_BYTES])
{
    const struct unpacked_key key =
        unpacked_key(s->first, digest, UNPACKED_SCORES, (uint32_t)(s->next - s->first));
    struct pack_range range; /* it may reach into the next segment */
    void *section;
    size_t bytes;
    int e;

    if ((*ret = unpacked_get(key)) != NULL)
        return 0;
    e = sealed_range(dir, s, &range);
    if (e == 0)
        e = range.last + 1 < s->next ? -EILSEQ
                                     : sealed_section(dir, s, SCORES_NAME, &section, &bytes);
    if (e < 0)
        return e;
    e = take_scores(ret, key, section, bytes, range.last + 1 - s->first);
    free(section);
    return e;
}
