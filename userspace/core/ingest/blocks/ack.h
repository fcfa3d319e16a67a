/*
 * ack.h - answers the requests of a block that came back.
 */
#ifndef SLUICE_INGEST_BLOCKS_ACK_H
#define SLUICE_INGEST_BLOCKS_ACK_H

#include "ingest/blocks/receipt.h"
#include "ingest/core/core.h"
#include "net/frame.h"

/* Scratch memory of ack.c: exceptions by request, and those of one request by position. */
struct ack {
    uint16_t first[BLOCK_REQUESTS_MAX], next[BLOCK_EXCEPTIONS_MAX];
    struct block_exception by_position[BATCH_EVENTS_MAX];
    struct receipt_exception exception[BATCH_EVENTS_MAX];
    struct receipt_assigned assigned[BATCH_EVENTS_MAX];
    char details[RECEIPT_BYTES_MAX + BODY_SENTENCE_BYTES];
};

/* Answers all requests of b, and counts the results of its events. */
void ack_block(struct worker *w, const struct block *b);

#endif
