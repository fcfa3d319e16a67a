/*
 * error_frame.h - the Error frame that ends a connection.
 */
#ifndef SLUICE_INGEST_TRANSPORT_ERROR_FRAME_H
#define SLUICE_INGEST_TRANSPORT_ERROR_FRAME_H

#include <stddef.h>
#include <stdint.h>

#define ERROR_BYTES_MAX 256u /* always kept free in an output buffer */

/* Stands for ERROR_TOO_MANY_CONNECTIONS where the limit is the node's memory. Clients get that
 * code, with a sentence of its own. */
#define ERROR_NO_MEMORY 255u

/* Writes the frame for an ErrorCode. Returns the number of bytes. */
size_t error_frame(unsigned code, uint8_t frame[ERROR_BYTES_MAX]);
const char *error_frame_text(unsigned code);

#endif
