/*
 * event_out.h - an event as readers get it: its stored bytes, and its enrichment appended.
 *
 * The bytes that the producer sent are never decoded or changed. Enrichment (field 15) is made from
 * the block's header, the event's descriptor and the record: where the event is, when it came and
 * when the log took it. Protobuf lets it simply follow the other fields.
 *
 * Thread:  any; no state.
 * Memory:  borrows the block; event_out_write() fills the caller's buffer.
 */
#ifndef SLUICE_STORE_EVENT_OUT_H
#define SLUICE_STORE_EVENT_OUT_H

#include <stdint.h>

#include "base/protobuf/event_vectors.h"
#include "cluster/log/block.h"
#include "cluster/log/log.h"

#define EVENT_OUT_ENRICHMENT_MAX 112u /* encoded, tag and length included */

struct markout;

struct event_out {
    const uint8_t *event;           /* in the block */
    uint64_t time_ns;               /* when it happened */
    uint64_t epoch, index;          /* its place in the log */
    uint64_t record_ns;             /* when the log took it */
    const struct event_out *quote;  /* of a trade, if it was asked for: the one in force, or NULL */
    const struct markout *markouts; /* one for each offset that was asked for (event/markout.h) */
    uint32_t slot;
    uint32_t event_bytes;
    uint32_t enrichment_bytes;
    uint8_t arrival; /* its DESC_ARRIVAL */
    uint8_t enrichment[EVENT_OUT_ENRICHMENT_MAX];
};

/* Prepares the event in `slot` (below the block's number of events) of the block in `record`. */
void event_out_init(struct event_out *ret, const struct log_record *record,
                    const struct block_view *view, uint32_t slot);

/* The same for an event that was read without the rest of its block. */
void event_out_make(struct event_out *ret, const struct log_record *record,
                    const struct block_header *header, const struct block_desc *desc, uint32_t slot,
                    const uint8_t *event);

/* The same for any record. Returns -ENOENT if it has no such event, or -EBADMSG if it is no whole
 * block. */
int event_out_find(struct event_out *ret, const struct log_record *record, const void *payload,
                   uint32_t slot);

/* Adds its risk score, once. */
void event_out_add_risk(struct event_out *o, unsigned score);

/* Room for the enrichment of some events as vectors. */
struct enrichment_rows {
    /* By field. The padding keeps a row's values in different sets of the processor's cache. */
    uint64_t number[9][EVENT_VECTOR_ROWS + 8];
    const uint8_t *id[EVENT_VECTOR_ROWS];
    char id_text[EVENT_VECTOR_ROWS * 64];
};

/* What an event adds to the enrichment of its record. */
struct enrichment_own {
    uint32_t receive_delta_ns;
    uint16_t slot;
    uint8_t session_flags;
    int8_t score; /* negative for none */
};

/* As event_out_make() and event_out_add_risk(), for n events of one record. They become the rows
 * from `first` on, which follow those of the last call unless `first` is 0. */
void event_out_make_rows(struct enrichment_rows *ret, uint32_t first,
                         const struct log_record *record, const struct block_header *header,
                         const struct enrichment_own *own, uint32_t n);
/* Lets the vectors borrow those rows. */
void event_out_lend_rows(const struct enrichment_rows *rows, struct event_vectors *to);

static inline size_t event_out_bytes(const struct event_out *o)
{
    return (size_t)o->event_bytes + o->enrichment_bytes;
}

/* Writes exactly event_out_bytes(). */
void event_out_write(const struct event_out *o, uint8_t *buf);

/* An event's place in the log, "<epoch>-<index>-<slot>" as text. */
struct ingestion_id {
    uint64_t epoch, index;
    uint32_t slot;
};

/* Accepts decimal digits only, no sign, no leading zeros. Returns 0 or -EINVAL. */
int ingestion_id_parse(struct ingestion_id *ret, const char *text);

/* The fields that readers filter by. */
struct event_names {
    const uint8_t *source, *id, *symbol; /* in the event; NULL when absent */
    uint32_t source_bytes, id_bytes, symbol_bytes;
};

/* Finds these fields without decoding the rest. If a field is repeated, the last one counts.
 * Returns 0 or -EBADMSG (not protobuf; decode admits no such event). */
int event_names_find(struct event_names *ret, const uint8_t *event, size_t bytes);

#endif
