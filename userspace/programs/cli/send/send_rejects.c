/*
 * send_rejects.c - writes the rows that were left out, one JSON object a line:
 *
 *   {"file":"day.csv","line":7,"reason":"ID_CONFLICT","row":"AAPL,187.5,..."}
 *
 * A node's refusal comes after the reader has gone on, so each batch in flight has a copy of its
 * rows.
 *
 * Thread:  the main one and the client's; a line is written under the stream's lock.
 */
#include "cli/send/send.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/private_file.h"
#include "base/text.h"
#include "cli/common/cli.h"

struct send_rows {
    char *text; /* the file's name, and then the rows; stored after row[] */
    struct {
        uint64_t line;
        size_t at, end; /* in text */
    } row[];
};

static bool has_rejects(const char *path)
{
    FILE *in = fopen(path, "re");
    int end = 0;

    if (in == NULL)
        return false;
    if (fscanf(in, "{\"file\":\"%*[^\"]\",\"line\":%*[0-9],\"reason\":%n", &end) < 0)
        end = 0;
    fclose(in);
    return end > 0;
}

FILE *send_rejects_open(const struct send_options *o)
{
    struct stat out, in;
    FILE *file;

    for (unsigned i = 0; stat(o->rejects, &out) == 0 && S_ISREG(out.st_mode) && i < o->files_n;
         i++) {
        if ((strcmp(o->files[i], "-") == 0 ? fstat(0, &in) : stat(o->files[i], &in)) == 0 &&
            in.st_dev == out.st_dev && in.st_ino == out.st_ino) {
            send_error(SEND_USAGE, "--rejects %s would overwrite a file that is to be sent",
                       o->rejects);
            return NULL;
        }
    }
    /* With its name forgotten, the option takes the first of the files. */
    if (stat(o->rejects, &out) == 0 && S_ISREG(out.st_mode) && out.st_size > 0 &&
        !has_rejects(o->rejects)) {
        send_error(SEND_USAGE, "--rejects %s would overwrite a file that has no rejects",
                   o->rejects);
        return NULL;
    }
    file = private_fopen(o->rejects, "w");
    if (file == NULL)
        send_error(SEND_USAGE, "%s: %s", o->rejects, strerror(errno));
    return file;
}

/* A byte that is not UTF-8 is written as the character of Latin-1. A spreadsheet would cut the line
 * at its separators, so a sign that begins a formula is escaped after them. */
static void member_print(FILE *out, const char *name, const char *text, size_t bytes)
{
    bool begins_cell = false;

    fprintf(out, "%s\"", name);
    for (size_t i = 0, n; i < bytes; i += n) {
        char escaped[6 * 4 + 2] = "";

        n = utf8_bytes(text + i, bytes - i);
        if (n > 0 && !(begins_cell && memchr("=+-@", text[i], 4) != NULL))
            fwrite(escaped + 1, 1, text_json_put(escaped, text + i, n) - 2, out);
        else
            fprintf(out, "\\u%04x", (uint8_t)text[i]);
        n += n == 0;
        begins_cell = text[i] == ',' || text[i] == ';' || (begins_cell && text[i] == ' ');
    }
    fputc('"', out);
}

void send_reject(FILE *out, const char *file, uint64_t line, const char *reason, const char *detail,
                 const char *row, size_t bytes)
{
    flockfile(out);
    member_print(out, "{\"file\":", file, strlen(file));
    fprintf(out, ",\"line\":%" PRIu64, line);
    member_print(out, ",\"reason\":", reason, strlen(reason));
    if (detail != NULL)
        member_print(out, ",\"detail\":", detail, strlen(detail));
    member_print(out, ",\"row\":", row, bytes);
    fputs("}\n", out);
    funlockfile(out);
}

static struct send_rows *rows_new(size_t n, size_t text_bytes)
{
    struct send_rows *rows = cli_alloc(sizeof *rows + n * sizeof *rows->row + text_bytes);

    rows->text = (char *)(rows->row + n);
    return rows;
}

void send_rows_add(struct send_batch *batch, const struct send_events *e)
{
    const struct lines *l = send_events_lines(e);
    const struct wire row =
        e->reversal.is_on ? e->reversal.row : wire_init(l->record, l->record_bytes);

    if (batch->rows == NULL)
        batch->rows = rows_new(SEND_BATCH_EVENTS_MAX, 4 * CSV_ROW_BYTES_MAX);
    const size_t i = batch->n - 1, at = i == 0 ? strlen(e->name) + 1 : batch->rows->row[i - 1].end;
    /* One object may hold thousands of events. */
    const size_t bytes = at + wire_left(&row) <= 4 * CSV_ROW_BYTES_MAX ? wire_left(&row) : 0;

    if (i == 0)
        strcpy(batch->rows->text, e->name);
    if (bytes > 0)
        memcpy(batch->rows->text + at, row.at, bytes);
    batch->rows->row[i].line = e->place;
    batch->rows->row[i].at = at;
    batch->rows->row[i].end = at + bytes;
}

struct send_rows *send_rows_copy(const struct send_batch *batch, size_t from, size_t n)
{
    struct send_rows *copy;

    if (batch->rows == NULL || n == 0)
        return NULL;
    const size_t text_bytes = batch->rows->row[from + n - 1].end;

    copy = rows_new(n, text_bytes);
    memcpy(copy->row, batch->rows->row + from, n * sizeof *copy->row);
    memcpy(copy->text, batch->rows->text, text_bytes);
    return copy;
}

void send_rows_reject(FILE *out, const struct send_rows *rows, size_t i, const char *reason,
                      const char *detail)
{
    send_reject(out, rows->text, rows->row[i].line, reason, detail, rows->text + rows->row[i].at,
                rows->row[i].end - rows->row[i].at);
}
