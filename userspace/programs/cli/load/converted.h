/*
 * converted.h - lets `sluice send` read a file as the text that the Python package makes of it. So
 * all options and checks of tables apply to it. Parquet becomes CSV
 * (userspace/python/sluice/_parquet.py), and the fields of a user's own message become a body
 * (userspace/python/sluice/_records.py).
 *
 * Thread:  one. The text of the last file stays in an unnamed file in $TMPDIR.
 */
#ifndef SLUICE_CLI_LOAD_CONVERTED_H
#define SLUICE_CLI_LOAD_CONVERTED_H

#include <stddef.h>
#include <stdint.h>

#include "import/csv/table_options.h"

/* Is it a regular file that begins as Parquet does? */
bool parquet_is_file(int fd);
/* Returns Load.file, or 0 after an error. It is of SHA-256, which Python has, too. */
uint64_t parquet_digest(int fd);
/* The same of a file's name. */
uint64_t parquet_name_digest(const char *name);

struct own_fields {
    const char *schema; /* the stored form of the rows' type, or NULL */
    const struct table_options *table;
};

/* Returns a new descriptor at the beginning of the file's text, -EALREADY if the file is to be read
 * as it is, or another negative errno with a sentence that goes on from the file's name. */
int converted_open(int fd, const struct own_fields *own, char *error, size_t error_bytes);

#endif
