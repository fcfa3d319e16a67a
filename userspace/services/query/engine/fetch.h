/*
 * fetch.h - reads single events of a part (parts.h) through the page cache, each one checked.
 *
 * If many events of a record are wanted, the whole record is read and checked. If few are, only
 * their pieces are read, and checked by the sums in the index. The records of a frame are in
 * memory, and were checked when it was unpacked.
 *
 * Thread:  one owner.
 * Memory:  one buffer for all parts of a query, and two pages for each.
 * Errors:  -EILSEQ: the log is damaged there, or was cut; or the index is (fetch.index_is_bad).
 *          -ENOENT: there is no such event, or no such segment any more.
 */
#ifndef SLUICE_STORE_QUERY_FETCH_H
#define SLUICE_STORE_QUERY_FETCH_H

#include "query/engine/frames.h"
#include "store/event_out.h"

/* If more events of a record are wanted, reading the whole record is quicker. */
#define FETCH_ALONE_MAX 16u
/* The longest event, with the rest of its first and last piece. */
#define FETCH_EVENT_BYTES (UINT16_MAX + 1 + 2 * INDEX_PIECE_BYTES)

struct fetch;

struct fetch_buffer {
    void *record;              /* LOG_RECORD_BYTES_MAX */
    const struct fetch *owner; /* the fetch that has read that record */
    uint8_t *event;            /* FETCH_EVENT_BYTES, after it */
};

int fetch_buffer_init(struct fetch_buffer *b);
void fetch_buffer_fini(struct fetch_buffer *b);

struct fetch {
    struct part *part;
    const struct index *index;
    const struct indexed_frame *frame;
    struct fetch_buffer *buffer;
    struct sealed_file file;
    bool index_is_bad;
    bool known; /* the next six are of record `number` */
    uint32_t number;
    struct index_record row;
    struct log_record record;
    struct block_header header;
    uint32_t sum, alone;    /* sum: of the header; alone: events that were read alone */
    struct block_view view; /* valid if the buffer is ours */
    struct index_cache rows, sums, scores;
};

/* Opens nothing before it is needed. Borrows all arguments. */
void fetch_init(struct fetch *f, struct part *part, const struct part_index *x,
                struct fetch_buffer *b);
void fetch_fini(struct fetch *f);

/* Reads the event in that record and slot. It is borrowed until the next call for any part. near:
 * how many more events of this record will be wanted, at least. dir: parts_dir(). */
int fetch_event(struct fetch *f, int dir, uint32_t record, uint32_t slot, uint32_t near,
                struct event_out *ret);
int fetch_without_score(struct fetch *f, int dir, uint32_t record, uint32_t slot, uint32_t near,
                        struct event_out *ret);

/* The same for an event of which the index has a copy. */
int fetch_copy(struct fetch *f, const struct index_event *event, struct event_out *ret);

/* Reads a single event of the log by its place, and its record's epoch. The event is borrowed from
 * the buffer. Never waits for queries, so it returns -ENOENT also when parts_find() does not know
 * the place, and for a packed segment. */
int fetch_one(struct fetch_buffer *b, struct parts *p, uint64_t index, uint32_t slot,
              struct event_out *ret, uint64_t *ret_epoch);

/* Reads a whole record, which has events. f->record, f->header and f->view are borrowed until the
 * next call for any part. */
int fetch_record(struct fetch *f, int dir, uint32_t record);

#endif
