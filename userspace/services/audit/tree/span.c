/*
 * span.c - see span.h.
 */
#include "audit/tree/span.h"

#include <errno.h>
#include <inttypes.h>
#include <string.h>

#include "base/text.h"

#define VERSION 1u

struct head {
    uint32_t version, crc, frontier_bytes, tiles, edges, zero;
};
static_assert(sizeof(struct head) == 24, "stored");
static_assert(SPAN_TILES_MAX * (TILE_LEAVES + 1) * sizeof(struct edge) < SPAN_BYTES_MAX,
              "any fits");

static uint32_t crc_of(const void *data, size_t bytes)
{
    const size_t from = offsetof(struct head, frontier_bytes);

    return crc32c(0, (const uint8_t *)data + from, bytes - from);
}

/* With the root itself and a checkpoint of one more event, anybody could test a guess of that. */
void span_name(const struct frontier *f, char ret[SPAN_NAME_BYTES])
{
    struct frontier full = *f;
    struct merkle_hash root, hash;
    char hex[33] = "";

    full.size -= full.size % TILE_LEAVES;
    root = frontier_root(&full);
    sha256(hash.bytes, SPAN_FOLDER, strlen(SPAN_FOLDER), &root, sizeof root);
    text_hex_put(hex, hash.bytes, 16);
    snprintf(ret, SPAN_NAME_BYTES, SPAN_FOLDER "%020" PRIu64 "-%s.tiles", full.size / TILE_LEAVES,
             hex);
}

int span_encode(const struct tiles *t, const struct frontier *from, uint64_t end,
                struct buffer *ret)
{
    const struct byte_sink to = byte_sink_memory(ret);
    const uint64_t first = from->size / TILE_LEAVES;
    struct frontier bare = *from;
    uint8_t frontier[FRONTIER_BYTES_MAX];
    struct head h = { VERSION, .tiles = (uint32_t)(end - first) };
    struct edge edge;
    int e;

    assert(ret->bytes == 0 && from->size % TILE_LEAVES == 0 && first < end &&
           h.tiles <= SPAN_TILES_MAX);
    bare.first = 1;
    bare.index = 0;
    h.frontier_bytes = (uint32_t)frontier_encode(&bare, frontier);
    e = to.write(to.arg, &h, sizeof h, 0)
            ?: to.write(to.arg, frontier, h.frontier_bytes, ret->bytes);
    for (uint64_t tile = first; e == 0 && tile < end; tile++) {
        struct ingestion_id last = { 0 };
        struct span_row row;

        e = tiles_get(t, TILE_LEVEL, tile, &row.hash, &last);
        row.place = last.index << 16 | last.slot;
        row.epoch = last.epoch;
        e = e ?: to.write(to.arg, &row, sizeof row, ret->bytes);
    }
    for (uint64_t at = tiles_find_edge(t, from->size);
         e == 0 && tiles_get_edge(t, &at, &edge) && edge.size < end * TILE_LEAVES;
         at++, h.edges++) {
        edge.crc = 0;
        e = to.write(to.arg, &edge, sizeof edge, ret->bytes);
    }
    if (e < 0)
        return e;
    memcpy(ret->data, &h, sizeof h);
    h.crc = crc_of(ret->data, ret->bytes);
    memcpy(ret->data, &h, sizeof h);
    return 0;
}

struct span_row span_row(const struct span *s, uint32_t i)
{
    struct span_row row;

    assert(i < s->tiles);
    memcpy(&row, s->row + i * sizeof row, sizeof row);
    return row;
}

int span_parse(struct span *ret, const char *name, const void *data, size_t bytes)
{
    const uint8_t *body = (const uint8_t *)data + sizeof(struct head);
    char own[SPAN_NAME_BYTES];
    struct span s;
    struct head h;

    if (bytes < sizeof h)
        return -EBADMSG;
    memcpy(&h, data, sizeof h);
    if (h.version != VERSION || h.tiles == 0 || h.tiles > SPAN_TILES_MAX ||
        bytes != sizeof h + h.frontier_bytes + h.tiles * sizeof(struct span_row) +
                     h.edges * sizeof(struct edge) ||
        h.crc != crc_of(data, bytes) || frontier_decode(&s.from, body, h.frontier_bytes) < 0 ||
        s.from.size % TILE_LEAVES != 0)
        return -EBADMSG;
    s.to = s.from;
    s.tiles = h.tiles;
    s.edges = h.edges;
    s.row = body + h.frontier_bytes;
    s.edge = s.row + h.tiles * sizeof(struct span_row);
    for (uint32_t i = 0; i < s.tiles; i++)
        frontier_append(&s.to, TILE_LEVEL, span_row(&s, i).hash);
    span_name(&s.to, own);
    if (name != NULL && strcmp(name, own) != 0)
        return -EBADMSG;
    *ret = s;
    return 0;
}

bool span_edge(const struct span *s, uint32_t i, struct edge *ret)
{
    struct merkle_hash hash;
    struct span_row row;

    assert(i < s->edges);
    memcpy(ret, s->edge + i * sizeof *ret, sizeof *ret);
    if (ret->known != (2u << TILE_LEVEL) - 1 || ret->size % TILE_LEAVES == 0 ||
        ret->size < s->from.size || ret->size >= s->to.size)
        return false;
    hash = ret->hash[TILE_LEVEL];
    for (unsigned level = 0; level < TILE_LEVEL; level++)
        hash = ret->size >> level & 1 ? merkle_node(&ret->hash[level], &hash)
                                      : merkle_node(&hash, &ret->hash[level]);
    row = span_row(s, (uint32_t)((ret->size - s->from.size) / TILE_LEAVES));
    return merkle_same(&hash, &row.hash);
}
