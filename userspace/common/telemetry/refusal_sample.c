/*
 * refusal_sample.c - keeps single refusals, and finds them by a filter.
 */
#include "telemetry/refusal_sample.h"

#include <assert.h>
#include <string.h>

#include "config/config.h"

#define PAGE_ROWS pb_arraysize(sluice_v1_RefusedPage, rows)

static_assert(sizeof((sluice_v1_Refused *)0)->first.bytes == CONFIG_REFUSED_BYTES_MAX, "one size");

void refusal_sample_init(struct refusal_sample *s, uint32_t bytes_max)
{
    assert(s->n == 0 && bytes_max <= CONFIG_REFUSED_BYTES_MAX);
    pthread_mutex_init(&s->lock, NULL);
    s->bytes_max = bytes_max;
}

void refusal_sample_fini(struct refusal_sample *s) { pthread_mutex_destroy(&s->lock); }

static pb_size_t copy_cut(pb_byte_t *to, uint32_t cap, const uint8_t *from, uint32_t bytes)
{
    bytes = bytes < cap ? bytes : cap;
    if (bytes > 0)
        memcpy(to, from, bytes);
    return (pb_size_t)bytes;
}

void refusal_sample_add(struct refusal_sample *s, const struct refusal *r, uint64_t sender,
                        uint64_t now_unix_ns)
{
    struct refusal_place place = { sender, 0, strcmp(r->transport, "udp") == 0 };
    sluice_v1_Refused *row;

    if (pthread_mutex_trylock(&s->lock) != 0)
        return;
    place.used = ++s->number;
    row = &s->row[refusal_place_take(s->place, &s->n, REFUSAL_SAMPLE_MAX, place)];
    *row = (sluice_v1_Refused){ .number = place.used, .has_refusal = true, .size = r->bytes };
    refusal_row_begin(&row->refusal, r, now_unix_ns);
    row->source.size = r->source_bytes > 0 ? copy_cut(row->source.bytes, sizeof row->source.bytes,
                                                      r->source, r->source_bytes)
                                           : copy_cut(row->source.bytes, sizeof row->source.bytes,
                                                      r->named_source, r->named_source_bytes);
    row->id.size = copy_cut(row->id.bytes, sizeof row->id.bytes, r->id, r->id_bytes);
    row->first.size = copy_cut(row->first.bytes, s->bytes_max, r->data, r->bytes);
    assert(s->n <= REFUSAL_SAMPLE_MAX);
    pthread_mutex_unlock(&s->lock);
}

static bool text_fits(const char *wanted, const char *text)
{
    return wanted[0] == '\0' || strcmp(wanted, text) == 0;
}

static bool bytes_fit(const void *wanted, size_t wanted_bytes, const void *data, size_t bytes)
{
    return wanted_bytes == 0 || (wanted_bytes == bytes && memcmp(wanted, data, bytes) == 0);
}

static bool matches(const sluice_v1_RefusedFilter *f, const sluice_v1_Refused *row)
{
    const sluice_v1_Refusal *r = &row->refusal;

    return (f->before == 0 || row->number < f->before) && text_fits(f->reason, r->reason) &&
           text_fits(f->address, r->address) && text_fits(f->identity, r->identity) &&
           text_fits(f->transport, r->transport) &&
           bytes_fit(f->source, strlen(f->source), row->source.bytes, row->source.size) &&
           bytes_fit(f->id.bytes, f->id.size, row->id.bytes, row->id.size);
}

void refusal_sample_find(struct refusal_sample *s, const sluice_v1_RefusedFilter *f,
                         sluice_v1_RefusedPage *ret)
{
    const sluice_v1_Refused *best[PAGE_ROWS + 1];
    uint32_t n = 0;

    assert(ret->rows_count == 0 && !ret->more);
    pthread_mutex_lock(&s->lock);
    for (uint32_t i = 0; i < s->n; i++) {
        uint32_t at = n;

        if (!matches(f, &s->row[i]))
            continue;
        for (; at > 0 && best[at - 1]->number < s->row[i].number; at--)
            best[at] = best[at - 1];
        best[at] = &s->row[i];
        if (n < PAGE_ROWS)
            n++;
        else
            ret->more = true;
    }
    for (; ret->rows_count < n; ret->rows_count++) {
        sluice_v1_Refused *to = &ret->rows[ret->rows_count];

        *to = *best[ret->rows_count];
        if (!f->with_bytes)
            memset(&to->first, 0, sizeof to->first);
    }
    pthread_mutex_unlock(&s->lock);
}
