/*
 * bench_mapping.c - the processor time in which a ready format makes protobuf of one record.
 *
 *   mapping_ns_NAME  for a row that is split into cells already, or for the text of an object.
 *                    Each record has a later time than the one before it, as in a file.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "import/mapping/mapping_rows.h"
#include "import/mapping/mapping_set.h"
#include "tests/lib/median.h"

#define COUNTER "0000000" /* the first such digits of a record count up */

static const struct sample {
    const char *format, *file, *text;
} samples[] = {
    { "binance-trades", "ETHUSDT-trades-2025-03.csv",
      "2235346513,2683.81000000,0.02920000,78.36725200,174104641" COUNTER ",True,True\n" },
    { "binance-klines", "ETHUSDT-1s-2025-03.csv",
      "174104641" COUNTER ",2683.81000000,2684.10000000,2683.02000000,2683.95000000,31.43950000,"
      "1741046410999999,84381.1,42,12.1,32475.2,0\n" },
    { "tardis-quotes", NULL,
      "exchange,symbol,timestamp,local_timestamp,ask_amount,ask_price,bid_price,bid_amount\n"
      "deribit,ETH-PERPETUAL,174104641" COUNTER ",1741046410307160,5120,2683.85,2683.8,71\n" },
    { "tardis-book-changes", NULL,
      "exchange,symbol,timestamp,local_timestamp,is_snapshot,side,price,amount\n"
      "deribit,ETH-PERPETUAL,1741046410307160,174104641" COUNTER ",false,bid,2683.8,71\n" },
    { "lobster", "AAA_2025-03-04_34200000_57600000_message_5.csv",
      "34200.01" COUNTER ",4,16113575,18,5853300,1\n" },
    { "binance-stream", NULL,
      "{\"e\":\"trade\",\"E\":1741046411002,\"s\":\"ETHUSDT\",\"t\":2235346513,\"p\":\"2683.81\","
      "\"q\":\"0.0292\",\"T\":174104" COUNTER ",\"m\":true,\"M\":true}" },
};

struct run {
    struct mapper *mapper;
    struct mapping_rows rows;
    bool is_table;
    char text[512], *counter;
    size_t bytes;
};

static int event_take(void *arg, const struct mapped *r)
{
    if (r->kind != MAPPED_EVENT) {
        fprintf(stderr, "%s\n", r->why);
        exit(1);
    }
    return 0;
}

static void map_one(void *arg)
{
    struct run *r = arg;

    for (char *digit = r->counter + strlen(COUNTER) - 1; ++*digit > '9'; digit--)
        *digit = '0';
    if (r->is_table)
        mapper_row(r->mapper, &r->rows.row, 1);
    else
        mapper_object(r->mapper, r->text, r->bytes, NULL, 1);
}

static void measure(struct run *r, const struct mapping *m, const struct sample *s)
{
    const struct mapping_context context = { "bench", .file = s->file, .take = event_take };
    struct mapping_fault fault;
    FILE *in = fmemopen(strcpy(r->text, s->text), strlen(s->text), "r");

    r->bytes = strlen(r->text);
    r->is_table = mapping_is_for_csv(m);
    if (in == NULL || mapper_begin(r->mapper, m, &context, &fault) < 0 ||
        mapping_rows_open(&r->rows, r->mapper, m, &(struct input){ .file = in }) < 0 ||
        (r->is_table && mapping_rows_next(&r->rows) <= 0))
        abort();
    r->counter =
        memmem(r->is_table ? r->rows.row.text : r->text, r->bytes, COUNTER, strlen(COUNTER));
    printf("bench mapping_ns_");
    for (const char *at = s->format; *at != '\0'; at++)
        putchar(*at == '-' ? '_' : *at);
    printf(" %.0f ns\n", median_call_ns(map_one, r, 20000));
    mapping_rows_close(&r->rows);
    fclose(in);
}

int main(void)
{
    static struct run run;
    struct mapping_set *ready = mapping_set_make("", 0);

    if (ready == NULL || mapper_open(&run.mapper) < 0)
        return 1;
    for (size_t i = 0; i < sizeof samples / sizeof samples[0]; i++)
        measure(&run, mapping_set_find(ready, samples[i].format)->mapping, &samples[i]);
    mapper_close(run.mapper);
    mapping_set_release(ready);
    return 0;
}
