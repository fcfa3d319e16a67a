/*
 * data_file.h - what the writer knows about a data file without reading it.
 *
 * A file has all events of one day and type from a range of records, except those that retention
 * had removed when it was written. The ranges of one day and type never overlap. So any file can be
 * written again from the log, and the node needs no reader for Parquet. A range that meets a lost
 * pack is from before the loss, since no later file reaches across one.
 *
 * A file of trades is *split*: its events are in up to three Parquet files, its pieces, which have
 * the same range, and enter and leave the table together. So is a file of bars that has, or may
 * have, earlier revisions. Other files have one piece.
 *
 * The facts are kept in the note, which is a part of the file's name. Each is a number in base 36:
 *
 *   0        1      3          10           15        22        28      37        46
 *   | format | type | checksum | memory KiB | first s | + seconds | first | + records |
 *
 * That is format 1. The pieces of a split file have format 2, which goes on:
 *
 *   46       54          59
 *   | digest | corrected |
 *
 * `corrected` is the same in all pieces: so many trades are in DATA_MAIN and in DATA_AMENDED.
 *
 * Format 3 has the fields of format 1, and marks a file with `has_unread`.
 *
 * Thread:  any; nothing is shared.
 */
#ifndef SLUICE_TABLE_DATA_FILE_H
#define SLUICE_TABLE_DATA_FILE_H

#include "cluster/disk/tiers.h"
#include "proto/event.pb.h"
#include "store/expiry.h"
#include "table/iceberg/iceberg.h"

enum data_level {
    DATA_APPENDED,
    DATA_MERGED,    /* while its day still had new events */
    DATA_COMPACTED, /* after that */
};

/* The value of `type` differs between the pieces. */
enum data_piece {
    DATA_MAIN,       /* `trade` or `bar`: those that stand, with their corrected values */
    DATA_AMENDMENTS, /* `_amendment`: cancels and corrections */
    DATA_AMENDED, /* `_amended`: cancelled and corrected trades as they were sent, revised bars */
    DATA_PIECES,
};

#define DATA_DIGEST_END (UINT64_C(1) << 41)

struct data_file {
    int32_t day; /* of the events' timestamps, in UTC */
    uint8_t type, level;
    bool is_misnamed; /* its type has another name now */
    bool is_split;
    bool has_ties;        /* two bars have the same symbol and time; only a sorter knows that */
    bool has_unread;      /* a body did not fit its schema, or had something unknown */
    bool is_stale;        /* see revisions.h */
    uint64_t first, last; /* records */
    uint64_t first_ns, last_ns; /* when the log took them, rounded outwards to seconds */
    uint64_t rows;              /* of all pieces, less `corrected`: one for each event */
    uint64_t memory_bytes;      /* that its rows take in a sorter */
    uint64_t time_ns_min, time_ns_max;
    /* These are 0 unless it is split. */
    uint64_t amendments, corrected;
    uint64_t digest; /* of the changes that are applied to its events (amend.h); 0: none */
    struct {
        const struct iceberg_file *stored; /* borrowed; NULL if it is empty, and in a selection */
        uint32_t checksum;                 /* CRC-32C */
    } piece[DATA_PIECES];
};

/* In the order of day, type and first record. */
struct data_files {
    struct data_file *at;
    size_t n, room;
};

/* Lost packs, in no order. */
struct holes {
    const struct tiers_hole **at;
    size_t n, room;
};

typedef const char *(*type_name_fn)(unsigned type);

static inline int32_t data_day(uint64_t time_ns) { return (int32_t)(time_ns / EXPIRY_DAY_NS); }

static inline bool data_same_partition(const struct data_file *a, const struct data_file *b)
{
    return a->day == b->day && a->type == b->type;
}

/* The value of the column `type`. */
void data_type_name(char ret[ICEBERG_TYPE_BYTES], uint8_t type, type_name_fn names);

/* The same for a piece. NULL for DATA_MAIN, which has the name of its type. */
const char *data_piece_name(enum data_piece piece);

/* Has it trades that were written without applying cancels and corrections? */
static inline bool data_file_needs_split(const struct data_file *f)
{
    return f->type == sluice_v1_EventType_TRADE && !f->is_split;
}

/* The name of its first piece, for messages. */
const char *data_file_name(const struct data_file *f);
void data_file_note(const struct data_file *f, uint32_t checksum, char ret[ICEBERG_NOTE_BYTES]);

/* Lists the table's files. Returns 0, -ENOMEM, or -EUCLEAN if one is not the writer's. */
int data_files_read(struct data_files *files, const struct iceberg *table, struct bucket_call *c);
/* The same for Parquet files that wait for their commit. */
int data_files_list(struct data_files *files, const struct iceberg_file *stored, size_t n,
                    struct bucket_call *c);
size_t data_files_stale(const struct data_files *files);
void data_files_check_names(struct data_files *files, type_name_fn names);

/* Appends a copy, which borrows nothing. Returns 0 or -ENOMEM. */
int data_files_add(struct data_files *files, const struct data_file *f);
void data_files_fini(struct data_files *files);

/* Does nothing if it has this one. Returns 0 or -ENOMEM. */
int holes_add(struct holes *holes, const struct tiers_hole *hole);
/* Is one of these records lost? holes may be NULL. */
bool holes_meet(const struct holes *holes, uint64_t first, uint64_t last);

/* The place of the first file of this day or a later one. */
size_t data_files_of_day(const struct data_files *files, int32_t day);
/* The file for an event of this record, or NULL. */
struct data_file *data_files_find(const struct data_files *files, int32_t day, uint8_t type,
                                  uint64_t index);

#endif
