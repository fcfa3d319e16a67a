/*
 * plan_length.c - finds the length of bars from the times of a file's first rows, and notes
 * whether those times are the starts or the ends of the bars.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "base/clock.h"
#include "base/date.h"
#include "base/text.h"
#include "import/csv/csv_value.h"
#include "import/event_form_private.h"
#include "import/file/column_names.h"
#include "import/file/plan.h"

#define MINUTE_NS      (60 * NS_PER_S)
#define HOUR_NS        (60 * MINUTE_NS)
#define TIMES_KEPT_MAX 8192u
#define BARS_SEEN_MIN  5u  /* gaps of one length show the length of the bars */
#define STRAY_ROWS_MIN 20u /* one of so many rows may be stamped early or late */

/* The gaps between the times of rows that follow each other. */
struct gaps {
    uint64_t times; /* that could be read */
    uint64_t first_ns, last_ns, shortest_ns;
    uint64_t divisor_ns;    /* the greatest common one */
    uint64_t all, shortest; /* how many gaps there are, and how many of shortest_ns */
    uint64_t weeks;         /* how many of 6 to 8 days: a holiday moves the date of a weekly bar */
    uint64_t kept[TIMES_KEPT_MAX]; /* the first times */
};

static void blanks_drop(char *text)
{
    const char *begin = text + strspn(text, " \t");
    size_t bytes = strlen(begin);

    while (bytes > 0 && (begin[bytes - 1] == ' ' || begin[bytes - 1] == '\t'))
        bytes--;
    memmove(text, begin, bytes);
    text[bytes] = '\0';
}

/* Returns the time of the walk's record, as if it were in UTC, or 0. */
static uint64_t record_time(const struct plan *p, const struct local_time *local,
                            struct survey_walk *w, const struct survey_column *day,
                            const struct survey_column *time)
{
    char date[SURVEY_VALUE_BYTES], clock[SURVEY_VALUE_BYTES], padded[LOCAL_PADDED_BYTES];
    char text[2 * SURVEY_VALUE_BYTES + 16], utc[TEXT_TIME_BYTES_MAX];
    struct text_decimal d;
    enum form_time_unit unit = p->unit;
    uint64_t ns = 0;

    survey_walk_text(w, day, date);
    survey_walk_text(w, time, clock);
    /* A date alone keeps its blanks, because the length that it has given is part of stored ids. */
    if (time != NULL) {
        blanks_drop(date);
        blanks_drop(clock);
    }
    date[local_float_date_bytes(date, strlen(date))] = '\0';
    if (day != NULL && !p->options.has_time_unit && local_clock_pad(clock, strlen(clock), padded))
        strcpy(clock, padded);
    snprintf(text, sizeof text, "%.40s%s%.40s", date, *date != '\0' ? " " : "",
             time != NULL ? clock : "00:00");
    if (local_time_read(local, text, strlen(text), utc) > 0)
        strcpy(text, utc);
    csv_time_unit_find(text, &unit);
    if (text_time(text, strlen(text), &ns) < 0 &&
        text_decimal_round(text, strlen(text), TEXT_EXACT, &d) == 0 &&
        form_time_ns(unit, d.digits, d.scale, &ns) < 0)
        return 0;
    return ns;
}

static void gaps_add(struct gaps *g, uint64_t ns)
{
    uint64_t gap = ns > g->last_ns ? ns - g->last_ns : g->last_ns - ns;

    /* Where the clocks change, whole days are an hour shorter or longer. */
    if (gap > HOUR_NS && (gap % FORM_DAY_NS == HOUR_NS || gap % FORM_DAY_NS == 23 * HOUR_NS))
        gap = (gap + HOUR_NS) / FORM_DAY_NS * FORM_DAY_NS;
    if (g->times > 0 && gap != 0) {
        g->all++;
        g->weeks += gap % FORM_DAY_NS == 0 && gap >= 6 * FORM_DAY_NS && gap <= 8 * FORM_DAY_NS;
        if (gap < g->shortest_ns || g->shortest_ns == 0) {
            g->shortest_ns = gap;
            g->shortest = 0;
        }
        g->shortest += gap == g->shortest_ns;
        for (uint64_t rest; gap != 0; g->divisor_ns = gap, gap = rest)
            rest = g->divisor_ns % gap;
    }
    g->first_ns = g->times == 0 ? ns : g->first_ns;
    if (g->times < TIMES_KEPT_MAX)
        g->kept[g->times] = ns;
    g->times++;
    g->last_ns = ns;
}

static struct gaps gaps_read(const struct plan *p, struct layout *l)
{
    const struct survey_column *day = plan_column(p, "day"), *time = plan_column(p, "timestamp");
    struct local_time local = { .order = p->options.date_order };
    struct gaps g = { 0 };
    struct survey_walk w;
    char error[128];

    if (local_time_open(&local, p->options.date, "UTC", error, sizeof error) < 0)
        return g;
    for (survey_walk_init(&w, &p->survey, l); survey_walk_next(&w);) {
        const uint64_t ns = record_time(p, &local, &w, day, time);

        if (ns != 0)
            gaps_add(&g, ns);
    }
    survey_walk_fini(&w);
    local_time_close(&local);
    return g;
}

/* Returns the shortest gap, if it is the most usual one too and divides the others, or else 0. */
static uint64_t length_of(const struct plan *p, const struct gaps *g)
{
    const bool is_never_daily = g->shortest_ns > 5 * FORM_DAY_NS; /* with weekends and holidays */

    if (is_never_daily && 2 * g->weeks >= g->all &&
        (p->options.day_is_time || g->weeks >= BARS_SEEN_MIN))
        return 7 * FORM_DAY_NS;
    if (p->options.day_is_time)
        return is_never_daily ? 0 : FORM_DAY_NS;
    return g->shortest >= BARS_SEEN_MIN && 2 * g->shortest >= g->all &&
                   (g->divisor_ns == g->shortest_ns || 4 * g->shortest >= 3 * g->all)
               ? g->shortest_ns
               : 0;
}

static int times_compare(const void *a, const void *b)
{
    return (*(const uint64_t *)a > *(const uint64_t *)b) -
           (*(const uint64_t *)a < *(const uint64_t *)b);
}

/* Sorts the numbers, and returns the most common one other than 0, or 0. */
static uint64_t most_common(uint64_t *number, size_t n)
{
    uint64_t found = 0;
    size_t longest = 0;

    qsort(number, n, sizeof *number, times_compare);
    for (size_t i = 0, run = 0; i < n; i++) {
        run = i > 0 && number[i] == number[i - 1] ? run + 1 : 1;
        if (number[i] != 0 && run > longest) {
            longest = run;
            found = number[i];
        }
    }
    return found;
}

/* Returns the most common gap, if it is the length once the few times off its grid are left out, or
 * else 0. Shorter bars among the others are off the grid too, but follow each other closely. */
static uint64_t length_without_strays(const struct plan *p, struct gaps *g)
{
    const size_t n = MIN(g->times, TIMES_KEPT_MAX);
    uint64_t *const ns = g->kept, scratch[TIMES_KEPT_MAX], stray_ns = 0;
    struct gaps regular = { 0 };

    if (n < STRAY_ROWS_MIN)
        return 0;
    qsort(ns, n, sizeof *ns, times_compare);
    for (size_t i = 0; i < n; i++)
        scratch[i] = i > 0 ? ns[i] - ns[i - 1] : 0;
    const uint64_t gap_ns = most_common(scratch, n);

    if (gap_ns == 0)
        return 0;
    /* A change of the clocks moves the grid of longer bars by an hour. */
    const uint64_t grid_ns = gap_ns % HOUR_NS == 0 ? HOUR_NS : gap_ns;

    for (size_t i = 0; i < n; i++)
        scratch[i] = ns[i] % grid_ns + 1;
    const uint64_t phase_ns = most_common(scratch, n) - 1;

    for (size_t i = 0; i < n; i++) {
        if (ns[i] % grid_ns == phase_ns)
            gaps_add(&regular, ns[i]);
        else if (ns[i] != stray_ns && ns[i] - stray_ns < gap_ns / 2)
            return 0;
        else
            stray_ns = ns[i];
    }
    return regular.times < n && (n - regular.times) * STRAY_ROWS_MIN <= n &&
                   length_of(p, &regular) == gap_ns
               ? gap_ns
               : 0;
}

/* Returns false unless the length is in whole seconds. */
static bool length_set(struct plan *p, uint64_t ns)
{
    static const struct {
        uint64_t ns;
        const char *name;
    } units[] = { { FORM_DAY_NS, "d" }, { HOUR_NS, "h" }, { MINUTE_NS, "m" }, { NS_PER_S, "s" } };

    for (size_t i = 0; ns != 0 && i < sizeof units / sizeof *units; i++) {
        if (ns % units[i].ns == 0) {
            snprintf(p->bar_length, sizeof p->bar_length, "%ju%s", (uintmax_t)(ns / units[i].ns),
                     units[i].name);
            p->options.bar_length = p->bar_length;
            return true;
        }
    }
    return false;
}

/* Sierra Chart writes a tick with an open of 0, and others with its price in all four columns. */
static bool may_have_ticks(const struct plan *p)
{
    const struct survey_column *open = plan_column(p, "open"), *close = plan_column(p, "close");

    return close != NULL && ((open->kinds & SURVEY_SET) == 0 || open->digest == close->digest);
}

/* Says why the rows show no length. */
static void length_need(struct plan *p, const struct gaps *g)
{
    const struct survey_column *day = plan_column(p, "day"), *time = plan_column(p, "timestamp");
    char advice[LOCAL_ADVICE_BYTES], option[PLAN_OPTION_BYTES];
    /* Only the readers know counts since midnight, and names such as EST. */
    const bool is_unreadable = g->times == 0 && time != NULL && p->survey.records > 0 &&
                               !p->options.has_time_unit &&
                               !local_zone_advice(time->first, strlen(time->first), advice);

    if (is_unreadable && time->longest == 0)
        plan_need(p, "the column \"%s\" is empty: %s leaves it out", time->name,
                  plan_map_put(option, time->name, PLAN_LEFT_OUT));
    else if (is_unreadable)
        plan_need(p, "\"%s\" in the column \"%s\" cannot be read as a time: write it like %s%s",
                  time->first, time->name, day != NULL ? "09:30:00" : "2026-12-21 09:30:00",
                  time->looks != NUMBER_NONE
                      ? ", or give --time-unit and --bar-length if it counts from midnight"
                      : "");
    else if (may_have_ticks(p))
        plan_need(p,
                  "its rows have the columns of bars, but seem to be ticks: --type trade %s reads "
                  "them as trades, and --bar-length as bars of that length (1m, 1h, 1d, 1mo)",
                  plan_map_put(option, plan_column(p, "close")->name, "price"));
    else
        plan_need(p, "%s to show how long a bar is: --bar-length says it (1m, 1h, 1d, 1mo)",
                  g->times == 0                                       ? "its times cannot be used"
                  : g->all < BARS_SEEN_MIN && !p->options.day_is_time ? "its rows are too few"
                                                                      : "its times are too uneven");
}

static void length_find(struct plan *p, struct layout *l, bool are_times_settled)
{
    struct gaps g = gaps_read(p, l);

    if (length_set(p, length_of(p, &g) ?: length_without_strays(p, &g)))
        return;
    /* If the plan has asked for what the times lack, they may show the length afterwards. */
    if (are_times_settled || g.last_ns >= FORM_1971_NS)
        length_need(p, &g);
    else if (p->survey.records <= BARS_SEEN_MIN)
        plan_need(p, "so few bars may also need --bar-length (1m, 1h, 1d, 1mo)");
}

/* --- starts and ends ------------------------------------------------------------------------ */

/* Is the time in the last minute, second or millisecond before a round one? */
static bool is_last_moment(uint64_t ns, uint64_t length_ns)
{
    return (length_ns >= 5 * MINUTE_NS && ns % (5 * MINUTE_NS) == 4 * MINUTE_NS) ||
           (length_ns >= MINUTE_NS && ns % MINUTE_NS >= 59 * NS_PER_S) ||
           (length_ns >= NS_PER_S && ns % NS_PER_S >= 999 * NS_PER_MS);
}

bool plan_is_last_day(int32_t day, uint64_t length_ns)
{
    int32_t year, month, of_month;

    date_from_days(day, &year, &month, &of_month);
    return length_ns % (7 * FORM_DAY_NS) == 0 ? (date_weekday(day) + 6) % 7 >= 4
                                              : length_ns >= 28 * FORM_DAY_NS && of_month >= 24;
}

bool plan_is_sunday_week(int32_t day, uint64_t length_ns)
{
    return length_ns == 7 * FORM_DAY_NS && date_weekday(day) == 0;
}

/* For bars of a day or longer. A date names a whole day. Other times of daily bars prove
 * nothing. */
static enum plan_stamp days_stamp(const struct plan *p, const uint64_t *ns, size_t n)
{
    const struct survey_column *time = plan_column(p, "timestamp");
    const bool has_clock = time != NULL && (time->kinds & SURVEY_AFTER_MIDNIGHT) != 0;
    size_t midnights = 0, last_days = 0, sundays = 0;

    for (size_t i = 0; i < n; i++) {
        /* The midnight of another zone is nearest to that of the same date in UTC. */
        const uint64_t day = (ns[i] + (has_clock ? 0 : FORM_DAY_NS / 2)) / FORM_DAY_NS;

        midnights += ns[i] % FORM_DAY_NS == 0;
        last_days += plan_is_last_day((int32_t)day, p->length_ns);
        sundays += plan_is_sunday_week((int32_t)day, p->length_ns);
    }
    if (2 * sundays > n)
        return PLAN_STAMP_SUNDAY;
    if (p->length_ns > FORM_DAY_NS)
        return 2 * last_days > n ? PLAN_STAMP_END : PLAN_STAMP_START;
    return time == NULL || (time->hours != 0 && !has_clock) || (n - midnights) * STRAY_ROWS_MIN <= n
               ? PLAN_STAMP_START
               : PLAN_STAMP_UNKNOWN;
}

/* How surely a session, or a file, begins or ends at this time and not one bar beside it. */
static unsigned roundness(uint64_t ns, uint64_t length_ns)
{
    const uint64_t step_ns = length_ns < MINUTE_NS ? MINUTE_NS : HOUR_NS / 2;

    return ns % FORM_DAY_NS == 0 ? 2 : length_ns < HOUR_NS / 2 && ns % step_ns == 0;
}

/* For shorter bars, whose times are sorted. Sessions begin and end at round times, so 09:30 to
 * 15:59 are starts, and 09:31 to 16:00 are ends. Bars of 30 minutes or more have round times either
 * way, so they prove something only if they fill whole days. */
static enum plan_stamp sessions_stamp(const struct plan *p, const uint64_t *ns, size_t n,
                                      bool is_all)
{
    const uint64_t length_ns = p->length_ns;
    const bool is_long = length_ns >= HOUR_NS / 2;
    unsigned starts = 0, ends = 0;

    for (size_t i = 0; i <= n; i++) {
        const bool is_inner = i > 0 && i < n;
        const uint64_t pause_ns = is_inner ? MAX(ns[i] - ns[i - 1], length_ns) - length_ns : 0;

        if (is_long && pause_ns > 0 && pause_ns < FORM_DAY_NS && ns[i] % FORM_DAY_NS == 0)
            return PLAN_STAMP_UNKNOWN; /* a session may have opened one bar before midnight */
        if (is_inner ? is_long || pause_ns < HOUR_NS - length_ns
                     : !is_all && (i == 0) == p->is_newest_first)
            continue;
        starts += (i < n ? roundness(ns[i], length_ns) : 0) +
                  (i > 0 ? roundness(ns[i - 1] + length_ns, length_ns) : 0);
        ends += (i < n ? roundness(ns[i] - length_ns, length_ns) : 0) +
                (i > 0 ? roundness(ns[i - 1], length_ns) : 0);
    }
    const unsigned enough = length_ns > 5 * MINUTE_NS ? 2 : 1;

    return starts >= enough && starts > 3 * ends ? PLAN_STAMP_START
           : ends >= enough && ends > 3 * starts ? PLAN_STAMP_END
                                                 : PLAN_STAMP_UNKNOWN;
}

static enum plan_stamp stamp_find(const struct plan *p, struct gaps *g, bool is_all)
{
    const struct survey_column *time = plan_column(p, "timestamp") ?: plan_column(p, "day");
    const size_t n = MIN(g->times, TIMES_KEPT_MAX);
    size_t last_moments = 0;

    if (time == NULL || p->survey.records == 0 ||
        (p->options.day_is_time && p->length_ns <= FORM_DAY_NS) ||
        column_name_has(time->name, PLAN_START_WORDS))
        return PLAN_STAMP_START;
    for (size_t i = 0; i < n; i++)
        last_moments += is_last_moment(g->kept[i], p->length_ns);
    if (column_name_has(time->name, PLAN_END_WORDS) || 2 * last_moments > n)
        return PLAN_STAMP_END;
    if (p->is_own &&
        (plan_column(p, "type") || plan_column(p, "length_ns") || plan_column(p, "length")))
        return PLAN_STAMP_START;
    if (n == 0)
        return PLAN_STAMP_UNKNOWN;
    qsort(g->kept, n, sizeof *g->kept, times_compare);
    return p->length_ns >= FORM_DAY_NS ? days_stamp(p, g->kept, n)
                                       : sessions_stamp(p, g->kept, n, is_all && n == g->times);
}

void plan_length_settle(struct plan *p, struct layout *l, bool are_times_settled)
{
    const struct survey_column *lengths = plan_column(p, "length_ns") ?: plan_column(p, "length");

    p->length_ns = p->first_ns = 0;
    p->stamp = PLAN_STAMP_START;
    if (plan_column(p, "open") == NULL)
        return;
    if (plan_column(p, "length_ns") == NULL && p->options.bar_length == NULL)
        length_find(p, l, are_times_settled);
    const char *length = lengths != NULL ? lengths->first : p->options.bar_length ?: "";

    /* A month counts as January, which no other month exceeds. */
    p->length_ns = form_length_ns(length, strlen(length), 0) ?: strtoull(length, NULL, 10);
    if (p->length_ns == 0)
        return;
    struct gaps g = gaps_read(p, l);

    p->first_ns = g.first_ns;
    p->is_newest_first = g.last_ns < g.first_ns;
    for (unsigned i = 0; i < SURVEY_NUMBERS_MAX; i++)
        p->record_day[i] = (int32_t)(g.kept[i] / FORM_DAY_NS);
    p->stamp = stamp_find(p, &g, l->is_all);
}
