/*
 * csv_wide.c - see csv_wide.h.
 */
#include "import/csv/csv_wide.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>
#include <strings.h>

#define ROWS_ABOVE_MAX 20u

/* --- the header ----------------------------------------------------------------------------- */

struct head_row {
    uint32_t line;
    unsigned cells;
    char cell[CSV_COLUMNS_MAX][CSV_TICKER_BYTES];
};

/* A row with a long cell gets no cells. */
static bool head_row_read(struct csv_row *r, struct head_row *ret)
{
    const bool is_read = csv_row_read(r) > 0;

    ret->line = (uint32_t)r->line_number;
    ret->cells = is_read ? r->cells : 0;
    for (unsigned i = 0; i < ret->cells; i++) {
        const char *text = r->text + r->cell[i].at;
        size_t bytes;

        text += strspn(text, " \t");
        for (bytes = strlen(text); bytes > 0 && isspace((unsigned char)text[bytes - 1]);)
            bytes--;
        if (bytes < CSV_TICKER_BYTES)
            *(char *)mempcpy(ret->cell[i], text, bytes) = '\0';
        else
            ret->cells = 0;
    }
    return is_read;
}

static bool is_ticker_label(const char *text)
{
    return strcasecmp(text, "Ticker") == 0 || strcasecmp(text, "Symbols") == 0;
}

/* It has only the name of the first column. */
static bool is_index_row(const struct head_row *h)
{
    for (unsigned i = 1; i < h->cells; i++) {
        if (h->cell[i][0] != '\0')
            return false;
    }
    return h->cells > 0 && strncasecmp(h->cell[0], "Date", 4) == 0;
}

static bool columns_take(struct csv_wide *w, const struct head_row *names,
                         const struct head_row *tickers)
{
    bool has_close = false;

    w->cells = names->cells;
    w->names = w->tickers = 0;
    if (w->cells < 2 || w->cells != tickers->cells ||
        (tickers->cell[0][0] != '\0' && !is_ticker_label(tickers->cell[0])))
        return false;
    for (unsigned i = 0; i < w->cells; i++) {
        const char *name = names->cell[i], *ticker = i > 0 ? tickers->cell[i] : "";
        unsigned t = 0;

        if (isdigit((unsigned char)*name) ||
            (*ticker != '\0' && ticker[strspn(ticker, "0123456789.,+-e")] == '\0'))
            return false;
        while (*ticker != '\0' && t < w->tickers && strcmp(w->ticker[t], ticker) != 0)
            t++;
        if (*ticker != '\0' && t == w->tickers)
            strcpy(w->ticker[w->tickers++], ticker);
        w->column[i].ticker = (uint8_t)(*ticker != '\0' ? t + 1 : 0);
        w->column[i].name = (uint8_t)w->names;
        for (unsigned j = 0; j < i && *ticker != '\0'; j++) {
            if (w->column[j].ticker == 0 || strcmp(names->cell[j], name) != 0)
                continue;
            if (w->column[j].ticker == w->column[i].ticker)
                return false;
            w->column[i].name = w->column[j].name;
        }
        w->names += w->column[i].name == w->names;
        has_close |= *ticker != '\0' && strcasecmp(name, "Close") == 0;
    }
    w->names_line = names->line;
    /* Several tickers have the same names, unlike the cells of a row of units. */
    return has_close && w->names < CSV_COLUMNS_MAX && (w->tickers == 1 || w->names < w->cells);
}

bool csv_wide_find(struct csv_wide *w, struct csv_row *r)
{
    struct head_row row[3];
    bool has_more = head_row_read(r, &row[0]) && head_row_read(r, &row[1]);

    for (unsigned i = 0; has_more && i < ROWS_ABOVE_MAX; i++) {
        const struct head_row *a = &row[i % 3], *b = &row[(i + 1) % 3], *c = &row[(i + 2) % 3];

        has_more = head_row_read(r, &row[(i + 2) % 3]);
        w->first_line = a->line;
        w->last_line = is_index_row(c) ? c->line : b->line;
        /* A plain header with one ticker below it is a table with a row of units. */
        if ((columns_take(w, a, b) || columns_take(w, b, a)) &&
            (w->tickers > 1 || is_index_row(c) || is_ticker_label(a->cell[0]) ||
             is_ticker_label(b->cell[0])))
            return true;
    }
    w->tickers = 0;
    return false;
}

/* --- rows ----------------------------------------------------------------------------------- */

static bool is_blank(const struct csv_row *r, const struct csv_cell *c)
{
    return strspn(r->text + c->at, " \t") == c->bytes;
}

static bool is_header(const struct csv_row *r)
{
    return r->line_number == r->lines.in.wide->names_line;
}

int csv_wide_begin(struct csv_row *r)
{
    const struct csv_wide *w = r->lines.in.wide;
    const char *first = r->text + r->cell[0].at;

    first += strspn(first, " \t\ufeff");
    /* The rows below it would get the tickers of the first table. */
    if (!is_header(r) && !isdigit((unsigned char)*first) &&
        (is_ticker_label(first) ||
         memmem(r->lines.record, r->lines.record_bytes, "Close", 5) != NULL)) {
        csv_row_fail(r, ": another header; what is behind it is another table. Send each table by "
                        "itself");
        return -EILSEQ;
    }
    while (r->cells > w->cells && is_blank(r, &r->cell[r->cells - 1]))
        r->cells--;
    if (r->cells != w->cells && !(r->cells == 1 && is_blank(r, &r->cell[0])))
        return csv_row_fail(r, ": %u cells, the header has %u", r->cells, w->cells);
    memcpy(r->wide_cell, r->cell, r->cells * sizeof *r->cell);
    r->tickers_left = r->cells == w->cells ? w->tickers : 0;
    return 0;
}

bool csv_wide_has_more(struct csv_row *r)
{
    const struct csv_wide *w = r->lines.in.wide;

    for (; r->tickers_left > 0; r->tickers_left--) {
        for (unsigned i = 0; i < w->cells; i++) {
            if (w->column[i].ticker == w->tickers + 1 - r->tickers_left &&
                !is_blank(r, &r->wide_cell[i]))
                return true;
        }
    }
    return false;
}

void csv_wide_give(struct csv_row *r)
{
    const struct csv_wide *w = r->lines.in.wide;
    const unsigned ticker = w->tickers + 1 - r->tickers_left;
    const struct csv_cell *last = &r->wide_cell[w->cells - 1];
    const char *text = is_header(r) ? "Ticker" : w->ticker[ticker - 1];

    for (unsigned i = 0; i < w->names; i++)
        r->cell[i] = (struct csv_cell){ .at = last->at + last->bytes };
    for (unsigned i = 0; i < w->cells; i++) {
        if (w->column[i].ticker == 0 || w->column[i].ticker == ticker || is_header(r))
            r->cell[w->column[i].name] = r->wide_cell[i];
    }
    r->cell[w->names] =
        (struct csv_cell){ last->at + last->bytes + 1, (uint32_t)strlen(text), false };
    strcpy(r->text + r->cell[w->names].at, text);
    r->cells = w->names + !w->hides_ticker;
    r->tickers_left = is_header(r) ? 0 : r->tickers_left - 1;
}
