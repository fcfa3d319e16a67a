/*
 * send_guard.c - refuses a file that the cluster has in another reading, and records each load
 * there for later runs (docs/design/loads.md#the-guard).
 *
 * Memory:  one reading, and the cluster's records of the run's files.
 * Errors:  an enum send_exit, after a message on stderr.
 */
#include "cli/send/send_load.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#define XXH_STATIC_LINKING_ONLY
#include <xxhash.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/file.h"
#include "base/text.h"
#include "base/utf8.h"
#include "cli/common/cli.h"
#include "cli/load/converted.h"
#include "cli/send/send_tcp.h"

#define RETRY_NS (30 * NS_PER_S) /* after a failed attempt to save records while rows are sent */

#define COPY_SAMPLES_MIN 3u /* fewer trades prove no copy */

struct guard {
    struct send_run *run;
    struct reading reading;
    unsigned file;       /* whose events the reading has */
    size_t suffix_bytes; /* that a generation adds to an id */
    bool is_named;       /* the file's name may have given its symbol or day */
    bool is_capture;
    bool is_of_exchange; /* its trades are matched one by one (docs/design/trades.md) */
    bool has_warned;     /* that other sources cannot be searched */
    int rc;              /* of the first failure */
    sluice_v1_LoadQuestion question;
    sluice_v1_LoadAnswer answer;
};

/* --- the digests of a file -------------------------------------------------------------------- */

/* Gives the digests of ever longer beginnings of a file. */
struct file_digest {
    XXH3_state_t state;
    int fd;
    uint64_t bytes;
};

/* Returns 0 if the file is shorter, or cannot be read. */
static uint64_t digest_up_to(struct file_digest *d, uint64_t bytes)
{
    static uint8_t piece[256 * 1024];

    if (d->bytes == 0)
        XXH3_64bits_reset(&d->state);
    while (d->bytes < bytes) {
        const size_t n = MIN(sizeof piece, bytes - d->bytes);

        if (file_read(d->fd, piece, n, d->bytes) < 0)
            return 0;
        XXH3_64bits_update(&d->state, piece, n);
        d->bytes += n;
    }
    return XXH3_64bits_digest(&d->state);
}

static uint64_t text_hash(const char *text, uint64_t seed)
{
    return XXH3_64bits_withSeed(text, strlen(text), seed);
}

/* Each list of an object, and each feed of a capture, counts as a file of its own. */
static uint64_t selection_hash(const struct send_options *o)
{
    const size_t bytes = o->choice.n * sizeof *o->choice.group;

    return o->list != NULL ? text_hash(o->list, 0)
           : bytes > 0     ? XXH3_64bits(o->choice.group, bytes)
                           : 0;
}

/* Tells loads apart that take different columns or rows, even if their values are equal. */
static uint64_t choice_label(const struct send_events *e)
{
    const struct table_options *t = &e->options->table;
    uint64_t columns = 0, rows = 0;

    for (const char *const *field =
             (const char *const[]){ "price", "close", "bid_price", "ask_price", NULL };
         e->is_planned && *field != NULL; field++) {
        const struct survey_column *column = plan_column(e->plan, *field);

        columns = column != NULL ? text_hash(column->name, columns) : columns;
    }
    for (unsigned i = 0; i < t->onlys; i++)
        rows += text_hash(t->only[i].values, 0);
    return (columns & LABEL_COLUMNS) | (rows & LABEL_ROWS);
}

/* Completes the reading's record. Standard input has no name, and gets no record. */
static void file_describe(struct guard *g, int fd)
{
    const struct send_options *o = g->run->options;
    const char *path = o->files[g->file];
    sluice_v1_Load *load = &g->reading.load;
    char absolute[PATH_MAX];

    if (fd < 0 || realpath(path, absolute) == NULL)
        return;
    load->bytes = send_file_checked_bytes(&g->run->events, g->file, &load->file);
    if (parquet_is_file(fd))
        load->file = parquet_digest(fd);
    else if (load->file == 0)
        load->file = digest_up_to(&(struct file_digest){ .fd = fd }, load->bytes);
    load->file += load->file != 0 ? selection_hash(o) : 0;
    load->path = text_hash(absolute, selection_hash(o));
    load->name =
        parquet_is_file(fd) ? parquet_name_digest(basename(path)) : text_hash(basename(path), 0);
    load->options = g->run->load->meaning;
    load->has_given_type = o->table.type != NULL;
    load->run = g->run->load->run;
    load->generation = o->generation;
    if (o->table.symbol != NULL || o->table.date != NULL || g->is_named)
        load->label |= LABEL_GIVEN &
                       text_hash(g->reading.symbol,
                                 text_hash(o->table.date ?: "",
                                           g->is_named ? load->from_ns / (86400 * NS_PER_S) : 0));
    if (o->now || o->count > 0 || o->from_line > 1) /* these are not the events of the file */
        load->reading = load->head = 0;
}

/* --- earlier loads ---------------------------------------------------------------------------- */

struct load_range *send_load_range_add(struct send_load *l, const struct load_range *range)
{
    if (!ALLOC_GROW(l->range, l->range_room, l->ranges + 1))
        return NULL;
    l->range[l->ranges] = *range;
    return &l->range[l->ranges++];
}

int send_load_range_compare(const void *left, const void *right)
{
    const struct load_range *a = left, *b = right;

    if (a->run != b->run)
        return a->run < b->run ? -1 : 1;
    return strcmp(a->source, b->source) ?: (a->part > b->part) - (a->part < b->part);
}

static struct load_range range_of(const sluice_v1_Load *load, unsigned file, enum kinship kinship)
{
    struct load_range r = { .first = { load->first_epoch, load->first },
                            .last = { load->last_epoch, load->last },
                            .run = load->run,
                            .part = load->part,
                            .meaning = load->options,
                            .generation = MIN(load->generation, SEND_GENERATION_MAX),
                            .events = load->events,
                            .is_open = load->is_open,
                            .record = *load,
                            .file = file,
                            .kinship = kinship };

    strcpy(r.source, load->source);
    return r;
}

static void range_keep(struct send_load *l, struct load_range range)
{
    if (send_load_range_add(l, &range) == NULL)
        exit(send_error(SEND_SOME_REFUSED, "no memory"));
}

/* Does the cluster still show events of this load? In a doubt it does, but a source that this
 * sender may not write is somebody else's. */
static bool is_visible(struct guard *g, const sluice_v1_Load *load)
{
    struct row_check check = { .via = g->run->load->via };
    const struct rows_question q = { .kind = ROWS_COUNT,
                                     .n = 1,
                                     .span[0] = { .first_ns = load->from_ns,
                                                  .last_ns = load->to_ns ?: INT64_MAX,
                                                  .first = load->first,
                                                  .last =
                                                      load->is_open ? UINT64_MAX : load->last } };

    const int e = row_check_ask(&check, load->source, &q);

    return e < 0 ? e != -EACCES : check.known.events[0] > 0;
}

static int size_compare(const void *left, const void *right)
{
    const sluice_v1_Load *a = left, *b = right;

    return (a->bytes > b->bytes) - (a->bytes < b->bytes);
}

/* Is the load of this file, or of an earlier state of it that was read differently: before it grew,
 * or before somebody corrected its times or symbols? */
static bool is_of_file(const struct guard *g, const sluice_v1_Load *load, struct file_digest *d)
{
    const sluice_v1_Load *own = &g->reading.load;
    const sluice_v1_EarlierReading *twins = &g->answer.earlier;

    if (own->file == 0 || (load->file == own->file && load->bytes == own->bytes))
        return own->file != 0;
    if (g->answer.has_earlier && twins->kind != sluice_v1_EarlierReading_Kind_CONTENTS &&
        load->first <= twins->first && twins->last <= load->last &&
        reading_has_prices_of(&g->reading, load))
        return true;
    return load->path == own->path && load->bytes < own->bytes &&
           !reading_begins_like(&g->reading, load) &&
           digest_up_to(d, load->bytes) + selection_hash(g->run->options) == load->file;
}

/* Has this reading been loaded after that load, which the guard allows only once that is hidden?
 * Its records may still have events of simultaneous loads. */
static bool is_superseded(const struct guard *g, const sluice_v1_Load *load)
{
    const struct send_load *l = g->run->load;

    for (size_t i = l->file[g->file].noted_begin; i < l->ranges; i++) {
        if (l->range[i].kinship == KIN_SAME_READING && l->range[i].part > 0 &&
            l->range[i].first.index > load->last)
            return !l->options->replaces || load->is_open;
    }
    return false;
}

/* Keeps a visible load of the file, unless it is no concern of this run. Returns true if it is
 * another reading. */
static bool other_load_take(struct guard *g, const sluice_v1_Load *load)
{
    struct send_load *l = g->run->load;
    const struct send_options *o = l->options;
    const sluice_v1_Load *own = &g->reading.load;
    const enum kinship kinship = reading_kinship(&g->reading, load);

    if (kinship == KIN_OTHER_DATA) { /* --replace names it, in case it was a mistake */
        if (o->replaces && load->name == own->name && is_visible(g, load))
            range_keep(l, range_of(load, g->file, kinship));
        return false;
    }
    /* Rows of a type that had no name were skipped. The samples judge the other rows. */
    if (!o->replaces && load->options == own->options && load->file == own->file &&
        own->reading != 0 && load->rows < own->rows && g->reading.has_own_types)
        return false;
    if (is_superseded(g, load) || !is_visible(g, load))
        return false;
    if (kinship == KIN_OTHER_SOURCE && o->keeps_both)
        return false;
    /* A replay is a copy on purpose, and so is a command that differs only in its --source. */
    if (kinship == KIN_OTHER_SOURCE && o->source != NULL && !o->replaces &&
        (o->now || load->options == send_meaning_digest(&g->run->events, load->source))) {
        send_error(0,
                   "%s: is also in the source \"%s\", and queries without --source count both. "
                   "--replace would hide that load",
                   o->files[g->file], load->source);
        return false;
    }
    range_keep(l, range_of(load, g->file, KIN_OTHER_READING));
    return true;
}

/* Keeps the earlier loads of the answer. Returns one with another reading, or NULL. */
static const sluice_v1_Load *loads_take(struct guard *g, int fd)
{
    struct send_load *l = g->run->load;
    sluice_v1_Load *const loads = g->answer.loads, *const end = loads + g->answer.loads_count;
    const sluice_v1_Load *other[pb_arraysize(sluice_v1_LoadAnswer, loads)], *found = NULL;
    struct file_digest digest = { .fd = fd };
    size_t others = 0;

    qsort(loads, g->answer.loads_count, sizeof *loads, size_compare);
    for (const sluice_v1_Load *load = loads; load < end; load++) {
        const enum kinship kinship = reading_kinship(&g->reading, load);

        l->file[g->file].has_grown |= load->path == g->reading.load.path &&
                                      load->rows < g->reading.load.rows &&
                                      reading_begins_like(&g->reading, load);
        if (l->options->replaces && load->path == g->reading.load.path && load->part > 0) {
            if (!ALLOC_GROW(l->path, l->path_room, l->paths + 1))
                exit(send_error(SEND_SOME_REFUSED, "no memory"));
            l->path[l->paths++] = range_of(load, g->file, kinship);
        }
        if (kinship == KIN_SAME_READING && load->file == g->reading.load.file)
            range_keep(l, range_of(load, g->file, kinship));
        else if (kinship != KIN_SAME_READING && is_of_file(g, load, &digest))
            other[others++] = load;
    }
    for (size_t i = 0; i < others; i++) {
        const bool is_other_reading = other_load_take(g, other[i]);

        found = found == NULL && is_other_reading ? other[i] : found;
    }
    return found;
}

/* --- the verdict ------------------------------------------------------------------------------ */

static void recorded_refuse(struct guard *g, const sluice_v1_Load *load)
{
    char time[CLI_TIME_BYTES];

    g->run->load->has_other_reading = true;
    send_error(0,
               "%s: was loaded before with another reading (at %s, into the source \"%s\" from "
               "record %ju-%ju on), by "
               "other options, another program or an earlier release. Its rows would count twice%s",
               g->run->options->files[g->file], cli_time(time, load->run), load->source,
               (uintmax_t)load->first_epoch, (uintmax_t)load->first,
               reading_kinship(&g->reading, load) == KIN_OTHER_SOURCE
                   ? ". To have it in both sources, add --keep-both"
                   : "");
}

/* --replace hides the events that have the rows' symbols and times. Only the user can tell whether
 * others belong to this file, so their records become a command to check. */
static void unrecorded_refuse(struct guard *g)
{
    const sluice_v1_EarlierReading *twins = &g->answer.earlier;
    const bool is_covered = twins->kind == sluice_v1_EarlierReading_Kind_CONTENTS;
    char sample[CLI_TIME_BYTES], stored[CLI_TIME_BYTES], symbol[KNOWN_SYMBOL_BYTES];
    struct send_load *l = g->run->load;
    struct load_range r = { .first = { twins->first_epoch, twins->first },
                            .last = { twins->last_epoch, twins->last },
                            .events = g->reading.load.rows,
                            .file = g->file,
                            .kinship = KIN_OTHER_READING,
                            .is_unrecorded = true };

    if (is_covered && l->options->replaces)
        return;
    l->has_other_reading = true;
    utf8_make_plain(strcpy(symbol, twins->stored_symbol));
    send_error(0,
               "%s: the cluster has these rows in another reading, with other %s. For example, the "
               "row of %s is stored as \"%s\" at %s. They would count twice",
               l->options->files[g->file],
               is_covered                                           ? "values or ids"
               : twins->kind == sluice_v1_EarlierReading_Kind_TIMES ? "times"
                                                                    : "symbols",
               cli_time(sample, twins->sample_ns), symbol, cli_time(stored, twins->stored_ns));
    strcpy(r.source, g->reading.load.source);
    /* Of a pipe, only the first batch is known. A new generation would double its other rows. */
    if (send_replace_obstacle(l->options) != NULL)
        l->has_foreign = true;
    else if (!is_covered)
        range_keep(l, r);
}

/* Does a recorded load explain the twins? It is the other reading that has been found, or has taken
 * other columns. A file that has grown may also have an unrecorded beginning. */
static bool are_twins_recorded(const struct guard *g, bool has_other_reading)
{
    const uint64_t index = g->answer.earlier.first;

    for (pb_size_t i = 0; i < g->answer.loads_count; i++) {
        const sluice_v1_Load *load = &g->answer.loads[i];

        if (load->first <= index && (index <= load->last || load->is_open) &&
            (has_other_reading ||
             (g->answer.earlier.kind == sluice_v1_EarlierReading_Kind_SYMBOLS &&
              reading_has_other_columns(&g->reading, load))))
            return true;
    }
    return false;
}

/* Asks about the samples, and about the loads of the file if it has a digest. Returns 0 or an exit
 * code. Without an answer, g->answer is empty. */
static int cluster_question(struct guard *g)
{
    struct send_load *l = g->run->load;

    g->question.has_asked = true;
    g->question.asked = g->reading.load;
    g->question.samples_count = 0;
    if (!g->is_of_exchange && !l->options->now && !l->options->allow_missing_ids &&
        l->options->generation == 0)
        reading_samples(&g->reading, &g->question);
    memset(&g->answer, 0, sizeof g->answer);
    if (g->question.asked.file == 0 && g->question.samples_count == 0)
        return 0;
    const int e = !l->can_compare ? -EINVAL
                                  : trade_check_ask_loads(l->via, g->reading.load.source,
                                                          &g->question, &g->answer);

    l->is_unguarded |= e == -EINVAL;
    if (e == 0 || e == -EINVAL || e == -EACCES) /* after -EACCES the events are refused, too */
        return 0;
    return send_is_interrupted() ? SEND_INTERRUPTED : send_compare_fail(g->run, e);
}

/* Refuses a file whose trades another source has. Returns 0 or an exit code. The markets in
 * captures trade the same lots at the same prices, and no venue tells them apart. */
static int copy_judge(struct guard *g)
{
    struct send_load *l = g->run->load;
    const struct send_options *o = l->options;
    sluice_v1_LoadAnswer *a = &g->answer;

    if (o->keeps_both || o->now || g->is_capture || !l->can_compare ||
        g->reading.trades.n < COPY_SAMPLES_MIN)
        return 0;
    reading_trade_samples(&g->reading, &g->question);
    g->question.seeks_copy = true;
    const int e = trade_check_ask_loads(l->via, g->reading.load.source, &g->question, a);

    g->question.seeks_copy = false;
    if (e < 0 && e != -EINVAL && e != -EACCES)
        return send_is_interrupted() ? SEND_INTERRUPTED : send_compare_fail(g->run, e);
    if (e == 0 && a->unsearched[0] != '\0' && !g->has_warned)
        send_error(0,
                   "%s: warning: cannot check whether another source has these trades: %s. "
                   "--keep-both skips the check",
                   o->files[g->file], a->unsearched);
    g->has_warned |= e == 0 && a->unsearched[0] != '\0';
    if (e < 0 || a->copy_source[0] == '\0')
        return 0;
    utf8_make_plain(a->copy_source);
    g->run->check_failed = g->run->events.unpack.is_file;
    send_error(0,
               "%s: the source \"%s\" has these trades already, so the load stops before it "
               "stores a second copy. To keep both, add --keep-both. To store only the rows that "
               "this source lacks, run%s:",
               o->files[g->file], a->copy_source,
               send_files_have_pipe(o) ? " this with a file in place of the pipe" : "");
    send_load_print_fill(l, a->copy_source);
    return SEND_BAD_INPUT;
}

static void file_judge(struct guard *g)
{
    struct send_load *l = g->run->load;
    struct load_file *file = &l->file[g->file];
    const char *path = l->options->files[g->file];
    const bool has_name = strcmp(path, "-") != 0 && !send_file_is_pipe(path);
    const int fd = has_name ? open(path, O_RDONLY | O_CLOEXEC) : -1;

    file_describe(g, fd);
    g->rc = cluster_question(g);
    if (g->rc == 0) {
        file->noted_begin = l->ranges;
        const sluice_v1_Load *other = loads_take(g, fd);

        if (other != NULL && !l->options->replaces)
            recorded_refuse(g, other);
        if (g->answer.has_earlier && !are_twins_recorded(g, other != NULL))
            unrecorded_refuse(g);
        if (l->ranges > file->noted_begin)
            qsort(l->range + file->noted_begin, l->ranges - file->noted_begin, sizeof *l->range,
                  send_load_range_compare);
        l->open_begin = file->noted_end = l->ranges;
        if (g->answer.keeps_records)
            file->record = g->reading.load;
        if (file->record.file != 0 && file->record.reading != 0) {
            free(file->span);
            file->span = g->reading.span;
            file->spans = g->reading.spans;
            g->reading.span = NULL;
        }
        if (other == NULL && !l->has_other_reading)
            g->rc = copy_judge(g);
    }
    if (fd >= 0)
        close(fd);
}

static void on_file_end(void *guard, const struct send_events *e)
{
    struct guard *g = guard;

    if (g->rc == 0 && g->reading.load.rows > 0)
        file_judge(g);
    reading_fini(&g->reading);
}

static void on_event(void *guard, const struct send_events *e, const void *event, size_t bytes)
{
    struct guard *g = guard;
    struct row_fields f;

    if (g->reading.load.rows > 0 && g->file != e->files - 1) /* the last file has broken off */
        on_file_end(g, e);
    if (g->reading.load.rows == 0) {
        g->file = e->files - 1;
        g->reading.load.label = choice_label(e);
        g->is_capture = e->capture != NULL;
        g->is_named = g->is_capture || (e->mapped != NULL && !e->is_planned);
        g->is_of_exchange = e->mapped != NULL && e->mapping_name != NULL &&
                            trade_format_find(e->mapping_name) != NULL;
    }
    if (row_fields_read(&f, event, bytes))
        reading_add(&g->reading, &f, g->suffix_bytes);
}

static struct guard *guard_open(struct send_run *r)
{
    struct guard *g = cli_alloc(sizeof *g);
    const uint32_t generation = r->options->generation;

    g->run = r;
    g->suffix_bytes = generation > 0 ? (size_t)snprintf(NULL, 0, "~%u", generation) : 0;
    return g;
}

/* Judges the last file, unless reading it has ended with the exit code rc. */
static int guard_close(struct guard *g, int rc)
{
    struct send_load *l = g->run->load;

    g->rc = rc ?: g->rc;
    on_file_end(g, NULL);
    rc = g->rc;
    free(g);
    l->is_refused |= l->has_other_reading;
    return rc ?: l->has_other_reading ? SEND_BAD_INPUT : 0;
}

int send_guard_files(struct send_run *r)
{
    if (r->load == NULL)
        return send_check(r, NULL);
    struct guard *g = guard_open(r);
    const int rc =
        guard_close(g, send_check(r, &(struct send_watcher){ on_event, on_file_end, g }));

    if (r->load->is_unguarded)
        send_error(0, "warning: cannot check whether these files were loaded with another "
                      "reading: the node takes no readers");
    return rc;
}

int send_guard_pipe(struct send_run *r)
{
    struct row_fields f;

    if (r->compare == NULL || r->events.unpack.is_file || r->batch->ordinal > 0 ||
        !row_fields_read(&f, r->batch->event[0], r->batch->event_bytes[0]) ||
        f.ns >= r->compare->live_ns)
        return 0;
    struct guard *g = guard_open(r);

    for (size_t i = 0; i < r->batch->n; i++)
        on_event(g, &r->events, r->batch->event[i], r->batch->event_bytes[i]);
    return guard_close(g, 0); /* no batch is in flight, so the ranges need no mutex */
}

/* --- recording -------------------------------------------------------------------------------- */

void send_load_range_save(struct send_load *l, struct load_range *r)
{
    r->is_unsaved = false;
    if (r->record.file == 0 || !ALLOC_GROW(l->unsent, l->unsent_room, l->unsent_n + 1))
        return;
    sluice_v1_Load *load = &l->unsent[l->unsent_n++];

    *load = r->record;
    strcpy(load->source, r->source);
    load->part = r->part;
    load->first_epoch = r->first.epoch;
    load->first = r->first.index;
    load->last_epoch = r->last.epoch;
    load->last = r->last.index;
    load->events = r->events;
    load->is_open = r->is_open;
}

static bool save_gives_up(void *load, uint64_t waited_ms)
{
    return waited_ms > ((const struct send_load *)load)->patience_ms;
}

/* Takes the first unsent records and spans of one source, and returns that or NULL. They stay in
 * the lists. */
static const char *records_take(struct send_load *l, sluice_v1_LoadQuestion *q)
{
    pthread_mutex_lock(&l->mutex);
    for (q->records_count = 0;
         q->records_count < MIN(l->unsent_n, pb_arraysize(sluice_v1_LoadQuestion, records)) &&
         strcmp(l->unsent[q->records_count].source, l->unsent->source) == 0;
         q->records_count++)
        q->records[q->records_count] = l->unsent[q->records_count];
    pthread_mutex_unlock(&l->mutex);
    const char *source = q->records_count > 0 ? q->records->source : NULL;

    for (q->spans_count = 0;
         q->spans_count < MIN(l->unsent_spans, pb_arraysize(sluice_v1_LoadQuestion, spans)) &&
         (source == NULL || strcmp(l->unsent_span[q->spans_count].source, source) == 0);
         source = q->spans[q->spans_count++].source)
        q->spans[q->spans_count] = l->unsent_span[q->spans_count];
    return source;
}

bool send_load_flush(struct send_load *l, uint64_t patience_ms, bool is_last)
{
    static sluice_v1_LoadQuestion q; /* too large for the stack, and there is one run */
    static sluice_v1_LoadAnswer answer;
    struct trade_check *via = l->via;
    const trade_gives_up_fn gives_up = via->gives_up;
    void *const arg = via->arg;
    int e = 0;

    if (!is_last && clock_monotonic_ns() < l->retry_ns)
        return false;
    l->patience_ms = patience_ms;
    via->gives_up = save_gives_up;
    via->arg = l;
    for (const char *source; e == 0 && (source = records_take(l, &q)) != NULL;) {
        e = trade_check_ask_loads(via, source, &q, &answer);
        e = e == -EACCES ? 0 : e; /* the cluster refuses the events of that source, too */
        pthread_mutex_lock(&l->mutex);
        l->unsent_n -= e == 0 ? q.records_count : 0;
        if (e == 0 && q.records_count > 0)
            memmove(l->unsent, l->unsent + q.records_count, l->unsent_n * sizeof *l->unsent);
        l->unsent_spans -= e == 0 ? q.spans_count : 0;
        if (e == 0 && q.spans_count > 0)
            memmove(l->unsent_span, l->unsent_span + q.spans_count,
                    l->unsent_spans * sizeof *l->unsent_span);
        pthread_mutex_unlock(&l->mutex);
    }
    via->gives_up = gives_up;
    via->arg = arg;
    l->retry_ns = e < 0 ? clock_monotonic_ns() + RETRY_NS : 0;
    return e == 0;
}
