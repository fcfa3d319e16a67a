/*
 * twoslot.h - a small file that is always replaced as a whole: it has the same bytes in two slots,
 * written one after the other.
 *
 *   | slot 0, 4 KiB | slot 1, 4 KiB |
 *   slot: magic, version, CRC32C, sequence, length, payload, zeros
 *
 * A write makes slot 0 durable, then slot 1, and only then returns: any single slot may later rot
 * or be torn and the other still has the value. Of two valid slots the higher sequence counts; one
 * bad or older slot is repaired when the file is opened, so a value once read never goes back; two
 * bad slots are damage: -EILSEQ.
 */
#ifndef SLUICE_CLUSTER_TWOSLOT_H
#define SLUICE_CLUSTER_TWOSLOT_H

#include "cluster/log/disk.h"

#define TWOSLOT_PAYLOAD_MAX 4000u

struct twoslot {
    struct disk *disk;
    int file; /* -1 when closed */
    uint64_t sequence;
    void *page; /* 4 KiB, aligned */
    struct disk_write io;
    bool writing; /* twoslot_begin() has not ended */
    int error;    /* of that write; final */
};

/* Opens name on d, creating it with the given payload when it does not exist (written under a
 * temporary name, synced, renamed, directory synced). Fills payload (bytes of it, the exact stored
 * length) with the current value. magic distinguishes kinds of files. Returns 0, 1 when a slot was
 * repaired, -EILSEQ when both slots are bad or of another kind or length, or the disk's error. */
int twoslot_open(struct twoslot *t, struct disk *d, const char *name, uint32_t magic, void *payload,
                 size_t bytes);

/* The value is durable in both slots when it returns 0. Any error is final for the node. bytes may
 * be more than when the file was opened. From then on it has to be opened with the new size, also
 * after a crash between the two slots. */
[[nodiscard]] int twoslot_write(struct twoslot *t, const void *payload, size_t bytes);
/* The same through the disk's queue. Until t->writing is false, no other call may follow. */
void twoslot_begin(struct twoslot *t, const void *payload, size_t bytes);
void twoslot_close(struct twoslot *t);

/* Reads the value without repairing or creating anything. Returns 0, 1 when one slot is bad,
 * -EILSEQ when both are, -ENOENT, or the disk's error. */
int twoslot_peek(struct disk *d, const char *name, uint32_t magic, void *payload, size_t bytes);

#endif
