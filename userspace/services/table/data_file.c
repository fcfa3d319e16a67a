/*
 * data_file.c - writes and reads the notes of data files, and finds a file in their list.
 */
#include "table/data_file.h"

#include <stdckdint.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/text_fault.h"

enum { FORMAT_PLAIN = 1, FORMAT_SPLIT, FORMAT_UNREAD };

enum {
    AT_FORMAT,
    AT_TYPE,
    AT_CHECKSUM,
    AT_KIB,
    AT_TIME,
    AT_SECONDS,
    AT_FIRST,
    AT_RECORDS,
    AT_DIGEST,
    AT_CORRECTED,
    FIELDS
};
static const unsigned width[FIELDS] = { 1, 2, 7, 5, 7, 6, 9, 9, 8, 5 };
static const char digits[] = "0123456789abcdefghijklmnopqrstuvwxyz";

static_assert(ICEBERG_NOTE_BYTES > 59, "the sum of the widths");
static_assert(ICEBERG_TYPE_BYTES >= SETTINGS_NAME_BYTES, "a user's own type fits");

void data_type_name(char ret[ICEBERG_TYPE_BYTES], uint8_t type, type_name_fn names)
{
    static const char *const built_in[SETTINGS_CUSTOM_MIN] = {
        [1] = "trade", "quote", "orderbook", "bar", [SETTINGS_OTHER] = "_other"
    };
    const char *name = type < SETTINGS_CUSTOM_MIN ? built_in[type] : names(type);

    if (name != NULL)
        snprintf(ret, ICEBERG_TYPE_BYTES, "%s", name);
    else
        snprintf(ret, ICEBERG_TYPE_BYTES, "%u", type);
}

const char *data_piece_name(enum data_piece piece)
{
    static const char *const name[DATA_PIECES] = { NULL, "_amendment", "_amended" };

    return name[piece];
}

const char *data_file_name(const struct data_file *f)
{
    enum data_piece piece = 0;

    while (piece + 1 < DATA_PIECES && f->piece[piece].stored == NULL)
        piece++;
    return f->piece[piece].stored->name;
}

static unsigned fields_of(bool is_split) { return is_split ? FIELDS : AT_DIGEST; }

void data_file_note(const struct data_file *f, uint32_t checksum, char ret[ICEBERG_NOTE_BYTES])
{
    uint64_t field[FIELDS] = {
        f->is_split     ? FORMAT_SPLIT
        : f->has_unread ? FORMAT_UNREAD
                        : FORMAT_PLAIN,
        f->type,
        checksum,
        (f->memory_bytes + 1023) / 1024,
        f->first_ns / NS_PER_S,
        f->last_ns / NS_PER_S - f->first_ns / NS_PER_S,
        f->first,
        f->last - f->first,
        f->digest,
        f->corrected,
    };

    for (unsigned i = 0; i < fields_of(f->is_split); ret += width[i++]) {
        for (unsigned at = width[i]; at-- > 0; field[i] /= 36)
            ret[at] = digits[field[i] % 36];
    }
    *ret = '\0';
}

static bool read_note(struct data_file *ret, const struct iceberg_file *stored)
{
    const char *note = stored->note;
    const bool is_split = note[0] == digits[FORMAT_SPLIT];
    enum data_piece piece = is_split ? DATA_PIECES - 1 : DATA_MAIN;
    uint64_t field[FIELDS] = { 0 };

    while (piece > DATA_MAIN && strcmp(stored->type, data_piece_name(piece)) != 0)
        piece--;
    for (unsigned i = 0; i < fields_of(is_split); i++) {
        for (unsigned at = 0; at < width[i]; at++) {
            const char *digit = memchr(digits, *note++, 36);

            if (digit == NULL)
                return false;
            field[i] = field[i] * 36 + (uint64_t)(digit - digits);
        }
    }
    *ret = (struct data_file){
        .day = stored->day,
        .type = (uint8_t)field[AT_TYPE],
        .level = stored->level,
        .is_split = is_split,
        .has_unread = field[AT_FORMAT] == FORMAT_UNREAD,
        .first = field[AT_FIRST],
        .last = field[AT_FIRST] + field[AT_RECORDS],
        .first_ns = field[AT_TIME] * NS_PER_S,
        .last_ns = (field[AT_TIME] + field[AT_SECONDS] + 1) * NS_PER_S - 1,
        .memory_bytes = field[AT_KIB] * 1024,
        .time_ns_min = stored->time_ns_min,
        .time_ns_max = stored->time_ns_max,
        .amendments = piece == DATA_AMENDMENTS ? stored->rows : 0,
        .corrected = field[AT_CORRECTED],
        .digest = field[AT_DIGEST],
    };
    if (ckd_sub(&ret->rows, stored->rows, piece == DATA_MAIN ? field[AT_CORRECTED] : 0))
        return false;
    ret->piece[piece].stored = stored;
    ret->piece[piece].checksum = (uint32_t)field[AT_CHECKSUM];
    if (is_split)
        return *note == '\0' && (field[AT_TYPE] == sluice_v1_EventType_TRADE ||
                                 field[AT_TYPE] == sluice_v1_EventType_BAR);
    return *note == '\0' && (field[AT_FORMAT] == FORMAT_PLAIN || ret->has_unread) &&
           field[AT_TYPE] < SETTINGS_TYPES;
}

/* `more` has one piece. Returns false if that is no further piece of f. */
static bool join_piece(struct data_file *f, const struct data_file *more)
{
    enum data_piece piece = 0;

    while (more->piece[piece].stored == NULL)
        piece++;
    if (!f->is_split || !more->is_split || !data_same_partition(f, more) ||
        f->first != more->first || f->last != more->last || f->piece[piece].stored != NULL)
        return false;
    f->piece[piece] = more->piece[piece];
    f->rows += more->rows;
    f->amendments += more->amendments;
    f->time_ns_min = MIN(f->time_ns_min, more->time_ns_min);
    f->time_ns_max = MAX(f->time_ns_max, more->time_ns_max);
    return true;
}

static int compare(const struct data_file *f, int32_t day, uint8_t type, uint64_t index)
{
    if (f->day != day)
        return f->day < day ? -1 : 1;
    if (f->type != type)
        return f->type < type ? -1 : 1;
    return (f->first > index) - (f->first < index);
}

static int by_place(const void *a, const void *b)
{
    const struct data_file *other = b;

    return compare(a, other->day, other->type, other->first);
}

int data_files_read(struct data_files *files, const struct iceberg *table, struct bucket_call *c)
{
    const struct iceberg_state s = iceberg_state(table);

    return data_files_list(files, s.file, s.files, c);
}

int data_files_list(struct data_files *files, const struct iceberg_file *stored, size_t n,
                    struct bucket_call *c)
{
    files->n = 0;
    if (!ALLOC_GROW(files->at, files->room, n + 1))
        return text_fail(c->why, sizeof c->why, -ENOMEM,
                         "there is no memory for the table's files");
    for (size_t i = 0; i < n; i++) {
        if (!read_note(&files->at[i], &stored[i]))
            return text_fail(c->why, sizeof c->why, -EUCLEAN,
                             "%s was not written by this release of Sluice", stored[i].name);
    }
    qsort(files->at, n, sizeof *files->at, by_place);
    for (size_t i = 0; i < n; i++) {
        if (files->n == 0 || !join_piece(&files->at[files->n - 1], &files->at[i]))
            files->at[files->n++] = files->at[i];
    }
    return 0;
}

size_t data_files_stale(const struct data_files *files)
{
    size_t stale = 0;

    for (size_t i = 0; i < files->n; i++)
        stale += files->at[i].is_stale;
    return stale;
}

void data_files_check_names(struct data_files *files, type_name_fn names)
{
    char name[ICEBERG_TYPE_BYTES];

    for (size_t i = 0; i < files->n; i++) {
        struct data_file *f = &files->at[i];

        if (f->type < SETTINGS_CUSTOM_MIN)
            continue;
        data_type_name(name, f->type, names);
        f->is_misnamed = strcmp(name, f->piece[DATA_MAIN].stored->type) != 0;
    }
}

int data_files_add(struct data_files *files, const struct data_file *f)
{
    if (!ALLOC_GROW(files->at, files->room, files->n + 1))
        return -ENOMEM;
    files->at[files->n] = *f;
    memset(files->at[files->n++].piece, 0, sizeof f->piece);
    return 0;
}

void data_files_fini(struct data_files *files)
{
    free(files->at);
    *files = (struct data_files){ 0 };
}

int holes_add(struct holes *holes, const struct tiers_hole *hole)
{
    for (size_t i = 0; i < holes->n; i++) {
        if (holes->at[i] == hole)
            return 0;
    }
    if (!ALLOC_GROW(holes->at, holes->room, holes->n + 1))
        return -ENOMEM;
    holes->at[holes->n++] = hole;
    return 0;
}

bool holes_meet(const struct holes *holes, uint64_t first, uint64_t last)
{
    for (size_t i = 0; holes != NULL && i < holes->n; i++) {
        if (holes->at[i]->first <= last && holes->at[i]->last >= first)
            return true;
    }
    return false;
}

/* The place of the first file that begins after this record. */
static size_t search(const struct data_files *files, int32_t day, uint8_t type, uint64_t index)
{
    size_t low = 0, high = files->n;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (compare(&files->at[middle], day, type, index) <= 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

size_t data_files_of_day(const struct data_files *files, int32_t day)
{
    return search(files, day, 0, 0);
}

struct data_file *data_files_find(const struct data_files *files, int32_t day, uint8_t type,
                                  uint64_t index)
{
    const size_t after = search(files, day, type, index);
    struct data_file *f = after > 0 ? &files->at[after - 1] : NULL;

    return f != NULL && f->day == day && f->type == type && index <= f->last ? f : NULL;
}
