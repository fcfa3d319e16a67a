/*
 * iceberg.h - an Apache Iceberg table (format version 2) in a bucket or a directory, for its one
 * writer. It has the columns of event_columns_of_table(), and a struct for each type with a schema.
 * It is partitioned by day(time) and type, and its files are sorted by symbol and time. Several
 * tables share a bucket's URL:
 *
 *   _tables/NAME                           marks a table, so that a catalog can list it
 *   NAME/metadata/vN.metadata.json         version N; creating it is the commit
 *   NAME/metadata/version-hint.text        N, for readers that do not list the folder
 *   NAME/metadata/{snap,manifest}-*.avro   manifest lists and manifests
 *   NAME/data/DAY-TYPE-*.parquet           data files
 *
 * The writer loads the table, writes files, and commits them. After a commit that failed, or a
 * cleaning that left the state in doubt, it loads again, and goes on from the summary that it
 * finds. Two writers at once do no harm: one of them gets -ESTALE.
 *
 * Thread:  one at a time, which may wait.
 * Memory:  about 1,100 bytes for each data file of the table.
 * Errors:  those of bucket.h, with a sentence in the call's `why`, and:
 *            -ESTALE       another writer has committed meanwhile
 *            -EINPROGRESS  the store did not say whether the commit was made
 *            -EUCLEAN      another program has changed or damaged the table, or its schema or
 *                          its location is not the expected one
 *            -EPERM        the table has another owner
 *            -EINVAL       the caller's file or change contradicts itself or the table
 */
#ifndef SLUICE_TABLE_ICEBERG_ICEBERG_H
#define SLUICE_TABLE_ICEBERG_ICEBERG_H

#include "archive/bucket/bucket.h"
#include "schema/schemas.h"
#include "table/columns/event_columns.h"

#define ICEBERG_NAMESPACE     "sluice"
#define ICEBERG_NOTE_BYTES    60u
#define ICEBERG_NAME_MAX      32u
#define ICEBERG_TYPE_BYTES    32u
#define ICEBERG_SYMBOL_BYTES  81u
#define ICEBERG_SNAPSHOTS_MAX 256u
#define ICEBERG_DECIMALS_MAX  12u /* columns of that type, outside lists */

struct iceberg;

struct iceberg_config {
    struct bucket *bucket; /* borrowed; the caller has probed it before the first write */
    const char *name;      /* see iceberg_name_is_valid() */
    const char *owner;     /* tells this cluster from others */
};

/* A bound of a decimal column, big-endian in two's complement. */
struct iceberg_decimal {
    uint8_t id, bytes;
    uint8_t data[16];
};

struct iceberg_file {
    /* From the caller. The bounds are exact, and both times lie in one day of UTC. */
    char type[ICEBERG_TYPE_BYTES]; /* the value of the column: letters, digits and _ */
    uint64_t rows, bytes;
    uint64_t time_ns_min, time_ns_max;
    /* In the order of memcmp(), and UTF-8. If symbol_max is "", the file has no such bounds. */
    char symbol_min[ICEBERG_SYMBOL_BYTES], symbol_max[ICEBERG_SYMBOL_BYTES];
    uint64_t counted; /* a bit for each field id that has a count; see iceberg_note_nulls() */
    uint32_t nulls[EVENT_COLUMNS_END]; /* by field id: the rows in which that column is null */
    /* For each decimal column that has a value; the id 0 ends a list. Polars takes a missing bound
     * of a decimal for 0, and would skip the file. */
    struct iceberg_decimal decimal_min[ICEBERG_DECIMALS_MAX], decimal_max[ICEBERG_DECIMALS_MAX];
    /* These two are the caller's own, and are kept in the name. */
    uint8_t level;
    char note[ICEBERG_NOTE_BYTES]; /* small letters, digits and - */

    /* From iceberg_write(). */
    int32_t day;                  /* since 1970 */
    char name[BUCKET_NAME_BYTES]; /* in the bucket */

    /* From the commit that added it. */
    int64_t snapshot_id, sequence;

    bool is_uncountable; /* iceberg_clean() could not read its footer */
};
static_assert(EVENT_COLUMNS_END <= 64, "the bits of `counted`");

/* Takes the null count of a Parquet column that has no children. */
void iceberg_note_nulls(struct iceberg_file *f, uint64_t leaf_id, uint64_t nulls);

/* A file from before release 0.9 has counts only for its times, its type and its symbol. */
static inline bool iceberg_has_all_counts(const struct iceberg_file *f)
{
    return f->counted >> EVENT_COLUMN_SOURCE & 1;
}

struct iceberg_property {
    const char *key, *value;
};

struct iceberg_change {
    const struct iceberg_file *add; /* written since the last load */
    size_t adds;
    const struct iceberg_file *remove; /* only the names count; may point into the state's files */
    size_t removes;
    bool is_compaction; /* the added files have the same rows as the removed ones */
    /* Begins the table anew, with the added files alone. It is the only change that is possible
     * after a load has ended in -EUCLEAN or -EPERM. */
    bool is_fresh;
    const struct schemas *schemas; /* whose columns the table gets; NULL: the columns stay */
    /* For the snapshot's summary. Keys begin with "sluice.". None is inherited. */
    const struct iceberg_property *property;
    size_t properties;
    /* Snapshots expire this long after the next one was made, and beyond ICEBERG_SNAPSHOTS_MAX. */
    uint64_t keep_ms;
};

/* Valid until the next load, commit or cleaning. */
struct iceberg_state {
    uint64_t version;                /* 0: there is no table yet; the first commit makes it */
    const char *location;            /* s3://BUCKET/PREFIX/NAME or file:///PATH/NAME */
    const char *uuid;                /* "": there is no table yet */
    const struct iceberg_file *file; /* the live ones, in no order */
    size_t files, manifests, snapshots;
    uint64_t rows, bytes;
    struct table_shape shape;
    uint64_t committed_ms; /* of the current snapshot, since 1970 */
    bool is_in_doubt;      /* it has to be loaded before the next change */
};

/* Small letters, digits and _, with a letter first, and ICEBERG_NAME_MAX at most: every engine
 * takes such a name without quotes. */
bool iceberg_name_is_valid(const char *name);

/* Copies the texts, and asks the store nothing. */
int iceberg_open(struct iceberg **ret, const struct iceberg_config *config,
                 char why[BUCKET_WHY_BYTES]);
void iceberg_close(struct iceberg *t); /* safe on NULL */

/* Reads the newest version, and writes nothing. Files that were written and not committed cannot
 * be committed afterwards; iceberg_clean() removes them. */
int iceberg_load(struct iceberg *t, struct bucket_call *c);
struct iceberg_state iceberg_state(const struct iceberg *t);
/* A property of the current snapshot's summary, or NULL. Valid as long as the state. */
const char *iceberg_summary(const struct iceberg *t, const char *key);

/* Chooses the columns of a table that is still to be made: until the next load, only the first
 * commit of a table or a fresh one may follow. A load takes the shape that it finds. */
int iceberg_reshape(struct iceberg *t, struct bucket_call *c, struct table_shape shape);

/* Stores f->bytes bytes as a data file, for this or a later commit. Sets f->day and f->name. */
[[nodiscard]] int iceberg_write(struct iceberg *t, struct bucket_call *c, struct iceberg_file *f,
                                const void *data);
/* Makes one snapshot, which may also change nothing but the summary. */
int iceberg_commit(struct iceberg *t, struct bucket_call *c, const struct iceberg_change *change);

/* Expires snapshots, and removes the files that no snapshot uses, those of a crashed writer too. A
 * file goes keep_ms after a call has found that the current snapshot does not use it, so a reader
 * has that long to finish. Files that wait for their commit stay. It lists the whole table, so call
 * it about every keep_ms / 4. It may commit a version without a new snapshot. First it completes
 * the null counts of files from earlier releases, in snapshots with the same rows and properties.
 *
 * So that commits need not wait, it counts or removes only a few files. It returns 1 if more are
 * due; the next call then goes on with them, and does nothing else. */
int iceberg_clean(struct iceberg *t, struct bucket_call *c, uint64_t keep_ms);

#endif
