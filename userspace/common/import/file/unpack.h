/*
 * unpack.h - the contents of a file or a pipe, whether plain or packed by gzip, zstd or zip.
 *
 * The first bytes say how it is packed, never its name. A zip archive has several members, and
 * everything else has one. An archive is read from its beginning, so it may come from a pipe. Only
 * the directory at the end of a zip archive shows that a member was deleted. So a zip archive from
 * a pipe is first saved to a nameless file in $TMPDIR, and checked for that.
 *
 * Thread:  one reader, one thread.
 * Memory:  UNPACK_HEAD_BYTES, 128 KiB, and the window of zstd: 128 MiB at most.
 * Limits:  contents of more than UNPACK_FREE_BYTES may be 250 times their packed size, and with
 *          zstd 1,000 times.
 * Errors:  -EILSEQ and unpack.error, which goes on from the file's name. An error is final, and
 *          comes after all bytes that could be read: a broken input never seems to end.
 */
#ifndef SLUICE_IMPORT_FILE_UNPACK_H
#define SLUICE_IMPORT_FILE_UNPACK_H

#include <sys/stat.h>
#include <xxhash.h>
#include <zlib.h>
#include <zstd.h>

#include "import/input.h"

#define UNPACK_HEAD_BYTES 262144u
#define UNPACK_FREE_BYTES (8u << 20)
#define UNPACK_NAME_BYTES 512u

enum unpack_kind { UNPACK_PLAIN, UNPACK_GZIP, UNPACK_ZSTD, UNPACK_ZIP };

/* What a reader has seen of a file, so that the next one reads the same bytes. */
struct unpack_seen {
    struct stat stat;
    off_t offset;
    uint64_t bytes_max, bytes, digest; /* the digest is of `bytes` */
};

struct unpack {
    int fd;           /* borrowed, unless zip.is_saved */
    struct stat stat; /* at the beginning */
    bool is_file;     /* with a size: only so many bytes are read */
    off_t offset;     /* where they begin */
    enum { UNPACK_LAST_STAYS, UNPACK_LAST_MAY_GROW, UNPACK_LAST_GROWS } last_line;
    bool omits_last_line; /* its writer has not finished it */
    XXH3_state_t *digest; /* of packed_bytes */
    enum unpack_kind kind;
    uint64_t packed_bytes, packed_bytes_max, plain_bytes; /* read, of a file in all, and given */
    char member[UNPACK_NAME_BYTES];                       /* "" unless it is in a zip archive */
    char error[320];

    uint8_t *raw; /* bytes of the file that are not unpacked yet */
    size_t raw_at, raw_end;
    uint8_t *head; /* contents that were looked at, and are not read yet */
    size_t head_at, head_end;
    bool raw_ended, ended; /* the file; the member */
    bool in_frame;         /* of gzip or zstd */
    unsigned members;
    z_stream z;
    ZSTD_DStream *zstd;
    struct dbn *dbn; /* the member is DBN, and is given as CSV */
    struct {
        struct archive *reader; /* NULL between two archives */
        uint64_t begin, given; /* places in the file: the reader's first byte, and after its last */
        uint64_t members;      /* with contents, that the reader has found */
        const void *block;     /* the reader's contents that are not passed on yet */
        size_t block_bytes;
        uLong crc;               /* of the member so far */
        bool may_need_directory; /* a member's method has no end mark that libarchive follows */
        bool has_deleted;        /* the error is about a member that the directory does not list */
        bool is_saved;           /* fd is the copy of a pipe */
    } zip;
};

/* Reads the first bytes. unpack_fini() is due in any case. A file may grow meanwhile, but must not
 * change otherwise. It is read as far as `earlier` says, unless that is NULL. If it has a writer, a
 * last line without an end is left out. */
int unpack_init(struct unpack *u, int fd, const struct unpack_seen *earlier, bool has_writer);
struct unpack_seen unpack_seen(const struct unpack *u);
void unpack_fini(struct unpack *u);
/* Goes to the next member, or at first to the first one. Returns 1, 0 after the last, or an error.
 * The folders of an archive, and the files that systems hide in them, are no members. */
int unpack_next(struct unpack *u);
/* Reads the rest of a zip archive, and returns whether its directory shows a deleted member. Then
 * u->error says so. */
bool unpack_ends_with_deleted(struct unpack *u);
/* Looks at the member before it is read: u->head has u->head_end bytes then. Of a pipe, it takes
 * what is there, or with `records` waits for the first record, and a second for more. It refuses
 * archives within archives. */
int unpack_look(struct unpack *u, bool records);
/* The member's contents, for a reader. */
struct input unpack_input(struct unpack *u);
/* "gzip", "zstd", "zip", or NULL. */
const char *unpack_kind_name(enum unpack_kind kind);

#endif
