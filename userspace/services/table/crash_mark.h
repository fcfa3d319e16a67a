/*
 * crash_mark.h - notes that the process dies of a fault in the table's writer
 * (docs/design/shared-work.md#crashes-of-the-writer).
 *
 * The mark is the empty file `table-crashed` in the data directory, and its modification time is
 * that of the crash. A signal handler makes it, and wakes the jobs as for a changed setting. The
 * process then lives until a job has recorded the crash and removed the mark, or for two seconds.
 *
 * Thread:  any, unless a function says otherwise. There is one state for the process.
 * Errors:  a crash is not counted if its mark cannot be made.
 */
#ifndef SLUICE_TABLE_CRASH_MARK_H
#define SLUICE_TABLE_CRASH_MARK_H

#include <stdint.h>

#define CRASH_MARK_NAME "table-crashed"

/* Installs the handler for the rest of the process's life. Call it once, before the table starts.
 * Without it, there is never a mark. Returns 0 or a negative errno. */
int crash_mark_watch(const char *data_dir);

/* For the job `table`. Every fault of the calling thread counts from now on. While is_working is
 * set, so do the faults of other threads. */
void crash_mark_set_working(bool is_working);

/* Returns the Unix time of the crash that has left a mark, or 0 if there is no mark. */
uint64_t crash_mark_ns(void);
[[nodiscard]] int crash_mark_remove(void);

#endif
