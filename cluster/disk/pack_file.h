/*
 * pack_file.h - packs (cluster/pack/pack.h) as files in the log's directory.
 *
 *   FIRST-LAST-ID.pack   a local pack, which replaces the files of its segments
 *   FIRST-LAST-ID.stub   the end of a pack that is in the bucket, and where to find the rest
 *
 *   | the pack's bytes from held_from on | zeros | locator | trailer |   a multiple of 4 KiB
 *
 * The numbers have 16 hex digits. Only the segments from record FIRST to LAST belong to the log, so
 * a rename drops segments at either end. ID is a hash of the file, which never changes, so caches
 * know a pack by it.
 *
 * Thread:  any, one owner of the disk.
 * Memory:  PACK_OUTPUT_BYTES while a file is written.
 * Errors:  -EILSEQ: the file is damaged. Others are the disk's.
 */
#ifndef SLUICE_CLUSTER_DISK_PACK_FILE_H
#define SLUICE_CLUSTER_DISK_PACK_FILE_H

#include "base/output/byte_range.h"
#include "base/file.h"
#include "cluster/log/disk.h"

#define PACK_FILE_MAGIC      0x4b41504543494c53ull /* "SLICEPAK" */
#define PACK_FILE_VERSION    1u
#define PACK_FILE_NAME_BYTES 56u
#define PACK_OUTPUT_BYTES    (512u << 10) /* the log's own writes may wait for one of these */
#define STUB_LOCATOR_BYTES   2048u
#define PACK_TEMPORARY       "pack.tmp" /* until a new pack is whole */

/* Releases that cannot read packs refuse a directory with this file, and print its name. The dot
 * hides it from scripts that look for `*.seg`. */
#define PACK_MARKER ".packs-need-a-later-release.seg"
/* Their `query --dir` ignores that name, and would give a short answer. It fails on this one. */
#define PACK_MARKER_FOR_READERS "f000000000000000-ffffffffffffffff.seg"

struct pack_file_trailer {
    uint64_t pack_bytes, held_from;
    uint32_t locator_bytes;
    uint32_t version;
    uint32_t zero;
    uint32_t crc; /* of the locator and the fields above */
    uint64_t magic;
};
static_assert(sizeof(struct pack_file_trailer) == 40, "stored");

struct pack_name {
    uint64_t first, last, id;
    bool stub;
};

void pack_name_format(const struct pack_name *n, char ret[PACK_FILE_NAME_BYTES]);
bool pack_name_parse(const char *text, struct pack_name *ret);
/* For qsort(): by first record, and then the widest first. */
int pack_name_compare(const void *a, const void *b);

struct pack_file {
    struct disk *disk;
    int file; /* -1: closed */
    struct pack_name name;
    struct pack_file_trailer trailer;
    char text[PACK_FILE_NAME_BYTES];
    char locator[STUB_LOCATOR_BYTES];
};

/* After an error it is closed. -EPROTONOSUPPORT: a later version. */
int pack_file_open(struct pack_file *f, struct disk *d, const struct pack_name *name);
void pack_file_close(struct pack_file *f);
/* Reads bytes that the file holds, at their offset in the pack, with any alignment. */
int pack_file_read(const struct pack_file *f, void *buf, size_t bytes, uint64_t offset);

/* Writes such a file under a temporary name. */
struct pack_output {
    struct disk *disk;
    const char *temporary;
    int file;     /* -1: closed */
    int unsynced; /* the same file, through the page cache; -1: not open */
    struct file_pace pace;
    uint8_t *buf;
    size_t used;
    uint64_t written, id;
};

/* Also makes PACK_MARKER. pack_output_close() must follow in every case. */
int pack_output_open(struct pack_output *o, struct disk *d, const char *temporary);
struct byte_sink pack_output_sink(struct pack_output *o);
/* The bytes so far are the pack's from held_from on. The file is durable then, and o->id is set. */
[[nodiscard]] int pack_output_finish(struct pack_output *o, uint64_t held_from,
                                     const char *locator);
/* Removes the file if `discard` is set. */
void pack_output_close(struct pack_output *o, bool discard);

/* Makes both markers durably, unless they are there. */
int pack_marker_make(struct disk *d);
bool pack_marker_exists(struct disk *d);
/* Opens a file that has its temporary name yet. */
int pack_file_open_as(struct pack_file *f, struct disk *d, const struct pack_name *name,
                      const char *text);

#endif
