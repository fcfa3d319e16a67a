/*
 * run_write.c - writing a run file: pages and filter from front to back in two small buffers,
 * directory and header at the end. The format is drawn in run.c.
 */
#include <assert.h>
#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "base/file.h"
#include "store/dedupe/run_format.h"

int run_writer_start(struct run_writer *w, struct run *r, int dirfd, uint64_t count_max,
                     const struct run_info *info)
{
    char name[RUN_NAME_BYTES];
    int e;

    assert(count_max > 0 && count_max <= RUN_COUNT_MAX);
    *w = (struct run_writer){ .run = r, .dirfd = dirfd, .fd = -1, .count_max = count_max };
    r->info = *info;
    r->info.count = count_max;
    r->info.filter_blocks = filter_pages(count_max) * FILTER_PAGE_BLOCKS;
    r->info.filter_crc = r->info.pages_crc = r->info.header_crc = 0;
    r->fd = -1;
    run_times_none(&r->times);
    run_name(name, info->seq, true);
    w->fd = file_create(dirfd, name);
    if (w->fd < 0)
        return w->fd;
    e = file_allocate(w->fd, run_file_bytes(r));
    r->info.count = 0;
    if (e < 0)
        run_writer_abort(w);
    return e;
}

static int flush_pages(struct run_writer *w)
{
    uint64_t offset = run_pages_offset(w->run) + w->pages_written * RUN_PAGE_BYTES;
    int e;

    if (w->page_at == 0)
        return 0;
    e = file_write_paced(&w->pace, w->fd, w->pages, (size_t)w->page_at * RUN_PAGE_BYTES, offset);
    w->pages_written += w->page_at;
    w->page_at = 0;
    return e;
}

static int seal_page(struct run_writer *w)
{
    struct run_page *p = (void *)(w->pages + (size_t)w->page_at * RUN_PAGE_BYTES);
    uint32_t fill = w->page_fill;

    memset(&p->entry[fill], 0, RUN_PAGE_BYTES - fill * sizeof p->entry[0]);
    p->seq = w->run->info.seq;
    p->page = w->pages_written + w->page_at;
    p->count = fill;
    p->crc = crc32c(0, p, RUN_CRC_OFFSET);
    w->run->info.pages_crc = crc32c(w->run->info.pages_crc, &p->crc, sizeof p->crc);
    w->page_fill = 0;
    w->page_at++;
    return w->page_at == RUN_WRITER_PAGES ? flush_pages(w) : 0;
}

/* Writes the filter's pages in the buffer, and uses the buffer for the next ones. */
static int flush_filter(struct run_writer *w)
{
    struct run_info *i = &w->run->info;
    uint64_t left = i->filter_blocks / FILTER_PAGE_BLOCKS - w->filter_written;
    uint64_t pages = left < RUN_FILTER_PAGES ? left : RUN_FILTER_PAGES;
    uint64_t offset = RUN_FILTER_OFFSET + w->filter_written * FILTER_PAGE_BYTES;
    int e;

    for (uint64_t at = 0; at < pages; at++) {
        struct filter_page *p = &w->filter[at];

        p->seq = i->seq;
        p->page = w->filter_written + at;
        p->crc = crc32c(0, p, RUN_CRC_OFFSET);
        i->filter_crc = crc32c(i->filter_crc, &p->crc, sizeof p->crc);
    }
    e = file_write_paced(&w->pace, w->fd, w->filter, pages * FILTER_PAGE_BYTES, offset);
    w->filter_written += pages;
    memset(w->filter, 0, sizeof w->filter);
    return e;
}

int run_writer_add(struct run_writer *w, const struct entry *e)
{
    struct run_info *i = &w->run->info;
    struct run_page *p = (void *)(w->pages + (size_t)w->page_at * RUN_PAGE_BYTES);
    uint64_t block = filter_block(e->key, i->filter_blocks), page = block / FILTER_PAGE_BLOCKS;
    int r;

    assert(i->count < w->count_max && e->place != 0);
    assert(i->count == 0 || entry_compare(&w->before, e) < 0);
    while (page >= w->filter_written + RUN_FILTER_PAGES) {
        r = flush_filter(w);
        if (r < 0)
            return r;
    }
    filter_set(w->filter[page - w->filter_written].block[block % FILTER_PAGE_BLOCKS], e->key);
    while (w->directory_next <= e->key.lo >> 52)
        w->run->directory[w->directory_next++] = i->count;
    p->entry[w->page_fill++] = *e;
    w->before = *e;
    i->count++;
    if (entry_index(e) > i->last)
        i->last = entry_index(e);
    run_times_add(&w->run->times, e->timestamp_ns);
    return w->page_fill == RUN_PAGE_ENTRIES ? seal_page(w) : 0;
}

static int write_header(struct run_writer *w)
{
    struct run *r = w->run;
    struct run_header h = { .magic = RUN_MAGIC, .version = RUN_VERSION };
    int e;

    while (w->directory_next <= RUN_DIRECTORY)
        r->directory[w->directory_next++] = r->info.count;
    r->info.directory_crc = crc32c(0, r->directory, RUN_DIRECTORY_BYTES);
    h.info = r->info;
    h.times = r->times;
    h.crc = crc32c(0, &h, RUN_CRC_OFFSET);
    r->info.header_crc = h.crc;
    e = file_write(w->fd, r->directory, RUN_DIRECTORY_BYTES, RUN_PAGE_BYTES);
    return e < 0 ? e : file_write(w->fd, &h, sizeof h, 0);
}

int run_writer_finish(struct run_writer *w)
{
    struct run *r = w->run;
    char name[RUN_NAME_BYTES], temporary[RUN_NAME_BYTES];
    int e = 0;

    assert(r->info.count > 0);
    if (w->page_fill > 0)
        e = seal_page(w);
    if (e == 0)
        e = flush_pages(w);
    while (e == 0 && w->filter_written < r->info.filter_blocks / FILTER_PAGE_BLOCKS)
        e = flush_filter(w);
    if (e == 0)
        e = write_header(w);
    /* Merging may have found fewer keys than space was allocated for. */
    if (e == 0)
        e = file_truncate(w->fd, run_file_bytes(r));
    if (e == 0)
        e = file_sync(w->fd);
    run_name(name, r->info.seq, false);
    run_name(temporary, r->info.seq, true);
    if (e == 0)
        e = file_rename(w->dirfd, temporary, name);
    if (e == 0)
        e = file_sync_dir(w->dirfd);
    if (e < 0) {
        run_writer_abort(w);
        return e;
    }
    r->fd = w->fd;
    w->fd = -1;
    (void)posix_fadvise(r->fd, 0, 0, POSIX_FADV_RANDOM);
    return 0;
}

void run_writer_abort(struct run_writer *w)
{
    char name[RUN_NAME_BYTES];

    if (w->fd < 0)
        return;
    for (int temporary = 0; temporary < 2; temporary++) {
        run_name(name, w->run->info.seq, temporary);
        (void)file_remove(w->dirfd, name); /* else the next start removes it */
    }
    close(w->fd);
    w->fd = -1;
}
