/*
 * send_pending.h - a batch that send_tcp.c has sent, and that waits for its receipt.
 */
#ifndef SLUICE_CLI_SEND_PENDING_H
#define SLUICE_CLI_SEND_PENDING_H

#include <sys/queue.h>

#include "cli/send/send.h"
#include "trades/trade_check.h"

/* A batch whose trades the log may have under other ids. Only the unknown ones are sent. */
struct checked {
    uint64_t due_ns; /* trade_check.due_ns at the batch's last check, or UINT64_MAX */
    bool is_back;    /* the batch came back unstored, and needs a new check; under the mutex */
    struct {
        struct trade_verdict known; /* the event is sent only if this is TRADE_NEW */
        const void *data;           /* a copy of the event, stored after this array */
        size_t bytes;
    } event[];
};

/* The data that a receipt needs about its batch. */
struct pending {
    uint64_t due_ns;
    uint64_t place;   /* of the batch */
    uint64_t ordinal; /* of its first event */
    TAILQ_ENTRY(pending) link;
    struct send_rows *rows;
    struct checked *checked;
    size_t n;
    bool keeps_old_ids;
    /* These two have n elements, which are stored after id[]. */
    uint8_t *source; /* as send_load_sources() numbers them */
    bool *scaled;
    struct {
        uint8_t bytes;
        uint8_t data[SEND_ID_BYTES_MAX];
    } id[]; /* with a receipts file only */
};

#endif
