/*
 * csv_row.c - see csv_row.h.
 */
#include "import/csv/csv_row.h"

#include <assert.h>
#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/format_rest.h"
#include "base/utf8.h"
#include "import/csv/csv_wide.h"

#define DIGITS       "0123456789"
#define ROWS_SAMPLED 256u

int csv_row_init(struct csv_row *r, const struct input *in, char *error, size_t error_bytes_max)
{
    struct stat s;
    int fd = in->file != NULL ? fileno(in->file) : -1;

    *r = (struct csv_row){ .separator = in->separator != '\0' ? in->separator : ',',
                           .error = error,
                           .error_bytes_max = error_bytes_max,
                           .text = calloc(1, CSV_TEXT_BYTES) };
    /* A file ends where its writer ended; a pipe, too, where its writer was stopped. */
    r->unended_last =
        in->file == NULL ? in->is_whole : fd < 0 || (fstat(fd, &s) == 0 && S_ISREG(s.st_mode));
    int rc = lines_init(&r->lines, in, CSV_ROW_BYTES_MAX);

    return r->text ? rc : -ENOMEM;
}

void csv_row_fini(struct csv_row *r)
{
    lines_fini(&r->lines);
    free(r->text);
    r->text = NULL;
}

int csv_row_fail(struct csv_row *r, const char *format, ...)
{
    int n = snprintf(r->error, r->error_bytes_max, "line %llu", (unsigned long long)r->line_number);

    assert(n > 0 && (size_t)n < r->error_bytes_max);
    FORMAT_REST(r->error + n, r->error_bytes_max - (size_t)n, format);
    utf8_make_plain(r->error);
    return -EINVAL;
}

/* --- quotes --------------------------------------------------------------------------------- */

struct quotes {
    enum { CELL_BEGIN, CELL_PLAIN, CELL_QUOTED, CELL_BEHIND, CELL_BROKEN } state;
    unsigned cells;     /* that have ended */
    bool quote_in_text; /* one that is neither the first nor the last character of a cell */
};

static bool is_blank(const struct csv_row *r, char c)
{
    return c == ' ' || (c == '\t' && r->separator != '\t');
}

/* Goes through a line, or one more of the same row. */
static void quotes_read(const struct csv_row *r, struct quotes *q, const char *at, size_t bytes)
{
    const char *end = at + bytes;

    for (; at < end && q->state != CELL_BROKEN; at++) {
        if (q->state == CELL_QUOTED) {
            if (*at != '"')
                continue;
            if (at + 1 < end && at[1] == '"')
                at++;
            else
                q->state = CELL_BEHIND;
        } else if (*at == r->separator) {
            q->state = CELL_BEGIN;
            q->cells++;
        } else if (q->state == CELL_PLAIN) {
            q->quote_in_text |= *at == '"';
        } else if (!is_blank(r, *at)) {
            q->state = q->state == CELL_BEHIND ? CELL_BROKEN
                       : *at == '"'            ? CELL_QUOTED
                                               : CELL_PLAIN;
        }
    }
}

/* --- cells ---------------------------------------------------------------------------------- */

/* The cell whose text begins behind a quote, in its own place. Returns what ends it. */
static char *quoted_cut(const struct csv_row *r, struct csv_cell *c, char *from, char *end)
{
    char *at = from, *to = from;

    for (; at < end; at++) {
        if (*at == '"') {
            if (at + 1 == end || at[1] != '"')
                break;
            at++;
        }
        *to++ = *at;
    }
    c->at = (uint32_t)(from - r->text);
    c->bytes = (uint32_t)(to - from);
    while (at < end && *at != r->separator)
        at++;
    *to = '\0';
    return at;
}

/* The cell that begins there, without quotes. Returns what ends it. */
static char *plain_cut(const struct csv_row *r, struct csv_cell *c, char *from, char *end,
                       bool quotes_are_text)
{
    char *at = from, *to;

    while (at < end && *at != r->separator)
        at++;
    to = at;
    if (quotes_are_text) {
        while (from < to && (*from == '"' || is_blank(r, *from)))
            from++;
        while (to > from && (to[-1] == '"' || is_blank(r, to[-1])))
            to--;
    }
    c->at = (uint32_t)(from - r->text);
    c->bytes = (uint32_t)(to - from);
    *to = '\0';
    return at;
}

/* Cuts r->text into its cells. */
static int cells_cut(struct csv_row *r, size_t bytes, bool quotes_are_text)
{
    char *at = r->text, *end = at + bytes;

    for (r->cells = 0;; at++) {
        struct csv_cell *c = &r->cell[r->cells];
        char *from = at;

        if (r->cells == CSV_COLUMNS_MAX)
            return csv_row_fail(r, ": more than %u cells", CSV_COLUMNS_MAX);
        r->cells++;
        while (from < end && is_blank(r, *from))
            from++;
        c->quoted = from < end && *from == '"' && !quotes_are_text;
        at =
            c->quoted ? quoted_cut(r, c, from + 1, end) : plain_cut(r, c, at, end, quotes_are_text);
        if (at == end)
            return 0;
    }
}

/* One bit for each byte that is set. */
static unsigned bits_of(mask16 m)
{
    const uint64_t lowest = 0x0101010101010101u, gather = 0x0102040810204080u;
    uint64_t half[2];

    memcpy(half, &m, sizeof half);
    return (unsigned)((half[0] & lowest) * gather >> 56 | ((half[1] & lowest) * gather >> 56) << 8);
}

/* The same for a line without quotes, sixteen bytes at a time. */
static int line_cut(struct csv_row *r, const struct line *line)
{
    char *const text = r->text;
    const uint8_t separator = (uint8_t)r->separator;
    uint32_t from = 0, cells = 0;

    memcpy(text, line->text, line->bytes);
    memset(text + line->bytes, 0, CSV_TEXT_SLACK);
    text[line->bytes] = r->separator;
    for (uint32_t at = 0; at <= line->bytes; at += 16) {
        for (unsigned bits = bits_of(bytes16_load(text + at) == separator); bits != 0;
             bits &= bits - 1) {
            const uint32_t end = at + (uint32_t)__builtin_ctz(bits);

            if (cells == CSV_COLUMNS_MAX) {
                r->cells = cells;
                return csv_row_fail(r, ": more than %u cells", CSV_COLUMNS_MAX);
            }
            r->cell[cells++] = (struct csv_cell){ from, end - from, false };
            text[end] = '\0';
            from = end + 1;
        }
    }
    r->cells = cells;
    return 0;
}

/* --- lines within quotes -------------------------------------------------------------------- */

/* Uses the room of the row that is being put together. */
static bool is_row_alone(struct csv_row *r, const struct line *line, bool quotes_are_text)
{
    struct quotes q = { 0 };

    if (!quotes_are_text) {
        quotes_read(r, &q, line->text, line->bytes);
        if (q.state == CELL_QUOTED || q.state == CELL_BROKEN || q.quote_in_text)
            return false;
    }
    memcpy(r->text, line->text, line->bytes);
    return cells_cut(r, line->bytes, quotes_are_text) == 0 && r->is_row(r->context);
}

/* Would this line, which is inside a quote or ends one, be a row by itself? */
static bool is_row_inside(struct csv_row *r, const struct line *line, uint64_t number)
{
    struct line first;

    if (!r->is_row)
        return false;
    if (number > r->no_rows_until) {
        if (is_row_alone(r, line, false))
            return true;
        r->no_rows_until = number;
    }
    if (!memchr(line->text, '"', line->bytes) || !is_row_alone(r, line, true))
        return false;
    /* The end of a row whose first cell has lines looks like that, too: then its beginning does
     * not. What was looked at is still there, so no text moves. */
    return lines_look(&r->lines, 0, &first) == 1 && is_row_alone(r, &first, true);
}

/* Passes on an error of lines_look(), with its sentence if it has one. */
static int look_fail(struct csv_row *r, int rc)
{
    if (rc == -EILSEQ)
        snprintf(r->error, r->error_bytes_max, "%s", r->lines.refused);
    return rc;
}

/* The quote of the first line is open: finds the line in which the row ends. */
static int row_end_find(struct csv_row *r, struct quotes *q)
{
    size_t next = r->next;
    uint64_t count = 1;
    struct line line;

    while (q->state == CELL_QUOTED) {
        int rc = lines_look(&r->lines, next, &line);
        unsigned column = q->cells + 1;

        if (rc == 0 || rc == -EFBIG || (rc == 1 && !line.ended && !r->unended_last))
            return csv_row_fail(r, ", column %u: a quote without its end%s", column,
                                rc < 0 ? " in the longest row that there may be" : "");
        if (rc < 0)
            return look_fail(r, rc);
        if (is_row_inside(r, &line, r->line_number + count))
            return csv_row_fail(r,
                                ", column %u: a quote without its end (line %llu, inside it, is "
                                "a row by itself)",
                                column, (unsigned long long)(r->line_number + count));

        quotes_read(r, q, line.text, line.bytes);
        if (q->state == CELL_BROKEN || (r->columns && q->cells > r->columns))
            return csv_row_fail(r,
                                ", column %u: a quote without its end in this line, and none "
                                "that fits behind it",
                                column);
        next = line.next;
        count++;
    }
    r->next = next;
    r->line_count = count;
    return 0;
}

/* Puts the lines of the row together, with LF between them. Returns how many bytes. */
static size_t row_join(struct csv_row *r)
{
    size_t bytes = 0, from = 0;
    struct line line, first;

    for (uint64_t i = 0; i < r->line_count; i++, from = line.next) {
        int rc = lines_look(&r->lines, from, &line);

        assert(rc == 1 && bytes + line.bytes + 1 <= CSV_ROW_BYTES_MAX + 1);
        if (i > 0)
            r->text[bytes++] = '\n';
        memcpy(r->text + bytes, line.text, line.bytes);
        bytes += line.bytes;
        if (i > 0 && i + 1 == r->line_count && r->keeps_cr && !r->lines.cr_ends &&
            line.next - from == line.bytes + line.ended && lines_look(&r->lines, 0, &first) == 1) {
            bytes = from + line.bytes;
            assert(bytes <= CSV_ROW_BYTES_MAX);
            memcpy(r->text, first.text, bytes);
        }
    }
    return bytes;
}

/* --- rows ----------------------------------------------------------------------------------- */

static void previous_take(struct csv_row *r)
{
    if (r->line_count)
        lines_take(&r->lines, r->next, r->line_count);
    r->line_count = 0;
}

void csv_row_back(struct csv_row *r) { r->line_count = r->tickers_left = 0; }

bool csv_row_ready(struct csv_row *r)
{
    if (r->tickers_left > 0 && csv_wide_has_more(r))
        return true;
    previous_take(r);
    return lines_ready(&r->lines);
}

static int first_line_fail(struct csv_row *r, int rc)
{
    if (rc == -EFBIG) {
        lines_take_long(&r->lines);
        return csv_row_fail(r, ": longer than %u bytes", CSV_ROW_BYTES_MAX);
    }
    return look_fail(r, rc);
}

static bool line_is_blank(const struct csv_row *r, const struct line *line)
{
    size_t i = 0;

    while (i < line->bytes && (is_blank(r, line->text[i]) || line->text[i] == r->separator))
        i++;
    return i == line->bytes;
}

int csv_row_set(struct csv_row *r, const char *text)
{
    const size_t bytes = strnlen(text, CSV_ROW_BYTES_MAX);

    memcpy(r->text, text, bytes);
    return cells_cut(r, bytes, false);
}

static bool is_skipped(const struct lines *l, const struct line *line)
{
    return l->number <= l->in.title_lines || l->number == l->in.units_line ||
           (l->in.wide != NULL && l->number <= l->in.wide->last_line &&
            l->number != l->in.wide->names_line) ||
           (l->in.is_skipped != NULL && l->in.is_skipped(l->in.skip_arg, line->text, line->bytes));
}

/* Returns the decimals of a number like 12 or -12.5, or UINT_MAX for any other cell. */
static unsigned decimals_of(const char *text)
{
    const char *digits = text + (*text == '-'), *mark = digits + strspn(digits, DIGITS);
    const size_t decimals = *mark == '.' || *mark == ',' ? strspn(mark + 1, DIGITS) : 0;

    return mark > digits && mark[decimals + (decimals > 0)] == '\0' ? (unsigned)decimals : UINT_MAX;
}

static void sample_add(struct csv_row *r, const struct csv_cell *last)
{
    struct csv_sample *s = &r->sample;
    const unsigned decimals = decimals_of(r->text + last->at);

    if (r->later_rows == 0 || decimals == UINT_MAX)
        s->decimals_min = decimals;
    else if (s->decimals_min != UINT_MAX)
        s->decimals_min = MIN(s->decimals_min, decimals);
    s->has_padded_decimals |=
        decimals > 1 && decimals != UINT_MAX && r->text[last->at + last->bytes - 1] == '0';
    s->begins_with_word |= !isdigit((unsigned char)r->text[r->cell[0].at]);
    s->first_bytes_max = MAX(s->first_bytes_max, r->cell[0].bytes);
}

/* A number with decimals has all digits before its point, so a small one is short, but not cut.
 * Many programs also drop zeros at the end, and then write 5531.22 among numbers like 5478.2225. */
static bool has_usual_decimals(const struct csv_row *r, const char *text, unsigned missing_min)
{
    const unsigned decimals = decimals_of(text);
    const bool may_lack_zeros = !r->sample.has_padded_decimals && text[strlen(text) - 1] != '0';

    return decimals > 0 && decimals != UINT_MAX &&
           decimals + (may_lack_zeros ? MAX(missing_min, 3) : missing_min) > r->sample.decimals_min;
}

/* Many whole files lack their last line end, so only a row that is unlike all others counts as cut.
 * One character less is usual, as in the volume of a day that is not over. */
static void cut_judge(struct csv_row *r, bool is_ended)
{
    const struct csv_cell *last = &r->cell[r->cells - 1];
    const bool is_number = isdigit((unsigned char)r->text[last->at]);
    const unsigned missing_min = r->later_rows >= 10 ? 2 : is_number ? 3 : CSV_ROW_BYTES_MAX;

    r->first_line = r->first_line ?: r->line_number;
    if (r->cells == 1 || r->line_number == r->first_line)
        return;
    r->seems_cut = !is_ended && !last->quoted && last->bytes + missing_min <= r->last_bytes_min &&
                   strcmp(r->text + last->at, "0") != 0 &&
                   !(is_number && has_usual_decimals(r, r->text + last->at, missing_min));
    if (r->later_rows < ROWS_SAMPLED && is_ended)
        sample_add(r, last);
    r->last_bytes_min = r->later_rows > 0 ? MIN(r->last_bytes_min, last->bytes) : last->bytes;
    r->later_rows++;
}

static void end_separator_drop(struct csv_row *r)
{
    r->cells -= r->lines.in.has_end_separator && r->cells > 1 && r->cell[r->cells - 1].bytes == 0;
}

bool csv_row_cut(struct csv_row *r, const struct line *line)
{
    const bool has_quotes = memchr(line->text, '"', line->bytes) != NULL;
    struct quotes q = { 0 };

    if (has_quotes) {
        quotes_read(r, &q, line->text, line->bytes);
        memcpy(r->text, line->text, line->bytes);
    }
    if (q.state == CELL_QUOTED || q.state == CELL_BROKEN ||
        (has_quotes ? cells_cut(r, line->bytes, false) : line_cut(r, line)) < 0)
        return false;
    end_separator_drop(r);
    return true;
}

static int line_read(struct csv_row *r)
{
    struct quotes q = { 0 };
    struct line line;
    int rc;

    previous_take(r);
    while ((rc = lines_look(&r->lines, 0, &line)) > 0 && is_skipped(&r->lines, &line))
        lines_take(&r->lines, line.next, 1);
    r->line_number = r->lines.number;
    r->cells = 0;
    r->lines.record_bytes = 0;
    if (rc <= 0)
        return first_line_fail(r, rc);
    r->lines.record = line.text;
    r->lines.record_bytes = line.bytes;
    r->next = r->next_of_first = line.next;
    r->line_count = 1;
    r->is_unended = !line.ended;
    const bool has_quotes = memchr(line.text, '"', line.bytes) != NULL;

    if (has_quotes) {
        quotes_read(r, &q, line.text, line.bytes);
        if (q.state == CELL_BROKEN)
            return csv_row_fail(r, ", column %u: text behind a closing quote", q.cells + 1);
        rc = row_end_find(r, &q);
        r->lines.record = r->lines.text + r->lines.begin; /* it may have moved */
        if (rc < 0)
            return rc;
        r->lines.record_bytes = r->line_count > 1 ? r->next - 1 : line.bytes;
    }
    if (!line.ended && !r->unended_last && !line_is_blank(r, &line))
        return csv_row_fail(r, ": the input ends within this row, so its last value may have been "
                               "cut off; it was not taken");
    rc = has_quotes ? cells_cut(r, row_join(r), false) : line_cut(r, &line);
    if (rc < 0)
        return rc;
    end_separator_drop(r);
    cut_judge(r, line.ended);
    return 1;
}

int csv_row_read(struct csv_row *r)
{
    int rc;

    if (r->lines.in.wide == NULL)
        return line_read(r);
    while (!csv_wide_has_more(r)) {
        if ((rc = line_read(r)) <= 0 || (rc = csv_wide_begin(r)) < 0)
            return rc;
    }
    csv_wide_give(r);
    return 1;
}

bool csv_row_may_be_begun(const struct csv_row *r)
{
    const char *text = r->lines.record;
    const size_t bytes = r->lines.record_bytes, quotes = 2;

    if (!r->is_unended || bytes == 0 || r->later_rows == 0)
        return r->is_unended;
    if (!r->sample.begins_with_word)
        return isdigit((unsigned char)text[*text == '"' && bytes > 1]) &&
               bytes <= r->sample.first_bytes_max + quotes;
    /* A later symbol may be longer than those of the sample, but hardly twice as long. */
    return memchr(text, r->separator, bytes) != NULL ||
           bytes <= 2 * r->sample.first_bytes_max + quotes;
}

bool csv_row_first_only(struct csv_row *r)
{
    size_t from = r->next_of_first;
    struct line line;

    for (uint64_t i = 1; i < r->line_count && r->is_row; i++, from = line.next) {
        if (lines_look(&r->lines, from, &line) == 1 && is_row_alone(r, &line, true)) {
            r->next = r->next_of_first;
            r->line_count = 1;
            return true;
        }
    }
    return false;
}
