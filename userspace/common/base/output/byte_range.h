/*
 * byte_range.h - where bytes are read from and written to, by offset: a file, memory, or an object
 * in a bucket.
 *
 * Thread:  that of the callbacks.
 * Errors:  a callback transfers all the bytes and returns 0, or returns a negative errno. -EILSEQ
 *          means that the source is too short.
 */
#ifndef SLUICE_BASE_OUTPUT_BYTE_RANGE_H
#define SLUICE_BASE_OUTPUT_BYTE_RANGE_H

#include <stddef.h>
#include <stdint.h>

#include "base/output/buffer.h"

struct byte_source {
    int (*read)(void *arg, void *buf, size_t bytes, uint64_t offset);
    void *arg;
    uint64_t bytes;   /* of the whole */
    const char *name; /* for error messages */
};

/* Each write begins where the one before has ended. */
struct byte_sink {
    int (*write)(void *arg, const void *buf, size_t bytes, uint64_t offset);
    void *arg;
};

/* These borrow their arguments. */
struct byte_source byte_source_memory(const void *data, size_t bytes, const char *name);
struct byte_sink byte_sink_memory(struct buffer *b); /* grows b */

/* Calls s->read, unless the range goes past the end. */
int byte_source_read(const struct byte_source *s, void *buf, size_t bytes, uint64_t offset);

#endif
