/*
 * run.c - the format of a run file, and reading it.
 *
 *   0      | header, one page: struct run_header; CRC32C of all before it in the last 4 bytes
 *   4 KiB  | directory: 4096 x 8 bytes; [b] is the number of entries whose lo >> 52 is below b
 *   36 KiB | filter: pages of 4 KiB with info.filter_blocks blocks in all (filter.h)
 *   ...    | pages of 4 KiB:
 *          |   101 entries x 40 bytes (entry.h), in order; the last page is filled with zeros
 *          |   zeros, 32 bytes | seq, 8 | page number, 8 | entries, 4 | CRC32C of all before it, 4
 *
 * All integers are little-endian. The header has the CRC of the directory, and those over the CRCs
 * of the filter's and the entries' pages; MANIFEST has the header's. A page says which run and
 * which page it is, so one that was written to the wrong place is found. The filter precedes the
 * entries because its size is known first, and both are written from front to back (filter.h).
 *
 * Runs without timestamps are refused like damaged ones, and so are rebuilt from the log: those of
 * format 1, and those that were converted from it, whose header has run_times.untimed.
 *
 * To find a key: the directory says which entries share its upper 12 bits, and the next bits say
 * about how far among them it is. The error of that guess is about half the square root of their
 * number; for 100 million keys, half a page.
 */
#include "store/dedupe/run.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "store/dedupe/run_format.h"

#define CURSOR_AHEAD_PAGES   128u
#define CURSOR_AHEAD_ENTRIES 2u
static_assert(CURSOR_AHEAD_PAGES % RUN_CURSOR_PAGES == 0, "reads meet it");

uint64_t run_pages(const struct run *r)
{
    return (r->info.count + RUN_PAGE_ENTRIES - 1) / RUN_PAGE_ENTRIES;
}

uint64_t run_filter_bytes(const struct run *r)
{
    return r->info.filter_blocks / FILTER_PAGE_BLOCKS * FILTER_PAGE_BYTES;
}

uint64_t run_file_bytes(const struct run *r)
{
    return run_pages_offset(r) + run_pages(r) * RUN_PAGE_BYTES;
}

void run_name(char ret[RUN_NAME_BYTES], uint64_t seq, bool temporary)
{
    snprintf(ret, RUN_NAME_BYTES, "%016llx.%s", (unsigned long long)seq, temporary ? "tmp" : "run");
}

/* --- times --------------------------------------------------------------------------------------
 */

void run_times_none(struct run_times *t) { *t = (struct run_times){ .first_ns = UINT64_MAX }; }

void run_times_add(struct run_times *t, uint64_t timestamp_ns)
{
    uint64_t bit = timestamp_ns >> RUN_TIME_SHIFT;

    t->first_ns = timestamp_ns < t->first_ns ? timestamp_ns : t->first_ns;
    t->last_ns = timestamp_ns > t->last_ns ? timestamp_ns : t->last_ns;
    t->bits[bit / 64 % RUN_TIME_WORDS] |= 1ull << bit % 64;
}

/* --- opening ------------------------------------------------------------------------------------
 */

static bool header_is_sound(const struct run_header *h, uint64_t seq)
{
    const struct run_info *i = &h->info;

    if (h->times.untimed > 0)
        return false;
    return h->magic == RUN_MAGIC && h->version == RUN_VERSION && h->zero == 0 &&
           h->crc == crc32c(0, h, RUN_CRC_OFFSET) && i->header_crc == 0 && i->seq == seq &&
           i->count > 0 && i->count <= RUN_COUNT_MAX && i->from <= i->to &&
           i->to <= ENTRY_INDEX_MAX && i->last <= ENTRY_INDEX_MAX && i->filter_blocks > 0 &&
           i->filter_blocks % FILTER_PAGE_BLOCKS == 0 && i->filter_blocks <= RUN_COUNT_MAX;
}

static bool directory_is_sound(const struct run *r)
{
    if (crc32c(0, r->directory, RUN_DIRECTORY_BYTES) != r->info.directory_crc ||
        r->directory[0] != 0)
        return false;
    for (uint32_t b = 0; b < RUN_DIRECTORY; b++)
        if (r->directory[b] > r->directory[b + 1])
            return false;
    return true;
}

int run_open(struct run *r, int dirfd, uint64_t seq)
{
    struct run_header h;
    struct stat st;
    char name[RUN_NAME_BYTES];
    int e;

    run_name(name, seq, false);
    r->fd = openat(dirfd, name, O_RDONLY | O_CLOEXEC);
    if (r->fd < 0)
        return -errno;
    e = fstat(r->fd, &st) < 0 ? -errno : file_read(r->fd, &h, sizeof h, 0);
    if (e < 0)
        goto fail;
    e = -EILSEQ;
    if (!header_is_sound(&h, seq))
        goto fail;
    r->info = h.info;
    r->info.header_crc = h.crc;
    r->times = h.times;
    if ((uint64_t)st.st_size != run_file_bytes(r))
        goto fail;
    e = file_read(r->fd, r->directory, RUN_DIRECTORY_BYTES, RUN_PAGE_BYTES);
    if (e < 0)
        goto fail;
    r->directory[RUN_DIRECTORY] = r->info.count;
    e = -EILSEQ;
    if (!directory_is_sound(r))
        goto fail;
    (void)posix_fadvise(r->fd, 0, 0, POSIX_FADV_RANDOM);
    return 0;
fail:
    run_close(r);
    return e;
}

void run_close(struct run *r)
{
    if (r->fd >= 0)
        close(r->fd);
    r->fd = -1;
}

void run_evict(const struct run *r) { (void)posix_fadvise(r->fd, 0, 0, POSIX_FADV_DONTNEED); }

/* --- the filter ---------------------------------------------------------------------------------
 */

static bool filter_page_is_sound(const struct run *r, const struct filter_page *p, uint64_t number)
{
    return p->crc == crc32c(0, p, RUN_CRC_OFFSET) && p->seq == r->info.seq && p->page == number;
}

int run_read_filter(const struct run *r, void *ret)
{
    uint64_t bytes = run_filter_bytes(r);
    const struct filter_page *p = ret;
    uint32_t crc = 0;
    int e = file_read(r->fd, ret, bytes, RUN_FILTER_OFFSET);

    if (e < 0)
        return e;
    for (uint64_t i = 0; i < bytes / FILTER_PAGE_BYTES; i++) {
        if (!filter_page_is_sound(r, &p[i], i))
            return -EILSEQ;
        crc = crc32c(crc, &p[i].crc, sizeof p[i].crc);
    }
    return crc == r->info.filter_crc ? 0 : -EILSEQ;
}

int run_may_have(const struct run *r, struct key128 key, void *page)
{
    uint64_t block = filter_block(key, r->info.filter_blocks), want = block / FILTER_PAGE_BLOCKS;
    struct filter_bits bits = filter_bits(key);
    const struct filter_page *p = page;
    int e;

    e = file_read(r->fd, page, FILTER_PAGE_BYTES, RUN_FILTER_OFFSET + want * FILTER_PAGE_BYTES);
    if (e < 0)
        return e;
    if (!filter_page_is_sound(r, p, want))
        return -EILSEQ;
    return filter_may_have(p->block[block % FILTER_PAGE_BLOCKS], &bits);
}

/* --- pages --------------------------------------------------------------------------------------
 */

static uint32_t page_entries(const struct run *r, uint64_t page)
{
    uint64_t left = r->info.count - page * RUN_PAGE_ENTRIES;

    return left < RUN_PAGE_ENTRIES ? (uint32_t)left : RUN_PAGE_ENTRIES;
}

static bool page_is_sound(const struct run *r, uint64_t number, const void *page)
{
    const struct run_page *p = page;

    return p->crc == crc32c(0, page, RUN_CRC_OFFSET) && p->seq == r->info.seq &&
           p->page == number && p->count == page_entries(r, number);
}

static uint32_t page_crc(const void *page) { return ((const struct run_page *)page)->crc; }

static struct entry page_entry(const void *page, uint32_t i)
{
    return ((const struct run_page *)page)->entry[i];
}

static uint64_t page_offset(const struct run *r, uint64_t number)
{
    return run_pages_offset(r) + number * RUN_PAGE_BYTES;
}

static int page_read(const struct run *r, uint64_t number, void *page)
{
    int e = file_read(r->fd, page, RUN_PAGE_BYTES, page_offset(r, number));

    if (e < 0)
        return e;
    return page_is_sound(r, number, page) ? 0 : -EILSEQ;
}

/* --- finding ------------------------------------------------------------------------------------
 */

/* The first entry of the page that is not before `want`, which the page has. */
static struct entry page_find(const void *page, uint32_t count, const struct entry *want)
{
    uint32_t low = 0, high = count - 1;

    while (low < high) {
        uint32_t mid = (low + high) / 2;
        struct entry e = page_entry(page, mid);

        if (entry_compare(&e, want) < 0)
            low = mid + 1;
        else
            high = mid;
    }
    return page_entry(page, low);
}

/* Where key would be, judged from entry number `near` that has the key `at`. */
static uint64_t guess_from(const struct run_info *i, struct key128 key, uint64_t near,
                           struct key128 at)
{
    uint64_t step;

    if (key.lo < at.lo) {
        step = entry_scale(at.lo - key.lo, i->count);
        return step > near ? 0 : near - step;
    }
    step = entry_scale(key.lo - at.lo, i->count);
    return near + step < i->count ? near + step : i->count - 1;
}

static uint64_t guess_first(const struct run *r, struct key128 key)
{
    uint64_t b = key.lo >> 52, first = r->directory[b];

    return first + entry_scale(key.lo << 12, r->directory[b + 1] - first);
}

int run_find(const struct run *r, struct key128 key, uint64_t timestamp_ns, void *page,
             struct entry *ret)
{
    const struct entry want = { .key = key, .timestamp_ns = timestamp_ns };
    uint64_t b = key.lo >> 52, first = r->directory[b], end = r->directory[b + 1];
    uint64_t guess = guess_first(r, key), entries = RUN_PAGE_ENTRIES, low, high, at;
    int found = 0, e;

    if (first == end)
        return 0;
    low = first / entries; /* pages low..high may have it */
    high = (end - 1) / entries;
    for (uint32_t tries = 0;; tries++) {
        struct entry head, tail;
        uint32_t count;

        /* Uniform keys are found at once. Halving finds any others. */
        at = tries < 4 ? guess / entries : low + (high - low) / 2;
        at = at < low ? low : at > high ? high : at;
        e = page_read(r, at, page);
        if (e < 0)
            return e;
        count = page_entries(r, at);
        head = page_entry(page, 0);
        tail = page_entry(page, count - 1);
        if (entry_compare(&want, &head) < 0 && at > low) {
            *ret = head; /* unless the page before has one that is closer */
            found = key_equal(&head.key, &key);
            high = at - 1;
            guess = guess_from(&r->info, key, at * entries, head.key);
        } else if (entry_compare(&want, &tail) > 0) {
            if (at == high)
                return found;
            low = at + 1;
            guess = guess_from(&r->info, key, at * entries + count - 1, tail.key);
        } else {
            *ret = page_find(page, count, &want);
            return key_equal(&ret->key, &key);
        }
    }
}

int run_find_held(const struct run *r, struct key128 key, uint64_t first_index, void *page,
                  struct entry *ret)
{
    int found = run_find(r, key, 0, page, ret);

    while (found > 0 && entry_index(ret) < first_index)
        found = ret->timestamp_ns == UINT64_MAX
                    ? 0
                    : run_find(r, key, ret->timestamp_ns + 1, page, ret);
    return found;
}

void run_expect(const struct run *r, struct key128 key, bool filter)
{
    uint64_t block = filter_block(key, r->info.filter_blocks);
    uint64_t at = filter ? RUN_FILTER_OFFSET + block / FILTER_PAGE_BLOCKS * FILTER_PAGE_BYTES
                         : page_offset(r, guess_first(r, key) / RUN_PAGE_ENTRIES);

    (void)posix_fadvise(r->fd, (off_t)at, RUN_PAGE_BYTES, POSIX_FADV_WILLNEED);
}

/* --- walking ------------------------------------------------------------------------------------
 */

int run_cursor_init(struct run_cursor *c, const struct run *r)
{
    assert(r->info.count > 0);
    c->run = r;
    c->ended = false;
    c->page = UINT64_MAX; /* the next page is 0 */
    c->pages_read = 0;
    c->page_at = RUN_CURSOR_PAGES - 1;
    c->at = c->entries = 0;
    c->pages_crc = 0;
    c->entry = (struct entry){ .place = 0 };
    return run_cursor_next(c);
}

static void cursor_expect(const struct run_cursor *c, uint64_t page)
{
    (void)posix_fadvise(c->run->fd, (off_t)page_offset(c->run, page),
                        CURSOR_AHEAD_PAGES * RUN_PAGE_BYTES, POSIX_FADV_WILLNEED);
}

static int cursor_fill(struct run_cursor *c)
{
    uint64_t left = run_pages(c->run) - c->pages_read;
    uint64_t pages = left < RUN_CURSOR_PAGES ? left : RUN_CURSOR_PAGES;
    int e =
        file_read(c->run->fd, c->buf, pages * RUN_PAGE_BYTES, page_offset(c->run, c->pages_read));

    /* Fetches the next pages while these are used. */
    if (c->pages_read == 0)
        cursor_expect(c, 0);
    if (c->pages_read % CURSOR_AHEAD_PAGES == 0)
        cursor_expect(c, c->pages_read + CURSOR_AHEAD_PAGES);
    c->pages_read += pages;
    c->page_at = 0;
    return e;
}

/* The page behind that of the entry. */
static int cursor_page(struct run_cursor *c)
{
    const void *page;
    uint32_t crc;

    if (++c->page == run_pages(c->run)) {
        c->ended = true;
        return 0;
    }
    if (++c->page_at == RUN_CURSOR_PAGES) {
        int e = cursor_fill(c);

        if (e < 0)
            return e;
    }
    page = c->buf + (size_t)c->page_at * RUN_PAGE_BYTES;
    if (!page_is_sound(c->run, c->page, page))
        return -EILSEQ;
    crc = page_crc(page);
    c->pages_crc = crc32c(c->pages_crc, &crc, sizeof crc);
    c->at = 0;
    c->entries = page_entries(c->run, c->page);
    return 0;
}

int run_cursor_next(struct run_cursor *c)
{
    const uint8_t *page;
    struct entry next;

    assert(!c->ended);
    if (++c->at >= c->entries) {
        int e = cursor_page(c);

        if (e < 0 || c->ended)
            return e;
    }
    page = c->buf + (size_t)c->page_at * RUN_PAGE_BYTES;
    /* The buffers of many cursors do not fit the processor's first cache together. */
    __builtin_prefetch(page + (c->at + CURSOR_AHEAD_ENTRIES) * sizeof next);
    next = page_entry(page, c->at);
    if (next.place == 0 || (c->entry.place != 0 && entry_compare(&c->entry, &next) >= 0))
        return -EILSEQ;
    c->entry = next;
    return 0;
}

/* --- verifying ----------------------------------------------------------------------------------
 */

/* Reads the filter page with the block, unless it is the one in `page`. */
static int verify_filter(const struct run *r, struct key128 key, void *page, uint64_t *number)
{
    uint64_t block = filter_block(key, r->info.filter_blocks), want = block / FILTER_PAGE_BLOCKS;
    struct filter_bits bits = filter_bits(key);
    int e;

    if (want != *number) {
        e = file_read(r->fd, page, FILTER_PAGE_BYTES, RUN_FILTER_OFFSET + want * FILTER_PAGE_BYTES);
        if (e < 0)
            return e;
        *number = want;
    }
    return filter_may_have((const uint64_t *)page + block % FILTER_PAGE_BLOCKS * FILTER_WORDS,
                           &bits)
               ? 0
               : -EILSEQ;
}

static int verify_filter_crc(const struct run *r, void *page)
{
    const struct filter_page *p = page;
    uint32_t crc = 0;

    for (uint64_t at = 0; at < run_filter_bytes(r) / FILTER_PAGE_BYTES; at++) {
        int e =
            file_read(r->fd, page, FILTER_PAGE_BYTES, RUN_FILTER_OFFSET + at * FILTER_PAGE_BYTES);

        if (e < 0)
            return e;
        if (!filter_page_is_sound(r, p, at))
            return -EILSEQ;
        crc = crc32c(crc, &p->crc, sizeof p->crc);
    }
    return crc == r->info.filter_crc ? 0 : -EILSEQ;
}

int run_verify(const struct run *r, void *page)
{
    void *filter = (uint8_t *)page + RUN_PAGE_BYTES;
    uint64_t filter_page = UINT64_MAX, last = 0, n = 0;
    struct entry before = { .place = 0 };
    uint32_t crc = 0;
    int e = verify_filter_crc(r, filter);

    for (uint64_t at = 0; e == 0 && at < run_pages(r); at++) {
        uint32_t of_page;

        e = page_read(r, at, page);
        if (e < 0)
            return e;
        of_page = page_crc(page);
        crc = crc32c(crc, &of_page, sizeof of_page);
        for (uint32_t i = 0; e == 0 && i < page_entries(r, at); i++, n++) {
            struct entry x = page_entry(page, i);
            uint64_t b = x.key.lo >> 52;

            if ((n > 0 && entry_compare(&before, &x) >= 0) || x.place == 0 || n < r->directory[b] ||
                n >= r->directory[b + 1] || !run_times_may_have(&r->times, x.timestamp_ns))
                return -EILSEQ;
            before = x;
            last = entry_index(&x) > last ? entry_index(&x) : last;
            e = verify_filter(r, x.key, filter, &filter_page);
        }
    }
    if (e < 0)
        return e;
    return crc == r->info.pages_crc && last == r->info.last ? 0 : -EILSEQ;
}
