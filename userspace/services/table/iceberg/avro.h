/*
 * avro.h - Apache Avro's binary encoding and its container file, without compression:
 *
 *   "Obj" 1 | map of header keys | 16 bytes of sync | { records, bytes, the records, sync } ...
 *
 * An int, a long and the branch of a union are zigzag varints. Text and bytes have their length
 * before them. The schema is the caller's business.
 *
 * Thread:  any.
 * Errors:  a writer and a reader remember their first failure, and the caller asks at the end.
 */
#ifndef SLUICE_TABLE_ICEBERG_AVRO_H
#define SLUICE_TABLE_ICEBERG_AVRO_H

#include "base/output/buffer.h"
#include "base/protobuf/wire.h"

void avro_put_long(struct buffer *w, int64_t value);
void avro_put_bytes(struct buffer *w, const void *data, size_t bytes);
void avro_put_text(struct buffer *w, const char *text);
/* Turns the records in w into a file. `header` has keys and values in turn, and then NULL. Returns
 * 0 or -ENOMEM. */
[[nodiscard]] int avro_finish(struct buffer *w, const char *const *header, size_t records);

struct avro_reader {
    struct wire rest;
    bool has_failed; /* from then on, every value is 0 or empty */
};

/* Opens a file with one block at most, as avro_finish() writes it. Returns how many records. */
size_t avro_open(struct avro_reader *r, const void *data, size_t bytes);
int64_t avro_long(struct avro_reader *r);
struct wire avro_bytes(struct avro_reader *r);
/* Fails unless the next long has this value. */
void avro_expect(struct avro_reader *r, int64_t value);
/* Copies bytes that have no NUL among them, and terminates them. */
void avro_text(struct avro_reader *r, char *ret, size_t room);
/* 0 if all of the records were read without a failure, or else -EBADMSG. */
int avro_close(const struct avro_reader *r);

#endif
