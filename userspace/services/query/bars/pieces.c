/*
 * pieces.c - see pieces.h. Each piece visits all parts of the range, so pieces should be few.
 */
#include "query/bars/pieces.h"

#include <errno.h>
#include <stdlib.h>

#include "base/text.h"
#include "proto/event.pb.h"
#include "query/bars/shared_symbols.h"

#define BARS_FEW     16384u  /* need no reservation beside the query's own */
#define BARS_TIGHT   32768u  /* of a piece, on a tight node */
#define BARS_USUAL   131072u /* of a piece */
#define BARS_LARGE   524288u /* of a piece, if the answer has PIECES_USUAL of those */
#define PIECES_USUAL 8u
#define BARS_CHECKED                                                                               \
    1250000u                 /* by the estimate: a shorter answer is refused before its first bar */
#define SYMBOLS_GUESS  2048u /* at least, for a query that names none */
#define SURVEY_SYMBOLS 65536u
#define WANTED_GROWTH  4u

void pieces_fini(struct pieces *p)
{
    survey_fini(&p->survey);
    budget_release(&p->memory);
}

static uint64_t length_ns(const struct making *m)
{
    return (uint64_t)m->periods.length_s * NS_PER_S;
}

/* --- the size --------------------------------------------------------------------------------- */

/* 0: no test has chosen a size. */
static uint32_t size_for_tests(void)
{
    const char *text = secure_getenv("SLUICE_BARS_PIECE") ?: "";
    uint64_t bars;

    return text_uint64(text, strlen(text), &bars) == 0 ? (uint32_t)MIN(bars, BARS_LARGE) : 0;
}

/* Lets a piece have so many bars, or as many as the budget has room for now. */
static void reserve(struct pieces *p, uint64_t bars)
{
    budget_release(&p->memory);
    p->bars_max = (uint32_t)MIN(bars, budget_is_tight() ? BARS_TIGHT : UINT32_MAX);
    for (; p->bars_max > BARS_FEW; p->bars_max /= 2) {
        p->memory =
            (struct reservation){ .user = BUDGET_DOWNLOADS, .bytes = p->bars_max * BAR_SET_BYTES };
        if (!budget_is_spent(2 * p->memory.bytes) && budget_try(&p->memory))
            break;
    }
    p->bars_max = size_for_tests() ?: MAX(p->bars_max, BARS_FEW);
}

/* The estimate of a piece leaves some room, because it may be too low. */
static uint64_t with_room(uint64_t bars) { return bars + bars / 8; }

static bool needs_check(const struct pieces *p, const struct making *m, const struct outlook *o)
{
    const uint64_t bars = MIN(p->surveyed_bars, m->request->limit ?: UINT64_MAX);

    return o->has_stored || o->lacks_conditions || making_carries(m) ||
           (o->warnings & ~m->result->bar_warnings) != 0 ||
           (o->may_be_refused && bars <= BARS_CHECKED);
}

bool pieces_needs_check(const struct pieces *p, const struct making *m)
{
    return needs_check(p, m, &p->piece.outlook);
}

static struct outlook outlook_of(const struct survey *s, uint32_t first, uint32_t n)
{
    struct outlook sum = OUTLOOK_EMPTY;

    for (uint32_t i = first; i < first + n; i++)
        outlook_add(&sum, &s->at[i].outlook);
    return sum;
}

/* A piece that needs a check is made twice. So such an answer is one piece if it can be. */
static bool should_be_whole(const struct pieces *p, const struct making *m, const struct outlook *o)
{
    return needs_check(p, m, o) && o->bars <= BARS_CHECKED && m->request->limit == 0;
}

static void choose_size(struct pieces *p, const struct making *m)
{
    const struct outlook all = outlook_of(&p->survey, 0, p->survey.symbols.n);
    const uint64_t bars = with_room(all.bars), limit = m->request->limit;

    if (bars <= BARS_USUAL || should_be_whole(p, m, &all))
        reserve(p, bars);
    else
        reserve(p, MIN(MAX(bars / PIECES_USUAL, BARS_USUAL), BARS_LARGE));
    p->bars_wanted = p->bars_max;
    if (limit > 0 && limit < p->bars_max / 2)
        p->bars_wanted = MIN(MAX(2 * limit, BARS_FEW), p->bars_max);
}

/* --- choosing --------------------------------------------------------------------------------- */

static bool can_have_windows(const struct making *m) { return m->periods.length_s < PERIODS_DAY_S; }

static uint64_t window_begin_ns(const struct piece *piece)
{
    return piece->from_ns ?: piece->outlook.from_ns;
}

/* Ends the window after p->window_ns, or with the symbol's events. */
static void choose_window(struct pieces *p, const struct making *m)
{
    struct piece *piece = &p->piece;
    const uint64_t begin_ns = window_begin_ns(piece);

    assert(begin_ns < piece->outlook.to_ns);
    p->window_ns = MAX(p->window_ns, length_ns(m));
    piece->to_ns = p->window_ns < piece->outlook.to_ns - begin_ns ? begin_ns + p->window_ns : 0;
    piece->bars_max = p->bars_max + 2; /* those outside remain, however short the window is */
}

/* Takes as many symbols as fit, from this one on. */
static void choose_symbols(struct pieces *p, const struct making *m, uint32_t first)
{
    const struct survey *s = &p->survey;
    struct piece *piece = &p->piece;

    *piece = (struct piece){ .first = first, .bars_max = p->bars_max, .outlook = OUTLOOK_EMPTY };
    for (uint32_t i = first; i < s->symbols.n; i++, piece->n++) {
        if (i > first && with_room(piece->outlook.bars + s->at[i].outlook.bars) > p->bars_wanted)
            break;
        outlook_add(&piece->outlook, &s->at[i].outlook);
    }
    if (piece->outlook.bars > p->bars_max && piece->outlook.to_ns > 0 && can_have_windows(m)) {
        p->window_ns = (piece->outlook.to_ns - piece->outlook.from_ns) /
                       with_room(piece->outlook.bars) * p->bars_wanted;
        choose_window(p, m);
    }
}

/* after: as of survey_make(). */
static int survey(struct pieces *p, struct making *m, const struct query_name *after)
{
    const int e = survey_make(&p->survey, m, after, size_for_tests() ?: p->survey_symbols);

    if (e != 0)
        return e;
    p->has_survey = true;
    p->is_first_survey = after == NULL;
    p->surveyed_bars = (after != NULL ? p->surveyed_bars : 0) +
                       outlook_of(&p->survey, 0, p->survey.symbols.n).bars;
    return 0;
}

static int begin_with_survey(struct pieces *p, struct making *m)
{
    p->survey_symbols = SURVEY_SYMBOLS;
    int e = survey(p, m, NULL);
    const struct outlook first = outlook_of(&p->survey, 0, p->survey.symbols.n);

    if (e == 0 && p->survey.has_more && should_be_whole(p, m, &first) && !budget_is_tight()) {
        p->survey_symbols = BARS_CHECKED / SURVEY_SYMBOL_BARS;
        e = survey(p, m, NULL);
    }
    if (e != 0)
        return e;
    choose_size(p, m);
    choose_symbols(p, m, 0);
    return 0;
}

/* Guesses the number of bars from the parts' times and sizes, and the symbols of the largest. */
static int guess(struct making *m, void *ret_bars)
{
    const struct query *q = &m->query;
    uint64_t events = 0, first_ns = UINT64_MAX, last_ns = 0, symbols = q->symbols ?: SYMBOLS_GUESS;
    struct part *largest = NULL;
    struct opened o = { 0 };
    int e = 0;

    for (size_t i = 0; i < m->run.list.n; i++) {
        struct part *part = m->run.list.at[i];

        if (!run_wants(&m->run, part))
            continue;
        largest = largest == NULL || part->events > largest->events ? part : largest;
        events += MIN(part->events, UINT32_MAX);
        first_ns = MIN(first_ns, MAX(part->time_min, q->from_ns));
        last_ns = MAX(last_ns, MIN(part->time_max, q->to_ns));
    }
    if (q->symbols == 0 && events > BARS_FEW && (e = opened_init(&o, &m->run, largest)) == 0)
        symbols = MAX(symbols, 2ull * o.index->header.symbols);
    opened_fini(&o);
    *(uint64_t *)ret_bars =
        MIN(events, ((last_ns - MIN(first_ns, last_ns)) / length_ns(m) + 2) * symbols);
    return e == -ENODATA ? 0 : e;
}

/* A short answer needs no survey. If it turns out to be longer, little work is lost, unless sources
 * were compared for it. */
int pieces_begin(struct pieces *p, struct making *m)
{
    uint64_t bars = 0;
    enum shared_symbols shared = SHARED_NONE;
    int e = making_run(m, &m->query, guess, &bars);

    if (e == 0 && m->query.symbols == 0 && m->query.overlaps != NULL &&
        m->query.type[0] == sluice_v1_EventType_TRADE && making_takes_ticks(m))
        e = shared_symbols_find(m->parts, &m->query, m->result, &shared);
    if (e != 0)
        return e;
    if (shared != SHARED_NONE ||
        bars > (m->request->limit > 0 ? size_for_tests() ?: BARS_FEW : BARS_USUAL))
        return begin_with_survey(p, m);
    reserve(p, bars);
    p->piece.bars_max = p->bars_max;
    return 0;
}

int pieces_next(struct pieces *p, struct making *m, uint32_t bars)
{
    struct piece *piece = &p->piece;
    uint32_t first = piece->first + piece->n;
    int e = making_look_at_clock(m);

    assert(!pieces_is_last(p));
    if (e != 0)
        return e;
    p->bars_wanted = MIN(WANTED_GROWTH * p->bars_wanted, p->bars_max);
    if (piece->to_ns != 0) {
        if (3ull * bars <= p->bars_wanted && p->window_ns < UINT64_MAX / 2)
            p->window_ns *= 2;
        piece->from_ns = piece->to_ns;
        choose_window(p, m);
        return 0;
    }
    if (first == p->survey.symbols.n) {
        const struct query_name last = p->survey.symbols.at[first - 1];

        e = survey(p, m, &last);
        if (e != 0)
            return e;
        first = 0;
    }
    choose_symbols(p, m, first);
    return 0;
}

int pieces_divide(struct pieces *p, struct making *m)
{
    struct piece *piece = &p->piece;

    if (!p->has_survey)
        return begin_with_survey(p, m);
    if (piece->n > 1) {
        piece->n /= 2;
        piece->outlook = outlook_of(&p->survey, piece->first, piece->n);
        return 0;
    }
    const uint64_t span_ns = (piece->to_ns ?: piece->outlook.to_ns) - window_begin_ns(piece);

    if (piece->n == 1 && can_have_windows(m) && span_ns > length_ns(m)) {
        p->window_ns = span_ns / 2;
        choose_window(p, m);
        return 0;
    }
    if (piece->bars_max >= QUERY_GROUPS_MAX)
        return -E2BIG;
    piece->bars_max = QUERY_GROUPS_MAX;
    return 0;
}

int pieces_rewind(struct pieces *p, struct making *m, const struct piece *first)
{
    p->piece = *first;
    p->window_ns = first->to_ns != 0 ? first->to_ns - window_begin_ns(first) : 0;
    return p->is_first_survey ? 0 : survey(p, m, NULL);
}

bool pieces_is_last(const struct pieces *p)
{
    return p->piece.to_ns == 0 && p->piece.first + p->piece.n == p->survey.symbols.n &&
           !p->survey.has_more;
}

bool pieces_is_whole(const struct pieces *p)
{
    return !p->has_survey || (p->is_first_survey && p->piece.first == 0 && p->piece.from_ns == 0 &&
                              pieces_is_last(p));
}

/* --- a piece's query -------------------------------------------------------------------------- */

static uint64_t add_ns(uint64_t ns, uint64_t more_ns) { return ns + MIN(more_ns, UINT64_MAX - ns); }

/* A window's bars need the events around it that may be their twins, decide their conditional
 * prices, or count in their auctions. Whole minutes let the summaries answer. */
static void narrow_time(const struct piece *piece, struct making *m)
{
    const bool has_table = m->request->bar_conditions[0] != '\0';
    const uint64_t longest_ns = periods_longest_ns(&m->periods);
    const uint64_t before_ns = MAX(longest_ns, piece->outlook.has_rivals ? FEEDS_ECHO_NS : 0);
    uint64_t from_ns = piece->from_ns - MIN(piece->from_ns, before_ns);
    uint64_t to_ns = add_ns(piece->to_ns ?: UINT64_MAX, longest_ns);

    if (has_table)
        from_ns = making_days(m, from_ns).from_ns;
    if (has_table && m->periods.sessions != 0 && to_ns < UINT64_MAX)
        to_ns = making_days(m, to_ns).until_ns;
    from_ns -= from_ns % INDEX_MINUTE_NS;
    to_ns = add_ns(to_ns, (INDEX_MINUTE_NS - to_ns % INDEX_MINUTE_NS) % INDEX_MINUTE_NS);
    m->from_ns = MAX(m->from_ns, from_ns);
    m->query.from_ns = MAX(m->query.from_ns, from_ns);
    m->query.to_ns = MIN(m->query.to_ns, to_ns);
}

int pieces_narrow(struct pieces *p, struct making *m)
{
    const struct piece *piece = &p->piece;

    m->set.bars_max = piece->bars_max;
    m->set.window_from_ns = piece->from_ns;
    m->set.window_to_ns = piece->to_ns;
    for (uint32_t i = 0; i < piece->n; i++) { /* a scan then finds its symbols in rising order */
        const char *name = p->survey.symbols.at[piece->first + i].text;

        if (names_get(&m->symbols, 0, name, strlen(name)) < 0)
            return -ENOMEM;
    }
    if (pieces_is_whole(p))
        return 0;
    if (piece->n == 0) { /* the last symbols have expired since the survey before */
        m->query.to_ns = 0;
        return 0;
    }
    p->symbols = (struct watch_list){ .at = p->survey.symbols.at + piece->first, .n = piece->n };
    query_watch(&m->query, &p->symbols);
    if (piece_is_window(piece))
        narrow_time(piece, m);
    return 0;
}
