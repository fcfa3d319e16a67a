/*
 * tiles.c - writes and reads the files of a node's tree.
 */
#include "audit/tree/tiles.h"

#include <string.h>
#include <sys/stat.h>

#include "base/file.h"

#define BASE_MAGIC   0x45525453u /* "STRE" */
#define BASE_VERSION 1u

struct base {
    uint32_t magic, version;
    uint32_t crc; /* of all bytes after it */
    uint32_t named;
    uint64_t origin, witness;
    uint8_t frontier[FRONTIER_BYTES_MAX];
};
#define BASE_HEAD offsetof(struct base, frontier)
static_assert(BASE_HEAD == 32, "stored");

struct row {
    struct merkle_hash hash;
    uint64_t place;
    uint32_t epoch, crc;
};
static_assert(sizeof(struct row) == 48, "stored");

static uint64_t row_of(uint64_t tile) { return 2 * tile - (uint64_t)__builtin_popcountll(tile); }

static uint64_t offset_of(const struct tiles *t, uint64_t row)
{
    assert(row >= t->origin);
    return (row - t->origin) * sizeof(struct row);
}

static uint32_t row_crc(const struct row *r, uint64_t number)
{
    return crc32c(crc32c(0, &number, sizeof number), r, offsetof(struct row, crc));
}

static uint32_t base_crc(const struct base *b, size_t bytes)
{
    const size_t from = offsetof(struct base, named);

    return crc32c(0, (const uint8_t *)b + from, bytes - from);
}

static void load(struct tiles *t, uint64_t file_bytes)
{
    struct base b;
    struct frontier f;
    const ssize_t n = file_load(t->dir, "base", &b, sizeof b);
    uint64_t rows;

    if (n < (ssize_t)BASE_HEAD || b.magic != BASE_MAGIC || b.version != BASE_VERSION ||
        b.crc != base_crc(&b, (size_t)n) ||
        frontier_decode(&f, b.frontier, (size_t)n - BASE_HEAD) < 0 ||
        b.origin > row_of(f.size / TILE_LEAVES))
        return;
    t->base = f;
    t->origin = b.origin;
    t->witness = b.witness;
    t->is_named = b.named != 0;
    rows = b.origin + file_bytes / sizeof(struct row);
    t->end = rows / 2 > tiles_first(t) ? rows / 2 : tiles_first(t);
    while (row_of(t->end + 1) <= rows)
        t->end++;
}

int tiles_open(struct tiles *ret, const char *dir)
{
    struct tiles t = { .dir = -1, .fd = -1, .edges_fd = -1 };
    struct stat st, edges;

    if ((mkdir(dir, 0700) < 0 && errno != EEXIST) ||
        (t.dir = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0 ||
        (t.fd = openat(t.dir, "tiles", O_RDWR | O_CREAT | O_CLOEXEC, 0600)) < 0 ||
        (t.edges_fd = openat(t.dir, "edges", O_RDWR | O_CREAT | O_CLOEXEC, 0600)) < 0 ||
        fstat(t.fd, &st) < 0 || fstat(t.edges_fd, &edges) < 0) {
        const int e = -errno;

        tiles_close(&t);
        return e;
    }
    load(&t, (uint64_t)st.st_size);
    t.edges = (uint64_t)edges.st_size / sizeof(struct edge);
    *ret = t;
    return 0;
}

void tiles_close(struct tiles *t)
{
    if (t->fd >= 0)
        close(t->fd);
    if (t->dir >= 0)
        close(t->dir);
    if (t->edges_fd >= 0)
        close(t->edges_fd);
    t->fd = t->dir = t->edges_fd = -1;
}

static int save_base(struct tiles *t, const struct frontier *f, uint64_t witness, uint64_t origin)
{
    struct base b = { BASE_MAGIC, BASE_VERSION, .named = t->is_named, .origin = origin,
                      .witness = witness };
    const size_t bytes = BASE_HEAD + frontier_encode(f, b.frontier);
    int e;

    b.crc = base_crc(&b, bytes);
    e = file_replace(t->dir, "base.new", "base", &b, bytes, true);
    if (e < 0)
        return e;
    t->base = *f;
    t->witness = witness;
    t->origin = origin;
    return 0;
}

int tiles_begin(struct tiles *t, const struct frontier *base, uint64_t witness)
{
    int e = file_truncate(t->fd, 0) ?: file_sync(t->fd);

    e = e ?: file_truncate(t->edges_fd, 0) ?: file_sync(t->edges_fd);
    t->edges = 0;
    t->base = (struct frontier){ 0 };
    t->is_named = false;
    e = e ?: save_base(t, base, witness, 0);
    t->end = tiles_first(t);
    return e;
}

int tiles_trim(struct tiles *t, const struct frontier *base, uint64_t witness)
{
    assert(base->size / TILE_LEAVES <= t->end && base->size >= t->base.size);
    return file_sync(t->fd) ?: file_sync(t->edges_fd) ?: save_base(t, base, witness, t->origin);
}

int tiles_set_named(struct tiles *t)
{
    int e;

    if (t->is_named)
        return 0;
    t->is_named = true;
    e = save_base(t, &t->base, t->witness, t->origin);
    t->is_named = e == 0;
    return e;
}

/* The sync keeps rows of the old history from coming back among those of the new one. */
int tiles_cut(struct tiles *t, uint64_t end)
{
    const bool drops = end < t->end;
    const int e = file_truncate(t->fd, offset_of(t, row_of(end)));

    assert(end >= tiles_first(t) && end <= t->end);
    if (e < 0)
        return e;
    t->end = end;
    return drops ? file_sync(t->fd) : 0;
}

int tiles_add(struct tiles *t, const struct frontier *f, unsigned level, struct merkle_hash hash,
              const struct ingestion_id *last)
{
    const uint64_t tile = f->size / TILE_LEAVES, first = row_of(tile);
    struct row row[MERKLE_LEVELS],
        r = { hash, last->index << 16 | last->slot, (uint32_t)last->epoch, 0 };
    unsigned rows = 0;
    int e;

    assert(f->size + (1u << level) == (tile + 1) * TILE_LEAVES);
    assert(tile == t->end || tile < tiles_first(t));
    for (;; r.hash = merkle_node(&f->hash[level++], &r.hash)) {
        if (level >= TILE_LEVEL) {
            r.crc = row_crc(&r, first + rows);
            row[rows++] = r;
        }
        if ((f->size >> level & 1) == 0)
            break;
    }
    e = first < t->origin ? 0 : file_write(t->fd, row, rows * sizeof *row, offset_of(t, first));
    t->end += e == 0 && tile == t->end;
    return e;
}

int tiles_get(const struct tiles *t, unsigned level, uint64_t number, struct merkle_hash *ret,
              struct ingestion_id *ret_last)
{
    const uint64_t tile = ((number + 1) << (level - TILE_LEVEL)) - 1;
    const uint64_t at = row_of(tile) + level - TILE_LEVEL;
    struct row r;
    int e;

    assert(level >= TILE_LEVEL && tile < t->end);
    e = at < t->origin ? -EILSEQ : file_read(t->fd, &r, sizeof r, offset_of(t, at));
    if (e == 0 && r.crc != row_crc(&r, at))
        e = -EILSEQ;
    if (e < 0)
        return e == -EILSEQ && tile < tiles_first(t) ? -ENOENT : e;
    *ret = r.hash;
    if (ret_last != NULL)
        *ret_last = (struct ingestion_id){ r.epoch, r.place >> 16, (uint16_t)r.place };
    return 0;
}

/* --- edges ------------------------------------------------------------------------------------ */

static uint32_t edge_crc(const struct edge *e)
{
    return crc32c(1, &e->known, sizeof *e - offsetof(struct edge, known));
}

bool tiles_get_edge(const struct tiles *t, uint64_t *at, struct edge *ret)
{
    for (; *at < t->edges; ++*at) {
        if (file_read(t->edges_fd, ret, sizeof *ret, *at * sizeof *ret) == 0 &&
            ret->crc == edge_crc(ret))
            return true;
    }
    return false;
}

uint64_t tiles_find_edge(const struct tiles *t, uint64_t size)
{
    uint64_t low = 0, high = t->edges;

    while (low < high) {
        const uint64_t middle = low + (high - low) / 2;
        uint64_t at = middle;
        struct edge edge;

        if (tiles_get_edge(t, &at, &edge) && edge.size < size)
            low = at + 1;
        else
            high = middle;
    }
    return low;
}

int tiles_put_edge(struct tiles *t, const struct edge *edge)
{
    const uint64_t place = tiles_find_edge(t, edge->size);
    uint64_t at = place;
    struct edge row;
    int e = 0;

    assert(edge->size % TILE_LEAVES != 0);
    if (!tiles_get_edge(t, &at, &row) || row.size != edge->size) {
        at = place;
        e = at < t->edges ? file_truncate(t->edges_fd, at * sizeof row) : 0;
        t->edges = e == 0 ? at : t->edges;
    }
    row = *edge;
    row.crc = edge_crc(&row);
    e = e ?: file_write(t->edges_fd, &row, sizeof row, at * sizeof row);
    t->edges += e == 0 && at == t->edges;
    return e;
}
