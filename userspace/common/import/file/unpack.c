/*
 * unpack.c - reads gzip (RFC 1952) with zlib, zstd (RFC 8878) with libzstd, and zip with
 * libarchive. That is loaded on demand because it starts slowly, and ignores the checksums of gzip.
 */
#include "import/file/unpack.h"

#include <archive.h>
#include <archive_entry.h>
#include <errno.h>
#include <fcntl.h>
#include <locale.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <zstd_errors.h>

#include "base/clock.h"
#include "base/file.h"
#include "base/text_fault.h"
#include "base/utf8.h"
#include "import/file/dbn.h"
#include "import/file/foreign.h"
#include "net/library.h"

#define RAW_BYTES 131072u /* holds the name and the extra field of a zip's header */
#define PAUSE_MS  200     /* a pipe that is silent for so long has paused */

#define ZIP_HEADER     0x04034b50u
#define ZIP_DESCRIPTOR 0x08074b50u
#define ZIP_DIRECTORY  0x02014b50u
#define ZIP_END_64     0x06064b50u
#define ZIP_LOCATOR_64 0x07064b50u
#define ZIP_END        0x06054b50u

#define fail(u, ...) text_fail((u)->error, sizeof((u)->error), -EILSEQ, __VA_ARGS__)

/* clang-format off */
#define FUNCTIONS(F) \
    F(archive_read_new) F(archive_read_support_format_zip_streamable) F(archive_read_open) \
    F(archive_read_next_header) F(archive_read_data_block) F(archive_read_free) \
    F(archive_filter_bytes) F(archive_errno) F(archive_error_string) F(archive_entry_pathname) \
    F(archive_entry_filetype) F(archive_entry_is_encrypted) F(archive_entry_size_is_set) \
    F(archive_format_name)
static struct { FUNCTIONS(LIBRARY_POINTER) } lib;
/* clang-format on */
static struct library library = { "libarchive.so.13", "libarchive13", FUNCTIONS(LIBRARY_NAME),
                                  .functions = &lib };

const char *unpack_kind_name(enum unpack_kind kind)
{
    static const char *const names[] = { NULL, "gzip", "zstd", "zip" };

    return names[kind];
}

static uint64_t little(const uint8_t *at, unsigned bytes)
{
    uint64_t n = 0;

    while (bytes-- > 0)
        n = n << 8 | at[bytes];
    return n;
}

static enum unpack_kind kind_of(const uint8_t *at, size_t bytes)
{
    const uint32_t magic = bytes >= 4 ? (uint32_t)little(at, 4) : 0;

    if (bytes >= 2 && at[0] == 0x1f && at[1] == 0x8b)
        return UNPACK_GZIP;
    if (magic == ZSTD_MAGICNUMBER ||
        (magic & ZSTD_MAGIC_SKIPPABLE_MASK) == ZSTD_MAGIC_SKIPPABLE_START)
        return UNPACK_ZSTD;
    return magic == ZIP_HEADER || magic == ZIP_END ? UNPACK_ZIP : UNPACK_PLAIN;
}

/* --- the file ------------------------------------------------------------------------------- */

struct unpack_seen unpack_seen(const struct unpack *u)
{
    return (struct unpack_seen){ u->stat, u->offset, u->packed_bytes_max, u->packed_bytes,
                                 XXH3_64bits_digest(u->digest) };
}

/* Fails unless the file still begins with the bytes that were seen. */
static int change_check(struct unpack *u, struct unpack_seen seen)
{
    struct stat now;
    uint8_t piece[16384];
    ssize_t n = 1;

    if (!S_ISREG(seen.stat.st_mode) || seen.bytes_max == 0 || fstat(u->fd, &now) < 0 ||
        (now.st_ino == seen.stat.st_ino && now.st_size == seen.stat.st_size &&
         memcmp(&now.st_mtim, &seen.stat.st_mtim, sizeof now.st_mtim) == 0))
        return 0;
    XXH3_state_t *state = XXH3_createState();

    if (XXH3_64bits_reset(state) != XXH_OK)
        return fail(u, "cannot be read: %s", strerror(ENOMEM));
    for (uint64_t at = 0; n > 0 && at < seen.bytes; at += (size_t)n) {
        n = pread(u->fd, piece, MIN(sizeof piece, seen.bytes - at), seen.offset + (off_t)at);
        XXH3_64bits_update(state, piece, (size_t)MAX(n, 0));
    }
    const bool is_intact = XXH3_64bits_digest(state) == seen.digest &&
                           now.st_size >= seen.offset + (off_t)seen.bytes_max;

    XXH3_freeState(state);
    return is_intact ? 0 : fail(u, "has changed since it was first read; send it again");
}

/* Looks whether a plain text ends within a line. Binary files and UTF-16 have NULs, and JSON shows
 * its end by a bracket. */
static void last_line_look(struct unpack *u, bool has_writer)
{
    const size_t bytes = MIN(u->packed_bytes_max, RAW_BYTES);
    const uint64_t from = u->packed_bytes_max - bytes;

    if (bytes < 4 || pread(u->fd, u->raw, 4, u->offset) != 4 ||
        kind_of(u->raw, 4) != UNPACK_PLAIN ||
        pread(u->fd, u->raw, bytes, u->offset + (off_t)from) != (ssize_t)bytes)
        return;
    const uint8_t *end = memrchr(u->raw, '\n', bytes);

    if (end == NULL || memchr(u->raw, '\0', bytes) || strchr("\r\n}]", u->raw[bytes - 1]))
        return;
    u->omits_last_line = has_writer;
    if (has_writer)
        u->packed_bytes_max = from + (size_t)(end + 1 - u->raw);
    else
        u->last_line = UNPACK_LAST_MAY_GROW;
}

/* Reads a further byte of the last line, if the file has got one since it was opened. */
static ssize_t last_line_read(struct unpack *u, uint8_t *to)
{
    const ssize_t n = read(u->fd, to, 1);

    if (n > 0) {
        u->packed_bytes_max++;
        u->last_line = *to == '\n' ? UNPACK_LAST_STAYS : UNPACK_LAST_GROWS;
    }
    return n;
}

static ssize_t packed_read(struct unpack *u, void *to, size_t bytes)
{
    if (u->is_file && bytes > u->packed_bytes_max - u->packed_bytes)
        bytes = u->packed_bytes_max - u->packed_bytes;
    const ssize_t n = u->raw_ended                                      ? 0
                      : bytes == 0 && u->last_line != UNPACK_LAST_STAYS ? last_line_read(u, to)
                                                                        : read(u->fd, to, bytes);

    if (n < 0)
        return fail(u, "cannot be read: %s", strerror(errno));
    if (n == 0 && u->last_line == UNPACK_LAST_GROWS)
        return fail(u, "has grown while it was read, but its last line has no end; send it again");
    XXH3_64bits_update(u->digest, to, (size_t)n);
    u->packed_bytes += (size_t)n;
    u->raw_ended = n == 0;
    return n > 0 ? n : change_check(u, unpack_seen(u));
}

static size_t raw_left(const struct unpack *u) { return u->raw_end - u->raw_at; }

/* Returns 1 when so many bytes are at raw_at, 0 if the file ends before, or an error. */
static int raw_need(struct unpack *u, size_t bytes)
{
    while (raw_left(u) < bytes) {
        ssize_t n;

        memmove(u->raw, u->raw + u->raw_at, raw_left(u));
        u->raw_end -= u->raw_at;
        u->raw_at = 0;
        n = packed_read(u, u->raw + u->raw_end, RAW_BYTES - u->raw_end);
        if (n <= 0)
            return (int)n;
        u->raw_end += (size_t)n;
    }
    return 1;
}

/* The same where the archive cannot end. Returns 0 or an error. */
static int raw_demand(struct unpack *u, size_t bytes)
{
    const int rc = raw_need(u, bytes);

    if (rc != 0)
        return rc < 0 ? rc : 0;
    return fail(u, "is truncated: its %s data ends too early, after %ju bytes; fetch it again",
                unpack_kind_name(u->kind), (uintmax_t)u->packed_bytes);
}

static int damaged(struct unpack *u, const char *why)
{
    if (u->zip.may_need_directory)
        return fail(u, "cannot be unpacked as a stream, because its sizes follow its data and its "
                       "method is not deflate; unpack it with unzip or 7z, and send its files");
    return fail(u, "is damaged (%s: %.*s), so what was read of it may be wrong; fetch it again",
                unpack_kind_name(u->kind), (int)strcspn(why, "\n"), why);
}

/* --- steps: each returns the bytes that it made, perhaps none, or an error -------------------- */

static ssize_t raw_copy(struct unpack *u, void *to, size_t bytes)
{
    bytes = bytes < raw_left(u) ? bytes : raw_left(u);
    memcpy(to, u->raw + u->raw_at, bytes);
    u->raw_at += bytes;
    return (ssize_t)bytes;
}

static ssize_t plain_step(struct unpack *u, void *to, size_t bytes)
{
    const ssize_t n = raw_left(u) > 0 ? raw_copy(u, to, bytes) : packed_read(u, to, bytes);

    u->ended = n == 0;
    return n;
}

/* A library may hold contents back, so the file is read only when a call has made none. */
static ssize_t inflate_step(struct unpack *u, void *to, size_t bytes)
{
    int rc;

    u->z.next_in = u->raw + u->raw_at;
    u->z.avail_in = (uInt)raw_left(u);
    u->z.next_out = to;
    u->z.avail_out = (uInt)bytes;
    rc = inflate(&u->z, Z_NO_FLUSH);
    u->raw_at = u->raw_end - u->z.avail_in;
    u->in_frame = rc != Z_STREAM_END;
    bytes -= u->z.avail_out;
    if (rc != Z_OK && rc != Z_STREAM_END && rc != Z_BUF_ERROR)
        return damaged(u, u->z.msg != NULL ? u->z.msg : "no memory");
    return bytes > 0 || !u->in_frame ? (ssize_t)bytes : raw_demand(u, 1);
}

/* Between two frames the file may end. Tapes and some writers pad gzip with zeros. */
static int frame_begin(struct unpack *u)
{
    int rc;

    while ((rc = raw_need(u, 1)) > 0 && u->kind == UNPACK_GZIP && u->raw[u->raw_at] == 0)
        u->raw_at++;
    u->ended = rc == 0;
    u->in_frame = rc > 0;
    if (rc > 0 && u->kind == UNPACK_GZIP)
        inflateReset(&u->z);
    return rc < 0 ? rc : 0;
}

static ssize_t zstd_step(struct unpack *u, void *to, size_t bytes)
{
    ZSTD_inBuffer in = { u->raw, u->raw_end, u->raw_at };
    ZSTD_outBuffer out = { to, bytes, 0 };
    const size_t rc = ZSTD_decompressStream(u->zstd, &out, &in);

    if (ZSTD_getErrorCode(rc) == ZSTD_error_frameParameter_windowTooLarge)
        return fail(u, "needs more than 128 MiB to be unpacked; unpack it into a pipe: zstd -dc "
                       "--long=31 FILE | sluice send -");
    if (ZSTD_isError(rc))
        return damaged(u, ZSTD_getErrorName(rc));
    u->raw_at = in.pos;
    u->in_frame = rc != 0;
    return out.pos > 0 || !u->in_frame ? (ssize_t)out.pos : raw_demand(u, 1);
}

/* Moves raw_at to the first byte that libarchive has not consumed. What it has only looked at stays
 * in raw, because the directory is read from there. */
static void zip_follow(struct unpack *u)
{
    const uint64_t at = u->zip.begin + (uint64_t)lib.archive_filter_bytes(u->zip.reader, -1);

    u->raw_at = u->raw_end - (size_t)(u->packed_bytes - at);
}

/* The file never ends for libarchive, which stops before the directory. */
static la_ssize_t on_zip_read(struct archive *reader, void *arg, const void **ret)
{
    struct unpack *u = arg;

    if (u->zip.given > u->zip.begin)
        zip_follow(u);
    const size_t held = raw_left(u) - (size_t)(u->packed_bytes - u->zip.given);

    if (raw_demand(u, held + 1) < 0)
        return ARCHIVE_FATAL;
    *ret = u->raw + u->raw_at + held;
    u->zip.given = u->packed_bytes;
    return (la_ssize_t)(raw_left(u) - held);
}

static int zip_failure(struct unpack *u, int rc)
{
    const char *why = lib.archive_error_string(u->zip.reader) ?: "it cannot be unpacked";

    if (u->error[0] != '\0') /* on_zip_read() has said why */
        return -EILSEQ;
    if (rc == ARCHIVE_FAILED && lib.archive_errno(u->zip.reader) == EILSEQ)
        return fail(u, "cannot be unpacked (%s); unpack it with 7z", why);
    return damaged(u, why);
}

/* Java and Go end a member of 4 GiB or more with 8-byte sizes that its header does not announce.
 * libarchive 3.6 stops before them, warns of a wrong size, and does not compare the CRC. */
static bool zip_is_confirmed(const struct unpack *u, uint64_t member_bytes)
{
    const uint8_t *h = u->raw + u->raw_at;

    return raw_left(u) >= 24 && little(h, 4) == ZIP_DESCRIPTOR && little(h + 4, 4) == u->zip.crc &&
           little(h + 16, 8) == member_bytes;
}

static ssize_t zip_step(struct unpack *u, void *to, size_t bytes)
{
    if (u->zip.block_bytes == 0) {
        la_int64_t offset;
        const int rc =
            lib.archive_read_data_block(u->zip.reader, &u->zip.block, &u->zip.block_bytes, &offset);

        if (rc != ARCHIVE_OK && rc != ARCHIVE_EOF && rc != ARCHIVE_WARN)
            return zip_failure(u, rc);
        zip_follow(u);
        if (u->zip.block_bytes > 0)
            u->zip.crc = crc32_z(offset > 0 ? u->zip.crc : 0, u->zip.block, u->zip.block_bytes);
        if (rc == ARCHIVE_WARN && !zip_is_confirmed(u, (uint64_t)offset + u->zip.block_bytes))
            return zip_failure(u, rc);
        u->zip.members += u->zip.block_bytes > 0 && offset == 0;
        u->ended = rc == ARCHIVE_EOF;
        return 0;
    }
    bytes = bytes < u->zip.block_bytes ? bytes : u->zip.block_bytes;
    memcpy(to, u->zip.block, bytes);
    u->zip.block = (const uint8_t *)u->zip.block + bytes;
    u->zip.block_bytes -= bytes;
    return (ssize_t)bytes;
}

static ssize_t contents_read(struct unpack *u, void *to, size_t bytes)
{
    const unsigned ratio_max = u->kind == UNPACK_ZSTD ? 1000 : 250; /* deflate ends at 1,032 */
    ssize_t n = u->error[0] != '\0' ? -EILSEQ : 0;

    while (n == 0 && !u->ended)
        n = u->kind == UNPACK_PLAIN  ? plain_step(u, to, bytes)
            : u->kind == UNPACK_ZIP  ? zip_step(u, to, bytes)
            : !u->in_frame           ? frame_begin(u)
            : u->kind == UNPACK_GZIP ? inflate_step(u, to, bytes)
                                     : zstd_step(u, to, bytes);
    u->plain_bytes += n > 0 ? (size_t)n : 0;
    if (u->plain_bytes > UNPACK_FREE_BYTES &&
        u->plain_bytes / ratio_max > u->packed_bytes - raw_left(u))
        return fail(u,
                    "unpacks to more than %u times its size, as a zip bomb does and market data "
                    "does not; if you trust it, unpack it yourself into sluice send -",
                    ratio_max);
    return n;
}

/* --- members -------------------------------------------------------------------------------- */

static int raw_skip(struct unpack *u, uint64_t bytes)
{
    while (bytes > raw_left(u)) {
        bytes -= raw_left(u);
        u->raw_at = u->raw_end;
        if (raw_demand(u, 1) < 0)
            return -EILSEQ;
    }
    u->raw_at += bytes;
    return 0;
}

static int zip_deleted_fail(struct unpack *u)
{
    u->zip.has_deleted = true;
    return fail(u, "was changed in place, and still has the bytes of a deleted or replaced member; "
                   "unpack it with unzip, which leaves those out, and send its files");
}

/* Passes over the zeros after an archive. Returns as zip_directory_skip(). */
static int zip_next_find(struct unpack *u)
{
    int rc;

    while ((rc = raw_need(u, 1)) > 0 && u->raw[u->raw_at] == 0)
        u->raw_at++;
    if (rc > 0)
        rc = raw_need(u, 4);
    if (rc <= 0)
        return rc;
    if (little(u->raw + u->raw_at, 4) == ZIP_DIRECTORY) /* a newer one of the same members */
        return zip_deleted_fail(u);
    return kind_of(u->raw + u->raw_at, 4) == UNPACK_ZIP ? 1 : change_check(u, unpack_seen(u));
}

/* Passes over the directory (PKWARE's APPNOTE, 4.3) up to its end record. libarchive does not read
 * it from a stream, and skips a member whose header is damaged, so only this shows that the archive
 * is whole. Returns 1 if another archive follows, 0 if none does, or an error. */
static int zip_directory_skip(struct unpack *u)
{
    uint64_t listed = 0;      /* members with contents */
    uint64_t said_offset = 0; /* of the directory in its archive, as the end record has it */

    if (raw_demand(u, 22) < 0)
        return -EILSEQ;
    /* libarchive may have left up to 8 bytes of the sizes that zip_is_confirmed() reads. */
    const uint8_t *first = memmem(u->raw + u->raw_at, 8 + 4, "PK\1\2", 4);

    if (first != NULL)
        u->raw_at = (size_t)(first - u->raw);
    const uint64_t offset = u->packed_bytes - raw_left(u) - u->zip.begin;

    for (uint64_t mark = 0; mark != ZIP_END;) {
        if (raw_demand(u, 22) < 0) /* the end record, which follows all others */
            return -EILSEQ;
        mark = little(u->raw + u->raw_at, 4);
        if (mark == ZIP_DIRECTORY && raw_demand(u, 46) < 0)
            return -EILSEQ;
        const uint8_t *h = u->raw + u->raw_at;
        const uint64_t bytes = mark == ZIP_DIRECTORY
                                   ? 46 + little(h + 28, 2) + little(h + 30, 2) + little(h + 32, 2)
                               : mark == ZIP_END_64     ? 12 + little(h + 4, 4)
                               : mark == ZIP_LOCATOR_64 ? 20
                               : mark == ZIP_END        ? 22 + little(h + 20, 2)
                                                        : 0;

        if (bytes == 0)
            return damaged(u, "its directory is broken");
        listed += mark == ZIP_DIRECTORY && little(h + 16, 4) != 0; /* the CRC of nothing is 0 */
        if (mark == ZIP_END && little(h + 16, 4) != UINT32_MAX)
            said_offset = little(h + 16, 4);
        if (raw_skip(u, bytes) < 0)
            return -EILSEQ;
    }
    /* An update that keeps the old directory looks like a second archive, but its offsets count
     * from the beginning of the first. */
    if (listed < u->zip.members || (u->zip.begin > 0 && said_offset > offset))
        return zip_deleted_fail(u);
    if (listed > u->zip.members)
        return damaged(u, "a member of its directory is missing");
    return zip_next_find(u);
}

static int zip_open(struct unpack *u)
{
    char why[sizeof u->error - 32];

    if (library_load(&library, why, sizeof why) < 0)
        return fail(u, "is a zip archive, but %s", why);
    u->zip.reader = lib.archive_read_new();
    if (u->zip.reader == NULL)
        return fail(u, "cannot be read: %s", strerror(ENOMEM));
    u->zip.begin = u->zip.given = u->packed_bytes - raw_left(u);
    u->zip.members = 0;
    const int rc = lib.archive_read_support_format_zip_streamable(u->zip.reader)
                       ?: lib.archive_read_open(u->zip.reader, u, NULL, on_zip_read, NULL);

    return rc == ARCHIVE_OK ? 0 : zip_failure(u, rc);
}

static void zip_close(struct unpack *u)
{
    if (u->zip.reader != NULL)
        lib.archive_read_free(u->zip.reader);
    u->zip.reader = NULL;
}

/* Returns 1, 0 at the directory, or an error. libarchive converts names to the thread's locale, and
 * only warns of a name that it cannot convert. */
static int zip_entry_read(struct unpack *u)
{
    const locale_t utf8 = newlocale(LC_CTYPE_MASK, "C.UTF-8", NULL), before = uselocale(utf8);
    struct archive_entry *entry;
    const int rc = lib.archive_read_next_header(u->zip.reader, &entry);
    const bool is_entry = rc == ARCHIVE_OK || rc == ARCHIVE_WARN;
    const char *name = is_entry ? lib.archive_entry_pathname(entry) ?: "?" : "";
    const size_t bytes = strlen(name);

    uselocale(before);
    if (utf8 != NULL)
        freelocale(utf8);
    if (!is_entry && rc != ARCHIVE_EOF)
        return zip_failure(u, rc);
    zip_follow(u);
    if (!is_entry)
        return 0;
    /* The end of a long name tells more than its folders. */
    strcpy(u->member, name + (bytes < sizeof u->member ? 0 : bytes - (sizeof u->member - 1)));
    utf8_make_plain(u->member);
    if (lib.archive_entry_is_encrypted(entry))
        return fail(u, "is encrypted; unpack it with unzip and its password");
    const char *method = lib.archive_format_name(u->zip.reader) ?: "";

    u->zip.may_need_directory |= !lib.archive_entry_size_is_set(entry) &&
                                 !strstr(method, "(deflation)") &&
                                 !strstr(method, "(uncompressed)");
    u->zip.members += lib.archive_entry_filetype(entry) == AE_IFLNK; /* its contents are read */
    u->ended = false;
    return 1;
}

static int zip_header_read(struct unpack *u)
{
    u->member[0] = '\0';
    for (;;) {
        int rc = (u->zip.reader == NULL ? zip_open(u) : 0) ?: zip_entry_read(u);

        if (rc != 0)
            return rc;
        zip_close(u);
        rc = zip_directory_skip(u);
        if (rc <= 0)
            return rc;
    }
}

/* Is it a folder, or a file that macOS or Windows has added? */
static bool is_metadata(const char *member)
{
    const char *slash = strrchr(member, '/'), *name = slash != NULL ? slash + 1 : member;

    return (slash != NULL && *name == '\0') || strncmp(name, "._", 2) == 0 ||
           strncmp(member, "__MACOSX/", 9) == 0 || strcmp(name, ".DS_Store") == 0 ||
           strcasecmp(name, "Thumbs.db") == 0 || strcasecmp(name, "desktop.ini") == 0;
}

int unpack_next(struct unpack *u)
{
    int rc;

    dbn_close(u->dbn);
    u->dbn = NULL;
    if (u->kind != UNPACK_ZIP)
        return u->members++ == 0;
    if (u->members > 0 && u->zip.reader == NULL) /* an earlier call has reached the end */
        return u->error[0] != '\0' ? -EILSEQ : 0;
    do {
        const char *foreign;
        ssize_t n = 0;

        while (u->members > 0 && (n = contents_read(u, u->head, UNPACK_HEAD_BYTES)) > 0)
            continue;
        u->members++;
        rc = n < 0 ? (int)n : zip_header_read(u);
        if (rc > 0 && (foreign = foreign_by_member(u->member)) != NULL) {
            u->member[0] = '\0';
            return fail(u, "%s", foreign);
        }
    } while (rc > 0 && is_metadata(u->member));
    u->head_at = u->head_end = 0;
    return rc;
}

bool unpack_ends_with_deleted(struct unpack *u)
{
    while (u->kind == UNPACK_ZIP && unpack_next(u) > 0)
        continue;
    return u->zip.has_deleted;
}

/* --- contents ------------------------------------------------------------------------------- */

static bool is_ready_within(const struct unpack *u, int ms)
{
    struct pollfd p = { .fd = u->fd, .events = POLLIN };

    return u->is_file || u->ended || raw_left(u) > 0 || u->zip.block_bytes > 0 ||
           poll(&p, 1, ms) != 0;
}

/* A line of JSON, or the line after a header. */
static bool has_record(const struct unpack *u)
{
    const uint8_t *at = u->head, *end = at + u->head_end;

    while (at < end && (*at == '\n' || *at == '\r'))
        at++;
    end = memchr(at, '\n', (size_t)(end - at));
    return end != NULL && (*at == '{' || (*at == '[' && strchr("{0123456789", at[1]) != NULL) ||
                           memrchr(u->head, '\n', u->head_end) != end);
}

static ssize_t dbn_input_read(void *u, void *to, size_t bytes)
{
    return contents_read(u, to, bytes);
}

/* Replaces the head by its rows. */
static int dbn_look(struct unpack *u)
{
    ssize_t n;

    u->dbn = dbn_open(&(struct input){ .read = dbn_input_read, .arg = u }, u->head, u->head_end,
                      u->error, sizeof u->error);
    if (u->dbn == NULL)
        return fail(u, "cannot be read: %s", strerror(ENOMEM));
    n = dbn_read(u->dbn, u->head, UNPACK_HEAD_BYTES);
    u->head_end = n > 0 ? (size_t)n : 0;
    return n < 0 ? (int)n : 0;
}

int unpack_look(struct unpack *u, bool records)
{
    const uint64_t until_ns = clock_monotonic_ns() + NS_PER_S;
    enum unpack_kind inner;

    while (u->head_end < UNPACK_HEAD_BYTES &&
           (u->is_file || u->head_end == 0 || (records && !has_record(u)) ||
            is_ready_within(u, records && clock_monotonic_ns() < until_ns ? PAUSE_MS : 0))) {
        const ssize_t n = contents_read(u, u->head + u->head_end, UNPACK_HEAD_BYTES - u->head_end);

        if (n < 0 && memchr(u->head, '\n', u->head_end) == NULL)
            return (int)n;
        if (n <= 0) /* the reader gets an error after the bytes before it */
            break;
        u->head_end += (size_t)n;
    }
    if (dbn_begins(u->head, u->head_end))
        return dbn_look(u);
    inner = kind_of(u->head, u->head_end);
    if (inner == UNPACK_PLAIN)
        return 0;
    return fail(u,
                "is a nested archive (%s within %s); unpack the outer one, and send its contents",
                unpack_kind_name(inner), unpack_kind_name(u->kind));
}

static ssize_t input_read(void *arg, void *to, size_t bytes)
{
    struct unpack *u = arg;

    if (u->head_at == u->head_end)
        return u->dbn != NULL ? dbn_read(u->dbn, to, bytes) : contents_read(u, to, bytes);
    bytes = bytes < u->head_end - u->head_at ? bytes : u->head_end - u->head_at;
    memcpy(to, u->head + u->head_at, bytes);
    u->head_at += bytes;
    return (ssize_t)bytes;
}

static bool input_ready(void *arg)
{
    const struct unpack *u = arg;

    return u->head_at < u->head_end || (u->dbn != NULL && dbn_is_ready(u->dbn)) ||
           is_ready_within(u, 0);
}

struct input unpack_input(struct unpack *u)
{
    return (struct input){ .read = input_read,
                           .ready = input_ready,
                           .arg = u,
                           .is_whole = S_ISREG(u->stat.st_mode) || u->kind != UNPACK_PLAIN };
}

/* Copies the whole pipe, whose first bytes are in raw, into the file. */
static int pipe_copy(struct unpack *u, int to)
{
    int e = file_write(to, u->raw, u->raw_end, 0);
    ssize_t n = 1;

    for (uint64_t at = u->raw_end; e == 0 && n > 0; at += (size_t)n) {
        n = read(u->fd, u->head, UNPACK_HEAD_BYTES);
        e = n < 0 ? -errno : file_write(to, u->head, (size_t)n, at);
    }
    return e;
}

/* Replaces the pipe by a copy, and refuses that if it has a deleted member. Other faults are left
 * to the reader, which gets the bytes before them. */
static int zip_pipe_save(struct unpack *u)
{
    const char *folder = getenv("TMPDIR") ?: "/var/tmp";
    const int copy = open(folder, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    const int e = copy < 0 ? -errno : pipe_copy(u, copy);
    struct unpack trial;

    u->zip.is_saved = copy >= 0;
    u->fd = copy >= 0 ? copy : u->fd;
    if (e < 0)
        return fail(u, "is a zip archive from a pipe, and cannot be saved in %.100s ($TMPDIR): %s",
                    folder, strerror(-e));
    const bool has_deleted =
        unpack_init(&trial, copy, NULL, false) == 0 && unpack_ends_with_deleted(&trial);

    unpack_fini(&trial);
    (void)lseek(copy, (off_t)u->raw_end, SEEK_SET);
    return has_deleted ? zip_deleted_fail(u) : 0;
}

int unpack_init(struct unpack *u, int fd, const struct unpack_seen *earlier, bool has_writer)
{
    const off_t at = earlier ? lseek(fd, earlier->offset, SEEK_SET) : lseek(fd, 0, SEEK_CUR);

    *u = (struct unpack){ .fd = fd,
                          .offset = at,
                          .digest = XXH3_createState(),
                          .raw = malloc(RAW_BYTES),
                          .head = malloc(UNPACK_HEAD_BYTES) };
    if (u->raw == NULL || u->head == NULL || XXH3_64bits_reset(u->digest) != XXH_OK ||
        fstat(fd, &u->stat) < 0)
        return fail(u, "cannot be read: %s", strerror(errno));
    u->is_file = S_ISREG(u->stat.st_mode) && at >= 0 && u->stat.st_size > at;
    if (u->is_file)
        u->packed_bytes_max = earlier ? earlier->bytes_max : (uint64_t)(u->stat.st_size - at);
    if (earlier == NULL)
        last_line_look(u, has_writer);
    else if (change_check(u, *earlier) < 0)
        return -EILSEQ;
    if (raw_need(u, 4) < 0)
        return -EILSEQ;
    u->kind = kind_of(u->raw, u->raw_end);
    if (u->kind == UNPACK_ZSTD
            ? (u->zstd = ZSTD_createDStream()) == NULL
            : u->kind == UNPACK_GZIP && inflateInit2(&u->z, 16 + MAX_WBITS) != Z_OK)
        return fail(u, "cannot be read: %s", strerror(ENOMEM));
    return u->kind == UNPACK_ZIP && !u->is_file ? zip_pipe_save(u) : 0;
}

void unpack_fini(struct unpack *u)
{
    inflateEnd(&u->z);
    zip_close(u);
    if (u->zip.is_saved)
        close(u->fd);
    u->zip.is_saved = false;
    ZSTD_freeDStream(u->zstd);
    dbn_close(u->dbn);
    u->dbn = NULL;
    XXH3_freeState(u->digest);
    u->digest = NULL;
    free(u->raw);
    free(u->head);
    u->zstd = NULL;
    u->raw = u->head = NULL;
}
