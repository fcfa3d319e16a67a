/*
 * query_chart.c - see query_chart.h.
 *
 * Prices become doubles here, which is exact enough for a place on the screen.
 */
#include "cli/query/query_chart.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/clock.h"
#include "base/decimal.h"
#include "base/text.h"
#include "event/event_view.h"
#include "proto/event.pb.h"

#define ROWS        16
#define VOLUME_ROWS 3
#define COLUMNS_MIN 20
#define COLUMNS_STD 80
#define TIME_BYTES  5 /* 14:30, or 12-24 */
#define CANDLES_MAX (1u << 20)
#define DAY_NS      (86400 * 1e9)

struct candle {
    uint64_t time_ns;
    double open, high, low, close, volume;
};

static struct {
    char symbol[BAR_SYMBOL_BYTES_MAX + 1];
    struct candle *at;
    size_t n, room;
    uint64_t bars, last_ns;
    unsigned halvings; /* a candle has 2^halvings bars */
} chart;

struct stored_bar {
    char symbol[sizeof chart.symbol];
    double length_ns;
    struct candle candle;
};

static struct {
    struct stored_bar *at;
    size_t n, room;
} stored;

/* The characters of a chart. */
struct pens {
    const char *wick, *up, *down, *axis, *corner, *floor;
    const char *volume[9]; /* from an empty cell to a full one */
};

static const struct pens unicode = {
    .wick = "│",
    .up = "█",
    .down = "░",
    .axis = "┤",
    .corner = "└",
    .floor = "─",
    .volume = { " ", "▁", "▂", "▃", "▄", "▅", "▆", "▇", "█" },
};

static const struct pens ascii = {
    .wick = "|",
    .up = "#",
    .down = "o",
    .axis = "|",
    .corner = "+",
    .floor = "-",
    .volume = { " ", ".", ".", ":", ":", "|", "|", "#", "#" },
};

static const struct pens *choose_pens(void)
{
    static const char *const names[] = { "LC_ALL", "LC_CTYPE", "LANG" };
    const char *locale = NULL;

    for (unsigned i = 0; i < 3 && (locale == NULL || locale[0] == '\0'); i++)
        locale = getenv(names[i]);
    return locale != NULL && (strcasestr(locale, "utf-8") || strcasestr(locale, "utf8")) ? &unicode
                                                                                         : &ascii;
}

static size_t screen_columns(void)
{
    const char *text = getenv("COLUMNS");
    struct winsize size;
    int n = text != NULL ? atoi(text) : 0;

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) == 0 && size.ws_col > 0)
        n = size.ws_col;
    if (n <= 0)
        n = COLUMNS_STD;
    return n < COLUMNS_MIN ? COLUMNS_MIN : (size_t)n;
}

/* Computed here, because nothing else needs libm. */
static double larger(double a, double b) { return a > b ? a : b; }
static double smaller(double a, double b) { return a < b ? a : b; }

static void join(struct candle *to, struct candle next)
{
    to->high = larger(to->high, next.high);
    to->low = smaller(to->low, next.low);
    to->close = next.close;
    to->volume += next.volume;
}

/* Joins so many bars into one that there are at most `columns`. */
static void join_bars(size_t columns)
{
    size_t each = (chart.n + columns - 1) / columns, n = 0;

    for (size_t i = 0; i < chart.n; i++) {
        if (i % each == 0)
            chart.at[n++] = chart.at[i];
        else
            join(&chart.at[n - 1], chart.at[i]);
    }
    chart.n = n;
}

static void find_range(double *ret_low, double *ret_high, double *ret_volume)
{
    *ret_low = chart.at[0].low;
    *ret_high = chart.at[0].high;
    *ret_volume = 0;
    for (size_t i = 0; i < chart.n; i++) {
        *ret_low = smaller(*ret_low, chart.at[i].low);
        *ret_high = larger(*ret_high, chart.at[i].high);
        *ret_volume = larger(*ret_volume, chart.at[i].volume);
    }
    if (*ret_high == *ret_low) { /* in the middle */
        double room = *ret_low != 0 ? __builtin_fabs(*ret_low) / 1000 : 1;

        *ret_high += room;
        *ret_low -= room;
    }
}

/* Uses enough decimals to distinguish two rows. */
static int decimals_of(double row)
{
    int n = 0;

    for (; row < 1 && n < 12; n++)
        row *= 10;
    return n;
}

static void draw_prices(const struct pens *p, double low, double high, int width, int decimals)
{
    double row = (high - low) / (ROWS - 1);

    for (int y = ROWS - 1; y >= 0; y--) {
        if (y % 3 == 0)
            printf("%*.*f %s", width, decimals, low + y * row, p->axis);
        else
            printf("%*s %s", width, "", p->axis);
        for (size_t i = 0; i < chart.n; i++) {
            const struct candle *c = &chart.at[i];
            int open = (int)((c->open - low) / row + 0.5);
            int close = (int)((c->close - low) / row + 0.5);

            if (y >= (open < close ? open : close) && y <= (open < close ? close : open))
                fputs(c->close >= c->open ? p->up : p->down, stdout);
            else if (y >= (int)((c->low - low) / row + 0.5) &&
                     y <= (int)((c->high - low) / row + 0.5))
                fputs(p->wick, stdout);
            else
                putchar(' ');
        }
        putchar('\n');
    }
}

static void draw_volume(const struct pens *p, double most, int width)
{
    for (int y = VOLUME_ROWS - 1; y >= 0 && most > 0; y--) {
        printf("%*s %s", width, y == VOLUME_ROWS - 1 ? "volume" : "", p->axis);
        for (size_t i = 0; i < chart.n; i++) {
            int level = (int)(chart.at[i].volume / most * VOLUME_ROWS * 8 + 0.5) - y * 8;

            fputs(p->volume[level < 0 ? 0 : level > 8 ? 8 : level], stdout);
        }
        putchar('\n');
    }
}

static void draw_times(const struct pens *p, int width)
{
    /* Labels that are a day or more apart show the date. */
    const bool are_days =
        chart.at[chart.n - 1].time_ns - chart.at[0].time_ns > chart.n * 7200 * NS_PER_S;
    char time[TEXT_TIME_BYTES_MAX];

    printf("%*s %s", width, "", p->corner);
    for (size_t i = 0; i < chart.n; i++)
        fputs(p->floor, stdout);
    printf("\n%*s  ", width, "");
    for (size_t i = 0; i < chart.n; i++) {
        if (i % 12 != 0 || (i > 0 && chart.n - i < TIME_BYTES))
            continue;
        text_time_put(time, chart.at[i].time_ns);
        printf("%*s%.*s", i > 0 ? 12 - TIME_BYTES : 0, "", TIME_BYTES, time + (are_days ? 5 : 11));
    }
    putchar('\n');
}

static void draw(void)
{
    const struct pens *p = choose_pens();
    char first[TEXT_TIME_BYTES_MAX], last[TEXT_TIME_BYTES_MAX];
    size_t columns = screen_columns();
    double low, high, most;
    int decimals, width;

    find_range(&low, &high, &most);
    decimals = decimals_of((high - low) / (ROWS - 1));
    width = snprintf(NULL, 0, "%.*f", decimals,
                     __builtin_fabs(high) > __builtin_fabs(low) ? high : low);
    width = width < 6 ? 6 : width; /* "volume" */
    text_time_put(first, chart.at[0].time_ns);
    text_time_put(last, chart.last_ns);
    join_bars(columns > (size_t)width + 12 ? columns - (size_t)width - 2 : 10);
    find_range(&low, &high, &most);
    text_plain_print(stdout, chart.symbol, strlen(chart.symbol));
    printf("  %.16sZ to %.16sZ\n", first, last);
    draw_prices(p, low, high, width, decimals);
    draw_volume(p, most, width);
    draw_times(p, width);
}

/* begins: it is the first one of another chart. */
static int add(const char *symbol, struct candle candle, bool begins)
{
    if (chart.n > 0 && begins) {
        draw();
        putchar('\n');
        chart.n = 0;
    }
    if (chart.n == 0)
        chart.bars = chart.halvings = 0;
    chart.last_ns = candle.time_ns;
    if (chart.bars++ % (1ull << chart.halvings) != 0) {
        join(&chart.at[chart.n - 1], candle);
        return 0;
    }
    if (chart.n == CANDLES_MAX) {
        join_bars(CANDLES_MAX / 2);
        chart.halvings++;
    }
    if (!ALLOC_GROW(chart.at, chart.room, chart.n + 1))
        return -ENOMEM;
    strcpy(chart.symbol, symbol);
    chart.at[chart.n++] = candle;
    return ferror(stdout) ? -EIO : 0;
}

/* By way of the text, which gives the nearest double. */
static double double_of(__int128 price)
{
    char text[DECIMAL_TEXT_BYTES];

    return strtod(decimal_price_text(text, price), NULL);
}

int query_chart_add(const struct bar_out *bar)
{
    char symbol[sizeof chart.symbol], volume[DECIMAL_TEXT_BYTES] = "0";

    snprintf(symbol, sizeof symbol, "%.*s", (int)bar->symbol_bytes, bar->symbol);
    if (bar->has_volume)
        decimal_sum_text(volume, &bar->volume);
    return add(symbol,
               (struct candle){ bar->time_ns, double_of(bar->open), double_of(bar->high),
                                double_of(bar->low), double_of(bar->close), strtod(volume, NULL) },
               strcmp(chart.symbol, symbol) != 0);
}

static double number_of(struct event_view *v, const char *name)
{
    struct event_number n;

    if (!event_number(v, (unsigned)event_member_find(name, strlen(name)), &n) ||
        n.scale > DECIMAL_SCALE_MAX)
        return 0;
    return (n.negative ? -1.0 : 1.0) * (double)n.digits / (double)decimal_power((unsigned)n.scale);
}

int query_chart_add_stored(const uint8_t *event, size_t bytes)
{
    const struct event_field *symbol;
    struct stored_bar *bar;
    struct event_view v;

    if (event_view_init(&v, event, bytes, NULL, 0, NULL) < 0)
        return -EBADMSG;
    if (v.detail != sluice_v1_Event_bar_tag)
        return 0;
    if (!ALLOC_GROW(stored.at, stored.room, stored.n + 1))
        return -ENOMEM;
    bar = &stored.at[stored.n++];
    *bar = (struct stored_bar){ .length_ns = number_of(&v, "lengthNs"),
                                .candle = { v.top[sluice_v1_Event_timestamp_ns_tag].number,
                                            number_of(&v, "open"), number_of(&v, "high"),
                                            number_of(&v, "low"), number_of(&v, "close"),
                                            number_of(&v, "volume") } };
    if (bar->length_ns >= 28 * DAY_NS && bar->length_ns <= 31 * DAY_NS) /* all months are alike */
        bar->length_ns = 31 * DAY_NS;
    symbol = &v.top[sluice_v1_Event_symbol_tag];
    if (symbol->data != NULL)
        snprintf(bar->symbol, sizeof bar->symbol, "%.*s", (int)symbol->number, symbol->data);
    return 0;
}

static int by_chart(const struct stored_bar *a, const struct stored_bar *b)
{
    return strcmp(a->symbol, b->symbol)
               ?: (a->length_ns > b->length_ns) - (a->length_ns < b->length_ns);
}

static int by_chart_and_time(const void *left, const void *right)
{
    const struct stored_bar *a = left, *b = right;

    return by_chart(a, b)
               ?: (a->candle.time_ns > b->candle.time_ns) - (a->candle.time_ns < b->candle.time_ns);
}

int query_chart_end(void)
{
    int e = 0;

    if (stored.n > 0)
        qsort(stored.at, stored.n, sizeof *stored.at, by_chart_and_time);
    for (size_t i = 0; e == 0 && i < stored.n; i++)
        e = add(stored.at[i].symbol, stored.at[i].candle,
                i > 0 && by_chart(&stored.at[i - 1], &stored.at[i]) != 0);
    if (chart.n > 0)
        draw();
    else
        puts("no trades");
    chart.n = stored.n = 0;
    return ferror(stdout) ? -EIO : e;
}
