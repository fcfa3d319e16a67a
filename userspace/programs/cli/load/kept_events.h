/*
 * kept_events.h - a temporary file with the events that a check has parsed, so that sending them
 * need not parse them again (docs/design/loads.md#the-check-before-sending).
 *
 * The file has no name, and lies in $TMPDIR or /var/tmp. It is only a cache: if it cannot be
 * written, the caller parses its input a second time.
 *
 * Thread:  the caller fills one buffer, while `sluice-keep` writes the other one.
 * Memory:  two buffers. A directory that lies in memory is not used.
 * Limits:  KEPT_BYTES_MAX, and a tenth of the free disk space, because a node may share the disk.
 */
#ifndef SLUICE_CLI_LOAD_KEPT_EVENTS_H
#define SLUICE_CLI_LOAD_KEPT_EVENTS_H

#include <stddef.h>
#include <stdint.h>

#define KEPT_BYTES_MAX (UINT64_C(8) << 30)

struct kept_events;

/* Gets all pieces in order, also dropped ones, in the thread that writes them. */
typedef void (*kept_pieces_fn)(void *arg, const uint8_t *pieces, size_t bytes);

/* Returns NULL if there is no suitable directory. */
struct kept_events *kept_events_open(kept_pieces_fn on_pieces, void *arg);
void kept_events_close(struct kept_events *k); /* safe on NULL */

/* Returns the place for a piece of so many bytes, which the caller fills at once. After an error or
 * at the limit, all further pieces are dropped. */
[[nodiscard]] uint8_t *kept_events_append(struct kept_events *k, size_t bytes);
/* Waits for the thread. Returns the position behind all pieces, or 0 if some were dropped. */
uint64_t kept_events_flush(struct kept_events *k);

/* Ends writing, and sets the position of the next read. */
void kept_events_seek(struct kept_events *k, uint64_t position);
/* Returns false if the bytes cannot be read. */
bool kept_events_read(struct kept_events *k, void *ret, size_t bytes);

#endif
