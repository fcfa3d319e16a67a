/*
 * stripes.h - the stripes of a segment as parts (parts.h), and their bytes, whether they are in its
 * index file, in a local pack, in the bucket, or have to be transcoded (transcode.h).
 *
 * Thread:  that of the query. A task of the pool may use an input that is not cold, or its
 *          source `of_cache`.
 * Memory:  the directories of stripes are kept in store/unpacked.h.
 * Errors:  as packs.h.
 */
#ifndef SLUICE_STORE_QUERY_STRIPES_H
#define SLUICE_STORE_QUERY_STRIPES_H

#include "query/engine/opened.h"
#include "query/index/stripes.h"

/* Lists the stripes of a part, in the order of the log. A part of several packed segments has those
 * of all. Stripes that have none of the query's symbols may be left out. */
int stripes_list(struct run *r, struct part *part, struct part_list *ret);

/* The open file of a segment, which the inputs of its stripes share. */
struct stripe_file;
void stripe_file_put(struct stripe_file *f); /* safe on NULL */

/* It must not move. */
struct stripe_input {
    const struct part *part;
    struct index_stripe row; /* as the file has it now */
    struct stripe_file *file;
    const struct byte_source *source; /* after stripe_input_directory() */
    bool is_cold;
    struct byte_source of_cache; /* of a cold stripe that is not transcoded; a task may read it */
    struct index_stripe_source of_index;
    struct sealed_stripe of_pack;
    struct unpacked *transcoded;
    struct byte_source of_memory;
};

/* *last: the file of the input before, or NULL. It is used again or replaced, and needs a
 * stripe_file_put() in the end. stripe_input_close() follows, also after an error. */
int stripe_input_open(struct stripe_input *ret, struct run *r, const struct part *part,
                      struct stripe_file **last);
void stripe_input_close(struct stripe_input *in);

/* (*ret)->data is a struct stripe. */
int stripe_input_directory(struct stripe_input *in, struct unpacked **ret);
/* The risk score of each of its events, by place. */
int stripe_input_scores(const struct stripe_input *in, struct run *r, uint8_t *ret);
/* Takes an error of reading. Returns it as the query's, or 0 if another attempt may succeed. */
int stripe_input_failed(struct stripe_input *in, struct run *r, int e);

#endif
