/*
 * saved.c - ties a file to its place in the log, and reads and replaces it.
 */
#include "query/market/saved.h"

#include <sys/stat.h>

#include "base/crypto/encrypted_file.h"
#include "base/file.h"
#include "cluster/disk/packed.h"
#include "query/engine/packs.h"
#include "query/index/state.h"
#include "query/market/market.h"

int saved_anchor(int dir, const char *name, const struct part_list *list, uint64_t last,
                 const struct withdrawn *withdrawn, uint8_t ret[SHA256_BYTES])
{
    const size_t at = parts_search(list, last);
    const struct part *part = at < list->n ? list->at[at] : NULL;
    struct part_list segments = { 0 };
    uint64_t facts[5] = { last, [4] = crc32c(0, name, strlen(name)) + withdrawn_digest(withdrawn) };
    int e = -EILSEQ;

    if (part != NULL && part->form == PART_SEGMENTS &&
        packs_list(dir, part, last, last, &segments, NULL) == 0 && segments.n == 1)
        part = segments.at[0];
    if (part != NULL && part->next - 1 == last && !part->is_cut && part->form != PART_UNKNOWN) {
        facts[1] = part->record_time_ns;
        facts[2] = state_index_origin(dir, &part->segment);
        for (size_t i = 0; i <= at; i++)
            facts[3] += part_hole(list->at[i]) != NULL ? list->at[i]->next : 0;
        sha256(ret, part->digest, SHA256_BYTES, facts, sizeof facts);
        e = 0;
    }
    parts_put(&segments);
    return e;
}

static uint32_t crc_of(const struct buffer *file)
{
    const size_t from = offsetof(struct saved_head, last);

    return crc32c(0, file->data + from, file->bytes - from);
}

bool saved_get(struct wire *w, uint64_t *ret, size_t n)
{
    while (n > 0 && wire_varint(w, ret++))
        n--;
    return n == 0;
}

void saved_put(struct buffer *b, const uint64_t *number, size_t n)
{
    for (size_t i = 0; i < n; i++)
        buffer_put_varint(b, number[i]);
}

int saved_peek(struct parts *p, const char *name, struct saved_head *ret)
{
    return file_load(parts_dir(p), name, ret, sizeof *ret) == sizeof *ret ? 0 : -EILSEQ;
}

static int read_file(int dir, const char *name, struct buffer *file, struct saved_head *ret)
{
    const int fd = openat(dir, name, O_RDONLY | O_CLOEXEC | O_NOFOLLOW);
    struct stat st;
    int e = -EILSEQ;

    if (fd < 0)
        return -errno;
    if (fstat(fd, &st) == 0 && (size_t)st.st_size >= sizeof *ret &&
        st.st_size <= 2 * MARKET_MEMO_BYTES && buffer_room(file, (size_t)st.st_size) != NULL)
        e = file_read(fd, file->data, file->bytes = (size_t)st.st_size, 0);
    close(fd);
    if (e < 0)
        return e;
    memcpy(ret, file->data, sizeof *ret);
    return ret->magic == SAVED_MAGIC && ret->version == SAVED_VERSION && ret->crc == crc_of(file)
               ? 0
               : -EILSEQ;
}

int saved_read(struct parts *p, const char *name, const struct query *q, struct saved_head *ret,
               struct buffer *plain)
{
    struct keyring *ring = packed_access()->ring;
    char error[KEYRING_ERROR_BYTES];
    struct part_list list = { 0 };
    uint8_t anchor[SHA256_BYTES];
    struct buffer file = { 0 };
    int e = read_file(parts_dir(p), name, &file, ret) ?: parts_get(p, q->last, &list);

    e = e ?: saved_anchor(parts_dir(p), name, &list, ret->last, query_withdrawn(q), anchor);
    if (e == 0 && memcmp(anchor, ret->anchor, sizeof anchor) != 0)
        e = -EILSEQ;
    if (e == 0) {
        const uint8_t *body = file.data + sizeof *ret;
        const size_t bytes = file.bytes - sizeof *ret;
        const struct byte_source from = byte_source_memory(body, bytes, name);
        const struct byte_sink to = byte_sink_memory(plain);

        if (ring != NULL || encrypted_file_is(body, bytes))
            e = encrypted_file_read(ring, name, &from, &to, error);
        else
            buffer_put(plain, body, bytes);
    }
    parts_put(&list);
    buffer_fini(&file);
    return e ?: plain->failed ? -ENOMEM : 0;
}

int saved_write(int dir, const char *name, struct saved_head *head, const struct buffer *plain)
{
    const struct byte_source from = byte_source_memory(plain->data, plain->bytes, name);
    struct keyring *ring = packed_access()->ring;
    struct buffer encrypted = { 0 }, file = { 0 };
    const struct byte_sink to = byte_sink_memory(&encrypted);
    const struct buffer *body = ring != NULL ? &encrypted : plain;
    char error[KEYRING_ERROR_BYTES];
    int e = ring != NULL ? encrypted_file_write(ring, name, &from, &to, error) : 0;

    head->magic = SAVED_MAGIC;
    head->version = SAVED_VERSION;
    buffer_put(&file, head, sizeof *head);
    if (e == 0)
        buffer_put(&file, body->data, body->bytes);
    e = e ?: plain->failed || file.failed ? -ENOMEM : 0;
    if (e == 0) {
        head->crc = crc_of(&file);
        memcpy(file.data, head, sizeof *head);
        e = file_replace(dir, SAVED_TEMPORARY, name, file.data, file.bytes, false);
    }
    if (e < 0)
        (void)file_remove(dir, SAVED_TEMPORARY);
    buffer_fini(&encrypted);
    buffer_fini(&file);
    return e;
}

int saved_remove(int dir, const char *name)
{
    return file_exists(dir, name) ? file_remove(dir, name) : 0;
}

int saved_parts(struct parts *p, const struct query *q, struct part_list *ret)
{
    parts_follow(p, q->history);
    parts_begin(p, q->expiry->first);
    parts_only_sealed(p, q->last);
    return parts_get(p, q->last, ret);
}
