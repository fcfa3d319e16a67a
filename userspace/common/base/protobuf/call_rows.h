/*
 * call_rows.h - tells a repeated call from new rows that are equal to stored ones, if the rows have
 * no ids (docs/design/coverage.md). A call is a request, a batch of libsluice, or a file.
 *
 * A retry may meet another release, so the ids must never change.
 *
 * Thread:  any.
 * Memory:  the caller's.
 */
#ifndef SLUICE_BASE_PROTOBUF_CALL_ROWS_H
#define SLUICE_BASE_PROTOBUF_CALL_ROWS_H

#include <stddef.h>
#include <stdint.h>

#define CALL_ID_BYTES 16u

struct call_row {
    uint64_t values; /* a digest of all fields but the id and the timestamp */
    uint64_t ns;     /* its own time; 0: it has only that of its arrival */
    uint32_t type;
    bool has_id, has_trade_id;

    /* These are call_ids_make()'s. */
    bool is_named; /* `id` is set */
    uint8_t id[CALL_ID_BYTES];
    uint32_t equal_before, bucket, next;
};

/* Takes any bytes. */
struct call_row call_row_read(const void *event, size_t bytes);
/* Names the rows whose repetition would be no chance, and returns whether there are any. */
bool call_ids_make(struct call_row *row, uint32_t n, uint64_t now_ns, uint32_t generation);

/* Follows the receipts of a call whose ids come from each row's contents. It begins as zeros. */
struct call_repeats {
    uint64_t rows, trades; /* the duplicates that may be new events, and the trades among them */
    bool has_new;          /* the call has stored a row */
    bool is_repeat;        /* other duplicates show that it overlaps an earlier call */
    uint64_t last_ns;      /* of the last row, if that was such a duplicate; else 0 */
    uint64_t trade_ns;     /* the same among the trades alone */
};

/* Takes the next row, which is new. Its type matters only while trade_ns is not 0. */
void call_repeats_add_new(struct call_repeats *r, uint32_t type);
/* Takes the next row, which is a duplicate. has_id says that the id is the user's. */
void call_repeats_add(struct call_repeats *r, const struct call_row *duplicate);

static inline bool call_repeats_are_doubtful(const struct call_repeats *r)
{
    return r->rows > 0 && !r->is_repeat;
}

#endif
