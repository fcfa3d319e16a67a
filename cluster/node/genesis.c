/*
 * genesis.c - see genesis.h.
 */
#include "cluster/node/genesis.h"

#include <pb_decode.h>

#define GENESIS_INDEX_MAX 64u /* only the first entries of failed terms precede it */

uint64_t genesis_read(struct cluster *c, sluice_v1_Genesis *ret)
{
    struct log_record r = { 0 };
    struct log_reader *reader = NULL;
    const void *payload = NULL;
    pb_istream_t s;
    int e = log_reader_open_on(&reader, c->disk);

    for (uint64_t i = 1; e == 0 && r.type != LOG_GENESIS && i <= GENESIS_INDEX_MAX; i++)
        e = log_reader_get(reader, i, c->read_buf, LOG_RECORD_BYTES_MAX, &r, &payload);
    log_reader_close(reader);
    if (e < 0 || r.type != LOG_GENESIS)
        return 0;
    s = pb_istream_from_buffer(payload, r.payload_bytes);
    return pb_decode_ex(&s, sluice_v1_Genesis_fields, ret, PB_DECODE_NULLTERMINATED) ? r.index : 0;
}
