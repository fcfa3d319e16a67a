/*
 * send_load.h - finds the records in which `sluice send` has stored events, so that it can print
 * the commands that withdraw or replace a load.
 *
 *   send_load.c        makes ranges of records from the receipts
 *   send_guard.c       keeps the ranges in the cluster, and refuses a file's second reading
 *   send_load_print.c  prints the commands
 *
 * There is one range for each run, file and source. Ranges of different runs are never joined,
 * because another load of the same source may lie between them.
 *
 * A duplicate's original may belong to any load, so it does not count, with two exceptions in which
 * this load's own receipt was lost: a batch that was sent twice, and a run that was killed. Where
 * even these cannot be told, the summary says that the ranges may be incomplete.
 *
 * Thread:  receipts come on the client's, under the mutex. All else is the main thread's, which
 *          changes to the next file only while no batch is in flight, and prints after the last.
 * Memory:  the ranges of the run's files, also those of earlier runs.
 */
#ifndef SLUICE_CLI_SEND_LOAD_H
#define SLUICE_CLI_SEND_LOAD_H

#include <pthread.h>

#include "cli/load/reading.h"
#include "cli/load/repeats.h"
#include "cli/send/send.h"
#include "proto/admin.pb.h"

#define LOAD_SOURCES_MAX  255u /* of a run; this number stands for all further ones */
#define LOAD_SOURCE_BYTES 65u

struct pending;
struct sluice_receipt;

struct load_record {
    uint64_t epoch, index;
};

struct load_range {
    char source[LOAD_SOURCE_BYTES];
    struct load_record first, last;
    uint64_t run;     /* when the run began, in Unix nanoseconds */
    uint64_t part;    /* counts the run's ranges of this source, from 1; 0: it had no receipt yet */
    uint64_t meaning; /* send_meaning_digest() */
    uint64_t generation;
    uint64_t events; /* that a receipt has called new */
    bool is_open;    /* the run may have stored events after `last` */

    unsigned file;         /* its place in options.files */
    sluice_v1_Load record; /* describes the file and its reading; record.file 0: it is not saved */
    enum kinship kinship;  /* a load of other data is kept only for --replace */
    bool is_unrecorded;    /* only stored events suggest this range */
    bool is_own;           /* it is of this run, or of one that this run continues */
    bool is_unsaved;
    bool has_uncounted; /* `events` lacks those whose receipts were lost */
};

struct load_source {
    char name[LOAD_SOURCE_BYTES];
    size_t bytes;
    uint64_t parts;
    size_t range;        /* of this run and the open file, from 1; 0: it has none yet */
    uint64_t seen_index; /* the original of the last duplicate that was looked at */
};

struct load_file {
    sluice_v1_Load record; /* as in its ranges */
    bool has_grown;        /* an earlier load from its path had its first rows */
    bool has_stored;       /* this run has stored events of it */
    bool is_announced; /* the cluster has been told that its load begins, and not that it ends */
    size_t noted_begin, noted_end; /* the places of earlier runs' ranges in send_load.range */
    bool is_continued, is_ended;   /* this run has skipped its beginning; has reached its end */

    sluice_v1_LoadSpan *span; /* of its sources; owned */
    size_t spans;
    uint64_t found,
        first; /* the rows that receipts have found in records, and the first of those */
    bool has_refused;
};

struct send_load {
    const struct send_options *options;
    struct send_tcp *tcp;
    pthread_mutex_t mutex;
    struct trade_check *via; /* carries the questions; NULL for the generator */
    uint64_t run, meaning;
    uint64_t epoch;           /* the log's, at the beginning */
    uint64_t withdrawn_last;  /* send_tcp_withdrawn_last() at the beginning */
    struct load_record begin; /* the first record of this run; 0: it has none yet */
    struct load_record doubt; /* the first original before it that may be this run's; 0: none */

    struct load_range *range;
    size_t ranges, range_room;
    struct load_source source[LOAD_SOURCES_MAX];
    unsigned sources;
    struct load_file *file; /* one for each of options.files, or for the generator */
    unsigned open_file;
    size_t open_begin; /* this run's ranges of the open file are those from this place on */

    struct load_range *path; /* with --replace: the recorded loads from the files' paths */
    size_t paths, path_room;
    sluice_v1_Load *unsent; /* records that wait for send_load_flush() */
    size_t unsent_n, unsent_room;
    sluice_v1_LoadSpan *unsent_span; /* the same */
    size_t unsent_spans, unsent_span_room;
    uint64_t patience_ms, retry_ns; /* of that function; retry_ns is monotonic */

    bool can_compare;    /* the node answers questions about rows */
    uint64_t other_rows; /* the cover has at least so many events that the files lack */
    struct repeats repeats;

    _Atomic bool is_refused; /* an event was refused as WITHDRAWN, or one of the next two is set */
    bool cannot_resume;      /* see send_load_refuse_resume() */
    bool has_other_reading;  /* the guard has refused a file */
    bool is_unguarded;       /* the node does not answer its question */
    bool is_incomplete;      /* this run may have stored events outside its ranges */
    bool has_foreign;        /* some duplicates have their originals in no known range */
};

/* --- send_load.c; all but the first four accept NULL, which is the load over UDP --- */
/* For a run that is connected. */
struct send_load *send_load_open(const struct send_events *e);
/* Numbers the sources of n events of a batch. */
void send_load_sources(struct send_load *l, const struct send_batch *batch, size_t from, size_t n,
                       uint8_t *ret);
void send_load_receipt(struct send_load *l, const struct pending *p,
                       const struct sluice_receipt *r);
/* Stops the run, because an earlier start's rows can safely be neither skipped nor sent again. */
void send_load_refuse_resume(struct send_load *l);
void send_load_close(struct send_load *l);
/* May a withdrawal hide events that earlier starts with these options have stored of a file? */
bool send_load_may_be_withdrawn(const struct send_load *l, unsigned file);
/* With is_continued, the earlier starts belong to this load. */
void send_load_file_begin(struct send_load *l, unsigned file, bool is_continued);
/* Saves the open file's ranges. Returns false if the cluster has not taken them. */
bool send_load_note(struct send_load *l);
/* No more receipts of the open file will come. With is_whole, it was read to its end. */
void send_load_file_end(struct send_load *l, bool is_whole);
/* After that, if it had no bad row: coverage may rely on the file, unless a row was refused. */
void send_load_file_vouch(struct send_load *l);
/* An earlier start has stored all of the open file. */
void send_load_file_skip(struct send_load *l);
/* Ends the open file and the run. */
void send_load_end(struct send_load *l);
bool send_load_is_refused(const struct send_load *l);

/* --- send_guard.c --- */
/* Checks all files with send_check(), and finds their earlier loads. Returns 0 or an exit code. */
int send_guard_files(struct send_run *r);
/* The same for the first batch of a pipe, unless it is a live feed. Other batches pass. */
int send_guard_pipe(struct send_run *r);
/* Returns the copy, which holds until the next call, or NULL without memory. */
struct load_range *send_load_range_add(struct send_load *l, const struct load_range *range);
/* Queues the range's record. The caller has the mutex. */
void send_load_range_save(struct send_load *l, struct load_range *range);
/* Sends the queued records, and returns true if the cluster has them all. After a failure, only the
 * run's last call tries again at once. */
[[nodiscard]] bool send_load_flush(struct send_load *l, uint64_t patience_ms, bool is_last);
/* For qsort(): by run, source and part. */
int send_load_range_compare(const void *left, const void *right);

/* --- send_load_print.c; all but the first four accept NULL --- */
/* Returns, for free(), the other loads of the run's files that are visible. */
struct load_range *send_load_other_readings(const struct send_load *l, size_t *ret_n);
/* Prints on stderr the command that adds a withdrawal with a scope. */
void send_load_print_withdrawal(const struct send_load *l, const sluice_v1_Withdrawal *w);
/* Prints on stderr this run's command without --replace. */
void send_load_print_plain(const struct send_load *l);
/* Prints on stderr the command that fills a source from this run's files. */
void send_load_print_fill(const struct send_load *l, const char *source);
/* The lines or members of the summary. */
void send_load_print(const struct send_load *l);
void send_load_print_json(const struct send_load *l);
/* Says on stderr how to go on, if the run was refused or the cluster has other rows. */
void send_load_print_replacement(const struct send_load *l);

#endif
