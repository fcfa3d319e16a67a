/*
 * build.h - makes the index of a run of records: of a whole sealed segment for its file, or of a
 * piece of the log's open end, for memory.
 *
 * Thread:  any; a build has one owner.
 * Memory:  while the index is built, up to 128 bytes for each event, a copy of each short one, and
 *          the index itself.
 * Errors:  -ENOMEM; -EBADMSG for a record that is no block; -EFBIG past INDEX_PAGES_MAX;
 *          BUDGET_SHORT near the memory limit (base/job/budget.h).
 */
#ifndef SLUICE_STORE_INDEX_BUILD_H
#define SLUICE_STORE_INDEX_BUILD_H

#include <stddef.h>
#include <stdint.h>

#include "base/hash.h"
#include "cluster/log/log.h"
#include "query/index/format/format.h"

struct index_build;
struct risk;

/* The bytes of an index file, in borrowed pieces. */
struct index_pieces {
    struct index_piece {
        const void *data;
        size_t bytes;
    } at[1 + SECTION_N];
    unsigned n;
    size_t bytes; /* of all */
};

static inline struct index_pieces index_pieces_of(const void *image, size_t bytes)
{
    return (struct index_pieces){ { { image, bytes } }, 1, bytes };
}

/* Starts the index of the records from `first` on. */
int index_build_open(struct index_build **ret, uint64_t epoch, uint64_t first);
void index_build_close(struct index_build *b); /* safe on NULL */
/* Starts another index with the same memory, because new memory takes the system long. */
void index_build_again(struct index_build *b, uint64_t epoch, uint64_t first);
/* Before b is begun again: exchanges its memory for events with that of a build that has ended, if
 * that one has more. The other build's pieces stay valid, so another thread may write them. */
void index_build_take_memory(struct index_build *b, struct index_build *ended);
/* Makes this the index of a frame. If n is 0, it has no copies of events (copy.h), because the
 * records stay in memory. Otherwise its lists have only the events with these hashes of symbols,
 * which it borrows. */
void index_build_for_frame(struct index_build *b, const uint32_t *symbol_hash, unsigned n);
/* Leaves the copies of events out of the lists, as for a whole segment, whose file gets stripes. */
void index_build_drop_copies(struct index_build *b);
/* Is there an event so far that can only be read from its record? */
bool index_build_needs_records(const struct index_build *b);
/* Announces about how many bytes of log will come, so that arrays need not grow and move. */
void index_build_expect(struct index_build *b, uint64_t log_bytes);

/* Adds the next record. offset: its place in the segment's file (0 for an index in memory). scores:
 * the risk scores of its events. */
int index_build_add(struct index_build *b, const struct log_record *record, const void *payload,
                    uint64_t offset, const uint8_t *scores);
/* The same, but computes the scores, so `risk` takes the record, too. */
int index_build_add_scoring(struct index_build *b, const struct log_record *record,
                            const void *payload, uint64_t offset, struct risk *risk);
/* Adds the next records, up to the one before `next`, from a build that has them. */
int index_build_slice(struct index_build *b, const struct index_build *from, uint64_t next);
/* The number of the build's events before a record, which it has or would take next. */
uint32_t index_build_events_before(const struct index_build *b, uint64_t index);
/* The events that all builds of this process have decoded, except for those of frames. */
uint64_t index_build_events_taken(void);

/* Adds the origin of the scores, and the state that risk_save() has after the last record. The
 * state may be left out (0 bytes). */
int index_build_state(struct index_build *b, uint64_t origin, const uint8_t *state, size_t bytes);

/* Makes the whole file, to be freed by the caller. After that, the build can only be closed or
 * begun again. digest: the chain's at the last record. */
int index_build_end(struct index_build *b, const uint8_t digest[SHA256_BYTES], void **ret_image,
                    size_t *ret_bytes);
/* The same without new memory for a copy. The pieces last until the build is closed or begun
 * again. */
int index_build_end_in_place(struct index_build *b, const uint8_t digest[SHA256_BYTES],
                             struct index_pieces *ret);

#endif
