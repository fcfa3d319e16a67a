/*
 * parquet_text.h - lets `sluice send` read a Parquet file as CSV, which the Python package writes
 * (userspace/python/sluice/_parquet.py). So all options and checks of tables apply to it.
 *
 * Thread:  one. The text of the last file stays in an unnamed file in $TMPDIR.
 */
#ifndef SLUICE_CLI_LOAD_PARQUET_TEXT_H
#define SLUICE_CLI_LOAD_PARQUET_TEXT_H

#include <stddef.h>
#include <stdint.h>

/* Is it a regular file that begins as Parquet does? */
bool parquet_is_file(int fd);
/* Returns Load.file, or 0 after an error. It is of SHA-256, which Python has, too. */
uint64_t parquet_digest(int fd);
/* The same of a file's name. */
uint64_t parquet_name_digest(const char *name);
/* Returns a new descriptor at the beginning of the file's CSV, or a negative errno with a sentence
 * that goes on from the file's name. */
int parquet_text_open(int fd, char *error, size_t error_bytes);

#endif
