/*
 * csv_pieces.c - see csv_pieces.h. The pieces form a ring. A piece belongs to its thread from its
 * start until the reader has joined it, and so needs no lock.
 */
#include "import/csv/csv_pieces.h"

#include <errno.h>

#include "base/thread/thread.h"

#define EVENT_BYTES_MAX 16384u /* longer ones are left to the reader */
#define RESULTS_MAX     (4 * CSV_ROW_BYTES_MAX / sizeof(struct csv_result))
#define FORM_KEPT_AT    offsetof(struct form, text_ids) /* the settings that form_reset() keeps */

struct piece {
    struct thread thread;
    uint64_t from;                 /* the place of its text in the input */
    size_t bytes;                  /* of its text */
    const struct csv_result *next; /* the first one that the reader has not passed */
    struct csv_values values;      /* the reader's, when the piece began */
    /* A copy of the reader. It shares the options, names and time zone, which no row changes. */
    struct read_csv csv;
    struct form form;
    bool has_asked_for_type; /* in this line; only the reader may ask the server */
    char text[CSV_ROW_BYTES_MAX], row_text[CSV_TEXT_BYTES], id_text[ROW_ID_TEXT_BYTES];
    struct csv_result results[RESULTS_MAX];
};

struct csv_pieces {
    uint64_t begun, done; /* how many pieces were started, and how many the reader has left */
    uint64_t next_from;
    unsigned n;
    struct piece piece[];
};

static int on_type(void *piece, const char *name)
{
    ((struct piece *)piece)->has_asked_for_type = true;
    return -ENOENT;
}

/* Returns false if the line is left to the reader. */
static bool line_parse(struct piece *p, struct line line, struct csv_result *ret)
{
    struct read_csv *r = &p->csv;
    sluice_v1_Event *e = &p->form.event;
    uint64_t digest = 0;

    while (line.bytes > 0 && line.text[line.bytes - 1] == '\r')
        line.bytes--;
    p->has_asked_for_type = false;
    if (!csv_row_cut(&r->row, &line) || !read_csv_is_wanted(r) || read_csv_row_take(r) != 0 ||
        p->has_asked_for_type || !csv_values_agree(&r->values, &p->values))
        return false;
    if (r->options.row_ids && e->id.size == 0)
        digest = row_id_set(e, r->options.volume_column == 0, 0, p->id_text);
    if (e->source[0] == '\0' && r->source != NULL)
        strcpy(e->source, r->source);
    if (e->source[0] == '\0' || e->timestamp_ns == 0 || e->id.size == 0 || p->form.scaled)
        return false;
    const ssize_t bytes = form_encode(&p->form, (uint8_t *)(ret + 1), EVENT_BYTES_MAX);

    *ret = (struct csv_result){ (uint32_t)(line.text - p->text), (uint32_t)bytes, digest,
                                e->timestamp_ns, r->values.notices };
    return bytes > 0;
}

static void piece_parse(void *piece)
{
    struct piece *p = piece;
    const char *at = p->text, *const stop = at + p->bytes, *end;
    struct csv_result *r = p->results, *const last =
                                           r + RESULTS_MAX - 2 * EVENT_BYTES_MAX / sizeof *r;

    for (; r < last && (end = memchr(at, '\n', (size_t)(stop - at))) != NULL; at = end + 1) {
        if (line_parse(p, (struct line){ .text = at, .bytes = (size_t)(end - at) }, r))
            r += csv_result_next(r) - r;
    }
    *r = (struct csv_result){ .at = UINT32_MAX };
}

/* Returns false at the end of the input, or if no thread starts. */
static bool piece_start(struct piece *p, struct read_csv *r)
{
    struct lines *l = &r->row.lines;
    const size_t ahead = (size_t)(MAX(r->pieces->next_from, lines_place(l)) - lines_place(l));
    const size_t bytes = lines_read_ahead(l, ahead + r->piece_bytes) - ahead;
    const char *text = l->text + l->begin + ahead, *line_end = memrchr(text, '\n', bytes);

    assert(bytes <= sizeof p->text);
    p->from = lines_place(l) + ahead;
    p->bytes = line_end != NULL ? (size_t)(line_end + 1 - text) : bytes;
    p->next = p->results;
    r->pieces->next_from = p->from + p->bytes;
    memcpy(p->text, text, p->bytes);
    memcpy(&p->values, &r->values, sizeof p->values);
    memcpy(&p->csv, r, sizeof p->csv);
    p->csv.row.text = p->row_text;
    p->csv.row.error = p->csv.error;
    p->csv.form = &p->form;
    memcpy((char *)&p->form + FORM_KEPT_AT, (const char *)r->form + FORM_KEPT_AT,
           offsetof(struct form, extra_text) - FORM_KEPT_AT);
    p->form.type_of = on_type;
    p->form.type_arg = p;
    return bytes > 0 && thread_start(&p->thread, "sluice-parse", piece_parse, p) == 0;
}

/* A short table gets no threads. Neither does a wide one, whose lines have several rows, nor one in
 * which the volume's column depends on the row before. */
void csv_pieces_feed(struct read_csv *r)
{
    const struct lines *l = &r->row.lines;

    if (r->pieces == NULL && r->threads > 0 && lines_place(l) >= r->piece_bytes && !l->cr_ends &&
        l->in.wide == NULL && r->options.turnover_column == 0) {
        const unsigned n = MIN(r->threads, CSV_THREADS_MAX) + 1; /* the reader has one */

        r->pieces = calloc(1, sizeof *r->pieces + n * sizeof(struct piece));
        if (r->pieces != NULL)
            r->pieces->n = n;
    }
    for (struct csv_pieces *p = r->pieces;
         p != NULL && r->threads > 0 && p->begun - p->done < p->n;) {
        if (piece_start(&p->piece[p->begun % p->n], r))
            p->begun++;
        else
            r->threads = 0;
    }
}

const struct csv_result *csv_pieces_find(const struct read_csv *r)
{
    const uint64_t place = lines_place(&r->row.lines);

    for (struct csv_pieces *all = r->pieces; all != NULL && all->done < all->begun; all->done++) {
        struct piece *p = &all->piece[all->done % all->n];

        thread_join(&p->thread);
        if (place >= p->from + p->bytes)
            continue;
        while (p->from + p->next->at < place)
            p->next = csv_result_next(p->next);
        const bool is_row = p->from + p->next->at == place && r->row.line_count == 1;

        return is_row && r->row.cells == r->cells_before && csv_values_agree(&r->values, &p->values)
                   ? p->next
                   : NULL;
    }
    return NULL;
}

void csv_pieces_close(struct csv_pieces *all)
{
    for (unsigned i = 0; all != NULL && i < all->n; i++)
        thread_join(&all->piece[i].thread);
    free(all);
}
