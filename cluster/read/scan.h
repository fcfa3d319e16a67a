/*
 * scan.h - reads one segment from its beginning, record by record, with every check.
 *
 * It reads large pieces, and the next one while it checks the last, so a start runs at the disk's
 * speed. Records that cannot be read count as bad, like those whose CRC does not match.
 *
 * Thread:  any, one owner.  Memory:  buf is the caller's.  Errors:  see scan_next().
 */
#ifndef SLUICE_CLUSTER_READ_SCAN_H
#define SLUICE_CLUSTER_READ_SCAN_H

#include "cluster/log/ahead.h"
#include "cluster/log/segment.h"

#define SCAN_BYTES AHEAD_BYTES

enum scan_result {
    SCAN_RECORD,
    SCAN_NONE,  /* zeros where the next record would be */
    SCAN_BAD,   /* something else; why has the reason */
    SCAN_ENDED, /* the last record ended the segment */
};

struct scan {
    struct disk *disk;
    int file; /* -1: closed */
    struct ahead ahead;
    struct segment segment; /* bytes: of the file; header.segment_bytes is what it was made with */
    struct segment_header header;
    uint32_t seed;
    const char *why;
    /* The position behind the last good record. */
    uint64_t offset, index, term, time_ns; /* index: of the next record */
    uint8_t digest[SHA256_BYTES];
    bool ended, sealed; /* sealed: by a LOG_SEAL */
};

/* Opens a segment and checks its header and its length; last: no segment is behind it. buf:
 * SCAN_BYTES, 4 KiB aligned. Returns 0, -EILSEQ (why is set) or the disk's error; the file is
 * closed then. */
int scan_open(struct scan *s, struct disk *d, const struct segment *segment, bool last, void *buf);
/* The same without reading the header. The caller passes the facts about the record before. */
int scan_open_headless(struct scan *s, struct disk *d, const struct segment *segment,
                       const uint8_t before[SHA256_BYTES], void *buf);
void scan_close(struct scan *s);

/* Ends the scan, but keeps the file open for the caller. */
int scan_take_file(struct scan *s);

/* ret (borrowed until the next call) is set for SCAN_RECORD. */
enum scan_result scan_next(struct scan *s, const struct record_header **ret);

/* Looks at the bytes behind the last good record. Returns the end of the last block that is not
 * zero (offset if all are), the highest durable index in any whole record header there, and the
 * highest index of such a record. */
struct scan_rest {
    uint64_t dirty_end, durable, highest;
};
void scan_rest(struct scan *s, struct scan_rest *ret);

/* The place where the segment continues behind the bad part: the first whole record header whose
 * index is above that of the last good record, and below limit. Its payload was not checked. */
struct scan_anchor {
    uint64_t offset, index;
    uint8_t before[SHA256_BYTES];
};
bool scan_anchor(struct scan *s, uint64_t above, uint64_t limit, struct scan_anchor *ret);

#endif
