/*
 * dbn.h - reads Databento's binary encoding (DBN), and gives the CSV that Databento writes for the
 * same records, with their symbols. The ready format `databento` makes events of it.
 *
 * Thread:  one reader, one thread.
 * Memory:  the file's metadata, of DBN_METADATA_BYTES_MAX at most, and an index of its symbols.
 * Errors:  -EILSEQ and a sentence that goes on from the file's name, or an error of the input.
 */
#ifndef SLUICE_IMPORT_FILE_DBN_H
#define SLUICE_IMPORT_FILE_DBN_H

#include "import/input.h"

#define DBN_METADATA_BYTES_MAX (512u << 20)

struct dbn;

bool dbn_begins(const uint8_t *head, size_t bytes);
/* Copies `head`, which was read from `in` already, and borrows `error`. NULL: no memory. */
struct dbn *dbn_open(const struct input *in, const uint8_t *head, size_t bytes, char *error,
                     size_t error_bytes_max);
void dbn_close(struct dbn *d); /* safe on NULL */
/* As input.read. The text has a header, and a line for each record. */
ssize_t dbn_read(struct dbn *d, void *to, size_t bytes_max);
/* Is there text that needs no more input? */
bool dbn_is_ready(const struct dbn *d);

#endif
