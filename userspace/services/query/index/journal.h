/*
 * journal.h - the file `risk` in the log's directory: the state of the risk score at the end of the
 * last sealed segment.
 *
 * Most indexes do not have that state, because it may be much larger than their segment. Retention
 * does not remove this file, so the state outlives the segments that it was computed from.
 *
 *   | entry | the whole state | entry | changes | entry | changes | ...
 *
 * An entry is a struct journal_entry, and query/index/risk/risk.c saves the bytes after it. Changes
 * are appended until they are larger than the whole state. Then the file is replaced. It ends
 * before the first entry that is torn or damaged. Like an index, it is derived and may be deleted.
 *
 * Thread:  any may read; only the node's indexer writes.
 * Memory:  an entry for each state in the file, and the bytes of one state.
 * Errors:  -EILSEQ: the state is damaged.
 */
#ifndef SLUICE_STORE_INDEX_JOURNAL_H
#define SLUICE_STORE_INDEX_JOURNAL_H

#include "query/index/risk/risk.h"

#define JOURNAL_NAME        "risk"
#define JOURNAL_MAGIC       0x4b53524543554c53ull /* "SLUCERSK" */
#define JOURNAL_VERSION     1u
#define JOURNAL_ENTRIES_MAX 4096u

struct journal_entry {
    uint64_t magic;
    uint32_t version;
    uint32_t bytes;        /* of the state or changes after this entry */
    uint64_t next, origin; /* as risk.h has them */
    uint8_t digest[SHA256_BYTES];
    uint32_t bytes_crc;
    uint32_t crc; /* of all in front of it */
};
static_assert(sizeof(struct journal_entry) == 72, "stored");

struct journal {
    int file; /* -1: there is none */
    struct journal_entry *at;
    uint32_t n;
    uint64_t bytes; /* up to the end of the last entry's state */
};

/* Reads the entries. A file that is missing or cannot be read has none. Returns 0 or -ENOMEM. */
int journal_open(struct journal *j, int dir);
void journal_close(struct journal *j);

/* The entry of the state in front of that record; NULL: there is none. */
const struct journal_entry *journal_find(const struct journal *j, uint64_t next);
/* Loads the entry's state, with a mark at its place. */
int journal_load(const struct journal *j, const struct journal_entry *entry, struct risk **ret);

/* Lists the file's symbols without loading a state. Returns the first record that they do not
 * cover, or 0 if nothing can be read. */
uint64_t journal_list_symbols(int dir, const struct symbol_sink *to);

/* Makes this state the last one in the file, and marks it. digest: the chain's at its place.
 * -EEXIST: the file has a state for that place that knows more of the log, and keeps it. */
[[nodiscard]] int journal_save(int dir, struct risk *r, const uint8_t digest[SHA256_BYTES]);

#endif
