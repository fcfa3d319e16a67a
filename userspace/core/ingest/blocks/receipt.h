/*
 * receipt.h - encodes a receipt, and sends it to the client that has asked for it.
 */
#ifndef SLUICE_INGEST_BLOCKS_RECEIPT_H
#define SLUICE_INGEST_BLOCKS_RECEIPT_H

#include "ingest/core/core.h"
#include "net/frame.h"

#define RECEIPT_BYTES_BASE  96u /* frame, and a receipt without lists */
#define RECEIPT_BYTES_EVENT 34u /* an exception or an assigned id */
#define RECEIPT_BYTES_MAX   (RECEIPT_BYTES_BASE + BATCH_EVENTS_MAX * RECEIPT_BYTES_EVENT)

/* Encodes it in the form that the client of q wants. Returns the number of bytes, or 0 if not even
 * the counts fit. */
size_t receipt_encode(const struct block_request *q, struct receipt *receipt, uint8_t *to,
                      size_t cap);
/* Sends an encoded receipt to its client, and frees the reserved room. */
void receipt_send(struct worker *w, const struct block_request *q, const uint8_t *receipt,
                  size_t bytes);
/* Sends a receipt instead that refuses the whole request, even if events of it were accepted. */
void receipt_refuse(struct worker *w, const struct block_request *q, unsigned reason);
/* The most bytes of a receipt for n events, with its frame. */
static inline uint32_t receipt_bytes_max(uint32_t n)
{
    return RECEIPT_BYTES_BASE + n * RECEIPT_BYTES_EVENT;
}
/* Notes the receipt's refusals for the operator, except those that the stages have noted. */
void receipt_note(struct worker *w, const struct block_request *q, const struct receipt *r);

#endif
