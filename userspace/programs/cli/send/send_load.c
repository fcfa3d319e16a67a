/*
 * send_load.c - makes a load's ranges of records from its receipts; see send_load.h.
 */
#include "cli/send/send_load.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/protobuf/wire.h"
#include "cli/common/cli.h"
#include "cli/send/send_tcp.h"
#include "client/format.h"
#include "cluster/log/epoch.h"
#include "proto/wire.pb.h"

/* How long saving a record may take. A run that has lost receipts has waited long enough. */
#define SAVE_MS       15000u
#define SAVE_BRIEF_MS 2000u
#define PART_FOUND    UINT32_MAX /* of a killed run's range that a later run has found */

struct send_load *send_load_open(const struct send_events *e)
{
    struct send_load *l = cli_alloc(sizeof *l);

    l->options = e->options;
    l->tcp = e->tcp;
    l->run = clock_unix_ns();
    l->meaning = send_meaning_digest(e, e->options->source);
    l->epoch = send_tcp_epoch(e->tcp);
    l->withdrawn_last = send_tcp_withdrawn_last(e->tcp);
    l->can_compare = sluice_compares_rows(e->tcp->client);
    l->file = cli_alloc((e->options->files_n + 1) * sizeof *l->file);
    pthread_mutex_init(&l->mutex, NULL);
    pthread_mutex_init(&l->repeats.mutex, NULL);
    return l;
}

void send_load_close(struct send_load *l)
{
    if (l == NULL)
        return;
    pthread_mutex_destroy(&l->mutex);
    repeats_fini(&l->repeats);
    free(l->range);
    free(l->path);
    free(l->unsent);
    for (unsigned i = 0; i < l->options->files_n; i++)
        free(l->file[i].span);
    free(l->unsent_span);
    free(l->file);
    free(l);
}

void send_load_refuse_resume(struct send_load *l) { l->is_refused = l->cannot_resume = true; }

bool send_load_is_refused(const struct send_load *l) { return l != NULL && l->is_refused; }

/* --- sources -------------------------------------------------------------------------------- */

static uint8_t source_number(struct send_load *l, struct wire event)
{
    const struct wire name = wire_find(event, sluice_v1_Event_source_tag);
    const uint32_t bytes = (uint32_t)wire_left(&name);

    if (bytes == 0 || bytes >= LOAD_SOURCE_BYTES)
        return LOAD_SOURCES_MAX;
    for (unsigned i = 0; i < l->sources; i++) {
        if (l->source[i].bytes == bytes && memcmp(l->source[i].name, name.at, bytes) == 0)
            return (uint8_t)i;
    }
    if (l->sources == LOAD_SOURCES_MAX)
        return LOAD_SOURCES_MAX;
    memcpy(l->source[l->sources].name, name.at, bytes);
    l->source[l->sources].bytes = bytes;
    return (uint8_t)l->sources++;
}

/* A name is written before the first batch with its number is sent, so this needs no mutex. */
void send_load_sources(struct send_load *l, const struct send_batch *batch, size_t from, size_t n,
                       uint8_t *ret)
{
    const size_t source_at = 2; /* all readers write the type first, and then the source */
    size_t source_end = SIZE_MAX;

    for (size_t i = 0; i < n; i++) {
        const uint8_t *event = batch->event[from + i];
        const size_t bytes = batch->event_bytes[from + i];

        if (source_end <= bytes &&
            memcmp(event + source_at, (const uint8_t *)batch->event[from + i - 1] + source_at,
                   source_end - source_at) == 0) {
            ret[i] = ret[i - 1];
            continue;
        }
        ret[i] = source_number(l, wire_init(event, bytes));
        const bool is_usual = ret[i] < LOAD_SOURCES_MAX &&
                              event[source_at] == (sluice_v1_Event_source_tag << 3 | WIRE_LENGTH);

        source_end = is_usual ? source_at + 2 + l->source[ret[i]].bytes : SIZE_MAX;
    }
}

/* --- receipts; with the mutex --------------------------------------------------------------- */

static bool is_before(struct load_record a, struct load_record b)
{
    return a.epoch != b.epoch ? a.epoch < b.epoch : a.index < b.index;
}

/* Is the range that of an earlier run which has made the same events of this file? */
static bool is_earlier_start(const struct send_load *l, const struct load_range *r, unsigned file)
{
    return r->file == file && r->run != l->run && r->kinship == KIN_SAME_READING &&
           r->generation == l->options->generation;
}

/* Returns the first place from i on that has a range of the open file, or l->ranges. A run may have
 * very many files, so the work for one of them must not go through the ranges of all. */
static size_t open_range_from(const struct send_load *l, size_t i)
{
    const struct load_file *file = &l->file[l->open_file];

    i = MAX(i, file->noted_begin);
    return i < file->noted_end ? i : MAX(i, l->open_begin);
}

static bool range_has(const struct load_range *r, const struct load_source *s, uint64_t index)
{
    return r->first.index <= index && index <= r->last.index && strcmp(r->source, s->name) == 0;
}

static void range_widen(struct load_range *r, struct load_record at)
{
    r->first = is_before(at, r->first) ? at : r->first;
    r->last = is_before(r->last, at) ? at : r->last;
    r->part = r->part ?: PART_FOUND;
    r->is_own = r->is_unsaved = true;
}

/* A second restore of a backup may draw a lower epoch than the first. No range can span the two. */
static bool is_restored_below(uint64_t before, uint64_t now)
{
    return now < before && epoch_restore_between(before, now);
}

static void stored_take(struct send_load *l, struct load_source *s, struct load_record at)
{
    l->file[l->open_file].has_stored = true;
    if (l->begin.index == 0 || is_before(at, l->begin))
        l->begin = at;
    if (s->range > 0 && !is_restored_below(l->range[s->range - 1].last.epoch, at.epoch)) {
        range_widen(&l->range[s->range - 1], at);
        return;
    }
    struct load_range *r =
        send_load_range_add(l, &(struct load_range){ .first = at,
                                                     .last = at,
                                                     .run = l->run,
                                                     .part = ++s->parts,
                                                     .meaning = l->meaning,
                                                     .generation = l->options->generation,
                                                     .is_open = true,
                                                     .record = l->file[l->open_file].record,
                                                     .is_unsaved = true,
                                                     .file = l->open_file,
                                                     .is_own = true });

    if (r == NULL) {
        l->is_incomplete = true;
        return;
    }
    strcpy(r->source, s->name);
    s->range = l->ranges;
}

/* may_be_own: this run may have stored the original itself, without a receipt that says so. */
static void duplicate_take(struct send_load *l, struct load_source *s, struct load_record at,
                           bool may_be_own)
{
    struct load_range *killed = NULL; /* the last start that has left its end open before `at` */

    if (s->seen_index == at.index && !may_be_own)
        return;
    s->seen_index = at.index;
    for (size_t i = open_range_from(l, 0); i < l->ranges; i = open_range_from(l, i + 1)) {
        struct load_range *r = &l->range[i];

        if (at.index < r->first.index || strcmp(r->source, s->name) != 0)
            continue;
        r->has_uncounted |= may_be_own || (r->is_open && r->run != l->run);
        if (at.index <= r->last.index)
            return;
        if (r->is_open && is_earlier_start(l, r, l->open_file))
            killed = r;
    }
    for (size_t i = l->ranges; i > 0; i--) { /* files that overlap are usually neighbours */
        if (range_has(&l->range[i - 1], s, at.index)) {
            l->range[i - 1].has_uncounted |= may_be_own;
            return;
        }
    }
    if (may_be_own && l->begin.index > 0 && l->begin.epoch == at.epoch &&
        l->begin.index <= at.index) {
        stored_take(l, s, at);
        if (s->range > 0)
            l->range[s->range - 1].has_uncounted = true;
    } else if (killed != NULL && killed->last.epoch == at.epoch &&
               !l->file[l->open_file].has_stored) {
        range_widen(killed, at); /* the rows up to the first new one are those that it has sent */
    } else {
        l->has_foreign = true;
        l->is_incomplete |= may_be_own || killed != NULL;
        if (may_be_own && (l->doubt.index == 0 || is_before(at, l->doubt)))
            l->doubt = at;
    }
}

static void outcome_take(struct send_load *l, const struct pending *p,
                         const struct sluice_receipt *r, uint64_t epoch, size_t i)
{
    const struct sluice_outcome *o = &r->outcome[i];
    const struct load_record at = { epoch, o->index };
    const bool is_sent = !p->checked || p->checked->event[i].known.likeness == TRADE_NEW;

    if (o->reason == sluice_v1_Reason_WITHDRAWN && !l->options->replaces)
        l->is_refused = true;
    /* A trade that was matched with a stored one was not sent, and is matched in any generation. */
    if (o->index == 0 || (!is_sent && !p->checked->event[i].is_compared))
        return;
    if (p->source[i] == LOAD_SOURCES_MAX)
        l->is_incomplete = true;
    else if (o->reason == sluice_v1_Reason_REASON_NONE)
        stored_take(l, &l->source[p->source[i]], at);
    else /* an event that the other region has not confirmed may be new or a duplicate */
        duplicate_take(l, &l->source[p->source[i]], at,
                       (is_sent && r->attempts > 1) || o->reason != sluice_v1_Reason_DUPLICATE);
}

void send_load_receipt(struct send_load *l, const struct pending *p, const struct sluice_receipt *r)
{
    /* A batch of nothing but duplicates gets no record, so its receipt has no epoch. */
    const uint64_t epoch = r->status == 0 && r->epoch == 0 ? send_tcp_epoch(l->tcp) : r->epoch;

    pthread_mutex_lock(&l->mutex);
    struct load_file *file = &l->file[l->open_file];

    if (r->status != 0)
        l->is_incomplete = file->has_refused = true;
    for (size_t i = 0; i < r->outcomes; i++) {
        const struct sluice_outcome *o = &r->outcome[i];

        if (i == 0 || o->index != o[-1].index || o->reason != o[-1].reason ||
            p->source[i] != p->source[i - 1])
            outcome_take(l, p, r, epoch, i);
        const size_t range = p->source[i] < LOAD_SOURCES_MAX ? l->source[p->source[i]].range : 0;

        file->has_refused |=
            o->reason != sluice_v1_Reason_REASON_NONE && o->reason != sluice_v1_Reason_DUPLICATE;
        if (o->index != 0)
            file->first = file->found++ == 0 ? o->index : MIN(file->first, o->index);
        if (o->reason == sluice_v1_Reason_REASON_NONE && range > 0) {
            l->range[range - 1].events++;
            l->range[range - 1].is_unsaved = true;
        }
    }
    pthread_mutex_unlock(&l->mutex);
}

/* --- files ---------------------------------------------------------------------------------- */

bool send_load_may_be_withdrawn(const struct send_load *l, unsigned file)
{
    bool is_known = false;

    if (l == NULL || l->withdrawn_last == 0)
        return false;
    for (size_t i = l->file[file].noted_begin; i < l->file[file].noted_end; i++) {
        if (!is_earlier_start(l, &l->range[i], file))
            continue;
        if (l->range[i].first.index <= l->withdrawn_last)
            return true;
        is_known = true;
    }
    return !is_known;
}

/* A record without a part stands for the file's load until that has a range, so that even a run
 * that is killed at once leaves its beginning. */
static void announcement_save(struct send_load *l, bool is_open)
{
    struct load_file *file = &l->file[l->open_file];
    struct load_range r = { .record = file->record, .is_open = is_open };

    strcpy(r.source, file->record.source);
    send_load_range_save(l, &r);
    file->is_announced = is_open;
}

/* Queues the open file's spans. Rows that a run has skipped are in the records of earlier starts,
 * and if those are not known, anywhere. */
static void spans_save(struct send_load *l, bool is_finished)
{
    const struct load_file *file = &l->file[l->open_file];
    uint64_t earlier = UINT64_MAX;

    for (size_t i = file->noted_begin; i < file->noted_end; i++)
        if (is_earlier_start(l, &l->range[i], l->open_file))
            earlier = MIN(earlier, l->range[i].first.index);
    if (!ALLOC_GROW(l->unsent_span, l->unsent_span_room, l->unsent_spans + file->spans))
        return;
    for (size_t i = 0; i < file->spans; i++) {
        sluice_v1_LoadSpan *s = &l->unsent_span[l->unsent_spans++];

        *s = file->span[i];
        s->is_finished = is_finished;
        s->needs_feed = !file->is_continued && file->found < file->record.rows;
        s->first = !file->is_continued ? file->first : earlier < UINT64_MAX ? earlier : 1;
    }
}

void send_load_file_begin(struct send_load *l, unsigned file, bool is_continued)
{
    if (l == NULL)
        return;
    assert(file < l->options->files_n);
    pthread_mutex_lock(&l->mutex);
    l->open_file = file;
    l->open_begin = l->ranges;
    l->file[file].is_continued = is_continued;
    for (unsigned i = 0; i < l->sources; i++)
        l->source[i].range = l->source[i].seen_index = 0;
    for (size_t i = l->file[file].noted_begin; is_continued && i < l->file[file].noted_end; i++)
        l->range[i].is_own |= is_earlier_start(l, &l->range[i], file);
    announcement_save(l, true);
    spans_save(l, false);
    pthread_mutex_unlock(&l->mutex);
    (void)send_load_flush(l, SAVE_MS, false);
}

/* With the mutex. */
static void ranges_save(struct send_load *l)
{
    for (size_t i = open_range_from(l, 0); i < l->ranges; i = open_range_from(l, i + 1)) {
        if (l->range[i].is_unsaved)
            send_load_range_save(l, &l->range[i]);
    }
}

bool send_load_note(struct send_load *l)
{
    if (l == NULL || l->via == NULL)
        return true;
    pthread_mutex_lock(&l->mutex);
    ranges_save(l);
    pthread_mutex_unlock(&l->mutex);
    return send_load_flush(l, SAVE_BRIEF_MS, false);
}

void send_load_file_end(struct send_load *l, bool is_whole)
{
    if (l == NULL)
        return;
    pthread_mutex_lock(&l->mutex);
    struct load_file *file = &l->file[l->open_file];
    /* Has this run sent all rows again that an earlier start may have stored without a receipt? */
    const bool has_passed = (is_whole || file->has_stored) && !l->is_refused && !l->has_foreign;

    file->is_ended |= is_whole;
    for (size_t i = open_range_from(l, 0); i < l->ranges; i = open_range_from(l, i + 1)) {
        struct load_range *r = &l->range[i];

        if (r->is_open && !l->is_incomplete &&
            (r->run == l->run || (has_passed && is_earlier_start(l, r, r->file)))) {
            r->is_open = false;
            r->is_own = r->is_unsaved = true;
        }
    }
    ranges_save(l);
    if (file->is_announced && !l->is_incomplete)
        announcement_save(l, false);
    pthread_mutex_unlock(&l->mutex);
}

void send_load_file_vouch(struct send_load *l)
{
    if (l != NULL && !l->is_refused && !l->file[l->open_file].has_refused)
        spans_save(l, true);
}

void send_load_file_skip(struct send_load *l)
{
    if (l == NULL)
        return;
    pthread_mutex_lock(&l->mutex);
    l->file[l->open_file].is_ended = true;
    spans_save(l, true);
    announcement_save(l, false);
    pthread_mutex_unlock(&l->mutex);
}

void send_load_end(struct send_load *l)
{
    if (l == NULL)
        return;
    send_load_file_end(l, false);
    if (l->via != NULL && !send_load_flush(l, l->is_incomplete ? SAVE_BRIEF_MS : SAVE_MS, true) &&
        !l->is_incomplete)
        send_error(0,
                   "warning: the cluster has not recorded the end of this load (%s). Repeat the "
                   "command before you replace the load",
                   l->via->error);
}
