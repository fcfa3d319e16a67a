/*
 * bytes_text.h - a number of bytes for people: "1.5 GiB". Any thread.
 */
#ifndef SLUICE_BASE_BYTES_TEXT_H
#define SLUICE_BASE_BYTES_TEXT_H

#include <stdint.h>

#define BYTES_TEXT_BYTES 32u

/* Returns ret. */
const char *bytes_text(char ret[BYTES_TEXT_BYTES], uint64_t n);

#endif
