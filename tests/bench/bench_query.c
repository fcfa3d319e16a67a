/*
 * bench_query.c - the index of sealed segments, and queries over it: 10 million trades of one day
 * in 200 symbols, of which the busiest has a fifth of all (SLUICE_BENCH_EVENTS: another number).
 *
 * Queries go by the admin protocol, over an open connection to a server in this process, whose log
 * is the one that was written here. Everything is in the page cache. questions.h lists them; with a
 * name as argument only that one is measured.
 */
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/clock.h"
#include "cli/common/admin_client.h"
#include "query/engine/fetch.h"
#include "query/index/make.h"
#include "tests/lib/event_log.h"
#include "tests/lib/fake_admin.h"
#include "tests/lib/log_fixture.h"
#include "tests/lib/questions.h"

static struct parts *parts;
static uint64_t last;

static void must(int e, const char *what)
{
    if (e >= 0)
        return;
    fprintf(stderr, "bench_query: %s: %s\n", what, strerror(-e));
    exit(1);
}

/* --- the log ---------------------------------------------------------------------------------- */

static void write_log(const char *dir, uint64_t events)
{
    static struct trades trades;
    struct sample_trade t;
    struct event_log l;

    trades_init(&trades, events);
    event_log_open(&l, dir, 64u << 20);
    for (uint64_t i = 0; i < events; i++) {
        trades_next(&trades, &t);
        event_log_add(&l, &(struct event_log_event){
                              .type = 1,
                              .source = t.source,
                              .id = t.id,
                              .symbol = t.symbol,
                              .time_ns = t.time_ns,
                              .price = t.price,
                              .price_scale = TRADES_SCALE,
                              .size = t.size,
                          });
    }
    last = event_log_index(&l);
    event_log_close(&l);
}

/* The processor time of a pass over all sealed segments, in the page cache; their files are there
 * then. */
static void make_indexes(const char *dir)
{
    int fd = open(dir, O_RDONLY | O_DIRECTORY);
    uint64_t events = 0, bytes = 0, spent = 0;
    struct index_maker maker = { 0 };
    struct sealed_list list;

    must(sealed_list_read(&list, fd), dir);
    for (size_t i = 0; i < list.n; i++) {
        struct index *x;
        uint64_t start;

        must(index_save(fd, &list.at[i], &maker), "index");
        start = clock_read(CLOCK_THREAD_CPUTIME_ID);
        must(index_make(fd, &list.at[i], &maker, &x), "index");
        spent += clock_read(CLOCK_THREAD_CPUTIME_ID) - start;
        events += x->header.events;
        bytes += index_bytes(x);
        index_close(x);
    }
    index_maker_rest(&maker);
    sealed_list_fini(&list);
    close(fd);
    printf("bench seal_ns_per_event %.0f ns\n", (double)spent / (double)events);
    printf("bench index_bytes_per_event %.2f bytes\n", (double)bytes / (double)events);
}

/* --- the server ------------------------------------------------------------------------------- */

static uint64_t on_commit_index(void *arg) { return last; }

static bool allows(void *arg, uid_t uid) { return true; }

static struct admin *start(const char *path, struct fake_admin *fake, struct admin_client *client)
{
    const struct admin_config config = { .path = path, .allows = allows };
    char error[ADMIN_OPEN_ERROR_BYTES] = "";
    struct admin_source source;
    struct admin *admin;

    fake_admin_init(fake);
    fake_admin_source(fake, &source);
    source.parts = parts;
    source.log.last = on_commit_index;
    must(admin_open(&admin, &config, &source, error), error);
    must(admin_start(admin), "admin_start");
    must(admin_client_open(client, path), path);
    return admin;
}

/* --- queries ---------------------------------------------------------------------------------- */

static void fill(struct admin_request *r, const struct question *question)
{
    static const sluice_v1_QueryRequest_What what[QUESTION_N] = {
        [QUESTION_BY_SYMBOL] = sluice_v1_QueryRequest_What_BY_SYMBOL,
        [QUESTION_BY_MINUTE] = sluice_v1_QueryRequest_What_BY_MINUTE,
        [QUESTION_BARS] = sluice_v1_QueryRequest_What_BARS,
    };
    enum question_kind kind = question->kind;
    sluice_v1_QueryRequest *q = &r->query;

    if (kind == QUESTION_ID) { /* an event's id is its place here */
        r->which = ADMIN_GET;
        snprintf(r->get.ingestion_id, sizeof r->get.ingestion_id, "%u-%llu-%u", EVENT_LOG_EPOCH,
                 (unsigned long long)(1 + question->number % (last - 2)),
                 (unsigned)(question->number % 500));
        return;
    }
    r->which = ADMIN_QUERY;
    q->what = what[kind];
    q->from_ns = question->from_ns;
    q->to_ns = question->to_ns;
    q->limit = question->limit;
    if (kind == QUESTION_SYMBOL_10S || kind == QUESTION_SYMBOL_1000 || kind == QUESTION_BARS) {
        q->symbols_count = 1;
        strcpy(q->symbols[0], question->symbol);
    }
    if (kind == QUESTION_BY_MINUTE)
        q->types[q->types_count++] = 1;
}

/* Returns the lines of the answer. */
static uint64_t ask(void *arg, const struct question *question)
{
    static struct admin_request r;
    struct admin_client *c = arg;
    struct admin_response response;
    uint64_t n = 0;

    memset(&r, 0, sizeof r);
    fill(&r, question);
    must(admin_client_send(c, &r), "send");
    do {
        must(admin_client_next(c, 60000, &response), "answer");
        if (response.error[0] != '\0') {
            fprintf(stderr, "bench_query: %s\n", response.error);
            exit(1);
        }
        n++;
    } while (!response.done);
    return n;
}

/* Every event is read and given to a function that does nothing; a second of processor time. */
static int on_event(void *arg, const struct event_out *event)
{
    *(uint64_t *)arg += event->event_bytes;
    return 0;
}

static void scan(void)
{
    const struct query q = { .to_ns = UINT64_MAX, .last = last };
    struct query_result result;
    uint64_t bytes = 0, start = clock_read(CLOCK_THREAD_CPUTIME_ID);

    must(query_events(parts, &q, false, 0, (struct query_place){ 0 }, on_event, &bytes, &result),
         "scan");
    printf("bench scan_events_per_s %.0f events/s\n",
           (double)result.events * NS_PER_S /
               (double)(clock_read(CLOCK_THREAD_CPUTIME_ID) - start));
}

int main(int argc, char **argv)
{
    const char *base = getenv("SLUICE_BENCH_DIR"), *number = getenv("SLUICE_BENCH_EVENTS");
    uint64_t events = number != NULL ? strtoull(number, NULL, 10) : 10000000;
    static struct fake_admin fake;
    struct admin_client client;
    struct admin *admin;
    char data[200], path[256];

    snprintf(data, sizeof data, "%s/query-XXXXXX", base ? base : "/tmp");
    if (mkdtemp(data) == NULL)
        must(-1, data);
    snprintf(path, sizeof path, "%s/log", data);
    printf("note The log has %g million trades.\n", (double)events / 1e6);
    write_log(path, events);
    make_indexes(path);
    must(parts_open(&parts, path, false), path);
    scan();
    snprintf(path, sizeof path, "%s/socket", data);
    admin = start(path, &fake, &client);
    questions_measure("bench", argc > 1 ? argv[1] : NULL, events, ask, &client);
    admin_client_close(&client);
    admin_close(admin);
    parts_close(parts);
    fake_admin_fini(&fake);
    snprintf(path, sizeof path, "%s/log", data);
    fixture_dir_remove(path);
    rmdir(data);
    return 0;
}
