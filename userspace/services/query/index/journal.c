/*
 * journal.c - reads, extends and replaces the file with the state of the risk score.
 */
#include "query/index/journal.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"

#define TEMPORARY_NAME JOURNAL_NAME ".tmp"

static uint32_t entry_crc(const struct journal_entry *entry)
{
    return crc32c(0, entry, offsetof(struct journal_entry, crc));
}

static bool read_entry(const struct journal *j, uint64_t file_bytes, struct journal_entry *ret)
{
    return file_read(j->file, ret, sizeof *ret, j->bytes) == 0 && ret->magic == JOURNAL_MAGIC &&
           ret->version == JOURNAL_VERSION && ret->crc == entry_crc(ret) &&
           j->bytes + sizeof *ret + ret->bytes <= file_bytes &&
           ret->next > (j->n > 0 ? j->at[j->n - 1].next : 0);
}

static int open_as(struct journal *j, int dir, int mode)
{
    struct stat st;

    *j = (struct journal){ .file = openat(dir, JOURNAL_NAME, mode | O_CLOEXEC | O_NOFOLLOW) };
    if (j->file < 0 || fstat(j->file, &st) < 0)
        return 0;
    j->at = malloc(JOURNAL_ENTRIES_MAX * sizeof *j->at);
    if (j->at == NULL) {
        journal_close(j);
        return -ENOMEM;
    }
    while (j->n < JOURNAL_ENTRIES_MAX && read_entry(j, (uint64_t)st.st_size, &j->at[j->n]))
        j->bytes += sizeof *j->at + j->at[j->n++].bytes;
    return 0;
}

int journal_open(struct journal *j, int dir) { return open_as(j, dir, O_RDONLY); }

void journal_close(struct journal *j)
{
    if (j->file >= 0)
        close(j->file);
    free(j->at);
    *j = (struct journal){ .file = -1 };
}

const struct journal_entry *journal_find(const struct journal *j, uint64_t next)
{
    uint32_t i = j->n > 0 && next >= j->at[0].next ? j->n : 0;

    while (i > 0 && j->at[i - 1].next > next)
        i--;
    return i > 0 && j->at[i - 1].next == next ? &j->at[i - 1] : NULL;
}

/* Reads and checks an entry's bytes. data: NULL if it could not be allocated. */
static int read_state(const struct journal *j, const struct journal_entry *entry, uint64_t offset,
                      uint8_t *data)
{
    const int e = data != NULL ? file_read(j->file, data, entry->bytes, offset) : -ENOMEM;

    return e == -EIO || (e == 0 && crc32c(0, data, entry->bytes) != entry->bytes_crc) ? -EILSEQ : e;
}

/* Loads the whole state if *risk is NULL, and changes otherwise. */
static int load_one(const struct journal *j, const struct journal_entry *entry, uint64_t offset,
                    struct risk **risk)
{
    uint8_t *data = malloc(entry->bytes + 1ull);
    int e = read_state(j, entry, offset, data);

    if (e == 0)
        e = *risk == NULL
                ? risk_load(risk, entry->next, entry->digest, data, entry->bytes)
                : risk_load_changes(*risk, entry->next, entry->digest, data, entry->bytes);
    free(data);
    return e;
}

int journal_load(const struct journal *j, const struct journal_entry *entry, struct risk **ret)
{
    struct risk *risk = NULL;
    uint64_t offset = 0;
    int e = 0;

    for (const struct journal_entry *at = j->at; e == 0 && at <= entry; at++) {
        e = load_one(j, at, offset + sizeof *at, &risk);
        offset += sizeof *at + at->bytes;
    }
    if (e < 0) {
        risk_close(risk);
        return e;
    }
    assert(risk != NULL); /* the entry is one of the journal's, so one was loaded at least */
    risk_mark(risk);
    *ret = risk;
    return 0;
}

/* Writes the whole state at offset 0, and the changes at any other. */
static int write_state(int file, uint64_t offset, const struct risk *r,
                       const uint8_t digest[SHA256_BYTES])
{
    struct journal_entry entry = { .magic = JOURNAL_MAGIC,
                                   .version = JOURNAL_VERSION,
                                   .next = risk_next(r),
                                   .origin = risk_origin(r) };
    uint8_t *data;
    size_t bytes;
    int e = offset == 0 ? risk_save(r, &data, &bytes) : risk_save_changes(r, &data, &bytes);

    if (e < 0)
        return e;
    entry.bytes = (uint32_t)bytes;
    memcpy(entry.digest, digest, sizeof entry.digest);
    entry.bytes_crc = crc32c(0, data, bytes);
    entry.crc = entry_crc(&entry);
    /* The entry comes last, so that a reader beside this finds nothing, or all of it. */
    e = file_write(file, data, bytes, offset + sizeof entry);
    if (e == 0)
        e = file_write(file, &entry, sizeof entry, offset);
    free(data);
    return e == 0 ? file_sync(file) : e;
}

static int append(const struct journal *j, const struct risk *r, const uint8_t digest[SHA256_BYTES])
{
    int e = file_truncate(j->file, j->bytes);

    if (e == 0)
        e = write_state(j->file, j->bytes, r, digest);
    if (e < 0)
        (void)file_truncate(j->file, j->bytes);
    return e;
}

static int replace(int dir, const struct risk *r, const uint8_t digest[SHA256_BYTES])
{
    int file = file_create(dir, TEMPORARY_NAME), e;

    if (file < 0)
        return file;
    e = write_state(file, 0, r, digest);
    close(file);
    if (e == 0)
        e = file_rename(dir, TEMPORARY_NAME, JOURNAL_NAME);
    if (e < 0)
        (void)file_remove(dir, TEMPORARY_NAME);
    return e == 0 ? file_sync_dir(dir) : e;
}

int journal_save(int dir, struct risk *r, const uint8_t digest[SHA256_BYTES])
{
    struct journal j;
    const struct journal_entry *there;
    bool continues;
    int e = open_as(&j, dir, O_RDWR);

    if (e < 0)
        return e;
    continues = j.n > 0 && j.at[j.n - 1].next == risk_marked(r);
    there = journal_find(&j, risk_next(r));
    if (there != NULL && there->origin < risk_origin(r) &&
        memcmp(there->digest, digest, SHA256_BYTES) == 0)
        e = -EEXIST;
    else if (continues && risk_marked(r) == risk_next(r))
        e = 0;
    else if (continues && j.n < JOURNAL_ENTRIES_MAX && j.bytes <= 2ull * j.at[0].bytes)
        e = append(&j, r, digest);
    else
        e = replace(dir, r, digest);
    journal_close(&j);
    if (e == 0)
        risk_mark(r);
    return e;
}

uint64_t journal_list_symbols(int dir, const struct symbol_sink *to)
{
    uint64_t offset = 0, next = 0;
    struct journal j;
    int e = journal_open(&j, dir);

    for (uint32_t i = 0; e == 0 && i < j.n; i++) {
        const struct journal_entry *entry = &j.at[i];
        uint8_t *data = malloc(entry->bytes + 1ull);

        e = read_state(&j, entry, offset + sizeof *entry, data)
                ?: risk_list_saved_symbols(data, entry->bytes, to);
        free(data);
        offset += sizeof *entry + entry->bytes;
        next = e == 0 ? entry->next : next;
    }
    journal_close(&j);
    return next;
}
