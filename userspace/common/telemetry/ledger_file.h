/*
 * ledger_file.h - the account of earlier runs, kept in <data>/ledger.
 *
 *   | magic 4 | version 4 | closed 4 | CRC32C of what follows 4 | since 8 | struct ledger |
 *
 * Version 4. Counters are only ever added at the ledger's end: what a file lacks is 0, and what it
 * has beyond ours is left out. Version 3 had room for fewer reasons to drop a datagram; it is read.
 *
 * Written under a temporary name, synced and renamed. It is saved when it has changed and, closed,
 * at a clean stop. After a crash it says what was in flight at the last save: those events are
 * carried on as `unaccounted`. If the process dies, the counts since the last save are lost. They
 * are lost in every term alike, so the account still balances. The log itself shows which events
 * are committed.
 *
 * Thread: one at a time.
 */
#ifndef SLUICE_TELEMETRY_LEDGER_FILE_H
#define SLUICE_TELEMETRY_LEDGER_FILE_H

#include <limits.h>

#include "telemetry/ledger.h"

struct ledger_file {
    char path[PATH_MAX], tmp[PATH_MAX];
    struct ledger saved;
    bool is_saved; /* by this run, and not closed */
};

/* Reads <dir>/ledger into ret and ret_since_ns (left alone when there is none yet). ret_lost:
 * events that became unaccounted because the run before did not close its account. Returns 0,
 * -EILSEQ for a damaged file (ret is then zero), or the disk's error. */
int ledger_file_open(struct ledger_file *f, const char *dir, struct ledger *ret,
                     uint64_t *ret_since_ns, uint64_t *ret_lost);

/* Writes nothing if the file has this account already. */
[[nodiscard]] int ledger_file_save(struct ledger_file *f, const struct ledger *l, uint64_t since_ns,
                                   bool closed);

#endif
