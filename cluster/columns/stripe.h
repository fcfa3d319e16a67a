/*
 * stripe.h - a stripe: consecutive records of the log, with their events as typed columns
 * (docs/design/columns.md). This header has its directory and its reader; stripe_writer.h writes
 * it, and stripe_format.h draws it.
 *
 * The events are sorted by type and symbol, and otherwise stay in the order of the log. An event's
 * place is its number in the order of the log. A chunk has up to 1,024 rows of one type, and a run
 * is the rows of one symbol in a chunk.
 *
 * Every byte that is used is checked by a CRC. Only the hash chain shows that the records are the
 * right ones, and that is the caller's job.
 *
 * Thread:  an open stripe never changes, so threads may share it. A reader has one owner.
 * Memory:  a stripe: its symbols, 15 bytes for each run, and 48 for each record. A reader: 8 bytes
 *          for each loaded value that is not the same in its whole chunk, and the loaded texts.
 * Errors:  -EILSEQ: the bytes are damaged; -ENOMEM; or the source's error.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_STRIPE_H
#define SLUICE_CLUSTER_COLUMNS_STRIPE_H

#include "base/output/byte_range.h"
#include "base/protobuf/event_vectors.h"
#include "base/protobuf/wire.h"
#include "cluster/log/block.h"

#define STRIPE_EVENTS_MAX  65535u
#define STRIPE_RECORDS_MAX 32768u
#define STRIPE_PAYLOAD_MAX (8u << 20)
#define STRIPE_CHUNK_BITS  10u
#define STRIPE_CHUNK_ROWS  (1u << STRIPE_CHUNK_BITS)
#define STRIPE_COLUMNS_MAX 128u
#define STRIPE_LAYOUTS_MAX 2048u
#define STRIPE_CHUNKS_MAX  (STRIPE_EVENTS_MAX / STRIPE_CHUNK_ROWS + BLOCK_TYPES)
#define STRIPE_EVENT_BYTES (UINT16_MAX + 128u)       /* room for a restored event */
#define STRIPE_BYTES_MAX   (16 * STRIPE_PAYLOAD_MAX) /* as it is stored */

/* The columns that each stripe has. Those of the events' fields follow. */
enum {
    STRIPE_ABSENT, /* zeros: it stands for a field that no event has */
    STRIPE_TIME,
    STRIPE_PLACE,
    STRIPE_LAYOUT,
    STRIPE_FLAGS, /* block_desc.session_flags */
    STRIPE_WHOLE, /* the bytes of an event with the layout STRIPE_KEPT_WHOLE */
    STRIPE_FIELDS
};
#define STRIPE_KEPT_WHOLE 0u

/* The bytes of a stripe in its source. The directory comes last. */
struct stripe_extent {
    uint32_t bytes, directory_bytes;
};

struct stripe_record {
    uint64_t term, time_ns, receive_time_ns;
    uint32_t type, payload_bytes;
    uint32_t rest_at, rest_bytes; /* what the columns lack: its ranges, or its whole payload */
    uint16_t first_place, events; /* no events: it is no block */
    uint16_t node;
    uint8_t region;
    bool is_whole;
};

/* Packed, because symbols take most of the memory of the cached directories. */
struct __attribute__((packed)) stripe_symbol {
    const uint8_t *text; /* with 16 readable bytes after its end */
    uint8_t bytes;
};

struct stripe_run {
    uint16_t symbol, first, rows; /* first: in its chunk */
};

struct stripe_chunk {
    uint64_t time_min, time_max;
    const struct stripe_run *run;
    uint16_t runs, rows;
    uint8_t type;
    struct stripe_piece {
        uint32_t offset, bytes, crc;
    } light, heavy;
};

/* The fields that an event has, in the order in which they were sent. */
struct stripe_layout {
    uint32_t fields; /* as of event_vectors.h */
    uint8_t detail;  /* the number of its detail in Event, or 0 */
    uint8_t steps;
    const uint8_t *step;
};

struct stripe_column {
    uint32_t field;
    uint32_t bit;   /* in a set of fields */
    uint8_t detail; /* 0: it is a field of Event itself */
    uint8_t kind;   /* enum wire_type, or STRIPE_REPEATED */
};
#define STRIPE_IN_BODY  1u /* in place of a detail: it is a field of the message in Custom.body */
#define STRIPE_REPEATED 7u /* neighbours with the same number, as bytes with their tags */

struct stripe {
    uint64_t first; /* the index of its first record */
    uint32_t records, events, symbols, chunks, layouts, columns;
    struct stripe_record *record;
    struct stripe_symbol *symbol; /* sorted as by memcmp() */
    struct stripe_chunk *chunk;   /* sorted by type and symbol */
    struct stripe_layout *layout;
    struct stripe_column *column;
    struct stripe_piece arrivals, rest;
    size_t memory_bytes;
    struct stripe_run *runs;
    uint8_t *texts; /* those of the symbols, and the layouts' steps */
};

/* Reads the directory, with one read. In the source, the stripe begins at offset 0. */
int stripe_open(struct stripe **ret, const struct byte_source *from, struct stripe_extent x);
void stripe_close(struct stripe *s); /* safe on NULL */

static inline int stripe_compare_symbol(const struct stripe_symbol *s, const void *text,
                                        size_t bytes)
{
    return memcmp(s->text, text, s->bytes < bytes ? s->bytes : bytes)
               ?: (s->bytes > bytes) - (s->bytes < bytes);
}

/* The number of the first symbol that is not below this text. */
uint32_t stripe_find_symbol(const struct stripe *s, const void *text, size_t bytes);
/* The number of a column, or STRIPE_ABSENT. detail: as in struct stripe_column. */
unsigned stripe_find_column(const struct stripe *s, unsigned detail, uint32_t field, unsigned kind);
const struct stripe_record *stripe_record_at(const struct stripe *s, uint32_t place);

/* --- reading columns -------------------------------------------------------------------------- */

/* One column of one chunk. An absent field is 0 or empty. The value of a text is its offset << 32
 * | its length, so the same value means the same text. 16 bytes after a text are readable.
 *
 * The texts of a body's field may be in parts, if they all seem to be messages. There is a part for
 * each field of those, and bit n of a row's value says that the row has field n. */
struct stripe_vector {
    const uint64_t *value;
    union {
        const uint8_t *text;
        const struct stripe_part *part;
    };
    uint64_t highest; /* of its numbers. Of texts: all lie within so many bytes at `text` */
    uint32_t mask;    /* 0: all rows have value[0] */
    uint32_t parts;
};

struct stripe_part {
    struct stripe_column column;
    struct stripe_vector vector;
};

static inline uint64_t stripe_value(const struct stripe_vector *v, uint32_t row)
{
    return v->value[row & v->mask];
}

static inline struct wire stripe_text(const struct stripe_vector *v, uint32_t row)
{
    const uint64_t value = stripe_value(v, row);
    const uint8_t *at = v->text + (value >> 32);

    return (struct wire){ at, at + (uint32_t)value };
}

/* A selection vector: some rows of a chunk, in rising order. */
struct stripe_selection {
    const uint16_t *row;
    uint32_t n;
};

struct stripe_selection stripe_all_rows(uint32_t rows);

struct stripe_reader;

int stripe_reader_open(struct stripe_reader **ret);
void stripe_reader_close(struct stripe_reader *r); /* safe on NULL */
/* Forgets what is loaded, and keeps the memory. It borrows the stripe. */
int stripe_reader_begin(struct stripe_reader *r, const struct stripe *s);
size_t stripe_reader_bytes(const struct stripe_reader *r);

/* Beside a set of fields. EVENT_ENRICHMENT includes it. */
#define STRIPE_WITH_PLACES (1ull << 32)
#define STRIPE_WITH_TIMES  EVENT_TOP_BIT(4) /* Event.timestamp_ns */

/* Decodes the chunk's times, layouts and flags, and the columns of these fields, unless they are
 * loaded already. STRIPE_WHOLE comes only with EVENT_ALL_FIELDS, and the times of arrival with
 * EVENT_ENRICHMENT. The places, layouts and times of a loaded chunk are within their limits. */
int stripe_load(struct stripe_reader *r, const struct byte_source *from, uint32_t chunk,
                uint64_t fields);
/* The same for at least one selected row, and with times only if `fields` names them. The values of
 * other rows are undefined, unless their column is in parts. So each later selection of this chunk
 * has to lie within this one. */
int stripe_load_rows(struct stripe_reader *r, const struct byte_source *from, uint32_t chunk,
                     uint64_t fields, struct stripe_selection selected);
/* The vectors of a loaded chunk, by the number of their column. */
const struct stripe_vector *stripe_vectors(const struct stripe_reader *r, uint32_t chunk);
/* Turns a loaded column that is in parts into texts. */
int stripe_join(struct stripe_reader *r, uint32_t chunk, unsigned column);
/* block_desc.receive_delta_ns, after a load with EVENT_ENRICHMENT. */
uint32_t stripe_receive_delta(const struct stripe_reader *r, uint32_t place);

/* Writes the event with its type and symbol, with its time if that is loaded, and with `fields`,
 * which are loaded. An event that was kept whole needs EVENT_ALL_FIELDS. Returns its length, or
 * -EILSEQ. */
int stripe_restore_event(const struct stripe_reader *r, uint32_t chunk, uint32_t row,
                         uint32_t symbol, uint32_t fields, uint8_t ret[STRIPE_EVENT_BYTES]);

/* --- reading records -------------------------------------------------------------------------- */

/* Loads everything, and so checks every byte of the stripe. It does nothing the second time. */
int stripe_load_all(struct stripe_reader *r, const struct byte_source *from);
/* After stripe_load_all(): restores the record s->first + number, but for its payload_sha256. The
 * payload is aligned to 8, and has room for s->record[number].payload_bytes. With hash_key NULL,
 * the events' keys are zero. */
int stripe_restore_record(struct stripe_reader *r, uint32_t number, const uint8_t *hash_key,
                          struct log_record *ret, void *ret_payload);

#endif
