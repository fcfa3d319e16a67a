/*
 * backup_note.h - DIR/backup.json: the node that a backup is from, and its last record.
 *
 *   {"version": 1, "clusterId": "<32 hex digits>", "node": 1, "index": 4711, "epoch": 1,
 *    "digest": "<64 hex digits>", "timeNs": 1797951600000000000, "noneWithdrawn": true,
 *    "noneTracked": true, "noneMissing": true, "begins": 0}
 *
 * It is written when the backup is durable up to there.
 */
#ifndef SLUICE_CLI_RESTORE_BACKUP_NOTE_H
#define SLUICE_CLI_RESTORE_BACKUP_NOTE_H

#include <stdint.h>

#include "base/hash.h"
#include "cli/files/state_dir.h"

#define BACKUP_NOTE "backup.json"

struct backup_note {
    uint8_t cluster_id[16];
    uint64_t node, index;         /* of the last record */
    uint64_t epoch;               /* of that record; 0: the note does not say */
    uint8_t digest[SHA256_BYTES]; /* of the chain there */
    uint64_t time_ns;             /* the log has no other records of this time or before */
    struct state_note state;      /* only cli/files/state_dir.c reads this */
};

/* Returns CLI_OK, -1 if there is none, or an exit code after an error message. */
int backup_note_read(struct backup_note *ret, const char *dir);
/* Returns CLI_OK, or an exit code after an error message. */
[[nodiscard]] int backup_note_write(const struct backup_note *n, const char *dir);

#endif
