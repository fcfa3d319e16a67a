/*
 * saved.h - the files in the log's directory from which answers about the market start. Like an
 * index, each is derived and may be deleted.
 *
 *   | struct saved_head | body, which is an encrypted_file.h if the node has keys |
 *
 * The anchor is a hash of the file's name, the chain's digest and the time at the record `last`,
 * the origin of the risk scores there, and the lost packs. So a file of another log, or from before
 * a cut, is not used. Its reader has to apply retention.
 *
 * Thread:  any may read; one job writes.
 * Memory:  three times the file.
 * Errors:  -EILSEQ: the file is damaged, or not of this log; those of query.h and of the disk.
 */
#ifndef SLUICE_STORE_MARKET_SAVED_H
#define SLUICE_STORE_MARKET_SAVED_H

#include <errno.h>

#include "base/output/buffer.h"
#include "base/protobuf/wire.h"
#include "query/engine/query.h"

#define SAVED_MAGIC     0x5641534543554c53ull /* "SLUCESAV" */
#define SAVED_VERSION   1u
#define SAVED_TEMPORARY "saved.tmp"
#define SAVED_BYTES_FOR_EVENT                                                                      \
    32u /* a file is written again when it takes so few for each new one */

struct saved_head {
    uint64_t magic;
    uint32_t version;
    uint32_t crc;     /* of all after it */
    uint64_t last;    /* ends a segment; the body knows no later record */
    uint64_t records; /* that the table of last events covers; 0 in other files */
    uint8_t anchor[SHA256_BYTES];
};
static_assert(sizeof(struct saved_head) == 64, "stored");

/* Reads the head, and does not check it. */
int saved_peek(struct parts *p, const char *name, struct saved_head *ret);
/* Adds the body to `plain`. The file has to fit the log and the withdrawals that the query sees. */
int saved_read(struct parts *p, const char *name, const struct query *q, struct saved_head *ret,
               struct buffer *plain);

/* The sealed parts for the job, whose query is for the whole committed log. */
int saved_parts(struct parts *p, const struct query *q, struct part_list *ret);
int saved_anchor(int dir, const char *name, const struct part_list *list, uint64_t last,
                 const struct withdrawn *withdrawn, uint8_t ret[SHA256_BYTES]);
[[nodiscard]] int saved_write(int dir, const char *name, struct saved_head *head,
                              const struct buffer *plain);
[[nodiscard]] int saved_remove(int dir, const char *name);

/* n numbers of a body, as varints. */
bool saved_get(struct wire *w, uint64_t *ret, size_t n);
void saved_put(struct buffer *b, const uint64_t *number, size_t n);

#endif
