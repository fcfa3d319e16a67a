/*
 * fill.c - see fill.h. A pass sorts the marks that have no partner yet by a key and by time, and
 * then walks along both sides.
 */
#include "cli/load/fill.h"

#include <sys/param.h>
#include <xxhash.h>

#include "base/compare.h"
#include "base/utf8.h"
#include "query/index/format/traits.h"

#define EDGE_NS     ((int64_t)NS_PER_S) /* a feed's times are seldom more out of order */
#define SAMPLES_MAX 65536u
#define MOST        9u /* the two sides agree if so many have a partner for one that has none */

#define FILL_EACH(x, list) for (typeof(&*(list).at) x = (list).at; x < (list).at + (list).n; x++)

enum state { OPEN, COPY, SAME_ID, PAIRED, VOID, ADDED };
enum key { BY_TIME, BY_NAME, BY_ID_AND_VALUE, BY_VENUE_AND_VALUE, BY_VALUE, BY_ID, BY_NUMBER };
enum window { ANY_SKEW, SKEW, WIDE_SKEW, LONE /* pairs nothing, and measures the skew */ };

/* A cancel or a correction. Its mark has the id of its trade. */
struct fill_amendment {
    struct fill_mark mark;
    enum fill_side side;
    bool is_cancel, is_alias;
    size_t previous; /* with this id, as in fill.amended */
    struct fill_mark *trade[FILL_HIDDEN];
};

/* A time of the files in which a series stays incomplete. */
struct fill_lack {
    struct fill_mark from;
    int64_t to_ns;
    const char *cause;
};

struct fill_sample {
    int64_t skew;
    uint32_t series;
};

/* --- ranges ----------------------------------------------------------------------------------- */

static int range_compare(const void *a, const void *b)
{
    return COMPARE(((const struct fill_range *)a)->from, ((const struct fill_range *)b)->from);
}

void fill_ranges_join(struct fill_ranges *r, int64_t slack)
{
    size_t n = 0;

    if (r->n > 0)
        qsort(r->at, r->n, sizeof *r->at, range_compare);
    FILL_EACH (x, *r) {
        if (n > 0 && x->from - slack <= r->at[n - 1].to)
            r->at[n - 1].to = MAX(r->at[n - 1].to, x->to);
        else
            r->at[n++] = *x;
    }
    r->n = n;
}

void fill_ranges_invert(const struct fill_ranges *r, struct fill_range within,
                        struct fill_ranges *to)
{
    FILL_EACH (x, *r) {
        if (x->from > within.from)
            FILL_PUSH(*to, (struct fill_range){ within.from, x->from });
        within.from = MAX(within.from, x->to);
    }
    if (within.from < within.to)
        FILL_PUSH(*to, within);
}

/* Has a joined range one of these times? */
static bool ranges_meet(const struct fill_ranges *r, int64_t from, int64_t to)
{
    size_t low = 0;

    for (size_t high = r->n; low < high;) {
        if (r->at[(low + high) / 2].to < from)
            low = (low + high) / 2 + 1;
        else
            high = (low + high) / 2;
    }
    return low < r->n && r->at[low].from <= to;
}

static void range_widen(struct fill_range *r, int64_t from, int64_t to)
{
    *r = (struct fill_range){ MIN(r->from, from), MAX(r->to, to) };
}

/* --- marks ------------------------------------------------------------------------------------ */

/* Leaves room to add a skew. */
static int64_t time_of(const struct row_fields *e)
{
    return (int64_t)MIN(e->ns, INT64_MAX / 8 * 7);
}

static uint64_t name_of(const struct row_fields *e)
{
    return row_stem_name(e) ?: row_digest_make(e).name;
}

static uint32_t value_of(const struct row_fields *e)
{
    const struct row_values v = row_values_read(e);

    return (uint32_t)XXH3_64bits_withSeed((uint64_t[]){ v.prices, v.size, v.ask_size },
                                          3 * sizeof(uint64_t), cover_series_key(e));
}

/* A name alone may be that of several rows, as where each file numbers its own. */
static uint64_t row_key(uint64_t name, int64_t ns, uint32_t value)
{
    return XXH3_64bits_withSeed((uint64_t[]){ (uint64_t)ns, value }, 2 * sizeof(uint64_t), name);
}

/* Consecutive numbers get consecutive digests. */
static uint64_t id_of(struct trade_field id, uint64_t series)
{
    uint64_t number = 0;
    size_t n = 0;

    if (id.at == NULL)
        return 0;
    for (; n < MIN(id.n, 19) && id.at[n] >= '0' && id.at[n] <= '9'; n++)
        number = number * 10 + (id.at[n] - '0');
    if (n < id.n || (n > 1 && id.at[0] == '0'))
        return XXH3_64bits_withSeed(id.at, id.n, series);
    return number == 0 ? 0 : XXH3_64bits_withSeed("", 0, series) + number;
}

static void amendment_add(struct fill *f, struct fill_amendment a, uint64_t id)
{
    uint64_t *last = digest_map_add(&f->amended, a.mark.id = id);

    a.previous = *last;
    FILL_PUSH(f->amendments, a);
    *last = f->amendments.n;
}

void fill_add(struct fill *f, enum fill_side side, const struct row_fields *e)
{
    const uint64_t key = cover_series_key(e);
    uint64_t *place = digest_map_add(&f->places, key);
    struct trade_fields t = { 0 };

    if (*place == 0) {
        if (f->series.n == FILL_SERIES_MAX)
            exit(cli_error(CLI_REFUSED, "a fill takes at most %u series", FILL_SERIES_MAX));
        FILL_PUSH(f->series, (struct fill_series){ .type = e->type, .reach = { INT64_MAX, 0 } });
        memcpy(f->series.at[f->series.n - 1].symbol, e->symbol.at, e->symbol.n);
        *place = f->series.n;
    }
    struct fill_series *s = &f->series.at[*place - 1];
    const bool is_trade = e->type == sluice_v1_EventType_TRADE;

    s->has_rows |= side == FILL_ROW && (is_trade || e->type == sluice_v1_EventType_QUOTE);
    s->is_in_feed |= side != FILL_ROW;
    f->ignored += side == FILL_ROW && !s->has_rows;
    if (side == FILL_EVENT) /* they come in the order of time */
        f->feed = (struct fill_range){ f->feed.from ?: time_of(e), time_of(e) };
    if (!s->has_rows)
        return;
    if (is_trade)
        (void)trade_fields_read(&t, e->event.at, e->event.n);
    const struct trade_field venue = t.trade[sluice_v1_Trade_venue_tag];
    const uint64_t cancels = id_of(t.trade[sluice_v1_Trade_cancels_tag], key);
    const uint64_t amends = cancels ?: id_of(t.trade[sluice_v1_Trade_corrects_tag], key);
    const struct fill_mark m = { .ns = time_of(e),
                                 .name = name_of(e),
                                 .id = id_of(t.trade[sluice_v1_Trade_trade_id_tag], key),
                                 .value = value_of(e),
                                 .series = (*place - 1) % FILL_SERIES_MAX,
                                 .venue = is_trade ? traits_venue(venue.at, venue.at ? venue.n : 0)
                                                   : (uint8_t)row_variant(e) };

    if (amends == 0)
        FILL_PUSH(f->side[side], m);
    else if (side != FILL_HIDDEN)
        amendment_add(f, (struct fill_amendment){ .mark = m, .side = side, .is_cancel = cancels },
                      amends);
    /* A vendor may list a corrected trade under the id of its correction. */
    if (side == FILL_EVENT && amends != 0 && m.id != 0 && m.id != amends)
        amendment_add(f, (struct fill_amendment){ .mark = m, .side = side, .is_alias = true },
                      m.id);
}

void fill_add_row(struct fill *f, const struct row_fields *row, bool begins_file)
{
    if (begins_file || f->files.n == 0)
        FILL_PUSH(f->files, (struct fill_range){ INT64_MAX, 0 });
    range_widen(&f->files.at[f->files.n - 1], time_of(row), time_of(row));
    fill_add(f, FILL_ROW, row);
}

struct fill_range fill_rows_end(struct fill *f)
{
    FILL_EACH (file, f->files) {
        *digest_map_add(&f->edges, (uint64_t)file->from) |= 1;
        *digest_map_add(&f->edges, (uint64_t)file->to) |= 2;
    }
    fill_ranges_join(&f->files, FILL_SKEW_NS);
    const struct fill_range all = { f->files.at[0].from, f->files.at[f->files.n - 1].to };

    fill_ranges_invert(&f->files, all, &f->breaks);
    return all;
}

static struct fill_series *series_of(const struct fill *f, const struct fill_mark *m)
{
    return &f->series.at[m->series];
}

static struct fill_range skew_of(const struct fill *f, const struct fill_mark *m)
{
    return f->skew[series_of(f, m)->type == sluice_v1_EventType_QUOTE];
}

/* May the row belong to a time of the feed that is at most `margin` from a hole? */
static bool is_in_hole(const struct fill *f, const struct fill_mark *row, int64_t margin)
{
    const struct fill_range skew = skew_of(f, row);

    return ranges_meet(&f->holes, row->ns - skew.to - margin, row->ns - skew.from + margin);
}

/* --- passes ----------------------------------------------------------------------------------- */

static uint64_t key_of(const struct fill_mark *m, enum key key)
{
    const uint64_t value = (uint64_t)m->value << 32 | m->series << 8;

    return key == BY_TIME              ? 0
           : key == BY_NAME            ? m->name ^ value
           : key == BY_ID_AND_VALUE    ? m->id ^ value
           : key == BY_VENUE_AND_VALUE ? value | m->venue
           : key == BY_VALUE           ? value
                                       : m->id;
}

static int mark_compare(const void *left, const void *right, void *key)
{
    const struct fill_mark *a = left, *b = right;
    const uint64_t x = key_of(a, *(enum key *)key), y = key_of(b, *(enum key *)key);

    return COMPARE(x, y) ?: COMPARE(a->ns, b->ns) ?: COMPARE(a->name, b->name);
}

static void side_sort(struct fill *f, struct fill_marks *marks, enum key key)
{
    marks->sorted = 0;
    FILL_EACH (m, *marks) {
        const struct fill_mark taken = *m;

        if (m->state != OPEN || ((key == BY_ID_AND_VALUE || key >= BY_ID) && m->id == 0) ||
            (key == BY_ID && !series_of(f, m)->is_by_id))
            continue;
        *m = marks->at[marks->sorted];
        marks->at[marks->sorted++] = taken;
    }
    if (marks->sorted > 0)
        qsort_r(marks->at, marks->sorted, sizeof *marks->at, mark_compare, &key);
}

/* Has the sorted mark before this one its key, and is at most `distance` earlier? */
static bool follows(const struct fill_marks *marks, size_t i, enum key key, int64_t distance)
{
    const struct fill_mark *m = &marks->at[i];

    return i > 0 && i < marks->sorted && key_of(m - 1, key) == key_of(m, key) &&
           m->ns - m[-1].ns <= distance;
}

static bool is_lone(const struct fill_marks *marks, size_t i)
{
    return !follows(marks, i, BY_VALUE, FILL_SKEW_NS) &&
           !follows(marks, i + 1, BY_VALUE, FILL_SKEW_NS);
}

/* Equal rows within the skew can take each other's partners, which matters at a hole's edge. */
static void ambiguities_note(struct fill *f, enum key key)
{
    const struct fill_marks *rows = &f->side[FILL_ROW];

    for (size_t i = 0, seen = 0; i < rows->sorted; i++) {
        const struct fill_mark *m = &rows->at[i];

        seen = follows(rows, i, key, skew_of(f, m).to - skew_of(f, m).from) ? seen : 0;
        seen |= (m->state == OPEN ? 1 : 2) | (is_in_hole(f, m, 0) ? 4 : 8);
        if (seen == 15)
            series_of(f, m)->ambiguous_ns = m->ns;
    }
}

static void pass(struct fill *f, enum fill_side side, enum key key, enum window window,
                 enum state state)
{
    struct fill_marks *rows = &f->side[FILL_ROW], *events = &f->side[side];

    side_sort(f, events, key);
    if (events->sorted == 0)
        return;
    side_sort(f, rows, key);
    for (size_t i = 0, k = 0; i < rows->sorted && k < events->sorted;) {
        struct fill_mark *row = &rows->at[i], *event = &events->at[k];
        const struct fill_range w = window == SKEW || window == WIDE_SKEW
                                        ? skew_of(f, row)
                                        : (struct fill_range){ -FILL_SKEW_NS, FILL_SKEW_NS };
        const int64_t skew = row->ns - event->ns, more = window == WIDE_SKEW ? w.to - w.from : 0;
        const int order = COMPARE(key_of(row, key), key_of(event, key))
                              ?: (skew > w.to + more) - (skew < w.from - more);

        if (order == 0 && window != LONE)
            row->state = event->state = state;
        if (order == 0 && f->samples.n < SAMPLES_MAX &&
            (window != LONE ? key == BY_ID_AND_VALUE
                            : is_lone(rows, i) && is_lone(events, k) &&
                                  ranges_meet(&f->files, event->ns, event->ns)))
            FILL_PUSH(f->samples, (struct fill_sample){ skew, row->series });
        i += order <= 0;
        k += order >= 0;
    }
    if (window == SKEW && state == PAIRED)
        ambiguities_note(f, key);
}

static int sample_compare(const void *a, const void *b)
{
    return COMPARE(((const struct fill_sample *)a)->skew, ((const struct fill_sample *)b)->skew);
}

/* Takes a type's skew from the samples, without the outliers. Returns false if there are none. */
static bool skew_measure(struct fill *f, uint8_t type, bool is_by_id)
{
    struct fill_sample *at = cli_alloc((f->samples.n + 1) * sizeof *at);
    size_t n = 0;

    FILL_EACH (x, f->samples) {
        at[n] = *x;
        n += f->series.at[x->series].type == type && f->series.at[x->series].is_by_id == is_by_id;
    }
    qsort(at, n, sizeof *at, sample_compare);
    if (n > 0)
        f->skew[type == sluice_v1_EventType_QUOTE] =
            (struct fill_range){ at[n / 1000].skew, at[n - 1 - n / 1000].skew };
    free(at);
    return n > 0;
}

/* Counts each series' events that have this state, and those that lack a partner among its rows. */
static void events_count(struct fill *f, enum state state)
{
    FILL_EACH (s, f->series)
        s->paired = s->unpaired = 0;
    FILL_EACH (m, f->side[FILL_EVENT]) {
        struct fill_series *s = series_of(f, m);

        m->is_amended = m->id != 0 && digest_map_find(&f->amended, m->id) != NULL;
        s->paired += m->state == state;
        s->unpaired += m->state == OPEN && !m->is_amended && m->ns >= s->reach.from &&
                       m->ns <= s->reach.to && !ranges_meet(&f->breaks, m->ns, m->ns);
    }
}

static void sides_pair(struct fill *f)
{
    FILL_EACH (m, f->side[FILL_ROW])
        range_widen(&series_of(f, m)->reach, m->ns, m->ns);
    pass(f, FILL_EVENT, BY_NAME, ANY_SKEW, COPY);
    pass(f, FILL_EVENT, BY_ID_AND_VALUE, ANY_SKEW, SAME_ID);
    events_count(f, SAME_ID);
    FILL_EACH (s, f->series)
        s->is_by_id = s->paired > 0 && s->paired >= MOST * s->unpaired;
    for (enum fill_side side = FILL_ROW; side <= FILL_EVENT; side++) {
        FILL_EACH (m, f->side[side]) /* two counters often meet by chance */
            m->state = m->state == SAME_ID && !series_of(f, m)->is_by_id ? OPEN : m->state;
    }
    const bool has_trade_skew = skew_measure(f, sluice_v1_EventType_TRADE, true);

    f->samples.n = 0;
    pass(f, FILL_EVENT, BY_VALUE, LONE, OPEN);
    (void)skew_measure(f, sluice_v1_EventType_QUOTE, false);
    if (!has_trade_skew)
        (void)skew_measure(f, sluice_v1_EventType_TRADE, false);
    pass(f, FILL_EVENT, BY_VENUE_AND_VALUE, SKEW, PAIRED);
    pass(f, FILL_EVENT, BY_VALUE, SKEW, PAIRED);
    pass(f, FILL_EVENT, BY_VALUE, WIDE_SKEW, PAIRED);
    events_count(f, PAIRED);
    FILL_EACH (s, f->series) /* a part of it is numbered otherwise */
        s->is_by_id &= s->paired == 0 || s->unpaired == 0;
    pass(f, FILL_EVENT, BY_ID, ANY_SKEW, SAME_ID);
    pass(f, FILL_HIDDEN, BY_NAME, ANY_SKEW, VOID);
    pass(f, FILL_HIDDEN, BY_ID, ANY_SKEW, VOID);
    pass(f, FILL_HIDDEN, BY_VALUE, WIDE_SKEW, VOID);
    FILL_EACH (m, f->side[FILL_ROW]) {
        if (m->state != VOID || !is_in_hole(f, m, 0))
            continue;
        if (f->adds_withdrawn)
            m->state = OPEN;
        else
            FILL_PUSH(f->lacks, (struct fill_lack){ *m, m->ns,
                                                    "rows in it are withdrawn. A new --generation "
                                                    "adds them again" });
    }
}

/* --- the plan --------------------------------------------------------------------------------- */

static bool doubt(struct fill *f, const struct fill_series *s, int64_t ns, const char *cause)
{
    char time[CLI_TIME_BYTES];

    snprintf(f->error, sizeof f->error, "the %s of \"%s\" near %s are in doubt: %s",
             s->type == sluice_v1_EventType_TRADE ? "trades" : "quotes", s->symbol,
             cli_time(time, (uint64_t)ns), cause);
    utf8_make_plain(f->error);
    return false;
}

/* Keeps one of the rows that several files have. Equal trades at a cut between two may be two. */
static bool rows_merge(struct fill *f)
{
    struct fill_marks *rows = &f->side[FILL_ROW];

    side_sort(f, rows, BY_NAME);
    rows->n = 0;
    for (size_t i = 0; i < rows->sorted; i++) {
        const struct fill_mark *m = &rows->at[i];
        const uint64_t *edges = digest_map_find(&f->edges, (uint64_t)m->ns);

        if (!follows(rows, i, BY_NAME, 0))
            rows->at[rows->n++] = *m;
        else if (!f->has_overlap && m->id == 0 && edges != NULL && *edges == 3 &&
                 series_of(f, m)->type == sluice_v1_EventType_TRADE)
            return doubt(f, series_of(f, m), m->ns,
                         "one file ends with a row that begins another. If they are two trades, "
                         "join the files. --overlap says that they are one");
    }
    return true;
}

/* Counts the trades that a side has twice. Where the rows' trade ids count up with few exceptions,
 * those show that the vendor lacks trades, too. */
static void ids_survey(struct fill *f, enum fill_side side)
{
    struct fill_marks *marks = &f->side[side];

    side_sort(f, marks, BY_NUMBER);
    FILL_EACH (s, f->series)
        s->paired = s->unpaired = 0;
    for (size_t i = 1; i < marks->sorted; i++) {
        const struct fill_mark *m = &marks->at[i];
        struct fill_series *s = series_of(f, m);

        s->paired += m->id == m[-1].id + 1;
        s->unpaired += m->id > m[-1].id + 1 && m->series == m[-1].series;
        if (follows(marks, i, BY_ID_AND_VALUE, FILL_SKEW_NS) && m->venue == m[-1].venue) {
            s->doubles[side]++;
            s->double_ns = side == FILL_ROW ? m->ns : s->double_ns;
        }
    }
    for (size_t i = 1; side == FILL_ROW && i < marks->sorted; i++) {
        const struct fill_mark *m = &marks->at[i];
        const struct fill_series *s = series_of(f, m);
        const uint64_t next = m[-1].id + 1 + (digest_map_find(&f->amended, m[-1].id + 1) != NULL);

        if (s->paired >= MOST * MOST * s->unpaired && m->series == m[-1].series && m->id > next)
            FILL_PUSH(f->lacks, (struct fill_lack){ m[-1], m->ns,
                                                    "the files' trade ids skip numbers in it" });
    }
}

static bool is_paired(const struct fill_mark *m) { return m->state > OPEN && m->state < VOID; }

static void reaches_find(struct fill *f)
{
    f->reach = (struct fill_range){ INT64_MAX, 0 };
    FILL_EACH (s, f->series)
        s->reach = f->reach;
    FILL_EACH (m, f->side[FILL_ROW]) {
        range_widen(&series_of(f, m)->reach, m->ns - skew_of(f, m).from, m->ns - skew_of(f, m).to);
        f->has_partner[m->venue] |= is_paired(m);
        f->has_twins |= is_paired(m) && m->state != COPY;
        f->present += is_paired(m);
    }
    FILL_EACH (m, f->side[FILL_EVENT]) {
        if (is_paired(m))
            range_widen(&series_of(f, m)->reach, m->ns, m->ns);
    }
    FILL_EACH (s, f->series)
        range_widen(&f->reach, s->reach.from, s->reach.to);
}

/* An event without a partner may be one of the rows in another form, which would be added. */
static bool events_judge(struct fill *f)
{
    uint64_t strays = 0;

    FILL_EACH (m, f->side[FILL_EVENT]) {
        struct fill_series *s = series_of(f, m);

        if (m->state != OPEN || m->is_amended || m->ns <= f->reach.from || m->ns >= f->reach.to ||
            ranges_meet(&f->breaks, m->ns - FILL_SKEW_NS, m->ns + FILL_SKEW_NS))
            continue;
        s->is_cut |= m->ns < s->reach.from || m->ns > s->reach.to;
        if (m->ns + EDGE_NS < s->reach.from || m->ns - EDGE_NS > s->reach.to)
            continue;
        strays++;
        s->is_by_id &= m->id != 0;
        if (ranges_meet(&f->holes, m->ns - EDGE_NS, m->ns + EDGE_NS))
            s->stray_ns = m->ns;
    }
    if (f->present + strays == 0)
        strcpy(f->error, "the feed has none of the files' symbols in their time. Check the time "
                         "zone, or load the files with --source if the feed has missed all of it");
    else if (MOST * strays > f->present)
        snprintf(f->error, sizeof f->error,
                 "only %ju of the feed's %ju trades and quotes in the files' time have a row with "
                 "their prices and sizes, and with their trade id or nearly their time. Check the "
                 "time zone, the symbols and the units",
                 (uintmax_t)f->present, (uintmax_t)(f->present + strays));
    return f->error[0] == '\0';
}

/* Gives each amendment the last trade with its id on either side. */
static void amendments_aim(struct fill *f, enum fill_side side)
{
    FILL_EACH (m, f->side[side]) {
        const uint64_t *last = m->id != 0 ? digest_map_find(&f->amended, m->id) : NULL;

        for (size_t i = last != NULL ? *last : 0; i > 0; i = f->amendments.at[i - 1].previous) {
            struct fill_amendment *a = &f->amendments.at[i - 1];
            const bool has_venue = a->mark.venue == VENUE_NONE || m->venue == VENUE_NONE ||
                                   a->mark.venue == m->venue ||
                                   (a->side != side && !f->has_partner[a->mark.venue]);

            if (has_venue && m->ns <= a->mark.ns + (a->side != side ? FILL_SKEW_NS : 0) &&
                (a->trade[side] == NULL || a->trade[side]->ns < m->ns))
                a->trade[side] = m;
        }
    }
}

static void rows_void(struct fill *f)
{
    amendments_aim(f, FILL_ROW);
    amendments_aim(f, FILL_EVENT);
    FILL_EACH (a, f->amendments) {
        struct fill_mark *row = a->trade[FILL_ROW];
        const bool is_lost = a->trade[FILL_EVENT] == NULL && series_of(f, &a->mark)->is_by_id;

        if ((a->is_cancel || a->is_alias) && row != NULL && row->state == OPEN &&
            (a->side == FILL_ROW || is_lost))
            row->state = VOID;
    }
}

/* Decides which series are filled, and how. Returns in *ret_is_exact whether the rows without
 * common ids all have partners, but for those near a hole. */
static bool series_judge(struct fill *f, bool *ret_is_exact)
{
    uint64_t foreign = 0;

    FILL_EACH (s, f->series)
        s->paired = s->outside = 0;
    FILL_EACH (m, f->side[FILL_ROW]) {
        struct fill_series *s = series_of(f, m);

        s->paired += is_paired(m);
        s->outside += m->state == OPEN && !is_in_hole(f, m, EDGE_NS);
        foreign += m->state == OPEN && s->is_in_feed && !f->has_partner[m->venue];
    }
    *ret_is_exact = true;
    FILL_EACH (s, f->series) {
        s->is_filled = s->has_rows && (s->is_in_feed || (f->is_watched && s->outside == 0 &&
                                                         s->reach.from >= f->feed.from &&
                                                         s->reach.to <= f->feed.to));
        s->is_by_id &= s->paired >= MOST * s->outside;
        *ret_is_exact &= !s->is_filled || s->is_by_id || s->outside == 0;
    }
    if (MOST * foreign > f->present)
        snprintf(f->error, sizeof f->error, "%ju rows are of venues that the feed does not have",
                 (uintmax_t)foreign);
    return f->error[0] == '\0';
}

static void want(struct fill *f, struct fill_mark *m)
{
    struct fill_series *s = series_of(f, m);

    if (s->added++ == 0)
        s->added_time.from = m->ns;
    range_widen(&s->added_time, m->ns, m->ns);
    m->state = ADDED;
    *digest_map_add(&f->wanted, row_key(m->name, m->ns, m->value)) = true;
}

static bool rows_choose(struct fill *f, bool is_exact)
{
    FILL_EACH (m, f->side[FILL_ROW]) {
        struct fill_series *s = series_of(f, m);

        f->voided += m->state == VOID;
        if (m->state == OPEN && !s->is_filled) {
            f->ignored++;
        } else if (m->state == OPEN && !s->is_by_id && !is_in_hole(f, m, EDGE_NS)) {
            f->surplus++;
        } else if (m->state == OPEN) {
            if (!s->is_by_id && !is_exact && !is_in_hole(f, m, 0))
                return doubt(f, s, m->ns,
                             "the feed lacks one beside a gap, but also others far from any gap");
            if (s->doubles[FILL_ROW] > MOST * s->doubles[FILL_EVENT])
                return doubt(f, s, s->double_ns,
                             "the files have one twice, with one trade id. Remove the repeated "
                             "lines, or give overlapping downloads as separate files");
            want(f, m);
        }
        if (s->ambiguous_ns != 0 && !s->is_by_id)
            return doubt(f, s, s->ambiguous_ns,
                         "the clocks differ, and equal rows lie on both sides of a gap's edge");
        if (s->stray_ns != 0 && !s->is_by_id)
            return doubt(f, s, s->stray_ns,
                         "the feed has one that the files lack, or have at another time");
        if (m->state == COPY || m->state >= VOID)
            FILL_PUSH(f->proofs, *m);
    }
    return true;
}

static bool feed_has_amendment(const struct fill *f, const struct fill_amendment *a)
{
    for (size_t i = *digest_map_find(&f->amended, a->mark.id); i > 0;) {
        const struct fill_amendment *b = &f->amendments.at[i - 1];

        if (b->side == FILL_EVENT && b->trade[FILL_ROW] == a->trade[FILL_ROW] &&
            (b->is_cancel || (!a->is_cancel && b->mark.value == a->mark.value)))
            return true;
        i = b->previous;
    }
    return false;
}

static bool amendments_choose(struct fill *f)
{
    FILL_EACH (a, f->amendments) {
        const struct fill_series *s = series_of(f, &a->mark);
        const struct fill_mark *row = a->trade[FILL_ROW], *event = a->trade[FILL_EVENT];
        bool needs_ids = false;

        if (a->side == FILL_EVENT) {
            needs_ids =
                !a->is_alias && s->added > 0 &&
                s->added_time.from <= a->mark.ns + skew_of(f, &a->mark).to &&
                (event == NULL || (!a->is_cancel && ranges_meet(&f->holes, event->ns, event->ns)));
        } else if (!s->is_filled || (row != NULL && (row->state == VOID || row->state == OPEN))) {
            f->voided++;
        } else if (feed_has_amendment(f, a)) {
            f->present++;
        } else if (row != NULL ? row->state != PAIRED : s->is_by_id) {
            want(f, &a->mark);
            FILL_PUSH(f->proofs, a->mark);
        } else {
            needs_ids = is_in_hole(f, &a->mark, EDGE_NS);
            f->surplus++;
        }
        if (needs_ids && (!s->is_by_id || a->side == FILL_ROW))
            return doubt(f, s, a->mark.ns,
                         "one is cancelled or corrected, and the files lack the feed's trade ids");
    }
    return true;
}

bool fill_plan(struct fill *f)
{
    bool is_exact;

    fill_ranges_join(&f->holes, 0);
    if (!rows_merge(f))
        return false;
    ids_survey(f, FILL_ROW);
    ids_survey(f, FILL_EVENT);
    sides_pair(f);
    reaches_find(f);
    rows_void(f);
    if (!events_judge(f) || !series_judge(f, &is_exact) || !rows_choose(f, is_exact) ||
        !amendments_choose(f))
        return false;
    if (f->proofs.n > 0)
        qsort_r(f->proofs.at, f->proofs.n, sizeof *f->proofs.at, mark_compare,
                &(enum key){ BY_TIME });
    return true;
}

bool fill_take(struct fill *f, const struct row_fields *row)
{
    uint64_t *is_due =
        digest_map_find(&f->wanted, row_key(name_of(row), time_of(row), value_of(row)));

    return is_due != NULL && *is_due && (*is_due)--;
}

bool fill_spans(const struct fill *f, const struct fill_series *s, struct fill_range time)
{
    const struct fill_range reach = s->is_cut ? s->reach : f->reach;

    return s->is_filled && reach.from <= time.from && time.to <= reach.to &&
           !ranges_meet(&f->breaks, time.from, time.to);
}

bool fill_has_proof(const struct fill *f, struct fill_range time, const bool *concerns)
{
    size_t i = 0;

    for (size_t step = f->proofs.n / 2; step > 0; step /= 2) {
        while (i + step < f->proofs.n && f->proofs.at[i + step].ns < time.from - FILL_SKEW_NS)
            i += step;
    }
    for (; i < f->proofs.n && f->proofs.at[i].ns - FILL_SKEW_NS <= time.to; i++) {
        const struct fill_mark *m = &f->proofs.at[i];
        /* If the feed's own events are copies of rows, those at the gap's ends prove nothing. */
        const bool is_strict = m->state == COPY && !f->has_twins;

        if (concerns[m->series] && m->ns - skew_of(f, m).from >= time.from + is_strict &&
            m->ns - skew_of(f, m).to <= time.to - is_strict)
            return true;
    }
    return false;
}

const char *fill_lack(const struct fill *f, struct fill_range time, const bool *concerns)
{
    FILL_EACH (x, f->lacks) {
        const struct fill_range skew = skew_of(f, &x->from);

        if (concerns[x->from.series] && x->from.ns - skew.to <= time.to &&
            x->to_ns - skew.from >= time.from)
            return x->cause;
    }
    return NULL;
}

void fill_fini(struct fill *f)
{
    void *const lists[] = { f->files.at,   f->breaks.at,     f->holes.at,  f->series.at,
                            f->samples.at, f->amendments.at, f->proofs.at, f->side[0].at,
                            f->side[1].at, f->side[2].at,    f->lacks.at };

    for (size_t i = 0; i < sizeof lists / sizeof *lists; i++)
        free(lists[i]);
    digest_map_fini(&f->edges);
    digest_map_fini(&f->places);
    digest_map_fini(&f->amended);
    digest_map_fini(&f->wanted);
}
