/*
 * frames.h - the segments and frames of a pack as parts (parts.h). A frame is unpacked and indexed
 * when a query needs its events, and is then kept in store/unpacked.h. While a query goes from one
 * frame of a local pack to the next, the pool prepares those that follow.
 *
 * Thread:  any that may wait for the bucket; a reader has one owner.
 * Memory:  about 3 MiB for a reader that has indexed a frame, as much for each slot of the pool,
 *          and 1 MiB for a frame.
 * Errors:  -EILSEQ; -ENOENT if the segment is in no pack any more; -EREMOTEIO and -ENOKEY, whose
 *          sentence is in tiers_error().
 */
#ifndef SLUICE_STORE_QUERY_FRAMES_H
#define SLUICE_STORE_QUERY_FRAMES_H

#include "store/unpacked.h"
#include "query/engine/parts.h"

#define FRAMES_SYMBOLS_MAX 4u

/* It begins as zeros and dir. */
struct frame_reader {
    int dir;
    /* Called before a frame is read that may have to be downloaded. May be NULL. */
    void (*on_cold)(void *arg);
    void *arg;
    /* If there are any, the indexes of frames may leave out the events of most other symbols, and
     * only the lists of these symbols can be read. */
    unsigned symbols;
    uint32_t symbol_hash[FRAMES_SYMBOLS_MAX];
    /* The caller can do with a list of the frame's events in place of its index: of all, or of
     * this symbol if there is one. That is quicker to make and to read. */
    bool takes_list;
    char symbol[INDEX_SYMBOL_BYTES + 1];
    bool moved; /* a segment has a file of its own again, after a repair */
    struct unpacker *unpacker;
    struct index_build *build;
    uint64_t next;   /* the record after the frame that was unpacked last */
    unsigned in_row; /* so many have followed each other */
    struct frames_ahead *ahead;
};

/* Frees its memory. It can still be used, and goes on with its row of frames. */
void frame_reader_fini(struct frame_reader *r);

/* In these three, s is a segment that is not plain, or stands for several of one pack. */

/* As sealed_pack_open(), but with the errors of this header. */
int frames_open_pack(struct sealed_pack *ret, struct frame_reader *r,
                     const struct sealed_segment *s);

/* Its part, which is unknown if the pack cannot be opened. NULL: no memory. */
struct part *frames_segment(int dir, const struct sealed_segment *s);

/* Divides it into its segments if it has several, or else into frames, and lists those with the
 * records first..last. */
int frames_list(struct frame_reader *r, const struct sealed_segment *s, uint64_t first,
                uint64_t last, struct part_list *ret);

/* The same, but it lists even a single segment. */
int frames_list_segments(struct frame_reader *r, const struct sealed_segment *s, uint64_t first,
                         uint64_t last, struct part_list *ret);

/* Is this frame cached for r's symbols, with all its records? *ret keeps it there, and needs an
 * unpacked_put() in any case. */
bool frames_has_records(const struct frame_reader *r, const struct part *part,
                        struct unpacked **ret);

struct frame_event {
    uint64_t time_ns;
    uint16_t record, slot;
    uint8_t type, score;
};

struct indexed_frame {
    struct index *index;        /* NULL: it has a list, and its records */
    struct frame_event *listed; /* by time, and then in the order of the log */
    uint32_t listed_n;
    bool has_records;
    size_t bytes;                /* of this memory */
    struct pack_record record[]; /* their payloads follow */
};

/* The index of a part, wherever it is. */
struct part_index {
    struct index *index;               /* a packed segment's summary; NULL: the frame has a list */
    const struct indexed_frame *frame; /* NULL: no records are in memory */
    struct unpacked *cached;
    bool is_file;
};

/* -ENODATA: a packed segment has no good summary. part_index_close() may follow in every case. */
int part_index_open(struct part_index *ret, struct frame_reader *r, const struct part *part);
void part_index_close(struct part_index *x);

#endif
