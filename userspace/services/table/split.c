/*
 * split.c - makes a second sorter, whose series point to the rows of the first one.
 */
#include "table/split.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/job/job.h"
#include "event/event_private.h"
#include "table/groups.h"

enum fate { FATE_STANDS, FATE_AMENDS, FATE_CANCELLED, FATE_CORRECTED, FATE_EXPIRED };

struct splitting {
    struct split *split;
    struct changes *changes;
    const struct expiry *expiry;
    const struct series *series, *end; /* of the file */
    const struct sorted_row *order;    /* of the sorter */
    size_t rows;
    uint8_t *fate; /* for each row of the file, series by series */
};

void split_fini(struct split *p)
{
    sorter_clear(&p->pieces);
    for (size_t i = 0; i < p->corrected_n; i++)
        free(p->corrected[i]);
    free(p->corrected);
    *p = (struct split){ 0 };
}

/* A row keeps its place in the log only in its enrichment. */
static void read_row(struct event_out *ret, const struct row *r)
{
    const uint8_t *enrichment = r->bytes + r->event_bytes;
    const struct wire added =
        wire_find(wire_init(enrichment, r->enrichment_bytes), sluice_v1_Event_enrichment_tag);
    struct event_field field[EVENT_ENRICHMENT_FIELDS];
    const struct event_field *id = &field[sluice_v1_Enrichment_ingestion_id_tag];
    char text[POSITION_TEXT_BYTES];
    struct ingestion_id at;
    bool is_read = event_fields_read(field, EVENT_ENRICHMENT_FIELDS, added.at, wire_left(&added));

    assert(is_read && id->data != NULL && id->number < sizeof text);
    *(char *)mempcpy(text, id->data, id->number) = '\0';
    is_read = ingestion_id_parse(&at, text) == 0;
    assert(is_read);
    *ret = (struct event_out){ .event = r->bytes,
                               .time_ns = r->time_ns,
                               .epoch = at.epoch,
                               .index = at.index,
                               .record_ns = field[sluice_v1_Enrichment_record_time_ns_tag].number,
                               .slot = at.slot,
                               .event_bytes = r->event_bytes,
                               .enrichment_bytes = r->enrichment_bytes };
    memcpy(ret->enrichment, enrichment, r->enrichment_bytes);
}

static int add_corrected(struct splitting *x, const struct event_out *trade, const struct change *c)
{
    struct split *p = x->split;
    struct event_out corrected;
    struct row *r;
    const int e = amendments_correct(x->changes, c, trade, &corrected);

    if (e < 0)
        return e;
    assert(corrected.event_bytes <= UINT16_MAX);
    if (!ALLOC_GROW(p->corrected, p->corrected_room, p->corrected_n + 1) ||
        (r = malloc(sizeof *r + event_out_bytes(&corrected) + COLUMN_SLACK_BYTES)) == NULL)
        return -ENOMEM;
    *r = (struct row){ .time_ns = trade->time_ns,
                       .event_bytes = (uint16_t)corrected.event_bytes,
                       .enrichment_bytes = (uint16_t)corrected.enrichment_bytes };
    event_out_write(&corrected, r->bytes);
    p->corrected[p->corrected_n++] = r;
    return 0;
}

/* Returns an enum fate, or an error. */
static int judge(struct splitting *x, const struct row *r)
{
    const struct change *change;
    struct event_out event;

    read_row(&event, r);
    if (!expiry_sees(x->expiry, event.index, event.record_ns, x->series->type)) {
        removed_note(&x->split->removed, x->expiry, x->series->type, event.index, event.record_ns);
        return FATE_EXPIRED;
    }
    if (r->amends)
        return FATE_AMENDS;
    if ((change = amendments_change(x->changes, &event)) == NULL)
        return FATE_STANDS;
    if (change->is_cancelled)
        return FATE_CANCELLED;
    return add_corrected(x, &event, change) ?: FATE_CORRECTED;
}

/* Returns the row that the piece has for r, or NULL. */
static const struct row *row_in(const struct splitting *x, enum data_piece piece,
                                const struct row *r, enum fate fate, size_t *next_corrected)
{
    if (piece == DATA_MAIN && fate == FATE_CORRECTED)
        return x->split->corrected[(*next_corrected)++];
    if (piece == DATA_AMENDED)
        return fate == FATE_CANCELLED || fate == FATE_CORRECTED ? r : NULL;
    return fate == (piece == DATA_MAIN ? FATE_STANDS : FATE_AMENDS) ? r : NULL;
}

static void add_piece(const struct splitting *x, enum data_piece piece)
{
    struct sorter *to = &x->split->pieces;
    size_t i = 0, next_corrected = 0;

    for (const struct series *from = x->series; from < x->end; from++) {
        struct series series = *from;

        series.piece = (uint8_t)piece;
        series.rows = 0;
        series.row_bytes = 0;
        for (uint32_t at = from->end - from->rows; at < from->end; at++) {
            const struct row *r = row_in(x, piece, x->order[at].row, x->fate[i++], &next_corrected);

            if (r == NULL)
                continue;
            to->order[to->rows++] = (struct sorted_row){ r->time_ns, r };
            series.rows++;
            series.row_bytes += row_bytes(r);
        }
        series.end = (uint32_t)to->rows;
        if (series.rows > 0)
            to->series[to->series_n++] = series;
    }
}

static int divide(struct splitting *x)
{
    struct sorter *to = &x->split->pieces;
    size_t i = 0;

    for (const struct series *from = x->series; from < x->end; from++) {
        for (uint32_t at = from->end - from->rows; at < from->end; at++) {
            const int fate = judge(x, x->order[at].row);

            if (fate < 0)
                return fate;
            x->fate[i++] = (uint8_t)fate;
        }
        job_beat();
    }
    assert(i == x->rows);
    to->order = alloc_large((x->rows + x->split->corrected_n) * sizeof *to->order);
    to->series = calloc((size_t)(x->end - x->series), DATA_PIECES * sizeof *to->series);
    if (to->order == NULL || to->series == NULL)
        return -ENOMEM;
    for (enum data_piece piece = 0; piece < DATA_PIECES; piece++)
        add_piece(x, piece);
    return 0;
}

int split_begin(struct split *p, const struct sorter *s, struct changes *changes,
                const struct expiry *expiry)
{
    struct sorter_file file;
    struct splitting x = { .split = p, .changes = changes, .expiry = expiry };
    int e;

    sorter_describe(s, &file);
    assert(p->pieces.rows == 0);
    x.series = &s->series[s->next];
    x.end = &s->series[file.series_end];
    x.order = s->order;
    x.rows = file.facts.rows;
    x.fate = malloc(x.rows);
    e = x.fate != NULL ? divide(&x) : -ENOMEM;
    free(x.fate);
    if (e < 0)
        split_fini(p);
    return e;
}
