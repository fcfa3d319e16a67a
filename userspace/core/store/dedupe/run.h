/*
 * run.h - one run file of the dedupe index: entries in order, with a filter. The format is drawn in
 * run.c.
 *
 * A run is written once (run_writer), under a temporary name, and never changed after. Everything
 * in it is under a CRC32C: header and directory are checked when it is opened, every page of the
 * filter and of entries when it is read.
 *
 * Thread:  a struct run is not changed while it is open, so any thread may search it. Its last
 *          members are an exception: see there. Writers and cursors have one owner.
 * Memory:  the caller's; nothing here allocates.
 * Errors:  -EILSEQ: the file is not what was written. Other negative errnos are the disk's.
 */
#ifndef SLUICE_STORE_DEDUPE_RUN_H
#define SLUICE_STORE_DEDUPE_RUN_H

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "base/file.h"
#include "store/dedupe/entry.h"
#include "store/dedupe/filter.h"

#define RUN_PAGE_BYTES   4096u
#define RUN_DIRECTORY    4096u
#define RUN_NAME_BYTES   24u
#define RUN_WRITER_PAGES 32u
#define RUN_FILTER_PAGES 8u /* in a writer */
#define RUN_CURSOR_PAGES 4u
#define RUN_TIME_SHIFT   38u /* a bit of run_times covers 2^38 ns: 4.6 minutes */
#define RUN_TIME_WORDS   256u

struct run_info {
    uint64_t log_id;   /* whose keys these are */
    uint64_t seq;      /* names the file; never used again */
    uint64_t from, to; /* with all runs up to from, covers the log up to to */
    uint64_t last;     /* the highest index of an entry */
    uint64_t count;    /* entries */
    uint64_t filter_blocks;
    uint32_t filter_crc, directory_crc;
    uint32_t pages_crc;  /* over the CRCs of the pages; filter_crc likewise */
    uint32_t header_crc; /* depends on all of the above, so it stands for the file */
};

/* The times of its events. A bit stands for 4.6 minutes out of every 52 days. */
struct run_times {
    uint64_t first_ns, last_ns; /* first above last: there are none */
    uint64_t untimed;           /* always 0 in a sound run: see run.c */
    uint64_t bits[RUN_TIME_WORDS];
};

struct run {
    struct run_info info;
    struct run_times times;
    int fd; /* -1 when closed */
    /* directory[b]: number of entries whose lo has its upper 12 bits below b. */
    uint64_t directory[RUN_DIRECTORY + 1];

    /* runs.c: */
    unsigned holders;
    bool joined;              /* MANIFEST_JOINED */
    bool busy;                /* it is being merged, or written anew */
    uint64_t waits_until_ns;  /* for more runs to be merged with; monotonic; 0: it does not */
    uint64_t *_Atomic filter; /* in memory; NULL: it is not */
};

uint64_t run_pages(const struct run *r);
uint64_t run_filter_bytes(const struct run *r);
uint64_t run_file_bytes(const struct run *r);

void run_name(char ret[RUN_NAME_BYTES], uint64_t seq, bool temporary);

/* Opens `<seq>.run` and checks its header, directory and size. -ENOENT when there is none. */
int run_open(struct run *r, int dirfd, uint64_t seq);
void run_close(struct run *r);
/* Drops the file from the page cache. It can still be read. */
void run_evict(const struct run *r);

void run_times_none(struct run_times *t);
void run_times_add(struct run_times *t, uint64_t timestamp_ns);
/* Can an event of that time be among them? */
static inline bool run_times_may_have(const struct run_times *t, uint64_t timestamp_ns)
{
    uint64_t bit = timestamp_ns >> RUN_TIME_SHIFT;

    return timestamp_ns >= t->first_ns && timestamp_ns <= t->last_ns &&
           (t->bits[bit / 64 % RUN_TIME_WORDS] >> bit % 64 & 1) != 0;
}

/* Reads the filter into ret, which has run_filter_bytes() bytes, and checks it. */
int run_read_filter(const struct run *r, void *ret);
static inline const uint64_t *run_filter_at(const struct run *r, const uint64_t *filter,
                                            struct key128 key)
{
    uint64_t block = filter_block(key, r->info.filter_blocks);

    block += block / FILTER_PAGE_BLOCKS; /* the ends of the pages are as long as a block */
    return filter + block * FILTER_WORDS;
}
/* Asks the filter in the file. page: room for one page. Returns 1, 0 or a negative errno. */
int run_may_have(const struct run *r, struct key128 key, void *page);

/* Reads the whole file, and checks the pages, their order, directory and filter. page: room for two
 * pages. */
int run_verify(const struct run *r, void *page);

/* Finds the entry of that key with the lowest timestamp that is not below the given one, usually
 * with one or two page reads. page: room for one page. Returns 1 and the entry, 0, or a negative
 * errno. */
int run_find(const struct run *r, struct key128 key, uint64_t timestamp_ns, void *page,
             struct entry *ret);
/* The same for the lowest timestamp among the entries that have an index from first_index on. */
int run_find_held(const struct run *r, struct key128 key, uint64_t first_index, void *page,
                  struct entry *ret);
/* Makes the system fetch the pages that run_may_have() and run_find() will read, while others are
 * read. */
void run_expect(const struct run *r, struct key128 key, bool filter);

/* Walks a run in order. */
struct run_cursor {
    const struct run *run;
    bool ended;
    struct entry entry;        /* unless it has ended */
    uint64_t page, pages_read; /* of the entry; read so far */
    uint32_t at, entries;      /* within the page, and of it */
    uint32_t page_at;          /* within buf */
    uint32_t pages_crc;
    alignas(64) uint8_t buf[RUN_CURSOR_PAGES * RUN_PAGE_BYTES];
};
int run_cursor_init(struct run_cursor *c, const struct run *r);
int run_cursor_next(struct run_cursor *c);

struct run_writer {
    struct run *run;
    int dirfd, fd;
    uint64_t count_max;
    uint64_t pages_written, filter_written; /* pages */
    uint32_t page_fill, page_at;            /* entries in the page; page in the buffer */
    uint32_t directory_next;
    struct entry before;
    struct file_pace pace;
    alignas(64) uint8_t pages[RUN_WRITER_PAGES * RUN_PAGE_BYTES];
    alignas(64) struct filter_page filter[RUN_FILTER_PAGES];
};

/* Starts `<seq>.tmp` for at most count_max (> 0) entries, with its space allocated; r is the
 * caller's and becomes the open run when run_writer_finish() has returned 0. */
int run_writer_start(struct run_writer *w, struct run *r, int dirfd, uint64_t count_max,
                     const struct run_info *info);
/* Adds an entry above the one before. */
int run_writer_add(struct run_writer *w, const struct entry *e);
/* Makes the file durable under its name. */
[[nodiscard]] int run_writer_finish(struct run_writer *w);
/* Removes what was written, under either name. Safe on a writer that never started. */
void run_writer_abort(struct run_writer *w);

#endif
