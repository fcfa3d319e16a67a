/*
 * shred.h - takes events apart into the cells of a stripe's columns, for stripe_writer.c. It knows
 * no schema: a column is a field's number and wire type, in Event, in its detail, or in the message
 * that Custom.body seems to have.
 *
 * An event is kept whole if its bytes would not come back the same, as with a padded varint or a
 * field that comes twice with others between, or if the stripe has no column or layout left.
 *
 * Thread:  one owner.
 * Memory:  8 bytes for each field, and the texts that differ from the one before in their column.
 */
#ifndef SLUICE_CLUSTER_COLUMNS_SHRED_H
#define SLUICE_CLUSTER_COLUMNS_SHRED_H

#include "cluster/columns/stripe_format.h"

#define SHRED_SLOTS (2 * STRIPE_LAYOUTS_MAX)

struct shred_layout {
    uint8_t detail, steps, cells;
    uint8_t step[STRIPE_STEPS_MAX];
    uint8_t column[STRIPE_STEPS_MAX]; /* of each cell */
};

struct shredder {
    struct buffer cells; /* uint64_t: numbers, and texts as stripe_text_value() */
    struct buffer texts;
    uint32_t columns, layouts, attempts;
    struct stripe_column column[STRIPE_COLUMNS_MAX];
    uint64_t last_text[STRIPE_COLUMNS_MAX];
    uint32_t last_attempt[STRIPE_COLUMNS_MAX]; /* that has had the column */
    uint8_t column_of[EVENT_NUMBERS][128]; /* by detail, and by a tag of one byte; 0: none yet */
    uint16_t slot[SHRED_SLOTS];            /* a hash table of layouts */
    struct shred_layout layout[STRIPE_LAYOUTS_MAX];
};

struct shredded {
    uint32_t first_cell;
    uint16_t layout;
    struct wire symbol; /* in the event */
};

/* The texts of a chunk's column as parts (stripe_format.h), by the numbers of their fields. */
struct shred_parts {
    uint64_t fields; /* a bit for each part */
    uint8_t kind[STRIPE_PART_NUMBERS];
    uint64_t has[STRIPE_CHUNK_ROWS];
    uint64_t value[STRIPE_PART_NUMBERS][STRIPE_CHUNK_ROWS + 8];
};

/* s is zeros, or has been used. */
void shredder_reset(struct shredder *s);
void shredder_fini(struct shredder *s);
/* Returns 0 or -ENOMEM. */
int shredder_add(struct shredder *s, const struct block_desc *d, const uint8_t *event,
                 struct shredded *ret);
/* Takes n cells with texts apart. False: they are not all messages whose fields have rising numbers
 * and the same wire types, or their bytes would not come back the same. */
bool shredder_split(const struct shredder *s, const uint64_t *cell, uint32_t n,
                    struct shred_parts *ret);

#endif
