/*
 * index.c - see index.h: pages, rows, and the lists in them. Every value from the file is checked
 * before it is used.
 */
#include "query/index/index.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "cluster/read/sealed.h"
#include "query/index/format/pack.h"
#include "query/index/totals.h"

#define READS_UNKEPT 16u /* a query that reads no more pages gains nothing by keeping them */

/* The pages of a file that were read last: an even and an odd one of each section. The rows and
 * lists of neighbouring symbols share pages, so a walk over all symbols reads each page once. */
struct index_recent {
    pthread_mutex_t lock;
    uint32_t reads;
    uint32_t at[SECTION_N][2]; /* their numbers in the file; 0: none */
    struct index_page (*page)[2];
};

/* --- opening ---------------------------------------------------------------------------------- */

/* The most rows that a section can hold. */
static uint64_t rows_room(const struct index_header *h, enum index_section s, uint32_t row_bytes)
{
    return (uint64_t)h->section[s].pages * (INDEX_ROOM / row_bytes);
}

static bool header_is_good(const struct index_header *h, uint64_t file_bytes)
{
    const bool is_summary = h->magic == INDEX_SUMMARY_MAGIC;
    uint64_t pages = 1;

    if ((h->magic != INDEX_MAGIC && !is_summary) || h->version < 2 || h->version > INDEX_VERSION ||
        h->pages > INDEX_PAGES_MAX || h->pages * (uint64_t)INDEX_PAGE_BYTES != file_bytes)
        return false;
    for (unsigned s = 0; s < INDEX_SECTIONS_MAX; s++) {
        if (h->section[s].pages == 0)
            continue;
        if (h->section[s].page != pages)
            return false;
        pages += h->section[s].pages;
    }
    return pages == h->pages && h->first > 0 && h->next >= h->first &&
           (is_summary ||
            (h->next - h->first <= rows_room(h, SECTION_RECORDS, sizeof(struct index_record)) &&
             h->events <= rows_room(h, SECTION_SCORES, 1))) &&
           h->kinds <= rows_room(h, SECTION_KINDS, sizeof(struct index_kind)) &&
           h->symbols + 2ull <= rows_room(h, SECTION_SYMBOLS, sizeof(struct index_symbol_row)) &&
           h->time_min <= h->time_max;
}

static int take_header(struct index *x, const struct index_page *p, uint64_t file_bytes)
{
    size_t bytes = sizeof x->header;

    memcpy(&x->header, p->data, sizeof x->header);
    if (x->header.version == 2) {
        bytes = offsetof(struct index_header, risk_origin);
        x->header.risk_origin = 0;
    }
    x->seed = index_seed(x->header.digest);
    if (p->used != bytes || p->crc != index_page_crc(p, x->seed, 0))
        return -EILSEQ;
    return header_is_good(&x->header, file_bytes) ? 0 : -EILSEQ;
}

static int open_file(struct index *x, int dir, uint64_t epoch, uint64_t first)
{
    char name[SEALED_NAME_BYTES];
    struct index_page page;
    struct stat st;
    int e;

    sealed_index_name(epoch, first, name);
    x->file = openat(dir, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    if (x->file < 0 || fstat(x->file, &st) < 0)
        return -errno;
    e = S_ISREG(st.st_mode) ? file_read(x->file, &page, sizeof page, 0) : -EILSEQ;
    if (e == 0)
        e = take_header(x, &page, (uint64_t)st.st_size);
    if (e == 0 &&
        (x->header.magic != INDEX_MAGIC || x->header.epoch != epoch || x->header.first != first))
        e = -EILSEQ;
    return e == -EIO ? -EILSEQ : e;
}

int index_open(struct index **ret, int dir, uint64_t epoch, uint64_t first)
{
    struct index *x = calloc(1, sizeof *x);
    int e;

    if (x == NULL)
        return -ENOMEM;
    e = open_file(x, dir, epoch, first);
    if (e == 0 && (x->recent = malloc(sizeof *x->recent)) == NULL)
        e = -ENOMEM;
    if (e == 0)
        *x->recent = (struct index_recent){ .lock = PTHREAD_MUTEX_INITIALIZER };
    if (e < 0) {
        index_close(x);
        return e;
    }
    *ret = x;
    return 0;
}

static bool page_is_good(const struct index_page *p, uint32_t seed, uint32_t number)
{
    return p->used <= INDEX_ROOM && p->crc == index_page_crc(p, seed, number);
}

int index_take_built(struct index **ret, void *image, size_t bytes)
{
    struct index *x = calloc(1, sizeof *x);
    int e = x == NULL ? -ENOMEM : bytes < INDEX_PAGE_BYTES ? -EILSEQ : 0;

    if (e == 0) {
        x->file = -1;
        e = take_header(x, image, bytes);
    }
    if (e < 0) {
        free(image);
        free(x);
        return e;
    }
    x->image = image;
    *ret = x;
    return 0;
}

int index_take(struct index **ret, void *image, size_t bytes)
{
    struct index *x = NULL;
    int e = index_take_built(&x, image, bytes);

    for (uint32_t i = 0; e == 0 && i < x->header.pages; i++)
        e = page_is_good(&x->image[i], x->seed, i) ? 0 : -EILSEQ;
    if (e == 0)
        *ret = x;
    else
        index_close(x);
    return e;
}

void index_close(struct index *x)
{
    if (x == NULL)
        return;
    if (x->file >= 0)
        close(x->file);
    free((void *)x->image);
    free(x->totals);
    if (x->recent != NULL)
        free(x->recent->page);
    free(x->recent);
    free(x);
}

/* --- pages and rows --------------------------------------------------------------------------- */

static int read_page(const struct index *x, uint32_t at, struct index_page *ret)
{
    const int e = file_read(x->file, ret, sizeof *ret, at * (uint64_t)INDEX_PAGE_BYTES);

    return e == -EIO || (e == 0 && !page_is_good(ret, x->seed, at)) ? -EILSEQ : e;
}

static int read_recent_page(const struct index *x, enum index_section s, uint32_t at,
                            struct index_page *ret)
{
    struct index_recent *r = x->recent;
    int e = 0;

    assert(at > 0 && s < SECTION_N);
    pthread_mutex_lock(&r->lock);
    if (r->at[s][at % 2] == at) {
        *ret = r->page[s][at % 2];
    } else if ((e = read_page(x, at, ret)) == 0) {
        if (r->page == NULL && ++r->reads > READS_UNKEPT)
            r->page = malloc(SECTION_N * sizeof *r->page);
        if (r->page != NULL) {
            r->page[s][at % 2] = *ret;
            r->at[s][at % 2] = at;
        }
    }
    pthread_mutex_unlock(&r->lock);
    return e;
}

/* Page `number` of a section. */
static int get_page(const struct index *x, enum index_section s, uint64_t number,
                    struct index_page *buf, const struct index_page **ret)
{
    const uint32_t at = x->header.section[s].page + (uint32_t)number;

    if (number >= x->header.section[s].pages)
        return -EILSEQ;
    *ret = x->image != NULL ? x->image + at : buf;
    return x->image != NULL ? 0
           : s < SECTION_N  ? read_recent_page(x, s, at, buf)
                            : read_page(x, at, buf);
}

int index_check(const struct index *x)
{
    struct index_page page;
    int e = 0;

    for (uint32_t at = 1; e == 0 && x->file >= 0 && at < x->header.pages; at++)
        e = read_page(x, at, &page);
    return e;
}

/* The same for pages that are often asked for several times in a row. */
static int get_page_next(const struct index *x, enum index_section s, uint32_t number,
                         struct index_cache *cache, const struct index_page **ret)
{
    int e;

    *ret = &cache->page;
    if (x->image == NULL && cache->number == number + 1)
        return 0;
    e = get_page(x, s, number, &cache->page, ret);
    cache->number = e == 0 ? number + 1 : 0;
    return e;
}

int index_get_row_next(const struct index *x, struct index_cache *cache, enum index_section s,
                       uint32_t number, uint32_t bytes, void *ret)
{
    uint32_t rows = INDEX_ROOM / bytes, page = number / rows, at = number % rows;
    const struct index_page *p;
    int e = get_page_next(x, s, page, cache, &p);

    if (e == 0 && (at + 1) * bytes > p->used)
        e = -EILSEQ;
    if (e == 0)
        memcpy(ret, p->data + at * bytes, bytes);
    return e;
}

int index_get_record_next(const struct index *x, struct index_cache *cache, uint32_t number,
                          struct index_record *ret)
{
    assert(number < x->header.next - x->header.first);
    return index_get_row_next(x, cache, SECTION_RECORDS, number, sizeof *ret, ret);
}

int index_get_record(const struct index *x, uint32_t number, struct index_record *ret)
{
    struct index_cache cache;

    cache.number = 0;
    return index_get_record_next(x, &cache, number, ret);
}

static int get_kind(const struct index *x, struct index_cache *cache, uint32_t number,
                    struct index_kind *ret)
{
    int e = number < x->header.kinds ? 0 : -EILSEQ;

    if (e == 0 && x->totals != NULL)
        *ret = totals_kinds(x)[number];
    else if (e == 0)
        e = index_get_row_next(x, cache, SECTION_KINDS, number, sizeof *ret, ret);
    return e == 0 && ret->source_bytes > sizeof ret->source ? -EILSEQ : e;
}

int index_get_kind(const struct index *x, uint32_t number, struct index_kind *ret)
{
    return get_kind(x, &(struct index_cache){ .number = 0 }, number, ret);
}

int index_get_kinds(const struct index *x, struct index_kind **ret)
{
    struct index_cache cache = { .number = 0 };
    int e = (*ret = malloc((x->header.kinds + 1ull) * sizeof **ret)) != NULL ? 0 : -ENOMEM;

    for (uint32_t i = 0; e == 0 && i < x->header.kinds; i++)
        e = get_kind(x, &cache, i, &(*ret)[i]);
    return e;
}

bool index_has_traits(const struct index *x)
{
    struct index_kind kind;

    return x->header.kinds == 0 ||
           (index_get_kind(x, 0, &kind) == 0 && (kind.flags & KIND_HAS_TRAITS) != 0);
}

static int get_symbol(const struct index *x, struct index_cache *cache, uint32_t number,
                      struct index_symbol *ret)
{
    const size_t head = sizeof((struct index_symbol_row *)0)->longer.head;
    struct index_symbol_row row;
    char end[sizeof row];
    int e = index_get_row_next(x, cache, SECTION_SYMBOLS, number, sizeof row, &row);

    if (e < 0)
        return e;
    memset(mempcpy(ret->name, row.name, sizeof row.name), 0, sizeof ret->name - sizeof row.name);
    memcpy((char *)ret + offsetof(struct index_symbol, stripes), row.rest, sizeof row.rest);
    if (ret->name_bytes <= sizeof row.name)
        return 0;
    e = index_get_row_next(x, cache, SECTION_SYMBOLS, row.longer.end_row, sizeof end, end);
    if (e == 0)
        memcpy(ret->name + head, end, sizeof ret->name - head);
    return e;
}

int index_get_symbol_next(const struct index *x, struct index_cache *cache, uint32_t number,
                          struct index_symbol *ret)
{
    int e = x->totals != NULL                   ? totals_get_symbol(x, cache, number, ret)
            : number < x->header.symbols + 2ull ? get_symbol(x, cache, number, ret)
                                                : -EILSEQ;

    if (e < 0)
        return e;
    if (x->totals != NULL || x->header.version < 6)
        ret->stripes = UINT64_MAX;
    return ret->name_bytes > sizeof ret->name || ret->price_scale > DECIMAL_SCALE_MAX ||
                   ret->size_scale > DECIMAL_SCALE_MAX
               ? -EILSEQ
               : 0;
}

int index_get_symbol(const struct index *x, uint32_t number, struct index_symbol *ret)
{
    struct index_cache cache;

    cache.number = 0;
    return index_get_symbol_next(x, &cache, number, ret);
}

int index_seek_symbol(const struct index *x, const char name[INDEX_SYMBOL_BYTES], uint32_t *ret)
{
    uint32_t low = 1, high = x->header.symbols + 1;
    struct index_symbol row;
    struct index_cache cache;

    cache.number = 0;
    while (low < high) {
        /* Totals are read from the beginning of a group. */
        const uint32_t group = x->totals != NULL ? TOTALS_GROUP_ROWS : 1;
        const uint32_t middle = MAX(low, (low + (high - low) / 2) / group * group);
        const int e = index_get_symbol_next(x, &cache, middle, &row);

        if (e < 0)
            return e;
        if (memcmp(row.name, name, sizeof row.name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    *ret = low;
    return 0;
}

int index_find_symbol(const struct index *x, const char *name, size_t bytes, uint32_t *ret,
                      struct index_symbol *ret_symbol)
{
    char wanted[INDEX_SYMBOL_BYTES] = { 0 };
    struct index_symbol row;
    uint32_t number = 0;

    if (bytes > sizeof wanted)
        return 0;
    memcpy(wanted, name, bytes);
    int e = index_seek_symbol(x, wanted, &number);

    for (; e == 0 && number <= x->header.symbols; number++) { /* a name may end with zeros */
        if ((e = index_get_symbol(x, number, &row)) < 0 ||
            memcmp(row.name, wanted, sizeof wanted) != 0)
            break;
        if (row.name_bytes == bytes) {
            *ret = number;
            *ret_symbol = row;
            return 1;
        }
    }
    return e;
}

/* --- scores ----------------------------------------------------------------------------------- */

int index_get_scores(const struct index *x, struct index_cache *cache, uint32_t event, uint32_t n,
                     uint8_t *ret)
{
    while (n > 0) {
        uint32_t at = event % INDEX_ROOM, part = INDEX_ROOM - at < n ? INDEX_ROOM - at : n;
        const struct index_page *p;
        int e = get_page_next(x, SECTION_SCORES, event / INDEX_ROOM, cache, &p);

        if (e == 0 && at + part > p->used)
            e = -EILSEQ;
        if (e < 0)
            return e;
        memcpy(ret, p->data + at, part);
        ret += part;
        event += part;
        n -= part;
    }
    return 0;
}

int index_get_state(const struct index *x, uint8_t **ret, size_t *ret_bytes)
{
    uint32_t pages = x->header.section[SECTION_STATE].pages;
    uint8_t *data = pages > 0 ? malloc((size_t)pages * INDEX_ROOM) : NULL;
    size_t bytes = 0;

    if (pages == 0)
        return -ENOENT;
    if (data == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; i < pages; i++) {
        const struct index_page *p;
        struct index_page buf;
        int e = get_page(x, SECTION_STATE, i, &buf, &p);

        if (e < 0) {
            free(data);
            return e;
        }
        memcpy(data + bytes, p->data, p->used);
        bytes += p->used;
    }
    *ret = data;
    *ret_bytes = bytes;
    return 0;
}

/* --- counts and bars -------------------------------------------------------------------------- */

static uint64_t page_of(uint64_t place) { return place / INDEX_PAGE_BYTES; }
static uint32_t offset_of(uint64_t place) { return (uint32_t)(place % INDEX_PAGE_BYTES); }

int index_list_move(struct index_list *l, uint32_t symbol)
{
    struct index_symbol row, next;

    if (l->index->totals != NULL)
        return totals_list_open(l, symbol);
    l->at = l->end = l->minute = 0;
    l->bar = (struct index_bar){ 0 };
    const int e = index_get_symbol_next(l->index, &l->rows, symbol, &row)
                      ?: index_get_symbol_next(l->index, &l->rows, symbol + 1, &next);

    if (e < 0)
        return e;
    const uint64_t begin = l->section == SECTION_COUNTS ? row.counts_at : row.bars_at;
    const uint64_t end = l->section == SECTION_COUNTS ? next.counts_at : next.bars_at;

    /* The first entry of a list may have begun a page behind the place that its row has. */
    if (begin > end || page_of(end) >= INDEX_PAGES_MAX || offset_of(begin) > INDEX_ROOM ||
        offset_of(end) > INDEX_ROOM)
        return -EILSEQ;
    l->at = begin;
    l->end = end;
    l->price_scale = row.price_scale;
    l->size_scale = row.size_scale;
    return 0;
}

static int list_open(struct index_list *l, const struct index *x, uint32_t symbol,
                     enum index_section s)
{
    l->index = x;
    l->section = s;
    l->page_number = l->rows.number = 0;
    return index_list_move(l, symbol);
}

/* Moves to the page with the next entry. Returns 1, 0 at the end, or an error. */
static int list_page(struct index_list *l)
{
    int e;

    while (l->at < l->end) {
        if (l->page_number != page_of(l->at) + 1) {
            e = get_page(l->index, l->section, page_of(l->at), &l->buf, &l->page);
            l->page_number = e == 0 ? page_of(l->at) + 1 : 0;
            if (e < 0)
                return e;
        }
        if (offset_of(l->at) < l->page->used)
            return 1;
        l->at = (page_of(l->at) + 1) * INDEX_PAGE_BYTES;
        l->minute = 0;
        l->bar = (struct index_bar){ 0 };
    }
    return 0;
}

static struct wire list_entry(const struct index_list *l)
{
    return (struct wire){ l->page->data + offset_of(l->at), l->page->data + l->page->used };
}

/* Sets the cursor to where w has stopped reading. */
static int list_taken(struct index_list *l, const struct wire *w)
{
    l->at = page_of(l->at) * INDEX_PAGE_BYTES + (uint64_t)(w->at - l->page->data);
    return 1;
}

int index_counts_open(struct index_list *l, const struct index *x, uint32_t symbol)
{
    return list_open(l, x, symbol, SECTION_COUNTS);
}

int index_counts_next(struct index_list *l, struct index_count *ret)
{
    uint64_t minute, kind;
    struct wire w;
    int e;

    if (l->index->totals != NULL)
        return totals_next_count(l, ret);
    e = list_page(l);
    if (e <= 0)
        return e;
    w = list_entry(l);
    if (!wire_varint(&w, &minute) || !wire_varint(&w, &kind) || !wire_varint(&w, &ret->events) ||
        kind >= l->index->header.kinds)
        return -EILSEQ;
    ret->kind = (uint32_t)kind;
    ret->minute = l->minute += minute;
    return list_taken(l, &w);
}

int index_bars_open(struct index_list *l, const struct index *x, uint32_t symbol)
{
    return list_open(l, x, symbol, SECTION_BARS);
}

/* Adds without undefined overflow, because a damaged file may have any numbers. */
static __int128 moved(__int128 price, unsigned __int128 by)
{
    return (__int128)((unsigned __int128)price + by);
}

int index_bars_next(struct index_list *l, const struct index_bar **ret)
{
    unsigned __int128 open, high, low, close, whole;
    uint64_t minute, trades, first, last, part;
    struct wire w;
    uint64_t unit;
    int e;

    if (l->index->totals != NULL)
        return totals_next_bar(l, ret);
    e = list_page(l);
    if (e <= 0)
        return e;
    w = list_entry(l);
    if (!wire_varint(&w, &minute) || !wire_varint(&w, &trades) || !wire_varint(&w, &first) ||
        !wire_varint(&w, &last) || !pack_take_wide(&w, &open) || !pack_take_wide(&w, &high) ||
        !pack_take_wide(&w, &low) || !pack_take_wide(&w, &close) || !pack_take_wide(&w, &whole) ||
        !wire_varint(&w, &part) || part >= decimal_power(l->size_scale))
        return -EILSEQ;
    unit = decimal_power(DECIMAL_SCALE_MAX - l->price_scale);
    l->bar.minute += minute;
    l->bar.trades = trades;
    l->bar.first_ns = l->bar.minute * INDEX_MINUTE_NS + first;
    l->bar.last_ns = l->bar.first_ns + last;
    l->bar.open = moved(l->bar.close, (unsigned __int128)pack_unsign_wide(open) * unit);
    l->bar.high = moved(l->bar.open, high * unit);
    l->bar.low = moved(l->bar.open, -(low * unit));
    l->bar.close = moved(l->bar.open, (unsigned __int128)pack_unsign_wide(close) * unit);
    l->bar.volume.whole = whole;
    l->bar.volume.part = part * decimal_power(DECIMAL_SCALE_MAX - l->size_scale);
    *ret = &l->bar;
    return list_taken(l, &w);
}
