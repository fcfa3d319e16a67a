/*
 * row_stack.h - returns pieces of bytes in the reverse of the order in which it took them, so that
 * a file can be sent from its end (docs/design/loads.md#the-order-of-rows). A stack begins as
 * zeros.
 *
 * Memory:  ROW_STACK_BYTES. Older pieces lie in a file without a name, in $TMPDIR or /var/tmp.
 * Limits:  half of the free space there, because a node may share the disk.
 * Errors:  a negative errno.
 */
#ifndef SLUICE_CLI_LOAD_ROW_STACK_H
#define SLUICE_CLI_LOAD_ROW_STACK_H

#include <stddef.h>
#include <stdint.h>

#define ROW_STACK_BYTES (4u << 20)

struct row_stack {
    uint8_t *top; /* the newest pieces, each followed by its length */
    uint32_t top_bytes;
    bool has_file;
    int fd; /* has earlier contents of `top`, each followed by its length */
    uint64_t file_bytes, file_bytes_max;
};

/* Gives the place for a new piece, which the caller fills at once. */
int row_stack_push(struct row_stack *s, uint32_t bytes, uint8_t **ret);
/* Gives the newest piece, which holds until the next call. Returns 1, or 0 if there is none. */
int row_stack_pop(struct row_stack *s, const uint8_t **ret);
/* Leaves zeros. */
void row_stack_fini(struct row_stack *s);

#endif
