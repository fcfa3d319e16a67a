/*
 * log_growth.c - checks the memory that grows with the log: its symbols and its archived packs.
 *
 * The doctor may run within the node's memory limit, so it counts symbols with a bitmap of their
 * hashes, and keeps no table of them.
 */
#include <dirent.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "cluster/disk/pack_file.h"
#include "doctor/checks.h"
#include "query/index/journal.h"

/* Measured with a million symbols: the copies of the risk score's state, indexes and `latest`. */
#define SYMBOL_BYTES 1024u
/* A pack's entries in the bucket's catalog (170), the lists of stubs (130), the times for queries
 * (230), and the times for deduplication (160). */
#define ARCHIVED_PACK_BYTES  700u
#define BITMAP_BITS          (1u << 24)
#define SCANNED_SEGMENTS_MAX 4u /* normally, the journal lacks only the open segment */

struct symbol_count {
    uint8_t bitmap[BITMAP_BITS / 8];
    uint32_t bits_set;
    double symbols;
};

/* Each new bit also counts for the new symbols that have hit a bit that was already set. */
static void count_symbol(void *arg, uint32_t hash)
{
    struct symbol_count *c = arg;
    const uint32_t bit = hash % BITMAP_BITS;
    const uint8_t mask = (uint8_t)(1u << bit % 8);

    if ((c->bitmap[bit / 8] & mask) != 0)
        return;
    c->bitmap[bit / 8] |= mask;
    c->symbols += (double)BITMAP_BITS / (BITMAP_BITS - c->bits_set);
    c->bits_set++;
}

/* Lists the symbols from the record `next` on. Returns whether it has reached the log's end. */
static bool scan_log(const char *path, uint64_t next, uint64_t bytes_max,
                     const struct symbol_sink *to)
{
    struct log_reader *reader = NULL;
    uint64_t first = 0, bytes = 0;
    int e = log_reader_open(&reader, path) ?: log_reader_first(reader, &first);

    for (uint64_t index = MAX(first, next); e == 0 && bytes < bytes_max; index++) {
        struct log_record record;
        const void *payload;

        e = log_reader_get(reader, index, NULL, LOG_RECORD_BYTES_MAX, &record, &payload);
        if (e == 0) {
            risk_list_record_symbols(&record, payload, to);
            bytes += MAX(record.payload_bytes, LOG_ALIGN);
        }
    }
    if (reader != NULL)
        log_reader_close(reader);
    return e == -ENOENT;
}

static uint64_t count_packs(DIR *dir)
{
    struct pack_name name;
    uint64_t packs = 0;

    for (const struct dirent *entry = readdir(dir); entry != NULL; entry = readdir(dir))
        packs += pack_name_parse(entry->d_name, &name) && name.stub;
    return packs;
}

/* Reports one use of memory, and subtracts it from *spare_bytes. */
static void judge(struct doctor *d, const char *what, uint64_t bytes, uint64_t *spare_bytes)
{
    const uintmax_t mib = bytes >> 20, spare_mib = *spare_bytes >> 20;

    *spare_bytes -= MIN(bytes, *spare_bytes);
    if (mib == 0)
        return;
    doctor_say(d, mib <= spare_mib ? DOCTOR_GOOD : DOCTOR_DANGER, "memory",
               "the log has %s, which take about %ju MiB more", what, mib);
    if (mib <= spare_mib)
        return;
    doctor_cost(d, "indexing may fail, and queries may be refused");
    doctor_mend(d, "raise the memory limit by %ju MiB", mib - spare_mib);
}

static void check_symbols(struct doctor *d, const char *path, int dir, uint64_t *spare_bytes)
{
    struct symbol_count *c = calloc(1, sizeof *c);
    const struct symbol_sink to = { count_symbol, c };
    char what[64];

    if (c == NULL)
        return;
    const uint64_t next = journal_list_symbols(dir, &to);
    const bool has_all =
        scan_log(path, next, SCANNED_SEGMENTS_MAX * d->config->log.segment_bytes, &to);

    snprintf(what, sizeof what, "%s %.0f symbols", has_all ? "about" : "at least", c->symbols);
    judge(d, what, (uint64_t)c->symbols * SYMBOL_BYTES, spare_bytes);
    free(c);
}

void doctor_log_growth(struct doctor *d, uint64_t spare_bytes)
{
    char path[CONFIG_PATH_BYTES + sizeof "/log"], what[64];
    uint64_t packs;
    DIR *dir;

    snprintf(path, sizeof path, "%s/log", d->config->data.dir);
    dir = opendir(path);
    if (dir == NULL)
        return;
    check_symbols(d, path, dirfd(dir), &spare_bytes);
    packs = count_packs(dir);
    snprintf(what, sizeof what, "%ju archived packs", (uintmax_t)packs);
    judge(d, what, packs * ARCHIVED_PACK_BYTES, &spare_bytes);
    closedir(dir);
}
