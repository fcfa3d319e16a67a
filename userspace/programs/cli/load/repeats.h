/*
 * repeats.h - finds the duplicates of a load that may be none (docs/design/coverage.md): rows at a
 * file's edge that are equal to those of another file, and bars that a later revision hides.
 *
 * Thread:  repeats_add() is the client's, and the others are the main thread's.
 * Memory:  the bars since the last question, and 32 bytes for each revised one.
 */
#ifndef SLUICE_CLI_LOAD_REPEATS_H
#define SLUICE_CLI_LOAD_REPEATS_H

#include <pthread.h>

#include "base/protobuf/call_rows.h"
#include "cli/load/row_check.h"

struct sluice_receipt;

struct repeats {
    pthread_mutex_t mutex;
    struct call_repeats file;      /* of the open file */
    struct call_repeats first_try; /* as an earlier load of that file would have seen it */
    _Atomic bool has_mapping;      /* the open file is read by one */
    bool has_doubt;                /* about the trades of any file */

    struct repeated_bar *bar; /* in the order of their receipts, from the first duplicate on */
    size_t bars, bar_room;
    bool has_duplicate_bar;
    struct digest_map revised; /* by series and time: 1 if a revision hides the load's last bar */
    uint64_t revised_bars;
    bool has_failed; /* a question; no further one is asked */
};

/* Takes a batch's receipt, with its events one after the other, and the length of each. */
void repeats_add(struct repeats *r, const uint8_t *events, const uint32_t *bytes,
                 const struct sluice_receipt *receipt);
/* Reports the file's doubtful duplicates, unless it is known to overlap stored rows. */
void repeats_file_end(struct repeats *r, const char *path, bool overlaps);
/* Updates revised_bars, if at least so many bars are waiting. */
void repeats_ask(struct repeats *r, struct trade_check *via, size_t bars_min);
void repeats_fini(struct repeats *r);

#endif
