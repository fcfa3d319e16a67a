/*
 * block_lean.h - a block without what its events say themselves, for the way to the other region.
 *
 *   | block_header | event bytes, as in the block | u32 receive_delta, each | u16 bytes, each |
 *   | u8 session_flags, each |
 *
 * receive_delta is the difference to the event before. Of a descriptor that leaves out key, time,
 * type, symbol and offset, 33 of 40 bytes, of which the key alone would not get any shorter by
 * compressing.
 *
 * Thread:  any; nothing is allocated.
 */
#ifndef SLUICE_CLUSTER_BLOCK_LEAN_H
#define SLUICE_CLUSTER_BLOCK_LEAN_H

#include <stddef.h>
#include <stdint.h>

struct block_desc;
struct block_view;

/* Fills in the parts of an event's descriptor that follow from the event and the cluster's hash
 * key: its key, time, type and symbol. The other parts are not changed. Returns false if no log
 * would contain such an event. With key NULL, the event's key is zero. */
bool block_describe(const uint8_t *key, const uint8_t *event, uint32_t bytes,
                    struct block_desc *ret);

/* Do all descriptors of the block have what block_describe() gives? */
bool block_is_described(const uint8_t *key, const struct block_view *v);

/* Each collector gives a quote without a time that of its own arrival, so only the id can find
 * another one's copy. */
bool block_is_timeless_quote(const struct block_desc *d, const uint8_t *event);

/* ret has room for payload_bytes; payload and ret are aligned to 8. Returns
 * the bytes, fewer than payload_bytes, or 0: this is no block, or its descriptors say something
 * else than its events. */
uint32_t block_lean_put(const uint8_t *key, const void *payload, uint32_t payload_bytes, void *ret);

/* The block again, exactly payload_bytes; lean and ret are aligned to 8. Returns 0 or -EBADMSG.
 * Whether it is the right one only its CRC can say. */
int block_lean_get(const uint8_t *key, const void *lean, size_t bytes, void *ret,
                   uint32_t payload_bytes);

#endif
