/*
 * parquet_queue.c - swaps a full batch for a slot's empty one, and writes the slots in their order.
 */
#include "table/parquet/parquet_queue.h"

#include <errno.h>

#include "base/job/pool.h"

struct slot {
    struct column_batch batch;
    struct parquet_group *group;
    int result;
};

struct parquet_queue {
    struct parquet *file;
    struct pool_queue pool;
    struct slot slot[PARQUET_QUEUE_SLOTS];
};

static void encode(void *arg, unsigned slot)
{
    struct slot *s = &((struct parquet_queue *)arg)->slot[slot];

    s->result = parquet_encode(&s->group, &s->batch);
}

int parquet_queue_open(struct parquet_queue **ret, struct parquet *file,
                       const struct column_schema *schema)
{
    struct parquet_queue *q = calloc(1, sizeof *q);
    int e = 0;

    if (q == NULL)
        return -ENOMEM;
    q->file = file;
    pool_queue_init(&q->pool, PARQUET_QUEUE_SLOTS, encode, q);
    for (unsigned i = 0; e == 0 && i < q->pool.slots; i++)
        e = column_batch_init(&q->slot[i].batch, schema);
    if (e < 0)
        parquet_queue_close(q);
    else
        *ret = q;
    return e;
}

void parquet_queue_close(struct parquet_queue *q)
{
    if (q == NULL)
        return;
    pool_cancel(&q->pool);
    for (unsigned i = 0; i < PARQUET_QUEUE_SLOTS; i++) {
        column_batch_fini(&q->slot[i].batch);
        parquet_group_close(q->slot[i].group);
    }
    free(q);
}

static int write_oldest(struct parquet_queue *q)
{
    struct slot *s = &q->slot[pool_take(&q->pool)];

    return s->result ?: parquet_write_encoded(q->file, &s->batch, s->group);
}

int parquet_queue_add(struct parquet_queue *q, struct column_batch *b)
{
    const int e = pool_is_full(&q->pool) ? write_oldest(q) : 0;

    if (e < 0)
        return e;
    struct column_batch *empty = &q->slot[pool_slot(&q->pool)].batch;

    assert(b->rows > 0 && empty->rows == 0 && b->schema.columns == empty->schema.columns);
    for (unsigned i = 0; i < b->schema.columns; i++) {
        const struct column_vector full = b->vector[i];

        b->vector[i] = empty->vector[i];
        empty->vector[i] = full;
    }
    empty->rows = b->rows;
    b->rows = 0;
    pool_give(&q->pool);
    return 0;
}

int parquet_queue_flush(struct parquet_queue *q)
{
    int e = 0;

    while (e == 0 && q->pool.tasks > 0)
        e = write_oldest(q);
    return e;
}
