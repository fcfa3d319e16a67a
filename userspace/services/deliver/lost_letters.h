/*
 * lost_letters.h - closes and reports the dead letters whose events retention has removed.
 *
 * A row of letters only knows the oldest of its events. If the log begins after that one but still
 * has the row's last entry, the letters are read to see which of them are lost.
 *
 * Thread:  the bus thread.
 * Memory:  a reader of the log, during a search.
 * Errors:  a row that cannot be read is searched again the next time.
 */
#ifndef SLUICE_DELIVER_LOST_LETTERS_H
#define SLUICE_DELIVER_LOST_LETTERS_H

#include "deliver/recorder.h"

/* The last search that has found nothing; zeroed: there was none. */
struct lost_letters {
    uint64_t first_index;    /* the log began there */
    uint64_t progress_index; /* it has seen the letters up to this entry */
};

/* Between recorder_begin() and recorder_end(). A long search is continued by the next call. */
void lost_letters_close(struct lost_letters *clean, struct recorder *r,
                        const struct bus_config *config);

#endif
