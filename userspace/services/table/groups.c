/*
 * groups.c - see groups.h. A group is planned by the bytes of its events. If their columns fill it
 * earlier, the groups behind it are dropped, and made one at a time until one ends as planned.
 */
#include "table/groups.h"

#include <sys/param.h>

#include "base/job/job.h"
#include "base/job/pool.h"
#include "table/columns/event_batch.h"
#include "table/columns/schema_columns.h"

#define GROUPS_MAX    4u
#define PLANNED_ROWS  (64u << 10)               /* one page of each column */
#define PLANNED_BYTES (PARQUET_GROUP_BYTES / 4) /* the levels of a book grow that much */
#define PREFETCH_ROWS 8u
#define MEASURE_ROWS  256u /* between two looks at the size of a row group */

struct row_place {
    const struct series *series;
    uint32_t row; /* below series->rows */
};

struct group {
    struct row_place at;       /* its first row, and when it is made, the one after its last */
    uint32_t rows;             /* as planned */
    const struct series *file; /* the batch has had only rows of this one's file */
    struct file_columns columns;
    struct event_batch *batch;
    struct parquet_group *encoded;
    int failed;
};

struct type_names {
    char name[SETTINGS_TYPES][SETTINGS_NAME_BYTES];
};

struct groups {
    const struct sorted_row *order;
    const struct series *end;
    struct table_shape shape;
    const struct schemas *schemas;
    struct type_names names;
    struct row_place written, given;
    struct pool_queue queue;
    struct group slot[GROUPS_MAX];
};

/* The owner's type_name_fn answers only in the owner's thread. */
static thread_local const struct type_names *names_of_task;

static const char *type_name(unsigned type)
{
    const char *name = type < SETTINGS_TYPES ? names_of_task->name[type] : "";

    return name[0] != '\0' ? name : NULL;
}

int file_columns_init(struct file_columns *c, struct table_shape shape, const struct schema *schema)
{
    event_columns_of_table(&c->all, shape);
    c->of_schema = schema != NULL ? schema_column_make(schema->field, COLUMN_FOR_TABLE) : NULL;
    if (c->of_schema == NULL)
        return schema != NULL ? -ENOMEM : 0;
    c->all.column[c->all.columns++] = event_column(EVENT_COLUMN_SCHEMA_ERROR);
    c->all.column[c->all.columns++] = c->of_schema;
    return 0;
}

static void advance(struct row_place *at, uint32_t rows)
{
    if ((at->row += rows) == at->series->rows)
        *at = (struct row_place){ at->series + 1, 0 };
}

static int add_rows(const struct groups *all, struct group *g)
{
    struct column_batch *b = event_batch_rows(g->batch);
    bool measures;
    int e;

    column_batch_clear(b);
    do {
        const uint32_t left = g->at.series->rows - g->at.row;
        const struct sorted_row *row = all->order + g->at.series->end - left;
        const struct row *r = row->row;

        for (size_t at = 0; at < 256 && PREFETCH_ROWS < left; at += 64)
            __builtin_prefetch((const uint8_t *)row[PREFETCH_ROWS].row + at);
        e = event_batch_add_written(g->batch, r->bytes, r->event_bytes, r->enrichment_bytes,
                                    type_name);
        advance(&g->at, 1);
        measures = b->rows % MEASURE_ROWS == 0 ||
                   (g->columns.of_schema != NULL && event_batch_has_grown(g->batch));
    } while (e >= 0 && b->rows < g->rows &&
             (!measures || column_batch_bytes(b) < PARQUET_GROUP_BYTES));
    return e < 0 ? e : parquet_encode(&g->encoded, b);
}

static void close_batch(struct group *g)
{
    event_batch_close(g->batch);
    g->batch = NULL;
    free(g->columns.of_schema);
}

static void make_group(void *arg, unsigned slot)
{
    struct groups *all = arg;
    struct group *g = &all->slot[slot];

    names_of_task = &all->names;
    if (g->batch == NULL || g->failed < 0 || !series_share_file(g->file, g->at.series)) {
        close_batch(g);
        g->file = g->at.series;
        g->failed = file_columns_init(&g->columns, all->shape, all->schemas->of[g->file->type])
                        ?: event_batch_open(&g->batch, &g->columns.all, true);
        if (g->failed == 0 && g->file->piece != DATA_MAIN)
            event_batch_rename_type(g->batch, g->file->type, data_piece_name(g->file->piece));
    }
    g->failed = g->failed ?: add_rows(all, g);
}

static bool is_in_file(const struct groups *all, struct row_place at, const struct series *file)
{
    return at.series < all->end && series_share_file(at.series, file);
}

static void give_group(struct groups *all)
{
    struct group *g = &all->slot[pool_slot(&all->queue)];

    g->at = all->given;
    g->rows = 0;
    for (uint64_t bytes = 0; g->rows < PLANNED_ROWS && bytes < PLANNED_BYTES &&
                             is_in_file(all, all->given, g->at.series);) {
        const struct series *s = all->given.series;
        const uint64_t each = s->row_bytes / s->rows;
        const uint32_t room =
            (uint32_t)MIN(PLANNED_ROWS - g->rows, (PLANNED_BYTES - bytes) / each + 1);
        const uint32_t n = MIN(s->rows - all->given.row, room);

        bytes += n * each;
        g->rows += n;
        advance(&all->given, n);
    }
    pool_give(&all->queue);
}

void groups_close(struct groups *all)
{
    if (all == NULL)
        return;
    pool_cancel(&all->queue);
    for (unsigned i = 0; i < GROUPS_MAX; i++) {
        close_batch(&all->slot[i]);
        parquet_group_close(all->slot[i].encoded);
    }
    free(all);
}

/* Keeps the groups that are under way if they are the ones that would be made now. */
static struct groups *groups_of(struct sorter *s, const struct file_style *style)
{
    const type_name_fn name_of = style->names;
    const struct row_place first = { &s->series[s->next], 0 };
    struct groups *all = s->groups;
    struct type_names names = { 0 };

    for (unsigned type = 0; name_of != NULL && type < SETTINGS_TYPES; type++)
        snprintf(names.name[type], sizeof *names.name, "%s", name_of(type) ?: "");
    if (all != NULL && all->written.series == first.series &&
        table_shape_is_same(all->shape, style->shape) && all->schemas == style->schemas &&
        memcmp(&all->names, &names, sizeof names) == 0)
        return all;
    groups_close(all);
    if ((all = s->groups = malloc(sizeof *all)) == NULL)
        return NULL;
    *all = (struct groups){ s->order, s->series + s->series_n, style->shape, style->schemas, names,
                            first,    .given = first };
    pool_queue_init(&all->queue, GROUPS_MAX, make_group, all);
    return all;
}

int groups_write_file(struct sorter *s, const struct file_style *style, struct parquet *p,
                      struct sorter_file *f)
{
    struct groups *all = groups_of(s, style);
    bool was_short = false;
    int e = all != NULL ? 0 : -ENOMEM;

    while (e == 0 && is_in_file(all, all->written, &s->series[s->next])) {
        const struct group *g;

        while (all->given.series < all->end &&
               all->queue.tasks < (was_short ? 1 : all->queue.slots))
            give_group(all);
        g = &all->slot[pool_take(&all->queue)];
        if ((e = g->failed) < 0)
            break;
        assert(series_share_file(g->file, &s->series[s->next]));
        job_beat();
        all->written = g->at;
        was_short = event_batch_rows(g->batch)->rows < g->rows;
        if (was_short) {
            pool_cancel(&all->queue);
            all->given = g->at;
        }
        f->decimals_needed = MAX(f->decimals_needed, event_batch_decimals_needed(g->batch));
        f->facts.has_unread |= event_batch_misfits(g->batch) + event_batch_unknowns(g->batch) > 0;
        e = parquet_write_encoded(p, event_batch_rows(g->batch), g->encoded);
    }
    if (e < 0 || all->queue.tasks == 0) {
        groups_close(all);
        s->groups = NULL;
    }
    return e;
}
