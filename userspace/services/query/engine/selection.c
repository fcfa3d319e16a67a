/*
 * selection.c - opens the parts for a query, and finds the wanted events in their indexes.
 */
#include "query/engine/selection.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/job/budget.h"
#include "base/job/job.h"
#include "base/job/pause.h"
#include "query/index/risk/risk.h"

#define LOOK_EVERY 1024u /* events between two looks at the clock */

static uint64_t sum_stubs(const struct part_list *list)
{
    uint64_t sum = 0;

    for (size_t i = 0; i < list->n; i++) {
        if (list->at[i]->segment.tier == SEALED_COLD)
            sum += list->at[i]->segment.pack.id + list->at[i]->next;
    }
    return sum;
}

int run_begin(struct run *r, struct parts *p, const struct query *q, struct query_result *result)
{
    int e;

    r->parts = p;
    r->query = q;
    r->result = result;
    r->rotten = NULL;
    r->scans = NULL;
    r->list = (struct part_list){ 0 };
    r->frames = q->frames != NULL ? *q->frames : (struct frame_reader){ 0 };
    r->frames.dir = parts_dir(p);
    r->frames.on_cold = q->on_cold;
    r->frames.arg = q->on_cold_arg;
    r->frames.moved = r->takes_lists = r->aggregates = false;
    r->frames.symbols = 0;
    for (unsigned i = 0; q->symbols <= FRAMES_SYMBOLS_MAX && i < q->symbols; i++)
        r->frames.symbol_hash[r->frames.symbols++] =
            hash_symbol(q->symbol[i].text, strlen(q->symbol[i].text));
    e = fetch_buffer_init(&r->buffer);
    e = e ?: parts_get(p, q->last, &r->list);
    r->first = r->list.n > 0 ? r->list.at[0]->first : 0;
    r->stubs = sum_stubs(&r->list);
    return e;
}

void run_take_lists(struct run *r)
{
    const struct query *q = r->query;

    r->takes_lists = q->symbols <= 1 && q->sources == 0 && q->amendments == AMENDMENTS_TOO;
    strcpy(r->frames.symbol, q->symbols == 1 ? q->symbol[0].text : "");
}

void run_end(struct run *r)
{
    fetch_buffer_fini(&r->buffer);
    scans_close(r->scans);
    if (r->query->frames != NULL)
        *r->query->frames = r->frames;
    else
        frame_reader_fini(&r->frames);
    if (r->rotten == NULL)
        parts_put(&r->list);
}

/* Are the same records in other stubs now? If retention has removed some, a second try would leave
 * them out silently. */
static bool has_other_stubs(const struct run *r)
{
    struct part_list now;
    const bool has = parts_get(r->parts, r->query->last, &now) == 0 && now.n > 0 &&
                     now.at[0]->first <= r->first && sum_stubs(&now) != r->stubs;

    parts_put(&now);
    return has;
}

bool run_again(struct run *r, int *e)
{
    bool again = false;

    if (*e == -ENOENT) { /* a pack may have been replaced by one with other segments */
        parts_look_again(r->parts);
        again = r->frames.moved || has_other_stubs(r);
    }
    if (r->rotten != NULL) {
        const int repaired = *e == -EILSEQ ? parts_mend(r->parts, r->rotten) : -EILSEQ;

        again = repaired == 0;
        if (budget_is_shortage(repaired))
            *e = BUDGET_SHORT;
        parts_put(&r->list);
        r->rotten = NULL;
    }
    return again;
}

int run_result(const struct run *r, int e)
{
    return e > 0 || (e == -ETIME && r->result->late) ? 0 : e;
}

/* The node's own searches have no reservation and go on, since receipts may depend on them. */
static int check_memory(void) { return budget_entered() != NULL ? budget_check(0) : 0; }

static bool is_stopped(const struct run *r) { return r->query->stop != NULL && *r->query->stop; }

int run_look_at_clock(struct run *r)
{
    job_pause_point(); /* for the job `latest` */
    if (is_stopped(r))
        return -ECANCELED;
    if (r->query->deadline_ns > 0 && clock_monotonic_ns() > r->query->deadline_ns)
        r->result->late = true;
    return r->result->late ? -ETIME : check_memory();
}

static int look_around(struct run *r, uint64_t events)
{
    job_beat();
    if (r->query->progress != NULL)
        r->query->progress->events += events;
    const int e = run_look_at_clock(r);

    return e == -ETIME ? 0 : e;
}

int run_count_many(struct run *r, uint32_t events)
{
    const uint64_t before = r->result->events_read, now = before + events;
    struct query_result *result = r->result;
    int e = 0;

    if (r->query->events_read_max > 0 && now > r->query->events_read_max) {
        result->full = true;
        return 1;
    }
    result->events_read = now;
    if (now / LOOK_EVERY > before / LOOK_EVERY)
        e = look_around(r, (now / LOOK_EVERY - before / LOOK_EVERY) * LOOK_EVERY);
    return e ?: result->full || result->late;
}

bool run_wants(const struct run *r, const struct part *part)
{
    const struct query *q = r->query;

    return part->first <= q->last && part->next > q->first &&
           part_overlaps(part, q->from_ns, q->to_ns);
}

/* --- an index --------------------------------------------------------------------------------- */

static bool is_wanted(const struct query *q, const struct index_kind *kind)
{
    bool type = q->types == 0, source = q->sources == 0;

    if (q->amendments == ((kind->flags & KIND_AMENDS) != 0 ? AMENDMENTS_NONE : AMENDMENTS_ONLY))
        return false;
    for (unsigned i = 0; i < q->types; i++)
        type |= q->type[i] == kind->type;
    for (unsigned i = 0; i < q->sources; i++)
        source |= strlen(q->source[i].text) == kind->source_bytes &&
                  memcmp(q->source[i].text, kind->source, kind->source_bytes) == 0;
    return type && source;
}

static int choose_kinds(struct opened *o, const struct query *q)
{
    uint32_t kinds = o->index->header.kinds;
    struct index_kind kind;
    int e = 0;

    o->kinds = malloc(kinds + 1);
    if (o->kinds == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; e == 0 && i < kinds; i++) {
        e = index_get_kind(o->index, i, &kind);
        o->kinds[i] = e == 0 && is_wanted(q, &kind);
    }
    return e;
}

/* Finds the first record of the part that the log took at time_ns or later. A summary has no
 * records, and tells only whether that is the first, a later one, or none. */
static int find_since(const struct opened *o, uint64_t time_ns, uint32_t *ret)
{
    uint32_t low = 0, high = (uint32_t)(o->part->next - o->part->first);
    struct index_record row;
    int e = 0;

    if (o->part->form == PART_PACKED)
        low = high = o->part->first_record_ns >= time_ns ? 0
                     : o->part->record_time_ns < time_ns ? high
                                                         : 1;
    while (e == 0 && low < high) {
        uint32_t middle = low + (high - low) / 2;

        e = index_get_record(o->index, middle, &row);
        if (row.record_time_ns < time_ns)
            low = middle + 1;
        else
            high = middle;
    }
    *ret = low;
    return e;
}

/* Finds out which events of each kind have expired. The counts of the index are right only for
 * kinds of which none have, or all. */
static int hide_expired(struct opened *o, const struct expiry *x)
{
    const uint32_t records = (uint32_t)(o->part->next - o->part->first), none = UINT32_MAX;
    const uint32_t begin = x->first > o->part->first ? (uint32_t)(x->first - o->part->first) : 0;
    uint32_t since[SETTINGS_TYPES];
    struct index_kind kind;
    bool some = false;
    int e = 0;

    memset(since, 0xff, sizeof since);
    o->since = calloc(o->index->header.kinds + 1, sizeof *o->since);
    if (o->since == NULL)
        return -ENOMEM;
    for (uint32_t i = 0; e == 0 && i < o->index->header.kinds; i++) {
        uint32_t *at;

        e = index_get_kind(o->index, i, &kind);
        at = &since[kind.type % SETTINGS_TYPES];
        if (e == 0 && *at == none)
            e = find_since(o, x->since_ns[kind.type % SETTINGS_TYPES], at);
        o->since[i] = *at > begin ? *at : begin;
        if (o->since[i] >= records)
            o->kinds[i] = 0;
        some |= o->kinds[i] != 0 && o->since[i] > 0;
    }
    if (!some) {
        free(o->since);
        o->since = NULL;
    }
    return e;
}

/* Has any event of the part expired? Returns 1, 0 or an error. */
static int has_expired(const struct opened *o, const struct expiry *x)
{
    struct index_record row;
    int e;

    if (x == NULL || o->part->next == o->part->first)
        return 0;
    if (x->first > o->part->first || x->since_ns_max == 0)
        return x->first > o->part->first;
    if (o->part->form != PART_INDEXED)
        return o->part->first_record_ns < x->since_ns_max;
    e = index_get_record(o->index, 0, &row);
    return e < 0 ? e : row.record_time_ns < x->since_ns_max;
}

static int choose_events(struct opened *o, const struct query *q)
{
    int expired = has_expired(o, q->expiry), e = expired < 0 ? expired : 0;

    if (e == 0 && (expired == 1 || q->types > 0 || q->sources > 0))
        e = choose_kinds(o, q);
    return e == 0 && expired == 1 ? hide_expired(o, q->expiry) : e;
}

static bool meets_withdrawn(const struct part *part, const struct query *q)
{
    const struct withdrawn *list = query_withdrawn(q);

    return list != NULL && withdrawn_meets(list, part->first, part->next - 1);
}

struct marking {
    const struct index *index;
    const struct query *query;
    bool *is_read; /* for each kind */
};

/* Marks the kinds of which the row has events in the query's minutes. */
static int mark_kinds_of_row(void *marking, uint32_t row)
{
    const struct marking *m = marking;
    const struct query *q = m->query;
    struct index_count count;
    struct index_list l;
    int e = index_counts_open(&l, m->index, row);

    while (e == 0 && (e = index_counts_next(&l, &count)) == 1) {
        if (count.minute > (q->to_ns - 1) / INDEX_MINUTE_NS)
            return 0;
        m->is_read[count.kind] |= count.minute >= q->from_ns / INDEX_MINUTE_NS;
        e = 0;
    }
    return e;
}

/* Marks the kinds whose events the run may read. Counts and bars lose the index's totals where a
 * kind is hidden, and a withdrawn load of other symbols or days should not cost them those. */
static int mark_read_kinds(const struct opened *o, const struct run *r, bool *is_read)
{
    const struct query *q = r->query;

    if (!r->aggregates ||
        (q->symbols == 0 && q->from_ns <= o->part->time_min && q->to_ns > o->part->time_max)) {
        memset(is_read, true, o->index->header.kinds);
        return 0;
    }
    return query_rows(q, o->index, mark_kinds_of_row, &(struct marking){ o->index, q, is_read });
}

/* May the withdrawal hide events of this kind that the run reads in the part? */
static bool may_hide(const struct withdrawal *w, const struct part *part, const struct run *r,
                     const struct index_kind *kind)
{
    const struct query *q = r->query;

    if (!withdrawal_meets(w, part->first, part->next - 1) || !withdrawal_has_type(w, kind->type) ||
        !withdrawal_has_source(w, kind->source, kind->source_bytes) ||
        w->scope.from_ns > part->time_max || withdrawal_last_ns(w) < part->time_min)
        return false;
    const bool has_symbol =
        !w->scope.by_symbol || query_wants_symbol(q, w->scope.symbol, strlen(w->scope.symbol));

    return !r->aggregates ||
           (has_symbol && w->scope.from_ns < q->to_ns && withdrawal_last_ns(w) >= q->from_ns);
}

static bool spans(const struct withdrawal *w, const struct part *part)
{
    return w->first <= part->first && w->last >= part->next - 1 && !w->scope.by_symbol &&
           w->scope.from_ns <= part->time_min && withdrawal_last_ns(w) >= part->time_max;
}

static int add_division(struct opened *o, uint32_t kind, const struct withdrawal *w)
{
    const char *symbol = w->scope.symbol;
    uint32_t row = INDEX_ALL;
    const int found =
        w->scope.by_symbol ? index_find_symbol(o->index, symbol, strlen(symbol), &row) : 1;

    if (found <= 0)
        return found;
    if (o->divided == NULL)
        o->divided = calloc(o->index->header.kinds, sizeof *o->divided);
    if (o->divided == NULL || !ALLOC_GROW(o->division, o->divisions_room, o->divisions + 1))
        return -ENOMEM;
    o->division[o->divisions++] = (struct division){ w, row, o->divided[kind] };
    o->divided[kind] = o->divisions;
    return 0;
}

/* Masks a kind that is withdrawn in the whole part. Otherwise each withdrawal of the kind becomes a
 * division, and is_selected() decides for each event. */
static int hide_withdrawn_kind(struct opened *o, const struct run *r, uint32_t number)
{
    const struct withdrawn *list = query_withdrawn(r->query);
    struct index_kind kind;
    int e = index_get_kind(o->index, number, &kind);

    for (uint32_t i = 0; e == 0 && i < list->n; i++) {
        if (!spans(&list->at[i], o->part) || !may_hide(&list->at[i], o->part, r, &kind))
            continue;
        e = o->kinds == NULL ? choose_kinds(o, r->query) : 0;
        if (e == 0)
            o->kinds[number] = 0;
        return e;
    }
    for (uint32_t i = 0; e == 0 && i < list->n; i++) {
        if (may_hide(&list->at[i], o->part, r, &kind))
            e = add_division(o, number, &list->at[i]);
    }
    return e;
}

static int hide_withdrawn(struct opened *o, const struct run *r)
{
    bool *is_read = calloc(o->index->header.kinds + 1, sizeof *is_read);
    int e = is_read != NULL ? mark_read_kinds(o, r, is_read) : -ENOMEM;

    for (uint32_t i = 0; e == 0 && i < o->index->header.kinds; i++) {
        if (is_read[i] && opened_wants(o, i))
            e = hide_withdrawn_kind(o, r, i);
    }
    free(is_read);
    return e;
}

int opened_error(const struct opened *o, struct run *r, int e)
{
    if ((e == -EILSEQ || e == -ENOENT) && part_has_file(o->part)) {
        r->rotten = o->part;
        return -EILSEQ;
    }
    return e;
}

/* Only an index tells which events have expired, or are withdrawn. */
static void allow_list(struct run *r, struct part *part)
{
    r->frames.takes_list = r->takes_lists && part->form == PART_FRAME &&
                           !meets_withdrawn(part, r->query) &&
                           has_expired(&(struct opened){ .part = part }, r->query->expiry) == 0;
}

int opened_init(struct opened *o, struct run *r, struct part *part)
{
    int e = part->form != PART_INDEXED || is_stopped(r) ? run_look_at_clock(r) : check_memory();

    *o = (struct opened){ .part = part };
    allow_list(r, part);
    if (e == 0)
        e = part_index_open(&o->of, &r->frames, part);
    o->index = o->of.index;
    if (e == 0 && o->index == NULL)
        return 0;
    job_beat();
    if (e == 0 && r->query->progress != NULL)
        r->query->progress->indexes++;
    if (e == 0 && memcmp(o->index->header.digest, part->digest, sizeof part->digest) != 0)
        e = -EILSEQ;
    if (e == 0)
        e = choose_events(o, r->query);
    if (e == 0 && meets_withdrawn(part, r->query))
        e = hide_withdrawn(o, r);
    return opened_error(o, r, e);
}

void opened_fini(struct opened *o)
{
    part_index_close(&o->of);
    free(o->kinds);
    free(o->watched);
    free(o->since);
    free(o->divided);
    free(o->division);
    *o = (struct opened){ 0 };
}

bool run_excludes(struct run *r, struct part *part)
{
    const struct query *q = r->query;
    bool symbol = q->symbols == 0, kind = true;
    struct opened o = { .part = part };

    if (symbol && q->types == 0 && q->sources == 0 && part_has_frames(part) &&
        has_expired(&o, q->expiry) == 0 && !meets_withdrawn(part, q))
        return false;
    if (opened_init(&o, r, part) < 0)
        symbol = true;
    else
        kind = opened_wants_any(&o);
    symbol = symbol || query_has_row(q, o.index) != 0;
    opened_fini(&o);
    return !symbol || !kind;
}

bool run_leaves_out(struct run *r, struct part *part)
{
    const struct tiers_hole **noted = r->query->hole, *hole = part_hole(part);
    struct part_list segments = { 0 };

    if (r->query->skips != NULL && (part->form == PART_PACKED || part->form == PART_UNKNOWN) &&
        r->query->skips(r->query->skips_arg, r, part))
        return true;
    if (noted == NULL || hole == NULL)
        return false;
    if (part->form == PART_SEGMENTS && *noted == NULL &&
        frames_list(&r->frames, &part->segment, part->first, part->next, &segments) == 0) {
        for (size_t i = 0; i < segments.n; i++) /* only these have summaries */
            (void)(run_wants(r, segments.at[i]) && run_leaves_out(r, segments.at[i]));
    } else if (*noted == NULL && !run_excludes(r, part)) {
        *noted = hole;
    }
    parts_put(&segments);
    return true;
}

bool opened_is_whole(const struct opened *o, const struct query *q)
{
    return !query_reads_events(q) && o->since == NULL && o->part->next - 1 <= q->last;
}

static int part_at(struct run *r, const struct part_list *list, uint64_t index, struct part **ret)
{
    const size_t i = parts_search(list, index);
    struct part_list frames;
    int e;

    if (i == list->n || index < list->at[i]->first)
        return -ENOENT;
    if (!part_has_frames(list->at[i])) {
        *ret = list->at[i];
        atomic_fetch_add(&(*ret)->users, 1);
        return 0;
    }
    e = frames_list(&r->frames, &list->at[i]->segment, index, index, &frames);
    if (e == 0)
        e = part_at(r, &frames, index, ret);
    parts_put(&frames);
    return e;
}

int run_part_at(struct run *r, uint64_t index, struct part **ret)
{
    return part_at(r, &r->list, index, ret);
}

int run_event_at(struct run *r, struct query_place place,
                 int (*each)(void *arg, const struct event_out *event), void *arg)
{
    const unsigned symbols = r->frames.symbols;
    struct unpacked *cached;
    struct event_out event;
    struct part *part;
    struct opened o;
    struct fetch f;
    int e = run_part_at(r, place.index, &part);

    if (e < 0)
        return e;
    allow_list(r, part);
    if (!frames_has_records(&r->frames, part, &cached))
        r->frames.symbols = 0; /* the event may have any */
    e = opened_init(&o, r, part);
    unpacked_put(cached);
    r->frames.symbols = symbols;
    fetch_init(&f, part, &o.of, &r->buffer);
    if (e == 0 && o.index == NULL) {
        const struct pack_record *at = &o.of.frame->record[place.index - part->first];

        e = event_out_find(&event, &at->record, at->payload, place.slot);
    } else if (e == 0) {
        e = fetch_without_score(&f, parts_dir(r->parts), (uint32_t)(place.index - part->first),
                                place.slot, 0, &event);
        if (e < 0 && f.index_is_bad)
            e = opened_error(&o, r, e);
    }
    if (e == 0 && place.epoch != 0 && place.epoch != event.epoch)
        e = -ENOENT;
    if (e == 0 && each != NULL)
        e = each(arg, &event);
    fetch_fini(&f);
    opened_fini(&o);
    parts_put_one(part);
    return e;
}

/* --- the events of a frame with a list: cursor.at is as in an index --------------------------- */

static void listed_open(struct selection *s, bool newest_first)
{
    const struct indexed_frame *f = s->in->of.frame;
    const uint64_t time_ns = newest_first ? s->to_ns : s->from_ns;
    uint32_t low = 0, high = f->listed_n;

    while (low < high) {
        const uint32_t middle = low + (high - low) / 2;

        if (f->listed[middle].time_ns < time_ns)
            low = middle + 1;
        else
            high = middle;
    }
    s->cursor.at = low;
    s->cursor.newest_first = newest_first;
}

static inline bool listed_is_selected(const struct selection *s, const struct query *q,
                                      const struct frame_event *event)
{
    const uint64_t index = s->in->part->first + event->record;
    bool type = q->types == 0;

    for (unsigned i = 0; i < q->types; i++)
        type |= q->type[i] == event->type;
    return type && index >= q->first && index <= q->last;
}

static bool listed_skip(struct selection *s, const struct query *q, uint64_t until_ns)
{
    const struct indexed_frame *f = s->in->of.frame;
    uint64_t last_ns = s->at.time_ns;

    for (uint32_t i = s->cursor.at; i < f->listed_n && f->listed[i].time_ns <= until_ns; i++) {
        if (f->listed[i].time_ns > last_ns && listed_is_selected(s, q, &f->listed[i])) {
            last_ns = f->listed[i].time_ns;
            s->cursor.at = i;
        }
    }
    return last_ns > s->at.time_ns;
}

static int listed_next(struct selection *s, struct run *r)
{
    const struct indexed_frame *f = s->in->of.frame;
    struct index_cursor *c = &s->cursor;

    while (c->at != (c->newest_first ? 0 : f->listed_n)) {
        const struct frame_event *event = &f->listed[c->newest_first ? --c->at : c->at++];
        int e;

        if (event->time_ns < s->from_ns || event->time_ns >= s->to_ns)
            return 0;
        e = run_count(r);
        if (e != 0)
            return e < 0 ? e : 2;
        if (listed_is_selected(s, r->query, event)) {
            s->at = (struct index_event){ .time_ns = event->time_ns,
                                          .record = event->record,
                                          .slot = event->slot };
            s->score = event->score;
            return 1;
        }
    }
    return 0;
}

/* The block was checked for the list. */
static void listed_read(const struct selection *s, struct event_out *ret)
{
    const struct pack_record *at = &s->in->of.frame->record[s->at.record];
    const struct block_header *h = at->payload;
    const uint8_t *payload = at->payload;
    const struct block_desc *d = (const struct block_desc *)(payload + h->desc_offset) + s->at.slot;

    event_out_make(ret, &at->record, h, d, s->at.slot, payload + d->offset);
    if (s->score != RISK_UNKNOWN)
        event_out_add_risk(ret, s->score);
}

/* --- events ----------------------------------------------------------------------------------- */

static int mark_watched(void *watched, uint32_t row)
{
    ((bool *)watched)[row] = true;
    return 0;
}

static int find_watched(struct opened *o, const struct query *q)
{
    o->watched = calloc(o->index->header.symbols + 2ull, sizeof *o->watched);
    return o->watched != NULL ? query_rows(q, o->index, mark_watched, o->watched) : -ENOMEM;
}

int selection_open(struct selection *s, struct run *r, struct part *part, struct opened *in,
                   uint32_t row, uint64_t from_ns, uint64_t to_ns, bool newest_first)
{
    const bool is_watched = row == INDEX_ALL && query_has_watch_list(r->query);
    int e = 0;

    if (in != &s->own)
        s->own = (struct opened){ 0 };
    s->in = in != NULL ? in : &s->own;
    if (in == NULL)
        e = opened_init(&s->own, r, part);
    s->has_none = e == 0 && !opened_wants_any(s->in);
    if (e == 0 && is_watched && !s->has_none && s->in->watched == NULL)
        e = opened_error(s->in, r, find_watched(s->in, r->query));
    s->watched = is_watched ? s->in->watched : NULL;
    s->from_ns = from_ns;
    s->to_ns = to_ns;
    fetch_init(&s->fetch, part, &s->in->of, &r->buffer);
    if (e == 0 && s->in->index == NULL)
        listed_open(s, newest_first);
    else if (e == 0 && !s->has_none)
        e = opened_error(s->in, r,
                         index_cursor_open(&s->cursor, s->in->index, row,
                                           newest_first ? to_ns - 1 : from_ns, newest_first));
    return e;
}

void selection_close(struct selection *s)
{
    fetch_fini(&s->fetch);
    opened_fini(&s->own);
}

bool opened_hides(const struct opened *o, const struct index_event *event)
{
    const uint64_t index = o->part->first + event->record;

    for (uint32_t at = o->divided[event->kind]; at != 0; at = o->division[at - 1].next) {
        const struct division *d = &o->division[at - 1];

        if ((d->row == INDEX_ALL || d->row == event->symbol) &&
            withdrawal_meets(d->by, index, index) && event->time_ns >= d->by->scope.from_ns &&
            event->time_ns <= withdrawal_last_ns(d->by))
            return true;
    }
    return false;
}

static inline bool is_selected(const struct selection *s, const struct run *r,
                               const struct index_event *event)
{
    const uint64_t index = s->in->part->first + event->record;

    return opened_wants(s->in, event->kind) && (s->watched == NULL || s->watched[event->symbol]) &&
           (s->in->since == NULL || event->record >= s->in->since[event->kind]) &&
           index >= r->query->first && index <= r->query->last &&
           (s->in->divided == NULL || !opened_hides(s->in, event));
}

bool selection_skip(struct selection *s, const struct run *r, uint64_t until_ns)
{
    struct index_cursor *c = &s->cursor;
    uint64_t last_ns = s->at.time_ns;

    assert(!c->newest_first);
    until_ns = until_ns < s->to_ns ? until_ns : s->to_ns - 1;
    if (s->in->index == NULL)
        return listed_skip(s, r->query, until_ns);
    for (uint32_t i = c->at; last_ns < until_ns && i < c->n && c->event[i].time_ns <= until_ns;
         i++) {
        if (c->event[i].time_ns > last_ns && is_selected(s, r, &c->event[i])) {
            last_ns = c->event[i].time_ns;
            c->at = i;
        }
    }
    return last_ns > s->at.time_ns;
}

int selection_next(struct selection *s, struct run *r)
{
    const struct index_event *event;
    int e;

    if (s->has_none)
        return 0;
    if (s->in->index == NULL)
        return listed_next(s, r);
    while ((e = index_cursor_next(&s->cursor, &event)) == 1) {
        if (s->cursor.newest_first ? event->time_ns < s->from_ns : event->time_ns >= s->to_ns)
            return 0;
        e = run_count(r);
        if (e != 0)
            return e < 0 ? e : 2;
        if (!is_selected(s, r, event))
            continue;
        s->at = *event;
        return 1;
    }
    return opened_error(s->in, r, e);
}

/* Counts the next events in memory that are of the same record, as far as fetch_event() needs to
 * know. It stops where another record has to be read, because that one takes the buffer. */
static uint32_t count_near(const struct index_cursor *c, uint32_t record)
{
    uint32_t n = 0, left = c->newest_first ? c->at : c->n - c->at;

    for (uint32_t i = 0; i < left && i < 8 * FETCH_ALONE_MAX && n < FETCH_ALONE_MAX; i++) {
        const struct index_event *next = &c->event[c->newest_first ? c->at - 1 - i : c->at + i];

        if (next->record != record && next->copy == NULL)
            break;
        n += next->record == record;
    }
    return n;
}

int selection_fetch(struct selection *s, struct run *r, struct event_out *ret)
{
    bool next = !s->fetch.known || s->fetch.number != s->at.record;
    int e = 0;

    if (s->in->index == NULL)
        listed_read(s, ret);
    else if (s->at.copy != NULL)
        e = fetch_copy(&s->fetch, &s->at, ret);
    else
        e = fetch_event(&s->fetch, parts_dir(r->parts), s->at.record, s->at.slot,
                        next ? count_near(&s->cursor, s->at.record) : 0, ret);

    return e < 0 && s->fetch.index_is_bad ? opened_error(s->in, r, e) : e;
}

int selection_read(struct selection *s, struct run *r, struct event_out *ret)
{
    const int e = selection_fetch(s, r, ret);

    if (e < 0)
        return e;
    return r->query->match != NULL ? r->query->match(r->query->match_arg, ret) : 1;
}
