/*
 * stripes.c - reads a segment a second time, and lays the bytes of its stripes over pages.
 */
#include "query/index/stripes.h"

#include <errno.h>
#include <sys/param.h>
#include <sys/uio.h>

#include "query/index/format/pages.h"

#define READ_PAGES 32u

struct appending {
    struct index_header header;
    int file;
    struct file_pace *pace;
    struct stripe_writer *writer;
    struct index_filling filling;
    struct index_stripe row; /* of the stripe that is being filled */
    struct buffer stripe;
    struct pages bytes, rows; /* that are not in the file yet */
};

/* Writes all pages, or those that are full. */
static int write_pages(struct appending *a, enum index_section s, struct pages *p, bool are_all)
{
    const size_t n = p->n - (!are_all && p->at[p->n - 1].used < INDEX_ROOM);
    const uint32_t first = a->header.pages, seed = index_seed(a->header.digest);
    int e;

    if (first + n > INDEX_PAGES_MAX)
        return -EFBIG;
    for (uint32_t i = 0; i < n; i++)
        p->at[i].crc = index_page_crc(&p->at[i], seed, first + i);
    e = file_write_paced(a->pace, a->file, p->at, n * sizeof *p->at, first * sizeof *p->at);
    a->header.section[s].page = first - a->header.section[s].pages;
    a->header.section[s].pages += (uint32_t)n;
    a->header.pages += (uint32_t)n;
    p->n -= n;
    memmove(p->at, p->at + n, p->n * sizeof *p->at);
    return e;
}

static int end_stripe(struct appending *a)
{
    struct index_stripe *row = &a->row;
    struct stripe_extent x;
    int e;

    a->stripe.bytes = 0;
    if ((e = stripe_writer_end(a->writer, &a->stripe, &x)) < 0)
        return e;
    row->bytes = x.bytes;
    row->directory_bytes = x.directory_bytes;
    row->crc = crc32c(0, a->stripe.data + x.bytes - x.directory_bytes, x.directory_bytes);
    e = pages_row(&a->rows, row, sizeof *row) ?: pages_bytes(&a->bytes, a->stripe.data, x.bytes);
    *row = (struct index_stripe){ .first = row->next,
                                  .offset = row->offset + x.bytes,
                                  .time_min = UINT64_MAX };
    return e ?: write_pages(a, SECTION_STRIPES, &a->bytes, row->first == a->header.next);
}

static int add_record(struct appending *a, const struct log_record *r, const void *payload)
{
    struct index_stripe *row = &a->row;
    struct block_view v;
    const int e = stripe_writer_add(a->writer, r, payload, NULL);
    uint32_t events = 0;

    row->next = r->index + 1;
    if (r->type == LOG_EVENTS && block_view(&v, payload, r->payload_bytes) == 0) {
        for (const struct block_desc *d = v.desc; d < v.desc + v.header->events; d++) {
            row->time_min = MIN(row->time_min, d->timestamp_ns);
            row->time_max = MAX(row->time_max, d->timestamp_ns);
        }
        events = v.header->events;
    }
    row->events += events;
    const bool is_full = index_fill(&a->filling, events, r->payload_bytes);

    return e == 0 && (is_full || row->next == a->header.next) ? end_stripe(a) : e;
}

static int write_header(const struct appending *a)
{
    struct index_page page = { .used = sizeof a->header };

    memcpy(page.data, &a->header, sizeof a->header);
    page.crc = index_page_crc(&page, index_seed(a->header.digest), 0);
    return file_write(a->file, &page, sizeof page, 0);
}

int index_append_stripes(int dir, const struct sealed_segment *s, struct index_header header,
                         int file, struct file_pace *pace)
{
    struct appending a = { header, file, pace,
                           .row = { .first = header.first, .time_min = UINT64_MAX } };
    struct log_record record;
    struct sealed_walk w;
    const void *payload;
    uint64_t offset;
    int e = sealed_walk_open(&w, dir, s, false) ?: stripe_writer_open(&a.writer);

    assert(!index_has_stripes(&header) && header.events > 0);
    while (e == 0 && (e = sealed_walk_next(&w, &record, &payload, &offset)) == 1)
        e = add_record(&a, &record, payload);
    if (e == 0 && memcmp(w.digest, header.digest, sizeof header.digest) != 0)
        e = -EILSEQ;
    e = e ?: write_pages(&a, SECTION_STRIPE_ROWS, &a.rows, true) ?: write_header(&a);
    sealed_walk_close(&w);
    stripe_writer_close(a.writer);
    buffer_fini(&a.stripe);
    pages_fini(&a.bytes);
    pages_fini(&a.rows);
    return e;
}

struct index_header index_without_stripes(struct index_header header)
{
    for (enum index_section s = SECTION_STRIPES; s <= SECTION_STRIPE_ROWS; s++) {
        header.pages -= header.section[s].pages;
        header.section[s].page = header.section[s].pages = 0;
    }
    return header;
}

/* --- reading ---------------------------------------------------------------------------------- */

int index_get_stripe(const struct index *x, struct index_cache *cache, uint32_t number,
                     struct index_stripe *ret)
{
    const uint64_t room = x->header.section[SECTION_STRIPES].pages * (uint64_t)INDEX_ROOM;
    const int e = index_get_row_next(x, cache, SECTION_STRIPE_ROWS, number, sizeof *ret, ret);

    if (e < 0)
        return e;
    return ret->first >= x->header.first && ret->next > ret->first && ret->next <= x->header.next &&
                   ret->offset <= room && ret->bytes <= room - ret->offset
               ? 0
               : -EILSEQ;
}

int index_read_stripe(const struct index *x, uint32_t number, struct buffer *to,
                      struct stripe_extent *ret)
{
    struct index_cache cache = { .number = 0 };
    struct index_stripe row;
    struct index_page *page;
    size_t first, pages;
    int e = index_get_stripe(x, &cache, number, &row);

    assert(x->file >= 0 && to->bytes == 0);
    if (e < 0)
        return e;
    first = x->header.section[SECTION_STRIPES].page + row.offset / INDEX_ROOM;
    pages = howmany(row.offset % INDEX_ROOM + row.bytes, INDEX_ROOM);
    if ((page = buffer_room(to, pages * sizeof *page)) == NULL)
        return -ENOMEM;
    e = file_read(x->file, page, pages * sizeof *page, first * sizeof *page);
    for (size_t i = 0, from = row.offset % INDEX_ROOM; e == 0 && i < pages; i++, from = 0) {
        const size_t bytes = MIN(INDEX_ROOM - from, row.bytes - to->bytes);

        if (page[i].crc != index_page_crc(&page[i], x->seed, (uint32_t)(first + i)))
            return -EILSEQ;
        memmove(to->data + to->bytes, page[i].data + from, bytes);
        to->bytes += bytes;
    }
    if (e == 0)
        *ret = (struct stripe_extent){ row.bytes, row.directory_bytes };
    return e == -EIO ? -EILSEQ : e;
}

/* Leaves out the end of each page. The stripe has its own checksums. */
static int read_stripe(void *arg, void *buf, size_t bytes, uint64_t offset)
{
    const struct index_stripe_source *s = arg;
    uint8_t *to = buf, end[INDEX_PAGE_BYTES - INDEX_ROOM];

    for (offset += s->offset; bytes > 0;) {
        const uint64_t page = s->index->header.section[SECTION_STRIPES].page + offset / INDEX_ROOM;
        const off_t at = (off_t)(page * INDEX_PAGE_BYTES + offset % INDEX_ROOM);
        struct iovec part[2 * READ_PAGES];
        ssize_t all = 0;
        int n = 0;

        for (; bytes > 0 && n < 2 * (int)READ_PAGES; n += 2) {
            const size_t here = MIN(bytes, INDEX_ROOM - offset % INDEX_ROOM);

            part[n] = (struct iovec){ to, here };
            part[n + 1] = (struct iovec){ &end[0], here < bytes ? sizeof end : 0 };
            all += (ssize_t)(here + part[n + 1].iov_len);
            to += here;
            offset += here;
            bytes -= here;
        }
        if (TEMP_FAILURE_RETRY(preadv(s->index->file, part, n, at)) != all)
            return -EILSEQ;
    }
    return 0;
}

void index_stripe_source_init(struct index_stripe_source *s, const struct index *x,
                              const struct index_stripe *stripe)
{
    assert(x->file >= 0);
    *s = (struct index_stripe_source){ { read_stripe, s, stripe->bytes, "index" },
                                       x,
                                       stripe->offset };
}

/* --- verifying -------------------------------------------------------------------------------- */

static int compare_record(struct stripe_reader *r, uint32_t number, struct sealed_walk *w,
                          uint8_t *restored)
{
    struct log_record record, again;
    struct block_view v;
    const void *payload;
    uint64_t offset;
    int e = sealed_walk_next(w, &record, &payload, &offset);

    e = e == 1 ? stripe_restore_record(r, number, NULL, &again, restored) : e ?: -EILSEQ;
    if (e < 0)
        return e;
    if (again.index != record.index || again.term != record.term || again.type != record.type ||
        again.time_ns != record.time_ns || again.payload_bytes != record.payload_bytes)
        return -EILSEQ;
    if (record.type == LOG_EVENTS && block_view(&v, payload, record.payload_bytes) == 0) {
        for (uint32_t i = 0; i < v.header->events; i++)
            ((struct block_desc *)(restored + v.header->desc_offset))[i].key = v.desc[i].key;
    }
    return memcmp(payload, restored, record.payload_bytes) == 0 ? 0 : -EILSEQ;
}

int index_verify_stripes(int dir, const struct sealed_segment *s, const struct index *x)
{
    uint8_t *restored = malloc(LOG_RECORD_BYTES_MAX);
    struct index_cache cache = { .number = 0 };
    struct stripe_reader *reader = NULL;
    struct sealed_walk w;
    int e = sealed_walk_open(&w, dir, s, false) ?: stripe_reader_open(&reader);

    e = e ?: restored != NULL ? 0 : -ENOMEM;
    for (uint32_t n = 0; e == 0 && w.index < x->header.next; n++) {
        struct index_stripe_source from;
        struct stripe *stripe = NULL;
        struct index_stripe row;

        if ((e = index_get_stripe(x, &cache, n, &row)) < 0)
            break;
        index_stripe_source_init(&from, x, &row);
        e = stripe_open(&stripe, &from.source,
                        (struct stripe_extent){ row.bytes, row.directory_bytes });
        e = e ?: stripe_reader_begin(reader, stripe) ?: stripe_load_all(reader, &from.source);
        for (uint32_t i = 0; e == 0 && i < stripe->records; i++)
            e = compare_record(reader, i, &w, restored);
        stripe_close(stripe);
    }
    sealed_walk_close(&w);
    stripe_reader_close(reader);
    free(restored);
    return e;
}
