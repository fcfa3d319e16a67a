/*
 * ticks.c - reads or generates ticks, and encodes them.
 */
#include "tests/lib/ticks.h"

#include <assert.h>
#include <inttypes.h>
#include <math.h>

#include "base/alloc.h"
#include "import/csv/read_csv.h"
#include "tests/lib/sample.h"

static void add(struct ticks *t, const struct form *f)
{
    static uint8_t event[UINT16_MAX];
    const struct byte_sink to = byte_sink_memory(&t->all);
    ssize_t bytes = form_encode(f, event, sizeof event);
    bool ok = bytes > 0 && to.write(to.arg, event, (size_t)bytes, t->all.bytes) == 0 &&
              ALLOC_GROW(t->end, t->room, t->n + 1);

    assert(ok);
    t->end[t->n++] = t->all.bytes;
}

static void read_table(struct ticks *ret, FILE *in)
{
    static struct read_csv r;
    static struct form f;
    int e = read_csv_init(&r, &(struct input){ .file = in }, NULL);

    *ret = (struct ticks){ 0 };
    while (e >= 0 && (e = read_csv_next(&r, &f)) == 1)
        add(ret, &f);
    if (e < 0) {
        fprintf(stderr, "ticks: %s\n", r.error);
        exit(1);
    }
    read_csv_fini(&r);
}

void ticks_read(struct ticks *ret)
{
    FILE *in = getenv("SLUICE_TICKS") != NULL ? popen("zstd -dcf -- \"$SLUICE_TICKS\"", "r") : NULL;

    *ret = (struct ticks){ 0 };
    if (in == NULL)
        return;
    read_table(ret, in);
    if (pclose(in) != 0)
        exit(1);
}

void ticks_generate(struct ticks *ret, size_t n, uint64_t step_ns)
{
    struct sample_random luck = { 1 };
    uint64_t time_ns = SAMPLE_TIME_NS;
    double price[TICKS_SYMBOLS];
    FILE *f = tmpfile();

    assert(f != NULL);
    for (unsigned s = 0; s < TICKS_SYMBOLS; s++)
        price[s] = (double)(2000 + sample_below(&luck, 40000)) / 100;
    fputs("type,source,id,timestamp,symbol,sequence,price,size,venue,bid_price,bid_size,ask_price,"
          "ask_size\n",
          f);
    for (size_t i = 1; i <= n; i++) {
        unsigned s =
            (unsigned)pow(TICKS_SYMBOLS + 1, (double)sample_below(&luck, 1 << 20) / 0x1p20) - 1;
        unsigned size = 100 * (1 + (unsigned)sample_below(&luck, 9));
        bool is_trade = sample_below(&luck, 4) == 0;

        time_ns += sample_below(&luck, 2 * step_ns);
        price[s] += ((double)sample_below(&luck, 3) - 1) / 100;
        fprintf(f, "%s,feed-%u,%zu,%" PRIu64 ",%c%c%c,%zu,", is_trade ? "trade" : "quote", s % 4, i,
                time_ns, 'A' + s % 26, 'A' + s / 26 % 26, 'A' + s / 676, i);
        if (is_trade)
            fprintf(f, "%.2f,%u,XNAS,,,,\n", price[s], size);
        else
            fprintf(f, ",,,%.2f,%u,%.2f,%u\n", price[s], size, price[s] + 0.01,
                    100 * (1 + (unsigned)sample_below(&luck, 9)));
    }
    rewind(f);
    read_table(ret, f);
    fclose(f);
}

void ticks_fini(struct ticks *t)
{
    free(t->all.data);
    free(t->end);
}
